"""Any sign of an opioid treatment program protects its fills, and only an explicit decision ends that (rule 98)."""

import re
from dataclasses import replace
from datetime import date
from pathlib import Path

import pytest

from handlers.outcomes import Done
from messages.dispenser import DispenserExemptionEnded
from messages.history import HistoryReportReopened
from store.dispensing.drugs import Composition, Drug
from store.operations import audit
from store.statements import migrations, split_script
from tests.conformance.measures.quarter import BUPRENORPHINE, UNKNOWN
from tests.helpers.databases import change, rows
from tests.helpers.histories import a_key
from tests.helpers.pharmacy_files import faults
from tests.helpers.treatment_programs import PROGRAM, WAYS, Registry, quantities
from tests.unit.handlers.bench import HandlerBench

CLINIC, NEW, STORE, NPI = "AB1234563", "FE1234563", "BX1234563", "1234567893"
CLAIM = {"PHA14": "05", "DSP24": "02"}
STAYS_HIDDEN, REVEALED = "stay hidden", "can now see"
UNREGISTERED = "Records rejected from unregistered pharmacies"


@pytest.fixture
async def registry(store):
    """The clinic is registered without a facility type."""
    registry = await Registry.begin(store)
    await registry.register(CLINIC, npi=NPI)
    return registry


async def list_labeled(registry):
    return {
        int(fill.quantity) for fill in (await registry.ask_as_clinician()).fills if "treatment_program" in fill.marks
    }


async def upgrade(store):
    """Forget what earlier releases did not store, and migrate again."""
    await change(store, "DROP TABLE treatment_statuses")
    await change(store, "DROP TABLE other_sites")
    await change(store, "DROP INDEX registrants_by_npi")
    await change(store, "DROP INDEX dispensations_of_programs")
    engine = "postgres" if "Postgres" in type(store).__name__ else "sqlite"
    for statement in split_script(next(script for name, script in migrations(engine) if name.startswith("0330"))):
        await change(store, statement)
    await Registry(store).upgrade()


@pytest.mark.long
@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize(
    ("fields", "is_program"),
    [(CLAIM, True), ({"PHA14": "05"}, True), ({"DSP24": "02"}, True), ({"DSP24": "03"}, False)],
)
async def test_a_dispenser_s_own_claim_hides_its_fills_and_is_a_task(registry, way, fields, is_program):
    await registry.fill(CLINIC, 1)
    await registry.fill(CLINIC, 2, way, **fields)
    assert await registry.disclosed() == (set() if is_program else {1, 2})
    assert await registry.tasks() == ({CLINIC} if is_program else set())
    assert quantities(await registry.ask_as_clinician()) == {1, 2}


async def test_retail_buprenorphine_is_no_sign(registry):
    await registry.fill(CLINIC, 1)
    await registry.fill(CLINIC, 2, DSP08=BUPRENORPHINE, DSP24="02")
    assert (await registry.disclosed(), await registry.tasks()) == ({1, 2}, set())


async def test_a_rejected_record_claims_nothing(registry):
    await registry.fill(CLINIC, 1)
    await registry.fill(CLINIC, 2, DSP10="none", **CLAIM)
    assert (await registry.disclosed(), await registry.tasks()) == ({1}, set())


@pytest.mark.long
@pytest.mark.parametrize("decision", ["none", "institutional"])
async def test_a_decision_reveals_the_fills_and_overrules_later_claims(registry, decision):
    await registry.exempt(CLINIC)
    await registry.fill(CLINIC, 1, **CLAIM)
    assert await list_labeled(registry) == {1}
    assert REVEALED in await registry.deny(CLINIC, decision)
    assert await registry.change(CLINIC) == ""
    await registry.fill(CLINIC, 2, **CLAIM)
    assert (await registry.disclosed(), await registry.tasks(), await list_labeled(registry)) == ({1, 2}, set(), set())
    assert [row.drug_class for row in await registry.study()] == ["opioid", "opioid"]

    await registry.change(CLINIC, facility=PROGRAM)  # The decision was wrong.
    assert (await registry.disclosed(), await registry.tasks()) == (set(), set())
    await registry.settle()
    assert await list_labeled(registry) == {1, 2}


