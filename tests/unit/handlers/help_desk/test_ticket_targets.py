"""Targets that are near or missed cause one email each (rules 71, 74)."""

from datetime import UTC, date, datetime, timedelta

import pytest

from handlers.outcomes import DONE
from messages.message import Message
from store.contract import Transaction
from store.help_desk import ticket_targets
from store.help_desk.ticket_targets import MissedTarget
from tests.helpers.help_desk import opened, recategorised, ticket_acts
from tests.unit.handlers.bench import HandlerBench

MONDAY_11 = datetime(2026, 6, 15, 15, 0, tzinfo=UTC)
ACTS = ticket_acts()
WARNING, MISSED = "ticket.target_warning", "ticket.target_missed"


async def _emails_until(
    bench: HandlerBench, *, until: datetime, every: timedelta = timedelta(minutes=1)
) -> list[tuple[str, str, str]]:
    """Run the sweep until a moment. Return minute, notice and target of each email to one administrator."""
    emails = []
    while bench.now < until:
        bench.now += every
        for one in await bench.sweep(date(2026, 6, 15), "ticket_targets"):
            if one.destination == "a@example.org":
                minute = f"+{(bench.now - MONDAY_11) // timedelta(minutes=1)}"
                emails.append((minute, one.name, str(one.facts["target"])))
    return emails


async def _send(bench: HandlerBench, *sent: Message) -> None:
    for message in sent:
        assert await bench.send(message) == DONE


async def test_rule_74_near_and_missed_targets_cause_one_mail_each(bench: HandlerBench) -> None:
    """A high ticket has 2 hours: a warning after 96 minutes, a second email after 120."""
    await bench.send(opened())
    assert await _emails_until(bench, until=MONDAY_11 + timedelta(hours=5)) == [
        ("+96", WARNING, "response"),
        ("+120", MISSED, "response"),
    ]


@pytest.mark.long
@pytest.mark.parametrize("category", ["medium", "low"])
async def test_rule_74_an_overdue_medium_or_low_ticket_is_only_in_the_daily_email(
    bench: HandlerBench, category: str
) -> None:
    await bench.send(opened(category=category))
    assert await _emails_until(bench, until=MONDAY_11 + timedelta(days=30), every=timedelta(hours=2)) == []
    digest, *_ = await bench.sweep(date(2026, 7, 15), "administrators_digest")
    assert "T2026-000001" in str(digest.facts)


async def test_rule_74_every_administrator_gets_the_mail(bench: HandlerBench) -> None:
    """And the person on call, if the ticket is critical."""
    bench.programme = type(bench.programme)(
        bench.programme.policy, bench.programme.vault, bench.programme.administrators,
        on_call=("b@example.org", "night@example.org"),
    )  # fmt: skip
    await bench.send(opened(category="critical"))
    bench.now += timedelta(minutes=24)
    emails = await bench.sweep(date(2026, 6, 15), "ticket_targets")
    assert [(one.name, one.destination) for one in emails] == [
        (WARNING, "a@example.org"), (WARNING, "b@example.org"), (WARNING, "night@example.org"),
    ]  # fmt: skip
    assert emails[0].facts == {
        "number": "T2026-000001", "category": "Critical", "target": "response",
        "due_at_text": "Monday, June 15, 2026, 11:30 AM EDT",
    }  # fmt: skip


@pytest.mark.long
async def test_rule_71_an_answer_ends_the_response_target_and_a_solution_both(bench: HandlerBench) -> None:
    """There is no email about them."""
    await bench.send(opened())
    await bench.send(opened("T-2"))
    bench.now += timedelta(minutes=90)
    await _send(bench, ACTS["answered"], ticket_acts("T-2")["resolved"])
    emails = await _emails_until(bench, until=MONDAY_11 + timedelta(days=3), every=timedelta(minutes=6))
    assert emails == [
        ("+1764", WARNING, "resolution"),  # 14.4 of 18 open hours: Tuesday 16:24
        ("+2880", MISSED, "resolution"),  # Wednesday 11:00
    ]


