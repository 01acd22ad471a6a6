"""A registered program's methadone and buprenorphine are treatment in doses, reviews and alerts alike (rule 43)."""

from dataclasses import replace
from datetime import date

import pytest

from handlers.outcomes import DONE
from messages.dispenser import DispenserExemptionDeclared, DispenserExemptionEnded
from store.dispensing.drugs import Composition, Drug, load_by_ndc
from tests.conformance.measures.quarter import ALPRAZOLAM, BUPRENORPHINE, METHADONE, OXYCODONE, UNKNOWN
from tests.helpers.databases import change, rows
from tests.helpers.missed_reviews import count_missed_reviews
from tests.helpers.treatment_programs import DOCTORS_NPI, PROGRAM, WAYS, Registry

CLINIC, NEW, STORE, NPI = "AB1234563", "FE1234563", "BX1234563", "1234567893"
DOSE, OVERLAP = "daily_mme", "opioid_with_benzodiazepine"
PAST = {"DSP03": "20260501", "DSP05": "20260501"}
COUNTED, TREATMENT = (376, 1, [DOSE]), (0, 0, [])
"""80 tablets of methadone 10 mg for 10 days are 80 mg a day, and the factor is 4.7."""


@pytest.fixture
async def registry(store):
    """The clinic has no facility type, and alerts are on."""
    registry = await Registry.begin(store)
    policy = registry.programme.policy.model_copy(
        update={"alert_daily_mme": 90, "alert_opioid_with_benzodiazepine": True}
    )
    registry.programme = replace(registry.programme, policy=policy)
    await registry.register(CLINIC, npi=NPI)
    await registry.register(STORE)
    return registry


async def list_due_alerts(registry):
    """Return the types of the alerts that the next morning's emails would announce."""
    await registry.settle()
    due = await rows(registry.store, "SELECT rule FROM clinical_alerts WHERE is_quiet = 0 AND is_unsent = 1")
    return sorted(rule for (rule,) in due)


async def observe(registry):
    """Return the sum of the fills' daily MME, the missed reviews and the due alerts."""
    alerts = await list_due_alerts(registry)
    missed = len(await rows(registry.store, "SELECT 1 FROM missed_reviews"))
    return sum((await registry.read_doses()).values()), missed, alerts


@pytest.mark.long
@pytest.mark.parametrize("way", WAYS[:2])
@pytest.mark.parametrize(
    ("facility", "fields", "expected"),
    [
        (PROGRAM, {}, TREATMENT),
        (PROGRAM, {"DSP24": "02"}, TREATMENT),
        (PROGRAM, {"DSP24": "03"}, COUNTED),
        (PROGRAM, {"DSP24": "99"}, COUNTED),
        (None, {}, COUNTED),
        (None, {"DSP24": "02"}, COUNTED),
        (None, {"PHA14": "05"}, COUNTED),
        (None, {"PHA14": "05", "DSP24": "02"}, TREATMENT),
        ("licensed_facility", {"PHA14": "05", "DSP24": "02"}, COUNTED),
    ],
)
async def test_methadone_counts_unless_it_is_a_program_s_treatment(registry, way, facility, fields, expected):
    await registry.change(CLINIC, facility=facility)
    await registry.fill(CLINIC, 80, way, **fields)
    assert await observe(registry) == expected


@pytest.mark.parametrize("drug", [METHADONE, BUPRENORPHINE])
async def test_treatment_needs_no_review_but_overlaps_a_benzodiazepine(registry, drug):
    await registry.change(CLINIC, facility=PROGRAM)
    await registry.fill(CLINIC, 20, DSP08=drug)
    assert await observe(registry) == TREATMENT
    await registry.fill(STORE, 10, DSP08=ALPRAZOLAM)
    assert await list_due_alerts(registry) == [OVERLAP]


@pytest.mark.long
@pytest.mark.parametrize("is_exempt", [False, True])
@pytest.mark.parametrize(("treatment_type", "missed"), [("", 2), ("02", 1)])
async def test_a_program_s_other_drugs_count(registry, is_exempt, treatment_type, missed):
    await registry.change(CLINIC, facility=PROGRAM)
    if is_exempt:
        await registry.exempt(CLINIC)
    await registry.fill(CLINIC, 80, DSP08=OXYCODONE, DSP24=treatment_type)  # 80 mg a day, and the factor is 1.5.
    await registry.fill(CLINIC, 10, DSP08=ALPRAZOLAM, DSP10="90", DSP24=treatment_type, **PAST)
    assert await observe(registry) == (120, missed, [DOSE, OVERLAP])
    assert await rows(registry.store, "SELECT marks FROM dispensations WHERE quantity = '10'") == [
        ("" if is_exempt else "late",)
    ]


@pytest.mark.long
@pytest.mark.parametrize("way", ["message", "import"])
async def test_marking_a_program_and_taking_it_back_reach_the_stored_fills(registry, way):
    await registry.fill(CLINIC, 80)
    assert await observe(registry) == COUNTED
    await (registry.change if way == "message" else registry.import_entry)(CLINIC, facility=PROGRAM)
    assert await observe(registry) == TREATMENT
    await registry.deny(CLINIC)
    assert await observe(registry) == COUNTED