@pytest.mark.long
@pytest.mark.parametrize(
    "fields", [{"facility": "institutional"}, {"facility": "institutional", "keeps_protection": True}]
)
async def test_a_message_without_a_decision_changes_the_facility_and_reveals_nothing(registry, fields):
    await registry.change(CLINIC, facility=PROGRAM)
    await registry.fill(CLINIC, 1)
    assert STAYS_HIDDEN in await registry.change(CLINIC, **fields)
    assert STAYS_HIDDEN in (await registry.register(CLINIC, **fields)).result["warning"]
    assert await rows(registry.store, "SELECT facility FROM dispensers") == [("institutional",)]
    assert (await registry.disclosed(), await registry.tasks()) == (set(), {CLINIC})
    assert await registry.change(CLINIC, facility=PROGRAM) == ""
    assert (await registry.disclosed(), await registry.tasks()) == (set(), set())


@pytest.mark.long
@pytest.mark.parametrize("is_imported", [False, True])
async def test_the_protection_outlasts_the_exemption_and_its_marks(registry, is_imported):
    if is_imported:
        await registry.import_entry(CLINIC, exemption="treatment", exempt_from_on=date(2026, 1, 1))
    else:
        await registry.exempt(CLINIC)
    await registry.fill(CLINIC, 1)
    await registry.send(DispenserExemptionEnded(dispenser=CLINIC, ended_on=date(2025, 12, 31)))
    await registry.read_all()
    for job in ("exemption_marks", "treatment_marks"):  # The first requests a check, which the second makes.
        await HandlerBench(registry.store, registry.programme).sweep(date(2026, 6, 15), job)
    assert (await list_labeled(registry), await registry.disclosed(), await registry.tasks()) == (
        set(),
        set(),
        {CLINIC},
    )


async def test_a_saved_report_follows_the_protection(registry):
    await registry.fill(CLINIC, 1)
    request_id = (await registry.investigate_patient()).request_id
    reopening = HistoryReportReopened(
        requester="KIM", reason="For the case file", request_id=request_id, answer_key=a_key()
    )
    await registry.fill(CLINIC, 2, **CLAIM)
    assert (await registry.send(reopening)).code == "treatment_program"
    await registry.deny(CLINIC)
    assert isinstance(await registry.send(reopening), Done)


async def test_a_saved_report_on_an_unregistered_site_follows_the_protection(registry):
    await registry.fill(NEW, 1, "record", npi=NPI)
    request_id = (await registry.investigate_patient()).request_id
    await registry.change(CLINIC, npi=NPI, facility=PROGRAM)
    reopening = HistoryReportReopened(
        requester="KIM", reason="For the case file", request_id=request_id, answer_key=a_key()
    )
    assert (await registry.send(reopening)).code == "treatment_program"


@pytest.mark.long
@pytest.mark.parametrize("facility", [PROGRAM, None])
async def test_a_decision_about_the_buyer_reveals_nothing_of_the_seller(registry, facility):
    await registry.change(CLINIC, facility=facility)
    await registry.fill(CLINIC, 1, **CLAIM)
    assert await registry.deny(CLINIC, dea=NEW) == ""
    await registry.fill(NEW, 2)
    assert (await registry.disclosed(), await registry.tasks()) == ({2}, set())

    assert STAYS_HIDDEN in await registry.change(NEW, dea=CLINIC)  # The number is taken back.
    assert (await registry.disclosed(), await registry.tasks()) == (set(), {CLINIC})
    assert REVEALED in await registry.deny(CLINIC)
    assert await registry.disclosed() == {1, 2}


