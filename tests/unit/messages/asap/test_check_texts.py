"""Every check has texts for the pharmacy and for its software vendor (rule 47)."""

import re
from datetime import date

import pytest

from messages.asap.severities import CHECKS, CheckRules
from messages.asap.table import VERSIONS, get_field, get_segment_fields
from messages.asap.validation_errors import ErrorCollector, Finding


@pytest.mark.parametrize("check", CHECKS)
def test_rule_47_each_check_says_what_is_wrong_and_what_to_do(check: str) -> None:
    """The text for the pharmacy has whole sentences without technical names."""
    finding = Finding(check, "DSP09", "FOUND.", "EXPECTED")
    fault = ErrorCollector(CheckRules(date(2026, 6, 15))).note(finding, 7, pharmacy="DEA AB1234563")
    assert fault is not None
    text = f"{fault.message} {fault.ending}".rstrip()
    sentences = re.split(r"(?<=[.]) ", text)
    assert len(sentences) >= 2
    assert all(re.fullmatch(r"[A-Z][^{}]*[.]", sentence) for sentence in sentences)
    assert not re.search(r"\b[A-Z]{2,3}[0-9]{2}\b|[Ss]egment", text)
    assert re.fullmatch(r"Segment 7, DSP09 \(Quantity Dispensed\): [^{}]+[.]", fault.for_vendor)


@pytest.mark.parametrize("version", VERSIONS)
def test_every_field_has_a_plain_name(version: str) -> None:
    """An example is "Add the prescriber's last name"."""
    fields = [field for segment in get_segment_fields(version).values() for field in segment]
    assert all(re.match("(the|an) ", field.plain_name) for field in fields)
    field = get_field("PRE05")
    assert field is not None
    assert field.plain_name == "the prescriber's last name"
