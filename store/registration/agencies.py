"""Store the lists of authorized staff that agencies send, and completed trainings (rules 8 and 9).

Some roles, such as law enforcement, require the person to be on their agency's current list. An administrator reviews
the account of a person who is on no current list under any of their addresses, if a list has dropped them or if their
agency's list has always omitted them. The second reason applies only to the ``listed_roles``, which require the list.
"""

from __future__ import annotations

import json
from collections.abc import AsyncIterator, Collection, Mapping, Sequence
from dataclasses import dataclass
from datetime import date, datetime
from operator import itemgetter

from messages.approval import ApprovalAgencyListReceived
from messages.message import normalize_address
from store.contract import Row, Transaction
from store.fields import run_with_attribute_parameters
from store.paging import SortColumn, paged


@dataclass(frozen=True, slots=True)
class DelistedAccount:
    """An account whose holder is not on the agency's new list. An administrator checks it (rule 8)."""

    account_id: str
    agency: str
    dropped_on: date
    is_active: bool = True


@dataclass(frozen=True, slots=True)
class _AgencyUser:
    """The holder of an open account whose form names an agency."""

    account_id: str
    name: str
    agency_key: str
    needs_listing: bool
    is_active: bool
    entries: Sequence[Row]
    """The person's entries on all agencies' lists, current or not."""


def normalise_agency(name: str) -> str:
    """Return the form of an agency's name in which two names are compared, without regard to case and spaces."""
    return " ".join(name.split()).casefold()


async def get_list_date(tx: Transaction, agency: str) -> date | None:
    """Return the date of an agency's current list, or None if it never sent one."""
    row = await tx.row("agencies.last_list", agency_key=normalise_agency(agency))
    return None if row is None else date.fromisoformat(row["sent_on"])


async def replace_list(tx: Transaction, message: ApprovalAgencyListReceived, *, now: datetime, seq: int) -> None:
    """Replace an agency's list. People who are not on the new one are marked as dropped.

    ``seq`` is the inbox number of the message.
    """
    agency_key = normalise_agency(message.agency)
    sent_on = message.sent_on.isoformat()
    names_by_address = {normalize_address(person.email): person.name for person in message.persons}
    # The statement's other parameters are the message's fields of the same names.
    await run_with_attribute_parameters(
        tx,
        "agencies.insert_list",
        message,
        agency_key=agency_key,
        persons=len(names_by_address),
        recorded_by=message.administrator,
        received_at=now,
        seq=seq,
    )
    # Drop everyone first. Inserting the new list then reinstates those who are on it.
    await tx.run("agencies.drop_all", agency_key=agency_key, dropped_on=sent_on)
    rows = [(agency_key, address, name, sent_on) for address, name in names_by_address.items()]
    await tx.insert_all("agencies.list_person", rows)


async def is_listed(tx: Transaction, agency: str, email: str) -> bool:
    """Return whether an address is on the current list of this agency."""
    key = normalise_agency(agency)
    return await tx.row("agencies.is_listed", agency_key=key, email_key=normalize_address(email)) is not None


async def list_agencies(tx: Transaction, email: str) -> tuple[str, ...]:
    """Return the names of the agencies whose current lists have this address."""
    rows = await tx.rows("agencies.listing", email_key=normalize_address(email))
    return tuple(sorted(row["agency"] for row in rows))


async def delisted_accounts(
    tx: Transaction, *, page: int = 500, listed_roles: Collection[str] = ()
) -> AsyncIterator[Sequence[DelistedAccount]]:
    """Yield the accounts that await an administrator's review (rule 8)."""
    lists = await _load_current_lists(tx)
    if not lists:
        return
    async for rows in paged(tx, "agencies.unlisted", page=page, after={"after_no": SortColumn("no", starts_after=0)}):
        delisted: list[DelistedAccount] = []
        for row in rows:
            entries = await _load_entries(tx, row["account_id"]) if row["trace"] else ()
            user = _build_user(row, row["agency_name"], entries, listed_roles)
            if account := _find_delisting(user, lists):
                delisted.append(account)
        if delisted:
            yield delisted


async def find_dropping_agency(tx: Transaction, email: str, *, listed_roles: Collection[str] = ()) -> str | None:
    """Return the agency whose list lacks the open account with this address, if it still awaits a review, or None."""
    user = await _find_user(tx, email, listed_roles)
    delisted = user and _find_delisting(user, await _load_current_lists(tx))
    return delisted.agency if delisted else None


async def keep_account_open(tx: Transaction, email: str, today: date, *, listed_roles: Collection[str] = ()) -> bool:
    """Store that an account stays open, until a list drops its holder again. Return False if it awaits no review."""
    user = await _find_user(tx, email, listed_roles)
    lists = await _load_current_lists(tx)
    if user is None or _find_delisting(user, lists) is None:
        return False
    if _is_omitted(user, lists):
        sent_on = lists[user.agency_key]["sent_on"]
        await tx.run(
            "agencies.add_omitted",
            agency_key=user.agency_key,
            email_key=normalize_address(email),
            name=user.name,
            listed_on=sent_on,
            dropped_on=sent_on,
        )
    for address in await _list_addresses(tx, user.account_id):
        await run_with_attribute_parameters(tx, "agencies.keep", email_key=address, kept_on=today)
    return True


