"""A patient's prescription history, from the records as they were sent (rules 88 to 93, 98)."""

from datetime import date, timedelta

import pytest

from handlers.outcomes import Refuse
from messages.envelope import Envelope
from store.contract import Store
from store.messaging import backlog
from store.messaging.backlog import Arrival
from tests.conformance.history.built_reports import of, projected, report
from tests.helpers.drug_table import put_drugs
from tests.helpers.people import open_account
from tests.helpers.records import BENZODIAZEPINE, NOW, OPIOID, UNKNOWN, bring, drug, know_drugs

BEN = {"dea": "BR1234563", "last_name": "REED", "first_name": "BEN", "phone": "8605550107"}
ELM = {
    "dea": "FE1234563",
    "name": "ELM STREET PHARMACY",
    "details": {"address": "77 ELM ST", "city": "HARTFORD", "state": "CT", "zip": "06103", "phone": "8605550142"},
}


async def bring_month(store: Store) -> None:
    """Robin has oxycodone since the first of June, and alprazolam from somebody else since the tenth."""
    await know_drugs(store)
    await bring(
        store,
        of(1, "701", sold_on="2026-06-02", refills_authorized=2),
        of(10, "702", product_id=BENZODIAZEPINE, prescriber=BEN, dispenser=ELM, payment_type="01"),
        of(11, "703", patient={"first_name": "KIM"}),
    )


async def test_rule_88_a_report_answers_what_a_doctor_asks(store: Store) -> None:
    """It says what is active today, which danger there is now, which fills caused it, and whom to call (rule 92)."""
    await bring_month(store)
    await projected(store)
    found = await report(store)
    first, second = found.fills
    assert (first.drug, first.strength, first.drug_class, first.payment) == (
        "Alprazolam", "0.5 mg", "benzodiazepine", "Private pay",
    )  # fmt: skip
    assert (second.drug, second.strength, second.mme_per_day, second.schedule) == ("Oxycodone", "10 mg", 30, "II")
    assert (second.sold_on, second.refills_authorized, second.ends_on) == (date(2026, 6, 2), 2, date(2026, 7, 1))
    (danger,) = found.indicators or ()
    assert (danger.rule, danger.day, danger.last_day, danger.value, danger.fills) == (
        "opioid_with_benzodiazepine", date(2026, 6, 10), date(2026, 6, 15), 6, (1, 2),
    )  # fmt: skip
    ben, elm = found.prescribers[first.prescriber - 1], found.pharmacies[first.pharmacy - 1]
    assert (ben.name, ben.phone, ben.dea) == ("BEN REED", "8605550107", "BR1234563")
    assert (elm.name, elm.phone, elm.address) == (
        "ELM STREET PHARMACY", "8605550142", "77 ELM ST, HARTFORD, CT 06103",
    )  # fmt: skip
    summary = found.summary
    assert (summary.active_mme, summary.mme_is_complete, summary.overlap_days, summary.fills) == (30, True, 6, 2)
    assert found.patient is not None
    assert (found.patient.age, found.patient.street, found.patient.town) == (46, "1 EXAMPLE ST", "HARTFORD")


@pytest.mark.parametrize(
    ("newest", "names"),
    [
        ({"last_name": "BIRCH", "first_name": "LEE", "npi": "1970000216"}, ["LEE BIRCH", "BEN REED"]),
        ({"last_name": "BIRCH", "first_name": "LEE", "npi": None}, ["LEE BIRCH", "BEN REED"]),
        ({"last_name": "READ"}, ["BEN READ", "BEN READ"]),
        ({"first_name": "B"}, ["B REED", "B REED"]),
    ],
)
async def test_rule_88_each_fill_shows_the_prescriber_whom_the_pharmacy_named(store, newest, names):
    ben = BEN | {"npi": "1234567893"}
    await open_account(store, "BEN", dea=BEN["dea"])
    await know_drugs(store)
    await bring(store, of(1, "701", prescriber=ben), of(10, "702", prescriber=ben | newest))
    found = await report(store)
    assert [found.prescribers[fill.prescriber - 1].name for fill in found.fills] == names
    assert found.summary.prescribers == 1


