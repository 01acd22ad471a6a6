"""Import the fills of a state's previous system (rules 49 and 130).

They come from an extract, a file that is sent in batches. Each row of a batch is written in ASAP, the format in which
pharmacies report.

Nobody can correct an old fill, so a row is rejected only if it cannot be identified or shown, or if it conflicts with an
earlier row of its extract. All other problems are warnings. An imported fill is never late, opens no error, does not count
as the pharmacy's report for a day, and causes no notification.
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
from handlers.dispensing.checks.parsing import Run, collect_patients, collect_runs
from handlers.dispensing.checks.register_checks import (
    EXEMPT,
    LATE,
    PharmacyRegistration,
    RegisterChecks,
    load_checks_and_registrations,
)
from handlers.dispensing.registry.treatment_programs import protect_records
from handlers.outcomes import Outcome
from handlers.program.policy import Policy
from handlers.registry import handles
from handlers.switching._former_numbers import keep_former_numbers
from handlers.switching.key_conflicts import FillRow, KeyConflicts
from handlers.switching.tally import RowRefused, Tally
from messages.asap.blocks import read_pharmacy
from messages.asap.escapes import ESCAPE, Escapes
from messages.asap.frame import Frame
from messages.asap.records import Patient, RecordReader
from messages.asap.severities import CheckRules
from messages.asap.stream import OLD_VERSION
from messages.asap.validation_errors import ErrorCollector, Finding
from messages.asap.values import IDENTIFIER_CHARS_MAX, Memo, Pharmacy, Record
from messages.files.text import UTF_8
from messages.import_ import FillsContained, ImportFills, RefusedRow, joined_periods
from messages.record_layout import JSON_NAMES
from messages.values.person_names import placeholder_names
from store.contract import format_db_timestamp, parse_timestamp
from store.dispensing import dispensations, other_numbers, pharmacy_numbers, registrants, unprojected_patients
from store.dispensing.dispensations import Content, copy_with_flags
from store.dispensing.extracts import IMPORTED, backdate_extract_time, restore_real_time
from store.dispensing.pharmacy_numbers import PharmacyMatch
from store.dispensing.registrants import Registrant, read_registrant
from store.fill_rows import FillKey
from store.switching import archived_batches
from store.switching.archived_batches import ArchivedBatch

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
_FIRST_NAME: Final = 8  # PAT08
_STATUS: Final = 1  # DSP01


@dataclass(frozen=True, slots=True)
class ParsedFills:
    """A batch that has been parsed and checked, but not stored yet."""

    said_at: str
    """The extract's time, in the form that sorts before everything that pharmacies send."""
    pharmacies: Sequence[Pharmacy]
    runs: Sequence[Run]
    """The valid records, in groups of one pharmacy and status. The ``lines`` of a run are positions in the batch."""
    refused: Sequence[RefusedRow]
    """The rejected rows."""
    patients: unprojected_patients.PackedRows = ()
    """The batch's patients by the sound of their names, so that searches find them at once."""


def read_fills(message: ImportFills, now: datetime, policy: Policy) -> ParsedFills:
    """Parse and check a batch. This does not need the database."""
    rules = _build_check_rules(now, policy)
    said_at = backdate_extract_time(min(message.extracted_at or now, now))
    reader = _RowReader(message, rules, ErrorCollector(rules))
    runs = collect_runs(reader.records(), received_on=rules.today.isoformat(), created_at=said_at)
    return ParsedFills(said_at, reader.pharmacies, runs, reader.refused, collect_patients(runs))


def check_fill_batch(
    message: ImportFills, now: datetime, policy: Policy, create_ledger: Callable[[CheckRules], ErrorCollector]
) -> tuple[Sequence[Record], Sequence[Pharmacy], Sequence[RefusedRow]]:
    """Check a batch without preparing it for storage, and return its records, its pharmacies and its rejected rows.

    ``create_ledger`` creates the object that collects the validation errors. The ``line`` of a record is its position in the
    batch.
    """
    rules = _build_check_rules(now, policy)
    reader = _RowReader(message, rules, create_ledger(rules))
    return list(reader.records()), reader.pharmacies, reader.refused


def _build_check_rules(now: datetime, policy: Policy) -> CheckRules:
    # An import has no file status report, so no errors are collected for one. Each record keeps its own.
    return CheckRules(today=policy.local_date(now), ndc_digits=policy.ndc_digits, faults_listed=0)


