"""A search for the right person is not listed as missed, however the pharmacy spells the name (rule 107)."""

from dataclasses import replace
from datetime import date, timedelta
from unittest.mock import Mock

import pytest

from handlers.program.policy import Policy
from handlers.reviews.excuses import load_excusing_days
from messages.patient import IdentifyingFacts, NamedPatient, PatientMergeDeclined
from messages.review import ReviewRecorded
from tests.helpers.databases import rows
from tests.helpers.histories import OFFICE, SearchOffice
from tests.helpers.idle import run_until_idle
from tests.helpers.missed_reviews import count_missed_reviews
from tests.helpers.people import DELEGATE, link, open_account
from tests.helpers.records import NOW, know_drugs
from workers.projection.projection import TreatmentsProjection

pytestmark = pytest.mark.long

TODAY = NOW.date()
DAY = timedelta(days=1)
BORN_ON = "1943-08-19"
ELIZABETH = ("Elizabeth", "Marchbanks", BORN_ON)
BETH = ("Beth", "Marchbanks", BORN_ON)
MISTYPED = ("Elizabeth", "Marchbnaks", BORN_ON)
DANIELA = ("Daniela", "Marchbanks", BORN_ON)
DANIELE = ("Daniele", "Marchbanks", BORN_ON)
LICENSE = {"id_qualifier": "06", "id_jurisdiction": "CT", "id": "418273645"}


@pytest.fixture(params=[0, 90], ids=["without alerts", "with alerts"])
async def office(store, request):
    await know_drugs(store)
    await open_account(store, "SAM", last_name="Prescriber", dea="AS1234563")
    return SearchOffice(store, replace(OFFICE, policy=Policy(alert_daily_mme=request.param)))


async def prescribe(office, patient, **details):
    await office.fills(*patient, filled_on=TODAY, patient=details)


async def add_history(office, patient, **details):
    """Report an earlier fill that needed no review."""
    await office.fills(*patient, days_supply=3, quantity="6", patient=details)
    await office.read_all()


@pytest.mark.parametrize(
    ("reported", "missed"),
    [
        (BETH, 0),
        (MISTYPED, 0),
        (("Elizabteh", "Marchbanks", BORN_ON), 0),
        (("Elizabeth", "Marchbanks-Yarrow", BORN_ON), 0),
        (("Elizabeth", "Marchbanks", "1943-08-18"), 0),
        (("Marchbanks", "Beth", BORN_ON), 0),
        (("Beth", "Marchbnaks", BORN_ON), 1),
        (("Beth", "Marchbanks", "1943-08-18"), 1),
        (("Lucia", "Marchbanks", BORN_ON), 1),
        (("Elizabeth", "Yarrow", BORN_ON), 1),
        (("Elizabeth", "Marchbanks", "1973-08-19"), 1),
    ],
)
async def test_a_search_that_found_nobody_excuses_one_small_difference(office, reported, missed):
    await office.ask("SAM", *ELIZABETH)
    await office.read_all()
    await prescribe(office, reported)
    assert await count_missed_reviews(office, "SAM") == missed


@pytest.mark.parametrize(("days_before", "missed"), [(1, 0), (2, 1)])
async def test_the_search_must_be_in_time(office, days_before, missed):
    office.now = NOW - days_before * DAY
    await office.ask("SAM", *ELIZABETH)
    office.now = NOW
    await prescribe(office, BETH)
    assert await count_missed_reviews(office, "SAM") == missed


async def test_a_delegates_search_excuses_and_a_colleagues_does_not(office):
    await open_account(office.store, "COLLEAGUE", dea="AB1234563")
    await open_account(office.store, "KIM", DELEGATE)
    await link(office.store, "KIM", "SAM")
    await office.ask("COLLEAGUE", *ELIZABETH)
    await office.ask("KIM", "William", "Tansy", BORN_ON, on_behalf_of="SAM")
    await prescribe(office, ("Bill", "Tansy", BORN_ON), gender="M")
    assert await count_missed_reviews(office, "SAM") == 0
    await prescribe(office, BETH)
    assert await count_missed_reviews(office, "SAM") == 1


async def test_a_review_that_is_recorded_after_the_fill_excuses_it(office):
    await prescribe(office, BETH)
    assert await count_missed_reviews(office, "SAM") == 1
    facts = IdentifyingFacts(
        first_name="Elizabeth", last_name="Marchbanks", date_of_birth=date(1943, 8, 19), gender="F", zip="06103"
    )
    await office.send(ReviewRecorded(reviewer="SAM", patient=NamedPatient(facts=facts), reviewed_at=NOW))
    assert await count_missed_reviews(office, "SAM") == 0


async def test_a_list_that_offered_the_patient_excuses_nothing(office):
    await add_history(office, BETH)
    assert (await office.ask("SAM", *ELIZABETH)).outcome == "choose"
    await prescribe(office, BETH)
    assert await count_missed_reviews(office, "SAM") == 1


