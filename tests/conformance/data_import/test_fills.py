"""Imported fills: what is stored, what is refused, and who wins. On both stores."""

import csv
import gzip
import io
import json
import random
import zipfile
from dataclasses import replace
from datetime import date, timedelta

import pytest
from openpyxl import Workbook

from frontends.data_import.fills import FillReader
from frontends.patient_report.page import report_page
from handlers.dispensing.checks.fill_cells import build_cells
from handlers.history.searches._advice import extract_warning
from handlers.program.policy import Policy
from messages.asap.stream import split_records
from messages.dispensation import DispensationRecordSubmitted
from messages.dispenser import DispenserRegistered
from messages.errors import Malformed
from messages.files.formulas import escape_formula
from messages.fill_columns import COLUMNS
from messages.history import Animal
from messages.import_ import ImportFills
from messages.sheets.column_map import ColumnMap
from store.dispensing import dispensers, registrants
from tests.clinical.reading import MME, OVERLAP, assessed, says
from tests.helpers import asap_files, records
from tests.helpers.asap_writer import Style, write_void, write_zero_report
from tests.helpers.databases import rows, sqlite_store
from tests.helpers.fill_extracts import HEADER, MADE, ROW, Switch, asap, fill
from tests.helpers.histories import OFFICE, SearchOffice
from tests.helpers.people import PRESCRIBER, open_account
from tests.helpers.records import BENZODIAZEPINE, OPIOID, bring, know_drugs

HOUR = timedelta(hours=1)


@pytest.fixture
async def switch(store, tmp_path):
    await know_drugs(store)
    return Switch(store, tmp_path)


@pytest.fixture
async def on_sqlite(tmp_path):
    async with sqlite_store(tmp_path / "one.db") as store:
        await know_drugs(store)
        yield Switch(store, tmp_path)


async def test_old_fills_of_an_unknown_pharmacy_are_stored_without_duties(switch):
    other = {"dea": "FE1234563", "name": "Other", "dispenser_kind": "pharmacy", "contact_email": "p@example.org"}
    await switch.office.send(DispenserRegistered(**other))
    covered = await rows(switch.store, "SELECT covered_to FROM dispensers")
    faulty = fill("RX2", PRE02="AS1234567", PAT12="", DSP03="", DSP04="x", DSP10="0")
    body = asap(fill(), faulty) + asap(fill("RX3"), pharmacy={"PHA03": "FE1234563"})
    assert await switch.imports(body) == (3, 0, [])
    assert await switch.fills("marks, warnings, written_on") == [
        ("imported", "", "2026-05-01"), ("imported", "R14 R14 R08 R12 R17", "2026-05-02"), ("imported", "", "2026-05-01"),
    ]  # fmt: skip
    assert (await switch.fills("original"))[0] == ("~".join(asap_files.segments(body)[3:7]),)
    assert await rows(switch.store, "SELECT covered_to FROM dispensers") == covered
    for table in ("submissions", "open_errors"):
        assert await rows(switch.store, f"SELECT count(*) FROM {table}") == [(0,)]
    assert await switch.imports(body) == (0, 3, [])


@pytest.mark.long
async def test_a_report_says_what_an_imported_fill_lacks(on_sqlite):
    await open_account(on_sqlite.store, "ADA", PRESCRIBER, dea="AS1234563")
    await on_sqlite.imports(asap(fill(DSP03="", DSP10="")))
    await on_sqlite.office.read_all()
    report = (await on_sqlite.office.ask("ADA", "Robin", "Alder", "1980-02-14")).report
    assert '<td role="cell" class="n">unknown</td><td role="cell">unknown</td>' in report_page(report)
    (shown,) = report.fills
    assert (shown.marks, shown.mme_per_day) == (("imported", "written_on_unknown", "days_supply_unknown"), None)


