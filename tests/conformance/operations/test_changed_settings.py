"""Each row of the table in docs/operations/settings.md, with a story in which the setting changes or is wrong for a day."""

import re
from dataclasses import replace
from datetime import date, timedelta
from pathlib import Path

import pytest

from handlers.outcomes import Done
from handlers.program.policy import Policy
from handlers.sweeps import sweeps
from messages.account import AccountPasswordSet
from tests.helpers.account_life import log_in
from tests.helpers.databases import rows
from tests.helpers.help_desk import opened, recategorised
from tests.helpers.people import open_account
from tests.helpers.records import know_drugs
from tests.helpers.reminders import DAY, Practice
from tests.helpers.reporting_month import ReportingMonth, fill, june
from tests.unit.handlers.bench import HandlerBench, example_programme
from workers.scheduler.scheduler import Scheduler

DUE_ON = date(2026, 6, 17)
NEW_PASSWORD = "Other-Horse"


def restart(bench, **settings):
    """Use these settings from now on, and the defaults for all others."""
    bench.programme = replace(bench.programme, policy=Policy(second_factor_required=False, **settings))


@pytest.fixture
def bench(store):
    return HandlerBench(store, example_programme())


@pytest.fixture
async def practice(bench):
    await know_drugs(bench.store)
    await open_account(bench.store, "DR-1", dea="AS1234563")
    return Practice(bench)


def test_the_table_names_only_settings_that_exist():
    page = (Path(__file__).parents[3] / "docs" / "operations" / "settings.md").read_text()
    first_cells = re.findall(r"^\| (`.*?) \|", page, re.MULTILINE)
    names = set(re.findall(r"`(\w+)`", " ".join(first_cells)))
    assert {"password_days", "review_days"} <= names <= Policy.model_fields.keys()


async def set_password(bench):
    message = AccountPasswordSet(account_id="REG-1", password=bench.seal(NEW_PASSWORD))
    assert isinstance(await bench.send(message), Done)


async def can_sign_in(bench, *password):
    return (await log_in(bench, *password))["login"] == "granted"


@pytest.mark.parametrize("password_days", [30, 180])
async def test_only_a_new_password_follows_a_new_period(bench, password_days):
    await bench.open_account()
    restart(bench, password_days=password_days)

    bench.now += 89 * DAY
    assert await can_sign_in(bench)
    assert [mail.facts["days_left"] for mail in bench.mails] == [1]
    bench.now += DAY
    assert not await can_sign_in(bench)

    await set_password(bench)
    assert await rows(bench.store, "SELECT password_expires_on FROM accounts") == [
        (str(bench.today + password_days * DAY),)
    ]


async def test_a_password_keeps_the_period_that_was_wrong_when_it_was_set(bench):
    await bench.open_account()
    restart(bench, password_days=900)
    await set_password(bench)
    restart(bench)

    bench.now += 899 * DAY

    assert await can_sign_in(bench, NEW_PASSWORD)


async def test_a_short_password_works_after_the_minimum_length_is_raised(bench):
    await bench.open_account()
    restart(bench, password_length_min=20)

    assert await can_sign_in(bench)


@pytest.mark.long
@pytest.mark.parametrize(
    "settings",
    [
        {"ticket_response": {"high": "1 hour"}},
        {"help_desk_opens": "14:00"},
        {"help_desk_closes": "12:00"},
        {"closing_days": ["2026-06-15"]},
    ],
)
async def test_a_ticket_keeps_its_targets_until_its_category_changes(bench, settings):
    async def read_due_times():
        query = "SELECT due_at FROM ticket_targets WHERE what = 'response' AND ended_at IS NULL ORDER BY ticket_no"
        return await rows(bench.store, query)

    await bench.send(opened("T-1"))
    (usual,) = await read_due_times()
    restart(bench, **settings)
    await bench.send(opened("T-2"))
    restart(bench)

    earlier, of_the_wrong_day = await read_due_times()
    assert earlier == usual != of_the_wrong_day

    for category in ("low", "high"):
        await bench.send(recategorised(category, "T-2"))
    assert await read_due_times() == [usual, usual]


async def age_registration(bench, days):
    """Run the daily job on each of the next days, and return the registration's state."""
    for _ in range(days):
        bench.now += DAY
        await bench.sweep(bench.today, "registration_ageing")
    ((state,),) = await rows(bench.store, "SELECT state FROM registrations")
    return state


@pytest.mark.long
@pytest.mark.parametrize("wrong_days", [3, 300])
async def test_a_registration_period_that_was_wrong_for_a_day_changes_no_date(bench, wrong_days):
    await bench.register()
    await age_registration(bench, 9)
    restart(bench, registration_expiry_days=wrong_days)
    await age_registration(bench, 1)
    restart(bench)

    assert await age_registration(bench, 19) != "expired"
    assert await age_registration(bench, 1) == "expired"


