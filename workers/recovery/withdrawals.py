"""Read from changed rows which access was withdrawn or given, and withdraw it again after a failover.

The rows show a withdrawal whatever caused it: a message of its own, one row of a list, a wider change of a pharmacy or an
operator's command. So it takes effect even if its message cannot be repeated.
"""

from __future__ import annotations

import json
from collections.abc import Awaitable, Callable, Iterable, Mapping
from dataclasses import dataclass, field, replace
from datetime import date
from functools import partial
from typing import Any, Final

from handlers.accounts.states import NEXT_ACCOUNT_STATE
from handlers.accounts.suspensions import record_account_change, set_account_state, update_credential_suspensions
from handlers.accounts.validity import ACTIVE_STATUSES
from handlers.context import Context
from messages.credential import SANCTIONS
from messages.message import normalize_address
from store.accounts import accounts, credentials, delegates, factors, suspensions
from store.accounts.credentials import CredentialStatus
from store.contract import parse_timestamp
from store.dispensing import contact_changes, dispensers, edited_values, publishers
from store.dispensing.contact_changes import ContactChange
from store.history import cases
from store.recovery import journal
from store.recovery.changes import ChangedRow
from store.recovery.later_index import Subject
from store.reviews import reviews

RECOVERY_ACTOR: Final = "pmp recover"
_NO_MESSAGE_SEQ: Final = 0
"""Stands for the inbox number in a row that no message has written."""

_Row = Mapping[str, Any]


@dataclass(frozen=True, slots=True)
class Withdrawal:
    """One access that was taken away."""

    apply: Callable[[Context], Awaitable[object]]
    """Takes the access away, unless it is gone already."""
    restored_by: tuple[Subject, ...]
    """The decisions, as ``AccessChanges.decided`` names them, that restore or replace it."""
    record_id: str = ""
    """The account or dispenser that it concerns."""
    holder: str = ""
    """The submitter or contact that a dispenser has lost."""
    offset: int = 0
    """The stream offset of its change record."""


@dataclass(slots=True)
class AccessChanges:
    """Collects the net effect of changed rows on access. Add the rows in their order."""

    withdrawn: dict[Subject, Withdrawal] = field(default_factory=dict)
    decided: set[Subject] = field(default_factory=set)
    """The access that was given, or whose terms were set anew."""
    offset: int = 0
    """The stream offset of the rows that are being added."""
    _first_contacts: dict[str, str] = field(default_factory=dict)

    def add(self, row: ChangedRow) -> None:
        """Take the next changed row."""
        values = row.values
        match row.table.name, row.is_deleted:
            case "account_history", False:
                self._add_account_decision(values)
            case "suspensions", False if values["cause"] == "administrator":
                self._add_suspension(values)
            case "credentials", False:
                self._add_credential(values)
            case "second_factors", _:
                account_id = values["account_id"]
                self._set(("MFA", account_id), row.is_deleted, lambda context: factors.remove(context.tx, account_id))
            case "delegate_links", False:
                access: Subject = ("delegate", values["delegate_id"], values["supervisor_id"])
                is_over = values["state"] in ("refused", "ended")
                self._set(access, is_over, partial(_end_link, values), record_id=values["delegate_id"])
            case "cases", False:
                access = ("case", values["account_id"], values["case_number"])
                is_closed = values["closed_on"] is not None
                self._set(access, is_closed, partial(_close_case, values), record_id=values["account_id"])
            case "publishers", False:
                name = values["name"]
                self._set(("login", name), values["is_removed"], lambda context: publishers.remove(context.tx, name))
            case "dispenser_submitters", _:
                self._add_submitter(values, is_deleted=row.is_deleted)
            case "dispensers", False:
                self._first_contacts[values["dispenser"]] = values["contact_email"]
            case "contact_changes", False:
                self._add_contact_change(values)
            case "sender_contacts", False:
                access = ("sender contact", values["sender"])
                self._set(access, True, partial(_replace_sender_contact, values))
                self.decided.add(access)

    def _set(
        self, access: Subject, is_withdrawn: bool, apply: Callable[[Context], Awaitable[object]], **details: Any
    ) -> None:
        if is_withdrawn:
            details.setdefault("restored_by", (access,))
            self.withdrawn[access] = Withdrawal(apply, **details, offset=self.offset)
        else:
            self._give(access)

    def _give(self, access: Subject) -> None:
        self.withdrawn.pop(access, None)
        self.decided.add(access)

    def _add_account_decision(self, entry: _Row) -> None:
        account_id = entry["account_id"]
        if entry["what"] in ("revoked", "deactivated"):
            self._set(("account", account_id), True, partial(_close_account, entry), record_id=account_id)
        elif entry["what"] == "reinstated":
            self._give(("account", account_id))
            self._give(("suspension", account_id))

    def _add_suspension(self, suspension: _Row) -> None:
        access = ("suspension", suspension["account_id"])
        if suspension["ended_at"] is None:
            self._set(access, True, partial(_suspend, suspension), record_id=suspension["account_id"])
            self.decided.add(access)  # Its end date replaces that of an earlier suspension.
        else:
            self.withdrawn.pop(access, None)

    def _add_credential(self, credential: _Row) -> None:
        access = ("credential", credential["credential"], credential["number_key"])
        renewal = (*access, "renewal")
        # The store keeps the more recent of two statuses by itself. Only those of the same time depend on their order.
        same_time = (*access, credential["as_of"])
        self.decided.add(renewal if credential["source"] == "administrator" else same_time)
        # An administrator's renewal ends an expiration, but no sanction (rule 21).
        restored_by = (same_time,) if credential["status"] in SANCTIONS else (same_time, renewal)
        # A row on hold has suspended nobody. Rows from release 0.7.0 lack that column.
        is_withdrawn = credential["status"] not in ACTIVE_STATUSES and not credential.get("hold")
        self._set(access, is_withdrawn, partial(_store_credential, credential), restored_by=restored_by)

    def _add_submitter(self, row: _Row, *, is_deleted: bool) -> None:
        access = ("submitter", row["dispenser"], row["sender"])
        # Every change of a dispenser's submitters deletes all of them, and inserts those that remain.
        if is_deleted or self.withdrawn.pop(access, None) is None:
            remove = partial(_remove_submitter, row)
            self._set(access, is_deleted, remove, record_id=row["dispenser"], holder=row["sender"])

    def _add_contact_change(self, change: _Row) -> None:
        key = change["dispenser"]
        for address in json.loads(change["added"]):
            self._give(("contact", key, address))
        for address in json.loads(change["removed"]):
            remove = partial(_remove_contact, change, address, self._first_contacts.get(key, ""))
            self._set(("contact", key, address), True, remove, record_id=key, holder=address)


