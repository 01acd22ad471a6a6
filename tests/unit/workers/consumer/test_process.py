"""Process: one transaction for a batch, every message alone when it fails, each outcome once."""

import asyncio
import gzip
import threading
from dataclasses import replace

import pytest

from messages.account import AccountLoginAttempted, AccountPasswordSet
from messages.codec import Limits, decode, encode
from messages.envelope import ASAP, UNKNOWN_SENDER, Envelope
from messages.errors import StoreAway
from messages.message import Message, kinds
from messages.samples import load_sample
from store.messaging import inbox
from store.operations import overview
from tests.helpers.databases import Fault, FaultyStore
from tests.helpers.people import open_account
from tests.helpers.site import locked
from tests.unit.workers.processing import ProcessorBench, bench, enveloped, registration, sealed, threads, ticket

__all__ = ["bench", "threads"]  # fixtures


@pytest.mark.long
async def test_a_batch_is_done_whole(bench: ProcessorBench) -> None:
    """Every message of a batch has its effect, its mails and its answer, in one transaction."""
    await bench.process(*(ticket(f"t{n:03}") for n in range(500)))
    assert bench.counted.tickets() == [f"t{n:03}" for n in range(500)]
    assert bench.counted.states() == {"done": 500}
    assert bench.counted.staged("ticket.opened") == 500
    assert bench.answers() == [("accepted", "")] * 500
    assert bench.counted.number("SELECT count(DISTINCT received_at) FROM inbox") == 1


@pytest.mark.long
async def test_one_bad_message_among_100_waits_alone(bench: ProcessorBench) -> None:
    """The batch fails whole, then each alone: 99 are done and the bad one waits for its next try."""
    bench.refuse_tickets_like("bad")
    await bench.process(*(ticket(f"t{n:03}") for n in range(99)), ticket("bad"))
    assert len(bench.counted.tickets()) == 99
    assert bench.counted.states() == {"done": 99, "waiting": 1}
    assert bench.counted.staged("ticket.opened") == 99


@pytest.mark.parametrize("redelivered", [False, True])
async def test_a_duplicate_changes_nothing_and_is_answered_again(bench: ProcessorBench, redelivered: bool) -> None:
    """In one batch or across batches, the second one has no effect and its sender gets the same answer."""
    await bench.process(ticket("t1"), ticket("t1"))
    await bench.process(ticket("t1"), redelivered=redelivered)
    assert bench.counted.tickets() == ["t1"]
    assert bench.counted.states() == {"done": 1}
    assert bench.counted.staged("ticket.opened") == 1
    facts = bench.counted.rows("SELECT DISTINCT facts FROM outbox WHERE channel = 'answer'")
    assert (len(facts), len(bench.answers())) == (1, 3)


async def test_who_asks_for_an_answer_only_the_second_time_gets_the_whole(bench: ProcessorBench) -> None:
    """Sent without reply_to, then again with one: the answer has the result that the first one had."""
    await bench.process(replace(ticket("t1"), reply_to=""))
    assert bench.answers() == []
    await bench.process(ticket("t1"))
    assert bench.answers() == [("accepted", "")]
    assert bench.counted.rows("SELECT facts ->> '$.result.number' FROM outbox WHERE channel = 'answer'") == [
        (bench.counted.rows("SELECT number FROM tickets")[0][0],)
    ]


async def test_a_reused_id_is_refused(bench: ProcessorBench) -> None:
    """Another content under a known id: the first stands. The second is kept once, and its sender is told each time."""
    await bench.process(ticket("t1", "m1"), ticket("t2", "m1"), ticket("t2", "m1"))
    await bench.process(ticket("t2", "m1"))
    assert bench.counted.tickets() == ["t1"]
    assert bench.counted.dead() == ["message_id_reused"]
    assert bench.answers() == [("accepted", ""), *[("refused", "message_id_reused")] * 3]


async def test_an_id_is_also_reused_if_only_the_end_of_the_kind_differs(bench: ProcessorBench) -> None:
    for kind in ("dispensation.record_submitted", "dispensation.records_submitted", "dispensation.records_submitted"):
        await bench.process(replace(ticket("t1"), kind=kind))
    assert bench.answers()[1:] == [("refused", "message_id_reused")] * 2


