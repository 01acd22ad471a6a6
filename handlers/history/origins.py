"""Record who sent a query under a user's name, if the inbox will not tell (rules 60, 124)."""

from __future__ import annotations

from handlers.context import AnyContext
from handlers.outcomes import Done, Outcome, Refuse
from handlers.patients.views import identify_viewer
from handlers.registry import handlers
from messages.values.operators import OPERATOR_PREFIX, parse_app_id
from store.history import query_origins
from store.history.query_origins import Origin
from store.operations.audit import AuditEntry


async def record_origin(context: AnyContext, outcome: Outcome) -> list[AuditEntry]:
    """Store the operator of a command's query, and the sender of a rejected query. Return the operator's audit entry, if any."""
    message = context.message
    operator = parse_app_id(context.envelope.app_id)
    # A rejected message leaves no trace of its sender when it is deleted from the inbox.
    is_recorded_refusal = isinstance(outcome, Refuse) and outcome.is_kept and message.rights.is_query
    is_from_command = operator is not None and isinstance(outcome, Done | Refuse)
    if not (is_recorded_refusal or is_from_command):
        return []
    if not message.acting or not handlers()[message.kind].gives_access(message):
        return []
    account_id, _role = await identify_viewer(context)
    origin = Origin(context.envelope.sender, operator.name if operator else "")
    await query_origins.insert(context.tx, origin, account_id=account_id, now=context.now, seq=context.seq)
    if operator is None:
        return []
    actor = OPERATOR_PREFIX + operator.name
    return [AuditEntry(actor, "queried as a user", "done", on_behalf=operator.system_user, record=account_id)]
