"""Import the fills of a state's previous system (rules 49 and 130).

They come from an extract, a file that is sent in batches. Each row of a batch is written in ASAP, the format in which
pharmacies report.

Nobody can correct an old fill, so a row is rejected only if it cannot be identified or shown, or if it conflicts with an
earlier row of its extract. All other problems are warnings. An imported fill is never late, opens no error, does not count
as the pharmacy's report for a day, and causes no notification.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import date, datetime
from operator import attrgetter
from typing import NamedTuple

from handlers.context import HandlerContext, PrepareContext
from handlers.data_import._fill_rows import RowReader
from handlers.data_import._former_numbers import keep_former_numbers
from handlers.data_import.key_conflicts import FillRow, KeyConflicts
from handlers.data_import.tally import Tally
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
from messages.asap.severities import CheckRules
from messages.asap.validation_errors import ErrorCollector
from messages.asap.values import Pharmacy, Record
from messages.import_ import FillsContained, ImportFills, RefusedRow, joined_periods
from messages.values.identifiers import is_digits
from store.contract import format_db_timestamp, parse_timestamp
from store.data_import import archived_batches, snapshots
from store.data_import.archived_batches import ArchivedBatch
from store.dispensing import dispensations, other_numbers, pharmacy_numbers, registrants, unprojected_patients
from store.dispensing.dispensations import Content, copy_with_flags
from store.dispensing.extracts import IMPORTED, backdate_extract_time, restore_real_time
from store.dispensing.pharmacy_numbers import PharmacyMatch
from store.dispensing.registrants import Registrant, read_registrant
from store.fill_rows import FillKey


@dataclass(frozen=True, slots=True)
class ParsedFills:
    """A batch that has been parsed and checked, but not stored yet."""

    reported_at: str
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
    reported_at = backdate_extract_time(min(message.extracted_at or now, now))
    reader = RowReader(message, rules, ErrorCollector(rules))
    runs = collect_runs(reader.records(), received_on=rules.today.isoformat(), created_at=reported_at)
    return ParsedFills(reported_at, reader.pharmacies, runs, reader.refused, collect_patients(runs))


def check_fill_batch(
    message: ImportFills, now: datetime, policy: Policy, create_ledger: Callable[[CheckRules], ErrorCollector]
) -> tuple[Sequence[Record], Sequence[Pharmacy], Sequence[RefusedRow]]:
    """Check a batch without preparing it for storage, and return its records, its pharmacies and its rejected rows.

    ``create_ledger`` creates the object that collects the validation errors. The ``line`` of a record is its position in the
    batch.
    """
    rules = _build_check_rules(now, policy)
    reader = RowReader(message, rules, create_ledger(rules))
    return list(reader.records()), reader.pharmacies, reader.refused


def _build_check_rules(now: datetime, policy: Policy) -> CheckRules:
    # An import has no file status report, so no errors are collected for one. Each record keeps its own.
    return CheckRules(today=policy.local_date(now), ndc_digits=policy.ndc_digits, faults_listed=0)


def prepare_fills(message: ImportFills, context: PrepareContext) -> ParsedFills:
    """Read and check the rows before any lock is taken."""
    return read_fills(message, context.received_at, context.programme.policy)


@handles(ImportFills, bulk=True, prepare=prepare_fills)
async def import_fills(contexts: Sequence[HandlerContext[ImportFills, ParsedFills]]) -> list[Outcome]:
    """Store the fills of each batch, and how to reach their pharmacies."""
    return [await _store_batch(context) for context in contexts]


class _Source(NamedTuple):
    """A pharmacy of the batch, and what the register of dispensers knows about it."""

    pharmacy: Pharmacy
    registration: PharmacyRegistration
    numbers: tuple[str, ...]
    """All of its numbers, first the one under which its new fills are stored."""

    @property
    def stored_under(self) -> str:
        return self.numbers[0]


async def _store_batch(context: HandlerContext[ImportFills, ParsedFills]) -> Outcome:
    """Store the fills, the patients and the pharmacies' contact details of one batch, and return the counts."""
    batch = context.prepared
    products = {product for run in batch.runs for content in run.contents for product in content.products}
    checks, registrations = await load_checks_and_registrations(context, batch.pharmacies, products)
    numbers_in_rows = {batch.pharmacies[run.pharmacy].dispenser for run in batch.runs}
    matches = await pharmacy_numbers.find_pharmacies(context.tx, numbers_in_rows)
    sources = _build_sources(batch, registrations, matches)
    rows, unplaced = await _collect_rows(context, checks, sources, matches)

    applicable_rows = await _drop_overtaken_rows(context, await _drop_superseded_rows(context, rows))
    tally = await _store_rows(context, applicable_rows, unplaced)
    await protect_records(context.tx, _group_by_source(batch.runs, rows, registrations))
    if tally.stored:  # Searches can then find the patients before the background projection has indexed their records.
        await unprojected_patients.add(context.tx, batch.patients, seq=context.seq)
    if rows:
        await snapshots.add_extract(context.tx, batch.reported_at)
    contact_details = [(_build_registrant(sources[index]), batch.reported_at, context.seq) for index in sorted(sources)]
    await registrants.update_registrants(context.tx, contact_details)

    dropped_count = len(rows) - len(applicable_rows)
    tally.superseded += dropped_count
    tally.repeated += dropped_count
    tally.contained = _describe_batch(batch, rows, sources.values())
    tally.unknown_drugs = checks.count_unlisted(_select_accepted_fills(rows, tally.refused))
    return tally.done(context)


