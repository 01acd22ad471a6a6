"""The console page Operator actions: the audit trail of what operators did."""

from typing import Final

from starlette.responses import Response

from frontends.console.request_context import ConsoleContext
from store.contract import Row
from store.operations import overview

_ACTIONS_MAX: Final = 200
_MINUTE_CHARS: Final = len("2026-12-27T10:15")


async def actions_page(context: ConsoleContext) -> Response:
    """Show what operators did and why. The entries of one bulk action become one line with a count."""
    entries = await context.site.store.read(lambda tx: overview.list_operator_actions(tx, limit=_ACTIONS_MAX + 1))
    lines: list[tuple[Row, int]] = []
    for entry in entries[:_ACTIONS_MAX]:
        if lines:
            first_entry, count = lines[-1]
            if _is_same_bulk_action(first_entry, entry):
                lines[-1] = (first_entry, count + 1)
                continue
        lines.append((entry, 1))
    snapshot = await context.site.snapshots.latest()
    integrity_check = snapshot.status.proof
    cut_off_at = _ACTIONS_MAX if len(entries) > _ACTIONS_MAX else None
    return await context.page("actions", "Operator actions", proof=integrity_check, lines=lines, cut_off_at=cut_off_at)


def _is_same_bulk_action(entry: Row, other: Row) -> bool:
    """Return whether two entries have the same action, operator and reason, and were made in the same minute."""
    return (
        all(entry[column] == other[column] for column in ("act", "operator", "why"))
        and entry["acted_at"][:_MINUTE_CHARS] == other["acted_at"][:_MINUTE_CHARS]
    )
