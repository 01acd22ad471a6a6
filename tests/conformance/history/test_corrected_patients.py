"""Reviews, accesses and viewed alerts follow a corrected patient, but no twin (rules 29, 104, 105). All people are made up."""

from datetime import date, timedelta
from itertools import pairwise

import pytest

from messages.patient import PatientAlertPosted, PatientMergeDeclined
from messages.review import ReviewRecorded
from store.messaging import inbox
from store.reviews import projection_progress
from tests.helpers.databases import change, rows
from tests.helpers.histories import SearchOffice
from tests.helpers.merges import (
    BORN_ON,
    DECISION,
    ELSEWHERE,
    LICENSE,
    audit_patient,
    repeat_migration,
    request_copy,
    settle,
)
from tests.helpers.people import PRESCRIBER, open_account
from tests.helpers.records import NOW, bring, envelope, handle, know_drugs, receive, record

NORA = {"first_name": "NORA", "last_name": "FENNELLY", "date_of_birth": BORN_ON, "gender": "F"}
TYPO = {"first_name": "NROA"}
DAYS = (-35, -5)
"""The days of two monthly fills of 120 MME/day, of which the prescriber reads the first."""


@pytest.fixture
async def office(store):
    await know_drugs(store)
    await open_account(store, "ADA", PRESCRIBER, dea="AS1234563")
    await open_account(store, "JO", "Admin")
    return SearchOffice(store, now=NOW + timedelta(days=DAYS[0]))


async def report(office, day, patient, status="new", **fields):
    """Add, revise or void the fill of a day, whose patient differs from Nora in these details, and project it."""
    office.now += timedelta(minutes=1)
    fields = {"filled_on": NOW.date() + timedelta(days=day), "quantity": "240", "status": status} | fields
    await bring(office.store, record(f"RX{-day}", patient=NORA | patient, **fields), now=office.now)
    await settle(office, alert_daily_mme=90)


async def search(office, patient):
    office.now += timedelta(minutes=1)
    spelling = NORA | patient
    return await office.ask("ADA", spelling["first_name"], spelling["last_name"], spelling["date_of_birth"])


async def treat(office, patient):
    """Let the prescriber search under this spelling before each fill. The second search views the alert."""
    for day in DAYS:
        office.now = NOW + timedelta(days=day)
        await search(office, patient)
        await report(office, day, patient)
        await change(office.store, "UPDATE clinical_alerts SET is_unsent = 0")
    office.now = NOW


async def revise_all(office, patient):
    for day in DAYS:
        await report(office, day, patient, "revise")


async def count_accesses(office):
    return sum(access.role == PRESCRIBER for access in (await request_copy(office, "Fennelly")).report.access)


async def audit_reports(office):
    """Return the searched last names of each report that the prescriber got, according to the audit of Nora's record."""
    searches = (await audit_patient(office, "Fennelly")).searches
    reports = [one for one in searches if (one.requester, one.outcome) == ("ADA", "complete")]
    return [[name.last_name.upper() for name in one.names] for one in reports]


async def is_reviewed(office):
    """Return whether a review counts. A search under a similar name could only excuse a missed one."""
    query = "SELECT 1 FROM missed_reviews UNION SELECT 1 FROM treatments WHERE coalesce(reviewed_on, '') = ''"
    return not await rows(office.store, query)


async def list_open_alerts(office):
    return await rows(office.store, "SELECT is_unsent FROM clinical_alerts WHERE viewed_on < noticed_on")


async def describe_nora(office):
    """Return how many accesses her copy lists, whether all reviews were made, and whether all alerts are viewed."""
    return await count_accesses(office), await is_reviewed(office), not await list_open_alerts(office)


FOLLOWED, NOT_FOLLOWED = (1, True, True), (0, False, False)


@pytest.mark.long
@pytest.mark.parametrize(
    "wrong",
    [{"gender": "M"}, {"gender": "U"}, TYPO, {"last_name": "FENELLY"}, {"date_of_birth": "1961-09-04"}],
    ids=["sex", "no sex", "first name", "last name", "birth date"],
)
@pytest.mark.parametrize("remedy", ["revise", "void first", "resend first"])
async def test_everything_follows_a_corrected_patient(office, wrong, remedy):
    await treat(office, wrong)
    if remedy == "revise":
        await revise_all(office, {})
    else:
        steps = [(wrong, "void", "240"), ({}, "new", "238")]
        for patient, status, quantity in steps if remedy == "void first" else reversed(steps):
            for day in DAYS:
                await report(office, day, patient, status, quantity=quantity)
    assert await describe_nora(office) == FOLLOWED
    # The audit may be given to the patient, so it leaves out a name that is not hers.
    assert await audit_reports(office) == [["FENNELLY"] if "gender" in wrong else []]


