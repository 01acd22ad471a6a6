"""Store the fills of an earlier system (rules 49, 130).

Nobody can correct an old fill, so a row is refused only if it cannot be identified or shown, or if it conflicts with an
earlier row of its extract. Its other faults are warnings.
A fill that is imported is never late, opens no error, covers no day of reporting, and sends nothing.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import date, datetime
from functools import partial
from operator import attrgetter
from types import MappingProxyType
from typing import Final

from handlers.context import HandlerContext, PrepareContext
from handlers.dispensing.parsing import Run, collect_patients, collect_runs
from handlers.dispensing.register_checks import (
    EXEMPT,
    LATE,
    PharmacyRegistration,
    RegisterChecks,
    load_checks_and_registrations,
)
from handlers.outcomes import Outcome
from handlers.program.policy import Policy
from handlers.registry import handles
from handlers.switching.key_conflicts import FillRow, KeyConflicts
from handlers.switching.tally import RowRefused, Tally
from messages.asap.blocks import read_pharmacy
from messages.asap.escapes import ESCAPE, Escapes
from messages.asap.frame import Frame
from messages.asap.records import Patient, RecordReader
from messages.asap.severities import CheckRules
from messages.asap.stream import OLD_VERSION
from messages.asap.validation_errors import Finding, Ledger
from messages.asap.values import NUMBER_MAX, Memo, Pharmacy, Record
from messages.files.text import UTF_8
from messages.import_ import FillsContained, ImportFills, RefusedRow, joined_periods
from messages.record_layout import JSON_NAMES
from messages.values.person_names import placeholder_names
from store.contract import as_moment
from store.dispensing import dispensations, other_numbers, registrants, unprojected_patients
from store.dispensing.dispensations import Content, with_marks
from store.dispensing.extracts import IMPORTED, real_time_of, said_at_of
from store.dispensing.registrants import Registrant, registrant_of

_MUST_BE: Mapping[str, str] = MappingProxyType(
    {
        "DSP01": "must be new, revise or void",
        "DSP02": f"must have 1 to {NUMBER_MAX} characters on one line",
        "DSP05": "must be a real day that is not in the future, with a year of four digits, "
        "like 2021-01-31 or in the date_format of --columns",
        "DSP06": "must be a whole number from 0 to 99",
        "DSP09": "must be a number above zero, like 30 or 2.5",
        "DSP13": "must be empty, or a whole number from 0 to 99",
    }
)
"""The fields that identify a record (rule 48), and its status."""
_NOT_PARTIAL: Final = 2
"""DSP13 of a whole fill in ASAP 4.1. Later versions count the partial fills instead."""
_REDEFINED: Final = frozenset({"DSP18", "DSP19"})
"""These fields meant something else in ASAP 4.1."""


@dataclass(frozen=True, slots=True)
class ReadFills:
    """A batch that is read and checked. The ``lines`` of a run are places in the batch."""

    said_at: str
    pharmacies: Sequence[Pharmacy]
    runs: Sequence[Run]
    refused: Sequence[RefusedRow]
    patients: unprojected_patients.Packed = ()


def read_fills(message: ImportFills, now: datetime, policy: Policy) -> ReadFills:
    """Read and check a batch. This needs no store."""
    rules = _rules(now, policy)
    said_at = said_at_of(min(message.extracted_at or now, now))
    reader = _RowReader(message, rules, Ledger(rules))
    runs = collect_runs(reader.records(), received_on=rules.today.isoformat(), created_at=said_at)
    return ReadFills(said_at, reader.pharmacies, runs, reader.refused, collect_patients(runs))


def check_fills(
    message: ImportFills, now: datetime, policy: Policy, ledger_of: Callable[[CheckRules], Ledger]
) -> tuple[Sequence[Record], Sequence[Pharmacy], Sequence[RefusedRow]]:
    """Run the checks of ``read_fills`` alone. The ``line`` of a record is its place in the batch."""
    rules = _rules(now, policy)
    reader = _RowReader(message, rules, ledger_of(rules))
    return list(reader.records()), reader.pharmacies, reader.refused


def _rules(now: datetime, policy: Policy) -> CheckRules:
    return CheckRules(today=policy.local_date(now), ndc_digits=policy.ndc_digits, faults_listed=0)


class _RowReader:
    """Read the rows of a batch with the checks of a file."""

    def __init__(self, message: ImportFills, rules: CheckRules, ledger: Ledger) -> None:
        self._message, self._ledger = message, ledger
        self._is_old = message.version == OLD_VERSION
        frame = Frame(b"", 0, 0, 0, message.separator, message.terminator, UTF_8)
        self._reader = RecordReader(frame, "4.2" if self._is_old else message.version, rules, self._ledger)
        self._escapes = Escapes(message.separator, message.terminator)
        self._starts = [f"{name}{message.separator}" for name in ("PHA", "PAT", "DSP")]
        self.pharmacies: list[Pharmacy] = []
        self._pharmacy_of = Memo(partial(_read_pharmacy, self._reader, self._ledger, self.pharmacies))
        self.refused: list[RefusedRow] = []

    def records(self) -> Iterator[Record]:
        """Yield the records that can be stored, and note the others."""
        for place, text in enumerate(self._message.rows):
            try:
                yield self._record(text, place)
            except RowRefused as refusal:
                self.refused.append(RefusedRow(row=place, field=refusal.field, text=refusal.text))

    def _record(self, text: str, place: int) -> Record:
        hidden = self._escapes.hide(text.encode(), UTF_8).decode() if ESCAPE in text else text
        pieces = hidden.split(self._message.terminator)
        if [piece[:4] for piece in pieces[:3]] != self._starts or "\0" in text:
            raise RowRefused("", "The row must begin with the segments PHA, PAT and DSP, and have no zero byte")
        pre, air, cdi = "", "", []
        for piece in pieces[3:]:
            name = piece[:3]
            if name == "PRE" and not pre:
                pre = piece
            elif name == "AIR" and not air:
                air = piece
            elif name == "CDI":
                cdi.append(piece)
            else:
                raise RowRefused("", "After DSP, a row may have only one PRE, one AIR, and CDI")
        patient = _with_placeholders(self._reader.patient(pieces[1], place))
        record = self._reader.record(
            self._pharmacy_of[pieces[0]], patient, (pieces[2], pre or f"PRE{self._message.separator}", cdi, air), place
        )
        if self._is_old:
            record = _as_of_today(record)
        if not record.is_valid or patient.is_zero:
            _check_usable(record, is_zero=patient.is_zero)
        return record if record.written_on else record._replace(written_on=record.filled_on)


def _read_pharmacy(reader: RecordReader, ledger: Ledger, known: list[Pharmacy], text: str) -> Pharmacy:
    pha = reader.segments["PHA"].read_plain(text)
    known.append(read_pharmacy(pha, reader.checks.pharmacy(pha), len(known), 0, ledger))
    return known[-1]


def _with_placeholders(patient: Patient) -> Patient:
    """Extend check R27 to what databases write for a missing name."""
    fields = placeholder_names(PAT07=patient.fields[7], PAT08=patient.fields[8])
    if not fields:
        return patient
    findings = dict.fromkeys((*patient.findings, *(Finding("R27", field) for field in fields)))
    return patient._replace(findings=tuple(findings))


def _as_of_today(record: Record) -> Record:
    """Return a record of ASAP 4.1 with the meanings of later versions."""
    return record._replace(
        partial_fill=0 if record.partial_fill == _NOT_PARTIAL else record.partial_fill,
        faults=tuple(fault for fault in record.faults if fault.field not in _REDEFINED),
    )


def _check_usable(record: Record, *, is_zero: bool) -> None:
    """Refuse a record that cannot be identified, or that no search for a patient could find."""
    if not 0 < len(record.dispenser) <= NUMBER_MAX:
        raise RowRefused(JSON_NAMES["PHA03"], "a fill needs the pharmacy's DEA number, NPI or NCPDP number")
    for fault in record.faults:
        field = fault.field or ""
        if fault.severity == "error" and field in _MUST_BE and (field != "DSP01" or record.dsp[1].strip()):
            raise RowRefused(JSON_NAMES[field], _MUST_BE[field])
    if is_zero:
        raise RowRefused(JSON_NAMES["PAT07"], "this is a zero report, and no fill")
    if record.status == "void":
        return
    if not record.pat[7].strip():
        raise RowRefused(JSON_NAMES["PAT07"], "is missing")
    if not record.born_on:
        raise RowRefused(
            JSON_NAMES["PAT18"],
            "must be a real day with a year of four digits, like 1980-01-31 or in the date_format of --columns",
        )


def prepare_fills(message: ImportFills, context: PrepareContext) -> ReadFills:
    """Read and check the rows before any lock is taken."""
    return read_fills(message, context.received_at, context.programme.policy)


@handles(ImportFills, bulk=True, prepare=prepare_fills)
async def import_fills(contexts: Sequence[HandlerContext[ImportFills, ReadFills]]) -> list[Outcome]:
    """Store the fills of each batch, and how to reach their pharmacies."""
    return [await _store(context) for context in contexts]


async def _store(context: HandlerContext[ImportFills, ReadFills]) -> Outcome:
    read = context.prepared
    products = {product for run in read.runs for content in run.contents for product in content.products}
    checks, sources = await load_checks_and_registrations(context, read.pharmacies, products)
    named = {run.pharmacy: read.pharmacies[run.pharmacy] for run in read.runs}
    numbers = {place: _numbers_of(pharmacy, sources[place]) for place, pharmacy in named.items()}
    rows: list[FillRow] = []
    for run in read.runs:
        contents = _marked(run, checks, sources[run.pharmacy], context.message.exemptions)
        rows += _build_rows(run, contents, dispenser=numbers[run.pharmacy][0])
    tally = await _store_rows(context, rows)
    await unprojected_patients.add(context.tx, read.patients, seq=context.seq)
    particulars = [_registrant(named[place], numbers[place][0], sources[place]) for place in sorted(named)]
    await registrants.update(context.tx, [(registrant, read.said_at, context.seq) for registrant in particulars])
    tally.contained = _describe_batch(read, rows, numbers)
    refused_positions = {refusal.row for refusal in tally.refused}
    fills = (row.content for row in rows if row.status != "void" and row.position not in refused_positions)
    tally.unknown_drugs = checks.count_unlisted(fills)
    return tally.done(context)


def _build_rows(run: Run, contents: Iterable[Content], *, dispenser: str) -> Iterator[FillRow]:
    """Yield the rows of a run under the number by which their pharmacy's fills are stored."""
    for position, content in zip(run.lines, contents, strict=True):
        renumbered = content if content.dispenser == dispenser else content._replace(dispenser=dispenser)
        yield FillRow(position, run.status, renumbered)