@pytest.mark.parametrize(
    ("searched", "earlier", "reported", "details", "missed"),
    [
        (ELIZABETH, {}, BETH, {}, 0),
        (ELIZABETH, {}, MISTYPED, {}, 0),
        (("Cheryl", "Tansy", BORN_ON), {}, ("Cheryyl", "Tansy", BORN_ON), {}, 0),
        (("Cheryl", "Tansy", BORN_ON), {}, ("Xheryl", "Tansy", BORN_ON), {}, 0),
        (DANIELA, {}, DANIELE, {}, 0),
        (("Maria", "Tansy", BORN_ON), LICENSE, ("Marie", "Tansy", BORN_ON), LICENSE, 0),
        (("Jayden", "Tansy", BORN_ON), {}, ("Kayden", "Tansy", BORN_ON), {}, 1),
        (("Maria", "Tansy", BORN_ON), {}, ("Marie", "Tansy", BORN_ON), {}, 1),
        (("Mary Ann", "Tansy", BORN_ON), {}, ("Mary Beth", "Tansy", BORN_ON), {}, 1),
        (("Daniel", "Marchbanks", BORN_ON), {"gender": "M"}, DANIELA, {}, 1),
        (ELIZABETH, LICENSE, BETH, LICENSE | {"id": "902817364"}, 1),
        (ELIZABETH, {"middle_name": "ROSE"}, MISTYPED, {"middle_name": "MAY"}, 1),
        (ELIZABETH, {}, MISTYPED, {"address": "9 OTHER RD", "zip": "06810"}, 1),
    ],
)
async def test_a_report_excuses_only_if_its_records_show_the_same_person(
    office, searched, earlier, reported, details, missed
):
    await add_history(office, searched, **earlier)
    assert (await office.ask("SAM", *searched)).outcome == "complete"
    await prescribe(office, reported, **details)
    assert await count_missed_reviews(office, "SAM") == missed


@pytest.mark.parametrize(
    ("twin", "sex"), [(("Taniela", "Marchbanks", BORN_ON), "F"), (("Daniel", "Marchbanks", BORN_ON), "M")]
)
async def test_the_first_fill_of_the_twin_who_was_searched_ends_the_excuse(office, twin, sex):
    await office.ask("SAM", *twin)
    await prescribe(office, DANIELA)
    assert await count_missed_reviews(office, "SAM") == 0
    await prescribe(office, twin, gender=sex)
    assert await count_missed_reviews(office, "SAM") == 1


@pytest.mark.parametrize(
    "searched", [("Maria", "Tanzy", BORN_ON), ("Mari", "Tansy", BORN_ON)], ids=["hers", "either's"]
)
async def test_a_colleagues_search_for_a_twin_ends_no_excuse(office, searched):
    await open_account(office.store, "COLLEAGUE", dea="AB1234563")
    await office.ask("SAM", *searched)
    await prescribe(office, ("Maria", "Tansy", BORN_ON))
    assert await count_missed_reviews(office, "SAM") == 0
    await add_history(office, ("Marie", "Tansy", BORN_ON))
    await office.ask("COLLEAGUE", "Marie", "Tansy", BORN_ON)
    assert await count_missed_reviews(office, "SAM") == 0


@pytest.mark.parametrize(("twins_prescriber", "missed"), [("AS1234563", 1), ("BT1234563", 0)], ids=["own", "another's"])
async def test_only_the_prescribers_own_patient_ends_an_excuse(office, twins_prescriber, missed):
    await office.ask("SAM", "Marie", "Tansy", BORN_ON)
    await prescribe(office, ("Maria", "Tansy", BORN_ON))
    prescriber = {"dea": twins_prescriber, "last_name": "OTHER", "first_name": "BO"}
    await office.fills("Marie", "Tansy", BORN_ON, days_supply=3, quantity="6", prescriber=prescriber)
    assert await count_missed_reviews(office, "SAM") == missed


async def test_the_report_of_a_twin_whom_a_colleague_treats_is_no_excuse(office):
    prescriber = {"dea": "BT1234563", "last_name": "OTHER", "first_name": "BO"}
    await office.fills("Marie", "Tansy", BORN_ON, days_supply=3, quantity="6", prescriber=prescriber)
    await office.read_all()
    assert (await office.ask("SAM", "Marie", "Tansy", BORN_ON)).outcome == "complete"
    await prescribe(office, ("Maria", "Tansy", BORN_ON))
    assert await count_missed_reviews(office, "SAM") == 1


