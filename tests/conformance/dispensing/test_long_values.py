"""Whatever a record's fields contain, PostgreSQL's indexes can take it: in the projection, and in a move from SQLite."""

import json
import os
import random
import string
from contextlib import contextmanager
from dataclasses import replace

import pytest
from pydantic import ValidationError

from handlers.outcomes import Done
from handlers.program.policy import Policy
from messages.asap.severities import CHECKS, validate_severities
from messages.asap.table import get_segment_fields
from messages.dispensation import DispensationFileSubmitted, DispensationRecordSubmitted
from messages.dispenser import DispenserRegistered
from messages.errors import Invalid
from messages.import_ import ImportFills
from messages.record_layout import JSON_NAMES
from store.contract import is_postgres
from tests.helpers import records
from tests.helpers.asap_writer import Dispensing, write_transaction
from tests.helpers.databases import rows
from tests.helpers.forked import run_pmp
from tests.helpers.histories import OFFICE, SearchOffice
from tests.helpers.pharmacy_files import CREATED, PHARMACY, dispensing, file_with_header
from tests.helpers.postgres import own_database

pytestmark = pytest.mark.long

SEGMENTS = get_segment_fields("5.0")
FIELDS = [field.name for name in ("IS", "PHA", "PAT", "DSP", "PRE", "CDI", "AIR") for field in SEGMENTS[name]]
ALPHABETS = {
    "letters": (string.ascii_uppercase, 7000),
    "digits": (string.digits, 7000),
    "wide": ([chr(code) for code in range(0x20000, 0x2A000)], 1500),  # These have four bytes each.
}
INDEXED_TOGETHER = ("PHA01", "PAT07", "PAT08", "PAT16", "PAT19", "DSP02", "PRE01", "PRE02", "PRE03")
INGREDIENT = {"CDI01": "1", "CDI02": "01", "CDI03": records.OPIOID, "CDI04": "30", "CDI05": "01"}


def random_text(seed, alphabet, length):
    """PostgreSQL would compress a repeated letter."""
    return "".join(random.Random(seed).choices(alphabet, k=length))


def list_cases():
    """Yield a name, and the odd values of some records."""
    for field in FIELDS:
        yield field, [{field: random_text(field, *alphabet)} for alphabet in ALPHABETS.values()]
    for field in ("PHA01", "PHA02"):
        for dea in ("", "FE1234563"):
            values = {"PHA01": "", "PHA02": "", "PHA03": dea, field: random_text(field, *ALPHABETS["digits"])}
            yield f"{field} of an unregistered pharmacy with the DEA number '{dea}'", [values]
    for length in (200, 480):
        values = {field: random_text(field, ALPHABETS["wide"][0], length) for field in INDEXED_TOGETHER}
        patient = {field: value for field, value in values.items() if field.startswith("PAT")}
        names = {field: values[field] for field in ("PAT07", "PAT08")}
        yield f"several fields of {length} characters", [values, patient, names]


def write_file(number, odd_records):
    pharmacies = []
    for position, odd in enumerate(odd_records):
        usual = {"DSP08": records.OPIOID, "DSP10": "90", "PAT08": random_text(number, string.ascii_uppercase, 8)}
        is_compound = any(field.startswith("CDI") for field in odd)
        compound = {"DSP07": "06", "DSP08": "99999999999"} if is_compound else {}
        values = dispensing(f"{number}-{position}", **usual | compound | odd).values
        pharmacies.append((PHARMACY | odd, [Dispensing(values, [INGREDIENT | odd] if is_compound else [])]))
    source = {"IS01": "8605550100", "IS02": "EXAMPLE"} | odd_records[0]
    return write_transaction("5.0", number, CREATED, pharmacies, source=source)


def as_import(file):
    blocks = file.decode().replace("\r\n", "").split("~PHA*")[1:]
    fills = [f"PHA*{block.partition('~TP*')[0]}" for block in blocks]
    return ImportFills(version="5.0", separator="*", terminator="~", rows=tuple(fills))