class _RowReader:
    """Parses the rows of a batch, with the same checks as for a pharmacy's file."""

    def __init__(self, message: ImportFills, rules: CheckRules, ledger: ErrorCollector) -> None:
        self._message = message
        self._ledger = ledger  # It collects the validation errors.
        self._is_old_version = message.version == OLD_VERSION
        # A frame describes a file. There is none here, so only the delimiters and the encoding matter.
        frame = Frame(
            body=b"",
            start=0,
            tail_at=0,
            end=0,
            separator=message.separator,
            terminator=message.terminator,
            encoding=UTF_8,
        )
        # Rows of the old version, ASAP 4.1, are parsed as 4.2, and ``_convert_from_old_version`` then corrects their meaning.
        self._reader = RecordReader(frame, "4.2" if self._is_old_version else message.version, rules, self._ledger)
        self._escapes = Escapes(message.separator, message.terminator)
        self._required_prefixes = [f"{name}{message.separator}" for name in ("PHA", "PAT", "DSP")]
        self.pharmacies: list[Pharmacy] = []
        self._pharmacy_by_segment = Memo(partial(_read_pharmacy, self._reader, self._ledger, self.pharmacies))
        self.refused: list[RefusedRow] = []

    def records(self) -> Iterator[Record]:
        """Yield the records that can be stored, and collect the other rows in ``refused``."""
        for position, text in enumerate(self._message.rows):
            try:
                yield self._read_row(text, position)
            except RowRefused as refusal:
                self.refused.append(RefusedRow(row=position, field=refusal.field, text=refusal.text))

    def _read_row(self, text: str, position: int) -> Record:
        """Parse one row, or raise ``RowRefused``. This runs for every imported fill, so it stays in one function."""
        # Escaped delimiters are replaced by other characters first, so that the split ignores them.
        masked_text = self._escapes.hide(text.encode(), UTF_8).decode() if ESCAPE in text else text
        segments = masked_text.split(self._message.terminator)
        # A segment begins with its three-letter name and the separator.
        if [segment[:4] for segment in segments[:3]] != self._required_prefixes or "\0" in text:
            raise RowRefused(
                "", "The row must begin with the PHA, PAT and DSP segments, and must not contain a null byte"
            )
        pha, pat, dsp, *optional_segments = segments
        pre = ""
        air = ""
        cdi = []
        for segment in optional_segments:
            name = segment[:3]
            if name == "PRE" and not pre:
                pre = segment
            elif name == "AIR" and not air:
                air = segment
            elif name == "CDI":
                cdi.append(segment)
            else:
                raise RowRefused(
                    "", "After DSP, a row can have only one PRE segment, one AIR segment, and CDI segments"
                )
        pre = pre or f"PRE{self._message.separator}"  # A missing prescriber is read as an empty segment.

        patient = _flag_placeholder_names(self._reader.patient(pat, position))
        # The reader validates the segments, and puts any errors into the record instead of raising them.
        record = self._reader.record(self._pharmacy_by_segment[pha], patient, (dsp, pre, cdi, air), position)
        if self._is_old_version:
            record = _convert_from_old_version(record)
        # ``is_zero`` means a zero report, by which a pharmacy says that it dispensed nothing.
        if not record.is_valid or patient.is_zero:
            _check_usable(record, is_zero=patient.is_zero)
        # The date filled stands in for a missing date written. Rejecting the fill would be worse: a patient report would
        # then lack an opioid, and not only a date.
        return record if record.written_on else record._replace(written_on=record.filled_on)


def _read_pharmacy(reader: RecordReader, ledger: ErrorCollector, pharmacies: list[Pharmacy], text: str) -> Pharmacy:
    """Parse and check a PHA segment, and append the pharmacy to the list."""
    fields = reader.segments["PHA"].read_normalized(text)
    findings = reader.checks.pharmacy(fields)
    index = len(pharmacies)
    pharmacy = read_pharmacy(fields, findings, index, 0, ledger)  # The segment has no line of its own.
    pharmacies.append(pharmacy)
    return pharmacy


def _flag_placeholder_names(patient: Patient) -> Patient:
    """Add a finding of check R27 if a name is a placeholder that databases write for a missing value, such as NULL."""
    fields = placeholder_names(PAT07=patient.fields[_LAST_NAME], PAT08=patient.fields[_FIRST_NAME])
    if not fields:
        return patient
    findings = dict.fromkeys((*patient.findings, *(Finding("R27", field) for field in fields)))
    return patient._replace(findings=tuple(findings))


def _convert_from_old_version(record: Record) -> Record:
    """Return a record of ASAP 4.1 with the meanings of later versions."""
    return record._replace(
        partial_fill=0 if record.partial_fill == _OLD_COMPLETE_FILL else record.partial_fill,
        faults=tuple(fault for fault in record.faults if fault.field not in _REDEFINED_FIELDS),
    )


def _check_usable(record: Record, *, is_zero: bool) -> None:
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
    if is_zero:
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