async def test_a_search_for_a_twin_does_not_end_the_excuse_of_the_patients_own_name(office):
    await open_account(office.store, "COLLEAGUE", dea="AB1234563")
    await office.ask("SAM", "Maria", "Tansy", BORN_ON)
    await prescribe(office, ("Maria", "Tansy", BORN_ON), gender="U")
    await add_history(office, ("Marie", "Tansy", BORN_ON), gender="M")
    await office.ask("COLLEAGUE", "Marie", "Tansy", BORN_ON)
    assert await count_missed_reviews(office, "SAM") == 0


@pytest.mark.parametrize(("sex", "missed"), [("U", 0), ("M", 1)])
async def test_a_report_under_the_own_name_excuses_if_the_unseen_fills_have_no_sex(office, sex, missed):
    await add_history(office, ELIZABETH, zip="06810", address="9 OTHER RD")
    await add_history(office, ELIZABETH, gender=sex)
    assert (await office.ask("SAM", *ELIZABETH, gender="F", zip="06810")).outcome == "complete"
    await prescribe(office, ELIZABETH, gender=sex)
    assert await count_missed_reviews(office, "SAM") == missed


async def test_a_spelling_that_other_patients_have_may_be_a_twin_s_name(office):
    for last_name in ("Ashgrove", "Quillon", "Vantreese"):
        await office.fills("Daniela", last_name, "1971-02-03")
        await office.fills("Daniele", last_name, "1958-11-24")
    projection = TreatmentsProjection(office.store, office.programme, lambda: NOW, "one")
    while await projection.run_once():
        pass
    missed_before = await count_missed_reviews(office, "SAM")
    await add_history(office, DANIELA)
    await office.ask("SAM", *DANIELA)
    await prescribe(office, DANIELE)
    assert await count_missed_reviews(office, "SAM") == missed_before + 1


@pytest.mark.parametrize(("searched", "reported"), [(ELIZABETH, BETH), (DANIELA, DANIELE)])
async def test_an_administrators_refusal_of_the_match_ends_the_excuse(office, searched, reported):
    await add_history(office, searched)
    await office.ask("SAM", *searched)
    await prescribe(office, reported)
    projection = TreatmentsProjection(office.store, office.programme, lambda: NOW, "one")
    while await projection.run_once():
        pass
    assert await count_missed_reviews(office, "SAM") == 0
    ((number,),) = await rows(office.store, "SELECT no FROM patient_proposals")
    decision = {"administrator": "a@example.org", "reason": "They are sisters."}
    await office.send(PatientMergeDeclined(proposal=number, **decision))
    assert await count_missed_reviews(office, "SAM") == 1


@pytest.mark.parametrize(
    ("namesakes_prescriber", "missed"), [("AS1234563", 1), ("BT1234563", 0)], ids=["own", "another's"]
)
async def test_a_search_for_a_new_patients_own_name_excuses_after_a_refusal(office, namesakes_prescriber, missed):
    prescriber = {"dea": namesakes_prescriber, "last_name": "OTHER", "first_name": "BO"}
    await office.fills(*ELIZABETH, days_supply=3, quantity="6", prescriber=prescriber, patient={"gender": "M"})
    await office.read_all()
    await office.ask("SAM", *ELIZABETH)
    await prescribe(office, ELIZABETH)
    await run_until_idle(TreatmentsProjection(office.store, office.programme, lambda: NOW, "one"))
    ((number,),) = await rows(office.store, "SELECT no FROM patient_proposals")
    await office.send(PatientMergeDeclined(proposal=number, administrator="a@example.org", reason="They are two."))
    assert await count_missed_reviews(office, "SAM") == missed


async def test_an_excuse_moves_no_due_date_and_survives_a_rebuild(office):
    await office.ask("SAM", *ELIZABETH)
    await office.fills(*BETH, filled_on=TODAY - 40 * DAY)
    await prescribe(office, BETH)
    expected = [(None, str(TODAY + 50 * DAY), str(TODAY - 40 * DAY))]
    await office.read_all()
    assert await rows(office.store, "SELECT reviewed_on, due_on, missed FROM treatments") == expected
    await TreatmentsProjection(office.store, office.programme, lambda: NOW, "one").begin_again()
    await office.read_all()
    assert await rows(office.store, "SELECT reviewed_on, due_on, missed FROM treatments") == expected
    assert await office.count("patient_aliases") == 0


async def test_many_searches_need_no_more_statements_than_one(office):
    async def count_statements():
        async def load(tx):
            watched = Mock(wraps=tx)
            assert await load_excusing_days(watched, patient_ids)
            return len(watched.method_calls)

        return await office.store.read(load)

    await add_history(office, ELIZABETH)
    await office.ask("SAM", *ELIZABETH)
    await prescribe(office, BETH)
    await office.read_all()
    patient_ids = {key for (key,) in await rows(office.store, "SELECT patient_key FROM patient_records")}
    for_one = await count_statements()
    for _ in range(3):
        await office.ask("SAM", *ELIZABETH)
    assert await count_statements() == for_one
