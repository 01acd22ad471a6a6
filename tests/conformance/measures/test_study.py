"""`pmp export study`: its rows and codes, what it keeps out of the file, and when it stops (rule 129)."""

import asyncio
import errno
import json
import os
import re
import stat
import threading
from datetime import UTC, date, datetime
from functools import partial
from pathlib import Path

import pytest

from bench.load import dea_number
from frontends.cli.app import WrongUse
from frontends.cli.program_staff.export import export
from frontends.command_support.sorting import LineSorter
from frontends.data_import.fills import FillReader
from handlers.measures import study
from handlers.measures.results import NotMeasurable
from handlers.measures.study_rows import StudyRow
from handlers.program.policy import Policy
from messages.asap.table import get_segment_fields
from messages.dispenser import DispenserChanged, DispenserRegistered
from messages.errors import Invalid
from messages.patient import PatientMerged, PatientToldApart
from messages.sheets.column_map import ColumnMap
from store.operations import unprocessed
from tests.conformance.measures import quarter
from tests.conformance.measures.quarter import OXYCODONE, day, fill, key
from tests.conformance.measures.study_file import CLINIC, Exporter, cells, pharmacy_details
from tests.helpers import asap_files
from tests.helpers.asap_writer import write_transaction
from tests.helpers.databases import change, rows
from tests.helpers.people import PRESCRIBER, open_account, own_numbers
from tests.helpers.records import NOW, bring

pytestmark = pytest.mark.concurrent

CODES = ("patient", "prescriber", "pharmacy")
DECIDED = {"administrator": "a@example.org", "reason": "Checked."}


@pytest.fixture
async def exporter(store, store_url, tmp_path, monkeypatch):
    return await Exporter.begin(store, store_url, tmp_path / "out", monkeypatch)


@pytest.fixture
def key_file(tmp_path):
    (tmp_path / "study.key").write_text("0123456789abcdef" * 4 + "\n")
    return tmp_path / "study.key"


def by_quantity(exported, *columns):
    return {int(row["quantity"]): tuple(row[column] for column in columns) for row in exported}


def group_quantities(exported, column):
    """Return the quantities of the rows that share a code."""
    codes = {row[column] for row in exported}
    return sorted(sorted(int(row["quantity"]) for row in exported if row[column] == code) for code in codes)


async def import_fills(exporter, records, pharmacy=asap_files.PHARMACY):
    file = exporter.folder.with_name("extract.dat")
    file.write_bytes(write_transaction("5.0", "OLD", NOW, [(pharmacy, records)]))
    for batch in FillReader(ColumnMap(), Policy()).batches(file):
        await exporter.office.send(batch.message)


def old_record(quantity, ingredients=(), **changes):
    usual = {"DSP02": f"RX{quantity}", "DSP03": "20260105", "DSP05": "20260106", "DSP08": OXYCODONE, "DSP17": ""}
    return asap_files.record(usual | {"DSP09": str(quantity)} | changes, ingredients)


async def test_rule_129_a_row_the_summary_and_the_audit_trail(exporter, store, capsys):
    await open_account(store, "DOC", last_name="Birch", dea=dea_number(100))
    patient = {"date_of_birth": "1980-04-01", "zip": "061031234"}
    await bring(store, fill(1, OXYCODONE, 20, 9, 4, written_on="2026-01-03", sold_on="2026-01-06", patient=patient))

    (row,) = await exporter.export()

    assert [re.fullmatch("(P[TRH])[0-9a-f]{16}", row.pop(column))[1] for column in CODES] == ["PT", "PR", "PH"]
    assert row == {
        "filled_on": "2026-01-05", "written_on": "2026-01-03", "sold_on": "2026-01-06", "age": "45", "sex": "F", "state": "CT",
        "zip3": "061", "animal": "no", "ndc": OXYCODONE, "ingredient": "oxycodone", "drug_class": "opioid", "schedule": "II",
        "long_acting": "no", "quantity": "20", "days_supply": "9", "days_covered": "9", "daily_mme": "33.333333333333",
        "not_assessed": "", "payment_type": "04", "prescriber_role": PRESCRIBER, "review_needed": "yes", "review_made": "no",
    }  # fmt: skip
    assert [stat.S_IMODE(file.stat().st_mode) for file in exporter.folder.iterdir()] == [0o600]
    out, err = capsys.readouterr()
    assert "not anonymous" in err
    assert "missing for February 2026 and March 2026" in err
    fingerprint = re.search(r"fingerprint: (\w+)", out)[1]
    subject = f"study from 2026-01-01 to 2026-03-31, key {fingerprint}, without treatment programs"
    assert await rows(store, "SELECT act, object, why FROM operator_acts ORDER BY no") == [
        ("export begun", subject, "Study 14"),
        ("export finished", f"{subject}: 1 row", "Study 14"),
    ]


