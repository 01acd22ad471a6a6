"""Record who really sent a query under a user's name (rules 60, 124).

Audits usually read the sender from the message in the inbox. Two kinds of queries need a record of their own:

* A system operator has sent the query from the command line, under a user's account.
* The query was rejected. Audits still list it after its message has been deleted from the inbox.
"""

from handlers.context import AnyContext
from handlers.outcomes import Done, Outcome, Refuse
from handlers.patients.views import identify_viewer
from handlers.registry import handlers
from messages.message import Message
from messages.values.operators import OPERATOR_PREFIX, parse_app_id
from store.history import query_origins
from store.history.query_origins import Origin
from store.operations.audit import AuditEntry


async def record_origin(context: AnyContext, outcome: Outcome) -> list[AuditEntry]:
    """Store the origin of a query, if it needs a record. Return the entries to add to the audit trail."""
    operator = parse_app_id(context.envelope.app_id)
    if operator is None:
        if _is_recorded_refusal(context.message, outcome) and _asks_for_access(context.message):
            await _store_origin(context, operator_name="")
        return []
    is_finished = isinstance(outcome, Done | Refuse)
    if not is_finished or not _asks_for_access(context.message):
        return []
    account_id = await _store_origin(context, operator.name)
    actor = OPERATOR_PREFIX + operator.name
    return [AuditEntry(actor, "queried as a user", "done", on_behalf=operator.system_user, record=account_id)]


def _is_recorded_refusal(message: Message, outcome: Outcome) -> bool:
    """Return whether the message is a query that was rejected, and whose handler has stored that for audits."""
    return (
        isinstance(outcome, Refuse) and outcome.keeps_writes and message.rights is not None and message.rights.is_query
    )


def _asks_for_access(message: Message) -> bool:
    """Return whether the message names a user, and its reply would have private data or sign that user in."""
    names_user = bool(message.acting)
    return names_user and handlers()[message.kind].gives_access(message)


async def _store_origin(context: AnyContext, operator_name: str) -> str:
    """Store the message's sender and operator, and return the account under which it acted."""
    account_id, _role = await identify_viewer(context)
    origin = Origin(context.envelope.sender, operator_name)
    await query_origins.insert(context.tx, origin, account_id=account_id, now=context.now, seq=context.seq)
    return account_id