async def _store_rows(context: HandlerContext[ImportFills, ReadFills], rows: Sequence[FillRow]) -> Tally:
    """Store the rows, and count each row of the batch as stored, repeated or refused."""
    tx = context.tx
    contents = await other_numbers.replace_twins(tx, [row.content for row in rows], now=context.now, seq=context.seq)
    remaining_rows = rows
    if len(contents) < len(rows):
        remaining_keys = {content.identity for content in contents}
        remaining_rows = [row for row in rows if row.content.identity in remaining_keys]
    conflicts = KeyConflicts(tx, remaining_rows, context.message.earlier_batches or ())
    stored = await dispensations.store_imported(
        tx, contents, now=context.now, seq=context.seq, may_replace=conflicts.may_replace
    )
    return Tally(
        stored=stored,
        repeated=len(rows) - stored - len(conflicts.refused),
        refused=sorted((*context.prepared.refused, *conflicts.refused), key=attrgetter("row")),
        warnings=conflicts.warnings,
    )


def _describe_batch(read: ReadFills, rows: Sequence[FillRow], numbers: Mapping[int, Sequence[str]]) -> FillsContained:
    """Return the time, days and pharmacies of a batch. ``numbers`` has all numbers of each pharmacy, by its position."""
    days = map(date.fromisoformat, {row.content.filled_on for row in rows})
    all_numbers: set[str] = set()
    stored_under = {}
    for place, pharmacy_numbers in numbers.items():
        all_numbers.update(pharmacy_numbers)
        number_in_rows = read.pharmacies[place].dispenser
        if number_in_rows != pharmacy_numbers[0]:
            stored_under[number_in_rows] = pharmacy_numbers[0]
    return FillsContained(
        extracted_at=as_moment(real_time_of(read.said_at)),
        periods=joined_periods((day, day) for day in days),
        dispensers=tuple(sorted(all_numbers)),
        stored_under=stored_under,
    )