@pytest.mark.parametrize("sender", ["clerk", "stranger", UNKNOWN_SENDER])
async def test_rule_61_what_a_sender_may_not_send_is_never_executed(bench: ProcessorBench, sender: str) -> None:
    """A known sender is refused; an unknown one is an operator's business. The neighbours go on."""
    forbidden = replace(registration(bench, "REG-1"), sender=sender)
    await bench.process(forbidden, replace(ticket("t1"), sender="clerk"), ticket("t2"))
    assert bench.counted.dead() == ["not_authorised"]
    assert bench.counted.tickets() == ["t1", "t2"]
    assert bench.counted.number("SELECT count(*) FROM registrations") == 0
    status, state = ("refused", "refused") if sender == "clerk" else ("failed", "open")
    assert sorted(bench.answers()) == [("accepted", ""), ("accepted", ""), (status, "not_authorised")]
    assert bench.counted.rows("SELECT state FROM dead_letters") == [(state,)]


def _bomb() -> Envelope:
    return replace(ticket("t1"), body=gzip.compress(b" " * 30_000_000), content_encoding="gzip")


@pytest.mark.parametrize(
    ("envelope", "code"),
    [
        (replace(ticket("t1"), message_id="").with_derived_id(), "message_id_missing"),
        (replace(ticket("t1"), kind="nonsense.kind"), "unknown_kind"),
        (replace(ticket("t1"), body=b"{" * 20_001), "body_too_large"),
        (_bomb(), "body_too_large"),
        (replace(ticket("t1"), body=b"not gzip", content_encoding="gzip"), "not_gzip"),
        (replace(ticket("t1"), body=b"[" * 10_000), "not_json"),
        (replace(ticket("t1"), body=b"\xff\x00"), "not_json"),
        (replace(ticket("t1"), body=b"{}"), "invalid"),
        (replace(ticket("t1"), content_type="text/plain"), "wrong_content_type"),
    ],
)
async def test_what_cannot_be_read_is_refused(bench: ProcessorBench, envelope: Envelope, code: str) -> None:
    """Its sender must correct it: it is no open dead letter, and an operator can still look at it. Its neighbours are done."""
    await bench.process(ticket("good1"), envelope, ticket("good2"))
    await bench.process(envelope)
    assert bench.counted.tickets() == ["good1", "good2"]
    assert bench.counted.dead() == [code]
    assert await bench.dead_letter() == (code, envelope)
    assert bench.answers().count(("refused", code)) == 2
    seen = await bench.store.read(lambda tx: overview.status(tx, bench.clock()))
    assert seen.causes == ()
    assert (await bench.store.read(overview.reconcile)).is_clean


async def test_a_refusal_is_answered_with_the_same_words_again(bench: ProcessorBench) -> None:
    """Refused is final for this message: brought again, it gets the same answer and changes nothing."""
    await bench.process(ticket("t1", "m1"))
    await bench.process(ticket("t1", "m2"))
    await bench.process(ticket("t1", "m2"), redelivered=True)
    assert bench.counted.states() == {"done": 1, "refused": 1}
    assert bench.answers() == [("accepted", "")] + [("refused", "ticket_exists")] * 2
    assert bench.counted.dead() == []


async def test_a_message_that_ends_the_process_is_dead_after_three_counted_attempts(bench: ProcessorBench) -> None:
    """Its attempts are committed before our code runs, so that each lost process is remembered."""
    killer = ticket("killer")
    await bench.store.write(lambda tx: inbox.set_attempts(tx, killer, 3))  # the process ended right after this commit
    await bench.process(ticket("before"), killer, ticket("after"), redelivered=True)
    assert bench.counted.tickets() == ["after", "before"]
    assert bench.counted.rows("SELECT code, attempts FROM dead_letters") == [("ends_the_process", 3)]
    assert bench.counted.number("SELECT count(*) FROM attempts") == 0


