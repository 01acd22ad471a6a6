"""Keep "Access to verify" current on a site whose Dashboard cannot compare all accounts on each visit (rule 21).

Each complete check stores its rows, and which bans it saw. A scheduled job repeats the check within a minute of any change.
Until then, the Dashboard itself examines the few accounts that the change concerns.
"""

from __future__ import annotations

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
    bans_now = await ban_keys.load(context.tx)
    decided_ids, sanction_nos = bans_now.list_new_decisions(last.bans), bans_now.list_new_sanctions(last.bans)
    barred_ids = set(decided_ids[:_EXAMINED_BANS_MAX])
    if 0 < len(sanction_nos) <= _EXAMINED_BANS_MAX:
        barred_ids |= await ban_keys.list_holders(context.tx, sanction_nos)
    if stale_ids or barred_ids:
        finder = await ConflictFinder.load(context)
        stale_ids |= barred_ids | await finder.list_accounts_of_same_people(barred_ids)
        unchanged = [entry for entry in entries if entry.reference not in stale_ids]
        entries = [*_keep_ages(await finder.list_conflicts(stale_ids), entries), *unchanged]
    rows = await filter_open_tasks(context, ACCESS_TO_VERIFY, entries, stays_done=True)
    # Only a complete check traces a sanction to a former or misspelled number.
    return replace(rows, is_incomplete=bool(sanction_nos) or len(decided_ids) > _EXAMINED_BANS_MAX)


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
    _, rows = await load_section_rows(context, sections_by_key()[ACCESS_TO_VERIFY]) or (None, SectionRows())
    return rows.entries


async def _load_check(context: Context) -> _Check:
    """Return the last check. Earlier releases stored none, so after an upgrade every ban and change is new."""
    stored = await digest_sections.load(context.tx, digest_sections.ACCESS_CHECK_POSITION)
    if stored is None:
        return _Check(UNDATED, ban_keys.BanKeys())
    checked_at, keys = json.loads(stored[1])
    return _Check(datetime.fromisoformat(checked_at), ban_keys.BanKeys(*map(frozenset, keys)))


async def _store_check(context: Context, check: _Check) -> None:
    content = json.dumps([check.checked_at.isoformat(), [sorted(keys) for keys in check.bans]])
    await digest_sections.save(context.tx, digest_sections.ACCESS_CHECK_POSITION, context.today, content)
