"""`pmp measures`: write a quarter's figures into a file that only its owner can read."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

from cyclopts import Parameter

from handlers.measures.counting import measure
from handlers.measures.quarters import Quarter
from handlers.measures.results import MEASURES
from handlers.measures.tables import measures_csv, prescribers_csv
from messages.errors import Invalid
from workers.cli.app import AsJson, Why, WrongUse, decision, site_settings, store_to_change
from workers.cli.output import counted, hint, print_json, say
from workers.cli.program_staff.export import new_private_file


async def measures(
    quarter: Annotated[str, Parameter(help="A quarter that is over, such as 2026-Q3.")],
    file: Annotated[Path, Parameter(help="The new CSV file.")],
    /,
    *,
    why: Why,
    exact: Annotated[bool, Parameter(help="Hide no cell of 1 to 10 people. For staff only.")] = False,
    by_prescriber: Annotated[bool, Parameter(help="List each prescriber's exact figures. For staff only.")] = False,
    json: AsJson = False,
) -> None:
    """Write a quarter's figures as CSV, with small cells hidden. Only you can read the file, and the audit trail has the act."""
    try:
        period = Quarter.parse(quarter)
    except Invalid as fault:
        raise WrongUse(fault.text) from None
    settings = site_settings()
    decided = decision(settings, why)
    about = f"{period}, {'by prescriber' if by_prescriber else 'exact' if exact else 'small cells hidden'}"
    async with store_to_change(settings) as store:
        with new_private_file(file) as out:
            await store.write(lambda tx: decided.record(tx, "measures begun", about))
            figures = await measure(store.read, period, settings.programme, decided.now())
            out.write(prescribers_csv(figures) if by_prescriber else measures_csv(figures, is_exact=exact))
        written = len(figures.prescribers if by_prescriber else MEASURES)
        await store.write(lambda tx: decided.record(tx, "measures finished", f"{about}: {counted(written, 'row')}"))
    if json:
        print_json({"quarter": str(period), "written": written, "notes": [*figures.notes, *figures.hints]})
        return
    say(f"Wrote {counted(written, 'row')} to {file}.")
    for sentence in (*figures.notes, *figures.hints):
        hint(sentence)
    if exact or by_prescriber:
        hint("The file shows small cells. Do not publish it.")
