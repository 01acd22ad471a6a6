"""An activity report marks the prescriptions for which no matching search was found (rule 102)."""

from datetime import timedelta

import pytest

from frontends.cli.program_staff.history_output import print_activity_report
from messages.history import HistoryActivityRequested
from messages.patient import PatientMerged
from tests.helpers.databases import rows
from tests.helpers.people import open_account
from tests.helpers.records import BENZODIAZEPINE, NOW, UNKNOWN, bring, record

TODAY = NOW.date()
OWN = {"prescriber": {"dea": "AS1234563", "last_name": "Sample ADA", "first_name": "SAM"}, "filled_on": TODAY}


async def read_activity(office, request_id, requester="ADA", **fields):
    await office.read_all()
    return (await office.open(HistoryActivityRequested, requester=requester, request_id=request_id, **fields)).report


def list_marked(report):
    return sorted(fill.prescription_number for fill in report.fills if "no_matching_search" in fill.marks)


async def test_only_prescriptions_that_needed_a_search_and_had_none_are_marked(office, capsys):
    await open_account(office.store, "STAFF", "Admin")
    await office.ask("ADA", "Robin", "Example", "1980-01-01")
    await office.ask("ADA", "Bill", "Example", "1980-01-01")
    kim = {"first_name": "KIM"}
    await bring(
        office.store,
        record("searched", **OWN),
        record("too-late", written_on=(TODAY - timedelta(days=9)).isoformat(), **OWN),
        record("never", patient=kim, **OWN),
        record("short", patient=kim, days_supply=3, product_id=BENZODIAZEPINE, **OWN),
        record("unscheduled", patient=kim, product_id=UNKNOWN, **OWN),
        record("nickname", patient={"first_name": "WILLIAM"}, **OWN),
    )
    expected = ["NEVER", "TOO-LATE"]
    own_report = await read_activity(office, "A-1")
    assert [number.upper() for number in list_marked(own_report)] == expected
    assert len(await rows(office.store, "SELECT * FROM missed_reviews")) == len(expected)
    by_prescriber = await read_activity(office, "A-2", "STAFF", prescriber="AS1234563", reason="A task.")
    assert list_marked(by_prescriber) == list_marked(own_report)
    assert list_marked(await read_activity(office, "A-3", "STAFF", pharmacy="AB1234563", reason="An audit.")) == []
    print_activity_report(own_report)
    assert "No matching search was found for these fills" in capsys.readouterr().out


async def test_after_a_merge_a_search_under_either_name_matches(office):
    await office.ask("ADA", "Robin", "Example", "1980-01-01")
    await bring(office.store, record("1", **OWN), record("2", patient={"last_name": "MARRIED"}, **OWN))
    assert list_marked(await read_activity(office, "A-1")) == ["2"]
    keys = await rows(office.store, "SELECT patient_key FROM patient_records ORDER BY prescription_number")
    (searched_id,), (married_id,) = keys
    decision = {"administrator": "a@example.org", "reason": "She married."}
    await office.send(PatientMerged(patient_id=searched_id, same_as=(married_id,), **decision))
    earlier = {"last_name": "MARRIED"}
    await bring(office.store, record("3", patient=earlier, written_on=(TODAY - timedelta(days=9)).isoformat(), **OWN))
    assert list_marked(await read_activity(office, "A-2")) == ["3"]


@pytest.mark.parametrize(("revised_days", "marked"), [(3, []), (30, ["12"])])
async def test_a_superseded_record_needs_no_review(office, revised_days, marked):
    await bring(office.store, record("7", quantity="120", **OWN))
    await office.read_all()
    revision = record("7", quantity="12", days_supply=revised_days, status="revise", **OWN)
    await bring(office.store, revision, now=NOW + timedelta(minutes=1))
    report = await read_activity(office, "R-1")
    assert [fill.quantity for fill in report.fills if "no_matching_search" in fill.marks] == marked
    assert await office.count("missed_reviews") == len(marked)