def test_the_manual_defines_every_column():
    manual = (Path(__file__).parents[3] / "docs/operations/study.md").read_text("utf-8")
    section = manual.partition("## Columns")[2].partition("## Codes")[0]
    first_cells = " ".join(re.findall(r"^\| (`.*?) \|", section, re.MULTILINE))
    assert tuple(re.findall(r"`(\w+)`", first_cells)) == StudyRow._fields


async def test_the_rows_are_the_current_fills_that_reach_into_the_period(exporter, store):
    voided, revised = fill(1, OXYCODONE, 7, 7, 5), fill(1, OXYCODONE, 8, 8, 5)
    await bring(
        store,
        fill(1, OXYCODONE, 1, 30, -30),
        fill(1, OXYCODONE, 2, 30, -29),
        fill(1, quarter.STIMULANT, 3, 1, 89),
        fill(1, OXYCODONE, 4, 30, 90, written_on=day(89).isoformat()),
        fill(1, OXYCODONE, 5, 30, -300),
        fill(1, quarter.UNKNOWN, 6, 400, -390),
        voided,
        revised,
    )
    await bring(store, voided | {"status": "void"}, revised | {"status": "revise", "days_supply": 4})
    await change(store, "UPDATE dispensations SET days_supply = 0 WHERE quantity = '5'")
    exported = await exporter.export()
    assert cells(exported, "quantity", "days_covered") == [
        ("6", "400"),
        ("5", "1"),
        ("2", "30"),
        ("8", "4"),
        ("3", "1"),
    ]


async def test_what_is_unknown_is_empty(exporter, store, monkeypatch):
    monkeypatch.setenv("PMP_PROGRAMME__BEGINS_ON", "2026-01-03")
    await bring(
        store,
        fill(1, quarter.UNKNOWN, 1, 30, 5),
        fill(2, quarter.INJECTION, 2, 30, 5),
        fill(3, OXYCODONE, 3, 30, 5),
        fill(4, OXYCODONE, 240, 120, 5),
        fill(5, quarter.MORPHINE_ER, 5, 5, 1),
        fill(6, quarter.BUPRENORPHINE, 6, 3, 5),
    )
    await change(store, "UPDATE dispensations SET days_supply = 0 WHERE quantity = '3'")
    columns = "drug_class schedule long_acting days_supply daily_mme not_assessed review_needed review_made".split()
    assert by_quantity(await exporter.export(), *columns) == {
        1: ("", "", "", "30", "", "unknown_drug", "", ""),
        2: ("opioid", "II", "no", "30", "", "unknown_dose", "yes", "no"),
        3: ("opioid", "II", "no", "", "", "no_days_supply", "", ""),
        240: ("opioid", "II", "no", "120", "30", "questionable_days_supply", "yes", "no"),
        5: ("opioid", "II", "yes", "5", "30", "", "", ""),
        6: ("buprenorphine", "III", "", "3", "", "", "no", ""),
    }


async def test_values_that_could_identify_or_mislead_are_capped_or_left_out(exporter):
    await import_fills(
        exporter,
        [
            old_record(1, PAT18="19360401"),
            old_record(2, PAT18="19360331"),
            old_record(3, PAT18="19200101", PAT19="U"),
            old_record(4, PAT18="19000101", PAT15="", PAT16="0610"),
            old_record(5, PAT15="BY", PAT16="80331", PAT22="GERMANY"),
            old_record(6, PAT20="02", PAT23="REX"),
            old_record(7, DSP03="19800214"),
            old_record(8, DSP03="", DSP08="18605550100"),
            old_record(9, PAT18="20260105", DSP07="02"),
        ],
    )
    columns = "age sex state zip3 animal written_on ndc review_needed review_made".split()
    assert by_quantity(await exporter.export(), *columns) == {
        1: ("89", "F", "CT", "061", "no", "2026-01-05", OXYCODONE, "yes", ""),
        2: ("90", "F", "CT", "061", "no", "2026-01-05", OXYCODONE, "yes", ""),
        3: ("90", "", "CT", "061", "no", "2026-01-05", OXYCODONE, "yes", ""),
        4: ("", "F", "", "", "no", "2026-01-05", OXYCODONE, "yes", ""),
        5: ("46", "F", "other", "", "no", "2026-01-05", OXYCODONE, "yes", ""),
        6: ("", "", "CT", "061", "yes", "2026-01-05", OXYCODONE, "no", ""),
        7: ("46", "F", "CT", "061", "no", "", OXYCODONE, "", ""),
        8: ("46", "F", "CT", "061", "no", "", "", "", ""),
        9: ("0", "F", "CT", "061", "no", "2026-01-05", "", "yes", ""),
    }


