"""A pharmacy keeps its records when one of its numbers changes, and nobody else reaches them (rules 48, 49 and 98)."""

import json
from base64 import b64encode

import pytest

from handlers.outcomes import Done
from messages.dispensation import DispensationFileUploaded, DispensationRecordSubmitted
from messages.dispenser import DispenserChanged, DispenserClosed
from messages.import_ import ImportDispensers, ImportedDispenser
from store.dispensing import dispensers, number_holders
from store.statements import migrations, split_script
from tests.helpers.asap_writer import write_transaction
from tests.helpers.databases import change, rows
from tests.helpers.pharmacy_files import CREATED, counts_above_zero, faults, file, hand_in, json_record, register
from tests.helpers.reporting_month import ADMINISTRATOR, CONTACT, ReportingMonth, fill, june

OLD, NEW, THIRD, OTHERS = "AB1234563", "FE1234563", "BX1234563", "AS1234563"
NPI, NCPDP, OTHER_NPI = "1234567893", "0700004", "1245319599"
ENTRY = {"npi": NPI, "ncpdp": NCPDP, "name": "EXAMPLE PHARMACY", "dispenser_kind": "pharmacy", "contact_email": CONTACT}
OTHER_ENTRY = {"npi": OTHER_NPI, "ncpdp": None, "name": "OTHER PHARMACY", "contact_email": "other@example.org"}
REVISE, VOID = "01", "02"
ALDER = {"PAT07": "ALDER", "PAT18": "19700101"}


class Sale(ReportingMonth):
    files = 0

    async def renumber(self, dea, **fields):
        outcome = await self.send(DispenserChanged(**{"dispenser": NCPDP} | ENTRY | fields, dea=dea))
        assert isinstance(outcome, Done), outcome
        return outcome.result

    async def add_other(self, dea, **fields):
        """Register a second pharmacy, which has its own submitter."""
        outcome = await register(self, dea=dea, submitters=("other",), **OTHER_ENTRY | fields)
        assert isinstance(outcome, Done), outcome

    async def submit(self, dea, *records, sender="gateway", **pharmacy):
        """Submit a file that has only a DEA number, unless ``pharmacy`` has others."""
        self.files += 1
        numbers = {"PHA01": "", "PHA02": "", "PHA03": dea} | pharmacy
        return await hand_in(self, file(f"S{self.files}", *records, **numbers), sender=sender)

    async def active(self):
        query = "SELECT dispenser, prescription_number, days_supply FROM dispensations WHERE state = 'active'"
        return sorted(await rows(self.store, query))

    async def holder(self, number):
        dispenser = await self.store.read(lambda tx: dispensers.get(tx, number))
        return dispenser and dispenser.name.split()[0]

    async def hidden(self):
        return await self.store.read(lambda tx: number_holders.find_treatment_numbers(tx, {OLD, NEW, THIRD}))


@pytest.fixture
async def sale(store):
    """The pharmacy has reported RX12 under its first number."""
    sale = await Sale.begin(store)
    sale.go_to(15)
    await sale.submit(OLD, fill(12))
    return sale


@pytest.mark.long
@pytest.mark.parametrize("changes", [(NEW,), (NEW, THIRD), (NEW, OLD)], ids=["sold", "sold twice", "taken back"])
async def test_each_number_reaches_the_records_of_each_other(sale, changes):
    for number in changes:
        await sale.renumber(number)
        await sale.submit(number, fill(12, number=f"AT{number}"))
    for stored_under, prescription, _ in await sale.active():
        for sent_under in {OLD, *changes} - {stored_under}:
            before = await sale.active()
            for status, days, count in (("00", "10", "duplicates"), (REVISE, "7", "revised"), (VOID, "7", "voided")):
                report = await sale.submit(sent_under, fill(12, number=prescription, status=status, DSP10=days))
                assert (counts_above_zero(report), faults(report)) == ({count: 1}, [])
            assert len(await sale.active()) == len(before) - 1
            await sale.submit(sent_under, fill(12, number=prescription))
            assert await sale.active() == before


async def test_the_new_number_works_before_the_registry_has_it_if_the_file_has_another(sale):
    report = await sale.submit(NEW, fill(12), fill(12, number="LATER"), PHA02=NCPDP)
    assert counts_above_zero(report) == {"duplicates": 1, "stored": 1}
    await sale.submit(NEW, fill(12, status=VOID), PHA02=NCPDP)
    assert await sale.active() == [(NEW, "LATER", 10)]


