"""Show operators the state of the store, and check that no message is lost."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from types import MappingProxyType

from store.contract import Row, Transaction, as_moment, as_text
from store.fields import read
from store.operations import effects, failures, flow, integrity_checks, retention, unprocessed
from store.operations.audit import Keys
from store.operations.clocks import CLOCKS_DIFFER, is_from_future
from store.operations.failures import Failure
from store.operations.flow import Passed, Process
from store.operations.integrity_checks import Proof
from store.operations.unprocessed import SenderBacklog

STATES = ("done", "refused", "waiting", "dead", "discarded")


COUNTED_MAX = 1000
"""Counting outgoing messages stops here. People see "1,000+"."""
RETRIED = frozenset({"conflict", "handler_failed"})
"""Codes of messages that failed and are tried again."""
RECENT = timedelta(minutes=10)
DAY = timedelta(days=1)


@dataclass(frozen=True, slots=True)
class OutboxCount:
    """How many outgoing messages of a channel are in a state, and since when the oldest is due."""

    channel: str
    state: str
    count: int
    oldest_at: datetime | None
    newest_at: str = field(default="", compare=False)
    """Of e-mails that did not leave: when that last happened."""


@dataclass(frozen=True, slots=True)
class Cause:
    """Messages that failed, or that wait, for the same reason. Kind, text and place are those of the newest."""

    cause: str
    kind: str
    code: str
    text: str
    place: str
    count: int
    oldest_at: datetime
    newest_at: datetime
    recent: int
    """How many were added in the last ten minutes."""
    arrived_at: datetime | None = None
    """Of dead letters: when the first of these messages was received."""

    @property
    def first_at(self) -> datetime:
        """Return when the first of these messages was first tried."""
        return self.arrived_at or self.oldest_at

    @property
    def is_retried(self) -> bool:
        """Return whether these messages wait because our code failed, not because something has not arrived."""
        return self.code in RETRIED


@dataclass(frozen=True, slots=True)
class LastRun:
    """The last run of a sweep, and the date for which it ran."""

    sweep: str
    for_date: str
    ran_at: datetime | None


@dataclass(frozen=True, slots=True)
class Status:
    """The state of the store at ``seen_at``. Reading it takes milliseconds, however many messages there are."""

    seen_at: datetime
    passed: tuple[Passed, ...]
    """What went through in the last 24 hours."""
    outbox: tuple[OutboxCount, ...]
    last_reply: str
    """What the mail server said to an e-mail that it did not accept yet. It may contain an address."""
    waiting: tuple[Cause, ...]
    overdue_since: datetime | None
    """Since when a waiting message is due. Relays handle it within seconds."""
    causes: tuple[Cause, ...]
    sweeps: tuple[LastRun, ...]
    troubles: tuple[Failure, ...]
    processes: tuple[Process, ...]
    proof: Proof | None
    backlog: tuple[SenderBacklog, ...] = ()
    """What is received and waits for its sender's turn. The sender with the oldest message comes first."""


@dataclass(frozen=True, slots=True)
class Count:
    """A number of messages, and the time of the oldest."""

    count: int
    oldest_at: datetime | None


@dataclass(frozen=True, slots=True)
class Stock:
    """All messages and dead letters by state, and the messages that wait."""

    inbox: Mapping[str, Count]
    dead_letters: Mapping[str, Count]
    deferred: Count
    next_due_at: datetime | None


@dataclass(frozen=True, slots=True)
class Violation:
    """A check that failed. ``places`` names the first rows, ``count`` is the number of all."""

    rule: str
    text: str
    count: int
    places: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Reconciliation:
    """Whether every received message is in exactly one place."""

    inbox: Mapping[str, int]
    deferred: int
    open_dead_letters: int
    offences: tuple[Violation, ...]
    retired: int = 0
    """Old messages that were deleted from the inbox."""
    backlog: int = 0
    """Messages that wait for their sender's turn. They are not in the inbox yet."""

    @property
    def taken(self) -> int:
        """Return how many messages were ever received."""
        return sum(self.inbox.values()) + self.retired

    @property
    def sums_agree(self) -> bool:
        """Return whether the numbers match: waiting messages and deferred ones, dead messages and open dead letters."""
        return (
            self.inbox.get("waiting", 0) == self.deferred
            and self.inbox.get("dead", 0) == self.open_dead_letters
            and set(self.inbox) <= set(STATES)
        )

    @property
    def is_clean(self) -> bool:
        """Return whether no message is lost or in two places."""
        return self.sums_agree and not self.offences