async def has_moved_since(tx: Transaction, account_id: str, request_id: str, *, own_agency: str) -> bool:
    """Return whether a user has left an agency for another one's list after this request for a report (rule 97).

    A user who is on the list of the agency on the form has not moved, so correcting a wrong list restores the access.
    """
    entries = await _load_entries(tx, account_id)
    for agency_key, dropped_on in _list_former_agencies(entries, normalise_agency(own_agency)).items():
        if await tx.row(
            "agencies.list_after_request", request_id=request_id, agency_key=agency_key, sent_on=dropped_on
        ):
            return True
    return False


async def load_listing_keys(tx: Transaction, account_id: str) -> set[str]:
    """Return the keys of the agencies that list a user, or once did."""
    return {entry["agency_key"] for entry in await _load_entries(tx, account_id)}


def _list_former_agencies(entries: Sequence[Row], own_key: str) -> dict[str, str]:
    """Return the date on which each agency dropped a person who went to another one."""
    present_keys = {entry["agency_key"] for entry in entries if entry["dropped_on"] is None}
    if own_key in present_keys:
        return {}
    drops = [entry for entry in entries if entry["agency_key"] not in present_keys]
    last_drops = {entry["agency_key"]: entry["dropped_on"] for entry in sorted(drops, key=itemgetter("dropped_on"))}
    if last_drops and not present_keys:  # An administrator decides about a person who is on no list (rule 8).
        del last_drops[max(last_drops, key=last_drops.__getitem__)]
    return last_drops


async def _load_current_lists(tx: Transaction) -> dict[str, Row]:
    return {row["agency_key"]: row for row in await tx.rows("agencies.current_lists")}


async def _find_user(tx: Transaction, email: str, listed_roles: Collection[str]) -> _AgencyUser | None:
    row = await tx.row("agencies.user_by_address", email_key=normalize_address(email))
    if row is None:
        return None
    agency_name = json.loads(row["applicant"]).get("agency_name")
    if agency_name is None:
        return None
    return _build_user(row, agency_name, await _load_entries(tx, row["account_id"]), listed_roles)


def _build_user(row: Row, agency_name: str, entries: Sequence[Row], listed_roles: Collection[str]) -> _AgencyUser:
    return _AgencyUser(
        account_id=row["account_id"],
        name=f"{row['first_name']} {row['last_name']}",
        agency_key=normalise_agency(agency_name),
        needs_listing=row["role"] in listed_roles,
        is_active=row["state"] == "active",
        entries=entries,
    )


async def _list_addresses(tx: Transaction, account_id: str) -> list[str]:
    return [row["email_key"] for row in await tx.rows("agencies.addresses_of", account_id=account_id)]


async def _load_entries(tx: Transaction, account_id: str) -> list[Row]:
    entries: list[Row] = []
    for address in await _list_addresses(tx, account_id):
        entries += await tx.rows("agencies.entries", account_id=account_id, email_key=address)
    return entries


def _find_delisting(user: _AgencyUser, lists: Mapping[str, Row]) -> DelistedAccount | None:
    """Return the list that puts an account's eligibility in question, or None."""
    if any(entry["dropped_on"] is None for entry in user.entries):
        return None
    if drops := _list_unreviewed_drops(user.entries):
        dropped_on, agency_key = max(drops)
    elif _is_omitted(user, lists):
        dropped_on, agency_key = lists[user.agency_key]["sent_on"], user.agency_key
    else:
        return None
    return DelistedAccount(user.account_id, lists[agency_key]["agency"], date.fromisoformat(dropped_on), user.is_active)


def _list_unreviewed_drops(entries: Sequence[Row]) -> list[tuple[str, str]]:
    """Return the date and agency of each agency's last drop, unless the account was kept after it.

    An earlier drop does not count, because a list that replaces a person's address drops the former one.
    """
    last_drops = {entry["agency_key"]: entry["dropped_on"] for entry in sorted(entries, key=itemgetter("dropped_on"))}
    drops = {(entry["dropped_on"], entry["agency_key"]) for entry in entries if entry["kept_on"] is None}
    return [(dropped_on, agency_key) for dropped_on, agency_key in drops if dropped_on == last_drops[agency_key]]


def _is_omitted(user: _AgencyUser, lists: Mapping[str, Row]) -> bool:
    """Return whether the user must be on the agency's list, but has never been, which is possible after an import."""
    was_listed = any(entry["agency_key"] == user.agency_key for entry in user.entries)
    return user.needs_listing and user.agency_key in lists and not was_listed


async def record_training(tx: Transaction, registration_id: str, *, trained_on: date, by: str, now: datetime) -> bool:
    """Store a completed training. Return False if there is one already."""
    inserted = await run_with_attribute_parameters(
        tx, "agencies.train", registration_id=registration_id, recorded_by=by, trained_on=trained_on, recorded_at=now
    )
    return inserted == 1


async def is_trained(tx: Transaction, account_id: str) -> bool:
    """Return whether the holder of an account, or an applicant, completed the training."""
    return await tx.row("agencies.trained", registration_id=account_id) is not None
