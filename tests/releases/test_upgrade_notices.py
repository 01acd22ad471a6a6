"""Facts that a release may have left in the outbox still become an email that reads well."""

import json
import re
from datetime import UTC, datetime

import pytest

from notifier.pages import PAGES
from notifier.render import Notice, build_preview
from tests.helpers.people import example_renderer
from tests.releases.stores.copies import HERE, STORES

NOTICES = {name: json.loads((HERE / name / "notices.json").read_text()) for name in STORES}
GAP = re.compile(r"\bNone\b|\w [.,](\s|$)|<strong[^>]*></strong>")
EXAMPLES = {"text": "to_do", "prose": "Example", "number": 2, "date": "2026-01-02", "link": "/example"}
EXAMPLES |= {"texts": ["Example"], "pairs": [["Label", "Example"]]}
"""Values for facts that a sample lacks. The text is also the name of a page."""


def least(declared, sample):
    """Return only the facts that the release had to give. The name of an optional table ends in a question mark."""
    return {
        name: [least(shape, row) for row in sample[name]] if isinstance(shape, dict) else sample[name]
        for name, shape in declared.items()
        if not (name if isinstance(shape, dict) else shape).endswith("?")
    }


def most(declared, sample):
    """Return all facts that the release could give."""
    shapes = {name.rstrip("?"): shape for name, shape in declared.items()}
    return {
        name: [most(shape, row) for row in sample[name]]
        if isinstance(shape, dict)
        else sample.get(name, EXAMPLES[shape.rstrip("?")])
        for name, shape in shapes.items()
    }


def earlier(name, **changed):
    return build_preview(example_renderer().preview(name, NOTICES["format1"][name]["sample"] | changed))


@pytest.mark.long
@pytest.mark.parametrize("release", STORES)
@pytest.mark.parametrize("choose", [least, most])
def test_the_facts_of_every_notice_render_without_a_gap(release, choose):
    renderer, planned_at = example_renderer(), datetime(2026, 1, 2, tzinfo=UTC)
    for name, kept in NOTICES[release].items():
        if any(NOTICES[older].get(name) == kept for older in STORES[: STORES.index(release)]):
            continue
        notice = Notice(name, "sam@example.org", "key", choose(kept["facts"], kept["sample"]), planned_at)
        for number in (1, 2) if renderer.template(name).listed_in else (1,):
            seen = build_preview(renderer.render_all([notice] * number))
            for part in (seen.subject, seen.text, seen.html.partition("<body")[2]):
                assert not GAP.search(part), (name, part)


@pytest.mark.parametrize(
    ("total", "with_errors", "severity", "opening"),
    [
        (120, 2, "error", "Partially accepted."),
        (2, 2, "error", "Rejected."),
        (120, 0, "warning", "Accepted with warnings."),
        (120, 0, None, "Accepted."),
        (120, 0, "error", "Partially accepted."),  # a zero report beside the records is wrong
        (0, 0, "error", "Rejected."),
    ],
)
def test_an_earlier_status_report_tells_the_true_outcome(total, with_errors, severity, opening):
    sample = NOTICES["format1"]["submission.status_report"]["sample"]
    in_all = [sample["in_all"][0] | {"total": total, "with_errors": with_errors}] if total else []
    faults = [sample["faults"][0] | {"severity": severity}] if severity else []
    seen = earlier("submission.status_report", in_all=in_all, faults=faults, faults_total=len(faults))
    assert seen.text.splitlines()[0] == opening
    assert seen.subject.startswith("Action needed") == (severity == "error")


@pytest.mark.parametrize("name", ["credential.expiring", "credential.lapsed"])
def test_an_earlier_reminder_leads_to_the_office_of_its_credential(name):
    assert PAGES["renew_dea"] in earlier(name, credential="DEA registration").text
    assert PAGES["renew_license"] in earlier(name, credential="State license").text


def test_an_earlier_digest_does_not_say_that_nothing_is_to_do():
    seen = earlier("administrators.digest")
    assert "no action" not in (seen.subject + seen.text + seen.html).lower()
