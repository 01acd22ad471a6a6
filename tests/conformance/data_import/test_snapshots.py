"""A table of fills is a snapshot: `pmp import fills` in front of the real handlers, on both stores."""

import gzip
import json
from datetime import UTC, date, datetime, timedelta
from pathlib import Path

import pytest

from frontends.cli.app import WrongUse
from frontends.cli.importing import commands
from frontends.cli.importing.run import Options
from handlers.data_import import fills as fill_handlers
from messages.dispensation import DispensationFileSubmitted, DispensationRecordSubmitted
from messages.dispenser import DispenserChanged, DispenserRegistered
from messages.errors import BrokerAway
from messages.import_ import FillPeriod, ImportWithdrawal
from store.dispensing.dispensations import Content
from store.operations import overview
from tests.helpers import records
from tests.helpers.fill_extracts import asap, fill
from tests.helpers.fill_imports import COMPLETE, DEA, FIRST, LAST, LATER, NCPDP, NPI, OTHER, by_npi, many, row
from workers.settings import load_settings

pytestmark = pytest.mark.long


async def test_rule_130_a_complete_extract_withdraws_what_it_lacks_once_the_count_is_confirmed(operator):
    first = [row("A", quantity="300"), row("B", filled_on="2026-05-03"), row("C", **{"patient.last_name": "Cedar"})]
    last = [row("A"), row("B", filled_on="2026-05-04")]
    assert await operator.imports([*first, row("OLD", filled_on="2025-12-31")], extracted_at=FIRST) == (0, 0, 0)
    assert operator.notes == ""
    assert await operator.imports(last, extracted_at=LAST) == (0, 3, 0)
    assert "--complete-for" in operator.notes
    assert await operator.imports(last, **COMPLETE, confirm_withdrawal=3, dry_run=True) == (0, None, 0)
    for count in (None, 2, 4):
        assert await operator.imports(last, **COMPLETE, confirm_withdrawal=count) == (1, 3, 0)
        assert "--confirm-withdrawal 3" in operator.notes
    assert len(await operator.active()) == 6
    patients = "SELECT DISTINCT patient_id FROM treatments"
    assert len(await operator.rows(patients)) == 2
    mails = await operator.rows("SELECT no FROM outbox WHERE channel IN ('mail', 'event')")

    assert await operator.imports(last, **COMPLETE, confirm_withdrawal=3) == (0, 3, 3)
    assert await operator.active("filled_on, quantity") == [
        ("2025-12-31", "30"),
        ("2026-05-02", "30"),
        ("2026-05-04", "30"),
    ]
    assert len(await operator.rows(patients)) == 1
    assert await operator.rows("SELECT no FROM outbox WHERE channel IN ('mail', 'event')") == mails
    audited = await operator.rows("SELECT record FROM audit WHERE act = 'import.withdrawal'")
    assert [record[:7] for (record,) in audited] == ["1 fills", "2 fills"]
    assert (await operator.portal.store.read(overview.reconcile)).is_clean
    assert await operator.imports(last, **COMPLETE, confirm_withdrawal=3) == (0, 0, 0)

    await operator.imports(first[2:], extracted_at=FIRST)
    assert ("C" in await operator.active(), "To restore" in operator.notes) == (False, True)
    await operator.imports(first[2:], extracted_at=LATER)
    assert "C" in await operator.active()


@pytest.mark.parametrize(("count", "outcome"), [(50, (0, 1, 1)), (49, (1, 1, 0))])
async def test_two_percent_need_no_confirmation(operator, count, outcome):
    await operator.imports(many(count), extracted_at=FIRST)
    assert await operator.imports(many(count)[:-1], **COMPLETE) == outcome


async def test_what_a_pharmacy_sent_and_what_a_newer_extract_has_stays(operator):
    await operator.imports([row(number) for number in ("GONE", "NEW", "REVISED", "VOID", "NEWER")], extracted_at=FIRST)
    await operator.imports([row("NEWER")], extracted_at=LATER)
    sent = [fill("NEW"), fill("REVISED", DSP01="01"), fill("VOID", DSP01="02"), fill("OWN")]
    await operator.sends(DispensationFileSubmitted(body=asap(*sent, made=datetime(2026, 5, 9, tzinfo=UTC))))
    query = "SELECT * FROM dispensations WHERE prescription_number NOT IN ('GONE', 'KEPT')"
    before = await operator.rows(query)
    assert await operator.imports([row("KEPT")], **COMPLETE, confirm_withdrawal=1) == (0, 1, 1)
    assert await operator.rows(query) == before
    assert await operator.active() == ["KEPT", "NEW", "NEWER", "OWN", "REVISED"]