@pytest.mark.long
async def test_rule_129_no_text_of_any_field_reaches_the_file(exporter, store):
    """An import accepts the most, so each field gets a marker there, both alone and after its usual value."""
    segments = get_segment_fields("5.0")
    fields = [field.name for name in ("PAT", "DSP", "PRE", "CDI", "AIR") for field in segments[name]]
    usual = old_record(1).values | asap_files.INGREDIENT | {"CDI03": OXYCODONE}
    records = []
    for field in fields:
        for text in ("ZQ", f"{usual.get(field, '')[:-2]}ZQ", f"{usual.get(field, '')} ZQ"):
            if field.startswith("CDI"):
                records.append(old_record(len(records) + 1, [usual | {field: text}], **asap_files.COMPOUND))
            else:
                records.append(old_record(len(records) + 1, **{field: text}))
    for qualifier in ("02", "06", "07", "ZQ"):
        records.append(old_record(len(records) + 1, DSP07=qualifier, DSP08=f"{OXYCODONE[:9]}ZQ"))
    pharmacy = {field.name: "ZQ" for field in segments["PHA"]} | {"PHA03": "BX1234563"}
    await import_fills(exporter, records, pharmacy)

    exported = await exporter.export()

    ((marked,),) = await rows(store, "SELECT count(*) FROM dispensations WHERE original LIKE '%ZQ%'")
    assert len(exported) == marked > 0.8 * len(records)
    text = json.dumps([[*row.values()] for row in exported]).upper()
    secrets = ("ZQ", "ALDER", "ROBIN", "BIRCH", "EXAMPLE", "1980-02-14", "RX1", "BX1234563", "AS1234563", "1234567893")
    assert [secret for secret in secrets if secret in text] == []


@pytest.mark.long
async def test_codes_depend_on_the_key_and_decide_the_order(exporter, store, key_file):
    await bring(store, *(fill(person, OXYCODONE, person + 1, 5, on) for person in range(20) for on in (50, 5)))
    first, second = await exporter.export(), await exporter.export()
    keyed, again = await exporter.export(key_file=key_file), await exporter.export("2026-02-01", key_file=key_file)

    for column in CODES:
        assert set(cells(first, column)).isdisjoint(cells(second, column))
    assert by_quantity(keyed, *CODES) == by_quantity(again, *CODES)
    assert cells(first, "patient", "filled_on") == sorted(cells(first, "patient", "filled_on"))
    assert cells(first, "quantity") != cells(second, "quantity")


async def test_merged_patients_share_a_code_and_separated_ones_do_not(exporter, store):
    await bring(
        store,
        fill(1, OXYCODONE, 1, 5, 0),
        fill(2, OXYCODONE, 2, 5, 9, patient={"date_of_birth": "1990-01-01"}),
        *(fill(3, OXYCODONE, number, 5, 0, patient={"zip": code}) for number, code in ((3, "06103"), (4, "06510"))),
    )
    assert group_quantities(await exporter.export(), "patient") == [[1], [2], [3, 4]]
    ((other_key,),) = await rows(store, "SELECT patient_key FROM patient_records WHERE quantity = '2'")
    await exporter.office.send(PatientMerged(patient_id=key(1), same_as=(other_key,), **DECIDED))
    await exporter.office.send(PatientToldApart(patient_id=key(3), **DECIDED))
    exported = await exporter.export()
    assert group_quantities(exported, "patient") == [[1, 2], [3], [4]]
    assert by_quantity(exported, "age")[1] == ("36",)


