"""Steps of tickets: the requester gets an email about each, without its text (rule 74)."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from handlers.outcomes import DONE, Done, Refuse
from notifier.render import build_preview
from store.contract import format_db_timestamp
from store.help_desk import tickets
from store.help_desk.tickets import Act, Ticket
from tests.helpers.help_desk import STAFF, opened, recategorised, ticket_acts
from tests.unit.handlers.bench import HandlerBench
from tests.unit.handlers.conftest import OpenBench

BO = "bo@example.org"
ACTS = ticket_acts()


async def _ticket(bench: HandlerBench) -> Ticket:
    found = await bench.store.read(lambda tx: tickets.get(tx, "T-1"))
    assert found is not None
    return found


async def _do(bench: HandlerBench, *acts: Act) -> None:
    for act in acts:
        assert await bench.send(ACTS[act]) == DONE


@pytest.mark.parametrize(
    ("before", "act", "expected"),
    [
        ((), "answered", ["ticket.answered"]),
        ((), "recategorised", ["ticket.recategorised"]),
        ((), "assigned", []),
        ((), "escalated", ["ticket.escalated"]),
        ((), "resolved", ["ticket.resolved"]),
        (("resolved",), "closed", ["ticket.closed"]),
        (("resolved",), "reopened", ["ticket.reopened"]),
        (("resolved",), "reply_received", ["ticket.reopened"]),
        (("resolved", "closed"), "reopened", ["ticket.reopened"]),
        ((), "reply_received", []),
    ],
)
async def test_rule_74_the_requester_gets_a_mail_about_each_step(
    bench: HandlerBench, before: tuple[Act, ...], act: Act, expected: list[str]
) -> None:
    """Not if the ticket is only assigned. There is an event about each step."""
    await bench.send(opened(category="medium"))
    await _do(bench, *before, act)
    assert bench.sent == [(notice, BO) for notice in expected]
    assert [(one.name, one.facts["state"]) for one in bench.events] == [(f"ticket.{act}", (await _ticket(bench)).state)]


async def test_rule_74_each_answer_causes_a_mail(bench: HandlerBench) -> None:
    await bench.send(opened())
    keys = set()
    for _ in range(3):
        await _do(bench, "answered")
        keys |= {mail.key for mail in bench.mails}
    assert len(keys) == 3


async def test_rule_27_no_mail_or_event_contains_texts_of_a_ticket(bench: HandlerBench) -> None:
    """The history keeps subject, answer, reason, solution and reply."""
    await bench.send(opened())
    left = []
    for act in ("answered", "recategorised", "escalated", "reply_received", "resolved", "closed", "reopened"):
        assert await bench.send(ACTS[act]) == DONE
        left += [*bench.mails, *bench.events]
    assert left
    assert "Jordan" not in repr([dict(one.facts) for one in left])
    assert all(b"Jordan" not in mail.content for mail in bench.written)


async def test_rule_73_an_escalation_names_target_reason_and_actor(bench: HandlerBench) -> None:
    """The history keeps them for ever."""
    await bench.send(opened())
    await _do(bench, "escalated")
    ticket = await _ticket(bench)
    (_, last) = await bench.store.read(lambda tx: tx.rows("every.ticket_history", after=0, limit=1000))
    assert ticket.escalated_to == last["target"] == "vendor"
    assert (last["actor"], last["acted_at"], last["seq"]) == ("a@example.org", format_db_timestamp(bench.now), 2)
    assert last["text"] is not None


async def test_rule_75_the_last_day_counts_by_the_programme_s_calendar(bench: HandlerBench) -> None:
    """A ticket solved at 23:30 can be reopened until midnight, 14 days later. The email names that day."""
    bench.now = datetime(2026, 6, 16, 3, 30, tzinfo=UTC)
    await bench.send(opened())
    await _do(bench, "resolved")
    assert bench.mails[0].facts["reopen_until_on"] == "2026-06-29"
    bench.now = datetime(2026, 6, 30, 4, 0, tzinfo=UTC)
    outcome = await bench.send(ACTS["reply_received"])
    assert isinstance(outcome, Refuse)
    assert outcome.code == "reopening_over"
    bench.now -= timedelta(seconds=1)
    await _do(bench, "reply_received")


async def test_rule_75_the_days_are_a_setting(bench_of: OpenBench) -> None:
    """With 0 days, a ticket can be reopened only on the same day."""
    bench = await bench_of(ticket_reopen_days=0)
    await bench.send(opened())
    await _do(bench, "resolved", "reopened", "resolved")
    bench.now += timedelta(days=1)
    assert isinstance(await bench.send(ACTS["reopened"]), Refuse)


async def test_a_change_to_the_same_category_is_refused(bench: HandlerBench) -> None:
    """The targets stay the same."""
    await bench.send(opened(category="low"))
    outcome = await bench.send(ACTS["recategorised"])
    assert isinstance(outcome, Refuse)
    assert (outcome.code, outcome.field) == ("same_category", "category")
    assert (await _ticket(bench)).period == 1


@pytest.mark.parametrize("how", ["opened", "moved", "reopened"])
async def test_rule_74_the_person_on_call_gets_critical_tickets_at_any_hour(bench: HandlerBench, how: str) -> None:
    """Also if the ticket becomes critical later."""
    bench.programme = type(bench.programme)(
        bench.programme.policy, bench.programme.vault, ("a@example.org", "b@example.org"),
        on_call=("b@example.org", "night@example.org"),
    )  # fmt: skip
    bench.now = datetime(2026, 6, 14, 6, 0, tzinfo=UTC)  # Sunday, 2:00
    match how:
        case "opened":
            assert isinstance(await bench.send(opened(category="critical")), Done)
        case "moved":
            await bench.send(opened())
            assert await bench.send(recategorised("critical")) == DONE
        case "reopened":
            await bench.send(opened(category="critical"))
            await _do(bench, "resolved", "reopened")
    called = [recipient for notice, recipient in bench.sent if notice == "ticket.critical"]
    assert called == ["b@example.org", "night@example.org", "a@example.org"]
    facts = next(dict(mail.facts) for mail in bench.mails if mail.name == "ticket.critical")
    assert (facts["since_text"], facts["respond_by_text"]) == (
        "Sunday, June 14, 2026, 2:00 AM EDT",
        "Sunday, June 14, 2026, 2:30 AM EDT",
    )
    assert "ticket.opened_administrators" not in dict(bench.sent)
    email = build_preview(bench.written[-1])
    assert ["reopened" in part.lower() for part in (email.subject, email.text, email.html)] == [how == "reopened"] * 3


async def test_rule_74_without_a_person_on_call_the_administrators_get_critical_tickets(bench: HandlerBench) -> None:
    await bench.send(opened(category="critical"))
    assert bench.sent == [
        ("ticket.opened", BO), ("ticket.critical", "a@example.org"), ("ticket.critical", "b@example.org"),
    ]  # fmt: skip


@pytest.mark.parametrize(
    ("category", "told"),
    [("critical", ["night", "a", "b", "support"]), ("high", ["a", "b", "support"]), ("medium", [])],
)
async def test_rule_74_replies_in_a_row_to_an_urgent_ticket_cause_one_email(
    bench: HandlerBench, category, told
) -> None:
    bench.programme = replace(bench.programme, on_call=("night@example.org",), support_staff=(STAFF,))
    await bench.send(opened(category=category))
    for _ in range(2):
        await _do(bench, "answered", "reply_received")
        assert bench.sent == [("ticket.reply_received", f"{name}@example.org") for name in told]
        assert all("Jordan" not in str(mail.facts) for mail in bench.mails)
        await _do(bench, "assigned", "reply_received")
        assert bench.sent == []
    await _do(bench, "resolved", "reply_received", "reply_received")
    assert bench.sent == []  # The reopening was announced.


async def test_rule_71_the_administrators_read_until_when_to_answer(bench: HandlerBench) -> None:
    """In the email about a new high ticket."""
    await bench.send(opened())
    facts = next(dict(mail.facts) for mail in bench.mails if mail.name == "ticket.opened_administrators")
    assert (facts["category"], facts["respond_by_text"]) == ("High", "Monday, June 15, 2026, 1:00 PM EDT")


async def test_rule_74_steps_within_ten_minutes_are_due_together(bench: HandlerBench) -> None:
    """So they become one email. The receipt is sent at once."""
    bench.now = datetime(2026, 6, 15, 15, 3, tzinfo=UTC)
    await bench.send(opened())
    assert {mail.due_at for mail in bench.mails} == {None}
    for act in ("answered", "resolved"):
        await _do(bench, act)
        assert [mail.due_at for mail in bench.mails] == [datetime(2026, 6, 15, 15, 10, tzinfo=UTC)]
        bench.now += timedelta(minutes=3)


async def test_rule_74_a_site_can_shorten_the_wait_for_more_steps(bench_of) -> None:
    bench = await bench_of(ticket_email_seconds=5)
    bench.now = datetime(2026, 6, 15, 15, 3, 1, tzinfo=UTC)
    await bench.send(opened())
    await _do(bench, "answered")
    assert [mail.due_at for mail in bench.mails] == [bench.now + timedelta(seconds=4)]