async def history_of(switch, *fills):
    """Import fills, each a product, its days' supply and how many days ago it was filled. Return the report."""
    await open_account(switch.store, "ADA", PRESCRIBER, dea="AS1234563")
    for no, (product, days, ago) in enumerate(fills):
        on = f"{records.NOW - timedelta(days=ago):%Y%m%d}"
        await switch.imports(asap(fill(f"RX{no}", DSP03=on, DSP05=on, DSP17=on, DSP08=product, DSP10=days)))
    await switch.office.read_all()
    return (await switch.office.ask("ADA", "Robin", "Alder", "1980-02-14")).report


@pytest.mark.long
async def test_rule_93_a_fill_without_a_days_supply_has_no_end(on_sqlite):
    report = await history_of(on_sqlite, (OPIOID, "", 20), (OPIOID, "15", 20))
    assert [(one.days_early, one.starts_on) for one in report.fills] == [(None, one.sold_on) for one in report.fills]
    assert assessed(report, MME)[0] == "cannot_tell"
    assert not report.summary.mme_is_complete
    for words in ("supply is unknown for fill", "confirmed to be active", "May be active", r"\d\?", "end date unknown"):
        assert says(report, words), words
    assert not says(report, r"\bearly\b|ended (on )?[a-z]+.\d|\b0 today")


@pytest.mark.long
@pytest.mark.parametrize(("opioid_ago", "result"), [(10, "cannot_tell"), (100, "not_reached"), (42, "reached")])
async def test_rule_93_a_benzodiazepine_without_a_days_supply_may_meet_a_later_opioid(on_sqlite, opioid_ago, result):
    report = await history_of(on_sqlite, (BENZODIAZEPINE, "", 40), (OPIOID, "5", opioid_ago))
    assert assessed(report, OVERLAP)[0] == result
    assert says(report, "No days with both an opioid and a benzodiazepine") == (result == "not_reached")


@pytest.mark.long
@pytest.mark.parametrize(
    ("begins_in", "closed", "reported_to", "is_cautioned"),
    [(1, False, None, True), (0, False, -1, False), (-9, False, -10, False), (-9, True, None, False)],
)
async def test_a_history_blames_no_pharmacy_for_days_without_a_duty(
    store, tmp_path, begins_in, closed, reported_to, is_cautioned
):
    today = OFFICE.policy.local_date(SearchOffice(store, OFFICE).now)
    policy = OFFICE.policy.model_copy(update={"begins_on": today + timedelta(days=begins_in)})
    switch = Switch(store, tmp_path, replace(OFFICE, policy=policy))
    dea, imported_on = asap_files.PHARMACY["PHA03"], today - timedelta(days=30)

    async def register(tx):
        one = dispensers.Dispenser(dea, "OLD TOWN", "pharmacy", "", dea, "", "", "p@example.org", ())
        await dispensers.register_dispenser(tx, one, on=imported_on, seq=1)
        if closed:
            await dispensers.close(tx, dea, closed_on=date(2026, 5, 3), today=imported_on)

    await store.write(register)
    await open_account(store, "ADA", PRESCRIBER, dea="AS1234563")
    await switch.imports(asap(fill()), extracted_at=switch.office.now)
    await switch.office.read_all()
    report = (await switch.office.ask("ADA", "Robin", "Alder", "1980-02-14")).report
    assert [one.reported_to for one in report.pharmacies] == [reported_to and today + timedelta(days=reported_to)]
    assert ("before_first_day" in {one.code for one in report.cautions}) == is_cautioned
    for name, outcome in ((("Zed", "Quill"), "no-data"), (("Robyn", "Alder"), "choose")):
        answer = await switch.office.ask("ADA", *name, "1980-02-14")
        is_warned = "previous system" in (extract_warning(answer.text) or "")
        assert (answer.outcome, is_warned, bool(answer.cautions)) == (outcome, is_cautioned, is_cautioned)