async def apply_withdrawals(context: Context, withdrawals: Iterable[Withdrawal]) -> None:
    """Take away the access that still exists, and suspend the accounts that have lost a credential."""
    for withdrawal in withdrawals:
        await withdrawal.apply(context)
    async for page in credentials.changed_by_message(context.tx, _NO_MESSAGE_SEQ):
        await update_credential_suspensions(context, page)


async def _close_account(entry: _Row, context: Context) -> None:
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


async def _suspend(suspension: _Row, context: Context) -> None:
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


async def _store_credential(row: _Row, context: Context) -> None:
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


async def _end_link(link: _Row, context: Context) -> None:
    ids = {"delegate_id": link["delegate_id"], "supervisor_id": link["supervisor_id"]}
    if await delegates.end(context.tx, **ids, now=context.now, reason=link["reason"]):
        context.publish("delegate.unlinked", ids | {"state": "ended"})


async def _close_case(case: _Row, context: Context) -> None:
    closed_on = date.fromisoformat(case["closed_on"])
    if closed_by := case.get("closed_by"):  # Rows from release 0.10.0 lack that column.
        closed = cases.Case(case["account_id"], case["case_number"])
        reason = case["closing_reason"]
        await cases.close_for_user(context.tx, closed, closed_on=closed_on, closed_by=closed_by, closing_reason=reason)
    else:
        await reviews.close_case(context.tx, case["case_number"], case["account_id"], closed_on=closed_on)


async def _remove_submitter(row: _Row, context: Context) -> None:
    if row["dispenser"] in await publishers.load_dispensers(context.tx, row["sender"]):
        await publishers.disallow(context.tx, row["sender"], [row["dispenser"]])


async def _replace_sender_contact(row: _Row, context: Context) -> None:
    if await publishers.load_contact(context.tx, row["sender"]) not in (None, row["contact_email"]):
        await publishers.set_contact(context.tx, row["sender"], row["contact_email"])


async def _remove_contact(change: _Row, address: str, new_first_contact: str, context: Context) -> None:
    """Remove a contact. The first contact is replaced with the one that the lost commit gave the dispenser."""
    tx = context.tx
    key = change["dispenser"]
    before = await contact_changes.load_contacts(tx, key)
    if before is None or address not in before.addresses:
        return
    async with edited_values.track(tx, key):
        await journal.replace_first_contact(tx, key, address, new_first_contact)
    # Its key may be a number that it no longer has.
    registered = await dispensers.load_by_number(tx, await journal.list_other_ids(tx, key)) or {}
    dispenser = next(found for found in registered.values() if found.dispenser == key)
    remaining = tuple(other for other in dispenser.further_contacts if normalize_address(other) != address)
    dispenser = replace(dispenser, further_contacts=remaining)
    await dispensers.set_additional_contacts(tx, dispenser)
    added = tuple(sorted({normalize_address(other) for other in dispenser.contacts} - before.addresses))
    await contact_changes.insert_change(tx, key, ContactChange(added, (address,), change["changed_by"], context.now))


def _parse_optional_date(text: str | None) -> date | None:
    return date.fromisoformat(text) if text else None
