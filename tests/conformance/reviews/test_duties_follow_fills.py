"""Review duties follow the fills and their people, not the keys and numbers under which they arrive (rules 51–55, 105–107)."""

from datetime import timedelta
from unittest.mock import patch

import pytest

from handlers.measures.counting import measure
from handlers.measures.quarters import Quarter
from messages.account import AccountDeactivated
from messages.history import HistoryActivityRequested
from messages.patient import PatientMerged, PatientMergeDeclined, PatientMixReported
from messages.review import ReviewRecorded
from store.history.fills import load_all_by_patient_keys, load_by_patient_keys
from store.reviews import treatments
from tests.conformance.reviews.duties import ANN, BETH, COLLEAGUE, DAY, DEA, ROBIN, START, Story, on
from tests.helpers.databases import change, rows
from tests.helpers.histories import OFFICE, SearchOffice
from tests.helpers.idle import run_until_idle
from tests.helpers.merges import DECISION, ELSEWHERE, repeat_migration
from tests.helpers.people import open_account
from tests.helpers.pharmacy_files import load_drugs
from tests.helpers.records import bring, record
from tests.helpers.reporting_month import ReportingMonth, fill
from tests.unit.handlers.bench import example_programme
from workers.projection.projection import TreatmentsProjection

pytestmark = pytest.mark.long
on_sqlite = pytest.mark.parametrize("store_url", ["sqlite"], indirect=True)

MALE, NO_SEX = {"gender": "M"}, {"gender": "U"}
ASSISTANT_DEA, ASSISTANT_NPI = "AL7310016", "1990000014"
ASSISTANT = {"npi": ASSISTANT_NPI, "last_name": "LINDEN", "first_name": "AL"}


@pytest.fixture
async def story(store):
    return await Story.begin(store)


@on_sqlite
@pytest.mark.parametrize("delay", [0, 3, 15])
@pytest.mark.parametrize("day", [91, 92, 94, 95, 106, 107])
async def test_an_overdue_review_is_listed_while_the_sold_supply_lasts(story, delay, day):
    for filled in (0, 30):
        await story.fill(filled)
    await story.fill(62, sold_on=str(on(62 + delay)), reported=62 + delay)
    assert len(await story.read_due_rows(day)) == (day < 62 + delay + 30)


async def test_a_revision_adds_and_removes_the_date_sold(story):
    body = await story.fill(0)
    for day, fields, last_day in ((10, {"sold_on": str(on(9))}, 38), (11, {}, 29)):
        await bring(story.store, body | fields | {"status": "revise"}, now=START + day * DAY)
        await story.settle()
        assert await rows(story.store, "SELECT supply_ends_on FROM treatments") == [(str(on(last_day)),)]


@pytest.mark.parametrize(("sold", "reported", "last_day"), [(9, 9, 38), (90, 95, 119), (91, 95, 29)])
async def test_an_earlier_releases_record_has_the_date_sold_of_a_new_one(story, sold, reported, last_day):
    await story.fill(0, sold_on=str(on(sold)), reported=reported)
    assert await rows(story.store, "SELECT supply_ends_on FROM treatments") == [(str(on(last_day)),)]
    await change(story.store, "UPDATE patient_records SET sold_on = NULL")
    await change(story.store, "UPDATE treatments SET supply_ends_on = began_on")
    await upgrade(story)
    assert await rows(story.store, "SELECT supply_ends_on FROM treatments") == [(str(on(last_day)),)]


async def test_a_short_supply_needs_no_review_however_late_it_is_sold(story):
    await story.fill(0, days_supply=2, quantity="4", sold_on=str(on(9)), reported=9)
    assert await story.list_missed() == []


@on_sqlite
@pytest.mark.parametrize("sexes", ["UMM", "MUM", "MMU", "UUM", "UMU", "MUU"])
async def test_a_missing_sex_does_not_restart_the_treatment(story, sexes):
    await story.review(0)
    for day, sex in zip((0, 28, 56), sexes, strict=True):
        await story.fill(day, {"gender": sex})
    assert await story.list_due() == [90]


async def test_two_prescriptions_of_one_day_are_one_missed_review_with_and_without_the_sex(story):
    for patient in (NO_SEX, MALE):
        await story.fill(0, patient)
    assert await story.list_missed() == [0]


