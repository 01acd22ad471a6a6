"""`pmp export`: write one table of the store into a file that only its owner can read."""

from __future__ import annotations

import csv
import os
from collections.abc import AsyncIterator, Iterator, Sequence
from contextlib import contextmanager
from datetime import date
from functools import partial
from pathlib import Path
from typing import IO, Annotated, Literal

from cyclopts import Parameter

from handlers.program.policy import Policy
from handlers.switching.exports import TABLES, Lines, Table
from messages.errors import Invalid
from store.contract import Row, Store, Transaction
from store.switching.exports import Query
from workers.cli.app import AsJson, Why, WrongUse, day_of, decision, site_settings, store_to_change
from workers.cli.output import counted, hint, print_json, progress_bar, say
from workers.command_support.files import refuse_unwritable, writing

What = Literal["dispensers", "licenses", "accounts", "delegates", "fills", "reviews", "merges", "lookups"]


async def export(
    what: Annotated[What, Parameter(help="The table. lookups says who looked at whom.")],
    file: Annotated[Path, Parameter(help="The new CSV file.")],
    /,
    *,
    why: Why,
    from_on: Annotated[str, Parameter(name="--from", help="Only fills that were filled on this day or later.")] = "",
    to_on: Annotated[str, Parameter(name="--to", help="Only fills that were filled on this day or earlier.")] = "",
    json: AsJson = False,
) -> None:
    """Write a table as CSV, in the form that `pmp import` reads. Only you can read the file, and the audit trail has the act."""
    if (from_on or to_on) and what != "fills":
        raise WrongUse("--from and --to are only for fills.")
    period = (
        day_of(from_on, option="--from") if from_on else date.min,
        day_of(to_on, option="--to") if to_on else date.max,
    )
    if period[0] > period[1]:
        raise WrongUse("--from is after --to.")
    settings = site_settings()
    decided, table = decision(settings, why), TABLES[what]
    about = f"{what} from {period[0]} to {period[1]}" if from_on or to_on else what
    written = left_out = 0
    async with store_to_change(settings) as store:
        with new_private_file(file) as out, progress_bar(f"Export {what}", quiet=json) as bar:
            # A killed export leaves data on the disk, too.
            await store.write(lambda tx: decided.record(tx, "export begun", about))
            writer = csv.writer(out)
            writer.writerow(table.header)
            async for lines in _pages(store, table, period, settings.programme):
                complete = [line for line in lines if line is not None]
                writer.writerows(complete)
                written, left_out = written + len(complete), left_out + len(lines) - len(complete)
                bar.move_to(written)
        await store.write(lambda tx: decided.record(tx, "export finished", f"{about}: {counted(written, 'row')}"))
    if json:
        print_json({"what": what, "written": written, "left_out": left_out})
    else:
        say(f"Wrote {counted(written, 'row')} to {file}.")
    if left_out:
        hint(f"Left out: {counted(left_out, 'review')} of patients without a fill. The store has no name for them.")


async def _pages(store: Store, table: Table, period: tuple[date, date], policy: Policy) -> AsyncIterator[Lines]:
    async def read(query: Query, last: Row | None, tx: Transaction) -> tuple[Sequence[Row], Lines]:
        rows = await query.rows(tx, last, period)
        return rows, await table.lines_of(tx, rows, policy)

    for query in table.queries:
        rows, lines = await store.read(partial(read, query, None))
        while rows:
            yield lines
            rows, lines = await store.read(partial(read, query, rows[-1]))


@contextmanager
def new_private_file(file: Path) -> Iterator[IO[str]]:
    """Provide a file for the owner alone. It gets its name when it is complete, so that no part passes for the whole."""
    refuse_unwritable(file, must_be_new=True)
    part = file.with_name(f"{file.name}.part")
    if os.path.lexists(part):
        raise Invalid(f"{part} exists. Another export runs, or one was killed: then delete that file.")
    with writing(part, "x", encoding="utf-8-sig") as out:  # Excel reads UTF-8 only behind a byte order mark.
        try:
            yield out
            out.flush()
            os.fsync(out.fileno())
            part.rename(file)
        finally:
            part.unlink(missing_ok=True)
