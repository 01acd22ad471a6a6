"""Logins: the answers, the lock after failures, reminders and new terms of use (rules 26, 34–37)."""

from datetime import UTC, date, datetime, timedelta

import pytest

from handlers.outcomes import Done, Refuse
from handlers.secrets import Vault
from messages.account import (
    AccountLoginAttempted,
    AccountLoginSucceeded,
    AccountPasswordSet,
    AccountTermsAccepted,
    AccountTermsPublished,
)
from store.accounts import terms
from store.contract import format_db_timestamp
from tests.helpers.account_life import ROBIN, account, fail, forget_traces, log_in, result, suspension
from tests.unit.handlers.bench import NOW, PASSWORD, HandlerBench
from tests.unit.handlers.conftest import OpenBench

MINUTE = timedelta(minutes=1)
STRANGER = "nobody@example.org"


async def test_a_login_with_the_right_password_is_accepted(bench: HandlerBench) -> None:
    await bench.open_account()
    assert await log_in(bench) == {
        "login": "granted", "account_id": "REG-1", "role": "Pharmacist", "password_expires_on": "2026-09-13",
        "days_left": 90, "remind": False, "terms_to_accept": None,
    }  # fmt: skip
    assert bench.sent == []


async def test_rule_2_a_login_ignores_the_case_of_the_address(bench: HandlerBench) -> None:
    await bench.open_account()
    assert (await log_in(bench, address="ROBIN@Example.Org"))["login"] == "granted"


async def test_rule_37_four_failures_lock_an_address_for_ten_minutes(bench: HandlerBench) -> None:
    """While it is locked, the right password does not help either."""
    await bench.open_account()
    assert [(await log_in(bench, "Wrong-Horse"))["login"] for _ in range(3)] == ["wrong"] * 3
    assert bench.sent == []
    locked = await log_in(bench, "Wrong-Horse")
    assert locked == {"login": "locked", "locked_until": "2026-06-15T15:10:00.000000Z"}
    assert bench.sent == [("account.locked", ROBIN)]
    assert await log_in(bench) == locked
    assert bench.sent == []
    bench.now = NOW + 10 * MINUTE - timedelta(microseconds=1)
    assert await log_in(bench) == locked
    bench.now = NOW + 10 * MINUTE
    assert (await log_in(bench))["login"] == "granted"


async def test_rule_37_a_successful_login_resets_the_count(bench: HandlerBench) -> None:
    await bench.open_account()
    for _ in range(2):
        assert [(await log_in(bench, "Wrong-Horse"))["login"] for _ in range(3)] == ["wrong"] * 3
        assert (await log_in(bench))["login"] == "granted"


async def test_rule_37_failures_count_for_a_week(bench: HandlerBench) -> None:
    await bench.open_account()
    for _ in range(3):
        await fail(bench)
    bench.now = NOW + timedelta(days=7)
    assert await fail(bench) == {"login": "wrong"}


async def test_rule_37_each_lock_is_twice_as_long_until_a_login_succeeds(bench: HandlerBench) -> None:
    """So an attacker has fewer than 100 guesses before the password expires (NIST 800-63B, 5.2.2)."""
    await bench.open_account()
    for _ in range(4):
        await fail(bench)
    bench.now += 10 * MINUTE
    assert (await log_in(bench))["login"] == "granted"
    ends, locks, guesses = NOW + timedelta(days=90), [], 0
    while bench.now < ends:
        answer = await fail(bench)
        guesses += 1
        if answer["login"] == "locked":
            until = datetime.fromisoformat(answer["locked_until"])
            locks.append(until - bench.now)
            bench.now = until
            await forget_traces(bench, until.date())
    assert locks[:4] == [10 * MINUTE, 20 * MINUTE, 40 * MINUTE, 80 * MINUTE]
    assert guesses < 100


async def test_rule_37_locks_are_remembered_until_the_password_expires(bench: HandlerBench) -> None:
    for days, minutes in ((0, 10), (89, 20), (89 + 92, 10)):
        bench.now = NOW + timedelta(days=days)
        await forget_traces(bench, bench.now.date())
        assert [await fail(bench) for _ in range(4)][3]["locked_until"] == format_db_timestamp(
            bench.now + minutes * MINUTE
        )


@pytest.mark.parametrize("address", [ROBIN, STRANGER])
async def test_rule_37_a_login_at_a_locked_address_computes_no_hash(
    bench: HandlerBench, monkeypatch: pytest.MonkeyPatch, address: str
) -> None:
    """This is the same for known and unknown addresses, so the time tells nothing."""
    await bench.open_account()
    for _ in range(4):
        await fail(bench, address=address)
    compared: list[str] = []
    monkeypatch.setattr(Vault, "is_hash_of", lambda _vault, _hashed, password: compared.append(password))
    assert (await log_in(bench, address=address))["login"] == "locked"
    assert compared == []
    bench.now += 10 * MINUTE
    assert (await log_in(bench, address=address))["login"] == "wrong"
    assert compared == [PASSWORD]


