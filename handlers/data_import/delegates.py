"""Import the links between delegates and their supervisors from a state's previous system (rules 7 and 130)."""

from collections.abc import Mapping, Sequence
from typing import Final

from handlers.context import AnyContext, HandlerContext
from handlers.data_import.accounts import UNKNOWN_ACCOUNT
from handlers.data_import.tally import AcceptedRow, RowRefused, Warnings, store_row_by_row
from handlers.outcomes import Done, Outcome
from handlers.program.roles import Role
from handlers.registry import handles
from messages.errors import FieldFault
from messages.import_ import ROWS_MAX, ImportDelegates, ImportedLink, ImportedRows
from store.accounts import accounts
from store.data_import import imports

_LINK_STATES: Final = {"asked": "is pending", "refused": "was declined", "ended": "was removed"}
"""How a warning describes a link that exists already, but is not approved."""


@handles(ImportDelegates, bulk=True)
async def import_delegates(contexts: Sequence[HandlerContext[ImportDelegates]]) -> list[Outcome]:
    """Store each link as approved on its old day. The days until the supervisor's next confirmation begin now (rule 23)."""
    outcomes: list[Outcome] = []
    for context in contexts:
        if context.message.missing_since_seq is None:  # Otherwise the message only asks which links the extract lacks.
            outcomes += await store_row_by_row([context], store=_store_link, finish=_find_link_warnings)
        else:
            outcomes.append(await _list_missing_links(context, context.message.missing_since_seq))
    return outcomes


async def _list_missing_links(context: AnyContext, since_seq: int) -> Done:
    links = await imports.list_missing_links(context.tx, since_seq, limit=ROWS_MAX)
    return Done(ImportedRows(seq=context.seq, stored=0, repeated=0, refused=(), missing_links=links).as_json())


async def _find_link_warnings(context: AnyContext, rows: Mapping[int, ImportedLink]) -> Warnings:
    """Yield a warning for each account of a link that is not active."""
    for position, row in rows.items():
        for name, account_id in (("delegate_id", row.delegate_id), ("supervisor_id", row.supervisor_id)):
            account = await accounts.get(context.tx, account_id)
            if account is not None and account.state != "active":
                text = f"is {account.state} in this system, so this delegate relationship grants no access"
                yield position, FieldFault(field=name, code="not_active", text=text)


async def _store_link(context: AnyContext, row: ImportedLink) -> AcceptedRow:
    """Validate and store one link, unless the two accounts have or had one."""
    # Even if the row is rejected, the extract does not lack this link.
    await imports.mark_link_listed(context.tx, row.delegate_id, row.supervisor_id, seq=context.seq)
    delegate_role = await load_account_role(context, row.delegate_id, field="delegate_id")
    if not delegate_role.is_delegate:
        raise RowRefused("delegate_id", "is not a delegate account")
    supervisor_role = await load_account_role(context, row.supervisor_id, field="supervisor_id")
    if not supervisor_role.delegates:
        raise RowRefused(
            "supervisor_id", "has a role that cannot have delegates. You can change this in the roles file"
        )
    if row.linked_on > context.today:
        raise RowRefused("linked_on", "is in the future")
    linked_at = context.policy.day_begins(row.linked_on)
    ids = (row.delegate_id, row.supervisor_id)
    if await imports.insert_link(context.tx, *ids, linked_at=linked_at, now=context.now, seq=context.seq):
        return AcceptedRow(is_changed=True)
    state = await imports.load_link_state(context.tx, *ids)
    if state == "approved":
        return AcceptedRow(is_changed=False)
    text = f"was not linked, because this delegate relationship {_LINK_STATES[state]} in this system"
    return AcceptedRow(is_changed=False, differences=[FieldFault(field="delegate_id", code="changed", text=text)])


async def load_account_role(context: AnyContext, account_id: str, *, field: str) -> Role:
    """Return the role of an account in any state. If there is no such account, reject the row because of ``field``."""
    account = await accounts.get(context.tx, account_id)
    if account is None:
        raise RowRefused(field, UNKNOWN_ACCOUNT)
    return context.programme.roles.named_or_removed(account.role)
