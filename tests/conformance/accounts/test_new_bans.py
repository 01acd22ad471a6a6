"""Rule 21: a large site's Dashboard follows each ban, without comparing all accounts on each visit."""

from datetime import timedelta
from unittest.mock import patch

import pytest

from handlers.context import Context
from handlers.lists.today import today
from handlers.outcomes import Done
from handlers.registration._access_checks import repeat_outdated_check
from handlers.registration.access_conflicts import ACCESS_TO_VERIFY, ConflictFinder
from messages.account import AccountDeactivated, AccountReinstated, AccountRevoked
from messages.approval import ApprovalFollowedUp
from messages.credential import CredentialChanged
from tests.helpers.account_life import suspension
from tests.helpers.license_lists import add_accounts, open_state
from tests.helpers.vendor import DELEGATE, account

BY = {"administrator": "a@example.org"}
REVOCATION = AccountRevoked(account_id="KIM", ground="policy_breach", **BY)
SANCTION = CredentialChanged(credential="license", status="revoked", account_id="KIM")


@pytest.fixture
async def bench(store, monkeypatch):
    """Kim has a second account, and today's email has been sent."""
    monkeypatch.setattr("handlers.lists.today._QUICK_ACCOUNTS_MAX", 0)
    bench = await open_state(store, ["KIM"])
    await add_accounts(bench, account("SECOND", DELEGATE, last_name="Sample KIM"))
    await bench.sweep(bench.today, "administrators_digest")
    return bench


async def send(bench, *messages):
    for message in messages:
        assert isinstance(await bench.send(message), Done)
        bench.now += timedelta(seconds=1)


async def run_job(bench):
    await bench.store.write(lambda tx: repeat_outdated_check(Context(tx=tx, programme=bench.programme, now=bench.now)))


async def read_section(bench):
    sections = await bench.store.read(lambda tx: today(Context(tx=tx, programme=bench.programme, now=bench.now), ()))
    return next(section for section in sections if section.key == ACCESS_TO_VERIFY)


async def list_urgent(bench):
    return [row.reference for row in (await read_section(bench)).rows if row.rank == "urgent"]


@pytest.mark.long
@pytest.mark.parametrize("ban", [REVOCATION, suspension("KIM"), SANCTION], ids=lambda ban: ban.kind)
async def test_a_ban_and_its_settlement_show_at_once_and_are_examined_only_until_the_job_runs(bench, ban):
    settlement = AccountDeactivated(account_id="SECOND", ground="other", **BY)
    for message, expected in ((ban, ["SECOND"]), (settlement, [])):
        await send(bench, message)
        assert await list_urgent(bench) == expected
        await run_job(bench)
        with patch.object(ConflictFinder, "load", side_effect=AssertionError("An account was examined again.")):
            await run_job(bench)
            assert await list_urgent(bench) == expected


@pytest.mark.parametrize("ban", [REVOCATION, SANCTION], ids=lambda ban: ban.kind)
async def test_the_dashboard_admits_that_too_many_bans_await_the_job(bench, ban, monkeypatch):
    monkeypatch.setattr("handlers.registration._access_checks._EXAMINED_BANS_MAX", 0)
    await send(bench, ban)
    assert ((await read_section(bench)).is_incomplete, await list_urgent(bench)) == (True, [])
    await run_job(bench)
    assert ((await read_section(bench)).is_incomplete, await list_urgent(bench)) == (None, ["SECOND"])


async def test_a_lapse_is_no_ban(bench):
    await send(bench, CredentialChanged(credential="license", status="lapsed", account_id="KIM"))
    assert ((await read_section(bench)).is_incomplete, await list_urgent(bench)) == (None, [])


async def test_a_second_ban_reopens_a_task_that_was_marked_as_done(bench):
    await send(bench, REVOCATION)
    (row,) = (await read_section(bench)).rows
    await send(bench, ApprovalFollowedUp(section=ACCESS_TO_VERIFY, tasks=(row.task.model_dump(),), **BY))
    await run_job(bench)
    assert await list_urgent(bench) == []
    await send(bench, AccountReinstated(account_id="KIM", **BY), REVOCATION)
    assert await list_urgent(bench) == ["SECOND"]
