"""Decide what a person's entries on the agencies' lists of authorized staff mean (rules 8 and 97).

For example, an officer is on the list of agency A until a new one drops her. An administrator must then review her account,
even if agency B lists her, because that list may be outdated. A decision to keep the account then holds while B lists her.

Dates are ISO texts as they are stored, which sort like dates.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple


class ListEntry(NamedTuple):
    """One of a person's addresses on the list of one agency."""

    agency_key: str
    dropped_on: str | None
    """None while the address is on the agency's current list."""
    is_reviewed: bool
    """Whether an administrator has kept the account open since the agency's last list."""
    moved_to: str
    """The key of the agency whose list had the person when an administrator kept the account open, if any."""


class CurrentList(NamedTuple):
    """The last list that an agency has sent."""

    agency: str
    sent_on: str
    stored_keys: tuple[str, ...]
    """The agency's key in the database. There are several if its name was once stored with different punctuation."""
    no: int


class Drop(NamedTuple):
    """The list that lacks a person. Drops sort by their date."""

    dropped_on: str
    agency_key: str


@dataclass(frozen=True, slots=True)
class AgencyUser:
    """The holder of an open account whose form names an agency."""

    account_id: str
    name: str
    agency_name: str
    agency_key: str
    needs_listing: bool
    is_active: bool
    entries: Sequence[ListEntry]
    """The person's entries on all agencies' lists, current or not."""


def find_unreviewed_drop(user: AgencyUser, lists: Mapping[str, CurrentList]) -> Drop | None:
    """Return the list that puts an account's eligibility in question. There is none while its own agency lists its holder."""
    present_keys = collect_present_keys(user.entries)
    if user.agency_key in present_keys:
        return None
    # While some agency lists the person, only a drop by the own agency counts.
    entries = [entry for entry in user.entries if entry.agency_key == user.agency_key or not present_keys]
    # Only the last drop counts, because an earlier one is that of a former address or a former agency.
    last_dropped_on = max((entry.dropped_on or "" for entry in entries), default="")
    for entry in sorted(entries, reverse=True):
        if entry.dropped_on == last_dropped_on and not entry.is_reviewed and entry.moved_to not in present_keys:
            return Drop(last_dropped_on, entry.agency_key)
    is_unlisted = not present_keys and is_omitted(user, lists)
    return Drop(lists[user.agency_key].sent_on, user.agency_key) if is_unlisted else None


def collect_present_keys(entries: Iterable[ListEntry]) -> set[str]:
    """Return the agencies whose current lists have the person."""
    return {entry.agency_key for entry in entries if entry.dropped_on is None}


def is_omitted(user: AgencyUser, lists: Mapping[str, CurrentList]) -> bool:
    """Return whether the user must be on the agency's list, but has never been, which is possible after an import."""
    was_listed = any(entry.agency_key == user.agency_key for entry in user.entries)
    return user.needs_listing and user.agency_key in lists and not was_listed


def list_former_agencies(entries: Sequence[ListEntry], own_key: str) -> dict[str, str]:
    """Return the date on which each agency dropped a person who went to another one. ``own_key`` is the agency on the form."""
    present_keys = collect_present_keys(entries)
    if own_key in present_keys:
        return {}
    last_drops = _find_last_drops(entry for entry in entries if entry.agency_key not in present_keys)
    if last_drops and not present_keys:
        # No list shows that the person went elsewhere after the latest drop, so an administrator decides about it (rule 8).
        latest_key = max(last_drops, key=lambda agency_key: last_drops[agency_key])
        del last_drops[latest_key]
    return last_drops


def _find_last_drops(entries: Iterable[ListEntry]) -> dict[str, str]:
    """Return the date of each agency's last drop."""
    drops = [Drop(entry.dropped_on, entry.agency_key) for entry in entries if entry.dropped_on is not None]
    oldest_first = sorted(drops, key=lambda drop: drop.dropped_on)
    return {drop.agency_key: drop.dropped_on for drop in oldest_first}  # A later drop overwrites an earlier one.
