"""One query finds each kind of background work as soon as it is due, and nothing at an idle site."""

from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest

from messages.errors import StoreAway
from store.contract import format_db_timestamp
from store.messaging.mail_failures import RETRY_DELAYS
from store.outbox_replies import AWAITS_RECHECK
from tests.helpers.databases import change
from workers.recovery.change_records import ChangeRecordWriter
from workers.startup.due_work import DueWork

NOW = datetime(2026, 6, 15, 12, tzinfo=UTC)
SECOND = timedelta(seconds=1)
KINDS = ["outbox", "deferred", "backlog", "projection", "journal"]


def at(delay=0 * SECOND):
    return f"'{format_db_timestamp(NOW + delay)}'"


def outgoing(state, due_at, *, channel="mail", attempts=0, reply=""):
    return (
        "INSERT INTO outbox (channel, name, destination, facts, state, attempts, created_at, due_at, settled_at, reply) "
        f"VALUES ('{channel}', 'n', 'd', '[]', '{state}', {attempts}, {due_at}, {due_at}, {due_at}, '{reply}')"
    )


def deferred(due_at):
    return (
        "INSERT INTO deferred (seq, kind, sender, message_id, properties, body, code, text, attempts, deferred_at, due_at, "
        f"gives_up_at) VALUES (1, 'k', 's', 'm', '', '', '', '', 0, {due_at}, {due_at}, {due_at})"
    )


def lease(machine, until):
    return f"UPDATE projections SET leased_by = '{machine}', leased_until = {until} WHERE name = 'treatments'"


MESSAGE = (
    "INSERT INTO inbox (sender, message_id, kind, digest, body_bytes, state, traceparent, received_at) "
    f"VALUES ('s', 'm', 'k', '', 0, 'done', '', {at()})"
)
BACKLOG = (
    "INSERT INTO backlog (queue, sender, message_id, kind, digest, reply_to, properties, body_bytes, unpacked_bytes, "
    f"received_at) VALUES ('q', 's', 'm', 'k', '', '', '', 0, 0, {at()})"
)


async def woken(store):
    due_work = DueWork(ChangeRecordWriter(store, keys={}, clock=lambda: NOW, send=None), "here:1")
    events = {kind: due_work.signals[kind].subscribe() for kind in KINDS}
    await due_work.run_once()
    return [kind for kind, event in events.items() if event.is_set()]


@pytest.mark.parametrize(
    ("statement", "kinds"),
    [
        *((outgoing("due", at(), channel=channel), ["outbox"]) for channel in ("mail", "event", "answer")),
        (outgoing("due", at(SECOND)), []),
        *((outgoing(state, at()), ["outbox"]) for state in ("claimed", "handed_over", "unknown")),
        *((outgoing(state, at()), []) for state in ("sent", "held", "refused")),
        (outgoing("refused", at(-RETRY_DELAYS[1]), attempts=2, reply=AWAITS_RECHECK), ["outbox"]),
        (outgoing("refused", at(SECOND - RETRY_DELAYS[1]), attempts=2, reply=AWAITS_RECHECK), []),
        (deferred(at()), ["deferred"]),
        (deferred(at(SECOND)), []),
        (BACKLOG, ["backlog"]),
        (MESSAGE, ["projection"]),
        ("INSERT INTO stale_patients (patient_key, marks) VALUES ('p', 0)", ["projection"]),
        (lease("there:1", at(-SECOND)), ["projection"]),
        (lease("there:1", at(-60 * SECOND)), []),
        (lease("here:1", at(SECOND)), []),
        ("INSERT INTO journal_changes (change) VALUES ('[]')", ["journal"]),
        ("INSERT INTO journal_notes (no, box) VALUES (1, '')", ["journal"]),
        ("UPDATE journal_head SET note_no = 1", ["journal"]),
    ],
    ids=lambda value: " ".join(value.split()[:3]) if isinstance(value, str) else "-".join(value),
)
async def test_only_the_loops_with_work_are_woken(store, statement, kinds):
    assert await woken(store) == []
    await change(store, statement)
    assert await woken(store) == kinds


@pytest.mark.parametrize(("state", "kinds"), [("done", ["projection"]), ("waiting", [])])
async def test_a_late_message_wakes_the_projection_when_it_has_an_outcome(store, state, kinds):
    await change(store, MESSAGE.replace("'done'", f"'{state}'"))
    await change(store, "INSERT INTO projection_late (seq) SELECT seq FROM inbox")
    await change(store, "UPDATE projections SET passed_seq = (SELECT seq FROM inbox) WHERE name = 'treatments'")
    assert await woken(store) == kinds


async def test_every_loop_is_woken_if_the_query_fails():
    async def read(_unit):
        raise StoreAway("The database is restarting.")

    assert await woken(SimpleNamespace(read=read)) == KINDS