async def test_a_key_that_returns_after_a_void_continues_the_treatment(story):
    await story.void(await story.fill(0, NO_SEX))
    for day, patient in ((1, MALE), (30, NO_SEX), (60, NO_SEX)):
        await story.fill(day, patient)
    assert await story.list_due() == [91]


@pytest.mark.parametrize("doubt", ["declined", "disputed", "both sexes"])
async def test_a_doubt_keeps_the_fills_without_a_sex_apart(story, doubt):
    for patient in (NO_SEX, MALE):
        await story.fill(0, patient)
    ((number,),) = await rows(story.store, "SELECT no FROM patient_proposals")
    if doubt == "declined":
        await story.send(PatientMergeDeclined(proposal=number, **DECISION))
    elif doubt == "disputed":
        await story.send(PatientMixReported(request_id=(await story.review(5)).request_id, requester="SAM"))
    else:
        await story.fill(5, prescriber=COLLEAGUE)
    await story.settle()
    assert await story.list_missed() == [0, 0]


@on_sqlite
@pytest.mark.parametrize(("namesake_sex", "sex"), ["FU", "UF", "UU"])
@pytest.mark.parametrize(("treats_namesake", "has_searched"), [(False, True), (False, False), (True, True)])
async def test_a_search_for_a_new_patient_counts_although_it_finds_a_namesake(
    story, namesake_sex, sex, treats_namesake, has_searched
):
    prescriber = {} if treats_namesake else {"prescriber": COLLEAGUE}
    await story.fill(0, BETH | {"gender": namesake_sex}, **prescriber)
    if has_searched:
        await story.review(10, "BETH")
    await story.fill(10, ANN | {"gender": sex})
    assert (10 in await story.list_missed()) == (treats_namesake or not has_searched)


@pytest.mark.parametrize("then", ["nothing", "ignored duplicate", "void"])
async def test_a_namesakes_review_counts_only_if_the_patient_had_no_fill_then(story, then):
    await story.fill(0, BETH | NO_SEX, prescriber=COLLEAGUE)
    own = await story.fill(1, ANN, prescriber=COLLEAGUE)
    changes = {"void": {"status": "void"}, "ignored duplicate": {"patient": own["patient"] | MALE}}
    await bring(story.store, own | changes.get(then, {}), now=START + 2 * DAY)
    await story.settle()
    await story.review(10, "BETH")
    await bring(story.store, own, now=START + 10 * DAY + timedelta(minutes=1))
    await story.fill(10, ANN)
    assert (10 in await story.list_missed()) == (then != "void")


@on_sqlite
@pytest.mark.parametrize("sexes", ["FF", "UF", "FU", "UU"])
@pytest.mark.parametrize("has_searched", [True, False])
async def test_a_later_namesake_does_not_undo_a_search_with_a_typo(story, sexes, has_searched):
    if has_searched:
        await story.review(10, name=("Robin", "Exampel", "1980-01-01"))
    await story.fill(10, ANN | {"gender": sexes[0]})
    await story.fill(11, BETH | {"gender": sexes[1]}, prescriber=COLLEAGUE)
    assert await story.list_missed() == ([] if has_searched else [10])


@on_sqlite
@pytest.mark.parametrize("has_searched", [True, False])
async def test_a_merged_misspelling_does_not_let_a_namesake_undo_a_search(story, has_searched):
    if has_searched:
        await story.review(10, name=("Robbin", *ROBIN[1:]))
    await story.fill(10)
    await story.review(20)
    await story.fill(20, {"last_name": "EXAMPEL"}, prescriber=COLLEAGUE)
    first_id, *other_ids = [key for (key,) in await rows(story.store, "SELECT patient_key FROM patient_records")]
    await story.send(PatientMerged(patient_id=first_id, same_as=tuple(other_ids), **DECISION))
    await story.fill(21, MALE, prescriber=COLLEAGUE)
    assert await story.list_missed() == ([] if has_searched else [10])


@on_sqlite
@pytest.mark.parametrize("has_chosen", [True, False])
async def test_a_chosen_spelling_excuses_a_first_fill_under_the_typed_one(story, has_chosen):
    await story.fill(0, MALE | ELSEWHERE, prescriber=COLLEAGUE)
    await story.fill(0, {"last_name": "EXAMPLE-REED"}, prescriber=COLLEAGUE)
    story.now = START + 10 * DAY
    answer = await story.ask("SAM", *ROBIN, zip="06103")
    if has_chosen:
        await story.choose("SAM", answer, next(person.no for person in answer.persons if person.gender == "F"))
    await story.fill(10)
    assert await story.list_missed() == ([] if has_chosen else [10])