async def test_an_extract_in_several_runs_gets_no_caution(operator):
    parts = [
        [row("A"), row("B", filled_on="2026-05-10")],
        [row("C", filled_on="2026-05-11")],
        [row("D", **{"dispenser.dea": OTHER})],
    ]
    parts += [[row("E", filled_on="2026-03-01")], [row("F", filled_on="2026-01-05"), row("G", filled_on="2026-05-20")]]
    for made_at in (FIRST, LAST):
        for part in parts:
            assert await operator.imports(part, extracted_at=made_at) == (0, 0, 0)
            assert operator.notes == ""


async def test_batches_that_an_older_extract_had_too_are_not_lacking(operator):
    await operator.imports(many(45))
    for _ in range(2):
        assert await operator.imports(many(43), extracted_at=LAST) == (0, 2, 0)


async def test_refused_rows_stop_the_withdrawal_until_they_are_corrected(operator):
    await operator.imports(many(60), extracted_at=FIRST)
    assert await operator.imports([*many(58), row("M058", quantity="many")], **COMPLETE, confirm_withdrawal=2) == (
        1,
        2,
        0,
    )
    corrected = Path(operator.told["refused_files"][0])
    corrected.write_bytes(corrected.read_bytes().replace(b"many", b"30"))
    assert await operator.imports(corrected, **COMPLETE) == (0, 1, 1)
    assert await operator.active() == [f"M{no:03}" for no in range(59)]
    packed = corrected.with_suffix(".csv.gz")
    packed.write_bytes(gzip.compress(corrected.read_bytes()))
    assert (await operator.imports(packed, extracted_at=LAST), operator.notes) == ((0, None, 0), "")
    assert await operator.imports(corrected, **COMPLETE | {"extracted_at": LATER}, confirm_withdrawal=58) == (1, 58, 0)


async def test_a_dry_run_counts_a_rejected_row_that_comes_before_an_animal(operator):
    table = [row(f"R{no}", **{"patient.animal_name": "Rex" if no == 6 else ""}) for no in range(7)]
    table[0]["patient.date_of_birth"] = ""
    await operator.imports(table, dry_run=True)
    assert (operator.told["read"], operator.told["stored"], operator.told["refused"]) == (7, 6, 1)


@pytest.mark.parametrize("stops_at", ["import.fills", "import.withdrawal"])
async def test_a_run_that_stopped_continues(operator, monkeypatch, stops_at):
    await operator.imports(many(250), extracted_at=FIRST)
    operator.publisher.kinds.clear()
    publish = operator.publisher.publish_body

    async def fail_at_the_second(kind, *args, **kwargs):
        if kind == stops_at and kind in operator.publisher.kinds:
            raise BrokerAway("RabbitMQ does not answer.")
        await publish(kind, *args, **kwargs)

    with monkeypatch.context() as patch:
        patch.setattr(operator.publisher, "publish_body", fail_at_the_second)
        with pytest.raises(BrokerAway):
            await operator.imports(many(250)[5:], **COMPLETE)
    left = 5 if stops_at == "import.fills" else 3
    assert len(await operator.active()) == 245 + left
    assert await operator.imports(many(250)[5:], **COMPLETE) == (0, left, left)
    assert await operator.active() == [f"M{no:03}" for no in range(5, 250)]


