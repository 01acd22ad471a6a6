"""What whoever is woken up sees: what stands where, one message's story, whether all of them are accounted for."""

import json
import re
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from messages.envelope import Envelope
from messages.errors import BrokerAway
from store.contract import Transaction
from store.messaging import backlog, dead_letters, inbox
from store.messaging.backlog import Arrival
from store.messaging.dead_letters import Reason
from store.operations import failures
from tests.helpers.running import runs_well
from tests.unit.frontends.cli.filled_store import NOW, SECRET, Pmp, change, in_store, message
from workers.broker.queue_depths import Depth


def test_status_as_json(store: Path, pmp: Pmp) -> None:
    """The shape that programs read."""
    code, out, _ = pmp("status", "--json")
    shown = json.loads(out)
    assert code == 0
    assert list(shown) == [
        "needs", "queues", "last_day", "outbox", "waiting", "failures", "sweeps", "troubles", "processes",
        "backlog", "summary", "places", "pauses",
        "rebuild_percent", "catch_up", "new_work", "inbox", "deferred", "dead_letters", "subscribers",
    ]  # fmt: skip
    assert shown["inbox"]["waiting"]["count"] == shown["deferred"]["count"] == 1
    assert shown["deferred"]["next_due_at"] > shown["deferred"]["oldest_at"]
    assert (shown["dead_letters"]["open"]["count"], shown["dead_letters"]["groups"]) == (1, shown["failures"])
    assert [(o["channel"], o["state"], o["count"]) for o in shown["outbox"]] == [("event", "due", 1)]
    assert [(one["kind"], one["count"], one["code"]) for one in shown["waiting"]] == [
        ("ticket.opened", 1, "account_unknown")
    ]
    assert [(one["text"], one["count"]) for one in shown["failures"]] == [("A field is at fault.", 1)]
    assert {need["name"]: need["urgency"] for need in shown["needs"]} == {
        "nobody_consumes": "now", "events_stand_still": "now", "retries_overdue": "now", "sweep_missed": "now",
        "failures": "today", "drugs_missing": "today",
    }  # fmt: skip


def test_a_file_in_the_backlog_is_shown_as_received(store, pmp):
    stored = Arrival(Envelope("f-1", "dispensation.file_submitted", "chain", b"TH*"), NOW)
    in_store(store, lambda tx: backlog.put_all(tx, "pmp.files", [stored]))
    assert re.search(r"chain +pmp.files +1 ", pmp("status")[1])
    code, out, _ = pmp("trace", "f-1", "--json")
    assert (code, [(one["state"], one["events"][0]["what"]) for one in json.loads(out)]) == (
        0,
        [("waiting", "received")],
    )
    assert json.loads(pmp("reconcile", "--json")[1])["backlog"] == 1


def test_status_says_what_fails(store: Path, pmp: Pmp) -> None:
    """The part, how often, since when, and the place in the code. Once it works again, nothing is said."""

    async def fail(tx: Transaction) -> None:
        for minutes in (0, 20):
            await failures.record(tx, "sweep retention", "KeyError at here.py:1:f", NOW + timedelta(minutes=minutes))

    in_store(store, fail)
    _, out, _ = pmp("status")
    assert "A component is failing: scheduled job retention. KeyError at here.py:1:f (2 times in" in out
    in_store(store, lambda tx: failures.end(tx, "sweep retention", NOW))
    assert "A component is failing" not in pmp("status")[1]


def test_status_for_people(store: Path, pmp: Pmp) -> None:
    """Ages and causes stand in words, and the next step beside them."""
    _, out, _ = pmp("status")
    assert "A field is at fault. (invalid)" in out
    assert re.search(r"1 message failed \(oldest: \d+ h( \d+ min)? ago\)\. .*→ `pmp dead-letters list`", out)
    assert "and the relay all other messages. Check that both are running. → `pmp relay`" in out


def test_status_tells_a_scheduled_message_from_one_that_is_due(store: Path, pmp: Pmp) -> None:
    change(store, "UPDATE outbox SET due_at = '2020-01-01T11:30:00.000000Z'")
    assert "Outbox: 1 event pending." in pmp("status")[1]
    change(store, "UPDATE outbox SET due_at = '2999-01-01T11:30:00.000000Z'")
    assert "Outbox: 1 event scheduled (next: Jan 1, 2999, 6:30 AM EST)." in pmp("status")[1]
    change(
        store, "UPDATE outbox SET channel = 'mail', state = 'refused', reply = 'undeliverable: will be retried: 554'"
    )
    assert "Outbox: 2 rejected emails to be retried." in pmp("status")[1]


def test_status_adds_up_the_emails_that_are_being_sent(store: Path, pmp: Pmp) -> None:
    change(
        store, "UPDATE outbox SET channel = 'mail', state = CASE no % 2 WHEN 0 THEN 'claimed' ELSE 'handed_over' END"
    )
    assert "Outbox: 2 emails being sent." in pmp("status")[1]


