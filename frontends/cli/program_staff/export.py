"""`pmp export`: write one table of the database to a CSV file, or the documents to a folder, that only its owner can read.

An export table has one or more paged queries, and converts each database row to a CSV line. The line is None if the row
cannot be exported.
"""

import asyncio
import csv
import os
from asyncio import CancelledError
from collections.abc import AsyncIterator, Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import date
from functools import partial
from pathlib import Path
from typing import IO, Annotated, Literal

from cyclopts import Parameter

from frontends.cli.app import AsJson, ReasonOption, WrongUse, load_site_settings, parse_date_option, store_to_change
from frontends.cli.bulk_actions import build_decision
from frontends.cli.output import print_json, print_line, progress_bar
from frontends.cli.program_staff.study import plan_study, print_study_summary, write_study
from frontends.command_support.files import check_writable, open_for_writing, raise_os_errors_as_malformed
from frontends.command_support.terminal import print_stderr
from handlers.data_import.exports import TABLES, Lines, Table
from handlers.measures.study import Study
from handlers.program.dates import format_count
from handlers.program.policy import Policy
from handlers.program.roles import load_roles
from handlers.registration.document_files import load_file
from messages.errors import Invalid
from messages.files.syncing import write_atomically
from store.contract import Row, Store, Transaction
from store.data_import.exports import Query
from store.registration import document_files

What = Literal[
    "dispensers", "licenses", "accounts", "delegates", "fills", "reviews", "merges", "lookups", "study", "documents"
]


async def export(
    what: Annotated[
        What,
        Parameter(
            help="The table to export. `lookups` is the patient search audit. `study` has fills with doses and drug classes, "
            "and codes instead of names. It is not anonymous, and needs --from and --to. `documents` are the files of "
            "registration documents."
        ),
    ],
    file: Annotated[Path, Parameter(help="The CSV file to create, or a new folder for `documents`.")],
    /,
    *,
    why: ReasonOption,
    from_on: Annotated[str, Parameter(name="--from", help="Only fills with a fill date on or after this date.")] = "",
    to_on: Annotated[str, Parameter(name="--to", help="Only fills with a fill date on or before this date.")] = "",
    key_file: Annotated[
        Path | None,
        Parameter(
            help="Only for `study`: a file with a secret of at least 32 bytes. The same secret gives the same codes."
        ),
    ] = None,
    with_treatment_programs: Annotated[
        bool, Parameter(negative="", help="Only for `study`: include the fills of opioid treatment programs.")
    ] = False,
    json: AsJson = False,
) -> None:
    """Export a table as CSV, for `pmp import` or for a study.

    Only you can read the file. The export is recorded in the audit trail.
    """
    if (key_file or with_treatment_programs) and what != "study":
        raise WrongUse("--key-file and --with-treatment-programs can only be used when exporting a study.")
    first_day, last_day = _parse_period(what, from_on, to_on)
    if what == "study":
        study = plan_study(first_day, last_day, key_file, with_treatment_programs=with_treatment_programs)
        await _export_study(study, file, why, json=json)
    elif what == "documents":
        await _export_documents(file, why, json=json)
    else:
        await _export_table(what, (first_day, last_day), file, why, json=json)


def _parse_period(what: What, from_on: str, to_on: str) -> tuple[date, date]:
    if (from_on or to_on) and what not in ("fills", "study"):
        raise WrongUse("--from and --to can only be used when exporting fills or a study.")
    if what == "study" and not (from_on and to_on):
        raise WrongUse("A study needs both --from and --to, such as --from 2025-10-01 --to 2026-09-30.")
    first_day = parse_date_option(from_on, option="--from") if from_on else date.min
    last_day = parse_date_option(to_on, option="--to") if to_on else date.max
    if first_day > last_day:
        raise WrongUse("--from must not be after --to.")
    return first_day, last_day


async def _export_table(what: What, period: tuple[date, date], file: Path, why: str, *, json: bool) -> None:
    settings = load_site_settings()
    operator_decision = build_decision(settings, why)
    table = TABLES[what]
    audit_subject = what if period == (date.min, date.max) else f"{what} from {period[0]} to {period[1]}"
    written_count = 0
    skipped_count = 0
    async with store_to_change(settings) as store:
        with create_private_file(file) as out, progress_bar(f"Exporting {what}", quiet=json) as bar:
            # Audit the start as well, because an export that is killed also leaves data on the disk.
            await store.write(lambda tx: operator_decision.record(tx, "export begun", audit_subject))
            writer = csv.writer(out)
            writer.writerow(table.header)
            async for lines in _read_pages(store, table, period, settings.programme):
                exportable = [line for line in lines if line is not None]
                writer.writerows(exportable)
                written_count += len(exportable)
                skipped_count += len(lines) - len(exportable)
                bar.move_to(written_count)
        await store.write(
            lambda tx: operator_decision.record(
                tx, "export finished", f"{audit_subject}: {format_count(written_count, 'row')}"
            )
        )
    if json:
        print_json({"what": what, "written": written_count, "left_out": skipped_count})
    else:
        print_line(f"Wrote {format_count(written_count, 'row')} to {file}.")
    if skipped_count:
        print_stderr(
            f"Skipped: {format_count(skipped_count, 'review')} of patients with no fills, "
            "whose names are not in the database."
        )