@pytest.mark.parametrize(
    ("wrong", "lacking"),
    [
        ('[columns]\nquantity = "days_supply"\ndays_supply = "quantity"', 2),
        ('[columns]\n"patient.last_name" = "patient.first_name"\n"patient.first_name" = "patient.last_name"', 0),
        ('date_format = "%d/%m/%Y"', 1),
    ],
    ids=["quantity", "patient", "day and month"],
)
async def test_a_later_complete_import_repairs_a_wrong_mapping(operator, wrong, lacking):
    dates = {"written_on": "01/01/2026", "patient.date_of_birth": "02/03/1980"}
    table = [row("A", filled_on="03/04/2026", **dates), row("B", filled_on="05/05/2026", **dates)]
    await operator.imports(table, columns=wrong, extracted_at=FIRST)
    assert await operator.imports(table, **COMPLETE, confirm_withdrawal=lacking) == (0, lacking, lacking)
    assert await operator.active("filled_on, quantity, patient_last_name, patient_born_on") == [
        (day, "30", "Alder", "1980-02-03") for day in ("2026-03-04", "2026-05-05")
    ]


@pytest.mark.parametrize("wrong_at", [LAST, LATER])
async def test_a_repair_that_is_not_later_says_so(operator, wrong_at):
    await operator.imports([row("A", quantity="15")], extracted_at=wrong_at)
    assert await operator.imports([row("A")], **COMPLETE) == (0, 0, 0)
    assert "a later --extracted-at" in operator.notes


async def test_rows_with_a_time_of_their_own_stop_the_withdrawal(operator):
    await operator.imports(many(2), extracted_at=FIRST)
    table = [row("M000", extracted_at=""), row("M001", extracted_at=FIRST)]
    assert await operator.imports(table, **COMPLETE, confirm_withdrawal=1) == (1, None, 0)


