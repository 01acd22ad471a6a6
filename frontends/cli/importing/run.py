"""Connect an ``ImportJob`` to the command line: read its options, show its progress, and print its results."""

from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager
from dataclasses import asdict, dataclass
from pathlib import Path
from tempfile import gettempdir
from typing import Annotated, Final

from cyclopts import Parameter
from pydantic import ValidationError

from frontends.cli.app import EXIT_FAILURE, EXIT_OK, AsJson, ReasonOption, TimeoutOption, WrongUse, require_broker_url
from frontends.cli.bulk_actions import build_decision
from frontends.cli.importing.profile_output import print_profile
from frontends.cli.importing.progress import ReadingProgress
from frontends.cli.output import print_json, print_line, progress_bar
from frontends.command_support.files import APP_ID
from frontends.command_support.terminal import print_stderr
from frontends.data_import.batches import FileSurvey, ReadBatch
from frontends.data_import.job import ImportJob
from frontends.data_import.license_list import LicenseListRun
from frontends.data_import.sending import BatchSender
from frontends.data_import.snapshot import Snapshot
from messages.import_ import ImportStarted
from workers.client import Publisher
from workers.settings import Settings

_SUPERSEDED_FILLS: Final = (
    "Some rows were not applied, because their fills were voided or have a later version. If that came from a wrong "
    "import, repeat this command with a later --extracted-at. A pharmacy's own records always take precedence."
)


@Parameter(name="*")
@dataclass(frozen=True, kw_only=True)
class Options:
    """The options of every import."""

    why: ReasonOption
    columns: Annotated[
        Path | None, Parameter(help="A TOML file that maps the vendor's column names, date format and values.")
    ] = None
    dry_run: Annotated[
        bool, Parameter(negative="", help="Validate the rows without importing them. RabbitMQ is not required.")
    ] = False
    refused_to: Annotated[
        Path | None,
        Parameter(help="The folder for the file of rejected rows. Default: the folder of the first input file."),
    ] = None
    timeout_seconds: TimeoutOption = 300.0
    json: AsJson = False
    accept_column: Annotated[
        tuple[str, ...],
        Parameter(negative="", help="Import even though this column is unusable in most rows. Can be repeated."),
    ] = ()


async def run_import(
    what: str,
    files: Sequence[Path],
    options: Options,
    settings: Settings,
    *,
    check_header: Callable[[Path], None] = lambda _: None,
    batches: Callable[[Path], Iterable[ReadBatch]],
    snapshot: Snapshot | None = None,
    survey: Callable[[Path], FileSurvey] | None = None,
    license_list: LicenseListRun | None = None,
) -> int:
    """Import some files, print their profile and the row counts, and return the exit code.

    Args:
        what: The name of the table, such as ``fills``.
        files: The files to import.
        options: The command's options.
        settings: The site's settings.
        check_header: Raises an error for a file that cannot be read at all. It sees every file before anything is sent.
        batches: Reads and validates the rows of one file.
        snapshot: Compares an extract of fills with earlier extracts, after its last row.
        survey: Checks a file like ``check_header``, and returns a sample by which the column mapping is checked.
        license_list: Has a license list judged as a whole, after its last row. A confirmation needs no files.
    """
    if not files and (license_list is None or license_list.confirmed is None):
        raise WrongUse("Specify at least one file.")
    start_message = build_start_message(what, options.why, settings)
    output_folder = options.refused_to or (files[0].parent if files else Path(gettempdir()))
    job = ImportJob(what, output_folder, dry_run=options.dry_run, snapshot=snapshot, license_list=license_list)
    job.check_files(files, check_header=check_header, survey_file=survey, accepted_columns=options.accept_column)
    if job.is_blocked:
        _print_results(job, json=options.json)
        return EXIT_FAILURE
    # ``begins_on`` is the date on which this system takes over the state's monitoring program.
    if settings.programme.begins_on is None:
        print_stderr(
            "warning: PMP_PROGRAMME__BEGINS_ON is not set for this command. If it is not set for the workers "
            "either, imported data will trigger reminders and be flagged for missed requirements."
        )
    file_sizes = [file.stat().st_size for file in files]
    async with _open_sender(start_message, options, settings) as sender:
        with _explain_how_to_resume(job):
            with _track_progress(job, file_sizes, quiet=options.json) as on_progress:
                await job.import_files(files, batches, sender, on_progress=on_progress)
            await job.finish(sender)
    if files and not job.counts.read:
        print_stderr("warning: No rows were found below the header. Check whether the export or download failed.")
    _print_results(job, json=options.json)
    return EXIT_FAILURE if job.has_problems else EXIT_OK


