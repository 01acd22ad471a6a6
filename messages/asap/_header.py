"""Read and check the transaction header (TH) of an ASAP file."""

from collections.abc import Iterator
from datetime import UTC, timedelta

from messages.asap.frame import TH_FIELDS, Frame
from messages.asap.severities import CheckRules
from messages.asap.table import VERSIONS
from messages.asap.validation_errors import (
    ErrorCollector,
    Finding,
    describe_value,
    show_code_or_describe,
    show_number_or_describe,
)
from messages.asap.values import Header, is_time, iso_date

_ONE_DAY = timedelta(days=1)
_SEND, _VOID = "01", "04"  # TH03


def read_header(frame: Frame, rules: CheckRules, ledger: ErrorCollector) -> Header:
    """Return the transaction header, and report an unsupported version (F02), invalid fields (F12) and a test file (F14)."""
    fields = [text.strip() for text in frame.first.split(frame.separator)]
    fields += [""] * (TH_FIELDS + 1 - len(fields))
    # The two unused values are the segment's ID and the response ID (TH04).
    _, version, control_number, transaction_type, _, created_on, created_time, file_type = fields[:8]
    version = version.upper()
    header = Header(
        version=version,
        control_number=control_number,
        created_on=created_on,
        created_time=created_time,
        voids=transaction_type.zfill(2) == _VOID,
        is_test=file_type.upper() == "T",
    )
    if version not in rules.versions:
        accepted = ", ".join(supported for supported in VERSIONS if supported in rules.versions)
        ledger.note(Finding("F02", "TH01", found=show_number_or_describe(version), expected=accepted), line=1)
    for finding in (
        *_check_transaction_type(transaction_type),
        *_check_creation_time(header, rules),
        *_check_file_type(file_type),
    ):
        ledger.note(finding, line=1)
    if header.is_test and not ledger.failed:  # ``failed`` means that a finding has rejected the whole file.
        ledger.note(Finding("F14", "TH07"), line=1)
    return header


def _check_transaction_type(code: str) -> Iterator[Finding]:
    if code and code.zfill(2) not in (_SEND, _VOID):
        yield Finding("F12", "TH03", found=show_code_or_describe(code), expected="01 (send) or 04 (void)")


def _check_creation_time(header: Header, rules: CheckRules) -> Iterator[Finding]:
    """Check that the file's creation date (TH05) and time (TH06) are valid and not in the future."""
    created_on = iso_date(header.created_on)
    # In the evening, a header in UTC has tomorrow's date, whether or not its time ends with Z.
    tomorrow = rules.today + _ONE_DAY
    if not created_on:
        yield Finding("F12", "TH05", found=describe_value(header.created_on), expected="a valid date, CCYYMMDD")
    elif created_on > tomorrow.isoformat():
        yield Finding("F12", "TH05", found="a date after today", expected="today or earlier")
    elif rules.now is not None:
        made_at = header.latest_time(rules.now.tzinfo or UTC, received_at=rules.now)
        if made_at is not None and made_at > rules.now + timedelta(minutes=rules.clock_minutes_ahead):
            zone = "UTC" if header.created_time.endswith("Z") else f"the program's local time ({rules.now:%Z})"
            yield Finding("F12.clock", "TH06", expected=zone)
    if not is_time(header.created_time):
        yield Finding("F12", "TH06", found=describe_value(header.created_time), expected="a time, HHMMSS or HHMM")


def _check_file_type(code: str) -> Iterator[Finding]:
    # Check R14 reports an empty one.
    if code and code.upper() not in ("P", "T"):
        yield Finding("F12", "TH07", found=show_code_or_describe(code), expected="P (production) or T (test)")