async def test_refused_records_can_be_corrected_and_keep_their_place_in_the_order(on_sqlite):
    wrong = [
        ("DSP01", "09", "status"), ("DSP02", "", "prescription_number"), ("DSP05", "20260231", "filled_on"),
        ("DSP05", "20910101", "filled_on"), ("DSP06", "", "fill_number"), ("DSP09", "0", "quantity"),
        ("DSP13", "x", "partial_fill"), ("PAT07", "", "patient.last_name"),
    ]  # fmt: skip
    fills = [fill(**{field: value}) for field, value, _ in wrong]
    stored, _, refused = await on_sqlite.imports(asap(*fills, fill("A", PAT18="19809999"), fill("B", PAT18="19809999")))
    assert (stored, [column for _, column in refused]) == (0, [one[2] for one in wrong] + ["patient.date_of_birth"] * 2)
    assert [line for line, _ in refused[:2]] == [5, 9]
    await on_sqlite.imports(asap(fill("B", DSP01="02"), made=MADE + HOUR))
    corrected = on_sqlite.refused.files[0].read_bytes().replace(b"19809999", b"1980-02-14")
    assert (await on_sqlite.imports(corrected))[:2] == (1, 1)
    assert await on_sqlite.fills("prescription_number, state") == [("A", "active"), ("B", "voided")]


async def test_in_asap_4_1_a_partial_fill_is_01_and_a_whole_one_02(on_sqlite):
    body = asap(fill("A", DSP13="01"), fill("B", DSP13="02", DSP18="1049221")).replace(b"TH*4.2*", b"TH*4.1*")
    assert await on_sqlite.imports(body) == (2, 0, [])
    assert await on_sqlite.fills("partial_fill, warnings") == [(1, ""), (0, "")]
    assert (await on_sqlite.sends(body)).code == "file_failed"


def zipped(*bodies):
    out = io.BytesIO()
    with zipfile.ZipFile(out, "w") as archive:
        for no, body in enumerate(bodies):
            archive.writestr(f"{no}.dat", body)
    return out.getvalue()


@pytest.mark.parametrize(
    "form",
    [
        lambda body: body.decode().encode("utf-16"),
        lambda body: body.decode().encode("utf-8-sig") + b"\x1a",
        lambda body: body.decode().encode("cp1252"),
        lambda body: body.replace(b"\r\n", b"").replace(b"~", b"\\"),
        lambda body: body.replace(b"~\r\n", b"~").replace(b"~", b"\n"),
        gzip.compress,
        lambda body: zipped(body, asap_zero_report()),
    ],
)
def test_every_form_of_a_long_file_gives_the_same_records(form, tmp_path):
    body = asap(*(fill(f"RX{no}", PAT07="Muñoz") for no in range(400)))  # longer than one block
    (tmp_path / "file").write_bytes(form(body))
    (batch,) = FillReader(ColumnMap(), Policy()).batches(tmp_path / "file")
    parts = asap_files.segments(body)
    assert [row.split(batch.message.terminator) for row in batch.message.rows] == [
        [parts[2], *parts[at : at + 4]] for at in range(3, 1603, 4)
    ]


def asap_zero_report():
    return write_zero_report(
        "4.2", "Z", MADE, asap_files.PHARMACY, begins_on=date(2026, 6, 1), ends_on=date(2026, 6, 2)
    )


