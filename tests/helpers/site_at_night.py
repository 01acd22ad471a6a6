"""A site at 3 a.m. with failures in it, made through the store's own functions."""

import json
import random
from datetime import datetime, timedelta

from handlers.program.policy import Policy
from handlers.sweeps import IntervalSweep, sweeps
from messages.envelope import Envelope
from store.contract import Transaction, format_db_timestamp
from store.dispensing import dispensers
from store.dispensing.dispensers import Dispenser
from store.messaging import dead_letters, deferred, inbox, outbox
from store.messaging.dead_letters import Reason
from store.messaging.outbox import OutgoingMessage, SendingOutcome
from store.operations import flow, paused
from store.operations.audit import Operator
from store.operations.flow import Process
from tests.helpers import running

QUEUES = ("pmp.dispensation", "pmp.review", "pmp.ticket", "pmp.account", "pmp.registration")
BUG = Reason(
    "handler_failed",
    "Processing failed after 5 attempts. Last error: KeyError.",
    place="handlers/reviews/reviews.py:88 record_review",
)
BODY = json.dumps({"review_id": "P-4711", "patient": {"last_name": "Sample", "born_on": "1980-01-31"}}).encode()
PHARMACIES = ("Elm Street Pharmacy", "Harbor Pharmacy", "Maple Drugs", "Old Mill Pharmacy")


async def at_night(tx: Transaction, now: datetime, *, failures: int = 1_204) -> None:
    """Fill an empty store. Reviews fail since half an hour, and the mail server refuses emails since 14 minutes."""
    await _processes(tx, now)
    await _last_day(tx, now)
    await _failures(tx, now, failures)
    await _mails(tx, now)
    await _pharmacies(tx, now)
    await running.sample_queue(tx, now, "pmp.files", 46, wait_seconds=19 * 60)
    for queue in set(running.QUEUES) - {"pmp.files"}:
        await running.sample_queue(tx, now, queue)
    operator = Operator("ana")
    await paused.pause(
        tx, "pmp.files", operator=operator, reason="The disk is nearly full.", now=now - timedelta(minutes=20)
    )


async def _processes(tx: Transaction, now: datetime) -> None:
    for machine, roles, hours, version in (
        ("app1:4021", ("worker",), 75, "0.9.2"),
        ("app2:771", ("relay",), 75, "0.9.2"),
        ("app2:905", ("scheduler", "web"), 1, "0.9.3"),
    ):
        queues = dict.fromkeys(QUEUES, now) if "worker" in roles else {}
        process = Process(machine, roles, version, now - timedelta(hours=hours), now - timedelta(seconds=9), queues)
        await flow.write_heartbeat(tx, process, {})
    at, today = format_db_timestamp(now - timedelta(minutes=1)), Policy().local_date(now)
    for name, sweep in sweeps().items():
        if isinstance(sweep, IntervalSweep):
            await tx.run(
                "sweeps.claim_slot",
                sweep=name,
                slot=at,
                ran_at=at,
                ran_by="app2:905",
                unbelievable=format_db_timestamp(now),
            )
        else:
            ran_at = datetime.combine(today, sweep.at, tzinfo=Policy().zone)
            ran_at -= timedelta(days=ran_at > now)
            await tx.run(
                "sweeps.claim",
                sweep=name,
                for_date=f"{ran_at:%Y-%m-%d}",
                ran_at=format_db_timestamp(ran_at),
                ran_by="app2:905",
            )


async def _last_day(tx: Transaction, now: datetime) -> None:
    """Fill the chart: much in the afternoon, little at night."""
    chance = random.Random(1)
    rows = []
    for place in range(24 * 12):
        at = now - timedelta(minutes=5 * place)
        busy = 1 + 12 * max(0.0, 1 - abs(at.astimezone(Policy().zone).hour - 14) / 8)
        slot = format_db_timestamp(at.replace(minute=at.minute - at.minute % 5, second=0, microsecond=0))
        rows.append((slot, "dispensation.records_submitted", "done", int(busy * chance.randint(90, 130))))
        rows.append((slot, "ticket.opened", "refused", int(busy)))
        if place > 3:
            rows.append((slot, "mail", "sent", int(busy * chance.randint(3, 6))))
        if place < 6:
            rows.append((slot, "review.recorded", "dead", 200))
    await tx.insert_all("flow.add", rows)


async def _failures(tx: Transaction, now: datetime, number: int) -> None:
    seqs = await inbox.claim_all(
        tx, [_message(f"P-{4711 + one}", "review.recorded") for one in range(number + 31)], now
    )
    for place, ((sender, message_id), seq) in enumerate(seqs.items()):
        at = now - timedelta(minutes=31) * (1 - place / len(seqs))
        envelope = _message(message_id, "review.recorded")
        assert sender == envelope.sender
        if place < number:
            await inbox.settle(tx, seq, "dead", None, at)
            await dead_letters.put(tx, seq=seq, envelope=envelope, reason=BUG, origin="process", attempts=5, now=at)
        else:
            await inbox.settle(tx, seq, "waiting", None, at)
            await deferred.put(
                tx, seq=seq, envelope=envelope, code=BUG.code, text="Handling failed with KeyError.", attempts=2, now=at,
                due_at=now + timedelta(minutes=2), gives_up_at=now + timedelta(days=7), code_location=BUG.place,
            )  # fmt: skip
    envelope, monday = _message("P-12", "ticket.answered"), now - timedelta(days=3)
    ((_, seq),) = (await inbox.claim_all(tx, [envelope], monday)).items()
    await inbox.settle(tx, seq, "dead", None, monday)
    reason = Reason("ticket_unknown", "It waited 7 days for its ticket.", "ticket_id")
    await dead_letters.put(tx, seq=seq, envelope=envelope, reason=reason, origin="process", attempts=9, now=monday)


def _message(message_id: str, kind: str) -> Envelope:
    return Envelope(message_id=message_id, kind=kind, sender="portal", body=BODY)


async def _mails(tx: Transaction, now: datetime) -> None:
    since = now - timedelta(minutes=14)
    notices = [
        "account.password_reset",
        "submission.overdue",
        "submission.overdue",
        *["submission.status_report"] * 312,
    ]
    mails = [
        OutgoingMessage("mail", name, f"person{no}@example.org", {}, key=str(no)) for no, name in enumerate(notices)
    ]
    await outbox.stage_all(tx, mails, since)
    leased = await outbox.lease(tx, "mail", now=since, leased_until=now, leased_by="relay", limit=40)
    ends = [
        ("held", "Connection lost after the text"),
        *[("refused", "550 5.1.1 <person1@example.org> user unknown")] * 2,
    ]
    ends += [("due", "451 4.3.0 Temporary system problem, try again later")] * (len(leased) - 3)
    settled = [
        SendingOutcome(one.no, state, 1, now + timedelta(minutes=1), reply)  # type: ignore[arg-type]
        for one, (state, reply) in zip(sorted(leased, key=lambda one: one.no), ends, strict=True)
    ]
    await outbox.settle_all(tx, settled, "relay", now)


async def _pharmacies(tx: Transaction, now: datetime) -> None:
    today = Policy().local_date(now)
    for place, name in enumerate(PHARMACIES):
        one = Dispenser(
            dispenser=f"d{place}", name=name, kind="pharmacy", facility="", dea=f"BE000000{place}", npi="", ncpdp="",
            contact_email=f"office{place}@example.org", contact_phone="(555) 010-0123", submitters=(),
        )  # fmt: skip
        await dispensers.register_dispenser(tx, one, on=today - timedelta(days=3 + place * 3), seq=1)