@pytest.mark.long
@pytest.mark.parametrize(
    ("wrong", "right"),
    [
        ({"first_name": "IDA", "last_name": "QUILL", "date_of_birth": "1975-01-30"} | ELSEWHERE, {}),
        ({"first_name": "LUCIA"}, {}),
        ({"first_name": "CORA", "middle_name": "LUISA"}, {"middle_name": "JOSE"}),
        ({"first_name": "CORA"} | LICENSE | {"id": "048371927"}, LICENSE),
        ({"first_name": "NORM", "gender": "M", "middle_name": "LEE"}, {"middle_name": "LEE"}),
    ],
    ids=["stranger", "twin", "twin's middle name", "twin's number", "twin brother"],
)
async def test_a_fill_that_was_put_on_somebody_else_carries_nothing_along(office, wrong, right):
    await treat(office, wrong)
    await revise_all(office, right)
    assert await describe_nora(office) == NOT_FOLLOWED
    assert await audit_reports(office) == []


async def test_nothing_follows_until_the_last_record_has_left(office):
    await treat(office, TYPO)
    await report(office, DAYS[0], {}, "revise")
    assert (await count_accesses(office), await is_reviewed(office)) == (0, False)
    await report(office, DAYS[1], TYPO, "void")
    assert (await count_accesses(office), await is_reviewed(office)) == (1, True)


async def test_nothing_follows_if_the_records_went_to_two_patients(office):
    await treat(office, {"first_name": "DORA"})
    await report(office, DAYS[0], {}, "revise")
    await report(office, DAYS[1], {"first_name": "CORA"}, "revise")
    assert await count_accesses(office) == 0


async def test_two_corrections_in_a_row_are_followed_also_after_a_rebuild(office):
    await treat(office, TYPO)
    await revise_all(office, {"first_name": "NORAH"})
    await revise_all(office, {})
    await office.store.write(projection_progress.start_rebuild)
    await settle(office, alert_daily_mme=90)
    assert await describe_nora(office) == FOLLOWED


MAN, BIRTHDAY, SURNAME = {"gender": "M"}, {"date_of_birth": "1961-09-04"}, {"last_name": "FENELLY"}
STRANGER = {"first_name": "IDA", "last_name": "QUILL", "date_of_birth": "1975-01-30"} | ELSEWHERE
CORA = {"first_name": "CORA"}


async def correct_in_steps(office, spellings, remedy="revise"):
    """Treat the patient under the first spelling, and correct all of her records to each of the others in turn."""
    await treat(office, spellings[0])
    for step, (wrong, right) in enumerate(pairwise(spellings)):
        if remedy == "revise":
            await revise_all(office, right)
            continue
        changes = [(wrong, "void", 240 - step), (right, "new", 239 - step)]
        for patient, status, quantity in changes if remedy == "void first" else reversed(changes):
            for day in DAYS:
                await report(office, day, patient, status, quantity=str(quantity))


@pytest.mark.release_except("three steps", "second taken back", "void first-sex, birth date")
@pytest.mark.long
@pytest.mark.parametrize(
    "spellings",
    [
        [MAN | BIRTHDAY, BIRTHDAY, {}],
        [MAN | SURNAME, SURNAME, {}],
        [MAN | BIRTHDAY | SURNAME, BIRTHDAY | SURNAME, SURNAME, {}],
        [{}, MAN, {}],
        [MAN, {}, BIRTHDAY, {}],
    ],
    ids=["sex, birth date", "sex, last name", "three steps", "taken back", "second taken back"],
)
@pytest.mark.parametrize("remedy", ["revise", "void first", "resend first"])
async def test_everything_follows_a_chain_of_corrections(office, spellings, remedy):
    await correct_in_steps(office, spellings, remedy)
    assert await describe_nora(office) == FOLLOWED


@pytest.mark.release_except("revise-", "void first-via stranger", "void first-mother")
@pytest.mark.long
@pytest.mark.parametrize(
    "spellings",
    [
        [MAN, STRANGER, {}],
        [MAN, {"first_name": "LUCIA"}, {}],
        [MAN, {"first_name": "NORM"} | MAN, {}],
        [STRANGER | MAN, STRANGER, {}],
        [{"first_name": "CORY"}, CORA, {}],
        [{"first_name": "NORM"} | MAN, MAN, {}],
        [MAN | BIRTHDAY | {"middle_name": "LUISA"}, BIRTHDAY, {"middle_name": "JOSE"}],
        [{"last_name": "QUILL", "date_of_birth": "1961-01-30"}, {"last_name": "QUILL"}, {}],
        [{"date_of_birth": "1931-09-04"}, BIRTHDAY, {}],
    ],
    ids=[
        "via stranger",
        "via twin",
        "via brother",
        "from stranger",
        "twin",
        "twin brother",
        "middle name",
        "stranger",
        "mother",
    ],
)
@pytest.mark.parametrize("remedy", ["revise", "void first"])
async def test_a_chain_carries_nothing_from_or_through_somebody_else(office, spellings, remedy):
    await correct_in_steps(office, spellings, remedy)
    # The searches were for her own name and birth date, and her records became hers after them, so they count by themselves.
    was_searched_as_new = spellings[0] == MAN
    is_excused = "middle_name" in spellings[0]  # Her name is like the searched one, which no other patient has now.
    assert (await count_accesses(office), await is_reviewed(office)) == (0, was_searched_as_new or is_excused)
    assert await audit_reports(office) == []


