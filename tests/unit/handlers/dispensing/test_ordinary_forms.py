"""The same fills, written as pharmacies write them, give the same stored values. Their originals stay as sent (rule 50)."""

import gzip
import io
import json
import random
import sqlite3
import zipfile
from contextlib import closing
from dataclasses import replace
from datetime import timedelta

import pytest

from handlers.dispensing.checks.parsing import read_file
from handlers.dispensing.checks.record_lists import parse_record_list
from handlers.patients.originals import read_ingredients, read_original
from handlers.program.policy import Policy
from messages.asap.reader import FileReader, check_file
from messages.asap.table import VERSIONS
from messages.dispensation import DispensationRecordsSubmitted
from store.dispensing.registrants import read_registrant
from tests.helpers import records
from tests.helpers.asap_files import (
    COMPOUND,
    CREATED_AT,
    GOOD,
    INGREDIENT,
    PHARMACY,
    check,
    fault_keys,
    file_of,
    record,
    rules,
)
from tests.helpers.asap_writer import Dispensing, Style
from tests.helpers.databases import sqlite_store

FORMS = {
    "06103": ["06103-"], "061031234": ["06103-1234", "06103 1234"], "CT": ["ct"], "F": ["f"], "M": ["m"],
    "8605550123": ["(860) 555-0123", "860.555.0123", "+1 860-555-0123"], "1234567893": ["123-456-7893"],
    "AS1234563": ["as1234563", "AS-1234563"], "BX1234563": ["bx1234563"], "15": ["15.0"], "2": ["2.00"], "30": ["30.0"],
    "00": ["0"], "01": ["1"], "03": ["3"], "04": ["4"], "05": ["5"], "06": ["6"],
}  # fmt: skip
PLACE = PHARMACY | {"PHA08": "CT", "PHA09": "061031234", "PHA10": "8605550123"}
RECEIVED_AT = CREATED_AT + timedelta(days=1)
SEEDS = range(40)


def written(text, chance, blanks=(" ", "   ", "\u00a0")):
    """Return a value in an ordinary form. Few values change, because one odd value alone must be noticed too."""
    if chance.random() < 0.2:
        text = chance.choice(FORMS.get(text, [text]))
    if chance.random() < 0.04:
        text = chance.choice([f"{text}{{}}", f"{{}}{text}"]).format(chance.choice(blanks))
    return text


def fill(number, chance):
    changes = {
        "DSP02": f"RX{number}", "PAT07": chance.choice(["Alder", "Peña", "O’Brien", "Van Dyke"]), "PAT05": "", "PAT09": "",
        "PAT19": chance.choice("FM"), "PAT16": chance.choice(["06103", "061031234"]), "PAT17": "8605550123",
        "PRE03": chance.choice(["", "012"]), "PRE08": "8605550123", "DSP14": "1234567893",
    }  # fmt: skip
    return record(changes | COMPOUND, [INGREDIENT]) if chance.random() < 0.3 else record(changes)


def as_written(one, chance):
    def each(values):
        return {name: written(text, chance, (" ", "   ", "\t", "\u00a0")) for name, text in values.items()}

    values = dict(one.values)
    if values["PRE03"] and chance.random() < 0.5:
        values |= {"PRE02": f"AS1234563-{values['PRE03']}", "PRE03": ""}
    return Dispensing(each(values), [*map(each, one.ingredients), *[{}] * chance.randrange(2)])


def zipped(*bodies):
    with zipfile.ZipFile(packed := io.BytesIO(), "w", zipfile.ZIP_DEFLATED) as archive:
        for number, body in enumerate(bodies):
            archive.writestr(f"report-{number}.dat", body)
    return packed.getvalue()


def contents(read):
    assert read.report.faults == ()
    return [content for run in read.runs for content in run.contents]


def shown(original):
    """Return what a history reads from an original."""
    fields = map(read_original(original), ("PAT09", "PAT12", "PAT15", "PAT17", "DSP11", "DSP17", "PRE05", "PRE08"))
    return [*fields, *((one("CDI02"), one("CDI05")) for one in read_ingredients(original))]


