"""Old data is deleted in small parts. All other data stays, and every message still counts. On both stores."""

import asyncio
from collections.abc import Sequence
from datetime import UTC, date, datetime, timedelta
from functools import partial
from typing import Literal

import pytest

from handlers.context import Context
from handlers.sweeps import CleanupSweep, sweeps
from messages.envelope import Envelope
from store.contract import Store, Transaction, format_db_timestamp
from store.help_desk import tickets
from store.messaging import dead_letters, inbox, outbox
from store.messaging.dead_letters import Reason
from store.messaging.outbox import OutgoingMessage, SendingOutcome
from store.operations import audit, message_history, overview, retention
from store.operations.audit import AuditEntry
from tests.helpers.databases import rows as select
from tests.helpers.help_desk import opened
from tests.unit.handlers.bench import example_programme
from workers.scheduler.scheduler import Scheduler

NOW = datetime(2026, 6, 15, 15, 0, tzinfo=UTC)
DAY = date(2026, 6, 15)


def ago(days: float) -> datetime:
    """Return the moment so many days before NOW."""
    return NOW - timedelta(days=days)


def received_message(name: str, kind: str = "ticket.opened") -> Envelope:
    """Return a received message."""
    return Envelope(name, kind, "portal", name.encode())


async def store_message(
    store: Store, name: str, at: datetime, state: inbox.State = "done", *staged: OutgoingMessage, is_sent: bool = True
) -> int:
    """Store a message of that age with its outcome and outgoing messages."""

    async def unit(tx: Transaction) -> int:
        (seq,) = (await inbox.claim_all(tx, [received_message(name)], at)).values()
        if state != "done":
            await inbox.settle(tx, seq, state, None, at)
        rows = [OutgoingMessage(s.channel, s.name, s.destination, s.facts, s.key, seq) for s in staged]
        await outbox.stage_all(tx, rows, at)
        if state != "waiting":
            outcome = {"done": "done", "refused": "refused ticket_exists"}.get(state, "dead invalid")
            entry = AuditEntry("portal", "ticket.opened", outcome, message_id=name)
            await audit.append(tx, [entry], now=at, keys=audit.AuditKeys())
        return seq

    seq = await store.write(unit)
    if is_sent:
        await send_all(store, at)
    return seq


async def send_all(store: Store, at: datetime) -> None:
    """Store that everything that is due was sent."""

    async def unit(tx: Transaction) -> None:
        for channel in outbox.Channel.__args__:  # type: ignore[attr-defined]
            leased = await outbox.lease(tx, channel, now=at, leased_until=at, leased_by="one", limit=500)
            await outbox.settle_all(tx, [SendingOutcome(one.no, "sent", 1, at, "250") for one in leased], "one", at)

    await store.write(unit)


async def _store_dead_letter(
    tx: Transaction, seq: int, name: str, days: int = 500, state: Literal["open", "refused"] = "open"
) -> None:
    reason = Reason("invalid", "One field is at fault.", "subject")
    await dead_letters.put(
        tx, seq=seq, envelope=received_message(name), reason=reason, origin="process", attempts=1, now=ago(days), state=state
    )  # fmt: skip


def mail(key: str) -> OutgoingMessage:
    """Return an email."""
    return OutgoingMessage("mail", "ticket.opened", "bo@example.org", {"number": key}, key=key)


EVENT = OutgoingMessage("event", "ticket.opened", "ticket.opened", {"number": "T1"})
ANSWER = OutgoingMessage("answer", "answer", "replies", {"status": "refused"})


async def run(store: Store, on: date = DAY, *, now: datetime = NOW) -> int | None:
    """Run the sweep for a date."""
    return await Scheduler(store, example_programme(), lambda: now, "one").run_sweep(sweeps()["retention"], on)


async def inbox_ids(store: Store) -> set[str]:
    """Return the ids of all messages in the inbox."""

    async def unit(tx: Transaction) -> set[str]:
        return {name for name in NAMES if await inbox.find_message(tx, "portal", name)}

    return await store.read(unit)


