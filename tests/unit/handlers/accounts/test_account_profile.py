"""Changes that users report, and new email addresses (rule 22)."""

from datetime import timedelta

import pytest

from handlers.outcomes import DONE, Defer, Done, Outcome, Refuse
from messages.account import (
    AccountEligibilityKept,
    AccountEmailChangeConfirmed,
    AccountEmailChangeRequested,
    AccountPasswordReset,
    AccountPasswordResetRequested,
    AccountProfileChanged,
    AccountSuspended,
)
from store.messaging import bounces
from store.messaging.bounces import Bounce
from tests.helpers.account_life import ELIGIBILITY, ROBIN, account, listed, log_in, secret_link, suspension
from tests.unit.handlers.bench import NOW, HandlerBench

NEW = "robin.lee@example.org"


def _code(outcome: Outcome) -> str:
    assert isinstance(outcome, Refuse)
    return outcome.code


async def _profile(bench: HandlerBench) -> tuple[str, ...]:
    rows = await bench.store._writer.execute("SELECT first_name, last_name, facility, job, employment FROM accounts")
    return tuple(next(iter(await rows.fetchall())))


async def test_rule_22_a_report_changes_only_the_given_fields(bench: HandlerBench) -> None:
    """The history names the changed fields, and of the values only the state of employment."""
    await bench.open_account()
    first = AccountProfileChanged(account_id="REG-1", last_name="Lee", facility="Elm Clinic", employment="employed")
    assert await bench.send(first) == Done({"before_administrators": False})
    await bench.send(AccountProfileChanged(account_id="REG-1", job="Chief"))
    assert await _profile(bench) == ("Robin", "Lee", "Elm Clinic", "Chief", "employed")
    assert (await account(bench)).name == "Robin Lee"
    assert await bench.count("account_history WHERE reason = 'employment: is employed, facility, last_name'") == 1
    assert await listed(bench, ELIGIBILITY) == []


@pytest.mark.long
@pytest.mark.parametrize(
    ("change", "why"),
    [
        ({"employment": "ended"}, "no longer employed"),
        ({"employment": "retired", "job": "None"}, "retired"),
        ({"role": "given_up"}, "no longer works in this role"),
    ],
)
async def test_rule_22_administrators_check_a_change_that_ends_eligibility(
    bench: HandlerBench, change: dict[str, str], why: str
) -> None:
    """The account stays active until they decide."""
    await bench.open_account()
    message = AccountProfileChanged.model_validate({"account_id": "REG-1"} | change)
    assert await bench.send(message) == Done({"before_administrators": True})
    assert await listed(bench, ELIGIBILITY) == [f"REG-1: {why} (reported today)"]
    assert (await account(bench)).state == "active"
    kept = AccountEligibilityKept(account_id="REG-1", administrator="a@example.org")
    assert await bench.send(kept) == DONE
    assert await listed(bench, ELIGIBILITY) == []
    assert _code(await bench.send(kept)) == "nothing_to_look_at"
    await bench.send(message)
    await bench.send(suspension(until=bench.today + timedelta(days=3)))
    assert len(await listed(bench, ELIGIBILITY)) == 1
    await bench.send(suspension())
    assert await listed(bench, ELIGIBILITY) == []


async def test_rule_22_only_administrators_can_keep_an_account(bench: HandlerBench) -> None:
    await bench.open_account()
    await bench.send(AccountProfileChanged(account_id="REG-1", role="given_up"))
    outcome = await bench.send(AccountEligibilityKept(account_id="REG-1", administrator=ROBIN))
    assert _code(outcome) == "not_an_administrator"
    assert len(await listed(bench, ELIGIBILITY)) == 1


async def test_messages_wait_for_their_account(bench: HandlerBench) -> None:
    await bench.register("REG-9", email="pending@example.org")
    for message in (
        AccountProfileChanged(account_id="REG-9", job="Chief"),
        AccountEligibilityKept(account_id="REG-9", administrator="a@example.org"),
        AccountEmailChangeRequested(account_id="REG-9", new_email=NEW),
        AccountSuspended(account_id="REG-9", administrator="a@example.org", ground="other"),
    ):
        outcome = await bench.send(message)
        assert isinstance(outcome, Defer)
        assert outcome.code == "account_unknown"