def test_status_begins_with_one_sentence(site: Path, pmp: Pmp, monkeypatch: pytest.MonkeyPatch) -> None:
    """It says whether everything runs and how much needs a person. Empty queues and finished sweeps need --all."""

    async def shown(*_: object) -> tuple[Depth, ...]:
        return (Depth("pmp.ticket", 0, 1), Depth("pmp.mail", 0, 1))

    monkeypatch.setenv("PMP_AMQP_URL", "amqp://127.0.0.1:1/")
    monkeypatch.setattr("workers.broker.queue_depths.depths", shown)
    in_store(site, lambda tx: runs_well(tx, datetime.now(UTC)))
    out = pmp("status")[1]
    assert out.startswith("Up to date.\n\nThe system is running, with no active alerts.\n")
    assert ("pmp.ticket" in out, "retention" in out) == (False, False)
    out = pmp("status", "--all")[1]
    assert ("pmp.ticket" in out, "retention" in out, "app1:1" in out) == (True, True, True)
    change(site, 'UPDATE processes SET queues = \'{"pmp.ticket": "2026-01-01T00:00:00.000000Z"}\'')
    out = pmp("status")[1]
    assert out.partition("\n\n")[2].startswith(
        "The system is not fully operational, and 1 alert needs attention:\n- No worker has consumed from any queue for"
    )


@pytest.mark.parametrize(
    ("consumers", "sentence"),
    [(0, "not fully operational, but there is no alert yet."), (1, "running, with no active alerts.")],
)
def test_status_does_not_say_running_while_a_queue_has_no_worker(site, pmp, monkeypatch, consumers, sentence):
    async def count(*_):
        return (Depth("pmp.ticket", 0, consumers),)

    monkeypatch.setenv("PMP_AMQP_URL", "amqp://127.0.0.1:1/")
    monkeypatch.setattr("workers.broker.queue_depths.depths", count)
    in_store(site, lambda tx: runs_well(tx, datetime.now(UTC) - timedelta(seconds=31)))
    assert f"The system is {sentence}" in pmp("status")[1]


def test_a_failed_management_api_is_not_called_an_outage_of_rabbitmq(site, pmp, monkeypatch) -> None:
    async def count(url, management):
        if management:
            raise BrokerAway("The management API is not responding.")
        return (Depth("pmp.ticket", 0, 1),)

    monkeypatch.setenv("PMP_AMQP_URL", "amqp://127.0.0.1:1/")
    monkeypatch.setenv("PMP_MANAGEMENT_URL", "http://guest:guest@127.0.0.1:1/")
    monkeypatch.setattr("workers.broker.queue_depths.depths", count)
    in_store(site, lambda tx: runs_well(tx, datetime.now(UTC)))
    code, out, err = pmp("status")
    assert (code, out.splitlines()[0], "management API" in err) == (69, "Up to date.", True)


def test_status_shows_how_far_a_rebuild_is(store: Path, pmp: Pmp) -> None:
    """In percent of the messages that must be read again."""
    assert json.loads(pmp("status", "--json")[1])["rebuild_percent"] is None
    change(store, "UPDATE projections SET passed_seq = 21, rebuild_to = 50")
    assert "Patient data is being rebuilt: 42%" in pmp("status")[1]
    assert json.loads(pmp("status", "--json")[1])["rebuild_percent"] == 42


def test_status_shows_what_remains_of_a_catch_up(store: Path, pmp: Pmp) -> None:
    assert "Catching up" not in pmp("status")[1]
    change(store, "INSERT INTO stale_patients VALUES ('a', 0, ''), ('b', 0, ''), ('changed today', 1, '')")
    change(store, "UPDATE projections SET passed_seq = 21, rebuild_to = 50 WHERE name = 'earlier_proposals'")
    assert "2 patients to recompute; 29 messages" in " ".join(pmp("status")[1].split())
    remaining = json.loads(pmp("status", "--json")[1])["catch_up"]
    assert remaining == {"patients": 2, "is_listing_patients": False, "messages": 29}


@pytest.mark.parametrize("command", ["status", "reconcile"])
def test_the_store_is_shown_while_the_broker_is_away(
    store: Path, pmp: Pmp, monkeypatch: pytest.MonkeyPatch, command: str
) -> None:
    """A broker that does not answer is 69, and what the store holds stands there all the same."""
    monkeypatch.setenv("PMP_AMQP_URL", "amqp://guest:pa55@127.0.0.1:1/")
    code, out, err = pmp(command, "--json")
    assert (code, json.loads(out)["queues"]) == (69, [])
    assert "The queues were not checked" in err
    assert "pa55" not in err


