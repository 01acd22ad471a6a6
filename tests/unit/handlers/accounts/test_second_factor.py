"""An account with a second factor needs a fresh code at every login."""

from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from handlers.outcomes import DONE, Done
from handlers.program.policy import Policy
from handlers.secrets import Vault, new_private_key
from handlers.secrets.one_time_codes import find_time_step
from messages.account import AccountDeactivated, AccountFactorRemoved, AccountLoginSucceeded
from messages.session import SessionCodeEntered, session_hash
from store.accounts import factors
from tests.helpers.account_life import ROBIN, open_as, reset, suspension
from tests.helpers.authenticator import generate_code
from tests.helpers.every_row import every_row
from tests.helpers.sessions import RECOVERY_CODES, SEED, factor_added, sign_in, who
from tests.unit.handlers.bench import PASSWORD

RFC_6238 = {
    59: "94287082", 1111111109: "07081804", 1111111111: "14050471", 1234567890: "89005924", 2000000000: "69279037",
    20000000000: "65353130",
}  # fmt: skip
"""Appendix B, SHA-1. A code of six digits is the end of the one with eight."""


@pytest.fixture(autouse=True)
def default_policy(bench):
    bench.programme = replace(bench.programme, policy=Policy())


@pytest.fixture
async def enrolled(bench):
    await bench.open_account()
    assert await bench.send(factor_added(bench)) == DONE
    bench.now += timedelta(minutes=1)
    return bench


async def enter(bench, code, browser="one"):
    return await bench.send(SessionCodeEntered(session=session_hash(browser), code=bench.seal(code)))