async def test_a_false_claim_before_a_sale_ends_with_a_decision_under_the_former_number(registry):
    await registry.fill(CLINIC, 1, **CLAIM)
    await registry.change(CLINIC, dea=NEW)
    assert (await registry.disclosed(), await registry.tasks()) == (set(), {NEW})
    await registry.deny(NEW)
    assert await registry.disclosed() == set()
    await registry.change(NEW, dea=CLINIC)
    await registry.deny(CLINIC)
    await registry.change(CLINIC, dea=NEW)
    assert await registry.disclosed() == {1}


@pytest.mark.parametrize("claim", [CLAIM, {"DSP24": "02"}])
@pytest.mark.parametrize("is_decided_again", [False, True])
async def test_a_decision_about_the_seller_does_not_cover_the_buyer(registry, claim, is_decided_again):
    await registry.fill(CLINIC, 1, **claim)
    await registry.deny(CLINIC)
    await (registry.deny if is_decided_again else registry.change)(CLINIC, dea=NEW)
    await registry.settle()
    assert (await registry.disclosed(), await registry.tasks()) == ({1}, set())
    await registry.fill(NEW, 2, **claim)
    assert (2 in await registry.disclosed(), await registry.tasks()) == (
        (True, set()) if is_decided_again else (False, {NEW})
    )


@pytest.mark.long
@pytest.mark.parametrize("is_taken_back", [False, True])
async def test_the_upgrade_asks_about_the_buyer_of_a_cleared_dispenser(registry, is_taken_back):
    await registry.fill(CLINIC, 1, DSP24="02")
    await registry.deny(CLINIC)
    await registry.deny(CLINIC, dea=NEW)  # This stores what a sale without a decision did in release 0.17.0.
    await registry.fill(NEW, 2, DSP24="02")
    if is_taken_back:
        await registry.change(NEW, dea=CLINIC)
    await registry.settle()
    for statement in split_script(dict(migrations("sqlite"))["1300_sold_after_decision"]):
        await change(registry.store, statement)
    await registry.settle()
    assert (2 in await registry.disclosed(), await registry.tasks()) == (
        (True, set()) if is_taken_back else (False, {NEW})
    )


async def test_the_next_holder_of_a_program_s_number_cannot_reveal_its_fills(registry):
    await registry.fill(CLINIC, 1, **CLAIM)
    await registry.change(CLINIC, dea=NEW)
    await registry.register(CLINIC, ncpdp="0700004", facility="none")
    assert await registry.disclosed() == set()


async def test_the_claim_of_an_unregistered_number_passes_to_its_entry(registry):
    await registry.fill(NEW, 1, "import", PHA14="05")
    assert (await registry.disclosed(), await registry.tasks()) == (set(), {NEW})
    await registry.import_entry(NEW)
    assert (await registry.disclosed(), await registry.tasks()) == (set(), {NEW})
    await registry.deny(NEW)
    assert (await registry.disclosed(), await registry.tasks()) == ({1}, set())


async def test_a_program_that_is_registered_without_its_dea_number_is_protected_under_it(registry):
    await registry.register(None, npi="1111111112", facility=PROGRAM)
    assert faults((await registry.fill(NEW, 1, npi="1111111112")).result) == []
    assert (await registry.disclosed(), await registry.tasks()) == (set(), {NEW})
    await registry.register(NEW, npi="1111111112", facility=PROGRAM)
    assert (await registry.disclosed(), await registry.tasks()) == (set(), set())


@pytest.mark.long
@pytest.mark.parametrize(("first_site", "fields"), [(PROGRAM, {}), ("institutional", {"PHA14": "05"})])
async def test_a_second_site_with_the_same_npi_is_not_a_sale(registry, first_site, fields):
    await registry.change(CLINIC, npi=NPI, facility=first_site)
    for quantity in (1, 2):
        assert faults((await registry.fill(NEW, quantity, npi=NPI, **fields)).result) == [("R21", "error", None)]
    assert await registry.tasks(UNREGISTERED) == {NEW}
    refusal = await registry.register(NEW, npi=NPI, facility=PROGRAM)
    assert (refusal.code, refusal.field) == ("number_taken", "npi")

    await registry.register(NEW, facility=PROGRAM)
    await registry.fill(NEW, 1, npi=NPI, DSP01="02")
    assert faults((await registry.fill(NEW, 2, npi=NPI)).result) == []
    assert [int(fill.quantity) for fill in (await registry.ask_as_clinician()).fills] == [2]
    assert (await registry.disclosed(), await registry.tasks(UNREGISTERED)) == (set(), set())


