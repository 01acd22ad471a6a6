"""Administrators suspend, revoke, deactivate and reinstate accounts (rules 20, 21, 23)."""

from datetime import UTC, date, datetime
from typing import Any, get_args

import pytest

from handlers.accounts.states import NEXT_ACCOUNT_STATE, REASON_TEXTS, Decision, State
from handlers.outcomes import Done, Outcome, Refuse
from messages.account import AccountDeactivated, AccountReinstated, AccountRevoked, AccountSuspended, Ground
from store.accounts import delegates, suspensions
from store.contract import parse_timestamp
from tests.helpers.account_life import ROBIN, account, causes, csp, log_in, open_as, suspension
from tests.unit.handlers.bench import NOW, HandlerBench

ADMIN = "a@example.org"


def _act(act: Decision, name: str = "REG-1", *, administrator: str = ADMIN) -> Any:
    to: dict[str, Any] = {"account_id": name, "administrator": administrator}
    match act:
        case "suspended":
            return AccountSuspended(ground="other", **to)
        case "revoked":
            return AccountRevoked(ground="other", **to)
        case "deactivated":
            return AccountDeactivated(ground="on_request", **to)
        case "reinstated":
            return AccountReinstated(**to)


def _code(outcome: Outcome) -> str:
    assert isinstance(outcome, Refuse)
    return outcome.code


@pytest.mark.long
@pytest.mark.parametrize("act", get_args(Decision))
@pytest.mark.parametrize("state", get_args(State))
async def test_rule_20_the_table_decides_which_changes_are_possible(
    bench: HandlerBench, state: State, act: Decision
) -> None:
    """A refused decision changes nothing."""
    await bench.open_account()
    reach: dict[State, Decision | None] = {
        "active": None, "suspended": "suspended", "revoked": "revoked", "deactivated": "deactivated"
    }  # fmt: skip
    if reached_by := reach[state]:
        await bench.send(_act(reached_by))
    assert (await account(bench)).state == state
    outcome, becomes = await bench.send(_act(act)), NEXT_ACCOUNT_STATE[state][act]
    if becomes is None:
        assert _code(outcome) == "not_possible"
        assert bench.sent == []
    else:
        assert outcome == Done({"state": becomes})
        assert len(bench.sent) == 1
    assert (await account(bench)).state == (becomes or state)


@pytest.mark.long
@pytest.mark.parametrize("act", get_args(Decision))
async def test_rule_20_only_administrators_decide(bench: HandlerBench, act: Decision) -> None:
    await bench.open_account()
    for who in (ROBIN, "nobody@example.org"):
        assert _code(await bench.send(_act(act, administrator=who))) == "not_an_administrator"
    assert (await account(bench)).state == "active"


async def test_rule_20_the_history_has_the_reason_and_the_administrator(bench: HandlerBench) -> None:
    await bench.open_account()
    await bench.send(suspension(until=date(2026, 7, 1)))
    assert bench.sent == [("account.suspended", ROBIN)]
    assert dict(bench.mails[0].facts) == {
        "name": "Robin Example", "until": "2026-07-01",
        "reason": "We have not received your response to an investigation or audit.\nNo answer.",
    }  # fmt: skip
    await bench.send(_act("reinstated"))
    history = await bench.store.read(_history)
    assert [(one.what, one.ground, one.actor, one.reason, one.changed_at) for one in history] == [
        ("reinstated", "administrator", ADMIN, None, NOW),
        ("suspended", "not_cooperating", ADMIN, "No answer.", NOW),
    ]


async def _history(tx: Any) -> list[suspensions.AccountChange]:
    return [
        suspensions.AccountChange(
            row["what"], row["ground"], row["actor"], row["reason"], parse_timestamp(row["changed_at"])
        )
        for row in reversed(await tx.rows("every.account_history", after=0, limit=1000))
        if row["account_id"] == "REG-1"
    ]


def test_every_reason_has_a_text_for_emails() -> None:
    deactivation = get_args(AccountDeactivated.model_fields["ground"].annotation)
    assert set(get_args(Ground)) | set(deactivation) == set(REASON_TEXTS)


async def test_rule_20_a_temporary_suspension_ends_on_its_date(bench: HandlerBench) -> None:
    """It also ends if nothing ran on that day."""
    await bench.open_account()
    await bench.send(suspension(until=date(2026, 7, 1)))
    assert await bench.sweep(date(2026, 6, 30), "suspensions_ended") == []
    assert (await account(bench)).state == "suspended"
    await bench.sweep(date(2026, 7, 3), "suspensions_ended")
    assert bench.sent == [("account.reinstated", ROBIN)]
    assert (await account(bench)).state == "active"
    assert await bench.sweep(date(2026, 7, 4), "suspensions_ended") == []
    assert (await bench.store.read(_history))[0].actor == "date"


async def test_rule_20_a_suspension_must_end_after_today(bench: HandlerBench) -> None:
    await bench.open_account()
    bench.now = datetime(2026, 6, 16, 3, 0, tzinfo=UTC)  # still the 15th in New York
    assert _code(await bench.send(suspension(until=date(2026, 6, 15)))) == "until_is_past"
    assert isinstance(await bench.send(suspension(until=date(2026, 6, 16))), Done)


async def test_rule_20_a_second_suspension_replaces_the_end_of_the_first(bench: HandlerBench) -> None:
    await bench.open_account()
    await bench.send(suspension(until=date(2026, 7, 1)))
    await bench.send(suspension())
    assert await bench.sweep(date(2026, 7, 1), "suspensions_ended") == []
    assert await causes(bench) == ["administrator"]