def prepare_fills(message: ImportFills, context: PrepareContext) -> ParsedFills:
    """Read and check the rows before any lock is taken."""
    return read_fills(message, context.received_at, context.programme.policy)


@handles(ImportFills, bulk=True, prepare=prepare_fills)
async def import_fills(contexts: Sequence[HandlerContext[ImportFills, ParsedFills]]) -> list[Outcome]:
    """Store the fills of each batch, and how to reach their pharmacies."""
    return [await _store_batch(context) for context in contexts]


async def _store_batch(context: HandlerContext[ImportFills, ParsedFills]) -> Outcome:
    """Store the fills, the patients and the pharmacies' contact details of one batch, and return the counts."""
    batch = context.prepared
    products = {product for run in batch.runs for content in run.contents for product in content.products}
    # ``registrations`` says what the register of dispensers knows about each pharmacy. ``run.pharmacy`` is an index into both.
    checks, registrations = await load_checks_and_registrations(context, batch.pharmacies, products)
    pharmacies = {run.pharmacy: batch.pharmacies[run.pharmacy] for run in batch.runs}
    matches = await pharmacy_numbers.find_pharmacies(
        context.tx, {pharmacy.dispenser for pharmacy in pharmacies.values()}
    )
    numbers = {
        index: _list_pharmacy_numbers(pharmacy.dispenser, matches.get(pharmacy.dispenser))
        for index, pharmacy in pharmacies.items()
    }
    rows_as_sent: list[FillRow] = []
    for run in batch.runs:
        contents = _flag_contents(run, checks, registrations[run.pharmacy], context.message.exemptions)
        rows_as_sent += _build_rows(run, contents, dispenser=numbers[run.pharmacy][0])
    entries = {number: match.dispenser for match in matches.values() for number in match.dispenser.numbers}
    rows = await keep_former_numbers(context.tx, rows_as_sent, entries)
    applicable_rows = await _drop_overtaken_rows(context, await _drop_superseded_rows(context, rows))
    tally = await _store_rows(context, applicable_rows)
    tally.superseded = len(rows) - len(applicable_rows)
    tally.repeated += tally.superseded
    await protect_records(context.tx, _group_by_source(batch.runs, rows, registrations))
    if tally.stored:  # Searches can then find the patients before the background projection has indexed their records.
        await unprojected_patients.add(context.tx, batch.patients, seq=context.seq)

    contact_details = [
        _build_registrant(pharmacies[index], numbers[index][0], registrations[index]) for index in sorted(pharmacies)
    ]
    await registrants.update_registrants(
        context.tx, [(registrant, batch.said_at, context.seq) for registrant in contact_details]
    )

    tally.contained = _describe_batch(batch, rows, numbers)
    refused_positions = {refusal.row for refusal in tally.refused}
    accepted_fills = (row.content for row in rows if row.status != "void" and row.position not in refused_positions)
    tally.unknown_drugs = checks.count_unlisted(accepted_fills)
    return tally.done(context)


def _build_rows(run: Run, contents: Iterable[Content], *, dispenser: str) -> Iterator[FillRow]:
    """Yield the rows of a run under the number by which their pharmacy's fills are stored."""
    for position, content in zip(run.lines, contents, strict=True):
        renumbered = content if content.dispenser == dispenser else content._replace(dispenser=dispenser)
        yield FillRow(position, run.status, renumbered)


def _group_by_source(
    runs: Sequence[Run], rows: Sequence[FillRow], registrations: Sequence[PharmacyRegistration]
) -> Iterator[tuple[PharmacyRegistration, Sequence[Content]]]:
    """Yield each run's pharmacy with its records as they are stored."""
    contents = {row.position: row.content for row in rows}
    for run in runs:
        yield registrations[run.pharmacy], [contents[position] for position in run.lines]


async def _drop_overtaken_rows(
    context: HandlerContext[ImportFills, ParsedFills], rows: Sequence[FillRow]
) -> Sequence[FillRow]:
    """Return the rows of an archived file, except those whose fill a later file of the same extract has (rule 49)."""
    created_at = context.message.created_at
    if created_at is None:
        return rows
    batch = ArchivedBatch(context.seq, context.prepared.said_at, format_db_timestamp(created_at))
    await archived_batches.insert(context.tx, batch)
    if not await archived_batches.is_overtaken(context.tx, batch):
        return rows
    last_versions = await dispensations.lock_last_versions(context.tx, {row.content.identity for row in rows})
    later_seqs = await archived_batches.select_later(
        context.tx, batch, {last.said.seq for last in last_versions.values()}
    )
    overtaken_keys = {key for key, last in last_versions.items() if last.said.seq in later_seqs}
    return [row for row in rows if row.content.identity not in overtaken_keys]