async def outbox_states(store: Store) -> Sequence[tuple[str, str]]:
    """Return channel and state of all outgoing messages."""
    rows = await store.read(lambda tx: outbox.list_messages(tx, limit=1000))
    return [(row["channel"], row["state"]) for row in reversed(rows)]


NAMES = [f"m{number}" for number in range(30)]


async def test_rule_50_an_old_message_is_deleted_but_its_origin_stays(store: Store) -> None:
    """The number of all received messages stays the same."""
    await store_message(store, "m1", ago(401), "done", mail("k1"), EVENT)
    await store_message(store, "m2", ago(401), "refused")
    await store_message(store, "m3", ago(399))
    before = await store.read(overview.reconcile)
    assert await run(store) is not None
    after = await store.read(overview.reconcile)
    assert await inbox_ids(store) == {"m3"}
    assert (before.taken, after.taken, after.retired, after.is_clean) == (3, 3, 2, True)
    assert await store.read(retention.count_deleted) == {"done": 1, "refused": 1}
    (story,) = await store.read(lambda tx: message_history.trace(tx, "m1"))
    assert (story.sender, story.state, story.events[0].at) == ("portal", "done", ago(401))
    assert await store.read(lambda tx: message_history.trace(tx, "m2")) == ()


async def test_a_file_from_the_backlog_takes_no_younger_message_with_it(store: Store) -> None:
    """It was received first, but got its number last."""
    await store_message(store, "m1", ago(399))
    seq = await store_message(store, "m2", ago(399))
    await store.write(lambda tx: tx.run("backlog.date_back", seq=seq, received_at=format_db_timestamp(ago(402))))
    await store_message(store, "m3", NOW)
    await run(store)
    assert await inbox_ids(store) == {"m1", "m2", "m3"}


async def test_unfinished_messages_stay(store: Store) -> None:
    """Messages that wait, that have a dead letter, or whose email or answer was not sent."""
    await store_message(store, "m1", ago(500), "waiting")
    for name, state in (("m2", "dead"), ("m3", "discarded"), ("m4", "done")):
        seq = await store_message(store, name, ago(500), state)  # type: ignore[arg-type]
        await store.write(partial(_store_dead_letter, seq=seq, name=name))
    await store_message(store, "m5", ago(500), "done", mail("k5"), is_sent=False)
    await store_message(store, "m6", ago(500), "refused", ANSWER, is_sent=False)
    assert await run(store) is not None
    assert await inbox_ids(store) == {f"m{number}" for number in range(1, 7)}
    assert await outbox_states(store) == [("mail", "due"), ("answer", "due")]


async def test_refused_messages_stay_for_a_month(store: Store) -> None:
    """Open dead letters stay as long as they are open."""
    letters: Sequence[tuple[str, int, Literal["open", "refused"]]]
    letters = (("m1", 31, "refused"), ("m2", 29, "refused"), ("m3", 31, "open"))
    for name, days, state in letters:
        seq = await store_message(store, name, ago(days), "refused" if state == "refused" else "dead")
        await store.write(partial(_store_dead_letter, seq=seq, name=name, days=days, state=state))
    assert await run(store) is not None
    rows = await store.read(lambda tx: dead_letters.list_matching(tx, dead_letters.Filter(state="")))
    assert [row["message_id"] for row in rows] == ["m2", "m3"]
    assert (await store.read(overview.reconcile)).is_clean


async def test_sent_messages_are_deleted(store: Store) -> None:
    """Of an email, its key and the fact that it was sent stay. So it is never sent again."""
    await store_message(store, "m1", ago(91), "done", mail("k1"), EVENT)
    await store_message(store, "m2", ago(91), "refused", ANSWER)
    await store_message(store, "m3", ago(89), "done", mail("k3"), EVENT)
    assert await run(store) is not None
    assert await outbox_states(store) == [("mail", "sent"), ("mail", "sent"), ("event", "sent")]
    assert await inbox_ids(store) == {"m1", "m2", "m3"}
    assert await store.write(lambda tx: outbox.stage_all(tx, [mail("k1"), mail("k3")], NOW)) == 0
    (story,) = await store.read(lambda tx: message_history.trace(tx, "m1"))
    assert [event.what for event in story.events] == ["received", "done", "email"]


