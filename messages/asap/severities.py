"""Load the validation checks for files and records, and apply the severities that the state program has configured (rule 46).

A check whose ID begins with F applies to a whole file, and one that begins with R to a single record.
"""

import csv
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from datetime import date, datetime
from difflib import get_close_matches
from importlib import resources
from types import MappingProxyType
from typing import Any, Literal, NamedTuple, get_args

from messages.asap.table import VERSIONS
from messages.errors import Misconfigured
from messages.values.identifiers import NDC_DIGITS

Severity = Literal["file", "error", "warning"]
"""``file`` rejects the whole file, ``error`` rejects one record, and ``warning`` rejects nothing."""
Setting = Literal["file", "error", "warning", "off"]
"""A configured severity. ``off`` disables the check."""


class Check(NamedTuple):
    """A row of ``checks.csv``: a check's default severity and its message templates."""

    severity: Severity
    problem: str
    what_to_do: str
    for_vendor: str
    """The technical explanation, for the vendor of the pharmacy's software."""
    effect: str
    """Replaces the message's standard last sentence, which says whether the data was stored. ``none`` omits that sentence."""


def _load_checks() -> Mapping[str, Check]:
    text = resources.files(__package__).joinpath("checks.csv").read_text("utf-8")
    rows: Iterator[dict[str, Any]] = csv.DictReader(text.splitlines())
    return MappingProxyType({row.pop("id"): Check(**row) for row in rows})


CHECKS = _load_checks()
"""The checks by ID. A variant with its own severity or texts has a suffix, as in ``R17.prescriber``. Reports show ``R17``."""
# A file that fails one of these checks cannot be read, so no setting can change their severity.
FIXED = frozenset({"F01", "F02", "F03", "F04", "F05", "F07", "F15"})
# These checks protect the fields that identify a record (rule 48). So no setting can accept such a record.
IDENTIFYING = frozenset(
    {"R02", "R03", "R03.zero", "R08", "R11", "R13.identity", "R14.identity", "R18", "R29.owner", "R37"}
)
# These checks run against stored data, for example to find duplicates. No setting can change them (rule 48).
STORAGE_CHECKS = frozenset(
    check for check in CHECKS if check.partition(".")[0] in ("F11", "R30", "R32", "R33", "R34", "R36")
)
RECORD_CHECKS = frozenset(check.partition(".")[0] for check in CHECKS if check.startswith("R")) - STORAGE_CHECKS
"""The checks that can reject a record, either by default or through a setting."""


def validate_severities(severities: Mapping[str, object]) -> list[str]:
    """Return an error message, without a final period, for each severity setting that is not allowed."""
    return [fault for check, setting in severities.items() if (fault := _explain_invalid_setting(check, setting))]


def _explain_invalid_setting(check: str, setting: object) -> str:
    """Return why the check cannot have this severity, or an empty string if it can."""
    reason = ""
    if check not in CHECKS:
        reason = f"is not a known check{_suggest_check(check)}"
    elif setting not in get_args(Setting):
        reason = f"must be one of {', '.join(get_args(Setting))}"
    elif check in FIXED and setting != "file":
        reason = "always rejects the file"
    elif check in IDENTIFYING and setting != "error":
        reason = "always rejects the record"
    elif check in STORAGE_CHECKS and setting != CHECKS[check].severity:
        reason = "is determined by the database and cannot be changed"
    elif check.startswith("R") and setting == "file":
        reason = "applies to one record and cannot reject the entire file"
    elif check.startswith("F") and setting == "error":
        reason = "applies to the entire file and cannot reject a single record"
    return f"{check} {reason}" if reason else ""


def _suggest_check(unknown: str) -> str:
    by_lowercase = {check.lower(): check for check in CHECKS}
    nearest = get_close_matches(str(unknown).lower(), by_lowercase, n=1)
    return f" (did you mean {by_lowercase[nearest[0]]}?)" if nearest else ""


@dataclass(frozen=True, slots=True)
class CheckRules:
    """The state program's limits and severities for validating one submission.

    Args:
        today: the date in the program's time zone. Later dates are in the future (checks R04, F12).
        now: the current time in that zone, for checking a file's creation time (F12). If None, only the date is compared.
        clock_minutes_ahead: how many minutes fast a sender's clock may be (check F12).
        severities: the severity by check. ``R17`` covers all its variants, and ``R17.prescriber`` only one.
        versions: the ASAP versions that are accepted.
        faults_listed: the maximum number of validation errors that a report lists. It always states the true total.
        chunk_records: how many records the reader yields at a time.
    """

    today: date
    now: datetime | None = None
    clock_minutes_ahead: int = 10
    severities: Mapping[str, Setting] = field(default_factory=lambda: MappingProxyType({}))
    versions: frozenset[str] = frozenset(VERSIONS)
    ndc_digits: int = NDC_DIGITS
    faults_listed: int = 100
    segments_max: int = 1_000_000
    segment_chars_max: int = 8_192
    body_bytes_max: int = 64 * 1024 * 1024
    chunk_records: int = 32

    def __post_init__(self) -> None:
        """Refuse settings that cannot work."""
        if faults := validate_severities(self.severities):
            raise Misconfigured("; ".join(faults))
        if unknown := self.versions - set(VERSIONS):
            raise Misconfigured(f"Unsupported ASAP versions: {', '.join(sorted(unknown))}")

    def severity(self, check: str) -> Setting:
        """Return the configured severity of a check or variant, or else its default."""
        if check in IDENTIFYING:
            return "error"
        setting = self.severities.get(check) or self.severities.get(check.partition(".")[0])
        return setting or CHECKS[check].severity
