"""Parse the rows of imported fills. Each row is one record in ASAP, the format in which pharmacies report.

A row has the segments PHA (pharmacy), PAT (patient) and DSP (dispensation), and may add PRE (prescriber), AIR (additional
information) and CDI (the ingredients of a compound). Nobody can correct an old fill, so a row is rejected only if it cannot be
identified or shown.
"""

from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from types import MappingProxyType
from typing import Final

from handlers.data_import.tally import RowRefused
from messages.asap.blocks import read_pharmacy
from messages.asap.escapes import ESCAPE, Escapes
from messages.asap.frame import Frame
from messages.asap.records import RecordReader
from messages.asap.severities import CheckRules
from messages.asap.stream import OLD_VERSION
from messages.asap.validation_errors import ErrorCollector
from messages.asap.values import IDENTIFIER_CHARS_MAX, Memo, Pharmacy, Record
from messages.import_ import ImportFills, RefusedRow
from messages.record_layout import JSON_NAMES

_REQUIRED_FIELD_RULES: Mapping[str, str] = MappingProxyType(
    {
        "DSP01": "must be new, revise or void",
        "DSP02": f"must have 1 to {IDENTIFIER_CHARS_MAX} characters on one line",
        "DSP05": (
            "must be a valid date that is not in the future, with a four-digit year, like "
            "2021-01-31 or in the date_format of --columns"
        ),
        "DSP06": "must be a whole number from 0 to 99",
        "DSP09": "must be a number greater than zero, like 30 or 2.5",
        "DSP13": "must be empty, or a whole number from 0 to 99",
    }
)
"""What the status and the fields of a record's key (rule 48) must look like. A row with an error in one is rejected."""
_OLD_COMPLETE_FILL: Final = 2
"""The partial fill indicator (DSP13) of a complete fill in ASAP 4.1. Later versions count the partial fills instead."""
_REDEFINED_FIELDS: Final = frozenset({"DSP18", "DSP19"})
"""These fields meant something else in ASAP 4.1."""
_LAST_NAME: Final = 7  # PAT07
_STATUS: Final = 1  # DSP01


class RowReader:
    """Parses the rows of a batch, with the same checks as for a pharmacy's file."""

    def __init__(self, message: ImportFills, rules: CheckRules, errors: ErrorCollector) -> None:
        self._message = message
        self._errors = errors
        self._today = rules.today.isoformat()
        self._is_old_version = message.version == OLD_VERSION
        # A frame describes a file. There is none here, so only the delimiters matter.
        frame = Frame(
            body=b"",
            start=0,
            tail_at=0,
            end=0,
            separator=message.separator,
            terminator=message.terminator,
        )
        # Rows of the old version, ASAP 4.1, are parsed as 4.2, and ``_convert_from_old_version`` then corrects their meaning.
        self._reader = RecordReader(frame, "4.2" if self._is_old_version else message.version, rules, self._errors)
        self._escapes = Escapes(message.separator, message.terminator)
        self._required_prefixes = [f"{name}{message.separator}" for name in ("PHA", "PAT", "DSP")]
        self.pharmacies: list[Pharmacy] = []
        self._pharmacy_by_segment = Memo(partial(_read_pharmacy, self._reader, self._errors, self.pharmacies))
        self.refused: list[RefusedRow] = []

    def records(self) -> Iterator[Record]:
        """Yield the records that can be stored, and collect the other rows in ``refused``."""
        for position, text in enumerate(self._message.rows):
            try:
                yield self._read_row(text, position)
            except RowRefused as refusal:
                self.refused.append(RefusedRow(row=position, field=refusal.field, text=refusal.text))

    def _read_row(self, text: str, position: int) -> Record:
        """Parse one row, or raise ``RowRefused``."""
        # Escaped delimiters are replaced by other characters first, so that the split ignores them.
        masked_text = self._escapes.hide(text.encode()).decode() if ESCAPE in text else text
        segments = masked_text.split(self._message.terminator)
        # A segment begins with its three-letter name and the separator.
        if [segment[:4] for segment in segments[:3]] != self._required_prefixes or "\0" in text:
            raise RowRefused(
                "", "The row must begin with the PHA, PAT and DSP segments, and must not contain a null byte"
            )
        pha, pat, dsp, *optional_segments = segments
        pre, cdi, air = _sort_optional_segments(optional_segments)
        pre = pre or f"PRE{self._message.separator}"  # A missing prescriber is read as an empty segment.

        patient = self._reader.patient(pat, position)
        # The reader validates the segments, and puts any errors into the record instead of raising them.
        record = self._reader.record(self._pharmacy_by_segment[pha], patient, (dsp, pre, cdi, air), position)
        if self._is_old_version:
            record = _convert_from_old_version(record)
        if not record.is_valid or patient.is_zero:
            _check_usable(record, today=self._today, is_zero_report=patient.is_zero)
        # The date filled stands in for a missing date written. Rejecting the fill would be worse: a patient report would
        # then lack an opioid, and not only a date.
        return record if record.written_on else record._replace(written_on=record.filled_on)