@pytest.mark.long
@pytest.mark.parametrize("spellings", [[MAN | BIRTHDAY, BIRTHDAY, {}], [{}, MAN, {}]], ids=["onward", "taken back"])
async def test_a_report_that_was_read_between_two_corrections_follows_too(office, spellings):
    await correct_in_steps(office, spellings[:2])
    assert (await search(office, spellings[1])).report
    await revise_all(office, spellings[2])
    await office.store.write(projection_progress.start_rebuild)
    await settle(office, alert_daily_mme=90)
    assert await describe_nora(office) == (2, True, True)


@pytest.mark.long
async def test_a_correction_is_followed_again_when_a_move_to_a_stranger_is_taken_back(office):
    await correct_in_steps(office, [MAN, {}, STRANGER])
    assert not (await request_copy(office, "Quill", first_name="Ida", date_of_birth="1975-01-30")).report.access
    await revise_all(office, {})
    assert (await count_accesses(office), await is_reviewed(office)) == (1, True)


@pytest.mark.long
async def test_a_chain_waits_while_a_spelling_on_the_way_has_a_record(office):
    await report(office, -200, CORA)
    await correct_in_steps(office, [CORA | SURNAME, CORA, {}])
    assert await count_accesses(office) == 0
    await report(office, -200, {}, "revise")
    assert await count_accesses(office) == 1


async def test_a_first_correction_stays_followed_while_only_some_records_have_a_second(office):
    await correct_in_steps(office, [MAN, {}])
    await report(office, DAYS[0], BIRTHDAY, "revise")
    assert await count_accesses(office) == 1


@pytest.mark.long
@pytest.mark.parametrize("spelling", [CORA | SURNAME, CORA], ids=["first", "second"])
@pytest.mark.parametrize(("middle_name", "accesses"), [("JOSE", 1), ("LUISA", 0)])
async def test_a_later_record_ends_a_chain_only_if_it_shows_a_twin(office, spelling, middle_name, accesses):
    await correct_in_steps(office, [step | {"middle_name": "JOSE"} for step in (CORA | SURNAME, CORA, {})])
    await report(office, 0, spelling | {"middle_name": middle_name})
    assert await count_accesses(office) == accesses


@pytest.mark.long
async def test_a_chain_ends_when_an_administrator_declines_to_merge_a_spelling_on_the_way(office):
    await correct_in_steps(office, [CORA | SURNAME, CORA, {}])
    await report(office, 0, CORA)
    assert await count_accesses(office) == 1
    ((number,),) = await rows(office.store, "SELECT no FROM patient_proposals WHERE state = 'open'")
    await office.send(PatientMergeDeclined(proposal=number, **DECISION))
    assert await count_accesses(office) == 0
    await report(office, 0, CORA, "void")
    await revise_all(office, {})
    assert await count_accesses(office) == 0


@pytest.mark.long
async def test_a_reversed_correction_leaves_no_trace(office):
    await report(office, -200, {})
    await treat(office, {"first_name": "CORA"})
    await revise_all(office, {})
    assert await count_accesses(office) == 1
    await revise_all(office, {"first_name": "CORA"})
    assert await count_accesses(office) == 0


@pytest.mark.long
@pytest.mark.parametrize(("middle_name", "accesses"), [("JOSE", 1), ("LUISA", 0)])
async def test_a_later_record_under_the_former_spelling_adds_nothing_and_may_show_a_twin(office, middle_name, accesses):
    await treat(office, TYPO | {"middle_name": "JOSE"})
    await revise_all(office, {"middle_name": "JOSE"})
    await report(office, 0, TYPO | {"middle_name": middle_name})
    assert (await search(office, TYPO)).report
    assert await count_accesses(office) == accesses