@pytest.mark.parametrize(("seconds", "code"), RFC_6238.items())
def test_codes_are_those_of_rfc_6238_and_may_be_one_step_off(seconds, code):
    assert generate_code(SEED, datetime.fromtimestamp(seconds, UTC)) == code[2:]
    steps = [find_time_step(SEED, code[2:], datetime.fromtimestamp(seconds + off, UTC)) for off in (0, 30, 60)]
    assert steps == [seconds // 30, seconds // 30, None]


async def test_a_new_user_can_sign_in_to_enroll_and_has_no_rights_before(bench):
    await open_as(bench, "REG-1", "Admin", email=ROBIN)
    await sign_in(bench, "one")
    await sign_in(bench, "other")
    user = await who(bench)
    assert (user.factor, user.rights) == ("needed", ())
    assert (await bench.send(factor_added(bench, code="000000"))).code == "code_wrong"
    assert await bench.send(factor_added(bench, session=session_hash("one"))) == DONE
    assert bench.sent == [("account.factor_added", ROBIN)]
    user = await who(bench)
    assert (user.factor, user.recovery_codes_left, "administer" in user.rights) == ("enrolled", 10, True)
    assert await who(bench, "other") is None
    assert (await sign_in(bench, "two", code=generate_code(SEED, bench.now))).code == "code_wrong"


@pytest.mark.long
@pytest.mark.parametrize(
    ("given", "field"),
    [
        ({"seed": SEED[:16], "code": "123456"}, "seed"),
        ({"seed": "1" * 32, "code": "123456"}, "seed"),
        ({"codes": RECOVERY_CODES[:9]}, "recovery_codes"),
        ({"codes": [*RECOVERY_CODES[:9], RECOVERY_CODES[0].lower()]}, "recovery_codes"),
        ({"codes": [*RECOVERY_CODES[:9], "SHORT"]}, "recovery_codes"),
    ],
)
async def test_weak_secrets_are_refused(bench, given, field):
    await bench.open_account()
    refusal = await bench.send(factor_added(bench, **given))
    assert (refusal.code, refusal.field) == ("factor_too_weak", field)


async def test_rule_122_every_login_needs_a_code_that_works_once(enrolled):
    bench, code = enrolled, generate_code(SEED, enrolled.now)
    assert (await sign_in(bench, None)).code == "code_required"
    assert (await bench.send(AccountLoginSucceeded(address=ROBIN))).code == "code_required"
    assert (await sign_in(bench, password="No-Horse", code=code)).code == "wrong"
    assert (await sign_in(bench)).code == "code_required"
    assert await who(bench) is None
    assert (await enter(bench, f"{code[:3]} {code[3:]}")).result["user"]["id"] == "REG-1"
    assert (await who(bench)).holder == "account"
    assert (await sign_in(bench, "two", code=code)).code == "code_wrong"
    assert (await sign_in(bench, "two", code="１２３４５é")).code == "code_wrong"
    bench.now += timedelta(seconds=30)
    assert isinstance(
        await bench.send(AccountLoginSucceeded(address=ROBIN, code=bench.seal(generate_code(SEED, bench.now)))), Done
    )


async def test_rule_122_a_login_without_a_session_asks_for_the_setup(bench):
    await bench.open_account()
    wrong = await sign_in(bench, None, password="No-Horse")
    assert (wrong.code, wrong.result) == ("wrong", None)
    for refusal in (
        await sign_in(bench, None),
        await sign_in(bench, None, code="123456"),
        await bench.send(AccountLoginSucceeded(address=ROBIN)),
    ):
        assert (refusal.code, refusal.result) == ("factor_required", {"account_id": "REG-1"})
    assert await bench.send(factor_added(bench)) == DONE
    bench.now += timedelta(seconds=30)
    assert isinstance(await sign_in(bench, None, code=generate_code(SEED, bench.now)), Done)


async def test_a_recovery_code_works_once_and_a_reset_skips_nothing(enrolled):
    bench = enrolled
    assert isinstance(await reset(bench), Done)
    assert (await sign_in(bench, password="Other-Horse")).code == "code_required"
    assert isinstance(await enter(bench, RECOVERY_CODES[3].lower()), Done)
    assert bench.sent == [("account.recovery_code_used", ROBIN)]
    assert (await who(bench)).recovery_codes_left == 9
    assert (await sign_in(bench, "two", password="Other-Horse", code=RECOVERY_CODES[3])).code == "code_wrong"


async def test_the_right_password_does_not_clear_wrong_codes(enrolled):
    codes = []
    for browser in "abcd":
        await sign_in(enrolled, browser)
        codes.append((await enter(enrolled, "000000", browser)).code)
    assert codes == ["code_wrong", "code_wrong", "code_wrong", "locked"]
    assert (await enter(enrolled, generate_code(SEED, enrolled.now), "a")).code == "locked"


async def test_after_100_wrong_codes_only_a_recovery_code_helps(enrolled):
    bench = enrolled
    await bench.change("UPDATE second_factors SET failures = 99")
    assert (await sign_in(bench, code="000000")).code == "code_wrong"
    await reset(bench)
    await sign_in(bench, password="Other-Horse")
    assert (await enter(bench, generate_code(SEED, bench.now))).code == "code_unusable"
    assert isinstance(await enter(bench, RECOVERY_CODES[0]), Done)
    assert isinstance(await sign_in(bench, "two", password="Other-Horse", code=generate_code(SEED, bench.now)), Done)


async def test_a_half_finished_login_ends_with_time_and_with_access(enrolled):
    bench = enrolled
    await sign_in(bench)
    bench.now += timedelta(minutes=10)
    assert (await enter(bench, RECOVERY_CODES[0])).code == "session_over"
    await sign_in(bench, "two")
    await bench.send(suspension())
    assert (await enter(bench, RECOVERY_CODES[0], "two")).code == "session_over"


async def test_replacing_needs_the_password(enrolled):
    bench, seed = enrolled, "A" * 32
    assert (await bench.send(factor_added(bench, seed=seed))).field == "current_password"
    assert (await bench.send(factor_added(bench, seed=seed, current_password=bench.seal("No-Horse")))).code == "wrong"
    assert await bench.send(factor_added(bench, seed=seed, current_password=bench.seal(PASSWORD))) == DONE
    bench.now += timedelta(seconds=30)
    assert (await sign_in(bench, code=generate_code(SEED, bench.now))).code == "code_wrong"
    assert isinstance(await sign_in(bench, code=generate_code(seed, bench.now)), Done)


async def test_only_another_administrator_removes_it(enrolled):
    bench = enrolled
    await bench.change("UPDATE accounts SET role = 'Admin'")
    await sign_in(bench, code=RECOVERY_CODES[0])
    assert (await bench.send(AccountFactorRemoved(account_id="REG-1", administrator=ROBIN))).code == "own_account"
    removal = AccountFactorRemoved(account_id="REG-1", administrator="a@example.org")
    assert (await bench.send(removal), bench.sent) == (DONE, [("account.factor_removed", ROBIN)])
    assert await who(bench) is None
    assert (await bench.send(removal)).code == "no_factor"
    assert (await sign_in(bench)).result["user"]["factor"] == "needed"


@pytest.mark.parametrize("has_successor", [False, True])
async def test_removing_it_from_a_closed_account_leaves_the_next_user_of_the_address_alone(enrolled, has_successor):
    bench = enrolled
    await bench.send(AccountDeactivated(account_id="REG-1", administrator="a@example.org", ground="other"))
    if has_successor:
        await bench.open_account("REG-2", email=ROBIN)
    for _ in range(bench.programme.policy.login_failures_max):
        await sign_in(bench, password="No-Horse")

    assert await bench.send(AccountFactorRemoved(account_id="REG-1", administrator="a@example.org")) == DONE

    assert bench.sent == ([] if has_successor else [("account.factor_removed", ROBIN)])
    assert await bench.store.read(lambda tx: factors.get(tx, "REG-1")) is None
    assert (await sign_in(bench)).code == ("locked" if has_successor else "not_active")


async def test_the_seed_moves_to_a_new_key(bench):
    old, new, hasher = {"old": new_private_key()}, {"new": new_private_key()}, bench.programme.vault._hasher

    def use(keys):
        bench.programme = replace(bench.programme, vault=Vault(keys, hasher=hasher))
        bench.now += timedelta(minutes=1)
        return generate_code(SEED, bench.now)

    use(old)
    await bench.open_account()
    await bench.send(factor_added(bench))
    assert (await sign_in(bench, code=use(new))).code == "code_unusable"
    assert isinstance(await sign_in(bench, code=use(new | old)), Done)
    await bench.sweep(bench.today, "factor_seeds")
    assert await bench.store.read(factors.count_by_key) == {"new": 1}
    assert isinstance(await sign_in(bench, "two", code=use(new)), Done)


async def test_no_table_holds_a_secret(enrolled, tmp_path):
    await sign_in(enrolled, "the-cookie", code=RECOVERY_CODES[0])
    tables = await every_row(str(next(tmp_path.glob("*.db"))))
    assert tables["second_factors"] and tables["sessions"]
    for secret in (SEED, "the-cookie", *RECOVERY_CODES, *(one.replace("-", "") for one in RECOVERY_CODES)):
        assert secret not in str(tables)