async def test_one_file_with_a_fill_under_both_numbers_stores_it_once(sale):
    await sale.renumber(NEW)
    blocks = [({"PHA03": number, "PHA04": "EXAMPLE"}, [fill(12, number="BOTH")]) for number in (NEW, OLD)]
    await hand_in(sale, write_transaction("4.2B", "BOTH", CREATED, blocks))
    assert await sale.active() == [(OLD, "RX12", 10), (NEW, "BOTH", 10)]


async def test_another_patient_s_fill_with_the_same_key_is_not_lost(sale):
    await sale.renumber(NEW)
    assert counts_above_zero(await sale.submit(NEW, fill(12, **ALDER))) == {"stored": 1}


@pytest.mark.parametrize(
    ("before", "quantity", "patients"),
    [([], {}, ["ALDER"]), ([], {"DSP09": "7"}, ["ALDER", "EXAMPLE"]), (["00", VOID], {}, ["ALDER", "EXAMPLE"])],
    ids=["same key", "another quantity", "a record of its own"],
)
async def test_a_revision_corrects_the_patient_across_the_sale(sale, before, quantity, patients):
    await sale.renumber(NEW)
    for status in (*before, REVISE):
        await sale.submit(NEW, fill(12, status=status, **ALDER | quantity))
    active = await rows(sale.store, "SELECT patient_last_name FROM dispensations WHERE state = 'active' ORDER BY 1")
    assert [name for (name,) in active] == patients


@pytest.mark.parametrize(
    ("statuses", "quantity", "patients"),
    [
        ([REVISE], {}, ["ALDER"]),
        ([REVISE], {"DSP09": "7"}, ["ALDER", "EXAMPLE"]),
        (["00", REVISE], {}, ["ALDER", "EXAMPLE"]),
    ],
    ids=["same key", "another quantity", "a record of its own"],
)
async def test_a_revision_corrects_the_patient_although_the_seller_s_record_arrives_later(
    sale, statuses, quantity, patients
):
    await sale.renumber(NEW)
    for status in statuses:
        await sale.submit(NEW, fill(13, status=status, **ALDER | quantity))
    await sale.submit(OLD, fill(13))
    query = (
        "SELECT patient_last_name FROM dispensations WHERE state = 'active' AND prescription_number = 'RX13' ORDER BY 1"
    )
    assert [name for (name,) in await rows(sale.store, query)] == patients


async def test_a_revision_corrects_the_patient_although_the_seller_s_record_follows_in_its_file(sale):
    await sale.renumber(NEW)
    records = {NEW: fill(13, status=REVISE, **ALDER), OLD: fill(13)}
    blocks = [({"PHA03": number, "PHA04": "EXAMPLE"}, [record]) for number, record in records.items()]
    await hand_in(sale, write_transaction("4.2B", "BOTH", CREATED, blocks))
    query = "SELECT patient_last_name FROM dispensations WHERE prescription_number = 'RX13'"
    assert await rows(sale.store, query) == [("ALDER",)]


async def test_a_record_whose_patient_was_corrected_does_not_return_under_the_new_number(sale):
    await sale.submit(OLD, fill(12, status=REVISE, **ALDER))
    await sale.renumber(NEW)
    report = await sale.submit(NEW, fill(12))
    assert faults(report) == [("R34", "warning", "RX12")]
    assert await sale.active() == [(OLD, "RX12", 10)]


@pytest.mark.parametrize(
    "resent",
    [
        pytest.param([fill(12, status=VOID)], id="void"),
        pytest.param([fill(12), fill(12, status=VOID)], id="wrong record and its void"),
        pytest.param([fill(12), fill(12, **ALDER)], id="wrong record first"),
        pytest.param([fill(12, **ALDER), fill(12)], id="wrong record last"),
        pytest.param([fill(12, status=REVISE, **ALDER), fill(12)], id="wrong record after a revision"),
    ],
)
async def test_a_wrong_patient_s_resent_records_neither_remove_nor_double_the_corrected_one(sale, resent):
    await sale.submit(OLD, fill(12, status=VOID), fill(12, **ALDER))
    await sale.renumber(NEW)
    await sale.submit(NEW, *resent)
    active = "SELECT dispenser, patient_last_name FROM dispensations WHERE state = 'active'"
    assert await rows(sale.store, active) == [(OLD, "ALDER")]


