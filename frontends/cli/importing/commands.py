"""The commands of `pmp import`, one for each table that a state brings from its previous system."""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from datetime import datetime
from functools import partial
from pathlib import Path
from typing import Annotated, Any

from cyclopts import App, Parameter, validators

from frontends.cli.app import (
    EXIT_FAILURE,
    EXIT_OK,
    AsJson,
    ReasonOption,
    TimeoutOption,
    WrongUse,
    load_site_settings,
    require_broker_url,
)
from frontends.cli.importing.progress import watch_survey
from frontends.cli.importing.run import Options, build_start_message, run_import
from frontends.cli.output import print_json, print_line
from frontends.command_support.files import APP_ID
from frontends.command_support.terminal import print_stderr
from frontends.data_import.batches import BATCH_ROWS, ReadBatch, SheetReader, load_column_map
from frontends.data_import.fills import FILLS, FillReader, parse_extract_time
from frontends.data_import.license_list import LicenseListRun, mark_continued
from frontends.data_import.missing_fills import MISSING_PERCENT_MAX
from frontends.data_import.sending import send_import_message
from frontends.data_import.snapshot import Snapshot, parse_period
from handlers.data_import.accounts import find_account_errors, list_account_warnings
from handlers.program.dates import format_count
from handlers.program.roles import load_roles
from messages.errors import FieldFault
from messages.import_ import INVITATIONS_MAX, SEQ_MAX, ImportInvitations, PlannedInvitations
from messages.sheets import tables
from messages.sheets.cells import DateParser
from messages.sheets.sheet import Sheet
from workers.client import Publisher
from workers.factory import now
from workers.settings import Settings

_REVIEW_BATCH_ROWS = 2000  # The workers store these together, and the rows of the small tables one by one.

CompleteFor = Annotated[
    str | None,
    Parameter(
        help="The date range for which the extract contains every fill, such as 2021-01-01..2026-01-31. Fills from "
        "older extracts that are missing from this extract are voided. Requires --extracted-at."
    ),
]
ConfirmWithdrawal = Annotated[
    int | None,
    Parameter(
        help=f"The number of fills to void. Required if the extract is missing more than {MISSING_PERCENT_MAX}% of "
        "the period's imported fills, or has a gap for a month or a pharmacy."
    ),
]

app = App(
    name="import",
    help="Import data from a previous system. Exit code 1: rows were rejected, suspensions are on hold, or missing "
    "fills could not be voided.",
)

Files = Annotated[Path, Parameter(help="CSV or Excel files, optionally in a ZIP or gzip archive.")]


@app.command(sort_key=1)
async def dispensers(*files: Files, options: Options) -> int:
    """Import pharmacies and other dispensers, including the days they are closed and their exemptions."""
    return await _import_table(tables.DISPENSERS, files, options, load_site_settings())


@app.command(sort_key=2)
async def licenses(
    *files: Files,
    as_of: Annotated[
        str | None,
        Parameter(
            help="When the state made the list, such as 2027-03-02. It applies to rows without their own as_of. "
            "An undated list suspends nobody for an expiration date."
        ),
    ] = None,
    confirm_suspensions: Annotated[
        int | None,
        Parameter(
            help="The number of accounts that are on hold because a list shows too many registrations as expired, or ends "
            "too many sanctions. The list then takes effect. You can omit the files.",
            validator=validators.Number(gte=1, lt=SEQ_MAX),
        ),
    ] = None,
    options: Options,
) -> int:
    """Import the state's license list: the holders of controlled substance registrations."""
    settings = load_site_settings()
    column_map = load_column_map(options.columns, tables.LICENSES)
    if as_of is not None:
        list_time = _parse_time_option(as_of, "--as-of", settings)
        column_map = replace(column_map, defaults={**column_map.defaults, "as_of": list_time.isoformat()})
    reader = SheetReader(tables.LICENSES, column_map, settings.programme.zone)
    license_list = LicenseListRun(confirm_suspensions)
    undated_count = 0
    files_with_rows: set[Path] = set()

    def read_batches(file: Path) -> Iterator[ReadBatch]:
        nonlocal undated_count
        for batch in mark_continued(reader.batches(file), is_last_file=file == files[-1]):
            undated_count += batch.empty["as_of"]
            license_list.note_rejections(batch)
            if batch.origins or batch.refused:
                files_with_rows.add(file)
            yield batch

    exit_code = await run_import(
        tables.LICENSES.name,
        files,
        options,
        settings,
        survey=reader.survey,
        batches=read_batches,
        license_list=license_list,
    )
    if undated_count and not settings.programme.renewals_by_message:
        print_stderr(
            f"warning: The list is undated in {format_count(undated_count, 'row')}. An undated row suspends nobody for an "
            "expiration date, and replaces no dated status. Use --as-of to give the date of the list."
        )
    if exit_code == EXIT_OK and (empty_files := [str(file) for file in files if file not in files_with_rows]):
        print_stderr(f"The license list is incomplete, because there are no rows in {', '.join(empty_files)}.")
        return EXIT_FAILURE
    return exit_code


def _parse_time_option(text: str, option: str, settings: Settings) -> datetime:
    try:
        return parse_extract_time(text, DateParser(zone=settings.programme.zone))
    except ValueError as error:
        raise WrongUse(f"{option} {error}.") from None


