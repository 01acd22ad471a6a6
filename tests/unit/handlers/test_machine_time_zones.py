"""The time zone of the machine does not matter for passwords (rules 32–35)."""

import time
from collections.abc import Iterator
from datetime import UTC, date, datetime, timedelta
from pathlib import Path

import pytest

from notifier.render import Mail
from tests.helpers.account_life import log_in
from tests.unit.handlers.bench import HandlerBench, open_bench

ZONES = ("UTC", "America/New_York", "Asia/Tokyo")
DAY = timedelta(days=1)
# When the password is set, and its expiration date in New York.
LIVES = [
    pytest.param(datetime(2026, 12, 20, 17, 0, tzinfo=UTC), date(2027, 3, 20), id="clocks go forward"),
    pytest.param(datetime(2026, 8, 11, 3, 30, tzinfo=UTC), date(2026, 11, 8), id="clocks go back"),
    pytest.param(datetime(2027, 12, 10, 4, 59, tzinfo=UTC), date(2028, 3, 8), id="leap day"),
    pytest.param(datetime(2026, 10, 5, 12, 0, tzinfo=UTC), date(2027, 1, 3), id="year's end"),
]


@pytest.fixture
def machine_zone(monkeypatch: pytest.MonkeyPatch) -> Iterator[pytest.MonkeyPatch]:
    """Set the zone of the machine back after the test."""
    yield monkeypatch
    monkeypatch.undo()
    time.tzset()


Life = tuple[list[tuple[date, str, object]], list[Mail]]


async def _life(bench: HandlerBench, set_at: datetime, expiration: date) -> Life:
    """Run the sweep and two logins each day, at first each tenth day. Return the outbox rows of each day, and all emails."""
    bench.now = set_at
    await bench.open_account()
    opened = len(bench.written)  # These contain links, which always differ.
    sent: list[tuple[date, str, object]] = []
    day, last_no = bench.programme.policy.local_date(set_at), await bench.count("outbox")
    while day <= expiration + 20 * DAY:
        await bench.sweep(day)
        for hour in (5, 27):  # 27 is 3:00 on the next day in UTC, and still the evening in New York.
            bench.now = max(set_at, datetime(day.year, day.month, day.day, tzinfo=UTC) + timedelta(hours=hour))
            await log_in(bench)
        left = await bench.store._reader.execute(
            "SELECT no, name, facts ->> 'days_left' FROM outbox WHERE no > ? ORDER BY no", (last_no,)
        )
        for no, name, days_left in await left.fetchall():
            sent.append((day, name, days_left))
            last_no = no
        day += DAY if day >= expiration - 21 * DAY else 10 * DAY
    return sent, bench.written[opened:]


@pytest.mark.long
@pytest.mark.parametrize(("set_at", "expiration"), LIVES)
async def test_rule_33_emails_and_their_days_are_equal_in_every_zone(
    tmp_path: Path, machine_zone: pytest.MonkeyPatch, set_at: datetime, expiration: date
) -> None:
    """Nine warnings and one last email are equal in three zones."""
    lives = []
    for zone in ZONES:
        machine_zone.setenv("TZ", zone)
        time.tzset()
        bench = await open_bench(tmp_path / f"{zone.replace('/', '-')}.db")
        try:
            lives.append(await _life(bench, set_at, expiration))
        finally:
            await bench.store.close()
    assert lives[0] == lives[1] == lives[2]
    assert lives[0][0] == [
        *((expiration - left * DAY, "account.password_expiring", left) for left in range(9, 0, -1)),
        (expiration, "account.password_expired", None),
    ]
