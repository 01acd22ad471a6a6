"""`pmp measures`: write a quarter's prescribing statistics to a file that only its owner can read.

A small cell is a count of 1 to 10 people. It is hidden by default, because it could identify them.
"""

from pathlib import Path
from typing import Annotated

from cyclopts import Parameter

from frontends.cli.app import AsJson, ReasonOption, WrongUse, load_site_settings, store_to_change
from frontends.cli.bulk_actions import build_decision
from frontends.cli.output import print_json, print_line
from frontends.cli.program_staff.export import create_private_file
from frontends.command_support.terminal import print_stderr
from handlers.measures.counting import measure
from handlers.measures.quarters import Quarter
from handlers.measures.results import MEASURES
from handlers.measures.tables import measures_csv, prescribers_csv
from handlers.program.dates import format_count
from handlers.program.roles import load_roles
from messages.errors import Invalid


async def measures(
    quarter: Annotated[str, Parameter(help="A completed quarter, such as 2026-Q3.")],
    file: Annotated[Path, Parameter(help="The CSV file to create.")],
    /,
    *,
    why: ReasonOption,
    exact: Annotated[bool, Parameter(help="Do not suppress counts of 1 to 10 people. For internal use only.")] = False,
    by_prescriber: Annotated[
        bool, Parameter(help="List exact statistics for each prescriber. For internal use only.")
    ] = False,
    json: AsJson = False,
) -> None:
    """Export quarterly statistics as CSV, with small counts suppressed.

    Only you can read the file. The export is recorded in the audit trail.
    """
    try:
        period = Quarter.parse(quarter)
    except Invalid as error:
        raise WrongUse(error.text) from None
    settings = load_site_settings()
    roles = load_roles(settings.roles_file)
    operator_decision = build_decision(settings, why)
    if by_prescriber:
        variant = "by prescriber"
    elif exact:
        variant = "exact"
    else:
        variant = "small cells hidden"
    audit_subject = f"{period}, {variant}"
    async with store_to_change(settings) as store:
        with create_private_file(file) as out:
            await store.write(lambda tx: operator_decision.record(tx, "measures begun", audit_subject))
            # ``measure`` computes the statistics in many short reads. Its ``notes`` and ``hints`` are sentences for the
            # operator.
            statistics = await measure(store.read, period, settings.programme, operator_decision.now(), roles)
            out.write(prescribers_csv(statistics) if by_prescriber else measures_csv(statistics, is_exact=exact))
        row_count = len(statistics.prescribers if by_prescriber else MEASURES)  # MEASURES lists all statistics.
        await store.write(
            lambda tx: operator_decision.record(
                tx, "measures finished", f"{audit_subject}: {format_count(row_count, 'row')}"
            )
        )
    if json:
        print_json({"quarter": str(period), "written": row_count, "notes": [*statistics.notes, *statistics.hints]})
        return
    print_line(f"Wrote {format_count(row_count, 'row')} to {file}.")
    for sentence in (*statistics.notes, *statistics.hints):
        print_stderr(sentence)
    if exact or by_prescriber:
        print_stderr("The file contains unsuppressed small counts. Do not publish it.")