_VIOLATIONS: Mapping[str, tuple[str, str]] = MappingProxyType(
    {
        "state_unknown": ("message", "has a state that does not exist"),
        "waiting_not_deferred": ("message", "is waiting, but no retry is planned"),
        "deferred_not_waiting": ("message", "has a planned retry, although it is finished"),
        "deferred_orphan": ("waiting message", "is not in the inbox"),
        "dead_without_letter": ("message", "failed, but has no open dead letter"),
        "letter_not_dead": ("dead letter", "is open, although its message did not fail"),
        "letter_twice": ("dead letter", "is a second open one for the same message"),
        "letter_orphan": ("dead letter", "belongs to a message that is not in the inbox"),
        "discarded_without_letter": ("message", "is discarded, but no dead letter says by whom and why"),
        "outbox_orphan": ("outgoing message", "belongs to a message that is not in the inbox"),
        "backlog_without_body": ("stored message", "waits for its turn, but its body is missing"),
        "not_in_trail": ("message", "is finished, but the audit trail does not mention it"),
        "only_in_trail": ("message", "is in the audit trail, but not in the database"),
        "only_in_trail_refused": ("message", "was refused and is in the audit trail, but not in the database"),
        "row_missing": ("table", "has lost or changed a row that the audit trail names"),
        "write_unknown": (
            "statement",
            "is in the audit trail, but this release does not know it and cannot check its rows",
        ),
    }
)


async def is_ready(tx: Transaction) -> bool:
    """Return whether the tables exist. Before that, nothing else in this module works."""
    return await tx.row("overview.ledger") is not None


async def status(tx: Transaction, now: datetime) -> Status:
    """Return the state of the store."""
    overdue = await tx.row("deferred.overdue", now=as_text(now))
    reply = await tx.row("overview.last_reply")
    runs = [read(LastRun, row) for row in await tx.rows("sweeps.last_runs")]
    if any(run.ran_at and is_from_future(run.ran_at, now) for run in runs):
        believed = await tx.rows("clocks.believed_runs", believed_to=as_text(now + CLOCKS_DIFFER))
        runs = [read(LastRun, row) for row in believed]
    troubles, processes = await failures.current(tx, after=now - DAY), await flow.processes(tx, since=now - DAY)
    return Status(
        seen_at=now,
        passed=tuple(row for row in await flow.passed(tx, since=now - DAY) if not is_from_future(row.slot, now)),
        outbox=tuple(
            read(OutboxCount, row, count=row["number"], newest_at="")
            for row in await tx.rows("overview.outbox", most=COUNTED_MAX)
        ),
        last_reply="" if reply is None else reply["reply"],
        waiting=tuple(
            _cause(row, arrived_at=None) for row in await tx.rows("deferred.causes", recent=as_text(now - RECENT))
        ),
        overdue_since=None if overdue is None else as_moment(overdue["due_at"]),
        causes=await causes(tx, now),
        sweeps=tuple(runs),
        troubles=tuple(trouble for trouble in troubles if not is_from_future(trouble.last_at, now)),
        processes=tuple(process for process in processes if not is_from_future(process.seen_at, now)),
        proof=await integrity_checks.last(tx, now),
        backlog=tuple(await unprocessed.senders(tx)),
    )


async def stock(tx: Transaction) -> Stock:
    """Return how many messages are where. Unlike ``status``, this reads the whole inbox."""
    waiting = (await tx.rows("overview.deferred"))[0]
    return Stock(
        inbox={row["state"]: _count(row) for row in await tx.rows("inbox.counts")},
        dead_letters={row["state"]: _count(row) for row in await tx.rows("dead_letters.counts")},
        deferred=_count(waiting),
        next_due_at=as_moment(waiting["next_due_at"]) if waiting["next_due_at"] else None,
    )