async def count_reviews(story):
    """Return how many reviews the prescriber needed in the second quarter, and how many were made."""
    figures = await measure(story.store.read, Quarter(2026, 2), story.programme.policy, story.now + timedelta(days=90))
    return next((row.reviews_needed, row.reviews_made) for row in figures.prescribers if row.account_id == "SAM")


@on_sqlite
@pytest.mark.parametrize("opened", ["ANN", "BETH"])
@pytest.mark.parametrize("prescribed", [ANN, BETH], ids=["for Ann", "for Beth"])
async def test_a_report_covers_only_the_namesake_whom_it_shows(story, opened, prescribed):
    await story.fill(0, BETH, prescriber=COLLEAGUE)
    await story.fill(1, ANN, days_supply=90)
    await story.review(40, opened)
    await story.fill(40, prescribed)
    is_missed = prescribed is ANN and opened == "BETH"
    assert await story.list_missed() == [1, 40][: 1 + is_missed]
    assert await count_reviews(story) == (1, not is_missed)
    assert (91 in await story.list_due()) == (opened == "BETH")


@on_sqlite
async def test_opening_a_new_namesakes_report_does_not_undo_that_days_review(story):
    await story.fill(1, ANN, days_supply=90)
    await story.review(40)
    await story.fill(40, ANN)
    await story.fill(40, BETH, prescriber=COLLEAGUE)
    await story.review(40, "BETH")
    assert await story.list_missed() == [1]


@on_sqlite
@pytest.mark.parametrize(
    ("other", "zip_code", "is_missed"),
    [
        (BETH, "06360", True),
        (BETH, "06103", False),
        (BETH, "06511", False),
        (BETH | {"zip": "06103"}, "06103", False),
        (BETH | ANN, "06360", False),
    ],
    ids=["the namesake's", "her own", "neither's", "both's", "maybe her new address"],
)
async def test_a_recorded_review_covers_the_patient_unless_its_zip_code_is_a_namesakes(
    story, other, zip_code, is_missed
):
    await story.fill(0, other, prescriber=COLLEAGUE)
    await story.fill(1, ANN, days_supply=90)
    await story.fill(40, ANN)
    facts = dict(zip(("first_name", "last_name", "date_of_birth"), ROBIN, strict=True), gender="F", zip=zip_code)
    await story.send(ReviewRecorded(reviewer="SAM", patient={"facts": facts}, reviewed_at=story.now))
    await story.settle()
    assert await story.list_missed() == [1, 40][: 1 + is_missed]


@pytest.mark.parametrize(("opened", "unreviewed_supply"), [("ANN", 31), ("BETH", 30)])
@pytest.mark.parametrize("second_day", [0, 1])
async def test_the_activity_report_marks_only_the_namesake_who_was_not_reviewed(
    story, opened, unreviewed_supply, second_day
):
    """Each fill is told apart by its days' supply."""
    await story.fill(0, BETH, days_supply=90)
    await story.fill(second_day, ANN, days_supply=91)
    await story.review(40, opened)
    await story.fill(40, ANN, days_supply=30)
    await story.fill(40, BETH, days_supply=31)
    answer = await story.open(HistoryActivityRequested, requester="SAM", request_id="own")
    unmatched = {fill.days_supply for fill in answer.report.fills if "no_matching_search" in fill.marks}
    assert unmatched == {90, 91, unreviewed_supply}


async def treat_both(story, second_day=2):
    await story.fill(0, ANN, days_supply=100)
    await story.fill(second_day, BETH, days_supply=100)


@pytest.mark.parametrize("second_day", [0, 2])
async def test_each_namesake_has_a_row_that_opens_her_own_report(story, second_day):
    await treat_both(story, second_day)
    reviewed = []
    for left in (2, 1):
        due = await story.read_due_rows(95)
        assert len(due) == left
        answer = await story.ask("SAM", *ROBIN, patient_id=due[0].patient.patient_id)
        reviewed.append((answer.report.patient.middle_name, answer.review.is_complete))
        await story.settle()
    assert (reviewed if second_day else sorted(reviewed)) == [("ANN", True), ("BETH", True)]
    assert await story.read_due_rows(95) == ()