def _build_sources(
    batch: ParsedFills, registrations: Sequence[PharmacyRegistration], matches: Mapping[str, PharmacyMatch]
) -> dict[int, _Source]:
    """Return the pharmacies that have valid records, by their position in the batch (``Run.pharmacy``)."""
    sources = {}
    for index in dict.fromkeys(run.pharmacy for run in batch.runs):
        pharmacy = batch.pharmacies[index]
        numbers = _list_pharmacy_numbers(pharmacy.dispenser, matches.get(pharmacy.dispenser))
        sources[index] = _Source(pharmacy, registrations[index], numbers)
    return sources


async def _collect_rows(
    context: HandlerContext[ImportFills, ParsedFills],
    checks: RegisterChecks,
    sources: Mapping[int, _Source],
    matches: Mapping[str, PharmacyMatch],
) -> tuple[Sequence[FillRow], Sequence[RefusedRow]]:
    """Return the valid rows with their flags, each under its stored pharmacy number, and those whose number is unclear."""
    rows: list[FillRow] = []
    without_dea: set[int] = set()
    for run in context.prepared.runs:
        source = sources[run.pharmacy]
        contents = _flag_contents(run, checks, source.registration, context.message.exemptions)
        rows += _build_rows(run, contents, dispenser=source.stored_under)
        if is_digits(source.pharmacy.dispenser):
            without_dea.update(run.lines)
    entries = {number: match.dispenser for match in matches.values() for number in match.dispenser.numbers}
    return await keep_former_numbers(context.tx, rows, entries, without_dea)


def _select_accepted_fills(rows: Sequence[FillRow], refused: Sequence[RefusedRow]) -> Iterator[Content]:
    refused_positions = {refusal.row for refusal in refused}
    return (row.content for row in rows if row.status != "void" and row.position not in refused_positions)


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
        yield registrations[run.pharmacy], [contents[position] for position in run.lines if position in contents]


async def _drop_overtaken_rows(
    context: HandlerContext[ImportFills, ParsedFills], rows: Sequence[FillRow]
) -> Sequence[FillRow]:
    """Return the rows of an archived file, except those whose fill a later file of the same extract has (rule 49)."""
    created_at = context.message.created_at
    if created_at is None:
        return rows
    batch = ArchivedBatch(context.seq, context.prepared.reported_at, format_db_timestamp(created_at))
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
        return undoes_void or last.said.at > row.content.reported_at

    return [row for row in rows if not is_superseded(row)]


async def _store_rows(
    context: HandlerContext[ImportFills, ParsedFills], rows: Sequence[FillRow], unplaced: Sequence[RefusedRow]
) -> Tally:
    """Store the rows, and count each row of the batch as stored, repeated or refused."""
    tx = context.tx
    # This drops the rows that have a newer twin.
    contents = await other_numbers.replace_twins(tx, [row.content for row in rows], now=context.now, seq=context.seq)
    remaining_rows = rows
    if len(contents) < len(rows):
        remaining_keys = {content.identity for content in contents}
        remaining_rows = [row for row in rows if row.content.identity in remaining_keys]
    conflicts = KeyConflicts(tx, remaining_rows, context.message.earlier_batches or ())
    outdated_indexes: list[int] = []
    stored = await dispensations.store_imported(
        tx,
        contents,
        now=context.now,
        seq=context.seq,
        may_replace=conflicts.may_replace,
        is_archived=context.message.created_at is not None,
        on_outdated=outdated_indexes.append,
    )
    return Tally(
        stored=stored,
        repeated=len(rows) - stored - len(conflicts.refused),
        refused=sorted((*context.prepared.refused, *unplaced, *conflicts.refused), key=attrgetter("row")),
        warnings=conflicts.warnings,
        superseded=len(outdated_indexes),
    )


def _describe_batch(batch: ParsedFills, rows: Sequence[FillRow], sources: Iterable[_Source]) -> FillsContained:
    """Return the time, days and pharmacies of a batch."""
    days = map(date.fromisoformat, {row.content.filled_on for row in rows})
    all_numbers: set[str] = set()
    stored_under = {}
    for source in sources:
        all_numbers.update(source.numbers)
        if source.pharmacy.dispenser != source.stored_under:
            stored_under[source.pharmacy.dispenser] = source.stored_under
    return FillsContained(
        extracted_at=parse_timestamp(restore_real_time(batch.reported_at)),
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


def _build_registrant(source: _Source) -> Registrant:
    """Return a pharmacy's contact details, under the number by which its fills are stored."""
    registrant = read_registrant(source.pharmacy.fields)
    registered = source.registration.known
    if registered is None or source.stored_under == source.pharmacy.dispenser:
        return registrant
    return registrant._replace(number=source.stored_under, dea=registered.dea, npi=registered.npi)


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
