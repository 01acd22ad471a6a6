"""Load the checks of files and records, with the programme's severities (rule 46)."""

from __future__ import annotations

import csv
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from datetime import date, datetime
from importlib import resources
from types import MappingProxyType
from typing import Any, Literal, NamedTuple, get_args

from messages.asap.table import VERSIONS
from messages.errors import Misconfigured
from messages.values.identifiers import NDC_DIGITS

Severity = Literal["file", "error", "warning"]
Setting = Literal["file", "error", "warning", "off"]


class Check(NamedTuple):
    """A check with its default severity and its texts. ``effect`` replaces the usual ending; ``none``: there is no ending."""

    severity: Severity
    problem: str
    what_to_do: str
    for_vendor: str
    effect: str


def _load() -> Mapping[str, Check]:
    text = resources.files("messages.asap").joinpath("checks.csv").read_text("utf-8")
    rows: Iterator[dict[str, Any]] = csv.DictReader(text.splitlines())
    return MappingProxyType({row.pop("id"): Check(**row) for row in rows})


CHECKS = _load()
"""Checks by id. A case with a severity or texts of its own has a suffix, as in ``R17.prescriber``. Reports show ``R17``."""
# A file that fails one of these checks cannot be read, so no setting can change their severity.
FIXED = frozenset({"F01", "F02", "F03", "F04", "F05", "F07", "F15"})
# These checks protect the fields that identify a record (rule 48). So no setting can accept such a record.
IDENTIFYING = frozenset({"R02", "R03", "R03.zero", "R08", "R11", "R13.identity", "R14.identity", "R18"})
# The store decides these checks. No setting can change them (rule 48).
OF_THE_STORE = frozenset({"F11", "R30", "R32", "R32.revised", "R33", "R33.file", "R34"})
RECORD_CHECKS = frozenset(check.partition(".")[0] for check in CHECKS if check.startswith("R")) - OF_THE_STORE
"""The checks that can refuse a record, by default or by a setting."""


def severity_faults(severities: Mapping[str, object]) -> list[str]:
    """Return a sentence without full stop for each severity that cannot be set."""
    return [fault for check, setting in severities.items() if (fault := _severity_fault(check, setting))]


def _severity_fault(check: str, setting: object) -> str:
    faults = (
        (check not in CHECKS, "is no check"),
        (setting not in get_args(Setting), f"must be one of {', '.join(get_args(Setting))}"),
        (check in FIXED and setting != "file", "always fails the file"),
        (check in IDENTIFYING and setting != "error", "always keeps the record out"),
        (check in OF_THE_STORE and setting != CHECKS[check].severity, "is decided by the store and stays as it is"),
        (check.startswith("R") and setting == "file", "is about one record and cannot fail the whole file"),
        (check.startswith("F") and setting == "error", "is about the whole file and cannot keep one record out"),
    )
    return next((f"{check} {why}" for applies, why in faults if applies), "")


@dataclass(frozen=True, slots=True)
class CheckRules:
    """The programme's limits and severities for one submission.

    Args:
        today: the date in the programme's time zone. Later dates are in the future (checks R04, F12).
        now: the moment in that zone, for the creation time (check F12). None compares the date alone.
        clock_minutes_ahead: how many minutes a sender's clock may be fast (check F12).
        severities: severity by check. ``R17`` covers all its cases, ``R17.prescriber`` one of them. ``off`` drops a check.
        faults_listed: how many faults a report lists. It always has their true number.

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
        if faults := severity_faults(self.severities):
            raise Misconfigured("; ".join(faults))
        if unknown := self.versions - set(VERSIONS):
            raise Misconfigured(f"ASAP versions not known here: {', '.join(sorted(unknown))}")

    def severity(self, check: str) -> Setting:
        """Return the severity of a check or of one of its cases: the setting, else the default."""
        if check in IDENTIFYING:
            return "error"
        setting = self.severities.get(check) or self.severities.get(check.partition(".")[0])
        return setting or CHECKS[check].severity
