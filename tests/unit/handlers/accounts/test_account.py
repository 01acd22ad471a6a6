"""Set a new password (rules 30–32)."""

from datetime import date, datetime, timedelta

import pytest

from handlers.accounts.password_changes import PasswordChange, set_password
from handlers.accounts.passwords import NewPassword
from handlers.outcomes import Defer, Done, Refuse
from messages.account import AccountPasswordSet
from messages.envelope import Envelope
from store.accounts import accounts
from store.accounts.accounts import Account
from store.contract import Conflict, Transaction
from tests.helpers.contexts import handler_context
from tests.unit.handlers.bench import NOW, PASSWORD, HandlerBench

NEW = "Other-Horse"


def _set(bench: HandlerBench, password: str = NEW, *, set_at: datetime | None = None) -> AccountPasswordSet:
    return AccountPasswordSet(account_id="REG-1", password=bench.seal(password), set_at=set_at)


async def _account(bench: HandlerBench) -> Account:
    account = await bench.store.read(lambda tx: accounts.get(tx, "REG-1"))
    assert account is not None
    return account


async def test_rule_32_a_new_password_expires_after_90_days(bench: HandlerBench) -> None:
    await bench.open_account()
    bench.now = NOW + timedelta(days=30)
    assert await bench.send(_set(bench)) == Done({"expires_on": "2026-10-13"})
    account = await _account(bench)
    assert bench.programme.vault.is_hash_of(account.password_hash, NEW)
    assert not bench.programme.vault.is_hash_of(account.password_hash, PASSWORD)
    assert (account.password_set_on, account.password_expires_on) == (date(2026, 7, 15), date(2026, 10, 13))
    assert bench.sent == [("account.password_changed", "robin@example.org")]
    assert [(one.name, one.facts["expires_on"]) for one in bench.events] == [("account.password_set", "2026-10-13")]


async def test_rule_31_a_new_password_differs_from_the_present_one(bench: HandlerBench) -> None:
    """An earlier one is accepted."""
    await bench.open_account()
    outcome = await bench.send(_set(bench, PASSWORD))
    assert isinstance(outcome, Refuse)
    assert (outcome.code, outcome.field) == ("password_unchanged", "password")
    assert isinstance(await bench.send(_set(bench, NEW)), Done)
    assert isinstance(await bench.send(_set(bench, PASSWORD)), Done)


async def test_rule_30_a_weak_password_is_refused(bench: HandlerBench) -> None:
    await bench.open_account()
    outcome = await bench.send(_set(bench, "weak"))
    assert isinstance(outcome, Refuse)
    assert (
        outcome.text == "The password must contain at least 8 characters, an uppercase letter and a symbol (rule 30)."
    )
    assert bench.programme.vault.is_hash_of((await _account(bench)).password_hash, PASSWORD)


async def test_a_password_waits_for_its_account(bench: HandlerBench) -> None:
    assert await bench.send(_set(bench)) == Defer("account_unknown", "No account with this ID exists.")
    assert bench.sent == []


async def test_rule_31_a_password_that_changed_during_the_check_is_a_conflict(bench: HandlerBench) -> None:
    """The message is handled again, so the new password is compared with the right one."""
    await bench.open_account()
    stale = PasswordChange(None, NewPassword("hash", compared_with="another hash"))

    async def unit(tx: Transaction) -> object:
        envelope = Envelope("m9", "account.password_set", "portal", b"")
        return await set_password(
            handler_context(tx, envelope, _set(bench), bench.programme, seq=9, now=bench.now, prepared=stale)
        )  # fmt: skip

    with pytest.raises(Conflict):
        await bench.store.write(unit)


async def test_rule_32_the_days_count_from_the_date_of_the_change(bench: HandlerBench) -> None:
    await bench.open_account()
    bench.now = NOW + timedelta(days=10)
    assert await bench.send(_set(bench, set_at=NOW + timedelta(days=3))) == Done({"expires_on": "2026-09-16"})


async def test_rule_32_a_date_in_the_future_counts_as_today(bench: HandlerBench) -> None:
    await bench.open_account()
    assert await bench.send(_set(bench, set_at=NOW + timedelta(days=50))) == Done({"expires_on": "2026-09-13"})


async def test_an_older_password_does_not_replace_a_later_one(bench: HandlerBench) -> None:
    await bench.open_account()
    bench.now = NOW + timedelta(days=5)
    await bench.send(_set(bench))
    outcome = await bench.send(_set(bench, "Third-Horse", set_at=NOW + timedelta(days=2)))
    assert isinstance(outcome, Refuse)
    assert (outcome.code, outcome.field) == ("superseded", "set_at")
    assert bench.programme.vault.is_hash_of((await _account(bench)).password_hash, NEW)
