"""Find messages by kind, sender, state and time, with one index.

The index holds the messages of each group (kind, state and sender) in the order of their time. A search steps from group to
group and merges their newest messages. So its work grows with the number of groups, and not with the number of messages.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Final, get_args

from messages.errors import PmpError
from messages.message import kinds
from store.contract import Row, Transaction, as_text
from store.fields import read
from store.messaging.inbox import State
from store.operations import message_history

UNKNOWN_KIND: Final = "unknown"
"""Stands for all kinds that we do not have."""
RECEIVED: Final = "received"
"""The state of a message in the backlog, which is not in the inbox yet."""
KINDS_MAX: Final = 1_000
"""Senders choose the names of kinds, so a faulty one could make any number of them."""
GROUPS_MAX: Final = 20_000
"""Enough for some thousand senders, and searched in well under a second."""

_END_OF_TIME = "9999-12-31T23:59:59.999999Z"
_Group = tuple[str, str, str]


class WrongFilter(PmpError):
    """A filter cannot be used. ``text`` says why, without its value."""

    def __init__(self, field: str, text: str) -> None:
        super().__init__(f"{field}: {text}")
        self.field = field
        self.text = text


@dataclass(frozen=True, slots=True)
class Search:
    """Select messages. An empty field selects all. ``since`` is included in the period, and ``until`` is not."""

    kind: str = ""
    sender: str = ""
    state: str = ""
    since: datetime | None = None
    until: datetime | None = None


@dataclass(frozen=True, slots=True)
class ListedMessage:
    """One message of a list. In the backlog it has no ``seq`` yet."""

    seq: int | None
    kind: str
    state: str
    sender: str
    message_id: str
    received_at: datetime


@dataclass(frozen=True, slots=True)
class Found:
    """One page of messages, newest first."""

    messages: Sequence[ListedMessage]
    next_before: int | None
    """What to ask for to get the next page. None on the last one."""
    is_cut_short: bool
    """Whether some groups were not searched. Then messages may be missing, also from an empty page."""
    in_backlog: int = 0
    """How many more messages match that wait in the backlog. The state ``received`` lists them."""


async def find(tx: Transaction, search: Search, *, before: int | None = None, limit: int) -> Found:
    """Return the newest messages that match. ``before`` is ``next_before`` of the previous page.

    Raises:
        WrongFilter: there is no message with the number ``before``.
    """
    if search.state == RECEIVED:
        rows = await _in_backlog(tx, search, before=before, limit=limit + 1)
        messages = [read(ListedMessage, row, seq=None, state=RECEIVED) for row in rows[:limit]]
        return Found(messages, rows[limit - 1]["no"] if len(rows) > limit else None, is_cut_short=False)
    found = await _in_inbox(tx, search, before=before, limit=limit)
    rows = await _in_backlog(tx, search, before=None, limit=1) if search.state in ("", "waiting") else ()
    return replace(found, in_backlog=rows[0]["number"]) if rows else found


async def _in_backlog(tx: Transaction, search: Search, *, before: int | None, limit: int) -> Sequence[Row]:
    is_unknown = search.kind == UNKNOWN_KIND
    return await tx.rows(
        "message_search.backlog",
        kind="" if is_unknown else search.kind,
        other_than=json.dumps(list(kinds()) if is_unknown else []),
        sender=search.sender,
        since=as_text(search.since) if search.since else "",
        until=as_text(search.until) if search.until else _END_OF_TIME,
        before=before or 1 << 62,
        most=limit,
    )


async def _in_inbox(tx: Transaction, search: Search, *, before: int | None, limit: int) -> Found:
    if search == Search():
        rows = await message_history.newest(tx, before=before or 1 << 62, most=limit + 1)
        return _page(rows, limit, is_cut_short=False)
    end = (as_text(search.until) if search.until else _END_OF_TIME, 0)
    if before is not None:
        last = await message_history.get(tx, before)
        if last is None:
            raise WrongFilter("before", "There is no message with this number. Start again from the first page.")
        end = min(end, (last["received_at"], before))

    async def newest(groups: Sequence[_Group], *, each: int) -> Sequence[Row]:
        return await tx.rows(
            "message_search.newest",
            groups=json.dumps(groups),
            since=as_text(search.since) if search.since else "",
            before_at=end[0],
            before_seq=end[1],
            each=each,
            most=limit + 1,
        )

    groups, is_cut_short = await _groups(tx, search)
    # A group can reach the page only if its newest message does.
    leading = [(row["kind"], row["state"], row["sender"]) for row in await newest(groups, each=1)]
    return _page(await newest(leading, each=limit + 1), limit, is_cut_short=is_cut_short)


async def is_sender(tx: Transaction, name: str) -> bool:
    """Return whether the inbox or the backlog has a message from this sender."""
    if await senders(tx, first=name, limit=1) == [name]:
        return True
    return bool(await _in_backlog(tx, Search(sender=name), before=None, limit=1))


async def senders(tx: Transaction, *, first: str = "", limit: int) -> list[str]:
    """Return the senders in the inbox in the order of their names, from ``first`` on."""
    return [row["sender"] for row in await tx.rows("message_search.senders", first=first, most=limit)]


async def _groups(tx: Transaction, search: Search) -> tuple[list[_Group], bool]:
    """Return the groups to search, and whether there are more."""
    names, has_more_kinds = await _kinds(tx, search.kind)
    pairs = [(kind, state) for kind in names for state in ([search.state] if search.state else get_args(State))]
    if search.sender:
        return [(kind, state, search.sender) for kind, state in pairs], has_more_kinds
    rows = await tx.rows("message_search.groups", pairs=json.dumps(pairs), most=GROUPS_MAX + 1)
    return [(row["kind"], row["state"], row["sender"]) for row in rows], has_more_kinds or len(rows) > GROUPS_MAX


async def _kinds(tx: Transaction, kind: str) -> tuple[list[str], bool]:
    """Return the kinds to search, and whether there are more. Made-up kinds never push out ours."""
    if kind not in ("", UNKNOWN_KIND):
        return [kind], False
    stored = {row["kind"] for row in await tx.rows("message_search.kinds", most=KINDS_MAX + 1)}
    has_more = len(stored) > KINDS_MAX
    if kind == UNKNOWN_KIND:
        return sorted(stored - kinds().keys()), has_more
    return sorted(stored | kinds().keys() if has_more else stored), has_more


def _page(rows: Sequence[Row], limit: int, *, is_cut_short: bool) -> Found:
    messages = [read(ListedMessage, row) for row in rows[:limit]]
    return Found(messages, messages[-1].seq if len(rows) > limit else None, is_cut_short)
