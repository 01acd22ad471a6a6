"""Keep "Access to verify" current on a site whose Dashboard cannot compare all accounts on each visit (rule 21).

Each complete check stores its rows, and which bans it saw. A scheduled job repeats the check within a minute of any change.
Until then, the Dashboard itself examines the few accounts that the change concerns.

A row's ``reference`` is the account to verify, and its ``by`` is the same person's other account, if the ban is on that one.
"""

import json
from collections.abc import Sequence
from dataclasses import replace
from datetime import datetime
from functools import partial
from typing import Final, NamedTuple

from handlers.context import Context
from handlers.digest import (
    DigestContext,
    DigestEntry,
    SectionRows,
    filter_open_tasks,
    load_section_rows,
    sections_by_key,
    store_section_rows,
)
from handlers.registration.access_conflicts import ACCESS_TO_VERIFY, ConflictFinder
from handlers.sweeps import change
from store.accounts import ban_keys, bans
from store.accounts.credentials import UNDATED
from store.operations import digest_sections

_EXAMINED_BANS_MAX: Final = 10
"""Each ban can take as long as the rest of the Dashboard. Only a list or an import brings more in a minute."""


class _Check(NamedTuple):
    """When all accounts were compared, and with which bans."""

    checked_at: datetime
    bans: ban_keys.BanKeys

    def to_json(self) -> str:
        return json.dumps([self.checked_at.isoformat(), [sorted(keys) for keys in self.bans]])

    @classmethod
    def from_json(cls, content: str) -> _Check:
        checked_at, key_lists = json.loads(content)
        return cls(datetime.fromisoformat(checked_at), ban_keys.BanKeys(*map(frozenset, key_lists)))


class _NewBans(NamedTuple):
    """The accounts that were barred since the last check, as far as the Dashboard has time to find them."""

    account_ids: set[str]
    is_incomplete: bool


async def check_all_accounts(context: DigestContext) -> SectionRows:
    """Return the open tasks of all accounts."""
    # The bans are read first, so that one that arrives during the check counts as new.
    check = _Check(context.now, await ban_keys.load(context.tx))
    context.writes.append(partial(_store_check, check=check))
    finder = await ConflictFinder.load(context)
    current = await finder.list_conflicts(await finder.list_suspects())
    conflicts = _keep_ages(current, await _load_entries(context))
    return await filter_open_tasks(context, ACCESS_TO_VERIFY, conflicts, stays_done=True)


async def repeat_outdated_check(context: Context) -> None:
    """Store a new complete check if a ban or a listed account has changed since the last one."""
    last = await _load_check(context)
    has_same_bans = last.bans == await ban_keys.load(context.tx)
    if has_same_bans and not await _select_stale_accounts(context, await _load_entries(context), last):
        return
    digest = DigestContext(tx=context.tx, programme=context.programme, now=context.now)
    rows = await check_all_accounts(digest)
    await change(context, partial(store_section_rows, section=sections_by_key()[ACCESS_TO_VERIFY], section_rows=rows))
    for write in digest.writes:
        await change(context, write)


async def recheck_changed_accounts(context: DigestContext, entries: Sequence[DigestEntry]) -> SectionRows:
    """Update the stored rows for the accounts that have changed, and the people who were barred, since the last check."""
    last = await _load_check(context)
    stale_ids = await _select_stale_accounts(context, entries, last)
    new_bans = await _find_new_bans(context, last)
    if stale_ids or new_bans.account_ids:
        finder = await ConflictFinder.load(context)
        same_people_ids = await finder.list_accounts_of_same_people(new_bans.account_ids)
        ids_to_recheck = stale_ids | new_bans.account_ids | same_people_ids
        rechecked = _keep_ages(await finder.list_conflicts(ids_to_recheck), entries)
        unchanged = [entry for entry in entries if entry.reference not in ids_to_recheck]
        entries = [*rechecked, *unchanged]
    rows = await filter_open_tasks(context, ACCESS_TO_VERIFY, entries, stays_done=True)
    return replace(rows, is_incomplete=new_bans.is_incomplete)


async def _find_new_bans(context: Context, last: _Check) -> _NewBans:
    bans_now = await ban_keys.load(context.tx)
    decided_ids = bans_now.list_new_decisions(last.bans)
    sanction_nos = bans_now.list_new_sanctions(last.bans)
    account_ids = set(decided_ids[:_EXAMINED_BANS_MAX])
    if 0 < len(sanction_nos) <= _EXAMINED_BANS_MAX:  # The many sanctions of a list are all left to the next check.
        account_ids |= await ban_keys.list_holders(context.tx, sanction_nos)
    # Only a complete check traces a sanction to a former or misspelled number.
    return _NewBans(account_ids, is_incomplete=bool(sanction_nos) or len(decided_ids) > _EXAMINED_BANS_MAX)


async def _select_stale_accounts(context: Context, entries: Sequence[DigestEntry], last: _Check) -> set[str]:
    """Return the listed accounts that have changed since the check, or whose user's other account has."""
    if not entries or last.checked_at == UNDATED:
        return {entry.reference for entry in entries}
    involved_ids = {account_id for entry in entries for account_id in (entry.reference, entry.by)}
    changed_ids = await bans.list_changed(context.tx, involved_ids, since=last.checked_at)
    return {entry.reference for entry in entries if changed_ids & {entry.reference, entry.by}}


def _keep_ages(conflicts: Sequence[DigestEntry], last_listed: Sequence[DigestEntry]) -> list[DigestEntry]:
    """Give a task that is still open the age that it had in the last check, because a repeated sanction has a later date."""
    since_by_task = {entry.task: entry.since for entry in last_listed if entry.since}
    return [
        replace(entry, since=entry.since and min(entry.since, since_by_task.get(entry.task, entry.since)))
        for entry in conflicts
    ]


async def _load_entries(context: Context) -> Sequence[DigestEntry]:
    stored = await load_section_rows(context, sections_by_key()[ACCESS_TO_VERIFY])
    if stored is None:
        return ()
    _stored_on, rows = stored
    return rows.entries


async def _load_check(context: Context) -> _Check:
    """Return the last check. Earlier releases stored none, so after an upgrade every ban and change is new."""
    stored = await digest_sections.load(context.tx, digest_sections.ACCESS_CHECK_POSITION)
    if stored is None:
        return _Check(UNDATED, ban_keys.BanKeys())
    _stored_on, content = stored
    return _Check.from_json(content)


async def _store_check(context: Context, check: _Check) -> None:
    await digest_sections.save(context.tx, digest_sections.ACCESS_CHECK_POSITION, context.today, check.to_json())