async def test_a_second_site_does_not_replace_the_entry_with_its_ncpdp_number(registry):
    await registry.change(CLINIC, npi=NPI, ncpdp="0700004", facility=PROGRAM)
    refusal = await registry.register(NEW, ncpdp="0700004")
    assert (refusal.code, refusal.field) == ("number_taken", "ncpdp")
    await registry.register(NEW, facility=PROGRAM)
    assert faults((await registry.fill(NEW, 1, npi=NPI, PHA02="0700004")).result) == []


@pytest.mark.parametrize(("own_npi", "expected"), [(None, []), ("1111111112", [("R21", "warning", None)])])
async def test_an_ordinary_pharmacy_without_an_npi_may_send_a_shared_one(registry, own_npi, expected):
    await registry.register("BT1234563", npi=NPI)
    await registry.register(NEW, npi=own_npi)
    assert faults((await registry.fill(NEW, 1, npi=NPI)).result) == expected


async def test_the_imported_fills_of_a_second_site_are_hidden(registry):
    await registry.change(CLINIC, npi=NPI, facility=PROGRAM)
    await registry.fill(NEW, 1, "import", npi=NPI)
    assert (await registry.disclosed(), await registry.tasks()) == (set(), {NEW})


LATE_SIGNS = {
    "message": lambda registry: registry.change(CLINIC, npi=NPI, facility=PROGRAM),
    "import": lambda registry: registry.import_entry(CLINIC, facility=PROGRAM),
    "exemption": lambda registry: registry.exempt(CLINIC),
    "claim": lambda registry: registry.fill(CLINIC, 9, PHA14="05"),
}


@pytest.mark.long
@pytest.mark.parametrize(("sign", "way"), list(zip(LATE_SIGNS, (*WAYS, "file"), strict=True)))
@pytest.mark.parametrize("is_registered", [False, True])
async def test_a_site_s_stored_fills_are_hidden_when_the_program_is_recognized(registry, sign, way, is_registered):
    if is_registered:
        await registry.register(NEW)
    await registry.fill(NEW, 1, way, npi=NPI)
    assert (await registry.disclosed(), await registry.tasks()) == ({1}, set())
    await LATE_SIGNS[sign](registry)
    assert (await registry.disclosed(), await registry.study(), await registry.tasks() - {CLINIC}) == (set(), [], {NEW})
    assert await registry.investigate(pharmacy=NEW) is None


async def test_a_site_is_also_recognized_by_the_ncpdp_number(registry):
    await registry.change(CLINIC, ncpdp="0700004")
    await registry.fill(NEW, 1, "record", PHA02="0700004")
    await registry.change(CLINIC, ncpdp="0700004", facility=PROGRAM)
    assert (await registry.disclosed(), await registry.tasks()) == (set(), {NEW})


async def test_a_site_s_fills_may_be_stored_before_the_program_is_registered(registry):
    await registry.fill(NEW, 1, "import", npi="1111111112")
    await registry.import_entry(STORE, npi="1111111112", facility=PROGRAM)
    assert (await registry.disclosed(), await registry.tasks()) == (set(), {NEW})


async def test_a_mistyped_number_whose_fills_were_voided_is_no_site(registry):
    await registry.fill(NEW, 1, npi=NPI)
    await registry.fill(NEW, 1, npi=NPI, DSP01="02")
    await registry.change(CLINIC, npi=NPI, facility=PROGRAM)
    assert await registry.tasks() == set()


