"""Store what the licensing system reports. Suspend or reinstate the accounts that need these credentials (rules 5, 21)."""

from __future__ import annotations

from datetime import date, datetime

from pydantic import JsonValue

from handlers.accounts.numbers import check_unused, has_lapsed_dea, recount_prescriber
from handlers.accounts.states import lapses_on
from handlers.accounts.suspensions import CAUSES, REGISTER, apply_credentials, record
from handlers.context import AnyContext, HandlerContext
from handlers.outcomes import Done, Refuse
from handlers.registry import handles
from handlers.rights.users import ACCOUNT_UNKNOWN
from messages.credential import CredentialChanged, CredentialRosterReceived, CspHolder, PartlyReadHolder
from messages.values.identifiers import dea_is_valid
from messages.values.typed import plain_number, read_npi, split_dea
from store.accounts import accounts, credentials
from store.accounts.credentials import CredentialStatus
from store.reviews import additional_dea_numbers


@handles(CredentialChanged)
async def change_credential(context: HandlerContext[CredentialChanged]) -> Done:
    """Store the status of one credential, and apply it to the accounts that need it (rule 21)."""
    message = context.message
    if message.account_id is not None and await accounts.get_for_update(context.tx, message.account_id) is None:
        raise ACCOUNT_UNKNOWN
    number = await _number(context)
    if message.account_id is not None and message.credential == "dea":
        held = await credentials.number_of(context.tx, message.account_id, "dea")
        if held != plain_number(number):
            await check_unused(context.tx, message.account_id, [number], field="number")
    as_of = min(message.as_of or context.now, context.now)
    ends_on = lapses_on(message.status, message.expires_on, context.policy.local_date(as_of))
    status = CredentialStatus(message.credential, number, message.status, ends_on, as_of)
    is_new = await credentials.store_all(context.tx, [status], context.seq)
    if message.account_id is not None and message.number is not None and not await _stays_further(context, status):
        await _hold(context, message.account_id, status)
    elif not is_new:
        raise Refuse("superseded", "What was true later is known already.", field="as_of")
    changed = await _apply_changes(context)
    if message.account_id is not None:
        changed += await apply_credentials(context, await credentials.of_account(context.tx, message.account_id))
    context.publish("credential.changed", {"credential": message.credential, "account_id": message.account_id})
    return Done({"accounts_changed": changed})


async def _hold(context: AnyContext, account_id: str, status: CredentialStatus) -> None:
    """Make this the number on which the account's access depends. An earlier DEA number stays its own, unless it has lapsed."""
    tx, kind = context.tx, status.kind
    earlier = await credentials.number_of(tx, account_id, kind)
    if earlier is not None and credentials.match_key(kind, earlier) == credentials.match_key(kind, status.number):
        return
    stays = kind == "dea" and not await has_lapsed_dea(context, account_id)
    await credentials.set_number(tx, account_id, kind, status.number)
    if earlier is not None and stays:
        for number in (earlier, status.number):
            await additional_dea_numbers.add(tx, account_id, number, counts_as=earlier)
    if kind == "dea":
        await recount_prescriber(tx, account_id)
    await record(context, account_id, "number", CAUSES[kind], REGISTER, plain_number(status.number))


async def _stays_further(context: HandlerContext[CredentialChanged], status: CredentialStatus) -> bool:
    """Return whether this is a further DEA number. It becomes the main one only if it is valid and that one has lapsed."""
    tx, account_id = context.tx, context.message.account_id
    assert account_id is not None
    further = await additional_dea_numbers.of_account(tx, account_id) if status.kind == "dea" else ()
    if plain_number(status.number) not in map(plain_number, further):
        return False
    return not await has_lapsed_dea(context, account_id) or status.lapses_on <= context.today


async def _number(context: HandlerContext[CredentialChanged]) -> str:
    message = context.message
    if message.number is not None:
        if message.credential == "dea" and not dea_is_valid(split_dea(message.number)[0]):
            raise Refuse("not_a_dea_number", "The number is no DEA number: its check digit is wrong.", field="number")
        return message.number
    assert message.account_id is not None  # the model asks for one of the two
    held = await credentials.number_of(context.tx, message.account_id, message.credential)
    if held is None:
        raise Refuse("number_unknown", "The account holds no such credential: name its number.", field="number")
    return held


@handles(CredentialRosterReceived)
async def store_roster(context: HandlerContext[CredentialRosterReceived]) -> Done:
    """Store the status of many CSP registrations, and apply it to the accounts that need them (rules 5, 21).

    The answer names the cells that cannot be read. Only these are left out, so that no revocation is lost.
    """
    as_of = min(context.message.as_of, context.now)
    reported_on = context.policy.local_date(as_of)
    statuses, wrong = list[CredentialStatus](), list[JsonValue]()
    for number, holder in enumerate(context.message.holders):
        status, left_out = _status(holder, as_of, reported_on)
        statuses.append(status)
        wrong += [f"holders.{number}.{name}" for name in left_out]
    news = await credentials.store_all(context.tx, statuses, context.seq)
    changed = await _apply_changes(context)
    context.publish("credential.roster_received", {"holders": len(statuses), "as_of": as_of.isoformat()})
    return Done({"news": news, "accounts_changed": changed, "wrong": wrong})


def _status(holder: CspHolder, as_of: datetime, reported_on: date) -> tuple[CredentialStatus, list[str]]:
    """Return what to store of a holder, and the names of the cells that cannot be read."""
    left_out, npi = list(holder.left_out) if isinstance(holder, PartlyReadHolder) else [], ""
    try:
        npi = read_npi(holder.npi) if holder.npi else ""
    except ValueError:
        left_out.append("npi")
    ends_on = lapses_on(holder.status, holder.expires_on, reported_on)
    status = CredentialStatus(
        "csp", holder.csp_number, holder.status, ends_on, as_of, holder.name, holder.email or "", npi
    )
    return status, left_out


async def _apply_changes(context: AnyContext) -> int:
    """Apply the credentials that this message changed. Return how many suspensions began or ended."""
    pages = credentials.changed_by_message(context.tx, context.seq)
    return sum([await apply_credentials(context, page) async for page in pages])