async def _drop_superseded_rows(
    context: HandlerContext[ImportFills, ParsedFills], rows: Sequence[FillRow]
) -> Sequence[FillRow]:
    """Return the rows of a repeated batch, except those whose fill was voided since, or has a later version."""
    repeated_from_seq = context.message.keeps_voids_before_seq
    if repeated_from_seq is None:
        return rows
    last_versions = await dispensations.lock_last_versions(context.tx, {row.content.identity for row in rows})

    def is_superseded(row: FillRow) -> bool:
        last = last_versions.get(FillKey._make(row.content.identity))
        if last is None:
            return False
        undoes_void = row.status != "void" and not last.is_active and last.said.seq < repeated_from_seq
        return undoes_void or last.said.at > row.content.said_at

    return [row for row in rows if not is_superseded(row)]


async def _store_rows(context: HandlerContext[ImportFills, ParsedFills], rows: Sequence[FillRow]) -> Tally:
    """Store the rows, and count each row of the batch as stored, repeated or refused."""
    tx = context.tx
    # This drops the rows that have a newer twin.
    contents = await other_numbers.replace_twins(tx, [row.content for row in rows], now=context.now, seq=context.seq)
    remaining_rows = rows
    if len(contents) < len(rows):
        remaining_keys = {content.identity for content in contents}
        remaining_rows = [row for row in rows if row.content.identity in remaining_keys]
    conflicts = KeyConflicts(tx, remaining_rows, context.message.earlier_batches or ())
    stored = await dispensations.store_imported(
        tx,
        contents,
        now=context.now,
        seq=context.seq,
        may_replace=conflicts.may_replace,
        is_archived=context.message.created_at is not None,
    )
    return Tally(
        stored=stored,
        repeated=len(rows) - stored - len(conflicts.refused),
        refused=sorted((*context.prepared.refused, *conflicts.refused), key=attrgetter("row")),
        warnings=conflicts.warnings,
    )


def _describe_batch(
    batch: ParsedFills, rows: Sequence[FillRow], numbers: Mapping[int, Sequence[str]]
) -> FillsContained:
    """Return the time, days and pharmacies of a batch. ``numbers`` has all numbers of each pharmacy, by its position."""
    days = map(date.fromisoformat, {row.content.filled_on for row in rows})
    all_numbers: set[str] = set()
    stored_under = {}
    for index, own_numbers in numbers.items():
        all_numbers.update(own_numbers)
        number_in_rows = batch.pharmacies[index].dispenser
        if number_in_rows != own_numbers[0]:
            stored_under[number_in_rows] = own_numbers[0]
    return FillsContained(
        extracted_at=parse_timestamp(restore_real_time(batch.said_at)),
        periods=joined_periods((day, day) for day in days),
        dispensers=tuple(sorted(all_numbers)),
        stored_under=stored_under,
    )


def _list_pharmacy_numbers(number: str, match: PharmacyMatch | None) -> tuple[str, ...]:
    """Return all numbers of a row's pharmacy, first the one under which its new fills are stored."""
    if match is None or match.kind == "unregistered":
        return (number,)
    numbers = match.dispenser.numbers
    return numbers if match.kind == "current" else (number, *numbers)


def _build_registrant(pharmacy: Pharmacy, number: str, registration: PharmacyRegistration) -> Registrant:
    """Return a pharmacy's contact details, under the number by which its fills are stored."""
    registrant = read_registrant(pharmacy.fields)
    if registration.known is None or number == pharmacy.dispenser:
        return registrant
    return registrant._replace(number=number, dea=registration.known.dea, npi=registration.known.npi)


def _flag_contents(
    run: Run, checks: RegisterChecks, registration: PharmacyRegistration, exemptions: Sequence[str | None]
) -> Iterator[Content]:
    """Yield the records of a run with the flags and warnings of a pharmacy's own, except "late" and checks R31 and R35.

    ``exemptions`` has the reason why each row of the batch is exempt from reporting, if the extract says so.
    """
    for content, position, detail in zip(run.contents, run.lines, run.details, strict=True):
        if run.status == "void":
            yield content._replace(state="voided", marks=IMPORTED)
            continue
        flag, findings = checks.record(content, detail, registration, is_new=False, is_imported=True)
        if exemptions and (exemption := exemptions[position]):
            flag = EXEMPT + exemption
        warnings = content.warnings
        if findings:
            # The part of a check's ID after a dot names a variant, and is not stored.
            check_ids = (finding.check.partition(".")[0] for finding in findings)
            warnings = " ".join((warnings, *check_ids)).strip()
        flags = f"{IMPORTED} {flag}" if flag and flag != LATE else IMPORTED
        yield copy_with_flags(content, flags, warnings)