async def test_a_revised_quantity_is_pointed_out_across_the_sale(sale):
    await sale.renumber(NEW)
    assert ("R32", "warning", "RX12") in faults(await sale.submit(NEW, fill(12, status=REVISE, DSP09="20")))


async def test_single_records_and_the_portal_s_form_reach_the_record(sale):
    await sale.renumber(NEW)
    for status, verdict in (("new", "duplicate"), ("revise", "revised")):
        record = json_record("RX12", dispenser={"dea": NEW}, status=status)
        outcome = await sale.send(DispensationRecordSubmitted.model_validate_json(json.dumps(record)))
        assert outcome.result["verdict"] == verdict
    assert [pharmacy.dispenser for pharmacy in await sale.read_list("pharmacies", address=CONTACT)] == [NEW]
    for number, status, is_accepted in ((NEW, "00", False), (OLD, REVISE, True), (NEW, VOID, True)):
        content = b64encode(file(f"F{status}", fill(12, status=status), PHA03=number)).decode()
        upload = {"contact": CONTACT, "content": content, "is_from_form": True}
        outcome = await sale.send(DispensationFileUploaded.model_validate_json(json.dumps(upload)))
        assert isinstance(outcome, Done) is is_accepted
    assert await sale.active() == []


async def test_a_record_under_the_new_number_corrects_an_error_under_the_former(sale):
    await sale.submit(OLD, fill(12, number="BAD", DSP10="none"))
    await sale.renumber(NEW)
    assert "records" in [error.problem for error in await sale.open_errors()]
    await sale.submit(NEW, fill(12, number="BAD"))
    assert "records" not in [error.problem for error in await sale.open_errors()]


async def test_days_are_reported_under_either_number(store):
    sale = await Sale.begin(store)
    await sale.send_file(2, fill(2))
    await sale.renumber(NEW)
    await sale.send_file(4, fill(4, PAT07="ALDER"), PHA03=NEW)
    sale.go_to(5)
    assert await sale.missing_days() == [(june(3), june(3))]
    assert len(await sale.cautions()) == 1  # The patient's only fill is from before the sale.
    await sale.send_file(5, fill(3), PHA01="", PHA02="")
    assert (await sale.missing_days(), await sale.cautions()) == ([], [])
    assert [pharmacy.reported_to for pharmacy in (await sale.patient_report()).pharmacies] == [june(4)]


@pytest.mark.long
@pytest.mark.parametrize("other", [{"is_new": True}, {}, {"npi": None}], ids=["new", "replacing", "no other number"])
async def test_a_dispenser_that_registers_the_former_number_reaches_none_of_the_records(sale, other):
    await sale.renumber(NEW)
    await sale.submit(NEW, fill(12, number="LATER"))
    await sale.submit(OLD, fill(12, number="0777"))
    await sale.add_other(OLD, **other)
    assert (await sale.holder(OLD), await sale.holder(NEW)) == ("OTHER", "EXAMPLE")
    await sale.submit(NEW, fill(12, status=REVISE, DSP10="7"))
    before = await sale.active()
    assert before == [(OLD, "0777", 10), (OLD, "RX12", 7), (NEW, "LATER", 10)]

    for status in ("00", REVISE, VOID):
        report = await sale.submit(OLD, fill(12, status=status), sender="other")
        assert (counts_above_zero(report), faults(report)) == ({"with_errors": 1}, [("R29", "error", "RX12")])
    record = json.dumps(json_record("RX12", status="void"))
    assert (await sale.send(DispensationRecordSubmitted.model_validate_json(record), sender="other")).code == "R29"
    await sale.submit(OLD, fill(12, number="LATER", status=VOID), fill(12, number="777", status=VOID), sender="other")
    await sale.submit("", fill(12, status=VOID), sender="other", PHA01=OTHER_NPI)
    assert await sale.active() == before

    await sale.submit(OLD, fill(12, number="OWN"), sender="other")
    await sale.submit(NEW, fill(12, number="OWN", status=VOID), fill(12, status=VOID))
    assert await sale.active() == [(OLD, "0777", 10), (OLD, "OWN", 10), (NEW, "LATER", 10)]
    assert counts_above_zero(await sale.submit(OLD, fill(12, number="OWN", status=VOID), sender="other")) == {
        "voided": 1
    }