async def test_only_that_dispenser_s_patients_are_recounted(registry):
    await registry.fill(CLINIC, 80)
    await registry.fill(STORE, 30, patient="Quentin")
    await registry.settle()
    await change(registry.store, "UPDATE treatments SET records = 7")  # A recount would repair this.
    await registry.change(CLINIC, facility=PROGRAM)
    await registry.settle()
    assert await rows(registry.store, "SELECT records FROM treatments") == [(7,)]


async def test_a_script_that_drops_the_type_takes_nothing_back(registry):
    await registry.change(CLINIC, facility=PROGRAM)
    await registry.fill(CLINIC, 80)
    await registry.register(CLINIC, facility="licensed_facility")
    await registry.fill(CLINIC, 81)
    assert (await observe(registry), await registry.tasks()) == (TREATMENT, {CLINIC})


@pytest.mark.long
@pytest.mark.parametrize("is_before_upgrade", [False, True])
async def test_taking_back_alerts_once_about_the_present_and_not_about_the_past(registry, is_before_upgrade):
    await registry.change(CLINIC, facility=PROGRAM)
    await registry.fill(CLINIC, 80)
    await registry.fill(CLINIC, 81, patient="Quentin", **PAST)
    await registry.settle()
    if is_before_upgrade:
        await change(registry.store, "UPDATE projections SET passed_seq = 1000 WHERE name = 'earlier_alerts'")
    await registry.deny(CLINIC)
    assert await list_due_alerts(registry) == [DOSE]
    assert [await registry.count_alert_emails(), await registry.count_alert_emails()] == [1, 0]
    assert await rows(registry.store, "SELECT marks FROM dispensations WHERE quantity = '81'") == [("",)]

    await registry.fill(STORE, 1, patient="Quentin", DSP08=OXYCODONE, DSP03="20260301", DSP05="20260301")
    assert await list_due_alerts(registry) == []  # That has recounted the past episode.


@pytest.mark.long
@pytest.mark.parametrize("reason", ["administered", "treatment"])
async def test_the_repair_of_a_wrong_exemption_emails_only_the_alert_that_holds_today(registry, reason):
    exemption = DispenserExemptionDeclared(dispenser=CLINIC, exemption=reason, from_on=date(2026, 1, 1))
    assert await registry.send(exemption) == DONE
    await registry.fill(CLINIC, 80)
    await registry.fill(CLINIC, 81, patient="Quentin", **PAST)
    assert await list_due_alerts(registry) == []
    await change(
        registry.store, "UPDATE dispenser_exemptions SET from_on = '2026-09-01', is_unchecked = 1, is_repair = 1"
    )
    assert await list_due_alerts(registry) == [DOSE]
    assert await rows(registry.store, "SELECT marks FROM dispensations") == [("returned",)] * 2
    assert [await registry.count_alert_emails(), await registry.count_alert_emails()] == [1, 0]
    assert await rows(registry.store, "SELECT * FROM missed_reviews") == []


@pytest.mark.long
@pytest.mark.parametrize("dea", [NEW, None])
async def test_a_program_s_unlisted_product_counts_once_it_is_listed_as_another_opioid(registry, dea):
    await registry.register(dea, npi=DOCTORS_NPI, facility=PROGRAM)
    await registry.fill(NEW, 80, npi=DOCTORS_NPI, DSP08=UNKNOWN)
    await registry.settle()
    table = await registry.store.read(lambda tx: load_by_ndc(tx, [OXYCODONE]))
    await registry.load_drug(replace(table[OXYCODONE], ndc=UNKNOWN))
    await registry.settle()
    assert await rows(registry.store, "SELECT marks FROM dispensations") == [("",)]
    assert (await observe(registry), await registry.disclosed()) == ((120, 1, [DOSE]), set())


async def test_a_late_record_of_a_past_episode_is_still_news(registry):
    await registry.change(CLINIC, facility=PROGRAM)
    await registry.fill(CLINIC, 80, **PAST)
    await registry.change(CLINIC, facility="none")
    assert await list_due_alerts(registry) == []
    await registry.fill(STORE, 10, DSP08=ALPRAZOLAM, **PAST)
    assert await list_due_alerts(registry) == [OVERLAP]


@pytest.mark.long
@pytest.mark.parametrize(("seller", "buyer", "doses"), [(PROGRAM, "none", (0, 188)), (None, PROGRAM, (376, 0))])
async def test_a_sale_changes_nothing_about_the_earlier_fills(registry, seller, buyer, doses):
    await registry.change(CLINIC, npi=NPI, facility=seller)
    await registry.fill(CLINIC, 80)
    await registry.change(CLINIC, dea=NEW, npi=NPI, facility=buyer)
    await registry.fill(NEW, 40, patient="Quentin")
    await registry.fill(CLINIC, 80, patient="Sasha", DSP02="LATE")
    await registry.fill(NEW, 80, DSP01="01", DSP16="01")  # The buyer revises the seller's record.
    await registry.settle()
    seller_dose, buyer_dose = doses
    assert [await registry.read_doses(name) for name in ("Robin", "Sasha", "Quentin")] == [
        {80: seller_dose},
        {80: seller_dose},
        {40: buyer_dose},
    ]
    assert await count_missed_reviews(registry, "ADA") == (1 if seller else 2)


