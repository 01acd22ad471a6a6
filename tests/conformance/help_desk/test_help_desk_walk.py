"""Every step in every state of a ticket and of a misconduct case, on both stores."""

import asyncio
from datetime import UTC, datetime, timedelta

import pytest

from handlers.context import ProgramSettings
from handlers.help_desk import states
from handlers.outcomes import Defer, Done, Outcome, Refuse
from handlers.registry import handlers
from messages.codec import encode
from messages.envelope import Envelope
from messages.message import Message
from store.contract import Conflict, Store, Transaction
from store.help_desk import conduct, tickets
from store.help_desk.conduct import Complaint
from store.messaging import inbox, outbox
from tests.helpers.contexts import handler_context
from tests.helpers.help_desk import conduct_acts, opened, reported, ticket_acts
from tests.helpers.seeds import SerialNumbers
from tests.unit.handlers.bench import example_programme

pytestmark = pytest.mark.concurrent

NOW = datetime(2026, 6, 15, 15, 0, tzinfo=UTC)
_numbers = SerialNumbers()


async def _send(
    store: Store, message: Message, now: datetime = NOW, programme: ProgramSettings | None = None
) -> Outcome:
    body, _ = encode(message)
    envelope = Envelope(f"m{next(_numbers)}", message.kind, "portal", body)
    known = programme or example_programme()

    async def unit(tx: Transaction) -> Outcome:
        (seq,) = (await inbox.claim_all(tx, [envelope], now)).values()
        context = handler_context(tx, envelope, message, known, seq=seq, now=now)
        (outcome,) = await handlers()[message.kind].handle_all([context])
        await outbox.stage_all(tx, context.outgoing, now)
        return outcome

    return await store.write(unit)


async def _ticket(store: Store) -> tickets.Ticket:
    found = await store.read(lambda tx: tickets.get(tx, "T-1"))
    assert found is not None
    return found


TO: dict[tickets.State, tuple[tickets.Act, ...]] = {
    "open": (),
    "resolved": ("resolved",),
    "closed": ("resolved", "closed"),
}


@pytest.mark.parametrize("state", TO)
@pytest.mark.parametrize("act", ticket_acts())
@pytest.mark.parametrize("days", [14, 15])
async def test_rule_75_every_act_in_every_state_of_a_ticket(
    store: Store, state: tickets.State, act: tickets.Act, days: int
) -> None:
    """The result is that of the table. A refused step changes nothing.

    On the fifteenth day after its end a ticket cannot be reopened.
    """
    number = await _send(store, opened())
    for step in TO[state]:
        assert isinstance(await _send(store, ticket_acts()[step]), Done)
    before = await _ticket(store)
    assert before.state == state
    outcome = await _send(store, ticket_acts()[act], NOW + timedelta(days=days))
    after, past = (
        await _ticket(store),
        await store.read(lambda tx: tx.rows("every.ticket_history", after=0, limit=1000)),
    )
    expected = states.NEXT_TICKET_STATE[state][act]
    if expected == "open" and state != "open" and days > 14:
        assert isinstance(outcome, Refuse)
        assert outcome.code == "reopening_over"
    elif isinstance(expected, Refuse):
        assert outcome == expected
    if isinstance(outcome, Refuse):
        assert after == before
        assert len(past) == before.revision + 1
        return
    assert isinstance(outcome, Done)
    assert (after.state, after.revision) == (expected, before.revision + 1)
    assert number == Done({"number": after.number})
    assert [one["act"] for one in past] == ["opened", *TO[state], act]
    assert past[-1]["state"] == after.state
    assert (after.ended_at is None) == (after.state == "open")


CASE_TO: dict[conduct.State, tuple[conduct.Act, ...]] = {
    "open": (), "referred": ("referred",), "closed": ("outcome_recorded",),
}  # fmt: skip


@pytest.mark.parametrize("state", CASE_TO)
@pytest.mark.parametrize("act", conduct_acts())
async def test_rule_25_every_act_in_every_state_of_a_case(store: Store, state: conduct.State, act: conduct.Act) -> None:
    """The result is that of the table. A refused step changes nothing."""
    assert isinstance(await _send(store, reported()), Done)
    for step in CASE_TO[state]:
        assert isinstance(await _send(store, conduct_acts()[step]), Done)
    before = await store.read(lambda tx: conduct.get(tx, "C-1"))
    assert before is not None
    assert before.state == state
    outcome = await _send(store, conduct_acts()[act])
    after = await store.read(lambda tx: conduct.get(tx, "C-1"))
    assert after is not None
    past = await store.read(lambda tx: tx.rows("every.conduct_history", after=0, limit=1000))
    expected = states.NEXT_CASE_STATE[state][act]
    if isinstance(expected, Refuse):
        assert (outcome, after) == (expected, before)
        return
    assert isinstance(outcome, Done)
    assert (after.state, after.revision) == (expected, before.revision + 1)
    assert [one["act"] for one in past] == ["reported", *CASE_TO[state], act]


@pytest.mark.parametrize("message", [*ticket_acts().values(), *conduct_acts().values()], ids=lambda one: one.kind)
async def test_a_step_waits_for_its_ticket_or_case(store: Store, message: Message) -> None:
    assert isinstance(await _send(store, message), Defer)


@pytest.mark.parametrize("message", [opened(), reported()], ids=lambda one: one.kind)
async def test_a_ticket_or_case_is_opened_once(store: Store, message: Message) -> None:
    """A second message with another id is refused."""
    assert isinstance(await _send(store, message), Done)
    assert isinstance(await _send(store, message), Refuse)


async def test_rule_70_numbers_of_tickets_opened_at_once_differ(store: Store) -> None:
    """No message must be tried again for this."""
    outcomes = await asyncio.gather(*(_send(store, opened(f"T-{n}")) for n in range(30)))
    numbers = [dict(one.result or {})["number"] for one in outcomes if isinstance(one, Done)]
    assert len(set(numbers)) == 30


async def test_a_step_on_an_old_version_is_not_stored(store: Store) -> None:
    """Two steps at once: the second one reads the ticket again."""
    await _send(store, opened())
    ticket = await _ticket(store)
    await _send(store, ticket_acts()["assigned"])
    step = tickets.TicketStep("answered", "support@example.org", NOW, 1)
    with pytest.raises(Conflict):
        await store.write(lambda tx: tickets.store_step(tx, ticket, step))
    assert (await _ticket(store)).revision == 1


async def test_rule_25_many_events_raise_one_case_a_day(store: Store) -> None:
    """One for each ground, subject and local day."""
    day = NOW.date()

    async def raised(ground: str = "query_without_case", about: str = "REG-1", days: int = 0) -> bool:
        dedup_key = f"{ground}:{about}:{day + timedelta(days=days)}"
        report = Complaint(f"raised-{dedup_key}", "unauthorised_use", "A query without a case.", occasion=dedup_key)
        return await store.write(lambda tx: conduct.insert(tx, report, year=day.year, now=NOW, seq=1)) is not None

    assert [await raised() for _ in range(3)] == [True, False, False]
    assert await raised(about="REG-2")
    assert await raised(ground="authorisation_failures")
    assert await raised(days=1)