def _numbers_of(pharmacy: Pharmacy, source: PharmacyRegistration) -> tuple[str, ...]:
    """Return all numbers of a pharmacy, first the one under which its fills are stored. The register decides, if it can."""
    registered = source.known.numbers if source.known else ()
    return registered if pharmacy.dispenser in registered else (pharmacy.dispenser,)


def _registrant(pharmacy: Pharmacy, number: str, source: PharmacyRegistration) -> Registrant:
    registrant = registrant_of(pharmacy.fields)
    if source.known is None or number == pharmacy.dispenser:
        return registrant
    return registrant._replace(number=number, dea=source.known.dea, npi=source.known.npi)


def _marked(
    run: Run, checks: RegisterChecks, source: PharmacyRegistration, exemptions: Sequence[str | None]
) -> Iterator[Content]:
    """Yield the contents with the marks and warnings of daily work, except those of a late report (check R31)."""
    for content, place, detail in zip(run.contents, run.lines, run.details, strict=True):
        if run.status == "void":
            yield content._replace(state="voided", marks=IMPORTED)
            continue
        mark, findings = checks.record(content, detail, source, is_new=False)  # only new records get check R31
        if exemptions and (exemption := exemptions[place]):
            mark = EXEMPT + exemption
        warnings = content.warnings
        if findings:
            warnings = " ".join((warnings, *(one.check.partition(".")[0] for one in findings))).strip()
        yield with_marks(content, f"{IMPORTED} {mark}" if mark and mark != LATE else IMPORTED, warnings)