def _sort_optional_segments(segments: Sequence[str]) -> tuple[str, list[str], str]:
    """Return the PRE segment, the CDI segments and the AIR segment. A missing one is empty."""
    pre = ""
    air = ""
    cdi = []
    for segment in segments:
        name = segment[:3]
        if name == "PRE" and not pre:
            pre = segment
        elif name == "AIR" and not air:
            air = segment
        elif name == "CDI":
            cdi.append(segment)
        else:
            raise RowRefused("", "After DSP, a row can have only one PRE segment, one AIR segment, and CDI segments")
    return pre, cdi, air


def _read_pharmacy(reader: RecordReader, errors: ErrorCollector, pharmacies: list[Pharmacy], text: str) -> Pharmacy:
    """Parse and check a PHA segment, and append the pharmacy to the list."""
    fields = reader.segments["PHA"].read_normalized(text)
    findings = reader.checks.pharmacy(fields)
    index = len(pharmacies)
    pharmacy = read_pharmacy(fields, findings, index, 0, errors)  # The segment has no line of its own.
    pharmacies.append(pharmacy)
    return pharmacy


def _convert_from_old_version(record: Record) -> Record:
    """Return a record of ASAP 4.1 with the meanings of later versions."""
    return record._replace(
        partial_fill=0 if record.partial_fill == _OLD_COMPLETE_FILL else record.partial_fill,
        faults=tuple(fault for fault in record.faults if fault.field not in _REDEFINED_FIELDS),
    )


def _check_usable(record: Record, *, today: str, is_zero_report: bool) -> None:
    """Reject a record that cannot be identified, or that no search for a patient could find."""
    if not 0 < len(record.dispenser) <= IDENTIFIER_CHARS_MAX:
        raise RowRefused(
            JSON_NAMES["PHA03"], "a dispensation record requires the pharmacy's DEA number, NPI or NCPDP number"
        )
    for fault in record.faults:
        field = fault.field or ""
        if fault.severity != "error" or field not in _REQUIRED_FIELD_RULES:
            continue
        is_empty_status = field == "DSP01" and not record.dsp[_STATUS].strip()  # An import may leave the status out.
        if not is_empty_status:
            raise RowRefused(JSON_NAMES[field], _REQUIRED_FIELD_RULES[field])
    if is_zero_report:
        raise RowRefused(JSON_NAMES["PAT07"], "this is a zero report, not a dispensation record")
    if record.status == "void":
        return
    if not record.pat[_LAST_NAME].strip():
        raise RowRefused(JSON_NAMES["PAT07"], "is missing")
    if not record.born_on:
        raise RowRefused(
            JSON_NAMES["PAT18"],
            "must be a valid date with a four-digit year, like 1980-01-31 or in the date_format of --columns",
        )
    if record.born_on > today:
        raise RowRefused(JSON_NAMES["PAT18"], "is in the future. A spreadsheet may have chosen the wrong century")
