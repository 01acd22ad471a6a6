"""New tickets: they get a number, and no email contains their text (rules 27, 70, 74)."""

from datetime import UTC, datetime

import pytest

from handlers.outcomes import Done, Refuse
from messages.ticket import TicketOpened
from tests.unit.handlers.bench import HandlerBench

SECRET = "Patient Jordan Sample, born 1980-01-01"


def _ticket(name: str = "T-1") -> TicketOpened:
    return TicketOpened(
        ticket_id=name, category="high", requester_name="Bo Lee", requester_email="bo@example.org",
        subject=SECRET, description=f"It does not open.\n{SECRET}",
    )  # fmt: skip


async def test_rule_70_each_ticket_has_a_number_of_its_own(bench: HandlerBench) -> None:
    """The sender gets the number. Later tickets have greater numbers."""
    assert await bench.send(_ticket("T-1")) == Done({"number": "T2026-000001"})
    assert await bench.send(_ticket("T-2")) == Done({"number": "T2026-000002"})


async def test_rule_70_the_year_of_a_number_is_the_programme_s(bench: HandlerBench) -> None:
    """On New Year's Eve in Connecticut the UTC year may be the next one."""
    bench.now = datetime(2027, 1, 1, 4, 59, tzinfo=UTC)
    assert await bench.send(_ticket("T-1")) == Done({"number": "T2026-000001"})
    bench.now = datetime(2027, 1, 1, 5, 0, tzinfo=UTC)
    assert await bench.send(_ticket("T-2")) == Done({"number": "T2027-000002"})


async def test_rule_74_requester_and_every_administrator_get_a_mail(bench: HandlerBench) -> None:
    """There is an event, too."""
    await bench.send(_ticket())
    assert bench.sent == [
        ("ticket.opened", "bo@example.org"),
        ("ticket.opened_administrators", "a@example.org"),
        ("ticket.opened_administrators", "b@example.org"),
    ]
    assert [event.name for event in bench.events] == ["ticket.opened"]


async def test_rule_27_no_mail_or_event_contains_the_text_of_a_ticket(bench: HandlerBench) -> None:
    """It may name a patient."""
    await bench.send(_ticket())
    assert "Jordan" not in repr([dict(one.facts) for one in (*bench.mails, *bench.events)])
    assert all("Jordan" not in mail.subject and b"Jordan" not in mail.content for mail in bench.written)


@pytest.mark.parametrize(
    ("now", "opening"),
    [
        (datetime(2026, 6, 15, 15, 0, tzinfo=UTC), None),
        (datetime(2026, 6, 15, 21, 0, tzinfo=UTC), "Tuesday, June 16, 2026, 8:00 AM EDT"),
        (datetime(2026, 12, 24, 22, 30, tzinfo=UTC), "Monday, December 28, 2026, 8:00 AM EST"),
    ],
)
async def test_rule_74_a_receipt_outside_hours_names_the_next_opening(
    bench: HandlerBench, now: datetime, opening: str | None
) -> None:
    bench.now = now
    await bench.send(_ticket())
    assert bench.mails[0].facts.get("next_opening") == opening


async def test_a_ticket_is_opened_once(bench: HandlerBench) -> None:
    """A second message about it is refused and causes no email."""
    await bench.send(_ticket())
    outcome = await bench.send(_ticket())
    assert isinstance(outcome, Refuse)
    assert (outcome.code, outcome.field) == ("ticket_exists", "ticket_id")
    assert bench.sent == []
    assert await bench.count("tickets") == 1