async def test_a_store_that_goes_away_again_and_again_counts_no_attempt(bench: ProcessorBench) -> None:
    """A redelivered message whose commit the store cannot take, however often, is done when it can."""
    faulty = FaultyStore(bench.store, [None])  # the attempt is counted, then the store is away
    bench.processor.store = faulty
    for _ in range(6):
        faulty.faults.append(Fault(StoreAway("away")))
        with pytest.raises(StoreAway):
            await bench.process(ticket("t1"), redelivered=True)
    await bench.process(ticket("t1"), redelivered=True)
    assert bench.counted.states() == {"done": 1}
    assert bench.counted.number("SELECT count(*) FROM attempts") == 0


async def test_without_a_store_nothing_is_committed_and_nothing_is_dead(bench: ProcessorBench) -> None:
    """StoreAway goes to the caller; the same deliveries succeed when the store is back."""
    with locked(bench.store.path), pytest.raises(StoreAway):
        await bench.process(ticket("t1"), ticket("t2"))
    assert bench.counted.states() == {}
    await bench.process(ticket("t1"), ticket("t2"))
    assert bench.counted.states() == {"done": 2}


async def test_what_a_neighbour_changed_is_prepared_anew(bench: ProcessorBench) -> None:
    """A new password, and a login with it, in one batch: prepared against the old one, the login is judged by the new."""
    await open_account(bench.store, "DR-1")
    password = sealed(bench, "Right-Horse", AccountPasswordSet, "m1")
    change = AccountPasswordSet(account_id="DR-1", password=password)
    password = sealed(bench, "Right-Horse", AccountLoginAttempted, "m2")
    login = AccountLoginAttempted(address="dr-1@example.org", password=password, session="5e" * 32)
    await bench.process(enveloped(change, "m1"), enveloped(login, "m2"), ticket("t1"))
    assert bench.counted.states() == {"done": 3}


@pytest.mark.long
async def test_a_small_file_of_much_content_does_not_hold_the_loop(
    bench: ProcessorBench, monkeypatch: pytest.MonkeyPatch
) -> None:
    """It is unpacked in a thread: the loop goes on meanwhile, with everything on it that must answer in time."""
    loop, went_on = asyncio.get_running_loop(), threading.Event()

    def unpacked(envelope: Envelope, limits: Limits, **_options) -> Message:
        loop.call_soon_threadsafe(went_on.set)
        assert went_on.wait(10), "the loop is held"
        return decode(envelope, limits)

    monkeypatch.setattr("workers.consumer.processor.decode", unpacked)
    bomb = gzip.compress(b" " * (15 * 2**20))
    assert len(bomb) < 100_000
    await bench.process(Envelope("m1", "dispensation.file_submitted", "portal", bomb, ASAP, "gzip", reply_to="answers"))
    assert bench.counted.states() == {"refused": 1}


@pytest.mark.parametrize("kind", ["dispenser.changed", "history.request_decided", "import.licenses"])
@pytest.mark.parametrize("order", [1, -1], ids=["upgraded", "rolled back"])
async def test_a_retry_from_another_release_of_the_client_is_a_duplicate(bench, kind, order):
    """The client of 0.8.0 sends one field at its default, which the other releases omit."""
    message = kinds()[kind].model_validate_json(load_sample(kinds()[kind]))
    bodies = [message.model_dump_json(exclude_none=True).encode(), encode(message)[0]][::order]
    assert bodies[0] != bodies[1]
    for body in bodies:
        await bench.process(replace(ticket("t1"), sender="importer", kind=kind, body=body))
    assert sum(bench.counted.states().values()) == 1
    field, value = {
        "dispenser.changed": ("wrong_numbers", ("BQ0000036",)),
        "history.request_decided": ("request_id", "OTHER"),
        "import.licenses": ("has_more", True),
    }[kind]
    await bench.process(
        replace(ticket("t1"), sender="importer", kind=kind, body=encode(message.model_copy(update={field: value}))[0])
    )
    assert bench.answers()[-1] == ("refused", "message_id_reused")


async def test_a_roster_that_is_retried_without_its_default_status_is_a_duplicate(bench):
    holder = '{"as_of":"2026-01-05T00:00:00Z","holders":[{"csp_number":"CSP.1","name":"Kim Birch"%s}]}'
    for status in (',"status":"active"', ""):
        await bench.process(replace(ticket("t1"), kind="credential.roster_received", body=(holder % status).encode()))
    assert bench.counted.states() == {"done": 1}
