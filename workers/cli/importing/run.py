"""Run one import: read, send, count, and keep what is refused."""

from __future__ import annotations

import sys
import time
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import asynccontextmanager
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Annotated, Final

from cyclopts import Parameter
from pydantic import ValidationError

from messages.import_ import ImportedRows, ImportStarted
from workers.cli.app import AT_FAULT, GOOD, AsJson, Seconds, Why, WrongUse, broker_url, decision
from workers.cli.importing.profile_output import print_profile
from workers.cli.output import hint, print_json, progress_bar, say
from workers.client import Publisher
from workers.command_support.files import APP_ID, refuse_unreadable
from workers.data_import.batches import ReadBatch, Survey
from workers.data_import.profile import Profile
from workers.data_import.refused import RefusedRows, WarnedRows
from workers.data_import.sending import BatchSender
from workers.data_import.snapshot import Snapshot
from workers.data_import.stops import Stop, stops_of
from workers.settings import Settings

_PROGRESS_SECONDS: Final = 30.0
"""How often a log gets a line. A terminal has a bar instead."""
_TABLES_OF_PEOPLE: Final = ("accounts", "licenses", "dispensers")
"""Their warnings are also listed row by row, because somebody must follow up each."""


@Parameter(name="*")
@dataclass(frozen=True, kw_only=True)
class Options:
    """The options of every import."""

    why: Why
    columns: Annotated[Path | None, Parameter(help="A TOML file with the vendor's columns, dates and words.")] = None
    dry_run: Annotated[bool, Parameter(negative="", help="Only check the rows. This needs no RabbitMQ.")] = False
    refused_to: Annotated[
        Path | None, Parameter(help="The folder for the file of refused rows. Default: that of the first file.")
    ] = None
    timeout_seconds: Seconds = 300.0
    json: AsJson = False
    accept_column: Annotated[
        tuple[str, ...],
        Parameter(negative="", help="Import although this column is unusable in most rows. May be repeated."),
    ] = ()


@dataclass(slots=True)
class Counts:
    """What became of the rows. In a dry run, ``stored`` counts those that would be sent."""

    read: int = 0
    stored: int = 0
    repeated: int = 0
    refused: int = 0

    def __str__(self) -> str:
        return f"{self.read:,} read = {self.stored:,} stored + {self.repeated:,} repeated + {self.refused:,} refused"


@dataclass(slots=True)
class _Outcome:
    """All that a run has found so far."""

    what: str
    refused: RefusedRows
    warned: WarnedRows
    counts: Counts = field(default_factory=Counts)
    profile: Profile = field(default_factory=Profile)
    stops: list[Stop] = field(default_factory=list)
    snapshot: Snapshot | None = None

    def judge(self, file: Path, survey: Survey, options: Options) -> None:
        """Judge the mapping of a file. An import that stops shows the profile of the sample."""
        sample = Profile(is_sample=True)
        sample.expect(survey)
        for batch in survey.sample:
            sample.add(batch)
        self.profile.expect(survey)
        self.stops += stops_of(file, survey, sample, options.accept_column)
        if self.stops and not options.dry_run:
            self.profile = sample

    def add(self, batch: ReadBatch, result: ImportedRows | None) -> None:
        """Count a batch with the workers' result, which is None if nothing was sent."""
        rows = list(batch.refused)
        if result is None:
            self.counts.stored += len(batch.origins)
        else:
            rows += [(batch.origins[one.row], batch.reason(one.field, one.text)) for one in result.refused]
            self.counts.stored += result.stored
            self.counts.repeated += result.repeated
        self.counts.read += len(batch.origins) + len(batch.refused)
        self.counts.refused += len(rows)
        self.refused.add(batch, rows)
        warnings = self.profile.add(batch, result)
        if self.what in _TABLES_OF_PEOPLE:
            self.warned.add(batch, [(origin, batch.reason(fault.field, fault.text)) for origin, fault in warnings])