@pytest.mark.long
@pytest.mark.parametrize(("new_days", "expiry_days"), [(15, 30), (60, 60)])
async def test_a_registration_follows_only_a_longer_period(bench, new_days, expiry_days):
    await bench.register()
    await age_registration(bench, 9)
    restart(bench, registration_expiry_days=new_days)

    assert await age_registration(bench, expiry_days - 10) != "expired"
    assert await age_registration(bench, 1) == "expired"


async def recount(practice, day, **settings):
    """Restart on a day, and return the due dates and the missed reviews."""
    practice.set_clock(day, 5)
    restart(practice.bench, **settings)
    await practice.project()
    due_dates = await rows(practice.store, "SELECT due_on FROM treatments WHERE due_on IS NOT NULL")
    return due_dates, await rows(practice.store, "SELECT * FROM missed_reviews")


@pytest.mark.long
@pytest.mark.parametrize(
    "settings",
    [
        {"review_days": 30},
        {"review_supply_days_max": 300},
        {"review_window_days": 0},
        {"review_rule_begins_on": date(2026, 6, 1)},
        {"begins_on": date(2026, 12, 1)},
    ],
)
async def test_reviews_follow_a_wrong_value_and_return_with_the_right_one(practice, settings):
    if "review_window_days" in settings:
        practice.set_clock(DUE_ON - 91 * DAY, 12)
        await practice.review("ROBIN")
    await practice.treat("ROBIN", due_on=DUE_ON)
    usual = await recount(practice, date(2026, 6, 1))

    assert await recount(practice, date(2026, 6, 2), **settings) != usual
    assert await recount(practice, date(2026, 6, 3)) == usual


async def test_a_shorter_review_interval_with_its_date_is_due_on_that_date(practice):
    await practice.treat("ROBIN", due_on=DUE_ON)
    changed_on = date(2026, 6, 2)

    _, missed = await recount(practice, changed_on, review_days=30, review_rule_begins_on=changed_on)

    assert missed == []
    assert await practice.run_days(changed_on, changed_on, "review_due") == {changed_on: ["1 PMP review due today"]}


async def test_alerts_that_were_off_for_a_day_are_emailed_again(practice):
    async def count_emails(day, **settings):
        await recount(practice, day, **settings)
        return len(await practice.run_days(day + DAY, day + DAY, "clinical_alerts"))

    await practice.fill("ROBIN", date(2026, 6, 1), 10)

    assert await count_emails(date(2026, 6, 2), alert_daily_mme=50) == 1
    assert await count_emails(date(2026, 6, 4), alert_daily_mme=50) == 0
    assert await count_emails(date(2026, 6, 6)) == 0
    assert await count_emails(date(2026, 6, 8), alert_daily_mme=50) == 1


@pytest.mark.long
@pytest.mark.parametrize("settings", [{"begins_on": date(2027, 6, 1)}, {"closing_days": [june(3)]}])
async def test_a_missing_day_returns_after_a_wrong_calendar(store, settings):
    month = await ReportingMonth.begin(store)
    for day in (1, 2, 4, 5, 6, 7, 8):
        await month.send_file(day + 1, fill(day))
    await month.remind_of_days(9)
    usual = await month.missing_days(), await month.cautions()
    assert usual[0] == [(june(3), june(3))]

    restart(month, **settings)
    await month.send_file(10, fill(9))
    await month.remind_of_days(10)
    assert await month.missing_days() == []

    restart(month)
    await month.send_file(11, fill(10))
    await month.remind_of_days(11)
    assert (await month.missing_days(), await month.cautions()) == usual


async def test_a_veterinarians_deadline_follows_the_current_period(store):
    month = await ReportingMonth.begin(store, dispenser_kind="veterinarian")
    await month.send_file(2, fill(1))

    async def is_late(day, **settings):
        month.go_to(day)
        restart(month, **settings)
        await month.remind_of_days(day)
        return bool(await month.late_pharmacies())

    assert [await is_late(4), await is_late(5, veterinarian_report_days=1), await is_late(6)] == [False, True, False]


async def test_what_a_short_retention_period_has_deleted_does_not_return(bench):
    async def has_content(**settings):
        restart(bench, **settings)
        bench.now += DAY
        await Scheduler(bench.store, bench.programme, lambda: bench.now, "one").run_sweep(
            sweeps()["retention"], bench.today
        )
        return await rows(bench.store, "SELECT no FROM outbox WHERE channel = 'mail' AND facts LIKE '%Bo Lee%'") != []

    await bench.send(opened())
    await Practice(bench).deliver(bench.today, hour=12)
    bench.now += timedelta(days=20)

    assert [await has_content(), await has_content(outbox_days=14), await has_content()] == [True, False, False]