@pytest.mark.long
@pytest.mark.parametrize(("ingredient", "expected"), [("methadone", TREATMENT), ("oxycodone", (120, 1, [DOSE]))])
async def test_a_product_that_is_listed_later_gets_the_right_mark(registry, ingredient, expected):
    await registry.change(CLINIC, facility=PROGRAM)
    await registry.fill(CLINIC, 80, DSP08=UNKNOWN)
    await registry.settle()
    drug = Drug(UNKNOWN, ingredient, "II", "opioid", "any_supply", True, Composition(ingredient, "10 mg", "tablet"))
    await registry.load_drug(drug)
    assert await observe(registry) == expected


async def test_a_record_that_the_projection_has_not_read_waits_for_the_next_run(registry):
    await registry.fill(CLINIC, 80)
    await registry.change(CLINIC, facility=PROGRAM)
    await registry.update_marks()
    assert await rows(registry.store, "SELECT marks FROM dispensations") == [("",)]
    assert await observe(registry) == TREATMENT


async def test_the_upgrade_corrects_the_stored_fills_without_an_email_about_the_past(registry):
    await registry.fill(CLINIC, 80)
    await registry.fill(CLINIC, 20, patient="Quentin", DSP08=BUPRENORPHINE, **PAST)
    await registry.fill(CLINIC, 10, patient="Quentin", DSP08=ALPRAZOLAM, **PAST)
    await registry.read_all()
    await change(registry.store, f"UPDATE dispensers SET facility = '{PROGRAM}' WHERE dea = '{CLINIC}'")
    await change(registry.store, "UPDATE dispensations SET marks = 'exempt:treatment' WHERE quantity <> '80'")
    await change(registry.store, "DELETE FROM clinical_alerts WHERE rule <> 'daily_mme'")
    await registry.upgrade()
    assert await observe(registry) == (0, 1, [])
    assert await rows(registry.store, "SELECT rule, is_quiet FROM clinical_alerts") == [(OVERLAP, 1)]


@pytest.mark.long
async def test_the_upgrade_treats_a_program_whose_type_was_dropped(registry):
    await registry.fill(CLINIC, 80)
    assert await observe(registry) == COUNTED
    await change(registry.store, f"INSERT INTO treatment_statuses VALUES ('{CLINIC}', '', 'omitted')")
    await registry.upgrade()
    assert (await observe(registry), await registry.tasks()) == (TREATMENT, {CLINIC})
    await registry.deny(CLINIC)
    assert await observe(registry) == COUNTED


async def test_a_program_that_is_marked_after_a_change_of_number_can_be_marked_under_the_former_one(registry):
    await registry.fill(CLINIC, 80)
    await registry.change(CLINIC, dea=NEW)
    await registry.change(NEW, facility=PROGRAM)
    assert await observe(registry) == COUNTED
    await registry.change(NEW, dea=CLINIC, facility=PROGRAM)
    await registry.change(CLINIC, dea=NEW, facility=PROGRAM)
    assert (await observe(registry), await registry.tasks(), await registry.disclosed()) == (TREATMENT, set(), set())


@pytest.mark.long
async def test_a_later_exemption_reaches_the_methadone_that_was_sold_during_it_and_its_end_leaves_that_alone(registry):
    await registry.fill(CLINIC, 80, DSP17="20260612")
    await registry.exempt(CLINIC)
    assert await observe(registry) == TREATMENT
    await registry.send(DispenserExemptionEnded(dispenser=CLINIC, ended_on=date(2026, 6, 12)))
    assert await observe(registry) == TREATMENT
    await registry.send(DispenserExemptionEnded(dispenser=CLINIC, ended_on=date(2026, 6, 11)))
    assert await observe(registry) == COUNTED


async def test_a_sale_keeps_the_fills_hidden_under_a_number_from_before_the_program_was_marked(registry):
    await registry.fill(CLINIC, 80)
    await registry.change(CLINIC, dea=NEW)
    await registry.change(NEW, facility=PROGRAM)
    await registry.change(NEW, dea="AS1234563", facility="none")
    assert await registry.disclosed() == set()


@pytest.mark.long
async def test_a_check_and_a_sale_leave_the_marks_under_a_program_s_number_that_its_entry_lacks(registry):
    await registry.change(STORE, dea=None, ncpdp="1234563", facility=PROGRAM)
    await registry.fill(NEW, 80, PHA02="1234563")
    await registry.fill(NEW, 40, PHA02="1234563", DSP24="02")
    assert await observe(registry) == TREATMENT
    await registry.change("1234563", dea=None, ncpdp="0700004", facility="none")
    assert (await observe(registry), await registry.disclosed()) == (TREATMENT, set())