@pytest.mark.parametrize(
    ("body", "cause"),
    [
        (asap(fill())[:-60], "truncated"),
        (asap(fill(), file_type="T"), "test file"),
        (write_void("4.2", "OLD", MADE), "voids an entire file"),
        (asap(fill()).replace(b"TH*4.2*", b"TH*3.0*"), "TH01 must be"),
        (zipped(asap(fill()), HEADER), "1.dat: The first segment"),
        (asap(fill())[:150] + b"x" * 200_000, "terminator is missing"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
async def test_a_file_that_cannot_be_used_says_why(on_sqlite, body, cause):
    with pytest.raises(Malformed, match=cause):
        await on_sqlite.imports(body)
    assert await on_sqlite.fills("state") == []


@pytest.mark.parametrize("style", [Style("\\"), Style("\\", line_end=""), Style("\n", line_end=""), Style("\\", "|")])
@pytest.mark.parametrize("is_last", [True, False])
def test_a_joined_transaction_with_another_terminator_stops_the_import(style, is_last):
    body = asap(fill()) + asap(fill(), style=style) + (b"" if is_last else asap(fill()))
    with pytest.raises(Malformed, match=r"another terminator|follows the end"):
        list(split_records(io.BytesIO(body)))


def test_joined_transactions_with_one_terminator_are_read_despite_a_closing_remark():
    assert len(list(split_records(io.BytesIO(asap(fill()) * 2 + b"THANK YOU")))) == 2


async def test_a_date_with_two_readings_rejects_its_row_even_in_an_optional_column(on_sqlite):
    row = ROW.replace("5/1/2026,5/2/2026", "1022026,2026-05-02").replace("2/14/1980", "2141980")
    assert await on_sqlite.imports(f"{HEADER}\n{row}", ColumnMap("%m%d%Y")) == (0, 0, [(2, "written_on")])


async def test_a_terminator_in_a_value_keeps_only_its_record_out(on_sqlite):
    body = asap(fill("A", PAT12="1 ELM"), fill("B", PRE05="BIRCH"), fill("C", PAT12="2"))
    body = body.replace(b"1 ELM", b"1~ELM").replace(b"BIRCH", b"BIR~CH").replace(b"*2**Hart", b"*2^*3 OAK**Hart")
    stored, _, refused = await on_sqlite.imports(body)
    assert (stored, len(refused)) == (1, 2)
    assert await on_sqlite.fills("prescription_number, patient_zip") == [("C", "06103")]


async def test_a_missing_terminator_gives_no_fill_to_the_wrong_patient(on_sqlite):
    parts = asap_files.segments(asap(fill("A"), fill("B", PAT07="Other"), fill("C"), fill("D")))
    parts[11:13] = ["".join(parts[11:13])]  # PAT and DSP of C
    parts[6:8] = ["".join(parts[6:8])]  # AIR of A and PAT of B
    stored, _, refused = await on_sqlite.imports(asap_files.joined(parts).replace(b"~IS", b"~~IS"))
    assert (stored, len(refused)) == (2, 2)
    assert await on_sqlite.fills("prescription_number") == [("A",), ("D",)]


async def test_a_workbook_and_a_vendors_table_give_the_same_fill(on_sqlite):
    book, out = Workbook(), io.BytesIO()
    book.active.append(HEADER.split(","))
    book.active.append(["BX1234563", "RX1", date(2026, 5, 1), date(2026, 5, 2), 0, 30, 15, OPIOID, "Alder", "Robin",
                        date(1980, 2, 14), "F", "06103", "AS1234563", 4])  # fmt: skip
    book.save(out)
    assert await on_sqlite.imports(out.getvalue()) == (1, 0, [])
    vendors = ColumnMap(
        "%d.%m.%Y", {"patient.last_name": "Surname"}, {"patient.gender": {"female": "F"}}, {"fill_number": "0"}
    )
    header = HEADER.replace("patient.last_name", "SURNAME").replace("fill_number,", "")
    row = "BX1234563,RX1,01.05.2026,02.05.2026,30,15,00093005801,Alder,Robin,14.02.1980,Female,06103,AS1234563,4"
    assert await on_sqlite.imports(f"{header}\n{row}\n".replace(",", "|"), vendors) == (0, 1, [])
    assert await on_sqlite.fills("filled_on, patient_born_on, payment_type") == [("2026-05-02", "1980-02-14", "04")]


async def test_damage_by_a_spreadsheet_is_named_and_a_dry_run_finds_the_same(on_sqlite):
    damaged = [
        (OPIOID, "93005801"),
        (OPIOID, "9.3E+07"),
        (OPIOID, "1E+10"),
        ("06103", "6103"),
        ("2/14/1980", "2/14/80"),
        ("Alder", "Al,der"),
    ]
    table = "\n".join(
        [f"{HEADER},as_is", *(f"{ROW.replace(*one)}," for one in damaged), f"{ROW.replace('06103', '6103')},true"]
    )
    stored, _, refused = await on_sqlite.imports(table.replace("4,\n", "4,no\n"))
    assert [column[:21] for _, column in refused] == [
        "product_id", "product_id", "product_id", "patient.zip", "patient.date_of_birth", "The row has too many ",
    ]  # fmt: skip
    (batch,) = FillReader(ColumnMap(), Policy(), checks_rows=True).batches(on_sqlite.folder / "extract")
    assert (stored, len(batch.origins), len(batch.refused)) == (1, 1, 6)


async def test_a_row_of_a_workbook_may_end_before_a_mapped_column(on_sqlite):
    book, file = Workbook(), io.BytesIO()
    book.active.append([*HEADER.split(","), "Date Sold", "Remarks"])
    book.active.append(ROW.split(","))
    book.save(file)
    assert await on_sqlite.imports(file.getvalue(), ColumnMap(columns={"sold_on": "Date Sold"})) == (1, 0, [])


async def test_a_vendors_header_without_a_map_names_the_columns_and_the_way_out(on_sqlite):
    with pytest.raises(Malformed, match=r"must include prescription_number, filled_on, .*--columns"):
        await on_sqlite.imports("Rx Number,Date Filled\n1,3/4/2021\n")


async def test_numbers_that_pandas_wrote_with_a_point_give_the_same_fill(on_sqlite):
    row = ROW.replace("RX1", "1001.0").replace("06103,AS1234563,4", "10001.0,AS1234563,4.0")
    table = f"{HEADER},prescriber.npi,as_is\n{row},1234567893.0,\n"
    table += f"{row.replace('00093005801', '93005801.0')},,\n{row.replace('1001.0', '7.0')},,true\n"
    assert await on_sqlite.imports(table) == (2, 0, [(3, "product_id")])
    assert await on_sqlite.fills("prescription_number, prescriber_npi") == [("1001", "1234567893"), ("7.0", "")]


async def test_numbers_that_a_spreadsheet_wrote_with_thousands_commas_give_the_same_fill(on_sqlite):
    table = f"{HEADER},as_is\n"
    for number, as_is in (('"102,569"', ""), ('"3,45"', ""), ('"7,000"', "true")):
        table += f"{ROW.replace('RX1', number)},{as_is}\n"
    assert await on_sqlite.imports(table) == (3, 0, [])
    assert sorted(await on_sqlite.fills("prescription_number")) == [("102569",), ("3,45",), ("7,000",)]


async def test_one_date_with_the_day_first_stops_a_table_before_any_row_is_misread(on_sqlite):
    ambiguous = ROW.replace("5/1/2026,5/2/2026", "04/03/2021,04/03/2021").replace("2/14/1980", "02/01/1980")
    last = ambiguous.replace("RX1,04/03/2021,04/03/2021", "RX2,04/03/2021,25/03/2021 14:30")
    table = "\n".join([HEADER, *[ambiguous] * 3000, last])
    with pytest.raises(Malformed, match=r"line 3002, filled_on: has the day before the month.*date_format") as error:
        await on_sqlite.imports(table)
    assert "25/03" not in error.value.text
    assert await on_sqlite.fills("filled_on") == []
    await on_sqlite.imports(f"{HEADER}\n{ambiguous}\n{last}", ColumnMap("%d/%m/%Y"))
    assert await on_sqlite.fills("filled_on") == [("2021-03-04",), ("2021-03-25",)]


async def test_a_row_that_is_no_record_is_refused_alone(switch):
    good = "~".join(asap_files.segments(asap(fill()))[2:7])
    texts = ("", "PHA*~PAT*~DSP*", f"{good}~PRE*1", good.replace("Alder", "Al\0der"), good)
    outcome = await switch.office.send(ImportFills(version="4.2", separator="*", terminator="~", rows=texts))
    assert (outcome.result["stored"], [one["row"] for one in outcome.result["refused"]]) == (1, [0, 1, 2, 3])


def expected_of(said):
    """Apply rule 49 by its words: the pharmacy's transactions in their order, or else the last extract."""
    own = sorted(one for one in said if not one[1])
    days = None
    for _, _, status, supply in own or [max(said)]:
        if status == "02":
            days = None
        elif status == "01" or days is None:
            days = supply
    return days, not own


@pytest.mark.long
async def test_the_pharmacy_wins_and_then_the_later_extract_in_any_order(switch):
    """Each of 150 fills is new, revised or void in some of eight transactions, which come in another order for each fifty."""
    chance, said = random.Random(49), {}
    for turn in range(3):
        transactions = []
        for hour in chance.sample(range(8), 8):
            is_extract = chance.random() < 0.6
            some = {
                f"RX{turn}-{no:02}": (
                    hour,
                    is_extract,
                    chance.choice(("00", "00", "01", "02")),
                    chance.choice((10, 20, 30)),
                )
                for no in range(50)
                if chance.random() < 0.4
            }
            for number, one in some.items():
                said.setdefault(number, []).append(one)
            fills = (fill(number, DSP01=one[2], DSP10=str(one[3])) for number, one in some.items())
            transactions.append((is_extract, asap(*fills, made=MADE + hour * HOUR, number=f"T{turn}{hour}")))
        again = [one for one in transactions if one[0]][:2]
        for is_extract, body in transactions + again:
            await (switch.imports(body) if is_extract else switch.sends(body))
    found = await switch.fills("prescription_number, state, days_supply, marks")
    assert {number: days if state == "active" else None for number, state, days, _ in found} == {
        number: expected_of(versions)[0] for number, versions in said.items()
    }
    active = {number: marks == "imported" for number, state, _, marks in found if state == "active"}
    assert active == {number: expected_of(said[number])[1] for number in active}
    assert set(active.values()) == {True, False}


async def test_one_extract_may_revise_and_void_its_own_fills(switch):
    fills = [fill("A"), fill("B"), fill("A", DSP01="01", DSP10="20"), fill("B", DSP01="02"), fill("C"), fill("C")]
    assert await switch.imports(asap(*fills)) == (5, 1, [])
    assert await switch.fills("state, days_supply") == [("active", 20), ("voided", 15), ("active", 15)]


async def test_a_single_record_replaces_an_imported_fill_and_a_later_extract_changes_no_pharmacy(switch):
    await switch.imports(f"{HEADER}\n{ROW}\n")
    sent = records.record(
        "RX1", filled_on=date(2026, 5, 2), quantity="30", dispenser={"dea": "BX1234563", "name": "Now"}
    )
    outcome = await switch.office.send(DispensationRecordSubmitted.model_validate_json(json.dumps(sent)))
    assert outcome.result["verdict"] == "stored"
    assert await switch.imports(asap(fill(DSP06="0"))) == (0, 1, [])
    assert await switch.fills("patient_last_name") == [("EXAMPLE",)]
    assert await rows(switch.store, "SELECT name FROM registrants") == [("Now",)]
    assert await rows(switch.store, "SELECT patient_last_name FROM dispensation_versions") == [("Alder",)]


async def test_imported_fills_raise_an_alert_only_with_a_fill_that_was_sent_here(store, tmp_path):
    await know_drugs(store)
    switch = Switch(store, tmp_path, replace(OFFICE, policy=Policy(alert_opioid_with_benzodiazepine=True)))
    await switch.imports(asap(fill("A", DSP10="60"), fill("B", DSP10="60", DSP08=BENZODIAZEPINE)))
    await switch.office.read_all()
    assert await rows(store, "SELECT raised_on FROM clinical_alerts") == []
    await switch.sends(asap(fill("C", DSP05="20260610", DSP17="", DSP08=BENZODIAZEPINE, DSP09="10"), number="NEW"))
    await switch.office.read_all()
    assert await rows(store, "SELECT raised_on FROM clinical_alerts") == [("2026-06-10",)]


async def exported(store):
    names = "dispenser prescription_number filled_on fill_number quantity partial_fill state marks original".split()
    found = [
        dict(zip(names, row, strict=True)) for row in await rows(store, f"SELECT {', '.join(names)} FROM dispensations")
    ]
    known = await store.read(lambda tx: registrants.load_registrants(tx, {row["dispenser"] for row in found}))
    out = io.StringIO()
    csv.writer(out).writerows(
        [COLUMNS, *(map(escape_formula, build_cells(row, known.get(row["dispenser"]))) for row in found)]
    )
    return out.getvalue()


async def histories(switch):
    await open_account(switch.store, "ADA", PRESCRIBER, dea="AS1234563")
    await switch.office.read_all()
    found = []
    owner = ("Robin", "Alder", "1980-02-14")
    for who, more in ((owner, {}), (("Robin", "Example", "1980-01-01"), {}), (owner, {"animal": Animal(name="Rex")})):
        report = (await switch.office.ask("ADA", *who, **more)).report.model_dump(mode="json")
        for one in report["fills"]:
            one["marks"] = [mark for mark in one["marks"] if mark not in ("imported", "late")]
        found.append({name: value for name, value in report.items() if name not in ("report_id", "request_id")})
    return found


@pytest.mark.long
async def test_an_export_gives_the_same_histories_in_an_empty_store(switch, tmp_path):
    ingredients = [
        asap_files.INGREDIENT | {"CDI05": "01"},
        asap_files.INGREDIENT | {"CDI01": "2", "CDI03": BENZODIAZEPINE},
    ]
    hospital = {"PHA01": "1234567893", "PHA04": "=HOSPITAL", "PHA05": "1 Elm St", "PHA07": "Hartford", "PHA14": "04"}
    await switch.sends(asap(
        fill("plain", PAT09="-Q", PAT12='1 "A", St^'), fill("compound", ingredients, **asap_files.COMPOUND),
        fill("part", DSP13="01", DSP09="2.50"), fill("part", DSP13="02", DSP17="20260520"), fill("zip", PAT16="6103"),
        fill("dog", PAT20="02", PAT23="Rex"), fill("gone"), fill("gone", DSP01="02"), fill("short", DSP10="1"),
        fill("resident", PRE03="012"), version="4.2B", style=Style(separator="|"),
    ).replace(b"St^|", b"St^ |"))  # fmt: skip
    await switch.sends(asap(fill("ward", PAT21="09", DSP34="02"), version="5.0", number="NEW", pharmacy=hospital))
    await switch.imports(asap(fill("old", DSP03="", DSP08="0093005801", DSP16="x"), pharmacy={"PHA02": "0712340"}))
    compound = {"product_qualifier": "06", "product_id": "99999123456"}
    await bring(
        switch.store, records.record("json", sold_on="2026-06-03", dosage_units="01"),
        records.record("mix", **compound, ingredients=[{"number": 1, "product_id": OPIOID, "quantity": 5, "dosage_units": "01"}]),
    )  # fmt: skip
    async with sqlite_store(tmp_path / "empty.db") as store:
        await know_drugs(store)
        second = Switch(store, tmp_path)
        assert await second.imports(await exported(switch.store)) == (13, 0, [])
        before, after = await histories(switch), await histories(second)
        kept = "prescription_number, dispenser, state, species, ingredients, product_id, prescriber_dea, patient_zip"
        assert sorted(await second.fills(kept)) == sorted(await switch.fills(kept))
    assert [len(one["fills"]) for one in before] == [9, 2, 1]
    assert after == before