@pytest.mark.long
@pytest.mark.parametrize("way", WAYS)
async def test_a_registered_site_with_a_program_s_npi_is_hidden_until_a_decision(registry, way):
    await registry.change(CLINIC, npi=NPI, facility=PROGRAM)
    await registry.register(NEW)
    await registry.fill(NEW, 1, way, npi=NPI)
    assert (await registry.disclosed(), await registry.study(), await registry.tasks()) == (set(), [], {NEW})
    assert REVEALED in await registry.deny(NEW)
    await registry.fill(NEW, 2, way, npi=NPI)
    await registry.change(CLINIC, npi=NPI, facility=PROGRAM)
    assert (await registry.disclosed(), await registry.tasks()) == ({1, 2}, set())


async def test_a_hospital_pharmacy_that_shares_a_program_s_npi_costs_one_task(registry):
    await registry.register(NEW, facility="institutional")
    await registry.change(CLINIC, npi=NPI, facility=PROGRAM)
    await registry.fill(NEW, 1, npi=NPI)
    assert (await registry.disclosed(), await registry.tasks()) == (set(), {NEW})
    await registry.change(NEW, facility="institutional", keeps_protection=False)
    await registry.fill(NEW, 2, npi=NPI)
    await registry.register(NEW, facility="institutional")
    await registry.change(CLINIC, npi=NPI, facility=PROGRAM)
    assert (await registry.disclosed(), await registry.tasks()) == ({1, 2}, set())


@pytest.mark.parametrize(
    ("fields", "reason"), [({"DSP24": "02"}, "It has reported with the NPI"), (CLAIM, "Its own records say")]
)
async def test_a_second_site_s_task_gives_the_true_reason(registry, fields, reason):
    await registry.change(CLINIC, npi=NPI, facility=PROGRAM)
    await registry.fill(NEW, 1, "import", npi=NPI, **fields)
    await registry.register(NEW)
    assert (await registry.read_tasks())[NEW].startswith(reason)


async def test_a_site_is_hidden_where_unregistered_pharmacies_only_get_a_warning(registry):
    policy = registry.programme.policy.model_copy(update={"check_severities": {"R21": "warning"}})
    registry.programme = replace(registry.programme, policy=policy)
    await registry.fill(NEW, 1, npi=NPI)
    await registry.change(CLINIC, npi=NPI, facility=PROGRAM)
    assert faults((await registry.fill(STORE, 2, npi=NPI)).result) == [("R21", "warning", None)]
    assert (await registry.disclosed(), await registry.tasks()) == (set(), {NEW, STORE})


@pytest.mark.long
@pytest.mark.parametrize("is_first", [False, True])
@pytest.mark.parametrize("facility", ["institutional", "licensed_facility"])
async def test_an_imported_type_does_not_overrule_a_claim(registry, facility, is_first):
    if not is_first:
        await registry.import_entry(NEW, submitters=("portal",))
    await registry.import_entry(NEW, facility=facility, submitters=("portal",))
    await registry.change(NEW, facility=facility, contact_phone="860-555-0102")
    await registry.fill(NEW, 1, PHA14="05")
    assert (await registry.disclosed(), await registry.tasks()) == (set(), {NEW})


@pytest.mark.long
@pytest.mark.parametrize("sign", [{"PHA14": "05"}, {"DSP24": "02"}, {"npi": NPI}])
@pytest.mark.parametrize(
    "entry", [{"facility": "licensed_facility"}, {"facility": "none"}, {"facility": "none", "keeps_protection": False}]
)
async def test_nothing_is_decided_before_there_is_a_sign(registry, entry, sign):
    await registry.change(CLINIC, npi=NPI, facility=PROGRAM)
    await registry.register(NEW, **entry)
    await registry.change(NEW, **entry)
    await registry.fill(NEW, 1, **sign)
    assert (await registry.disclosed(), await registry.study(), await registry.tasks()) == (set(), [], {NEW})


