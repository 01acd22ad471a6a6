"""Store the causes of operator alerts."""

from datetime import UTC, datetime, timedelta

from store.contract import Transaction
from store.messaging import dead_letters, deferred, inbox, outbox
from store.messaging.dead_letters import Reason
from store.messaging.outbox import OutgoingMessage, SendingOutcome
from store.operations import paused
from store.operations.audit import Operator
from tests.conformance.examples import received_message

NOW = datetime(2026, 11, 24, 15, 0, tzinfo=UTC)
LATER = NOW + timedelta(minutes=12)
BUG = Reason(
    "handler_failed",
    "Processing failed after 5 attempts. Last error: KeyError.",
    place="handlers/a.py:88 record_review",
)


async def fail(tx: Transaction, number: int, at: datetime = NOW, reason: Reason = BUG) -> None:
    """So many messages are dead letters of one cause."""
    envelopes = [received_message(f"{reason.place}{at}{one}") for one in range(number)]
    for envelope, seq in zip(envelopes, (await inbox.claim_all(tx, envelopes, at)).values(), strict=True):
        await inbox.settle(tx, seq, "dead", None, at)
        await dead_letters.put(tx, seq=seq, envelope=envelope, reason=reason, origin="process", attempts=5, now=at)


async def retry(tx: Transaction, number: int) -> None:
    """So many messages of the same cause are still tried again."""
    envelopes = [received_message(f"retried {one}") for one in range(number)]
    for envelope, seq in zip(envelopes, (await inbox.claim_all(tx, envelopes, NOW)).values(), strict=True):
        await deferred.put(
            tx, seq=seq, envelope=envelope, code=BUG.code, text="Handling failed with KeyError.", attempts=1, now=NOW,
            due_at=LATER, gives_up_at=LATER, code_location=BUG.place.replace("88", "91"),
        )  # fmt: skip


async def mail(tx: Transaction, state: str, number: int = 1) -> None:
    """So many emails were tried once."""
    await outbox.stage_all(tx, [OutgoingMessage("mail", "a.b", f"{one}@example.org", {}) for one in range(number)], NOW)
    leased = await outbox.lease(tx, "mail", now=NOW, leased_until=LATER, leased_by="r", limit=number)
    tried = [SendingOutcome(one.no, state, 1, LATER, "451 4.3.0 wait, bo@example.org") for one in leased]  # type: ignore[arg-type]
    await outbox.settle_all(tx, tried, "r", NOW)


async def receive(tx: Transaction, at: datetime) -> None:
    """A message arrived, the first one ever."""
    await inbox.claim_all(tx, [received_message()], at)


async def pause(tx: Transaction) -> None:
    await paused.pause(tx, "pmp.ticket", operator=Operator("ana"), reason="A test.", now=NOW)


async def wait(tx: Transaction) -> None:
    """A message is due, and no relay takes it."""
    await deferred.put(
        tx,
        seq=1,
        envelope=received_message(),
        code="x_unknown",
        text="No x.",
        attempts=1,
        now=NOW,
        due_at=NOW,
        gives_up_at=LATER,
    )