async def run_import(
    what: str,
    files: Sequence[Path],
    options: Options,
    settings: Settings,
    *,
    check_header: Callable[[Path], None] = lambda _: None,
    batches: Callable[[Path], Iterable[ReadBatch]],
    snapshot: Snapshot | None = None,
    survey: Callable[[Path], Survey] | None = None,
) -> int:
    """Import some files and print their profile and the counts. Return the exit code.

    Args:
        what: the name of the table.
        files: the files.
        options: the options.
        settings: the site's settings.
        check_header: refuses a file that cannot be read at all. It sees every file before anything is sent.
        batches: reads a file.
        snapshot: compares an extract of fills with earlier ones, after its last row.
        survey: does the same as ``check_header``, and returns a sample by which the mapping is judged.
    """
    if not files:
        raise WrongUse("Name at least one file.")
    started = start_of(what, options.why, settings)
    refuse_unreadable(files)
    folder = options.refused_to or files[0].parent
    outcome = _Outcome(what, RefusedRows(folder, what), WarnedRows(folder, what), snapshot=snapshot)
    outcome.refused.check_folder()
    for file in files:
        check_header(file)
        if survey is not None:
            outcome.judge(file, survey(file), options)
        if outcome.stops and not options.dry_run:
            _report(outcome, options)
            return AT_FAULT
    if settings.programme.begins_on is None:
        hint(
            "warning: PMP_PROGRAMME__BEGINS_ON is not set for this command. "
            "If the workers lack it too, imported data leads to reminders and missed duties."
        )
    counts, sizes = outcome.counts, [file.stat().st_size for file in files]
    async with _sender(started, options, settings) as sender:
        try:
            with progress_bar(f"Importing {what}", sum(sizes), quiet=options.json) as bar:
                told_at = time.monotonic()
                for place, file in enumerate(files):
                    for batch in _read_ahead(batches(file)):
                        outcome.add(batch, await sender.send(batch.message) if sender and batch.message else None)
                        bar.move_to(done := sum(sizes[:place]) + batch.bytes_read)
                        if not sys.stderr.isatty() and time.monotonic() - told_at >= _PROGRESS_SECONDS:
                            told_at = time.monotonic()
                            hint(f"{done / sum(sizes):.0%}: {counts.read:,} rows read")
            if snapshot:
                await snapshot.settle(sender, read=counts.read, stored=counts.stored, refused=counts.refused)
        except BaseException:
            if not options.dry_run:
                hint(f"Stopped after {counts}. The same command continues, and doubles nothing.")
            raise
    _report(outcome, options)
    return AT_FAULT if counts.refused or outcome.stops or (snapshot and snapshot.result.is_stopped) else GOOD


def start_of(what: str, why: str, settings: Settings) -> ImportStarted:
    """Return the message that puts an import on record.

    Raises:
        WrongUse: there is no reason, or it cannot be stored.
    """
    operator = decision(settings, why).operator
    try:
        return ImportStarted(what=what, operator=f"{operator.name} ({operator.system_user})", why=why)
    except ValidationError:
        raise WrongUse("--why takes up to 4,000 characters and PMP_OPERATOR 180, without control characters.") from None


@asynccontextmanager
async def _sender(started: ImportStarted, options: Options, settings: Settings) -> AsyncIterator[BatchSender | None]:
    if options.dry_run:
        yield None
        return
    async with Publisher(broker_url(settings), app_id=APP_ID) as publisher:
        sender = BatchSender(publisher, options.timeout_seconds)
        await sender.start(started)
        yield sender


def _read_ahead(batches: Iterable[ReadBatch]) -> Iterator[ReadBatch]:
    """Read and check the next batch while the workers store this one."""
    remaining = iter(batches)
    with ThreadPoolExecutor(max_workers=1) as reader:
        coming = reader.submit(lambda: next(remaining, None))
        while (batch := coming.result()) is not None:
            coming = reader.submit(lambda: next(remaining, None))
            yield batch


def _report(outcome: _Outcome, options: Options) -> None:
    if options.json:
        print_json(
            {
                "what": outcome.what,
                "dry_run": options.dry_run,
                **asdict(outcome.counts),
                "refused_files": list(map(str, outcome.refused.files)),
                "warning_files": list(map(str, outcome.warned.files)),
                "stops": outcome.stops,
                "profile": outcome.profile.summary(),
            }
            | ({"snapshot": asdict(outcome.snapshot.result)} if outcome.snapshot else {})
        )
        return
    print_profile(outcome.profile.summary())
    for stop in outcome.stops:
        hint(f"{'The import would stop' if options.dry_run else 'Stopped'}: {stop}")
    if outcome.stops and not options.dry_run:
        say("Nothing was sent. --dry-run shows the profile of all rows.")
        return
    for file in outcome.warned.files:
        say(f"Rows with a warning: {file}.")
    advice = "Import your own file, not this list" if options.dry_run else "Correct them there, and import that file"
    if outcome.refused.has_broken_rows:
        advice = "Some are shifted or cut, so correct all of them in a copy of the original file, and import that"
    for file in outcome.refused.files:
        say(f"Refused rows, with line and reason: {file}. {advice}.")
    counts, warned = outcome.counts, outcome.profile.warned_rows
    if options.dry_run:
        say("Nothing was sent. Conflicts with other rows and with stored data show only in the import.")
        taken = f"{counts.stored - warned:,} without a fault" + (f" + {warned:,} with warnings" if warned else "")
        say(f"{counts.read:,} read = {taken} + {counts.refused:,} refused")
    else:
        say(str(counts))