@pytest.mark.long
@pytest.mark.parametrize("facility", ["none", "licensed_facility"])
async def test_a_registration_decides_only_if_it_says_so(registry, facility):
    await registry.change(CLINIC, facility=PROGRAM)
    await registry.fill(CLINIC, 1)
    assert "keeps_protection" in (await registry.register(CLINIC, facility=facility)).result["warning"]
    assert (await registry.disclosed(), await registry.tasks()) == (set(), {CLINIC})
    await registry.register(CLINIC, facility=facility, keeps_protection=False)
    assert (await registry.disclosed(), await registry.tasks()) == ({1}, set())


@pytest.mark.long
@pytest.mark.parametrize("facility", ["none", "licensed_facility", "institutional"])
async def test_a_type_alone_decides_nothing(registry, facility):
    await registry.change(CLINIC, facility="institutional")
    await registry.fill(CLINIC, 1)
    await registry.exempt(CLINIC)
    warning = await registry.change(CLINIC, facility=facility, contact_phone="860-555-0102")
    assert STAYS_HIDDEN in warning
    assert "keeps_protection" in warning
    assert (await registry.register(CLINIC, facility="institutional")).result["warning"] == warning
    assert (await registry.disclosed(), await registry.tasks()) == (set(), {CLINIC})
    assert REVEALED in await registry.deny(CLINIC, facility)
    assert (await registry.disclosed(), await registry.tasks()) == ({1}, set())


@pytest.mark.long
@pytest.mark.parametrize("way", ["register", "change", "import_entry", "upgrade"])
async def test_a_repeated_none_decides_nothing(registry, way):
    if way == "upgrade":
        await forget_statuses(registry, "denied")
        await registry.upgrade()
    else:
        await getattr(registry, way)(CLINIC, facility="none")
    await registry.fill(CLINIC, 1, PHA14="05")
    for fields in ({}, {"contact_phone": "860-555-0102"}):
        assert "keeps_protection" in await registry.change(CLINIC, facility="none", **fields)
    assert (await registry.disclosed(), await registry.tasks()) == (set(), {CLINIC})
    assert REVEALED in await registry.change(CLINIC, facility="none", keeps_protection=False)
    assert (await registry.disclosed(), await registry.tasks()) == ({1}, set())


@pytest.mark.long
@pytest.mark.parametrize("is_dropped_first", [False, True])
async def test_none_ends_the_protection_of_a_marked_program(registry, is_dropped_first):
    await registry.change(CLINIC, facility="none")
    await registry.change(CLINIC, facility=PROGRAM)
    await registry.fill(CLINIC, 1)
    if is_dropped_first:
        await registry.change(CLINIC, facility="none")
    assert REVEALED in await registry.deny(CLINIC)
    assert (await registry.disclosed(), await registry.tasks()) == ({1}, set())


@pytest.mark.long
@pytest.mark.parametrize(
    ("number", "way", "ingredient", "purpose", "is_sign"),
    [
        (CLINIC, "file", "methadone", "02", True),
        (NEW, "import", "methadone", "02", True),
        (CLINIC, "file", "methadone", "03", False),
        (CLINIC, "file", "buprenorphine", "02", False),
    ],
)
async def test_methadone_that_is_listed_later_is_a_sign(registry, number, way, ingredient, purpose, is_sign):
    await registry.fill(number, 1, way, DSP08=UNKNOWN, DSP24=purpose)
    await registry.settle()
    assert (await registry.disclosed(), await registry.tasks()) == ({1}, set())
    drug = Drug(UNKNOWN, ingredient, "II", "opioid", "any_supply", True, Composition(ingredient, "10 mg", "tablet"))
    await registry.load_drug(drug)
    await registry.settle()
    assert (await registry.disclosed(), await registry.tasks()) == ((set(), {number}) if is_sign else ({1}, set()))

    await registry.register(number, facility="none", keeps_protection=False)
    await registry.load_drug(drug)
    await registry.settle()
    assert (await registry.disclosed(), await registry.tasks()) == ({1}, set())