@pytest.mark.parametrize("minutes", [-6, 6])
async def test_rule_38_an_old_login_is_refused_and_not_counted(bench: HandlerBench, minutes: int) -> None:
    """Otherwise somebody could send a recorded login again."""
    await bench.open_account()
    login = AccountLoginAttempted(address=ROBIN, password=bench.seal(PASSWORD))
    outcome = await bench.send(login, sealed_at=bench.now - minutes * MINUTE)
    assert isinstance(outcome, Refuse)
    assert (outcome.code, "clock" in outcome.text) == ("password_not_readable", True)
    assert await bench.count("login_failures") == 0


async def test_rule_38_a_new_password_may_be_old(bench: HandlerBench) -> None:
    """It may have waited while the workers were down."""
    await bench.open_account()
    change = AccountPasswordSet(account_id="REG-1", password=bench.seal("Other-Horse"))
    assert isinstance(await bench.send(change, sealed_at=bench.now - timedelta(days=1)), Done)


async def test_rule_37_attempts_at_a_locked_address_do_not_count(bench: HandlerBench) -> None:
    await bench.open_account()
    for _ in range(4):
        await fail(bench)
    for minute in range(1, 10):
        bench.now = NOW + minute * MINUTE
        assert (await fail(bench))["locked_until"] == "2026-06-15T15:10:00.000000Z"
    bench.now = NOW + 10 * MINUTE
    assert [(await fail(bench))["login"] for _ in range(4)] == ["wrong"] * 3 + ["locked"]


async def test_rule_37_the_programme_can_change_the_numbers(bench_of: OpenBench) -> None:
    bench = await bench_of(login_failures_max=2, lock_minutes=1)
    await bench.open_account()
    await fail(bench)
    assert (await fail(bench))["locked_until"] == "2026-06-15T15:01:00.000000Z"
    assert bench.mails[0].facts["minutes"] == 1


async def test_rule_36_an_unknown_address_gets_the_same_answers(bench: HandlerBench) -> None:
    """It gets no email."""
    await bench.open_account()
    for address in (STRANGER, ROBIN):
        answer = [await log_in(bench, "Wrong-Horse", address=address) for _ in range(5)]
        assert [one["login"] for one in answer] == ["wrong"] * 3 + ["locked"] * 2
        assert answer[3] == answer[4]
    assert [mail.subject for mail in bench.written if mail.recipient == STRANGER] == []


async def test_rule_35_only_the_right_password_shows_that_it_has_expired(bench: HandlerBench) -> None:
    await bench.open_account()
    bench.now = datetime(2026, 9, 13, 3, 59, tzinfo=UTC)
    assert (await log_in(bench))["days_left"] == 1
    bench.now = datetime(2026, 9, 13, 4, 0, tzinfo=UTC)
    assert await log_in(bench) == {"login": "expired", "expired_on": "2026-09-13"}
    assert await log_in(bench, "Wrong-Horse") == {"login": "wrong"}
    assert (await account(bench)).state == "active"


async def test_rule_20_only_the_right_password_shows_that_an_account_is_suspended(bench: HandlerBench) -> None:
    await bench.open_account()
    await bench.send(suspension())
    assert await log_in(bench) == {"login": "not_active"}
    assert await log_in(bench, "Wrong-Horse") == {"login": "wrong"}


@pytest.mark.parametrize("state", ["revoked", "deactivated"])
async def test_rule_20_a_closed_account_gets_the_answer_of_an_unknown_address(bench: HandlerBench, state: str) -> None:
    await bench.open_account()
    await bench.change(f"UPDATE accounts SET state = '{state}'")
    assert await log_in(bench) == {"login": "wrong"}


async def test_rule_34_logins_and_the_sweep_send_one_reminder_a_day(bench: HandlerBench) -> None:
    await bench.open_account()
    bench.now = datetime(2026, 9, 4, 15, 0, tzinfo=UTC)
    assert (await log_in(bench))["remind"] is True
    assert bench.sent == [("account.password_expiring", ROBIN)]
    await log_in(bench)
    assert await bench.sweep(date(2026, 9, 4)) == []
    assert await bench.count("outbox WHERE name = 'account.password_expiring'") == 1
    assert len(await bench.sweep(date(2026, 9, 5))) == 1
    bench.now = datetime(2026, 9, 5, 15, 0, tzinfo=UTC)
    await log_in(bench)
    assert await bench.count("outbox WHERE name = 'account.password_expiring'") == 2