@pytest.mark.long
@pytest.mark.parametrize("is_declined_first", [False, True])
async def test_nothing_follows_between_patients_whom_an_administrator_has_declined_to_merge(office, is_declined_first):
    await treat(office, TYPO)
    await report(office, -200, {})
    if not is_declined_first:
        await revise_all(office, {})
        await report(office, 0, TYPO)
        assert await count_accesses(office) == 1
    ((number,),) = await rows(office.store, "SELECT no FROM patient_proposals WHERE state = 'open'")
    await office.send(PatientMergeDeclined(proposal=number, **DECISION))
    assert await count_accesses(office) == 0
    await revise_all(office, {})
    assert await count_accesses(office) == 0


async def test_a_namesake_of_the_corrected_patient_gets_no_access(office):
    await report(office, -200, {"middle_name": "LUISA"} | ELSEWHERE)
    await treat(office, TYPO | {"middle_name": "JOSE"})
    await revise_all(office, {"middle_name": "JOSE"})
    for middle_name, accesses in (("Jose", 1), ("Luisa", 0)):
        copy = await request_copy(office, "Fennelly", middle_name=middle_name)
        assert sum(access.role == PRESCRIBER for access in copy.report.access) == accesses


@pytest.mark.long
@pytest.mark.parametrize(("other_day", "is_open"), [(-200, False), (-20, True)])
async def test_an_alert_is_new_if_the_corrected_patient_adds_a_fill_to_it(office, other_day, is_open):
    await treat(office, TYPO)
    await report(office, other_day, ELSEWHERE | LICENSE, quantity="10", days_supply=10)
    await revise_all(office, LICENSE)
    assert await list_open_alerts(office) == [(1,)] * is_open


async def test_a_review_that_is_reported_after_the_correction_follows_it(office):
    office.now = NOW
    await report(office, -5, TYPO)
    await report(office, -5, {}, "revise")
    assert not await is_reviewed(office)
    patient = {"facts": NORA | TYPO | {"zip": "06103"}}
    await office.send(ReviewRecorded(reviewer="ADA", patient=patient, reviewed_at=NOW - timedelta(days=5)))
    await settle(office, alert_daily_mme=90)
    assert await is_reviewed(office)


async def test_a_posted_alert_follows_too(office):
    await treat(office, TYPO)
    patient = {"facts": NORA | TYPO | {"zip": "06103"}}
    await office.send(
        PatientAlertPosted(alert_id="A1", author="ADA", patient=patient, concern="misuse", text="A note.")
    )
    await revise_all(office, {})
    answer = await office.ask("JO", "Nora", "Fennelly", BORN_ON, reason="A complaint.", is_current_patient=False)
    assert [alert.text for alert in answer.report.alerts] == ["A note."]


async def test_an_upgrade_follows_the_corrections_of_earlier_releases(office):
    await treat(office, TYPO)
    await revise_all(office, {})
    await change(office.store, "DELETE FROM patient_corrections")
    await repeat_migration(office, "0450", skipped_statements=3)
    await settle(office, alert_daily_mme=90)
    assert await describe_nora(office) == FOLLOWED


@pytest.mark.parametrize(("first_days_supply", "is_news"), [(10, True), (16, False)])
async def test_a_viewed_false_alert_does_not_hide_a_real_one_that_begins_after_it(office, first_days_supply, is_news):
    """Sixty MME/day look like more, because of a wrong days' supply. Two weeks later, a second fill adds 45."""
    office.now = NOW - timedelta(days=20)
    await report(office, -20, {}, quantity="120", days_supply=first_days_supply)
    await change(office.store, "UPDATE clinical_alerts SET is_unsent = 0")
    office.now += timedelta(days=1)  # The email leaves out an alert that was viewed before it.
    await search(office, {})
    office.now = NOW
    await report(office, -6, {}, quantity="90", prescriber={"dea": "AB1234563", "last_name": "B", "first_name": "BO"})
    await report(office, -20, {}, "revise", quantity="120")
    query = "SELECT raised_on, is_unsent, viewed_on < noticed_on FROM clinical_alerts WHERE prescriber = 'AS1234563'"
    assert await rows(office.store, query) == [(str(date(2026, 6, 9)), is_news, True)]


async def test_everything_follows_a_correction_that_was_retried(office):
    await treat(office, TYPO)
    await report(office, DAYS[0], {}, "revise")
    filled_on = NOW.date() + timedelta(days=DAYS[1])
    message = envelope(record(f"RX{-DAYS[1]}", patient=NORA, filled_on=filled_on, quantity="240", status="revise"))

    async def fail(tx):
        seq = await receive(tx, message)
        await inbox.settle(tx, seq, "waiting", None, office.now)
        return seq

    async def retry(tx):
        await inbox.settle(tx, seq, "done", None, office.now)
        await handle(tx, message, seq, office.now)

    seq = await office.store.write(fail)
    await settle(office, alert_daily_mme=90)
    await office.store.write(retry)
    await settle(office, alert_daily_mme=90)
    assert await is_reviewed(office)
    assert await count_accesses(office) == 1
