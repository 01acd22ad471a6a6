"""Rule 21: administrators learn of accounts that the license lists lack, or show as in renewal for months."""

import pytest

from handlers.digest import DigestContext, sections
from messages.approval import ApprovalFollowedUp, DoneTask
from tests.helpers.account_life import csp, listed, rows_of, suspension
from tests.helpers.license_lists import (
    EXPIRES,
    add_accounts,
    alerts_on,
    day,
    evening,
    licenses,
    load_list,
    open_state,
    suspended,
)
from tests.helpers.vendor import account

NAMES = [f"D{number:02}" for number in range(12)]
TO_VERIFY, UNCONFIRMED = 37, 39


@pytest.fixture
async def bench(store):
    return await open_state(store, NAMES)


async def test_an_account_that_drops_off_the_lists_is_a_task_after_30_days_until_it_is_back(bench):
    await load_list(bench, licenses(NAMES, 0), on=0)
    await load_list(bench, licenses(NAMES[1:], 30), on=30)
    assert await listed(bench, TO_VERIFY) == []
    assert (await alerts_on(bench, 31), await suspended(bench)) == ([], set())
    assert await listed(bench, TO_VERIFY) == ["D00: on no license list since February 28, 2027"]
    await load_list(bench, licenses(NAMES, 35), on=35)
    assert await listed(bench, TO_VERIFY) == []


async def test_accounts_that_are_new_need_no_registration_or_have_a_recent_message_are_no_task(bench):
    pharmacist = account("RPH", "Pharmacist", license_number="L.1", csp_number="77")
    await add_accounts(bench, pharmacist, account("NEW", approved_on=day(-100).isoformat()))
    await bench.send(csp("D00"))
    await load_list(bench, licenses(NAMES[1:], -71), on=-70)
    assert await listed(bench, TO_VERIFY) == []
    bench.now = evening(-69)
    assert await listed(bench, TO_VERIFY) == [
        "D00: on no license list since November 20, 2026",
        "NEW: on no license list",
    ]


async def test_when_the_lists_stop_an_alert_fires_and_the_absent_accounts_stay_tasks(bench):
    assert (await alerts_on(bench, 0), await listed(bench, TO_VERIFY)) == ([], [])
    await load_list(bench, licenses(NAMES[1:], 0), on=0)
    assert (await alerts_on(bench, 34), await listed(bench, TO_VERIFY)) == ([], ["D00: on no license list"])
    for offset in (35, 400):
        assert await alerts_on(bench, offset) == [("licenses_stale", "today")]
        assert await listed(bench, TO_VERIFY) == ["D00: on no license list"]
    await load_list(bench, licenses(NAMES, 400), on=400)
    assert (await alerts_on(bench, 400), await listed(bench, TO_VERIFY)) == ([], [])


async def test_a_short_list_that_is_the_last_one_raises_one_alert_at_a_time(bench):
    await load_list(bench, licenses(NAMES[:1], 0), on=0)
    assert await alerts_on(bench, 30) == [("licenses_missing", "today")]
    assert await alerts_on(bench, 35) == [("licenses_stale", "today")]


async def test_an_undated_list_causes_neither_tasks_nor_an_alert(bench):
    await load_list(bench, licenses(NAMES[:1], None), on=0)
    assert (await alerts_on(bench, 100), await listed(bench, TO_VERIFY)) == ([], [])


async def test_a_site_that_gets_renewals_as_messages_may_stop_loading_lists(store):
    bench = await open_state(store, NAMES, renewals_by_message=True)
    await load_list(bench, licenses(NAMES[:1], 0), on=0)
    assert await alerts_on(bench, 30) == [("licenses_missing", "today")]
    for offset in (31, 100):
        assert (await alerts_on(bench, offset), await listed(bench, TO_VERIFY)) == ([], [])


async def test_the_alert_needs_many_open_tasks_and_a_check_lasts_30_days(bench):
    await load_list(bench, licenses(NAMES[:2], 0), on=0)
    assert await alerts_on(bench, 0) == [("licenses_missing", "today")]
    emailed = await rows_of(bench, TO_VERIFY)
    done = (DoneTask(key="D02", newest=""),)
    await bench.send(ApprovalFollowedUp(section="unverified-registrations", tasks=done, administrator="a@example.org"))
    assert await alerts_on(bench, 0) == []
    await bench.send(suspension("D03"))
    (recheck,) = (section.recheck for section in sections() if section.place == TO_VERIFY)
    still_open = await bench.store.read(
        lambda tx: recheck(DigestContext(tx=tx, programme=bench.programme, now=bench.now), emailed.entries)
    )
    assert [entry.reference for entry in still_open.entries] == NAMES[4:]
    await load_list(bench, licenses(NAMES[:2], 31), on=31)
    assert "D02: on no license list" in await listed(bench, TO_VERIFY)


@pytest.mark.long
async def test_a_small_share_of_a_large_state_raises_no_alert(store):
    names = [f"D{number:03}" for number in range(200)]
    bench = await open_state(store, names)
    await load_list(bench, licenses(names[11:], 0), on=0, batch_rows=200)
    assert await alerts_on(bench, 0) == [("licenses_missing", "today")]
    await load_list(bench, licenses(names[:1], 0), on=0)
    assert await alerts_on(bench, 0) == []


async def test_an_unconfirmed_expiration_is_not_a_second_task(bench):
    await load_list(bench, licenses(NAMES[:1], -10, expires_on=EXPIRES), on=-10)
    await load_list(bench, licenses(NAMES[1:], 31), on=31)
    assert (len(await listed(bench, UNCONFIRMED)), await listed(bench, TO_VERIFY)) == (1, [])


@pytest.mark.parametrize(("expires_on", "by_message"), [(EXPIRES, False), (None, False), (EXPIRES, True)])
async def test_a_registration_in_renewal_stays_valid_and_is_a_task_after_90_days(store, expires_on, by_message):
    bench = await open_state(store, ["KIM"], renewals_by_message=by_message)
    for dated, tasks in ((1, []), (90, []), (91, ["KIM: in renewal since March 1, 2027"])):
        await load_list(bench, licenses(["KIM"], dated, "active_in_renewal", expires_on), on=dated)
        await bench.sweep(day(dated), "credential_expiry")
        assert (await listed(bench, TO_VERIFY), await suspended(bench)) == (tasks, set())
    await load_list(bench, licenses(["KIM"], 92), on=92)
    assert await listed(bench, TO_VERIFY) == []