@pytest.mark.parametrize(("first", "second"), [("BETH", "ANN"), ("ANN", "BETH")])
@pytest.mark.parametrize("opened", ["ANN", "BETH"])
async def test_only_the_alerted_namesakes_report_marks_her_alert_as_viewed(story, first, second, opened):
    story.programme = example_programme(alert_opioid_with_benzodiazepine=True)
    for day, name in ((0, first), (61, second)):
        await story.fill(day, ANN if name == "ANN" else BETH, days_supply=20)
        if name == "BETH":
            await bring(story.store, record("OPIOID", filled_on=on(day), patient=BETH, days_supply=20), now=story.now)
            await story.settle()
    story.now = START + 70 * DAY
    ((patient_id,),) = await rows(story.store, "SELECT patient_id FROM clinical_alerts")
    with_row = await story.ask("SAM", *ROBIN, patient_id=patient_id, period={"from_on": on(0), "to_on": on(65)})
    offered = with_row.persons or [with_row.report.patient]
    assert "BETH" in [person.middle_name for person in offered]
    await story.review(70, opened)
    assert await rows(story.store, "SELECT 1 FROM clinical_alerts WHERE viewed_on > ''") == [(1,)] * (opened == "BETH")


async def list_unread_alerts(story):
    query = f"SELECT raised_on FROM clinical_alerts WHERE prescriber = '{DEA}' AND viewed_on = '' ORDER BY raised_on"
    return [day for (day,) in await rows(story.store, query)]


@pytest.mark.parametrize(("first", "second", "unread"), [("BETH", "ANN", 61), ("ANN", "BETH", 0)])
async def test_a_report_leaves_the_other_namesakes_alert_unread(story, first, second, unread):
    story.programme = example_programme(alert_opioid_with_benzodiazepine=True)
    for day, patient in ((0, BETH), (61, ANN)):
        await story.fill(day, patient, days_supply=20)
        await bring(story.store, record(f"O{day}", filled_on=on(day), patient=patient, days_supply=20), now=story.now)
        await story.settle()
    for day in (62, 63):
        await story.review(day, first)
        assert await list_unread_alerts(story) == [str(on(unread))]
    await story.review(64, second)
    assert await list_unread_alerts(story) == []


@pytest.mark.parametrize(("zip_code", "is_exact"), [(None, True), ("06511", False)])
async def test_fills_that_fit_both_namesakes_are_not_offered_as_differing_from_the_search(story, zip_code, is_exact):
    for patient in (ANN, BETH, {}):
        await story.fill(0, patient)
    answer = await story.ask("SAM", *ROBIN, zip=zip_code)
    assert {person.middle_name: person.is_exact for person in answer.persons} == dict.fromkeys(
        ("ANN", "BETH", ""), is_exact
    )


async def test_of_two_namesakes_in_treatment_only_the_one_at_risk_settles_the_alert(story):
    story.programme = example_programme(alert_opioid_with_benzodiazepine=True)
    await bring(story.store, record("OPIOID", filled_on=on(0), patient=BETH), now=story.now)
    for patient in (ANN, BETH):
        await story.fill(0, patient)
    for name, unread in (("ANN", [str(on(0))]), ("BETH", [])):
        await story.review(5, name)
        assert await list_unread_alerts(story) == unread


@on_sqlite
@pytest.mark.parametrize("anns_supply", [3, 60])
async def test_an_alert_about_many_prescribers_concerns_a_namesake_whose_supply_has_ended(story, anns_supply):
    story.programme = example_programme(alert_prescribers=2, alert_dispensers=1)
    await story.fill(0, BETH, days_supply=5)
    await story.fill(28, ANN, days_supply=anns_supply)
    await story.fill(30, BETH, prescriber=COLLEAGUE)
    await story.review(75, "ANN")
    assert await list_unread_alerts(story) == [str(on(30))]
    await story.review(75, "BETH")
    assert await list_unread_alerts(story) == []


async def test_a_patient_who_has_only_moved_keeps_one_treatment(story):
    await story.fill(0, days_supply=60)
    await story.fill(60, ELSEWHERE)
    await story.review(61)
    assert await rows(story.store, "SELECT records FROM treatments") == [(2,)]


async def close_physician(story):
    await open_account(story.store, "AL", last_name="Linden", dea=ASSISTANT_DEA, npi=ASSISTANT_NPI)
    await story.send(AccountDeactivated(account_id="SAM", ground="other", **DECISION))
    await story.settle()


