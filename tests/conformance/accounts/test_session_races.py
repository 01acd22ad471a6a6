"""Two processes handle the logins of one user at the same moment, on both databases."""

import asyncio
from dataclasses import replace
from datetime import timedelta

import pytest

from handlers.outcomes import Done
from handlers.secrets import Vault, new_private_key
from messages.account import AccountLoginAttempted, AccountPasswordSet
from messages.session import SessionLinkOpened, SessionLinkRequested, session_hash
from store.accounts import factors, sessions
from tests.conformance.races import settled
from tests.conformance.registration.walks import bench_on
from tests.helpers.account_life import ROBIN, forget_traces, reset, secret_link
from tests.helpers.authenticator import generate_code
from tests.helpers.contexts import QUICK_HASHER
from tests.helpers.sessions import RECOVERY_CODES, SEED, factor_added, sign_in, who
from tests.unit.handlers.bench import PASSWORD

pytestmark = pytest.mark.concurrent


async def two_processes(open_store, store):
    one, two = bench_on(store), bench_on(await open_store(), first=1000)
    two.programme = one.programme
    return one, two


def login(bench, browser, password=PASSWORD, code=None):
    fields = {"address": ROBIN, "session": session_hash(browser), "code": code and bench.seal(code)}
    return settled(bench, lambda: AccountLoginAttempted(password=bench.seal(password), **fields))


async def test_a_code_signs_in_one_of_two(open_store, store):
    one, two = await two_processes(open_store, store)
    await one.open_account()
    await one.send(factor_added(one))
    for number in range(3):
        one.now = two.now = one.now + timedelta(seconds=30)
        for code in (generate_code(SEED, one.now), RECOVERY_CODES[number]):
            outcomes = await asyncio.gather(login(one, f"a{code}", code=code), login(two, f"b{code}", code=code))
            assert sorted(outcome.code or "" for outcome in outcomes) == ["", "code_wrong"]


async def test_no_session_outlives_the_password_that_began_it(open_store, store):
    one, two = await two_processes(open_store, store)
    await one.open_account()
    old = PASSWORD
    for number in range(6):
        new = f"Other-Horse-{number}"
        change = settled(two, lambda new=new: AccountPasswordSet(account_id="REG-1", password=two.seal(new)))
        _, changed = await asyncio.gather(login(one, old, old), change)
        assert (type(changed), await who(one, old)) == (Done, None)
        assert isinstance(await sign_in(one, None, password=new), Done)
        old = new


async def test_a_link_admits_one_of_two(open_store, store):
    one, two = await two_processes(open_store, store)
    await one.send(SessionLinkRequested(address="a@example.org"))
    link, token = secret_link(one)

    def opened(bench, browser):
        return settled(
            bench, lambda: SessionLinkOpened(link_id=link, token=bench.seal(token), session=session_hash(browser))
        )

    outcomes = await asyncio.gather(opened(one, "a"), opened(two, "b"))
    assert sorted(outcome.code or "" for outcome in outcomes) == ["", "link_not_valid"]
    await store.write(sessions.end_all)
    assert [await who(one, browser) for browser in "ab"] == [None, None]
    await forget_traces(one, one.today + timedelta(days=8))


async def test_an_applicant_gets_a_new_password(store):
    bench = bench_on(store)
    await bench.register()
    await sign_in(bench)
    bench.now += timedelta(minutes=1)
    assert (await who(bench)).holder == "applicant"
    assert (type(await reset(bench)), await who(bench)) == (Done, None)


async def test_a_seed_moves_to_the_newest_key(store):
    bench, old = bench_on(store), {"old": new_private_key()}
    bench.programme = replace(bench.programme, vault=Vault(old, hasher=QUICK_HASHER))
    await bench.open_account()
    await bench.send(factor_added(bench))
    bench.programme = replace(bench.programme, vault=Vault({"new": new_private_key()} | old))
    await bench.sweep(bench.today, "factor_seeds")
    assert await store.read(factors.count_by_key) == {"new": 1}