async def test_rule_62_the_effects_of_old_messages_stay(store: Store) -> None:
    """An old ticket keeps its history."""
    await store_message(store, "m1", ago(500))
    await store_message(store, "m2", NOW)
    opened_one = await store.write(lambda tx: tickets.insert(tx, opened(), year=2025, now=ago(500), seq=1))
    assert opened_one is not None
    await run(store)
    assert await inbox_ids(store) == {"m2"}
    assert await store.read(lambda tx: tickets.get(tx, "T-1")) == opened_one
    assert len(await store.read(lambda tx: tx.rows("every.ticket_history", after=0, limit=1000))) == 1


async def test_data_is_deleted_in_short_transactions(store: Store) -> None:
    """Each row is checked once. A second run on the same day does nothing."""
    for name in NAMES[:20]:
        await store_message(store, name, ago(401))
    before = ago(400)
    pages = [await store.write(lambda tx: retention.delete_messages(tx, before, page=8)) for _ in range(4)]
    assert pages == [8, 8, 3, 0]
    await store_message(store, "m25", ago(399.9))
    await store_message(store, "m26", NOW)
    assert [await run(store), await run(store)] == [1, None]
    assert await inbox_ids(store) == {"m25", "m26"}
    assert await run(store, DAY + timedelta(days=1), now=NOW + timedelta(days=1)) == 1
    assert (await store.read(overview.reconcile)).taken == 22


async def test_no_message_number_is_used_twice(store: Store) -> None:
    """Records refer to their message by its number. So the newest message stays, however old it is."""
    seqs = [await store_message(store, name, ago(500)) for name in ("m1", "m2")]
    await run(store)
    assert await inbox_ids(store) == {"m2"}
    seqs += [await store_message(store, "m3", NOW)]
    assert len(set(seqs)) == 3


@pytest.mark.parametrize("state", ["done", "refused"])
async def test_a_deleted_message_counts_as_new(store: Store, state: inbox.State) -> None:
    """If its sender repeats it after more than a year."""
    await store_message(store, "m1", ago(401), state)
    await store_message(store, "m2", NOW)
    await run(store)
    claimed = await store.write(lambda tx: inbox.claim_all(tx, [received_message("m1")], NOW))
    assert len(claimed) == 1
    assert (await store.read(overview.reconcile)).taken == 3


async def test_a_stopping_process_does_not_wait_for_the_sweep(store: Store) -> None:
    """The next day deletes the rest."""
    for name in NAMES[:4]:
        await store_message(store, name, ago(401))
    stopping = asyncio.Event()

    async def one_and_stop(context: Context) -> int:
        stopping.set()
        return await retention.delete_messages(context.tx, ago(400), page=1)

    scheduler = Scheduler(store, example_programme(), lambda: NOW, "one")
    assert await scheduler.run_sweep(CleanupSweep("retention", NOW.time(), (one_and_stop,)), DAY, stopping) == 1
    assert await run(store) is None
    assert await run(store, DAY + timedelta(days=1)) == 2


@pytest.mark.parametrize(("ages", "kept"), [((2, 3000, 0), 3), ((3000, -3000, 2999, 2, 0), 2)], ids=["back", "ahead"])
async def test_a_wrong_clock_neither_deletes_recent_rows_nor_holds_up_old_ones(store: Store, ages, kept) -> None:
    for age in ages:
        await store_message(store, f"m{age}", ago(age), "done", OutgoingMessage("event", "a.b", "a.b", {}))
    for delete in (retention.delete_messages, retention.delete_sent):
        while await store.write(partial(delete, before=ago(30), page=500, now=NOW)):
            pass
    assert [len(await select(store, f"SELECT seq FROM {table}")) for table in ("inbox", "outbox")] == [kept, kept]