def stored(read):
    details = [detail for run in read.runs for detail in run.details]
    return (
        [one._replace(original=shown(one.original)) for one in contents(read)],
        details,
        read_registrant(read.pharmacies[0].fields),
    )


@pytest.mark.parametrize("seed", SEEDS)
def test_a_file_in_any_ordinary_form_is_stored_like_the_clean_one(seed):
    chance = random.Random(seed)
    fills, version = [fill(number, chance) for number in range(6)], chance.choice(VERSIONS)
    clean = read_file(file_of(*fills, version=version, pharmacy=PLACE), RECEIVED_AT, Policy())
    text = file_of(
        *(as_written(one, chance) for one in fills),
        version=version,
        pharmacy={name: written(value, chance) for name, value in PLACE.items()},
        style=Style(line_end=chance.choice(["", "\n", "\r\n"])),
    ).decode()
    text = text.replace(version, chance.choice([version, version.lower()]), 1)
    body = text.encode(chance.choice(["utf-8", "utf-8-sig", "utf-16", "utf-16-be", "cp1252"]))
    read = read_file(chance.choice([bytes, zipped, gzip.compress])(body), RECEIVED_AT, Policy())
    assert stored(read) == stored(clean)
    assert len(contents(read)) == 6
    assert all(segment in text for one in contents(read) for segment in one.original.split("~"))


def json_as_written(value, chance):
    if isinstance(value, dict):
        return {name: json_as_written(inner, chance) for name, inner in value.items()}
    if isinstance(value, list):
        return [json_as_written(inner, chance) for inner in value]
    return written(value, chance) if isinstance(value, str) else chance.choice([value, float(value)])


def list_of(*bodies):
    message = DispensationRecordsSubmitted.model_validate_json(json.dumps({"transaction": "T1", "records": bodies}))
    return parse_record_list(message, records.NOW, Policy())


@pytest.mark.parametrize("seed", SEEDS)
def test_json_records_in_any_ordinary_form_are_stored_like_the_clean_ones(seed):
    chance = random.Random(seed)
    compound = {
        "product_qualifier": "06", "product_id": "99999123456",
        "ingredients": [{"number": 1, "product_qualifier": "01", "product_id": records.OPIOID, "quantity": "30"}],
    }  # fmt: skip
    clean = [
        records.record(
            f"RX{number}", patient={"zip": "061031234", "phone": "8605550123", "location": "01"}, treatment_type="01",
            prescriber={"dea": "AS1234563", "dea_suffix": "012", "npi": "1234567893", "last_name": "Birch", "first_name": "Kim"},
            dispenser={"dea": "BX1234563", "name": "Example"}, **chance.choice([{}, {}, compound]),
        )
        for number in range(6)
    ]  # fmt: skip
    sent = [json_as_written(one, chance) for one in clean]
    sent[0]["prescriber"] |= {"dea": "as1234563-012", "dea_suffix": ""}
    sent[1] |= {"sold_on": "", "origin": "", "status": "NEW", "filled_on": "6/1/2026"}
    sent[2]["patient"] |= {"middle_name": "", "id_qualifier": "  "}
    read = list_of(*sent)
    assert stored(read) == stored(list_of(*clean))
    for content, one in zip(contents(read), sent, strict=True):
        original = json.loads(content.original)
        assert (original["prescriber"], original["payment_type"]) == (one["prescriber"], one["payment_type"])


def test_an_empty_required_text_keeps_out_only_its_own_record():
    read = list_of(records.record("1", patient={"last_name": ""}), records.record("2"))
    assert fault_keys(read.report.faults) == {("R14", "error", "PAT07")}
    assert [one.prescription_number for run in read.runs for one in run.contents] == ["2"]


def records_in(body):
    reading = FileReader(body, rules())
    found = [one for chunk in reading.chunks() for one in chunk]
    assert reading.faults == ()
    return found


