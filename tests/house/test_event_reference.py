"""The manual's page of events agrees with the code."""

import re

from docs.events import describe_events
from messages.events import events
from tests.helpers.repository import ROOT

PAGE = (ROOT / "docs/reference/events.md").read_text("utf-8")
ROWS = {name: cells for name, *cells in re.findall(r"^\| `(\S+)` \| (.*) \| (.*) \|$", PAGE, re.MULTILINE)}


def test_the_page_is_up_to_date():
    assert f"<!-- table: events -->\n{describe_events()}<!-- end -->" in PAGE, "Run `make docs`."


def test_every_event_has_a_row_with_a_cause_and_all_its_fields():
    assert ROWS.keys() == events().keys()
    for name, (causes, fields) in ROWS.items():
        assert causes, name
        assert re.findall(r"(?:^|, )`(\w+)`", fields) == list(events()[name])


def test_a_row_names_the_messages_and_jobs_that_cause_its_event():
    assert ROWS["registration.received"] == ["`registration.submitted`", "`registration_id`, `role`"]
    assert ROWS["registration.expired"] == ["a [scheduled job](jobs.md)", "`registration_id`"]
    assert ROWS["account.approved"][1] == "`account_id`, `role`, `access` (`full` or `limited`)"