@pytest.mark.long
@pytest.mark.parametrize("facility", ["none", "licensed_facility"])
async def test_an_imported_program_is_protected_although_an_edited_type_stays(registry, facility):
    async def import_program():
        result = (await registry.import_entry(CLINIC, facility=PROGRAM)).result
        (warning,) = result["warnings"]
        return result["stored"], re.search("are (not )?hidden", warning["text"])[0]

    await registry.change(CLINIC, facility="institutional")
    await registry.change(CLINIC, facility=facility, keeps_protection=True)
    await registry.fill(CLINIC, 1)
    assert [await import_program(), await import_program()] == [(1, "are hidden"), (0, "are hidden")]
    assert await rows(registry.store, "SELECT facility FROM dispensers") == [(facility.replace("none", ""),)]
    assert (await registry.disclosed(), await registry.tasks()) == (set(), {CLINIC})
    await registry.change(CLINIC, facility="none", keeps_protection=False)
    assert await import_program() == (0, "are not hidden")
    assert (await registry.disclosed(), await registry.tasks()) == ({1}, set())


async def test_a_report_on_the_buyer_of_a_program_has_only_the_buyer_s_fills(registry):
    await registry.change(CLINIC, npi=NPI, facility=PROGRAM)
    await registry.fill(CLINIC, 1, npi=NPI)
    await registry.deny(CLINIC, dea=NEW, npi=NPI)
    await registry.fill(NEW, 2, npi=NPI)
    for number in (NEW, NPI):
        answer = await registry.investigate(pharmacy=number)
        assert quantities(answer.report) == {2}
        assert CLINIC not in answer.model_dump_json()
    assert await registry.investigate(pharmacy=CLINIC) is None


async def test_a_pharmacy_s_new_number_is_still_a_sale(registry):
    assert faults((await registry.fill(NEW, 1, npi=NPI)).result) == [("R21", "warning", None)]
    assert await registry.change(CLINIC, dea=NEW, npi=NPI) == ""
    assert await registry.disclosed() == {1}


@pytest.mark.long
@pytest.mark.parametrize("sign", ["mark", "revised mark", "exemption", "unregistered"])
async def test_the_upgrade_protects_what_earlier_releases_stored(registry, sign):
    await registry.register(STORE)
    await registry.fill(STORE, 1, DSP08=BUPRENORPHINE, DSP24="02")
    number = NEW if sign == "unregistered" else CLINIC
    await registry.fill(number, 2, "import", **({} if sign == "exemption" else CLAIM))
    if sign == "revised mark":
        await registry.fill(CLINIC, 2, DSP01="01", DSP10="7")
    if sign == "exemption":
        await registry.exempt(CLINIC)
    await upgrade(registry.store)
    assert (await registry.disclosed(), await registry.tasks()) == ({1}, {number})
    await registry.register(number, facility="none", keeps_protection=False)
    assert (await registry.disclosed(), await registry.tasks()) == ({1, 2}, set())


@pytest.mark.long
@pytest.mark.parametrize("way", ["file", "import"])
async def test_the_upgrade_protects_a_program_s_other_sites(registry, way):
    await registry.fill(NEW, 1, way, npi=NPI)
    await change(registry.store, f"UPDATE dispensers SET facility = '{PROGRAM}'")
    await upgrade(registry.store)
    assert (await registry.disclosed(), await registry.tasks()) == (set(), {NEW})


async def forget_statuses(registry, status=None):
    """Give the clinic the status that release 0.9.0 would have stored."""
    await change(registry.store, "DELETE FROM treatment_statuses")
    if status:
        await change(registry.store, f"INSERT INTO treatment_statuses VALUES ('{CLINIC}', '', '{status}')")