async def test_answers_of_an_earlier_release_do_not_hide_what_a_run_contained(operator, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(fill_handlers, "FillsContained", lambda **_: None)
        await operator.imports(many(3), extracted_at=FIRST)
        await operator.imports(many(2), extracted_at=LAST)
    assert await operator.imports(many(2), extracted_at=LAST) == (0, 1, 0)


async def test_an_unusable_date_is_refused_and_no_period(operator):
    days = ("", "0226-05-02", "1799-12-31")
    table = [row("A", filled_on=day, status=status) for day in days for status in ("new", "void")]
    assert await operator.imports(table, accept=("filled_on",)) == (1, None, 0)
    assert operator.told["refused"] == len(table)


async def test_the_workers_refuse_an_extract_from_the_future(operator):
    period = FillPeriod(first_on=date(2026, 1, 1), last_on=date(2026, 5, 31))
    answer = await operator.sends(
        ImportWithdrawal(extracted_at=operator.portal.clock() + timedelta(days=1), period=period)
    )
    assert answer.code == "extract_in_future"


@pytest.mark.parametrize(
    ("flags", "named"),
    [
        ({"complete_for": COMPLETE["complete_for"]}, "requires --extracted-at"),
        ({"confirm_withdrawal": 3}, "requires --complete-for"),
        *(
            (COMPLETE | {"complete_for": text}, "--complete-for must")
            for text in ("", "2026", "2026-05-02..2026-05-01")
        ),
    ],
)
async def test_wrong_flags_stop_before_a_file_is_read(monkeypatch, flags, named):
    monkeypatch.setattr(commands, "load_site_settings", load_settings)
    with pytest.raises(WrongUse, match=named):
        await commands.fills(Path("missing.csv"), options=Options(why="The switch"), **flags)


async def test_an_extract_is_stored_under_the_registers_number(operator):
    await operator.imports([by_npi("A"), by_npi("GONE")], extracted_at=FIRST)
    await operator.registers()
    table = [by_npi("A"), row("B", **{"dispenser.dea": "", "dispenser.ncpdp": NCPDP})]
    assert await operator.imports(table, **COMPLETE, confirm_withdrawal=1) == (0, 1, 1)
    assert await operator.active("dispenser, prescription_number") == [(DEA, "A"), (DEA, "B")]
    await operator.imports([row("GONE")], extracted_at=FIRST)
    assert await operator.active() == ["A", "B"]


async def enter_program(operator, **fields):
    entry = {
        "dea": DEA,
        "npi": NPI,
        "name": "Elm Clinic",
        "dispenser_kind": "pharmacy",
        "contact_email": "e@example.org",
    }
    kind = DispenserChanged if "dispenser" in fields else DispenserRegistered
    answer = await operator.sends(kind(**entry | fields))
    assert answer.status == "accepted", answer


@pytest.mark.parametrize("number", [DEA, "", OTHER], ids=["former number", "NPI", "buyer's number"])
@pytest.mark.parametrize("change", [{}, {"patient.last_name": "Cedar"}, {"quantity": "60"}])
async def test_a_sold_program_keeps_its_fills_under_the_hidden_number(operator, number, change):
    await enter_program(operator, facility="treatment_programme", submitters=())
    await operator.imports([row("A")], extracted_at=FIRST)
    await enter_program(operator, dispenser=DEA, dea=OTHER, facility="none")
    numbers = {"dispenser.dea": number, "dispenser.npi": NPI}
    missing = int("quantity" in change)
    table = [row("A", **numbers, **change), row("B", **numbers | {"dispenser.dea": number or OTHER})]
    assert await operator.imports(table, **COMPLETE, confirm_withdrawal=missing) == (0, missing, missing)
    assert await operator.active("prescription_number, dispenser") == [("A", DEA), ("B", number or OTHER)]


async def test_another_import_returns_the_fills_that_release_0_14_0_moved_to_the_buyer(operator, monkeypatch):
    async def leave_rows(_tx, rows, *_):
        return rows, ()

    await enter_program(operator, facility="treatment_programme", submitters=())
    await operator.imports([by_npi("A")], extracted_at=FIRST)
    await enter_program(operator, dispenser=DEA, dea=OTHER, facility="none")
    with monkeypatch.context() as patch:
        patch.setattr(fill_handlers, "keep_former_numbers", leave_rows)
        await operator.imports([by_npi("A")], extracted_at=LAST)
    assert await operator.active("dispenser") == [OTHER]
    await operator.imports([by_npi("A")], extracted_at=LATER)
    assert await operator.active("dispenser") == [DEA]


@pytest.mark.parametrize("is_extract_first", [True, False])
@pytest.mark.parametrize("reports_as", [DEA, NPI])
async def test_a_pharmacy_wins_under_each_of_its_numbers(operator, reports_as, is_extract_first):
    table = [by_npi(number) for number in ("JSON", "NEW", "REVISED", "VOID")]
    if is_extract_first and reports_as == DEA:  # the fills stay under the NPI, as release 0.4.0 left them
        await operator.imports(table)
    await operator.registers()
    if is_extract_first and reports_as == NPI:
        await operator.imports(table)
    sent = [fill("NEW"), fill("REVISED", DSP01="01"), fill("VOID", DSP01="02")]
    pharmacy = {"PHA03" if reports_as == DEA else "PHA01": reports_as}
    answer = await operator.sends(DispensationFileSubmitted(body=asap(*sent, pharmacy=pharmacy)))
    if is_extract_first:
        assert [answer.result["pharmacies"][0][name] for name in ("stored", "revised", "voided")] == [1, 1, 1]
    dispenser = {"dea" if reports_as == DEA else "npi": reports_as}
    record = records.record("JSON", filled_on=date(2026, 5, 2), quantity="30", fill_number=1, dispenser=dispenser)
    await operator.sends(DispensationRecordSubmitted.model_validate_json(json.dumps(record)))
    expected = [(reports_as, number) for number in ("JSON", "NEW", "REVISED")]
    assert await operator.active("dispenser, prescription_number") == expected
    await operator.imports(table, extracted_at=LAST)
    assert await operator.active("dispenser, prescription_number") == expected
    assert "imported" not in await operator.active("marks")
    start = dict.fromkeys(Content._fields[:6], "") | {"fill_number": 0, "partial_fill": 0}
    exported = await operator.portal.store.read(
        lambda tx: tx.rows("exports.fills", **start, from_on="2026-01-01", to_on="2026-12-31", limit=20)
    )
    assert [line["dispenser"] for line in exported if line["original"]] == [reports_as] * 4


async def test_a_differing_row_with_an_earlier_extract_time_counts_as_not_applied(operator):
    await operator.imports([row("A", days_supply="10"), row("B")], extracted_at=LAST)
    await operator.imports([row("A", days_supply="30"), row("B")], extracted_at=FIRST)
    assert operator.counts == {"repeated": 2, "superseded": 1}