@on_sqlite
@pytest.mark.parametrize("has_namesake", [False, True])
@pytest.mark.parametrize("first_name", ["Robin", "Robbin"])
@pytest.mark.parametrize("dea", [DEA, ASSISTANT_DEA])
async def test_a_closed_accounts_search_covers_only_the_records_with_its_number(story, has_namesake, first_name, dea):
    await story.fill(0, {"first_name": "PAT", "date_of_birth": "1955-03-04"}, prescriber=ASSISTANT | {"dea": DEA})
    await story.review(5, name=(first_name, *ROBIN[1:]))
    await story.fill(5, ANN, prescriber=ASSISTANT | {"dea": dea})
    if has_namesake and first_name == "Robin":
        await story.fill(6, BETH, prescriber=COLLEAGUE)
    await close_physician(story)
    assert await story.list_missed(ASSISTANT_DEA) == ([0] if dea == DEA else [0, 5])


async def upgrade(story):
    """Make the stored reviews those of the release before, and have every patient recounted."""
    await change(story.store, "DELETE FROM projections WHERE name = 'earlier_reviews'")
    await repeat_migration(story, "1030", skipped_statements=2)
    await change(story.store, "UPDATE projections SET numbers = 'an earlier edition' WHERE name = 'treatments'")
    await story.settle()


async def test_an_upgrade_lists_no_new_missed_review_of_an_assistant(story):
    await story.fill(0, {"first_name": "PAT"}, prescriber=ASSISTANT | {"dea": DEA})
    await story.review(5)
    await story.fill(5, prescriber=ASSISTANT | {"dea": ASSISTANT_DEA})
    await close_physician(story)
    await upgrade(story)
    assert await story.list_missed(ASSISTANT_DEA) == [0]


async def test_a_review_from_before_an_upgrade_still_counts_for_both_namesakes(story):
    await treat_both(story)
    await story.review(40, "BETH")
    await story.fill(40, ANN)
    await upgrade(story)
    assert await story.list_missed() == [0, 2]
    assert await story.read_due_rows(95) == ()
    await story.review(96, "BETH")
    await story.fill(96, ANN)
    assert await story.list_missed() == [0, 2, 96]


async def test_a_files_date_sold_moves_the_end_of_the_supply(store):
    month = await ReportingMonth.begin(store)
    await load_drugs(month)
    await month.send_file(12, fill(2, DSP10="30", DSP17="20260611"))
    await SearchOffice(store, now=month.now).read_all()
    assert await rows(store, "SELECT began_on, supply_ends_on FROM treatments") == [("2026-06-02", "2026-07-10")]


async def test_a_record_is_projected_once_if_a_differing_duplicate_arrives_first(store):
    month = await ReportingMonth.begin(store)
    projection = TreatmentsProjection(store, OFFICE, lambda: month.now, "one")
    await run_until_idle(projection)  # Its first run is a rebuild.
    await month.send_file(3, fill(2))
    await month.send_file(4, fill(2, DSP10="7"))
    with patch.object(treatments, "add_records", wraps=treatments.add_records) as add_records:
        await run_until_idle(projection)
    # After a duplicate key, the step would be repeated. But PostgreSQL logs that key.
    assert {len(call.args[1]) for call in add_records.call_args_list} == {1}
    assert await rows(store, "SELECT count(*) FROM patient_records") == [(1,)]


async def test_a_patients_fills_come_in_the_same_order_however_they_arrived(story):
    for number, day in (("3", 1), ("2", 0), ("1", 0)):
        await story.fill(day, number=number, reported=1)
    (keys,) = await rows(story.store, "SELECT DISTINCT patient_key FROM patient_records")
    found = await story.store.read(lambda tx: load_all_by_patient_keys(tx, keys))
    assert [row["prescription_number"] for row in found] == ["1", "2", "3"]


@pytest.mark.parametrize("days", [(0, 35, 70), (70, 35, 0), (35, 70, 0), (0, 1, 2)])
async def test_a_limit_leaves_out_a_patients_oldest_fills(story, days):
    for day in days:
        await story.fill(day, number=str(day), reported=70)
    (keys,) = await rows(story.store, "SELECT DISTINCT patient_key FROM patient_records")
    found = await story.store.read(lambda tx: load_by_patient_keys(tx, keys, from_on=on(0), to_on=on(70), limit=2))
    assert [int(row["prescription_number"]) for row in found] == sorted(days)[1:]
