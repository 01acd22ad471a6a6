"""The page Actions."""

from __future__ import annotations

from typing import Final

from starlette.responses import Response

from store.contract import Row
from store.operations import overview
from workers.web.console.request_context import Visit

_ACTS_MAX: Final = 200


async def actions_page(visit: Visit) -> Response:
    """Show what operators did and why."""
    rows = await visit.site.store.read(lambda tx: overview.newest_acts(tx, most=_ACTS_MAX))
    lines: list[tuple[Row, int]] = []
    for row in rows:
        if lines and _is_same(lines[-1][0], row):
            lines[-1] = (lines[-1][0], lines[-1][1] + 1)
        else:
            lines.append((row, 1))
    proof = (await visit.site.snapshots.latest()).status.proof
    return await visit.page("actions", "Actions of operators", proof=proof, lines=lines)


def _is_same(one: Row, other: Row) -> bool:
    """Return whether two lines are parts of one bulk action: the same act with the same reason in the same minute."""
    return (
        all(one[name] == other[name] for name in ("act", "operator", "why"))
        and one["acted_at"][:16] == other["acted_at"][:16]
    )
