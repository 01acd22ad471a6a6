"""Reminders and expiry of registrations, and the administrators' list (rules 11, 12)."""

from datetime import UTC, date, datetime, timedelta

import pytest

from handlers.outcomes import DONE
from messages.approval import ApprovalAdministratorDecided
from store.contract import Transaction
from store.registration import registrations
from store.registration.registrations import WaitingRegistration
from tests.unit.handlers.bench import HandlerBench, document_received

NAME = "registration_ageing"


async def _state(bench: HandlerBench, name: str = "REG-1") -> str:
    known = await bench.store.read(lambda tx: registrations.get(tx, name))
    assert known is not None
    return known.state


async def days_with_email(bench: HandlerBench, since: date, *days: int) -> list[int]:
    """Run the sweep on each day. Return the days on which it sends something."""
    notices = []
    for day in days:
        if await bench.sweep(since + timedelta(days=day), NAME):
            notices.append(day)
            assert bench.sent[0][0] == ("registration.reminder" if day < 30 else "registration.expired")
    return notices


async def test_rule_12_two_reminders_then_the_registration_expires(bench: HandlerBench) -> None:
    await bench.register()
    assert await days_with_email(bench, bench.today, *range(1, 30)) == [7, 14]
    assert await bench.sweep(bench.today + timedelta(days=30), NAME)
    assert bench.sent == [("registration.expired", "robin@example.org")]
    assert bench.mails[0].facts["why"] == (
        "The following items were still outstanding after 30 days:\n"
        "- Email address verification\n"
        "- Notarized identity verification form: not yet received\n"
        "- Copy of a government-issued photo ID: not yet received"
    )
    assert [(event.name, dict(event.facts)) for event in bench.events] == [
        ("registration.expired", {"registration_id": "REG-1"})
    ]
    assert await _state(bench) == "expired"
    assert await days_with_email(bench, bench.today, 30, 31, 60) == []


async def test_rule_12_after_a_downtime_only_the_last_reminder_is_sent(bench: HandlerBench) -> None:
    await bench.register()
    assert await days_with_email(bench, bench.today, 9, 10, 16, 17, 29) == [9, 16]


async def test_rule_12_the_days_begin_again_in_each_state(bench: HandlerBench) -> None:
    await bench.register()
    bench.now += timedelta(days=1)
    await bench.send(bench.email_verified())
    verified_on = bench.today
    assert await days_with_email(bench, verified_on, 6, 7, 13, 14, 29) == [7, 14]
    assert await days_with_email(bench, verified_on, 30) == [30]


async def test_rule_12_a_registration_expires_thirty_days_after_a_question(bench: HandlerBench) -> None:
    await bench.register()
    await bench.complete()
    bench.now += timedelta(days=25)
    question = ApprovalAdministratorDecided(
        registration_id="REG-1", decision="want_information", administrator="a@example.org", question="Where?"
    )
    assert await bench.send(question) == DONE
    assert await days_with_email(bench, bench.today, 1, 7, 14, 29) == [7, 14]
    assert await days_with_email(bench, bench.today, 30) == [30]
    assert (
        bench.mails[0].facts["why"]
        == "The following items were still outstanding after 30 days:\n- Your response to our question"
    )


@pytest.mark.parametrize("is_accepted", [False, True])
async def test_rule_12_a_registration_that_waits_for_the_programme_does_not_expire(
    bench: HandlerBench, is_accepted: bool
) -> None:
    await bench.register()
    if is_accepted:
        await bench.complete()
    else:
        await bench.send(bench.email_verified())
        await bench.send(document_received("REG-1", "photo_id"))
        await bench.send(document_received("REG-1", "identity_form"))
    assert await days_with_email(bench, bench.today, 7, 14, 30, 400) == []
    assert await _state(bench) == "administrator"


async def test_rule_2_the_address_of_an_expired_registration_can_register_again(bench: HandlerBench) -> None:
    await bench.register()
    await bench.sweep(bench.today + timedelta(days=30), NAME)
    await bench.register("REG-2")


@pytest.mark.parametrize(
    ("submitted_at", "expires_on"),
    [
        (datetime(2026, 10, 20, 3, 59, 59, tzinfo=UTC), date(2026, 11, 18)),
        (datetime(2026, 10, 20, 4, 0, tzinfo=UTC), date(2026, 11, 19)),
        (datetime(2027, 2, 20, 5, 0, tzinfo=UTC), date(2027, 3, 22)),
    ],
)
async def test_rule_12_days_are_calendar_days_of_the_programme(
    bench: HandlerBench, submitted_at: datetime, expires_on: date
) -> None:
    bench.now = submitted_at
    await bench.register()
    await bench.sweep(expires_on - timedelta(days=1), NAME)
    assert await _state(bench) == "email_verification"
    await bench.sweep(expires_on, NAME)
    assert await _state(bench) == "expired"


async def test_rule_11_the_longest_waiting_registration_comes_first(bench: HandlerBench) -> None:
    for number in (3, 1, 2):
        name = f"REG-{number}"
        await bench.register(name, email=f"robin{number}@example.org", role="Pharmacist" if number < 3 else "Admin")
        bench.now += timedelta(days=1)
        await bench.complete(name)
    await bench.register("REG-4", email="robin4@example.org")

    async def unit(tx: Transaction) -> list[WaitingRegistration]:
        return [one async for page in registrations.waiting_on_programme(tx, page=2) for one in page]

    listed = await bench.store.read(unit)
    assert [(one.registration_id, one.role, one.state, one.since.day) for one in listed] == [
        ("REG-3", "Admin", "authorisation", 16), ("REG-1", "Pharmacist", "administrator", 17),
        ("REG-2", "Pharmacist", "administrator", 18),
    ]  # fmt: skip


async def test_rule_11_the_digest_has_a_section_for_late_and_overdue_registrations(bench: HandlerBench) -> None:
    for number in range(4):
        await bench.register(
            f"REG-{number}", email=f"robin{number}@example.org", role="Admin" if number else "Pharmacist"
        )
        await bench.complete(f"REG-{number}")
        bench.now += timedelta(days=7)
    await bench.sweep(bench.today - timedelta(days=6), "administrators_digest")
    assert bench.digest == {
        "Registrations overdue for review (1)": ["REG-0, Pharmacist, pending for 22 days"],
        "Registrations past the target review date (1)": [
            "REG-1, Admin, pending for 15 days, awaiting the program manager's authorization"
        ],
        "Pending registrations (2)": [
            "REG-2, Admin, pending for 8 days, awaiting the program manager's authorization",
            "REG-3, Admin, pending for 1 day, awaiting the program manager's authorization",
        ],
        "Audit trail checkpoint": await bench.audit_checkpoint(),
    }


async def test_rule_12_many_registrations_expire_page_by_page(bench: HandlerBench) -> None:
    for number in range(12):
        await bench.register(f"REG-{number:02}", email=f"robin{number}@example.org")

    async def unit(tx: Transaction) -> list[str]:
        before = bench.now + timedelta(seconds=1)
        return [one async for page in registrations.waiting_on_applicants(tx, before=before, page=5) for one in page]

    assert await bench.store.read(unit) == [f"REG-{number:02}" for number in range(12)]
    assert (
        len([one for one in await bench.sweep(bench.today + timedelta(days=30), NAME) if one.channel == "mail"]) == 12
    )
