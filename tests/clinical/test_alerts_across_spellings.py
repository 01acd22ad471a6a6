"""Emailed alerts count the records of one person together, however they are written (rule 29). All people are made up."""

from datetime import timedelta

import pytest

from messages.patient import PatientMerged, PatientMergeDeclined
from tests.clinical import products as p
from tests.clinical.clinic import day
from tests.clinical.reading import MME, OVERLAP
from tests.helpers.databases import rows
from tests.unit.handlers.bench import HandlerBench

pytestmark = pytest.mark.asyncio(loop_scope="module")

ADMINISTRATOR = {"administrator": "a@example.org", "reason": "The pharmacies were asked."}
NICKNAME = {"first_name": "Bill"}


@pytest.fixture
def william(clinic):
    clinic.meet("William", clinic.patient["last_name"], gender="M", phone=f"860555{clinic.no + 2000}")
    return clinic


async def both_drugs(clinic, other):
    """Two prescribers write an opioid and a benzodiazepine. The second pharmacy writes the patient in another way."""
    await clinic.fill(p.OXYCODONE_5, 30, 30, -5)
    await clinic.fill(p.ALPRAZOLAM_HALF, 30, 30, -4, pharmacy=1, prescriber=1, patient=other)


def to_both(is_doubtful):
    return [(OVERLAP, 0, is_doubtful), (OVERLAP, 1, is_doubtful)]


async def newest_proposal(clinic):
    query = "SELECT no, patient_id, other_id FROM patient_proposals ORDER BY no DESC LIMIT 1"
    return (await rows(clinic.office.store, query))[0]


async def test_rule_29_a_slip_in_the_last_name_hides_nothing(william):
    await both_drugs(william, {"last_name": william.patient["last_name"] + "e"})
    assert await william.alerted() == to_both(is_doubtful=False)


async def test_a_slip_in_the_birth_date_hides_nothing(william):
    william.patient["date_of_birth"] = "1962-04-17"
    await both_drugs(william, {"date_of_birth": "1962-04-18"})
    assert await william.alerted() == to_both(is_doubtful=True)


async def test_a_nickname_is_counted_with_doubt_under_the_name_that_each_prescriber_knows(william):
    await both_drugs(william, NICKNAME)
    assert await william.alerted() == to_both(is_doubtful=True)
    same_records = """SELECT 1 FROM clinical_alerts AS a JOIN patient_records AS r
        ON r.patient_key = a.patient_id AND r.prescriber = a.prescriber WHERE a.prescriber IN """
    assert len(await rows(william.office.store, same_records + str((william._dea(0), william._dea(1))))) == 2


async def test_twins_are_not_counted_together(william):
    await both_drugs(william, {"first_name": "Gregory"})
    assert await william.alerted() == []


@pytest.mark.parametrize("other", [{}, NICKNAME], ids=["first name", "nickname"])
async def test_a_new_fill_under_either_name_raises_the_alert_and_its_void_ends_it(william, other):
    await william.fill(p.OXYCODONE_10, 80, 30, -9)
    await william.fill(p.MORPHINE_ER_30, 30, 30, -8, pharmacy=1, prescriber=1, patient=NICKNAME)
    assert await william.alerted() == []
    last = {"pharmacy": 2, "prescriber": 2, "patient": other}
    number = await william.fill(p.TRAMADOL_50, 60, 30, -1, **last)
    assert await william.alerted() == [(MME, no, True) for no in range(3)]
    await william.fill(p.TRAMADOL_50, 60, 30, -1, prescription_number=number, status="void", **last)
    assert await william.alerted() == []


async def test_a_prescriber_who_wrote_under_both_names_is_told_once(william):
    await william.fill(p.OXYCODONE_30, 120, 30, -9)
    await william.fill(p.MORPHINE_ER_30, 120, 30, -5, pharmacy=1, patient=NICKNAME)
    assert await william.alerted() == [(MME, 0, False)]


async def test_a_threshold_that_one_name_reaches_alone_has_no_doubt(william):
    await william.fill(p.OXYCODONE_5, 30, 30, -9)
    await william.fill(p.MORPHINE_ER_30, 120, 30, -5, pharmacy=1, prescriber=1, patient=NICKNAME)
    assert await william.alerted() == [(MME, 0, True), (MME, 1, False)]


async def test_a_declined_proposal_ends_the_alert(william):
    await both_drugs(william, NICKNAME)
    assert await william.alerted() == to_both(is_doubtful=True)
    number, *_ = await newest_proposal(william)
    await william.office.send(PatientMergeDeclined(proposal=number, **ADMINISTRATOR))
    assert await william.alerted() == []


async def test_a_merge_makes_the_alert_certain_and_sends_it_again(william):
    await both_drugs(william, NICKNAME)
    assert await william.alerted() == to_both(is_doubtful=True)
    _, patient_id, other_id = await newest_proposal(william)
    william.office.now += timedelta(days=2)
    await william.office.send(PatientMerged(patient_id=patient_id, same_as=(other_id,), **ADMINISTRATOR))
    assert await william.alerted() == to_both(is_doubtful=False)
    noticed = f"SELECT noticed_on FROM clinical_alerts WHERE patient_id = '{patient_id}'"
    assert await rows(william.office.store, noticed) == [(day(2).isoformat(),)] * 2


async def test_the_e_mail_says_if_these_are_one_person_and_names_nobody(william):
    account = await william._account()
    await both_drugs(william, NICKNAME)
    await william.alerted()
    bench = HandlerBench(william.office.store, william.office.programme)
    mails = await bench.sweep(day(1), "clinical_alerts")
    (place,) = (place for place, mail in enumerate(mails) if mail.destination.startswith(f"{account.lower()}@"))
    counts = {name: value for name, value in mails[place].facts.items() if name.endswith("_count")}
    assert counts == {"alert_count": 1, "doubtful_count": 1}
    assert b"If they do not, the alert threshold has not been met" in b" ".join(bench.written[place].content.split())