async def test_a_prescriber_has_one_code_that_no_colleague_gets_later(exporter, store, key_file):
    def written_by(quantity, on, name, **numbers):
        return fill(1, OXYCODONE, quantity, 5, on, prescriber={"last_name": name, "first_name": name} | numbers)

    npi, hospital = own_numbers("DOC")["npi"], dea_number(200)
    reed, stone = ({"dea": hospital, "npi": own_numbers(name)["npi"]} for name in ("REED", "STONE"))
    await bring(store, written_by(1, 0, "BIRCH", dea=dea_number(100)), written_by(2, 0, "BIRCH", npi=npi))
    await bring(
        store, written_by(3, 0, "REED", **reed), written_by(4, 40, "STONE", **stone), written_by(5, 50, "REED", **reed)
    )
    before = by_quantity(await exporter.export(key_file=key_file), "prescriber")
    await open_account(store, "DOC", last_name="Birch", dea=dea_number(100), npi=npi)

    exported = await exporter.export(key_file=key_file)
    assert group_quantities(exported, "prescriber") == [[1, 2], [3, 5], [4]]
    assert by_quantity(exported, "prescriber") == before | {2: before[1]}
    later = await exporter.export("2026-02-01", key_file=key_file)
    assert by_quantity(later, "prescriber") == {4: before[4], 5: before[5]}


async def test_rule_98_treatment_programs_are_left_out_unless_requested(exporter, store, capsys):
    await exporter.register_pharmacies()
    await bring(
        store,
        fill(1, OXYCODONE, 1, 5, 0),
        fill(1, quarter.METHADONE, 2, 7, 0, pharmacy=CLINIC, treatment_type="02"),
        fill(2, quarter.BUPRENORPHINE, 3, 7, -3, pharmacy=CLINIC),
        fill(2, quarter.BUPRENORPHINE, 4, 7, -20, pharmacy=CLINIC),
    )
    assert group_quantities(await exporter.export(json=True), "patient") == [[1]]
    assert json.loads(capsys.readouterr().out)["left_out"] == 2
    exported = await exporter.export(with_treatment_programs=True)
    assert by_quantity(exported, "drug_class", "daily_mme") == {
        1: ("opioid", "3"),
        2: ("clinic_methadone", ""),
        3: ("buprenorphine", ""),
    }
    assert "42 CFR Part 2" in capsys.readouterr().err


async def test_a_sold_pharmacy_keeps_its_code_and_a_sold_program_stays_out(exporter, store, key_file, capsys):
    def sold(number):
        details = pharmacy_details(number) | {"dea": dea_number(50 + number)}
        return DispenserChanged(dispenser=dea_number(number), **details)

    await exporter.register_pharmacies()
    await bring(store, fill(1, OXYCODONE, 1, 5, 0), fill(1, OXYCODONE, 2, 5, 0, pharmacy=CLINIC))
    before = by_quantity(await exporter.export(key_file=key_file), "pharmacy")
    for number in (0, CLINIC):
        await exporter.office.send(sold(number))
    await bring(store, fill(1, OXYCODONE, 3, 5, 9, pharmacy=50), fill(1, OXYCODONE, 4, 5, 9, pharmacy=50 + CLINIC))
    for number in (0, CLINIC):  # Other pharmacies take the former numbers.
        details = pharmacy_details(20 + number) | {"dea": dea_number(number), "npi": own_numbers(f"N{number}")["npi"]}
        await exporter.office.send(DispenserRegistered(**details, submitters=("portal",), is_new=True))
    await bring(store, fill(2, OXYCODONE, 5, 5, 20))

    exported = await exporter.export(key_file=key_file)
    assert group_quantities(exported, "pharmacy") == [[1, 3], [5]]
    assert by_quantity(exported, "pharmacy")[3] == before[1]
    assert "pharmacy registry" not in capsys.readouterr().err


async def test_a_treatment_fill_of_an_unregistered_program_is_left_out(exporter, store, capsys):
    await bring(store, fill(1, quarter.METHADONE, 2, 7, 0))
    await change(store, "UPDATE dispensations SET marks = 'exempt:treatment'")
    assert await exporter.export(json=True) == []
    assert json.loads(capsys.readouterr().out)["left_out"] == 1


async def test_patients_with_fewer_than_ten_alike_are_counted(exporter, store, capsys):
    def born(year, number):
        return {"date_of_birth": f"{year}-01-{number + 1:02}"}

    await bring(store, *(fill(0, OXYCODONE, 1, 5, 0, patient=born(1970, number)) for number in range(11)))
    await bring(
        store, *(fill(0, OXYCODONE, 1, 5, on, patient=born(1980, number)) for number in range(10) for on in (0, 9))
    )
    await exporter.export(json=True)
    assert json.loads(capsys.readouterr().out)["patients_in_small_groups"] == 10


async def test_a_period_that_is_not_over_has_current_ages_and_a_warning(exporter, store, capsys):
    await bring(store, fill(1, OXYCODONE, 1, 5, 0, patient={"date_of_birth": "1980-06-16"}))
    assert cells(await exporter.export("2020-01-01", "2099-12-31"), "age") == [("45",)]
    err = capsys.readouterr().err
    assert "not over" in err
    assert "77 months from January 2020 to June 2026" in err


