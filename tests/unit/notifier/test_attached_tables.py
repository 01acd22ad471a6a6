"""CSV files that are attached to emails (rule 47)."""

import csv
import email
import email.policy
import io
from datetime import UTC, datetime
from pathlib import Path

import pytest

from messages.errors import Misconfigured
from notifier.catalog import load_catalog
from notifier.render import Notice
from tests.helpers.people import example_renderer

RENDERER = example_renderer()


def attached(faults: list[dict[str, object]]) -> list[tuple[str, str, list[list[str]]]]:
    """Return name, type and rows of each file attached to the report on a failed file."""
    rows = [{"for_vendor": "Segment 1"} | fault for fault in faults]
    facts = {"received_at_text": "today", "faults_total": len(faults), "faults": rows}
    notice = Notice("submission.failed", "files@example.org", "k", facts, datetime(2026, 6, 15, tzinfo=UTC))
    message = email.message_from_bytes(RENDERER.render(notice).content, policy=email.policy.default)
    return [
        (part.get_filename() or "", part.get_content_type(), list(csv.reader(io.StringIO(part.get_content()))))
        for part in message.iter_attachments()
    ]


def test_rule_47_the_faults_are_attached_as_they_were_given() -> None:
    """The file has every column of the notice. Dates stay as they are, and a missing value is empty."""
    fault: dict[str, object] = {
        "check": "R11", "severity": "error", "prescription": "700123", "fill_date": "2026-01-01", "segment": "DSP",
        "field": "DSP09", "line": 5, "message": 'Say "what", and where.',
    }  # fmt: skip
    ((name, media_type, rows),) = attached([fault, {"check": "F01", "severity": "file", "message": "No TH."}])
    assert (name, media_type) == ("faults.csv", "text/csv")
    assert rows == [
        ["check", "severity", "prescription", "fill_date", "segment", "field", "line", "message", "for_vendor"],
        ["R11", "error", "700123", "2026-01-01", "DSP", "DSP09", "5", 'Say "what", and where.', "Segment 1"],
        ["F01", "file", "", "", "", "", "", "No TH.", "Segment 1"],
    ]


def test_nothing_found_attaches_nothing() -> None:
    """An empty list is not attached."""
    assert attached([]) == []


@pytest.mark.parametrize("text", ["=1+1", "+1", "-1", "@SUM(A1)", "=1\r\n,2", "＝1+1", "＋1", "－1", "＠SUM(A1)"])
def test_no_cell_is_a_formula(text: str) -> None:
    """A spreadsheet shows the text of a sender, and never runs it."""
    ((_, _, rows),) = attached([{"check": "R02", "severity": "error", "prescription": text, "message": "m"}])
    assert rows[1][2].startswith("'")
    assert len(rows) == 2


@pytest.mark.parametrize(("listed", "when", "expected"), [("name", "always", "'name'"), ("rows", "never", "'never'")])
def test_only_a_list_among_the_facts_can_be_attached(tmp_path: Path, listed: str, when: str, expected: str) -> None:
    """Otherwise the process does not start."""
    folder = tmp_path / "submission" / "strange"
    folder.mkdir(parents=True)
    (folder / "notice.toml").write_text(
        'purpose = "p"\naudience = "user"\nrule = 47\non_unknown = "hold"\ndeadline_days = 1\n'
        '[facts]\nname = "text"\n[facts.rows]\none = "text"\n[attachments]\n'
        f'"names.csv" = {{ list = "{listed}", attached = "{when}" }}\n[sample]\nname = "x"\n'
    )
    with pytest.raises(Misconfigured, match=expected):
        load_catalog(tmp_path)
