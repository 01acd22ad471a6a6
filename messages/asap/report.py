"""Build the report on one file, in the stable shape for senders (rule 47)."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from types import MappingProxyType
from typing import Literal, cast

from pydantic import JsonValue

from messages.answer import Status, status_of
from messages.asap.validation_errors import Fault

Form = Literal["records", "zero_report", "test", "void", "failed"]
"""The form of a file: records, only zero reports, a test, a void of a whole transaction, or failed as a whole."""

Verdict = Literal["accepted", "partly_accepted", "refused", "failed", "zero_report", "test", "void"]


@dataclass(frozen=True, slots=True)
class PharmacyCounts:
    """The numbers of records of one PHA block. ``valid`` includes the records with warnings."""

    dea: str
    ncpdp: str
    npi: str
    total: int
    valid: int
    with_warnings: int
    with_errors: int

    def as_json(self) -> dict[str, str | int]:
        """Return the counts in the stable shape of reports."""
        return {name: getattr(self, name) for name in self.__slots__}


@dataclass(frozen=True, slots=True)
class FileReport:
    """The report on one file. If there are many faults, it lists only some of them. ``faults_total`` counts all."""

    version: str | None
    transaction: str | None
    form: Form
    pharmacies: tuple[PharmacyCounts, ...]
    faults: tuple[Fault, ...]
    faults_total: int
    zero_reports: int = 0
    zero_reports_in_error: int = 0
    voids: int = 0
    """The number of records that a void of a whole transaction withdrew, plus the errors that kept others."""
    voids_in_error: int = 0
    """The number of voids that withdrew nothing, if the programme counts them as errors (check R29)."""

    @property
    def status(self) -> Status:
        """Return the outcome of the file. Every channel shows this value."""
        if self.form == "failed":
            return "refused"
        return status_of(
            self._records + self.zero_reports + self.voids, self._records_in_error + self.zero_reports_in_error
        )

    @property
    def verdict(self) -> Verdict:
        """Return the status, or the form if the file has no records."""
        if self.form == "records" or (self.form == "zero_report" and self.status == "refused"):
            return cast("Verdict", self.status)
        return self.form

    @property
    def code(self) -> str | None:
        """Return a code for programs if not all of the file took effect."""
        if self.form in ("failed", "test"):
            return "file_failed" if self.form == "failed" else "test_file"
        codes = {"partly_accepted": "partly_stored", "refused": "nothing_stored"}
        return "zero_report_refused" if self.verdict == "refused" and not self._records else codes.get(self.status)

    @property
    def text(self) -> str:
        """Return the outcome for people, with what to do."""
        if self.form == "failed" and any(fault.check == "F11" for fault in self.faults):
            return "The transaction number was used before. Nothing of it is stored: send it again under a new number."
        if self.form == "failed":
            return "The file failed as a whole. Nothing of it is stored: correct it and send all of it again."
        if self.form == "test":
            return "This is a test file. It was checked, and nothing of it is stored."
        if self.form == "void":
            return _OF_VOID[self.status]
        sentences = (
            _sentence(_RECORD, self._records, self._records_in_error),
            _sentence(_ZERO_REPORT, self.zero_reports, self.zero_reports_in_error),
        )
        return " ".join(filter(None, sentences))

    @property
    def _records(self) -> int:
        return sum(one.total for one in self.pharmacies)

    @property
    def _records_in_error(self) -> int:
        return sum(one.with_errors for one in self.pharmacies) + self.voids_in_error

    def as_json(self) -> dict[str, JsonValue]:
        """Return the report in its stable shape."""
        return {
            "version": self.version,
            "transaction": self.transaction,
            "status": self.status,
            "code": self.code,
            "text": self.text,
            "verdict": self.verdict,
            "pharmacies": [dict(counts.as_json()) for counts in self.pharmacies],
            "zero_reports": self.zero_reports,
            "zero_reports_in_error": self.zero_reports_in_error,
            "faults": [dict(fault.as_json()) for fault in self.faults],
            "faults_total": self.faults_total,
        }


_OF_VOID: Mapping[Status, str] = MappingProxyType(
    {
        "accepted": "The void is accepted.",
        "partly_accepted": "Not all of the transaction is withdrawn: the faults say why.",
        "refused": "Nothing is withdrawn: the faults say why.",
    }
)


_RECORD = ("record", "is accepted", "are accepted", "is not accepted", "are not accepted")
_ZERO_REPORT = ("zero report", "counts", "count", "does not count", "do not count")


def _sentence(words: tuple[str, str, str, str, str], total: int, in_error: int) -> str:
    """Return a sentence with the number of good or bad parts, or an empty text if there are none."""
    noun, is_good, are_good, is_bad, are_bad = words
    if not total:
        return ""
    if not in_error:
        return f"The {noun} {is_good}." if total == 1 else f"All {total} {noun}s {are_good}."
    named = f"The {noun}" if total == 1 else f"{in_error} of {total} {noun}s"
    if in_error == 1:
        return f"{named} {is_bad}: correct it and send it again."
    return f"{named} {are_bad}: correct them and send them again."