@pytest.mark.parametrize("line_end", ["", "\r\n"])
def test_a_caret_escapes_separator_and_terminator(line_end):
    fills = [
        record({"DSP02": f"RX{number}", "PAT13": "GATE", "DSP23": "SIG", "DSP25": "G894"}) for number in range(150)
    ]
    body = file_of(*fills, style=Style(line_end=line_end)).replace(b"GATE", b"Gate ^*12").replace(b"SIG", b"2^3 ^~4h^*")
    found = records_in(body)
    assert [(one.pat[13], one.dsp[23], one.dsp[25]) for one in found] == [("Gate *12", "2^3 ~4h*", "G894")] * 150
    assert "Gate ^*12" in found[0].text
    assert "2^3 ^~4h^*" in found[0].text
    assert [*map(read_original(found[0].text), ("PAT13", "PAT14", "DSP23"))] == ["Gate *12", "Hartford", "2^3 ~4h*"]


def test_an_original_from_before_escapes_keeps_its_fields():
    text = records_in(file_of())[0].text.replace("Street", "Street^")
    assert [*map(read_original(text), ("PAT12", "PAT14"))] == ["1 Example Street^", "Hartford"]


async def test_a_single_record_in_an_ordinary_form_is_the_same_fill(tmp_path):
    padded = records.record(" 1 ", patient={"last_name": "EXAMPLE ", "gender": "f"}, payment_type="4", days_supply=30.0)
    padded |= {"dispenser": {"dea": "ab-1234563"}, "product_id": f"{records.OPIOID} ", "product_qualifier": "1"}
    found = []
    for name, body in (("clean", records.record("1")), ("padded", padded)):
        async with sqlite_store(tmp_path / name) as store:
            await records.know_drugs(store)
            await records.bring(store, body)
        with closing(sqlite3.connect(tmp_path / name)) as database:
            database.row_factory = sqlite3.Row
            found.append(dict(database.execute("SELECT * FROM dispensations").fetchone()))
        assert json.loads(found[-1].pop("original")) == body
    assert found[0] == found[1]


def test_a_caret_is_no_escape_as_a_separator_or_at_the_end_of_a_line():
    assert records_in(file_of(style=Style(separator="^")))[0].pat[7] == "Alder"
    assert records_in(file_of(record({"PRE06": "Kim^"})))[0].pre[6] == "Kim^"


@pytest.mark.parametrize(
    ("changes", "fault"),
    [
        ({"DSP10": "30.5"}, ("R12", "error", "DSP10")),
        ({"PRE02": "AS1234563-012", "PRE03": "013"}, ("R17", "error", "PRE02")),
        ({"PAT16": "6103"}, ("R25", "warning", "PAT16")),
    ],
)
def test_a_value_with_two_meanings_is_not_guessed(changes, fault):
    assert fault in fault_keys(check(file_of(record(changes))).faults)


def test_an_empty_ingredient_is_none_and_keeps_the_lines_of_the_others():
    assert fault_keys(check(file_of(record(COMPOUND, [{}]))).faults) == {("R10", "error", "DSP07")}
    (fault,) = check(file_of(Dispensing(GOOD | COMPOUND, [{}, INGREDIENT | {"CDI04": "0"}]))).faults
    assert (fault.field, fault.line) == ("CDI04", 8)


@pytest.mark.parametrize(
    ("body", "cause"),
    [
        (zipped(file_of(), file_of()), "2 files"),
        (zipped(file_of())[:-30], "corrupted"),
        (zipped(b" " * 100_001), "100,000 bytes"),
        (file_of().decode().encode("utf-16")[:-1], "UTF-16"),
    ],
    ids=["several", "cut", "large", "utf-16"],
)
def test_a_file_that_cannot_be_opened_fails_with_the_cause(body, cause):
    (fault,) = check_file(body, replace(rules(), body_bytes_max=100_000)).faults
    assert (fault.check, fault.severity) == ("F01", "file")
    assert cause in fault.message