async def test_rule_74_after_downtime_there_is_no_late_warning(bench: HandlerBench) -> None:
    """Only an email that the target was missed."""
    await bench.send(opened(category="critical"))
    bench.now += timedelta(hours=9)
    emails = await bench.sweep(date(2026, 6, 15), "ticket_targets")
    assert [(one.name, one.facts["target"]) for one in emails if one.destination == "a@example.org"] == [
        (MISSED, "response"), (MISSED, "resolution"),
    ]  # fmt: skip
    assert await bench.sweep(date(2026, 6, 15), "ticket_targets") == []


async def test_rule_74_a_late_answer_does_not_hide_a_missed_target(bench: HandlerBench) -> None:
    """Even if the sweep did not run in between."""
    await bench.send(opened())
    bench.now += timedelta(minutes=121)
    await _send(bench, ACTS["answered"])
    assert [one[1:] for one in await _emails_until(bench, until=bench.now + timedelta(minutes=2))] == [
        (MISSED, "response")
    ]


@pytest.mark.long
async def test_rule_71_another_category_begins_its_own_targets(bench: HandlerBench) -> None:
    """They begin with the change. An earlier answer still counts, and the old targets end."""
    await bench.send(opened(category="low"))
    await _send(bench, ACTS["answered"])
    bench.now += timedelta(minutes=60)
    await _send(bench, recategorised("critical"))
    assert await _emails_until(bench, until=MONDAY_11 + timedelta(hours=6)) == [
        ("+252", WARNING, "resolution"),
        ("+300", MISSED, "resolution"),
    ]
    await _send(bench, recategorised("high"))
    assert await _emails_until(bench, until=bench.now + timedelta(hours=5)) == []


async def test_rule_71_another_category_before_an_answer_has_a_response_target(bench: HandlerBench) -> None:
    """It begins with the change. Each missed one causes an email."""
    await bench.send(opened(category="high"))
    first = await _emails_until(bench, until=MONDAY_11 + timedelta(minutes=125))
    await _send(bench, recategorised("critical"))
    second = await _emails_until(bench, until=MONDAY_11 + timedelta(minutes=160))
    assert [one[1:] for one in (*first, *second)] == [(WARNING, "response"), (MISSED, "response")] * 2
    assert second[-1][0] == "+155"


@pytest.mark.long
@pytest.mark.parametrize("act", ["reopened", "reply_received"])
async def test_rule_75_a_reopened_ticket_has_its_targets_again(bench: HandlerBench, act: str) -> None:
    """Both begin when it is reopened."""
    await bench.send(opened(category="critical"))
    await _send(bench, ACTS["resolved"])
    assert await _emails_until(bench, until=MONDAY_11 + timedelta(hours=5)) == []
    await _send(bench, ACTS["reopened" if act == "reopened" else "reply_received"])
    assert await _emails_until(bench, until=MONDAY_11 + timedelta(hours=9)) == [
        ("+324", WARNING, "response"),
        ("+330", MISSED, "response"),
        ("+492", WARNING, "resolution"),
        ("+540", MISSED, "resolution"),
    ]


async def test_missed_targets_are_listed_for_the_digest(bench: HandlerBench) -> None:
    """Oldest first, page by page, without those that have ended."""
    for number in range(5):
        await bench.send(opened(f"T-{number}", category="critical"))
        bench.now += timedelta(minutes=1)
    await _send(bench, ticket_acts("T-0")["answered"])
    bench.now = MONDAY_11 + timedelta(minutes=33)
    found = await bench.store.read(lambda tx: _collected(tx, bench.now))
    assert [(one.number, one.what) for one in found] == [(f"T2026-00000{n}", "response") for n in (2, 3, 4)]


async def _collected(tx: Transaction, now: datetime) -> list[MissedTarget]:
    return [one async for page in ticket_targets.iter_missed(tx, now, page=2) for one in page]