@pytest.mark.parametrize(
    ("is_used", "wrong_numbers", "holder"), [(False, (), "EXAMPLE"), (True, (), "OTHER"), (True, (OLD,), "EXAMPLE")]
)
async def test_a_number_that_another_dispenser_took_by_mistake_comes_back(sale, is_used, wrong_numbers, holder):
    await sale.renumber(NEW)
    await sale.add_other(OLD)
    if is_used:
        await sale.submit(OLD, fill(12, number="OWN"), sender="other")
    if wrong_numbers:
        message = DispenserChanged(**ENTRY | OTHER_ENTRY, dispenser=OTHER_NPI, dea=OTHERS, wrong_numbers=wrong_numbers)
        assert (await sale.send(message)).code == "number_has_records"
        await sale.submit(OLD, fill(12, number="OWN", status=VOID), sender="other")
    await sale.renumber(OTHERS, dispenser=OTHER_NPI, wrong_numbers=wrong_numbers, **OTHER_ENTRY)
    assert await sale.holder(OLD) == holder
    assert counts_above_zero(await sale.submit(NEW, fill(12, status=VOID))) == {"voided": 1}


async def test_a_mistyped_number_does_not_capture_the_files_of_the_pharmacy_that_has_it(sale):
    await sale.renumber(OTHERS)
    await sale.renumber(OLD)
    assert faults(await sale.submit(OTHERS, fill(12, number="THEIRS"), PHA01=OTHER_NPI)) == [("R21", "error", None)]
    (entry,) = await sale.read_list("dispensers", administrator=ADMINISTRATOR)
    assert entry.former_numbers == (OTHERS,)
    for number in (OLD, THIRD):
        refusal = await sale.send(DispenserChanged(dispenser=OLD, dea=OLD, **ENTRY, wrong_numbers=(number,)))
        assert (refusal.code, refusal.field) == ("not_a_former_number", "wrong_numbers")
    await sale.renumber(OLD, wrong_numbers=(OTHERS,))
    assert faults(await sale.submit(OTHERS, fill(12, number="THEIRS"))) == [("R21", "error", None)]


async def test_the_first_number_is_free_for_a_new_dispenser_once_it_is_marked_as_wrong(sale):
    await sale.renumber(NEW)
    assert (await register(sale, dea=OLD, npi=None, ncpdp=None, is_new=True)).code == "number_taken"
    refusal = await sale.send(DispenserChanged(dispenser=NEW, dea=NEW, **ENTRY, wrong_numbers=(OLD,)))
    assert (refusal.code, refusal.field) == ("number_has_records", "wrong_numbers")
    await sale.submit(NEW, fill(12, status=VOID))
    await sale.renumber(NEW, wrong_numbers=(OLD,))
    await sale.submit(NEW, fill(12))
    outcome = await register(sale, dea=OLD, npi=None, ncpdp=None, is_new=True, name="OTHER")
    assert outcome.result["dispenser"] == OLD
    assert (await sale.holder(OLD), await sale.holder(NEW)) == ("OTHER", "EXAMPLE")
    assert await sale.active() == [(NEW, "RX12", 10)]


async def test_a_fill_keeps_its_owner_s_missing_days_when_another_dispenser_takes_the_number(store):
    sale = await Sale.begin(store)
    await sale.send_file(2, fill(2))
    await sale.renumber(NEW)
    sale.go_to(9)
    await sale.add_other(OLD)
    (pharmacy,) = (await sale.patient_report()).pharmacies
    assert (pharmacy.dea, pharmacy.npi, pharmacy.reported_to) == (NEW, NPI, june(2))

    await sale.send_file(9, fill(9), sender="other", PHA01=OTHER_NPI, PHA02="", PHA04="OTHER PHARMACY")
    report = await sale.patient_report()
    rows_by_number = {one.no: (one.name, one.reported_to) for one in report.pharmacies}
    assert {one.filled_on: rows_by_number[one.pharmacy] for one in report.fills} == {
        june(2): ("EXAMPLE PHARMACY", june(2)),
        june(9): ("OTHER PHARMACY", june(9)),
    }
    (caution,) = await sale.cautions()
    assert caution.startswith("EXAMPLE PHARMACY has not reported for June 3 to June 5, 2026.")


