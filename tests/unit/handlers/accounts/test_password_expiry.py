"""Warnings before a password expires, and the email after it (rules 32, 33, 35)."""

from datetime import UTC, date, datetime, timedelta

import pytest

from handlers.outcomes import Done
from messages.account import AccountPasswordSet
from tests.unit.handlers.bench import HandlerBench
from tests.unit.handlers.conftest import OpenBench

DAY = timedelta(days=1)
WARNING, EXPIRED = "account.password_expiring", "account.password_expired"

# When the password was set, and its expiration date, counted by hand: 90 calendar days in the programme's time zone.
LIVES = [
    pytest.param(
        "America/New_York", datetime(2026, 8, 10, 16, 0, tzinfo=UTC), date(2026, 11, 8), id="into winter time"
    ),
    pytest.param("America/New_York", datetime(2026, 8, 11, 3, 59, tzinfo=UTC), date(2026, 11, 8), id="before midnight"),
    pytest.param("America/New_York", datetime(2026, 8, 11, 4, 0, tzinfo=UTC), date(2026, 11, 9), id="after midnight"),
    pytest.param(
        "America/New_York", datetime(2026, 12, 20, 17, 0, tzinfo=UTC), date(2027, 3, 20), id="into summer time"
    ),
    pytest.param("America/New_York", datetime(2027, 12, 15, 17, 0, tzinfo=UTC), date(2028, 3, 14), id="leap day"),
    pytest.param("America/New_York", datetime(2026, 8, 3, 16, 0, tzinfo=UTC), date(2026, 11, 1), id="on the change"),
    pytest.param(
        "Pacific/Kiritimati", datetime(2026, 12, 31, 10, 0, tzinfo=UTC), date(2027, 4, 1), id="new year first"
    ),
    pytest.param("Pacific/Pago_Pago", datetime(2027, 1, 1, 10, 0, tzinfo=UTC), date(2027, 3, 31), id="new year last"),
]


async def sent_by_day(bench: HandlerBench, first: date, last: date) -> dict[date, list[tuple[str, object]]]:
    """Run the sweep for each day. Return the emails of each day that has any."""
    emails: dict[date, list[tuple[str, object]]] = {}
    day = first
    while day <= last:
        new: list[tuple[str, object]] = [(one.name, one.facts.get("days_left")) for one in await bench.sweep(day)]
        if new:
            emails[day] = new
        day += DAY
    return emails


@pytest.mark.parametrize(("time_zone", "set_at", "expiration"), LIVES)
async def test_rules_33_35_nine_daily_warnings_and_one_last_email(
    bench_of: OpenBench, time_zone: str, set_at: datetime, expiration: date
) -> None:
    bench = await bench_of(time_zone=time_zone)
    bench.now = set_at
    await bench.open_account()
    emails = await sent_by_day(bench, bench.programme.policy.local_date(set_at), expiration + 30 * DAY)
    expected: dict[date, list[tuple[str, object]]] = {
        expiration - left * DAY: [(WARNING, left)] for left in range(9, 0, -1)
    }
    assert emails == expected | {expiration: [(EXPIRED, None)]}


async def test_rule_33_a_second_run_on_the_same_day_sends_nothing(bench: HandlerBench) -> None:
    await bench.open_account()
    for day in (date(2026, 9, 4), date(2026, 9, 12), date(2026, 9, 13)):
        assert len(await bench.sweep(day)) == 1
        assert await bench.sweep(day) == []


async def test_rule_33_a_missed_warning_is_not_sent_later(bench: HandlerBench) -> None:
    await bench.open_account()
    assert list(await sent_by_day(bench, date(2026, 9, 4), date(2026, 9, 4))) == [date(2026, 9, 4)]
    assert await sent_by_day(bench, date(2026, 9, 11), date(2026, 9, 11)) == {date(2026, 9, 11): [(WARNING, 2)]}


@pytest.mark.parametrize("late", [1, 7, 30])
async def test_rule_35_the_last_email_is_sent_after_a_downtime(bench: HandlerBench, late: int) -> None:
    """It is sent once."""
    await bench.open_account()
    first = date(2026, 9, 13) + late * DAY
    assert await sent_by_day(bench, first, first + 20 * DAY) == {first: [(EXPIRED, None)]}


async def test_rule_33_a_new_password_stops_the_warnings(bench: HandlerBench) -> None:
    await bench.open_account()
    emails = await sent_by_day(bench, date(2026, 9, 4), date(2026, 9, 9))
    bench.now = datetime(2026, 9, 9, 20, 0, tzinfo=UTC)
    message = AccountPasswordSet(account_id="REG-1", password=bench.seal("Other-Horse"))
    assert isinstance(await bench.send(message), Done)
    emails |= await sent_by_day(bench, date(2026, 9, 10), date(2026, 12, 20))
    assert [day for day, mails in emails.items() if mails[0][0] == WARNING] == [
        *(date(2026, 9, 4) + number * DAY for number in range(6)),
        *(date(2026, 11, 29) + number * DAY for number in range(9)),
    ]
    assert [day for day, mails in emails.items() if mails[0][0] == EXPIRED] == [date(2026, 12, 8)]


async def test_rule_35_an_account_with_an_expired_password_stays_active(bench: HandlerBench) -> None:
    await bench.open_account()
    await sent_by_day(bench, date(2026, 9, 13), date(2026, 9, 15))
    bench.now = datetime(2026, 9, 15, 15, 0, tzinfo=UTC)
    await bench.send(AccountPasswordSet(account_id="REG-1", password=bench.seal("Other-Horse")))
    assert await bench.count("accounts WHERE state = 'active'") == 1
    emails = await sent_by_day(bench, date(2026, 9, 16), date(2026, 12, 31))
    assert [day for day, mails in emails.items() if mails == [(EXPIRED, None)]] == [date(2026, 12, 14)]


@pytest.mark.parametrize("state", ["suspended", "revoked", "deactivated"])
async def test_rule_33_only_active_accounts_get_warnings(bench: HandlerBench, state: str) -> None:
    await bench.open_account()
    await bench.change(f"UPDATE accounts SET state = '{state}'")
    assert await sent_by_day(bench, date(2026, 9, 1), date(2026, 9, 20)) == {}


async def test_each_account_gets_its_own_warning(bench: HandlerBench) -> None:
    for number in range(3):
        await bench.open_account(f"REG-{number}", email=f"robin{number}@example.org")
    emails = await bench.sweep(date(2026, 9, 5))
    assert sorted(one.destination for one in emails) == [f"robin{number}@example.org" for number in range(3)]


@pytest.mark.parametrize("warning_days", [0, 1, 2, 20])
async def test_rule_35_the_last_email_is_sent_with_any_number_of_warnings(
    bench_of: OpenBench, warning_days: int
) -> None:
    bench = await bench_of(password_warning_days=warning_days)
    await bench.open_account()
    emails = await sent_by_day(bench, date(2026, 8, 1), date(2026, 10, 10))
    assert [day for day, mails in emails.items() if mails == [(EXPIRED, None)]] == [date(2026, 9, 13)]
    assert len(emails) == warning_days + 1