@pytest.mark.release_except("-None$")
@pytest.mark.long
@pytest.mark.parametrize("status", [None, "typed", "denied"])
@pytest.mark.parametrize(
    ("way", "fields", "is_sign"),
    [
        *((way, {"DSP24": "02"}, True) for way in WAYS),
        ("record", {"PHA14": "05"}, True),
        ("file", {"npi": "1111111112"}, True),
        ("file", {"DSP24": "03", "DSP23": "02", "DSP21": '"\\'}, False),
        ("file", {"DSP24": "02", "DSP08": BUPRENORPHINE}, False),
        ("record", {}, False),
    ],
)
async def test_the_upgrade_asks_about_the_signs_that_were_ignored(registry, status, way, fields, is_sign):
    await registry.register(STORE, npi="1111111112", facility=PROGRAM)
    await registry.fill(CLINIC, 1, way, **fields)
    await forget_statuses(registry, status)
    await registry.upgrade()
    assert (await registry.disclosed(), await registry.tasks()) == ((set(), {CLINIC}) if is_sign else ({1}, set()))
    await registry.fill(CLINIC, 2, PHA14="05")
    assert await registry.tasks() == {CLINIC}


async def test_the_upgrade_asks_about_an_overruled_claim(registry):
    await registry.fill(CLINIC, 1)
    await forget_statuses(registry, "overruled")
    await registry.upgrade()
    assert (await registry.disclosed(), await registry.tasks()) == (set(), {CLINIC})


@pytest.mark.long
@pytest.mark.parametrize("fields", [CLAIM, {}])
@pytest.mark.parametrize(("act", "stays"), [("dispenser.changed", True), ("dispenser.registered", False)])
async def test_the_upgrade_keeps_only_a_denial_that_answered_a_sign(registry, fields, act, stays):
    await registry.fill(CLINIC, 1, **fields)
    await forget_statuses(registry, "denied")
    ((message_id,),) = await rows(registry.store, "SELECT message_id FROM inbox WHERE kind = 'dispenser.registered'")
    if not fields:  # Only the reply shows that the fills were hidden.
        await change(registry.store, "UPDATE inbox SET answer = 'Law enforcement can now see stored fills'")
    changes = [("treatment_statuses.put", {})]
    entry = audit.AuditEntry("portal", act, "done", message_id=message_id, record=CLINIC, changes=changes)
    await registry.store.write(lambda tx: audit.append(tx, [entry], now=registry.now, keys=audit.AuditKeys()))
    await registry.upgrade()
    assert (await registry.disclosed(), await registry.tasks()) == (({1}, set()) if stays else (set(), {CLINIC}))
    await registry.fill(CLINIC, 2, PHA14="05")
    assert await registry.tasks() == (set() if stays else {CLINIC})


async def test_the_upgrade_does_not_suspect_the_buyer_of_a_program(registry):
    await registry.change(CLINIC, facility=PROGRAM)
    await registry.fill(CLINIC, 1, **CLAIM)
    await registry.change(CLINIC, dea=NEW, facility="none")
    await registry.fill(NEW, 2)
    await upgrade(registry.store)
    assert (await registry.disclosed(), await registry.tasks()) == ({2}, set())


async def test_a_fill_that_was_marked_during_a_rollback_is_hidden(registry):
    await registry.fill(CLINIC, 1)
    await change(registry.store, "UPDATE dispensations SET marks = 'exempt:treatment'")
    assert (await registry.disclosed(), await list_labeled(registry)) == (set(), {1})


async def test_the_manual_s_query_finds_earlier_disclosures(registry):
    await registry.register(STORE)
    await registry.fill(CLINIC, 1)
    await registry.fill(STORE, 2, patient="Quentin")
    await registry.ask_as_clinician()
    await registry.investigate_patient("Quentin")
    disclosures = [await registry.investigate_patient(), await registry.investigate(pharmacy=CLINIC)]
    manual = (Path(__file__).parents[3] / "docs/operations/pharmacy-registry.md").read_text("utf-8")
    query = re.search(r"```sql\n(.*?);\n```", manual.partition("## Find earlier disclosures")[2], re.DOTALL)[1]
    assert {row[0] for row in await rows(registry.store, query)} == {answer.request_id for answer in disclosures}