@contextmanager
def _explain_how_to_resume(job: ImportJob) -> Iterator[None]:
    """If the block fails or is interrupted, tell the operator how far an actual import got."""
    try:
        yield
    except BaseException:
        if not job.dry_run:
            print_stderr(
                f"Stopped after {job.counts}. Run the same command again to resume. No duplicates will be created."
            )
        raise


@contextmanager
def _track_progress(job: ImportJob, file_sizes: Sequence[int], *, quiet: bool) -> Iterator[Callable[[int, int], None]]:
    """Show one bar for all files, and yield the function that moves it."""
    title = f"Importing {job.table_name}"
    with progress_bar(title, sum(file_sizes), quiet=quiet) as bar:
        progress = ReadingProgress(title, sum(file_sizes), bar)
        yield lambda file_index, bytes_read: progress.update(sum(file_sizes[:file_index]) + bytes_read, job.counts.read)


def build_start_message(table_name: str, reason: str, settings: Settings) -> ImportStarted:
    """Return the message that records the start of an import, with the table, the operator and the reason.

    Raises:
        WrongUse: The reason is empty or cannot be stored.
    """
    operator = build_decision(settings, reason).operator
    try:
        return ImportStarted(what=table_name, operator=f"{operator.name} ({operator.system_user})", why=reason)
    except ValidationError:
        raise WrongUse(
            "--why is limited to 4,000 characters and PMP_OPERATOR to 180. Neither can contain control characters."
        ) from None


@asynccontextmanager
async def _open_sender(
    started: ImportStarted, options: Options, settings: Settings
) -> AsyncIterator[BatchSender | None]:
    """Connect to the broker, record the start of the import, and yield the sender of batches. A dry run gets None."""
    if options.dry_run:
        yield None
        return
    async with Publisher(require_broker_url(settings), app_id=APP_ID) as publisher:
        sender = BatchSender(publisher, options.timeout_seconds)
        await sender.start(started)
        yield sender


def _print_results(job: ImportJob, *, json: bool) -> None:
    if json:
        print_json(_build_json(job))
        return
    print_profile(job.profile.summary())
    for stop in job.stops:
        print_stderr(f"{'The import would stop' if job.dry_run else 'Stopped'}: {stop}")
    if job.is_blocked:
        print_line("Nothing was sent. Use --dry-run to see the results for all rows.")
        return
    for file in job.warned_rows.files:
        print_line(f"Rows with a warning: {file}.")
    for file in job.refused_rows.files:
        print_line(f"Rejected rows, with line numbers and reasons: {file}. {_choose_repair_advice(job)}.")
    if job.dry_run:
        _print_dry_run_counts(job)
        return
    if job.counts.superseded and job.snapshot is not None:
        print_line(_SUPERSEDED_FILLS)
    print_line(str(job.counts))


def _build_json(job: ImportJob) -> dict[str, object]:
    document: dict[str, object] = {
        "what": job.table_name,
        "dry_run": job.dry_run,
        **asdict(job.counts),
        "refused_files": [str(file) for file in job.refused_rows.files],
        "warning_files": [str(file) for file in job.warned_rows.files],
        "stops": job.stops,
        "profile": job.profile.summary(),
    }
    if job.snapshot is not None:
        document["snapshot"] = asdict(job.snapshot.result)
    if job.license_list is not None:
        document["license_list"] = asdict(job.license_list)
    if job.missing_links.file is not None:
        document["missing_links"] = {"count": job.missing_links.count, "file": str(job.missing_links.file)}
    return document


def _choose_repair_advice(job: ImportJob) -> str:
    if job.refused_rows.has_broken_rows:
        return (
            "Some rows are misaligned or truncated, so correct all rejected rows in a copy of "
            "the original file, and import the copy"
        )
    if job.dry_run:
        return "Import your original file, not this list"
    return "Correct the rows in that file, and then import it"


def _print_dry_run_counts(job: ImportJob) -> None:
    counts = job.counts  # In a dry run, ``stored`` counts the rows that passed validation.
    warned_count = job.profile.warned_rows
    accepted = f"{counts.stored - warned_count:,} valid"
    if warned_count:
        accepted += f" + {warned_count:,} with warnings"
    print_line(
        "Nothing was sent. Conflicts with other rows and with existing data are only detected during the actual import."
    )
    print_line(f"{counts.read:,} read = {accepted} + {counts.refused:,} rejected")
