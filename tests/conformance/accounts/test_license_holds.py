"""Rule 21: a license list is judged as a whole before it suspends anyone for an expiration. On both databases."""

from datetime import timedelta

import pytest

from handlers.program.expiration_limits import is_implausible
from messages.account import AccountRenewalRecorded
from messages.credential import CredentialChanged, CredentialRosterReceived, CspHolder
from tests.helpers.account_life import listed
from tests.helpers.databases import rows
from tests.helpers.license_lists import (
    EXPIRES,
    RENEWED,
    alerts_on,
    day,
    evening,
    finish,
    licenses,
    load_list,
    open_state,
    send_rows,
    suspended,
)

NAMES = [f"D{number:02}" for number in range(60)]
RETIRED = set(NAMES[:3])
HELD = [("licenses_unconfirmed", "now")]
TO_VERIFY = 37


@pytest.fixture
async def bench(store):
    return await open_state(store, NAMES)


def old_list(dated):
    return licenses(NAMES, dated, expires_on=EXPIRES)


def current_list(dated):
    return old_list(dated)[:3] + licenses(NAMES[3:], dated)


async def run_job(bench, *, minutes_later):
    bench.now += timedelta(minutes=minutes_later)
    await bench.sweep(bench.today, "license_lists")


@pytest.mark.parametrize(
    ("count", "total", "is_held"),
    [(9, 9, False), (10, 10, True), (12, 60, False), (13, 60, True), (877, 18_005, False)],
)
def test_both_the_share_and_the_minimum_must_be_reached(count, total, is_held):
    assert is_implausible(count, total) == is_held


@pytest.mark.long
@pytest.mark.parametrize("corrected_on", [3, 4])
async def test_an_old_file_with_todays_date_suspends_nobody_and_a_current_one_ends_the_hold(bench, corrected_on):
    assert (await load_list(bench, old_list(3), on=3))["held"] == len(NAMES)
    await bench.send(CredentialChanged(credential="license", status="active", account_id="D09", number="L.1"))
    await bench.sweep(day(4), "credential_expiry")
    assert (await suspended(bench), await alerts_on(bench, 4)) == (set(), HELD)
    assert await rows(bench.store, "SELECT name FROM outbox") == [("credential.changed",)]

    assert (await send_rows(bench, current_list(2)))["older"] == len(NAMES)
    assert (await load_list(bench, current_list(corrected_on), on=4))["held"] == 0
    assert (await suspended(bench), await alerts_on(bench, 4)) == (RETIRED, [])


@pytest.mark.long
async def test_only_the_right_number_confirms_and_sanctions_never_wait(bench):
    bench.now = evening(3)
    await send_rows(bench, licenses(NAMES[:15], 3, "revoked") + licenses(NAMES[15:], 3, "lapsed"), has_more=True)
    assert await suspended(bench) == set(NAMES[:15])
    assert await finish(bench, confirmed=44) == {"suspended": 0, "held": 45, "is_confirmed": False, "has_more": False}
    assert (await finish(bench, confirmed=45))["suspended"] == len(bench.mails) == 45
    assert (await suspended(bench), await alerts_on(bench, 3)) == (set(NAMES), [])


@pytest.mark.long
@pytest.mark.parametrize(("make_list", "expected", "alerts"), [(old_list, set(), HELD), (current_list, RETIRED, [])])
async def test_a_roster_in_several_messages_is_judged_after_a_pause(bench, make_list, expected, alerts):
    bench.now = evening(3)
    holders = [CspHolder(csp_number=row.csp_number, name="Kim", expires_on=row.expires_on) for row in make_list(3)]
    for start in range(0, len(holders), 5):
        await bench.send(CredentialRosterReceived(as_of=evening(3), holders=tuple(holders[start : start + 5])))
        await run_job(bench, minutes_later=0.5)
        assert await suspended(bench) == set()
    assert await alerts_on(bench, 3) == alerts
    await run_job(bench, minutes_later=20)
    assert (await suspended(bench), await alerts_on(bench, 4)) == (expected, alerts)


async def test_a_plausible_list_in_one_message_takes_effect_at_once(bench):
    bench.now = evening(3)
    await send_rows(bench, current_list(3))
    assert await suspended(bench) == RETIRED


async def test_an_interrupted_load_is_compared_with_the_prescribers_that_it_reached(bench):
    await load_list(bench, current_list(-4), on=-4)
    bench.now = evening(3)
    await send_rows(bench, old_list(3)[:11], has_more=True)
    await run_job(bench, minutes_later=20)
    assert (await suspended(bench), await alerts_on(bench, 4)) == (set(), HELD)


async def test_held_rows_stay_held_if_they_are_partly_repeated_or_the_corrected_list_lacks_them(bench):
    await load_list(bench, old_list(3), on=3)
    await load_list(bench, old_list(3)[:5], on=3)
    assert await listed(bench, TO_VERIFY) == []
    await load_list(bench, current_list(4)[:-1], on=4)
    assert (await suspended(bench), await alerts_on(bench, 4)) == (RETIRED, [])
    assert await listed(bench, TO_VERIFY) == ["D59: inactive or expired on a license list that may be wrong"]
    await bench.send(
        AccountRenewalRecorded(account_id="D59", administrator="a@example.org", expires_on=RENEWED, reason="I called.")
    )
    assert await listed(bench, TO_VERIFY) == []


async def test_a_short_copy_of_a_list_on_hold_is_held_too(bench):
    await load_list(bench, old_list(3), on=3)
    assert (await load_list(bench, old_list(5)[:8], on=5))["held"] == len(NAMES)
    assert await suspended(bench) == set()


@pytest.mark.long
@pytest.mark.parametrize("remedy", ["confirm", "correct"])
@pytest.mark.parametrize("count", [9, 10])
async def test_a_list_that_ends_many_sanctions_waits(bench, count, remedy):
    def revoking_list(dated):
        return licenses(NAMES[:count], dated, "revoked") + licenses(NAMES[count:], dated)

    await load_list(bench, revoking_list(1), on=1)
    await load_list(bench, licenses(NAMES, 3), on=3)
    assert (await suspended(bench), await alerts_on(bench, 3)) == (
        (set(NAMES[:10]), HELD) if count == 10 else (set(), [])
    )
    await (finish(bench, confirmed=count) if remedy == "confirm" else load_list(bench, revoking_list(4), on=4))
    assert await suspended(bench) == (set() if remedy == "confirm" else set(NAMES[:count]))
    assert await alerts_on(bench, 4) == []


async def test_a_list_on_hold_ends_no_sanction(bench):
    await load_list(bench, licenses(["D00"], -50, "revoked"), on=-50)
    for dated in (3, 4):
        await load_list(bench, licenses(["D00"], dated) + old_list(dated)[1:], on=dated)
    await load_list(bench, licenses(["D00"], 5, "lapsed") + licenses(NAMES[1:], 5), on=5)
    assert await suspended(bench) == {"D00"}
    assert await rows(bench.store, "SELECT status FROM credentials WHERE number_key = 'D00'") == [("revoked",)]


@pytest.mark.long
@pytest.mark.parametrize(("make_list", "expected", "alerts"), [(old_list, set(), HELD), (current_list, RETIRED, [])])
async def test_dates_that_pass_are_judged_too_if_renewals_arrive_as_messages(store, make_list, expected, alerts):
    bench = await open_state(store, NAMES, renewals_by_message=True)
    await load_list(bench, make_list(-5), on=-5)
    for offset in (1, 2):
        await bench.sweep(day(offset), "credential_expiry")
    assert (await suspended(bench), await alerts_on(bench, 2)) == (expected, alerts)