async def test_a_buyer_that_was_registered_separately_corrects_earlier_fills_in_the_closed_entry(sale):
    await sale.add_other(NEW)
    await sale.submit(NEW, fill(12), sender="other")
    await register(sale, submitters=("other",))
    await sale.send(DispenserClosed(dispenser=OLD, closed_on=june(12)))
    await sale.submit(NEW, fill(12, status=VOID), sender="other")
    await sale.submit(OLD, fill(12, status=REVISE, DSP10="7"), sender="other")
    assert await sale.active() == [(OLD, "RX12", 7)]


async def test_an_import_keeps_a_replaced_npi_and_does_not_undo_a_sale(sale):
    await sale.submit("", fill(12, number="BYNPI"), PHA01=NPI)
    await sale.renumber(NEW)
    stale = [ENTRY | {"dea": OLD}, ENTRY | {"dea": OLD, "npi": None, "ncpdp": None}]
    table = [ImportedDispenser(**row) for row in (*stale, ENTRY | {"dea": NEW, "npi": OTHER_NPI})]
    outcome = await sale.send(ImportDispensers(rows=tuple(table)))
    assert [refused["row"] for refused in outcome.result["refused"]] == [0, 1]
    (entry,) = await sale.read_list("dispensers", administrator=ADMINISTRATOR)
    assert (entry.dea, entry.former_numbers) == (NEW, (NPI, OLD))
    assert counts_above_zero(await sale.submit("", fill(12, number="BYNPI"), PHA01=OTHER_NPI)) == {"duplicates": 1}


async def test_a_number_that_a_treatment_program_never_used_hides_nothing_of_its_next_holder(sale):
    for number in (NEW, OLD):
        await sale.renumber(number, facility="treatment_programme")
    await sale.add_other(NEW)
    assert await sale.hidden() == {OLD}


@pytest.mark.parametrize("is_taken", [False, True])
async def test_the_upgrade_restores_the_numbers_of_earlier_sales(sale, is_taken):
    await sale.renumber(NEW, facility="treatment_programme")
    await sale.submit(NEW, fill(12, number="LATER"))
    await sale.renumber(THIRD, facility="treatment_programme")
    if is_taken:
        await sale.add_other(OLD)
    await change(sale.store, "DROP TABLE number_holders")
    current = " UNION ".join(f"SELECT {column} FROM dispensers" for column in ("dea", "npi", "ncpdp"))
    await change(sale.store, f"DELETE FROM dispenser_numbers WHERE number NOT IN ({current})")
    engine = "postgres" if "Postgres" in type(sale.store).__name__ else "sqlite"
    for statement in split_script(next(script for name, script in migrations(engine) if name.startswith("0300"))):
        await change(sale.store, statement)

    assert await sale.hidden() == {OLD, NEW, THIRD}
    assert (await sale.holder(OLD), await sale.holder(NEW)) == ("OTHER" if is_taken else "EXAMPLE", "EXAMPLE")
    await sale.submit(OLD, fill(12, status=VOID), sender="other")
    report = await sale.submit(THIRD, fill(12, status=VOID), fill(12, number="LATER"))
    assert counts_above_zero(report) == {"voided": 1, "duplicates": 1}


async def test_events_and_replies_name_a_sold_pharmacy_by_the_same_number(sale):
    await sale.renumber(NEW)
    result = (await register(sale, dea=NEW)).result
    await sale.send(DispenserClosed(dispenser=NEW, closed_on=june(20)))
    query = "SELECT facts FROM outbox WHERE name IN ('dispenser.registered', 'dispenser.closed') ORDER BY no"
    *_, registered, closed = (json.loads(facts) for (facts,) in await rows(sale.store, query))
    assert result == {"dispenser": NEW}
    assert [(event["dispenser"], event["number"]) for event in (registered, closed)] == [(OLD, NEW)] * 2


@pytest.mark.parametrize(("dea", "is_former"), [(OLD, True), (THIRD, False)])
async def test_a_second_entry_with_a_former_number_gets_a_warning(sale, dea, is_former):
    await sale.renumber(NEW)
    result = (await register(sale, dea=dea, npi=None, ncpdp=None)).result
    assert (f"former number of the dispenser {NEW}" in result.get("warning", "")) == is_former
