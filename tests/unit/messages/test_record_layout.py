"""Convert JSON records to ASAP 5.0 segments (rule 45)."""

import json
from datetime import date
from pathlib import Path
from typing import Any

import pytest

from messages.asap.severities import CheckRules
from messages.asap.table import get_segment_fields
from messages.asap.validation_errors import ErrorCollector, Finding
from messages.dispensation import DispensationRecordsSubmitted, Dispenser, Prescriber, Record
from messages.record_layout import JSON_NAMES, VERSION, to_segment, to_segments, translate_to_json_names

SAMPLES = Path(__file__).parents[3] / "messages" / "samples"
WITHDRAWN = {"PRE09", "AIR09", "AIR10", "AIR11"}
SEGMENTS = ("PHA", "PAT", "DSP", "PRE", "CDI", "AIR")


def sample(place: int, **fields: Any) -> Record:
    """Return the sample record with other values."""
    body = json.loads((SAMPLES / "dispensation.records_submitted.json").read_text("utf-8"))
    body["records"][place] |= fields
    return DispensationRecordsSubmitted.model_validate_json(json.dumps(body)).records[place]


def filled(segment: str, fields: Any) -> dict[str, str]:
    """Return the fields of a segment that are not empty."""
    return {f"{segment}{place:02}": text for place, text in enumerate(fields) if place and text}


def test_rule_45_every_asap_field_has_one_json_field() -> None:
    """Only withdrawn fields have none."""
    fields = {field.name for segment in SEGMENTS for field in get_segment_fields(VERSION)[segment]}
    assert set(JSON_NAMES) - {"CDI"} == fields - WITHDRAWN
    assert len(set(JSON_NAMES.values())) == len(JSON_NAMES)


def test_rule_45_values_are_written_as_in_a_file() -> None:
    one = to_segments(
        sample(
            1, status="void", details={"sold_time": "13:05:00Z", "sig": "new: 12:30", "remaining": {"quantity": "0.50"}}
        )
    )
    assert filled("DSP", one.dsp) == {
        "DSP01": "02", "DSP02": "700002", "DSP03": "20261120", "DSP04": "0", "DSP05": "20261121", "DSP06": "0", "DSP07": "06",
        "DSP08": "99999000001", "DSP09": "15", "DSP10": "10", "DSP13": "0", "DSP16": "04", "DSP23": "new: 12:30",
        "DSP28": "130500Z", "DSP29": "0.50",
    }  # fmt: skip
    assert filled("PAT", one.pat) == {
        "PAT07": "EXAMPLE", "PAT08": "ROBIN", "PAT12": "1 EXAMPLE ST", "PAT14": "HARTFORD", "PAT15": "CT", "PAT16": "06103",
        "PAT18": "19800131", "PAT19": "F",
    }  # fmt: skip
    assert filled("CDI", one.cdi[1]) == {
        "CDI01": "2", "CDI02": "01", "CDI03": "00093005802", "CDI04": "60.5", "CDI05": "02"
    }  # fmt: skip
    assert one.air is not None
    assert filled("AIR", one.air) == {
        "AIR03": "CT", "AIR04": "06", "AIR05": "E0001", "AIR06": "03", "AIR07": "EXAMPLE", "AIR08": "LEE", "AIR19": "01"
    }  # fmt: skip
    assert to_segments(sample(0)).air is None


def test_rule_45_dispenser_and_prescriber_are_converted_separately() -> None:
    record = sample(0)
    assert filled("PHA", to_segment("PHA", vars(record.dispenser), Dispenser)) == {
        "PHA01": "1234567893", "PHA03": "AB1234563", "PHA04": "EXAMPLE PHARMACY"
    }  # fmt: skip
    assert filled("PRE", to_segment("PRE", vars(record.prescriber), Prescriber)) == {
        "PRE02": "AB1234563", "PRE05": "PRESCRIBER", "PRE06": "SAM"
    }  # fmt: skip


@pytest.mark.parametrize(
    ("finding", "field", "for_vendor"),
    [
        (
            Finding("R05", "DSP03"),
            "written_on",
            "Record 3, written_on (Date Written): later than filled_on (Date Filled)",
        ),
        (
            Finding("R09", "CDI03", ingredient=1),
            "ingredients.1.product_id",
            "Record 3, ingredients.1.product_id (Product ID)",
        ),
        (
            Finding("R10", "DSP07"),
            "product_qualifier",
            "Record 3, product_qualifier (Product ID Qualifier): a compound (06) must",
        ),
        (
            Finding("F11", "TH02"),
            "transaction",
            "Record 3, transaction (Transaction Control Number): this number has already been used",
        ),
    ],
)
def test_rule_47_faults_have_json_names(finding: Finding, field: str, for_vendor: str) -> None:
    fault = ErrorCollector(CheckRules(date(2026, 6, 15))).note(finding, 3)
    assert fault is not None
    converted = translate_to_json_names(fault)
    assert (converted.segment, converted.field) == (None, field)
    assert converted.for_vendor.startswith(for_vendor)


@pytest.mark.parametrize("time", ["13:05Z", "13:05:00", "24:00:00Z", "130500Z", "13:05:00+01:00"])
def test_times_are_in_utc(time: str) -> None:
    (flaw,) = sample(0, details={"filled_time": time}).as_sent.flaws
    assert (flaw.field, flaw.reason) == ("details.filled_time", "must be a time in UTC like 14:30:00Z")