def _count(row: Row) -> Count:
    return read(Count, row, count=row["number"])


async def causes(tx: Transaction, now: datetime) -> tuple[Cause, ...]:
    """Return the open dead letters by cause. The cause with the oldest one comes first."""
    return tuple(_cause(row) for row in await tx.rows("dead_letters.causes", recent=as_text(now - RECENT)))


def _cause(row: Row, **more: object) -> Cause:
    return read(Cause, row, count=row["number"], **more)


async def newest_acts(tx: Transaction, *, most: int) -> Sequence[Row]:
    """Return what operators did and why, the newest first."""
    return await tx.rows("overview.newest_acts", most=most)


async def has_acts(tx: Transaction, object_: str) -> bool:
    """Return whether an operator has done anything to an object."""
    return bool(await tx.rows("overview.acts", object=object_))


async def mails_not_left(tx: Transaction, *, refused_since: datetime) -> Sequence[OutboxCount]:
    """Return the number of e-mails that wait for an operator, and of those refused since a moment."""
    return [
        read(OutboxCount, row, channel="mail", count=row["number"])
        for row in await tx.rows("overview.mails_not_left", refused_since=as_text(refused_since))
    ]


async def reconcile(tx: Transaction, keys: Keys | None = None, *, places_max: int = 50) -> Reconciliation:
    """Check that every message is in exactly one place, and that the audit trail and the tables agree.

    Args:
        tx: One snapshot of the store.
        keys: The keys of the audit trail. None if the site has set none.
        places_max: How many places of each violation are named.
    """
    (waiting,) = await tx.rows("deferred.count")
    inbox = {row["state"]: int(row["number"]) for row in await tx.rows("inbox.counts")}
    letters = {row["state"]: int(row["number"]) for row in await tx.rows("dead_letters.counts")}
    retired = await retention.tallied(tx)
    offences = [
        *_misplaced(await tx.rows("overview.offending", most=places_max)),
        *_unlike_trail(await tx.rows("overview.unlike_trail", most=places_max), retired.get("refused", 0)),
    ]
    unproved = [one async for one in effects.missing(tx, keys or Keys())]
    if unknown := [one for one in unproved if isinstance(one, effects.UnknownWrite)]:
        places = tuple(f"statement {one.name} ({one.number} in all)" for one in unknown[:places_max])
        offences.append(Violation("write_unknown", _VIOLATIONS["write_unknown"][1], len(unknown), places))
    if missing := [one for one in unproved if isinstance(one, effects.Missing)]:
        places = tuple(f"table {one}" for one in missing[:places_max])
        offences.append(
            Violation("row_missing", _VIOLATIONS["row_missing"][1], sum(one.number for one in missing), places)
        )
    return Reconciliation(
        inbox=inbox,
        deferred=int(waiting["number"]),
        open_dead_letters=letters.get("open", 0),
        offences=tuple(offences),
        retired=sum(retired.values()),
        backlog=sum(one.count for one in await unprocessed.senders(tx)),
    )


def _by_rule(rows: Sequence[Row]) -> Mapping[str, Sequence[Row]]:
    found = defaultdict(list)
    for row in rows:
        found[row["rule"]].append(row)
    return found


def _misplaced(rows: Sequence[Row]) -> Iterator[Violation]:
    for rule, of_rule in _by_rule(rows).items():
        places = tuple(_place(rule, row) for row in of_rule)
        yield Violation(rule, _VIOLATIONS[rule][1], of_rule[0]["number"], places)


def _unlike_trail(rows: Sequence[Row], refused_retired: int) -> Iterator[Violation]:
    """Yield the differences from the audit trail. Refused messages that were deleted because of their age do not count."""
    for rule, of_rule in _by_rule(rows).items():
        number = of_rule[0]["number"] - (refused_retired if rule == "only_in_trail_refused" else 0)
        if number > 0:
            places = tuple(f"message {row['message_id']}" for row in of_rule[:number])
            yield Violation(rule, _VIOLATIONS[rule][1], number, places)


def _place(rule: str, row: Row) -> str:
    named = f" ({row['message_id']})" if row["message_id"] else ""
    return f"{_VIOLATIONS[rule][0]} {row['subject']}{named}"