def test_missing_queues_are_told_with_one_cure(store: Path, pmp: Pmp, monkeypatch: pytest.MonkeyPatch) -> None:
    """However many there are; none, when all are there."""
    queues = [Depth("pmp.ticket", None, None), Depth("pmp.mail", None, None), Depth("pmp.files", 0, 1)]

    async def shown(*_: object) -> tuple[Depth, ...]:
        return tuple(queues)

    monkeypatch.setenv("PMP_AMQP_URL", "amqp://127.0.0.1:1/")
    monkeypatch.setattr("workers.broker.queue_depths.depths", shown)
    out = pmp("status")[1]
    assert "Queues are missing: pmp.ticket, pmp.mail. No worker gets their messages. → `pmp topology declare`" in out
    del queues[:2]
    assert "pmp topology declare" not in pmp("status")[1]


def test_trace_tells_a_dead_letters_story(store: Path, pmp: Pmp) -> None:
    """Arrival, death, what operators did, in order; never a value."""
    pmp("dead-letters", "show", "1", "--reveal", "--why", "asked by the sender")
    pmp("dead-letters", "replay", "1", "--why", "mended")
    code, out, _ = pmp("trace", "broken", "--json")
    (story,) = json.loads(out)
    assert (code, story["state"], story["sender"]) == (0, "waiting", "portal")
    assert [event["what"] for event in story["events"]] == ["received", "dead", "revealed", "replayed", "deferred"]
    assert "Operator: grace. Reason: mended" in story["events"][3]["text"]
    assert SECRET not in out


def test_trace_tells_what_left(store: Path, pmp: Pmp) -> None:
    """An email stands there with the mail server's answer; a refusal with its reason."""
    assert "ticket.opened to a@example.org: sent (250 taken as 77)" in pmp("trace", "good")[1]
    assert "The address is taken. (address_taken) subject: is missing; category: is missing" in pmp("trace", "no")[1]
    assert "The account is not there yet." in pmp("trace", "later")[1]


def test_trace_finds_an_id_that_was_used_twice(store: Path, pmp: Pmp) -> None:
    """The second content under one id has a story of its own; ids that only begin alike have none."""
    second = message("good").with_reused_id()

    async def claim(tx: Transaction) -> None:
        claimed = await inbox.claim_all(tx, [second, message("goodness")], NOW)
        reason = Reason("message_id_reused", "The id was used before.", "message_id")
        await dead_letters.put(
            tx, seq=claimed[second.key], envelope=second, reason=reason, origin="process", attempts=1, now=NOW
        )

    in_store(store, claim)
    output = [story["message_id"] for story in json.loads(pmp("trace", "good", "--json")[1])]
    assert output == ["good", second.message_id]


def test_trace_of_nothing_is_1(store: Path, pmp: Pmp) -> None:
    """An id that was never taken is the input's fault."""
    assert pmp("trace", "never", "--json")[:2] == (1, "[]\n")


def test_reconcile_is_clean(store: Path, pmp: Pmp) -> None:
    """One message in every state, each in exactly one place; also after a replay and a discard."""
    code, out, _ = pmp("reconcile", "--json")
    found = json.loads(out)
    assert (code, found["clean"], found["taken"], found["offences"]) == (0, True, 5, [])
    pmp("dead-letters", "replay", "1", "--why", "mended")
    code, out, _ = pmp("reconcile")
    assert (code, out.splitlines()[-1]) == (0, "OK in the database. The queues were not checked.")


@pytest.mark.long
@pytest.mark.parametrize(
    ("damage", "rule"),
    [
        ("DELETE FROM deferred", "waiting_not_deferred"),
        ("UPDATE inbox SET state = 'done' WHERE state = 'waiting'", "deferred_not_waiting"),
        ("DELETE FROM inbox WHERE state = 'waiting'", "deferred_orphan"),
        ("DELETE FROM dead_letters WHERE state = 'open'", "dead_without_letter"),
        ("UPDATE inbox SET state = 'done' WHERE state = 'dead'", "letter_not_dead"),
        ("UPDATE dead_letters SET state = 'open', seq = 4", "letter_twice"),
        ("DELETE FROM inbox WHERE state = 'dead'", "letter_orphan"),
        ("DELETE FROM dead_letters WHERE state = 'discarded'", "discarded_without_letter"),
        ("DELETE FROM inbox WHERE state = 'done'", "outbox_orphan"),
        ("UPDATE inbox SET state = 'odd' WHERE state = 'done'", "state_unknown"),
    ],
)
def test_reconcile_names_what_is_wrong(store: Path, pmp: Pmp, damage: str, rule: str) -> None:
    """Each way to lose or double a message is found, is 1, and is named in words with its place."""
    change(store, damage)
    code, out, _ = pmp("reconcile", "--json")
    found = json.loads(out)
    assert (code, found["clean"]) == (1, False)
    offence = next(one for one in found["offences"] if one["rule"] == rule)
    assert offence["count"] == len(offence["places"]) >= 1
    assert f"FAILED: {offence['places'][0]} {offence['text']}." in pmp("reconcile")[1]