async def _export_study(study: Study, file: Path, why: str, *, json: bool) -> None:
    settings = load_site_settings()
    operator_decision = build_decision(settings, why)
    today = settings.programme.local_date(operator_decision.now())
    if study.period.first_on > today:  # The file would have only earlier fills whose supply reaches into the period.
        raise WrongUse(f"The period has not begun. --from must not be after today, {today}.")
    audit_subject = (
        f"study from {study.period.first_on} to {study.period.last_on}, key {study.key.fingerprint}, "
        f"{'with' if study.has_treatment_programs else 'without'} treatment programs"
    )
    async with store_to_change(settings) as store:
        with create_private_file(file) as out:
            await store.write(lambda tx: operator_decision.record(tx, "export begun", audit_subject))
            summary = await write_study(
                store,
                study,
                out,
                folder=file.parent,
                policy=settings.programme,
                roles=load_roles(settings.roles_file),
                now=operator_decision.now(),
                quiet=json,
            )
        result = f"{audit_subject}: {format_count(summary.rows, 'row')}"
        await store.write(lambda tx: operator_decision.record(tx, "export finished", result))
    print_study_summary(study, summary, file, json=json)


async def _export_documents(folder: Path, why: str, *, json: bool) -> None:
    """Write each file under its SHA-256, by which the table of accounts and the portal's folder know it."""
    settings = load_site_settings()
    operator_decision = build_decision(settings, why)
    written_count = 0
    unreadable_count = 0
    async with store_to_change(settings) as store:
        check_writable(folder, must_be_new=True)
        await store.write(lambda tx: operator_decision.record(tx, "export begun", "documents"))
        with raise_os_errors_as_malformed(folder, "written"):
            await asyncio.to_thread(folder.mkdir, mode=0o700)
            async for sha256, content in _read_documents(store, settings.keys_of_reports()):
                if content is None:
                    unreadable_count += 1
                else:
                    await asyncio.to_thread(write_atomically, folder / sha256, content)
                    written_count += 1
        written = format_count(written_count, "file")
        await store.write(lambda tx: operator_decision.record(tx, "export finished", f"documents: {written}"))
    if json:
        print_json({"what": "documents", "written": written_count, "left_out": unreadable_count})
    else:
        print_line(f"Wrote {written} to {folder}.")
    if unreadable_count:
        print_stderr(f"Skipped: {format_count(unreadable_count, 'file')} that cannot be decrypted. Run `pmp prove`.")


async def _read_documents(store: Store, keys: Mapping[str, bytes]) -> AsyncIterator[tuple[str, bytes | None]]:
    after: int | None = 0
    while after is not None:
        hashes, after = await store.read(partial(document_files.list_hashes, after=after))
        for sha256 in hashes:
            yield sha256, await store.read(partial(load_file, sha256=sha256, keys=keys))


async def _read_pages(store: Store, table: Table, period: tuple[date, date], policy: Policy) -> AsyncIterator[Lines]:
    async def read_page(query: Query, last_row: Row | None, tx: Transaction) -> tuple[Sequence[Row], Lines]:
        rows = await query.rows(tx, last_row, period)
        return rows, await table.lines_of(tx, rows, policy)

    for query in table.queries:
        rows, lines = await store.read(partial(read_page, query, None))  # Without a last row, this is the first page.
        while rows:
            yield lines
            rows, lines = await store.read(partial(read_page, query, rows[-1]))


@contextmanager
def create_private_file(file: Path) -> Iterator[IO[str]]:
    """Yield a new file that only its owner can read. It gets its name when it is complete, so a partial file cannot mislead."""
    check_writable(file, must_be_new=True)
    partial_file = file.with_name(f"{file.name}.part")
    if os.path.lexists(partial_file):
        raise Invalid(
            f"{partial_file} already exists, so another export is running or was interrupted. "
            "If none is running, delete that file."
        )
    # Excel reads UTF-8 only behind a byte order mark.
    with open_for_writing(partial_file, "x", encoding="utf-8-sig") as out:
        try:
            yield out
            out.flush()
            os.fsync(out.fileno())
            partial_file.rename(file)
        except CancelledError, KeyboardInterrupt:
            print_stderr(f"The command was interrupted, so {file} was not created.")
            raise
        finally:
            partial_file.unlink(missing_ok=True)