async def test_rule_34_a_portal_that_checks_passwords_gets_the_same_answers(bench: HandlerBench) -> None:
    await bench.open_account()
    bench.now = datetime(2026, 9, 12, 15, 0, tzinfo=UTC)
    answer = result(await bench.send(AccountLoginSucceeded(address=ROBIN)))
    assert (answer["login"], answer["days_left"], answer["remind"]) == ("granted", 1, True)
    for _ in range(4):
        await fail(bench)
    assert result(await bench.send(AccountLoginSucceeded(address=ROBIN)))["login"] == "locked"
    bench.now = datetime(2026, 9, 13, 15, 0, tzinfo=UTC)
    assert result(await bench.send(AccountLoginSucceeded(address=ROBIN)))["login"] == "expired"
    assert result(await bench.send(AccountLoginSucceeded(address=STRANGER)))["login"] == "wrong"


async def test_rule_26_the_next_login_reports_new_terms(bench: HandlerBench) -> None:
    """The portal sees them until the user accepts them. The user gets one email."""
    await bench.open_account()
    published = AccountTermsPublished(version="2026-07", effective_on=date(2026, 7, 1), administrator="a@example.org")
    assert isinstance(await bench.send(published), Done)
    bench.now = datetime(2026, 7, 1, 3, 59, tzinfo=UTC)
    assert (await log_in(bench))["terms_to_accept"] is None
    bench.now = datetime(2026, 7, 1, 4, 0, tzinfo=UTC)
    for _ in range(2):
        assert (await log_in(bench))["terms_to_accept"] == "2026-07"
    assert await bench.count("outbox WHERE name = 'account.terms_updated'") == 1
    accepted = AccountTermsAccepted(account_id="REG-1", version="2026-07", accepted_at=bench.now)
    assert isinstance(await bench.send(accepted), Done)
    assert (await log_in(bench))["terms_to_accept"] is None


async def test_rule_26_only_the_first_acceptance_of_terms_counts(bench: HandlerBench) -> None:
    await bench.open_account()
    assert await _accepted_at(bench, "2026-01") == NOW
    published = AccountTermsPublished(version="2026-07", effective_on=date(2026, 7, 1), administrator="a@example.org")
    await bench.send(published)
    again = await bench.send(published)
    assert isinstance(again, Refuse)
    assert again.code == "version_exists"
    for minutes in (0, 5):
        accepted = AccountTermsAccepted(account_id="REG-1", version="2026-07", accepted_at=NOW + minutes * MINUTE)
        bench.now = NOW + timedelta(hours=1)
        await bench.send(accepted)
    assert await _accepted_at(bench, "2026-07") == NOW


async def _accepted_at(bench: HandlerBench, version: str) -> datetime | None:
    return await bench.store.read(lambda tx: terms.accepted_at(tx, "REG-1", version))


async def test_rule_26_only_administrators_publish_terms(bench: HandlerBench) -> None:
    await bench.open_account()
    outcome = await bench.send(
        AccountTermsPublished(version="2026-07", effective_on=date(2026, 7, 1), administrator=ROBIN)
    )
    assert isinstance(outcome, Refuse)
    assert outcome.code == "not_an_administrator"


async def test_a_new_password_replaces_the_old_one_at_once(bench: HandlerBench) -> None:
    await bench.open_account()
    await bench.send(AccountPasswordSet(account_id="REG-1", password=bench.seal("Other-Horse")))
    assert (await log_in(bench, "Other-Horse"))["login"] == "granted"
    assert (await log_in(bench))["login"] == "wrong"


async def test_rule_38_a_password_sealed_for_another_message_is_refused(bench: HandlerBench) -> None:
    await bench.open_account()
    moved = bench.seal("Right-Horse", "another")
    outcome = await bench.send(AccountLoginAttempted(address=ROBIN, password=moved))
    assert isinstance(outcome, Refuse)
    assert outcome.code == "password_not_readable"
    assert await bench.count("login_failures") == 0


async def test_failures_of_unknown_addresses_are_deleted_after_a_week(bench: HandlerBench) -> None:
    await fail(bench, address=STRANGER)
    await forget_traces(bench, date(2026, 6, 22))
    assert await bench.count("login_failures") == 1
    await forget_traces(bench, date(2026, 6, 23))
    assert await bench.count("login_failures") == 0


@pytest.mark.parametrize("is_verified", [True, False])
async def test_rule_37_a_verified_applicant_is_told_of_a_lockout(bench: HandlerBench, is_verified: bool) -> None:
    await bench.register()
    if is_verified:
        await bench.send(bench.email_verified())
    for _ in range(4):
        outcome = await bench.send(AccountLoginAttempted(address=ROBIN, password=bench.seal("Wrong"), session="a" * 64))
    assert (outcome.code, bench.sent) == ("locked", [("account.locked", ROBIN)] * is_verified)


async def test_rule_37_a_new_password_clears_the_failures(bench: HandlerBench) -> None:
    await bench.open_account()
    for _ in range(3):
        await fail(bench)
    assert isinstance(
        await bench.send(AccountPasswordSet(account_id="REG-1", password=bench.seal("Other-Horse"))), Done
    )
    assert (await fail(bench))["login"] != "locked"
