"""Every code that a sender can get has an explanation, and no explanation is left over."""

from __future__ import annotations

import re
from pathlib import Path

from messages.message import kinds
from workers.web.guide.problems import problems
from workers.web.guide.refusals import refusals_of

ROOT = Path(__file__).parents[2]
SOURCES = {
    path: path.read_text("utf-8")
    for folder in ("messages", "handlers", "workers")
    for path in (ROOT / folder).rglob("*.py")
}
NOT_FOR_SENDERS = {
    "body_not_kept", "body_sealed", "replayed",  # an operator's replay is not possible
    "permanent", "recipient_refused",  # a mail server refuses an address
    "unknown_drug", "unknown_dose", "similar_persons", "records_pending", "earlier_fills", "animal", "past_period",  # cautions
}  # fmt: skip


def test_each_code_of_a_refusal_is_explained() -> None:
    used = {
        code
        for text in SOURCES.values()
        for code in re.findall(r'\b(?:(?:Refuse|Defer)\(\s*|code=|    code = )"([a-z_]+)"', text)
    }
    used |= {"partly_stored", "nothing_stored", "file_failed", "test_file", "zero_report_refused"}  # of files
    assert len(used) > 100
    assert used - NOT_FOR_SENDERS - problems().keys() == set()


def test_each_explained_code_is_in_use() -> None:
    everything = "\n".join(SOURCES.values())
    assert [code for code in problems() if f'"{code}"' not in everything] == []


def test_each_kind_names_its_refusals() -> None:
    """Also those of functions that the handler calls."""
    found = {kind: {one.code for one in refusals_of(kind)} for kind in kinds()}
    assert found["ticket.opened"] == {"ticket_exists"}
    assert found["history.requested"] >= {"account_not_active", "no_name", "too_many"}
    assert found["registration.submitted"] >= {"role_unknown", "password_too_weak"}
