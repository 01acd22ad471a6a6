"""Show administrators the program's statistics for recent quarters (rule 128). A *measure* is one statistic."""

from collections.abc import Iterable
from typing import Final

from starlette.exceptions import HTTPException
from starlette.responses import Response

from frontends.portal.request_context import RequestContext
from frontends.portal.routing import page
from frontends.portal.trends import build_trend, format_measure, get_cell
from messages.lists.figures import ListedFigures

_NOTE_WORDING: Final = {
    "long_acting_new and multiple_providers": "the counts of opioid-naive patients and of patients with multiple providers",
    "The database has no fills for": "No dispensing data is available for",
    "The store has no fills of": "No dispensing data is available for",  # The wording of earlier releases.
    "Set PMP_PROGRAMME__BEGINS_ON to exclude them.": (
        "To exclude them, ask your system administrator to set PMP_PROGRAMME__BEGINS_ON."
    ),
}
"""Replacements for the parts of a stored note that address a system administrator."""


@page("/admin/figures", "administer")
async def show_statistics(context: RequestContext) -> Response:
    """Show each measure as a chart and in a table, and when each quarter was computed."""
    statistics = await context.read_one("figures", ListedFigures)
    has_statistics = any(quarter.all for quarter in statistics.quarters)  # ``all`` has the values for all patients.
    trends = [build_trend(measure, statistics.quarters) for measure in statistics.measures] if has_statistics else []
    return context.render(
        "figures.html",
        "Statistics",
        listed=statistics,
        trends=trends,
        get_cell=get_cell,
        figure_text=format_measure,
        notes_text=_format_notes,
    )


def _format_notes(notes: Iterable[str]) -> str:
    text = " ".join(notes)
    for stored, shown in _NOTE_WORDING.items():
        text = text.replace(stored, shown)
    return text


@page("/admin/figures/{quarter}", "administer")
async def download(context: RequestContext) -> Response:
    """Return a quarter's statistics as CSV."""
    statistics = await context.read_one("figures", ListedFigures)
    for quarter in statistics.quarters:
        if quarter.quarter == context.path["quarter"] and quarter.csv is not None:
            disposition = f'attachment; filename="measures-{quarter.quarter}.csv"'
            return Response(quarter.csv, media_type="text/csv", headers={"Content-Disposition": disposition})
    raise HTTPException(404)