async def _request(bench: HandlerBench, address: str = NEW) -> Outcome:
    return await bench.send(AccountEmailChangeRequested(account_id="REG-1", new_email=address))


async def _confirm(bench: HandlerBench, link: tuple[str, str]) -> Outcome:
    return await bench.send(AccountEmailChangeConfirmed(change_id=link[0], token=bench.seal(link[1])))


async def test_rule_22_the_address_changes_when_the_link_is_used(bench: HandlerBench) -> None:
    await bench.open_account()
    assert await _request(bench) == DONE
    assert bench.sent == [("account.email_change_confirm", NEW)]
    assert bench.mails[0].facts["expires_at_text"] == "Tuesday, June 16, 2026, 11:00 AM EDT"
    link = secret_link(bench)
    assert (await account(bench)).email == ROBIN
    assert await _confirm(bench, link) == Done({"account_id": "REG-1"})
    assert bench.sent == [("account.email_changed", ROBIN)]
    assert (await account(bench)).email == NEW
    assert (await log_in(bench, address=NEW))["login"] == "granted"
    assert (await log_in(bench))["login"] == "wrong"


async def test_rule_22_only_the_last_link_works_once_and_for_a_day(bench: HandlerBench) -> None:
    await bench.open_account()
    await _request(bench)
    replaced = secret_link(bench)
    await _request(bench, "robin.third@example.org")
    link = secret_link(bench)
    assert _code(await _confirm(bench, replaced)) == "link_not_valid"
    assert _code(await _confirm(bench, (link[0], "guessed"))) == "link_not_valid"
    bench.now = NOW + timedelta(hours=24)
    assert _code(await _confirm(bench, link)) == "link_not_valid"
    bench.now = NOW + timedelta(hours=23)
    assert isinstance(await _confirm(bench, link), Done)
    assert _code(await _confirm(bench, link)) == "link_not_valid"


async def test_rule_2_two_accounts_cannot_have_the_same_address(bench: HandlerBench) -> None:
    await bench.open_account()
    assert _code(await _request(bench, "ROBIN@example.org")) == "address_unchanged"
    await _request(bench)
    link = secret_link(bench)
    await bench.open_account("REG-2", email=NEW)
    assert _code(await _confirm(bench, link)) == "address_in_use"
    assert _code(await _request(bench)) == "address_in_use"
    assert (await account(bench)).email == ROBIN


async def test_rule_22_links_sent_to_the_old_address_no_longer_work(bench: HandlerBench) -> None:
    await bench.open_account()
    await bench.send(AccountPasswordResetRequested(address=ROBIN))
    reset_id, secret = secret_link(bench)
    await _request(bench)
    await _confirm(bench, secret_link(bench))
    used = AccountPasswordReset(reset_id=reset_id, token=bench.seal(secret), password=bench.seal("Other-Horse"))
    assert _code(await bench.send(used)) == "link_not_valid"


async def test_rule_20_a_suspension_stops_a_requested_change_of_address(bench: HandlerBench) -> None:
    await bench.open_account()
    await _request(bench)
    link = secret_link(bench)
    await bench.send(AccountSuspended(account_id="REG-1", administrator="a@example.org", ground="other"))
    assert (await _confirm(bench, link)).code == "account_not_active"
    assert (await account(bench)).email == ROBIN


async def test_rule_2_a_confirmation_is_rejected_and_does_not_fail_if_the_address_once_bounced(
    bench: HandlerBench,
) -> None:
    await bench.open_account()
    bounce = Bounce(NEW, "permanent", NOW - timedelta(days=30), seq=1, status="5.1.1")
    await bench.store.write(lambda tx: bounces.suppress(tx, bounce))
    await _request(bench)
    link = secret_link(bench)
    await bench.register("REG-2", email=NEW)
    assert _code(await _confirm(bench, link)) == "address_in_use"