async def test_rule_21_an_account_is_active_after_the_last_cause_has_ended(bench: HandlerBench) -> None:
    for order in (("renewed", "ended"), ("ended", "renewed")):
        name = f"{order[0]}-first"
        email = f"{name}@example.org"
        await open_as(bench, name, "Dentist", email=email, numbers={"csp": f"CSP.{name}"})
        await bench.send(suspension(name, until=date(2026, 7, 1)))
        await bench.send(csp(f"CSP.{name}", status="lapsed"))
        assert await causes(bench, name) == ["administrator", "credential:csp"]
        for number, step in enumerate(order):
            assert (await account(bench, name)).state == "suspended"
            if step == "renewed":
                await bench.send(csp(f"CSP.{name}"))
            else:
                await bench.sweep(date(2026, 7, 1), "suspensions_ended")
            remaining_cause = "account.suspended" if step == "renewed" else "credential.lapsed"
            assert bench.sent == [("account.reinstated" if number else remaining_cause, email)]
        assert (await account(bench, name)).state == "active"


async def test_rule_21_an_administrator_cannot_end_a_suspension_for_a_credential(bench: HandlerBench) -> None:
    await open_as(bench, "REG-1", "Dentist", email=ROBIN, numbers={"csp": "CSP.1"})
    await bench.send(csp(status="lapsed"))
    assert _code(await bench.send(_act("reinstated"))) == "credential_lapsed"
    await bench.send(suspension())
    assert await bench.send(_act("reinstated")) == Done({"state": "suspended"})
    assert bench.sent == [("credential.lapsed", ROBIN)]
    await bench.send(csp())
    assert (await account(bench)).state == "active"


async def test_rule_21_a_reinstatement_checks_the_credentials_again(bench: HandlerBench) -> None:
    await open_as(bench, "REG-1", "Dentist", email=ROBIN, numbers={"csp": "CSP.1"})
    await bench.send(_act("deactivated"))
    await bench.send(csp(status="lapsed"))
    assert bench.sent == []
    assert await bench.send(_act("reinstated")) == Done({"state": "suspended"})
    await bench.send(_act("revoked"))
    await bench.send(csp())
    assert await bench.send(_act("reinstated")) == Done({"state": "active"})
    assert bench.sent == [("account.reinstated", ROBIN)]


async def test_rule_2_an_account_whose_address_is_used_again_cannot_be_reinstated(bench: HandlerBench) -> None:
    await bench.open_account()
    await bench.send(_act("deactivated"))
    await bench.open_account("REG-2", email=ROBIN)
    assert _code(await bench.send(_act("reinstated"))) == "address_in_use"


@pytest.mark.long
@pytest.mark.parametrize(
    ("before", "meanwhile", "expected"),
    [
        (["suspended"], ["reinstated"], ["delegate.access_resumed"]),
        ([], ["suspended"], ["delegate.access_rests"]),
        (["suspended"], [], []),
    ],
)
@pytest.mark.parametrize("further", [[], ["suspended"], ["deactivated", "revoked"]])
async def test_rule_23_a_reinstated_delegate_hears_what_she_missed(bench, before, meanwhile, further, expected) -> None:
    await open_as(bench, "SUP", "Dentist", email="sam@example.org")
    await open_as(bench, "D1", "Prescriber Delegate – Licensed", email="d1@example.org")
    await bench.store.write(lambda tx: delegates.request_link(tx, "D1", "SUP", now=NOW))
    await bench.store.write(lambda tx: delegates.decide(tx, "D1", "SUP", "approved", now=NOW))
    for act, account_id in [
        ("suspended", "D1"),
        ("reinstated", "D1"),
        *((act, "SUP") for act in before),
        ("suspended", "D1"),
        *((act, "SUP") for act in meanwhile),
        *((act, "D1") for act in further),
    ]:
        await bench.send(_act(act, account_id))
    await bench.send(_act("reinstated", "D1"))
    assert [notice for notice, _ in bench.sent] == ["account.reinstated", *expected]


@pytest.mark.long
@pytest.mark.parametrize("act", ["suspended", "revoked", "deactivated"])
async def test_rule_23_delegates_get_an_email_when_their_supervisor_loses_access(
    bench: HandlerBench, act: Decision
) -> None:
    """Only active delegates with an approved link get it."""
    await open_as(bench, "SUP", "Dentist", email="sam@example.org")
    for name, state in (("D1", "approved"), ("D2", "refused"), ("D3", "approved"), ("D4", "approved")):
        await open_as(bench, name, "Prescriber Delegate – Licensed", email=f"{name}@example.org")
        await bench.store.write(lambda tx, name=name: delegates.request_link(tx, name, "SUP", now=NOW))  # type: ignore[misc]
        await bench.store.write(
            lambda tx, name=name, state=state: delegates.decide(tx, name, "SUP", state, now=NOW)  # type: ignore[misc]
        )
    await bench.send(_act("suspended", "D3"))
    await bench.send(_act(act, "SUP"))
    rests = [to for notice, to in bench.sent if notice == "delegate.access_rests"]
    assert rests == ["D1@example.org", "D4@example.org"]
    if act == "suspended":
        await bench.send(_act("reinstated", "SUP"))
        resumed = [to for notice, to in bench.sent if notice == "delegate.access_resumed"]
        assert resumed == rests
        await bench.send(_act("suspended", "SUP"))
    await bench.send(_act("revoked", "SUP"))
    assert "delegate.access_rests" not in [notice for notice, _ in bench.sent]


async def test_rule_20_a_reinstated_user_has_the_same_password(bench: HandlerBench) -> None:
    await bench.open_account()
    before = await account(bench)
    await bench.send(suspension())
    assert (await log_in(bench))["login"] == "not_active"
    await bench.send(_act("reinstated"))
    assert await account(bench) == before
    assert (await log_in(bench))["login"] == "granted"