@app.command(sort_key=3)
async def accounts(*files: Files, options: Options) -> int:
    """Import approved accounts, without passwords. Existing accounts are never changed."""
    settings = load_site_settings()
    roles = load_roles(settings.roles_file)
    today = settings.programme.local_date(now())
    return await _import_table(
        tables.ACCOUNTS,
        files,
        options,
        settings,
        check=lambda row: find_account_errors(row, roles, today),
        warn=lambda row: list_account_warnings(row, roles, today),
    )


@app.command(sort_key=4)
async def delegates(*files: Files, options: Options) -> int:
    """Import the links between delegates and their supervisors."""
    return await _import_table(tables.DELEGATES, files, options, load_site_settings())


@app.command(sort_key=5)
async def fills(
    *files: Annotated[Path, Parameter(help="ASAP, CSV or Excel files, optionally in a ZIP or gzip archive.")],
    extracted_at: Annotated[
        str | None,
        Parameter(
            help="When the files were extracted, such as 2026-01-31T18:00. Default: the time in the ASAP "
            "header. A table requires this option, or the column extracted_at."
        ),
    ] = None,
    complete_for: CompleteFor = None,
    confirm_withdrawal: ConfirmWithdrawal = None,
    options: Options,
) -> int:
    """Import dispensation records (fills).

    Records that a pharmacy has submitted to this system take precedence over imported records, and a later extract
    takes precedence over an earlier one.
    """
    settings = load_site_settings()
    extract_time = None if extracted_at is None else _parse_time_option(extracted_at, "--extracted-at", settings)
    # After the last row, the snapshot finds the fills of older extracts that this one lacks.
    snapshot = Snapshot(extract_time, period=parse_period(complete_for), confirmed=confirm_withdrawal)
    column_map = load_column_map(options.columns, FILLS)
    # A dry run gets no replies from the workers, so the reader itself rejects the invalid rows (``checks_rows``).
    reader = FillReader(
        column_map,
        settings.programme,
        extract_time,
        checks_rows=options.dry_run,
        watch_survey=partial(watch_survey, quiet=options.json),
    )
    # ``survey`` samples a file to check its column mapping, and ``batches`` then reads all of its rows.
    return await run_import(
        FILLS.name, files, options, settings, survey=reader.survey, batches=reader.batches, snapshot=snapshot
    )


@app.command(sort_key=6)
async def reviews(*files: Files, options: Options) -> int:
    """Import past PMP reviews. Import the fills first."""
    return await _import_table(tables.REVIEWS, files, options, load_site_settings(), batch_rows=_REVIEW_BATCH_ROWS)


@app.command(sort_key=7)
async def invite(
    *,
    per_day: Annotated[
        int,
        Parameter(
            help="The maximum number of emails to send per day. Use 0 to stop sending invitations.",
            validator=validators.Number(gte=0, lte=INVITATIONS_MAX),
        ),
    ],
    why: ReasonOption = "Invite the imported users.",
    timeout_seconds: TimeoutOption = 300.0,
    json: AsJson = False,
) -> None:
    """Email each imported, active user a one-time invitation to set a password.

    The first batch is sent now, and the rest on the following days.
    """
    settings = load_site_settings()
    start_message = build_start_message("invitations", why, settings)
    async with Publisher(require_broker_url(settings), app_id=APP_ID) as publisher:
        await send_import_message(publisher, start_message, timeout_seconds)
        invitations = await _invite_in_steps(publisher, per_day, timeout_seconds)
    if json:
        print_json(invitations.as_json())
    # ``waiting`` counts the users who are queued but have not been invited yet.
    elif invitations.waiting:
        print_line(
            f"Invitations sent: {invitations.sent:,}. Remaining: {invitations.waiting:,}, of "
            f"which {per_day:,} will be sent each morning."
        )
    else:
        print_line(f"Invitations sent: {invitations.sent:,}. No additional invitations are scheduled.")


async def _invite_in_steps(publisher: Publisher, per_day: int, timeout_seconds: float) -> PlannedInvitations:
    """Queue the imported users, then send today's invitations in steps, so that each database transaction stays short."""
    # The step "line_up" fills the queue. Each step "send" then invites some users, until it reports that it sent none.
    await send_import_message(publisher, ImportInvitations(per_day=per_day, step="line_up"), timeout_seconds)
    sent = 0
    while True:
        reply = await send_import_message(publisher, ImportInvitations(per_day=per_day, step="send"), timeout_seconds)
        step_result = PlannedInvitations.model_validate(reply.result)
        if not step_result.sent:
            return PlannedInvitations(sent=sent, waiting=step_result.waiting)
        sent += step_result.sent


async def _import_table(
    sheet: Sheet,
    files: Sequence[Path],
    options: Options,
    settings: Settings,
    *,
    check: Callable[[Any], Sequence[FieldFault]] = lambda _: (),
    warn: Callable[[Any], Sequence[FieldFault]] = lambda _: (),
    batch_rows: int = BATCH_ROWS,
) -> int:
    """Import any table but the fills. ``check`` returns a row's validation errors, and ``warn`` returns its warnings."""
    reader = SheetReader(
        sheet,
        load_column_map(options.columns, sheet),
        settings.programme.zone,
        batch_rows,
        check=check,
        warn=warn,
        watch_survey=partial(watch_survey, quiet=options.json),
    )
    return await run_import(sheet.name, files, options, settings, survey=reader.survey, batches=reader.batches)
