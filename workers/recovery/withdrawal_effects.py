"""Take away each kind of access again, from the row with which a lost commit had withdrawn it.

Each function leaves alone what is gone already, because the lost message itself may have been repeated.
"""

from collections.abc import Mapping
from dataclasses import replace
from datetime import date
from typing import Any, Final

from handlers.accounts.states import NEXT_ACCOUNT_STATE
from handlers.accounts.suspensions import record_account_change, set_account_state, update_credential_suspensions
from handlers.context import Context
from messages.message import normalize_address
from store.accounts import accounts, credentials, delegates, factors, suspensions
from store.accounts.credentials import CredentialStatus
from store.contract import Transaction, parse_timestamp
from store.dispensing import contact_changes, dispensers, edited_values, publishers
from store.dispensing.contact_changes import ContactChange
from store.dispensing.dispensers import Dispenser
from store.history import cases
from store.recovery import journal
from store.reviews import reviews

RECOVERY_ACTOR: Final = "pmp recover"
_NO_MESSAGE_SEQ: Final = 0
"""Stands for the inbox number in a row that no message has written."""

type LostRow = Mapping[str, Any]
"""The columns of a row in a change record, by name."""


async def close_account(entry: LostRow, context: Context) -> None:
    """Revoke or deactivate the account, as an entry of its history says."""
    account = await accounts.get_for_update(context.tx, entry["account_id"])
    if account and (state := NEXT_ACCOUNT_STATE[account.state][entry["what"]]):
        await record_account_change(
            context, account.account_id, state, entry["ground"], entry["actor"], entry["reason"]
        )
        await suspensions.decide_eligibility(
            context.tx, account.account_id, state="closed", by=entry["actor"], now=context.now
        )
        await set_account_state(context, account, state)
        context.publish(f"account.{state}", {"account_id": account.account_id})


async def suspend(suspension: LostRow, context: Context) -> None:
    """Begin an administrator's suspension."""
    account = await accounts.get_for_update(context.tx, suspension["account_id"])
    if account is None or NEXT_ACCOUNT_STATE[account.state]["suspended"] is None:
        return
    until_on = _parse_optional_date(suspension["until_on"])
    if await journal.is_suspended_until(context.tx, account.account_id, until_on):
        return
    await suspensions.begin(context.tx, account.account_id, cause="administrator", until_on=until_on, now=context.now)
    await record_account_change(context, account.account_id, "suspended", ground="other", actor=RECOVERY_ACTOR)
    await set_account_state(context, account, "suspended")
    context.publish("account.suspended", {"account_id": account.account_id, "cause": "administrator"})


async def store_credential(row: LostRow, context: Context) -> None:
    """Store the status of a credential. Call ``suspend_for_credentials`` after the last one."""
    if await journal.has_credential_status(context.tx, row):
        return
    kind = row["credential"].partition(":")[0]
    status = CredentialStatus(
        kind=kind,
        scope=row["credential"].removeprefix(kind),
        number=row["number_key"],
        status=row["status"],
        lapses_on=date.fromisoformat(row["lapses_on"]),
        as_of=parse_timestamp(row["as_of"]),
        source=row["source"],
        listed_on=_parse_optional_date(row["listed_on"]),
        term_ends_on=_parse_optional_date(row.get("term_ends_on")),  # Rows from release 0.8.0 lack that column.
    )
    await credentials.store_all(context.tx, [status], _NO_MESSAGE_SEQ)
    await credentials.store_details(context.tx, [status], _NO_MESSAGE_SEQ)


async def suspend_for_credentials(context: Context) -> None:
    """Suspend the accounts that have lost a credential through ``store_credential``."""
    async for page in credentials.changed_by_message(context.tx, _NO_MESSAGE_SEQ):
        await update_credential_suspensions(context, page)


async def remove_mfa(account_id: str, context: Context) -> None:
    """Remove an account's second factor."""
    await factors.remove(context.tx, account_id)


async def remove_login(name: str, context: Context) -> None:
    """Remove a publisher's login."""
    await publishers.remove(context.tx, name)


async def end_link(link: LostRow, context: Context) -> None:
    """End a delegate's link to a supervisor."""
    ids = {"delegate_id": link["delegate_id"], "supervisor_id": link["supervisor_id"]}
    if await delegates.end(context.tx, **ids, now=context.now, reason=link["reason"]):
        context.publish("delegate.unlinked", ids | {"state": "ended"})


async def close_case(case: LostRow, context: Context) -> None:
    """Close an investigator's case."""
    closed_on = date.fromisoformat(case["closed_on"])
    if closed_by := case.get("closed_by"):  # Rows from release 0.10.0 lack that column.
        closed = cases.Case(case["account_id"], case["case_number"])
        reason = case["closing_reason"]
        await cases.close_for_user(context.tx, closed, closed_on=closed_on, closed_by=closed_by, closing_reason=reason)
    else:
        await reviews.close_case(context.tx, case["case_number"], case["account_id"], closed_on=closed_on)


async def remove_submitter(row: LostRow, context: Context) -> None:
    """Stop a sender from submitting for a dispenser."""
    if row["dispenser"] in await publishers.load_dispensers(context.tx, row["sender"]):
        await publishers.disallow(context.tx, row["sender"], [row["dispenser"]])


async def replace_sender_contact(row: LostRow, context: Context) -> None:
    """Replace a sender's contact, if it has another one."""
    if await publishers.load_contact(context.tx, row["sender"]) not in (None, row["contact_email"]):
        await publishers.set_contact(context.tx, row["sender"], row["contact_email"])


async def remove_contact(change: LostRow, address: str, new_first_contact: str, context: Context) -> None:
    """Remove a contact. The first contact is replaced with the one that the lost commit gave the dispenser."""
    key = change["dispenser"]
    before = await contact_changes.load_contacts(context.tx, key)
    if before is None or address not in before.addresses:
        return
    async with edited_values.track(context.tx, key):
        await journal.replace_first_contact(context.tx, key, address, new_first_contact)
    dispenser = await _remove_additional_contact(context.tx, key, address)
    added = {normalize_address(contact) for contact in dispenser.contacts} - before.addresses
    logged_change = ContactChange(tuple(sorted(added)), (address,), change["changed_by"], context.now)
    await contact_changes.insert_change(context.tx, key, logged_change)


async def _remove_additional_contact(tx: Transaction, key: str, address: str) -> Dispenser:
    """Return the dispenser without the address."""
    dispenser = await _load_dispenser(tx, key)
    remaining = tuple(contact for contact in dispenser.further_contacts if normalize_address(contact) != address)
    dispenser = replace(dispenser, further_contacts=remaining)
    await dispensers.set_additional_contacts(tx, dispenser)
    return dispenser


async def _load_dispenser(tx: Transaction, key: str) -> Dispenser:
    """Find a dispenser by its present numbers, because its key may be a number that it no longer has."""
    by_number = await dispensers.load_by_number(tx, await journal.list_other_ids(tx, key)) or {}
    return next(dispenser for dispenser in by_number.values() if dispenser.dispenser == key)


def _parse_optional_date(text: str | None) -> date | None:
    return date.fromisoformat(text) if text else None