async def test_rule_90_a_fill_stored_a_second_ago_is_in_the_report(store: Store) -> None:
    """The report does not wait for the projection, and is the same afterwards."""
    await bring_month(store)
    at_once = await report(store)
    assert len(at_once.fills) == 2
    assert at_once.complete_to == at_once.made_at
    await projected(store)
    assert await report(store) == at_once


async def test_rule_90_a_report_says_that_a_received_file_is_not_in_it(store):
    await bring_month(store)
    stored = Arrival(Envelope("f-1", "dispensation.file_submitted", "chain", b"TH*"), NOW - timedelta(minutes=31))
    await store.write(lambda tx: backlog.put_all(tx, "pmp.files", [stored]))
    found = await report(store)
    assert (len(found.fills), found.complete_to) == (2, stored.received_at)
    assert [one.code for one in found.cautions].count("records_pending") == 1


async def test_rule_98_investigators_and_patients_see_no_indicators(store: Store) -> None:
    """Nor amounts of opioids, nor how far a pharmacy has reported."""
    await bring_month(store)
    for audience in ("investigator", "patient"):
        text = (await report(store, audience)).model_dump_json(exclude_none=True)
        assert "OXYCODONE" in text.upper()
        assert not [word for word in ("mme", "indicators", "thresholds", "overlap", "reported_to") if word in text]


async def test_rule_93_an_opioid_of_unknown_strength_never_counts_as_zero(store: Store) -> None:
    """The sum of the day is incomplete, and the fill has no amount. An unknown drug keeps its number."""
    await store.write(lambda tx: put_drugs(tx, [drug(OPIOID, "II", "opioid")], now=NOW))
    await bring(store, of(1, "701"), of(2, "702", product_id=UNKNOWN))
    found = await report(store)
    assert [fill.drug for fill in found.fills] == [f"Unknown drug {UNKNOWN}", "Made-up"]
    assert (found.fills[1].mme_per_day, found.summary.mme_is_complete) == (None, False)


async def test_rule_89_marks_are_shown_and_voided_fills_are_not(store: Store) -> None:
    """An exempt fill is part of the history."""
    await know_drugs(store)
    await bring(store, of(1, "701"), of(2, "702"), of(2, "702", status="void"))
    assert [fill.prescription_number for fill in (await report(store)).fills] == ["701"]


async def test_the_written_forms_of_a_patient_are_named(store: Store) -> None:
    """Each fill says under which of them it was reported, and the newest comes first."""
    await know_drugs(store)
    await bring(store, of(1, "701", patient={"zip": "06114"}), of(2, "702"))
    found = await report(store)
    assert found.patient is not None
    assert [(one.no, one.zip) for one in found.patient.identities] == [(1, "06103"), (2, "06114")]
    assert {fill.prescription_number: fill.identity for fill in found.fills} == {"701": 2, "702": 1}


async def test_a_patient_without_fills_has_a_report(store: Store) -> None:
    """It has no fills, and carries the notices (rules 91, 103)."""
    await store.migrate()
    found = await report(store)
    assert (found.fills, found.patient, len(found.notices)) == ((), None, 2)
    assert "does not guarantee" in found.notices[0]
    confidentiality_notice = found.notices[1]
    assert "may store this report in the patient's health record" in confidentiality_notice
    assert "only with those who are treating the patient or coordinating" in confidentiality_notice
    assert "not with the patient's agent or employer" in confidentiality_notice
    assert "Do not give this report to the patient" in confidentiality_notice


async def test_more_fills_than_a_report_holds_are_refused(store: Store, monkeypatch: pytest.MonkeyPatch) -> None:
    """The advice is a shorter date range, which then works."""
    monkeypatch.setattr("handlers.history.contents.supplies.FILLS_MAX", 1)
    await bring_month(store)
    with pytest.raises(Refuse, match="shorter date range"):
        await report(store)
    assert len((await report(store, from_on="2026-06-05")).fills) == 2  # one of them reaches into the period