async def test_a_period_must_have_begun(exporter, store):
    await bring(store, fill(1, OXYCODONE, 30, 30, (date(2026, 6, 14) - day(0)).days))
    with pytest.raises(WrongUse, match="--from"):
        await exporter.export("2026-06-16", "2026-06-30")
    assert list(exporter.folder.iterdir()) == []
    assert len(await exporter.export("2026-06-15", "2026-06-30")) == 1


async def test_changes_during_the_export_neither_lose_nor_double_a_fill(exporter, store, monkeypatch):
    people = sorted(range(12), key=key)
    records = [fill(person, OXYCODONE, place + 1, 5, 0) for place, person in enumerate(people)]
    await bring(store, *records)
    monkeypatch.setattr(study, "_PAGE_RECORDS", 1)
    loop, read_page, pages = asyncio.get_running_loop(), study.read_page, []

    async def change_patients():
        await exporter.office.send(PatientMerged(patient_id=key(people[0]), same_as=(key(people[-1]),), **DECIDED))
        await bring(store, records[1] | {"status": "revise", "patient": records[-2]["patient"]})
        await bring(store, fill(people[-3], OXYCODONE, 13, 5, 0))
        await exporter.office.read_all()

    async def read_page_after_changes(tx, *arguments, **options):
        pages.append(None)
        if len(pages) == 2 and tx.engine == "sqlite":  # Its transaction has a thread of its own.
            asyncio.run_coroutine_threadsafe(change_patients(), loop).result()
        elif len(pages) == 2:
            await change_patients()
        return await read_page(tx, *arguments, **options)

    monkeypatch.setattr(study, "read_page", read_page_after_changes)
    assert group_quantities(await exporter.export(), "patient") == [[number] for number in range(1, 13)]
    assert group_quantities(await exporter.export(), "patient")[:2] == [[1, 12], [2, 11]]


async def test_an_interrupted_export_stops_at_once_and_leaves_no_file(exporter, store, monkeypatch, capsys):
    await bring(store, *(fill(person, OXYCODONE, 1, 5, 0) for person in range(12)))
    monkeypatch.setattr(study, "_PAGE_RECORDS", 1)
    loop, is_canceled, pages = asyncio.get_running_loop(), threading.Event(), []
    loop_thread = threading.current_thread()

    def cancel():
        command.cancel()
        is_canceled.set()

    def interrupt(_sorter, _lines):
        pages.append([file.name for file in exporter.folder.iterdir()])
        if threading.current_thread() is loop_thread:
            cancel()
        else:
            loop.call_soon_threadsafe(cancel)
            is_canceled.wait()

    monkeypatch.setattr(LineSorter, "add", interrupt)
    command = asyncio.create_task(exporter.export())
    with pytest.raises(asyncio.CancelledError):
        await command
    assert pages == [["0.csv.part"]]  # This is all that a kill would have left.
    assert list(exporter.folder.iterdir()) == []
    assert "0.csv was not created" in " ".join(capsys.readouterr().err.split())


@pytest.mark.parametrize("step", ["frontends.command_support.sorting.LineSorter.add", "os.fsync"])
async def test_a_full_disk_leaves_no_file(exporter, store, monkeypatch, step):
    def fail(*_):
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    await bring(store, fill(1, OXYCODONE, 1, 5, 0))
    with monkeypatch.context() as patch:
        patch.setattr(step, fail)
        with pytest.raises(Invalid, match="No space left"):
            await exporter.export()
    assert list(exporter.folder.iterdir()) == []
    assert await rows(store, "SELECT act FROM operator_acts") == [("export begun",)]


async def test_missing_or_unprocessed_data_stops_the_export(exporter, store):
    run = partial(
        export, "study", exporter.folder / "study.csv", why="Study 14", from_on="2026-01-01", to_on="2026-03-31"
    )

    async def refusal():
        with pytest.raises(NotMeasurable) as raised:
            await run()
        assert list(exporter.folder.iterdir()) == []
        return raised.value.code

    assert await refusal() == "no_fills"
    await bring(store, fill(1, OXYCODONE, 1, 5, 0))
    assert await refusal() == "not_ready"
    await exporter.office.read_all()
    await store.write(lambda tx: unprocessed.set_watermark(tx, "files", datetime(2026, 3, 20, tzinfo=UTC)))
    assert await refusal() == "not_ready"
    await change(store, "DELETE FROM drugs")
    assert await refusal() == "no_drugs"
