"""The text of a record as it was sent tells the same, whichever way it came (rule 50)."""

import json

import pytest

from handlers.patients.originals import read_date_sold, read_original
from tests.helpers.records import record

PAT = "PAT*******DSP*ROBIN****1 DSP*APT 2*HARTFORD*CT*06103**19800101*F"


@pytest.mark.parametrize("address", ["APT 2", "UNIT 4-DSP", "C/O STAFF/DSP", "Attn:DSP"])
def test_a_record_of_a_file_is_read(address: str) -> None:
    """Any separator and terminator will do, and no field is taken for a segment."""
    dsp = "DSP*00*701*20260601*2*20260601*0*01*00093005801*60*30*01*05*00***04*20260602"
    text = f"{PAT.replace('APT 2', address)}~{dsp}~PRE**AS1234563***SAMPLE*ADA**8605550101"
    for separator, terminator in (("*", "~"), ("|", "\n"), ("^", "\\")):
        found = read_original(text.replace("*", separator).replace("~", terminator))
        assert [found(field) for field in ("PAT14", "DSP04", "DSP17", "PRE08", "PRE11")] == [
            "HARTFORD", "2", "20260602", "8605550101", "",
        ]  # fmt: skip


def test_a_record_in_json_is_read() -> None:
    """Its fields have the same names."""
    prescriber = {"dea": "AS1234563", "last_name": "SAMPLE", "first_name": "ADA", "details": {"city": "HARTFORD"}}
    found = read_original(json.dumps(record(refills_authorized=2, sold_on="2026-06-02", prescriber=prescriber)))
    assert [found(field) for field in ("PAT14", "DSP04", "DSP17", "PRE08", "PRE13")] == [
        "HARTFORD", "2", "2026-06-02", "", "HARTFORD",
    ]  # fmt: skip


@pytest.mark.parametrize(
    ("text", "sold_on"),
    [
        ('{"sold_on":"2026-06-11"}', "2026-06-11"),
        ('{"sold_on" :\n "6\\/11\\/2026"}', "2026-06-11"),
        ('{"sold_on": 20260611}', "2026-06-11"),
        ('{"sold_on": null}', ""),
        ('{"patient": {"address": "\\"sold_on\\": \\"2026-06-11\\""}}', ""),
        (f"PAT*~DSP{'*' * 17}20260611~PRE*~", "20260611"),
        (f"PAT*A^*B~DSP{'*' * 17}20260611~PRE*~", "20260611"),
        ("PAT*~DSP*00~PRE*~", ""),
    ],
)
def test_the_quick_reader_finds_the_same_date_sold(text, sold_on):
    assert read_date_sold(text) == read_original(text)("DSP17") == sold_on