def as_json_record(number, odd):
    """Return the record with as much of each value as JSON allows, or None if it allows none."""
    record = records.record(number, days_supply=90)
    for field, value in odd.items():
        *parents, name = JSON_NAMES.get(field, "unknown").split(".")
        part = record
        for parent in parents:
            part = part.setdefault(parent, {})
        part[name] = value[:200]
    try:
        return DispensationRecordSubmitted.model_validate_json(json.dumps(record))
    except ValidationError, Invalid:
        return None


@contextmanager
def naming(case):
    try:
        yield
    except Exception as error:
        error.add_note(f"The long value was in: {case}")
        raise


async def open_office(store):
    """Its rules accept as much as settings can: what is an error by default may be a warning in another state."""
    severities = {check: "warning" for check in CHECKS if not validate_severities({check: "warning"})}
    office = SearchOffice(store, replace(OFFICE, policy=Policy(check_severities=severities)))
    await records.know_drugs(store)
    pharmacy = {"name": "Elm Drugs", "dispenser_kind": "pharmacy", "contact_email": "elm@example.org"}
    await office.send(DispenserRegistered(dea="AB1234563", submitters=("portal",), **pharmacy))
    return office


async def test_a_long_value_in_any_field_is_projected_and_moved(store, store_url, postgres, tmp_path):
    office = await open_office(store)
    for number, (case, odd_records) in enumerate(list_cases()):
        with naming(case):
            await office.send(DispensationFileSubmitted(body=write_file(f"F{number}", odd_records)))
            assert isinstance(await office.send(as_import(write_file(f"I{number}", odd_records))), Done)
            if record := as_json_record(f"J{number}", odd_records[-1]):
                await office.send(record)
            await office.read_all()
    stored = await rows(store, "SELECT prescription_number FROM dispensations ORDER BY 1")
    assert await rows(store, "SELECT prescription_number FROM patient_records ORDER BY 1") == stored
    assert all(sum(number.startswith(way) for (number,) in stored) > 50 for way in "FIJ")

    if not is_postgres(store_url):
        await store.close()
        async with own_database(postgres.url, f"moved_{os.getpid()}", template="template1") as url:
            code, out, errors = await run_pmp(["move", url], os.environ | {"PMP_STORE": store_url}, cwd=tmp_path)
        assert code == 0, out + errors


@pytest.mark.parametrize("length", [200, 201, 7000])
async def test_a_long_name_stays_a_warning_and_keeps_its_text(store, length):
    office = await open_office(store)
    name = random_text("name", string.ascii_uppercase, length)
    for number in ("first", "resent"):
        file = write_transaction("4.2B", number, CREATED, [(PHARMACY, [dispensing(PAT07=name, DSP08=records.OPIOID)])])
        outcome = await office.send(DispensationFileSubmitted(body=file))
        assert {fault["check"] for fault in outcome.result["faults"] if fault["field"] == "PAT07"} == {"R15"}
    [(stored_name, original)] = await rows(store, "SELECT patient_last_name, original FROM dispensations")
    assert (stored_name, f"*{name}*" in original) == (name[:200], True)
    await office.read_all()
    assert await rows(store, "SELECT count(*) FROM patient_records") == [(1,)]


@pytest.mark.parametrize("made_at", ["20991231*235959", "99991231*235959", "99991231*235959Z", "99991231*000000Z"])
async def test_a_file_from_the_last_day_is_answered_like_any_from_the_future(store, made_at):
    office = await open_office(store)
    file = file_with_header("T1", made_at, dispensing(DSP08=records.OPIOID), version="4.2B")
    outcome = await office.send(DispensationFileSubmitted(body=file))
    assert ("F12", "TH05") in [(fault["check"], fault["field"]) for fault in outcome.result["faults"]]
    assert await rows(store, "SELECT count(*) FROM dispensations") == [(1,)]
