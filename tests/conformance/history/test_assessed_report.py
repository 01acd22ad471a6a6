"""A report claims no more than it knows (rules 88, 93)."""

from dataclasses import replace
from datetime import date

from store.dispensing import drugs
from store.dispensing.drugs import Composition
from tests.conformance.history.built_reports import of, projected, report
from tests.helpers.databases import rows
from tests.helpers.drug_table import put_drugs
from tests.helpers.records import BENZODIAZEPINE, NOW, UNKNOWN, bring, drug, know_drugs, record

NALOXONE, ANTIBIOTIC = "99901000501", "99901009901"
PRESCRIBERS = ("AS1234563", "BS1234563", "FS1234563", "MS1234563", "AT1234563")


def results(found):
    return [one.result for one in found.assessments]


def codes(found):
    return [(one.code, one.fills) for one in found.cautions]


async def test_without_a_drug_table_no_field_claims_an_absence(store):
    await bring(store, of(1, "1", details={"schedule": "02"}))
    found = await report(store)
    assert results(found) == ["not_reached", "cannot_tell", "cannot_tell"]
    assert (found.indicators, found.summary.overlap_days, found.summary.mme_is_complete) == (None, None, False)
    assert (codes(found), found.fills[0].schedule) == ([("unknown_drug", (1,))], "II")
    for audience in ("treating", "investigator", "patient"):
        assert "The drug in fill 1 could not be identified." in (await report(store, audience)).notices[-1]


async def test_an_unknown_drug_that_has_ended_leaves_today_complete(store):
    await know_drugs(store)
    await bring(store, record("1", filled_on=date(2026, 1, 5), product_id=UNKNOWN), of(1, "2"))
    found = await report(store)
    assert (found.summary.active_mme, found.summary.mme_is_complete, results(found)[2]) == (30, True, "cannot_tell")
    assert results(await report(store, from_on="2026-03-01")) == ["not_reached"] * 3


async def test_naloxone_is_for_administrators_and_an_unmonitored_drug_causes_no_caution(store):
    naloxone = replace(drug(NALOXONE, "", "", Composition("naloxone", "4 mg", "nasal spray")), monitoring="any_supply")
    await store.write(lambda tx: put_drugs(tx, [naloxone], now=NOW))
    await store.write(lambda tx: drugs.change_unmonitored(tx, {ANTIBIOTIC[:9]: "Amoxicillin"}, no_longer=()))
    await bring(store, of(1, "1", product_id=NALOXONE), of(2, "2", product_id=ANTIBIOTIC))
    for audience in ("treating", "examiner", "investigator", "patient"):
        found = await report(store, audience)
        assert ([one.drug for one in found.fills], found.summary.fills, found.cautions) == (["Amoxicillin"], 1, ())
    assert [one.drug for one in (await report(store, "administrator")).fills] == ["Amoxicillin", "Naloxone"]


async def test_a_supply_from_before_the_period_counts_but_not_for_investigators(store):
    await know_drugs(store)
    await bring(store, of(1, "1"), record("2", filled_on=date(2026, 3, 1)), of(12, "3", product_id=BENZODIAZEPINE))
    await projected(store)
    found = await report(store, from_on="2026-06-10")
    assert [one.prescription_number for one in found.fills] == ["3", "1"]
    assert (found.summary.active_mme, [one.fills for one in found.indicators]) == (30, [(1, 2)])
    assert len((await report(store, "investigator", from_on="2026-06-10")).fills) == 1


async def test_a_short_period_names_the_earlier_fills_of_an_indicator(store):
    await know_drugs(store)
    for day, dea in enumerate(PRESCRIBERS, start=1):
        prescriber = {"dea": dea, "last_name": dea[1], "first_name": "SAM"}
        await bring(
            store, of(day, str(day), days_supply=1, quantity="1", prescriber=prescriber, dispenser={"dea": dea})
        )
    (many,) = (await report(store, from_on="2026-06-10")).indicators
    assert (many.rule, many.value, many.fills) == ("prescribers_and_dispensers", 5, (1, 2, 3, 4, 5))


async def test_a_period_in_the_past_says_nothing_about_today(store):
    await know_drugs(store)
    await bring(store, of(1, "1"), of(2, "2", product_id=BENZODIAZEPINE))
    found = await report(store, "examiner", to_on="2026-06-05")
    assert (found.summary.active_mme, found.summary.mme_is_complete, found.summary.overlap_days) == (None, False, 4)
    assert (found.indicators[0].last_day, codes(found)) == (date(2026, 6, 5), [("past_period", ())])


async def test_the_schedule_of_an_unknown_drug_raises_a_duty_if_its_record_gives_it(store):
    await know_drugs(store)
    await bring(
        store,
        of(1, "1", product_id=UNKNOWN, details={"schedule": "02"}),
        of(2, "2", product_id=UNKNOWN, patient={"first_name": "KIM"}),
    )
    await projected(store)
    assert await rows(store, "SELECT written_on FROM missed_reviews") == [("2026-06-01",)]


async def test_an_animal_has_no_mme(store):
    await know_drugs(store)
    await bring(store, of(1, "1", quantity="600", patient={"species": "02", "animal_name": "REX"}))
    await projected(store)
    ((rex,),) = await rows(store, "SELECT patient_key FROM patient_records")
    found = await report(store, "treating", rex)
    assert (found.fills[0].mme_per_day, found.summary.active_mme, found.indicators) == (None, None, None)
    assert (results(found), codes(found)) == (["not_reached"], [("animal", ())])
