"""Links between delegates and supervisors, and the yearly check of the list (rules 7, 23)."""

from datetime import date, timedelta
from typing import Literal

import pytest

from handlers.outcomes import DONE, Outcome, Refuse
from messages.account import AccountDeactivated, AccountReinstated
from messages.delegate import DelegateConfirmed, DelegateDecided, DelegateLinked, DelegateUnlinked
from store.accounts import delegates
from tests.unit.handlers.bench import HandlerBench

By = Literal["delegate", "supervisor"]
ROBIN, SAM, ALEX = "robin@example.org", "sam@example.org", "alex@example.org"


@pytest.fixture
async def bench(bench: HandlerBench) -> HandlerBench:
    """Robin is a delegate of Sam. Alex is another supervisor."""
    await bench.open_account("SAM", email=SAM, role="Dentist")
    await bench.open_account("ALEX", email=ALEX, role="Podiatrist")
    await bench.open_account("ROBIN", email=ROBIN, role="Prescriber Delegate – Unlicensed", supervisors=(SAM,))
    return bench


def linked(by: By, supervisor: str = ALEX, delegate: str = ROBIN) -> DelegateLinked:
    return DelegateLinked(delegate=delegate, supervisor=supervisor, by=by)


def decides(word: Literal["approve", "refuse"], supervisor: str = ALEX) -> DelegateDecided:
    return DelegateDecided(delegate=ROBIN, supervisor=supervisor, decision=word)


def unlinked(by: By, supervisor: str = SAM) -> DelegateUnlinked:
    return DelegateUnlinked(delegate=ROBIN, supervisor=supervisor, by=by)


async def _may_act(bench: HandlerBench, supervisor_id: str = "ALEX") -> bool:
    return await bench.store.read(lambda tx: delegates.get_approval_time(tx, "ROBIN", supervisor_id)) is not None


def _code(outcome: Outcome) -> str:
    assert isinstance(outcome, Refuse)
    return outcome.code


async def test_rule_23_a_supervisor_approves_the_request_of_a_delegate(bench: HandlerBench) -> None:
    assert await bench.send(linked("delegate")) == DONE
    assert bench.sent == [("delegate.link_asked", ALEX)]
    assert _code(await bench.send(linked("delegate"))) == "already_linked"
    assert not await _may_act(bench)
    assert await bench.send(decides("approve")) == DONE
    assert bench.sent == [("delegate.link_decided", ROBIN)]
    assert await _may_act(bench)


@pytest.mark.long
@pytest.mark.parametrize("is_asked", [False, True])
async def test_rule_23_a_supervisor_adds_a_delegate(bench: HandlerBench, is_asked: bool) -> None:
    """The link is approved at once."""
    if is_asked:
        await bench.send(linked("delegate"))
    assert await bench.send(linked("supervisor")) == DONE
    assert bench.sent == [("delegate.link_decided", ROBIN)]
    assert await _may_act(bench)
    assert _code(await bench.send(linked("supervisor"))) == "already_linked"


async def test_rule_23_a_refused_link_needs_a_new_request(bench: HandlerBench) -> None:
    await bench.send(linked("delegate"))
    await bench.send(decides("refuse"))
    assert bench.mails[0].facts["decision"] == "refused"
    assert _code(await bench.send(decides("approve"))) == "nothing_asked"
    assert not await _may_act(bench)
    await bench.send(linked("delegate"))
    assert await bench.send(decides("approve")) == DONE
    assert await _may_act(bench)


@pytest.mark.long
@pytest.mark.parametrize(("by", "emails"), [("supervisor", [("delegate.link_decided", ROBIN)]), ("delegate", [])])
async def test_rule_23_an_ended_link_gives_no_access(
    bench: HandlerBench, by: By, emails: list[tuple[str, str]]
) -> None:
    await bench.send(linked("supervisor"))
    assert await _may_act(bench, "SAM")
    assert await bench.send(unlinked(by)) == DONE
    assert bench.sent == emails
    assert not await _may_act(bench, "SAM")
    assert await _may_act(bench, "ALEX")
    assert _code(await bench.send(unlinked(by))) == "not_linked"


@pytest.mark.long
@pytest.mark.parametrize("who", ["SAM", "ROBIN"])
async def test_rule_23_a_link_gives_no_access_while_one_of_the_two_is_suspended(bench: HandlerBench, who: str) -> None:
    await bench.change(f"UPDATE accounts SET state = 'suspended' WHERE account_id = '{who}'")
    assert not await _may_act(bench, "SAM")
    await bench.change("UPDATE accounts SET state = 'active'")
    assert await _may_act(bench, "SAM")


@pytest.mark.long
@pytest.mark.parametrize(
    ("delegate", "supervisor", "code", "field"),
    [
        (ROBIN, ROBIN, "not_a_supervisor", "supervisor"), (SAM, ALEX, "not_a_delegate", "delegate"),
        ("nobody@example.org", ALEX, "delegate_unknown", "delegate"),
        (ROBIN, "nobody@example.org", "supervisor_unknown", "supervisor"),
    ],
)  # fmt: skip
async def test_rule_7_the_roles_decide_who_can_have_a_link(
    bench: HandlerBench, delegate: str, supervisor: str, code: str, field: str
) -> None:
    outcome = await bench.send(linked("supervisor", supervisor, delegate))
    assert isinstance(outcome, Refuse)
    assert (outcome.code, outcome.field) == (code, field)


async def test_rule_23_a_link_of_an_unknown_address_cannot_be_ended(bench: HandlerBench) -> None:
    message = DelegateUnlinked(delegate="nobody@example.org", supervisor=SAM, by="supervisor")
    assert _code(await bench.send(message)) == "account_unknown"


@pytest.mark.long
@pytest.mark.parametrize(
    ("given", "faults"),
    [
        ((), [("delegates", "incomplete")]),
        (("x@example.org",), [("delegates.0", "not_on_roster"), ("delegates", "incomplete")]),
        ((ROBIN.upper(), "x@example.org"), [("delegates.1", "not_on_roster")]),
    ],
)
async def test_rule_23_a_supervisor_confirms_the_present_list(
    bench: HandlerBench, given: tuple[str, ...], faults: list[tuple[str, str]]
) -> None:
    """Another list is refused with every difference."""
    outcome = await bench.send(DelegateConfirmed(supervisor=SAM, delegates=given))
    assert isinstance(outcome, Refuse)
    assert [(fault.field, fault.code) for fault in outcome.faults] == faults
    assert await bench.send(DelegateConfirmed(supervisor=SAM, delegates=(ROBIN.upper(),))) == DONE


@pytest.mark.long
@pytest.mark.parametrize(("confirmed", "may_act"), [((), False), ((ROBIN,), True)])
async def test_rule_23_a_confirmation_counts_while_the_delegates_account_is_closed(bench, confirmed, may_act):
    decision = {"account_id": "ROBIN", "administrator": "a@example.org"}
    await bench.send(AccountDeactivated(**decision, ground="other"))
    assert await bench.send(DelegateConfirmed(supervisor=SAM, delegates=confirmed)) == DONE
    await bench.send(AccountReinstated(**decision))
    assert await _may_act(bench, "SAM") == may_act


async def test_rule_23_a_supervisor_must_confirm_the_list_every_180_days(bench: HandlerBench) -> None:
    """A reminder follows every month."""
    first_on = date(2026, 12, 12)
    assert first_on == bench.today + timedelta(days=180)
    assert await bench.sweep(first_on - timedelta(days=1), "delegate_roster") == []
    assert await bench.sweep(first_on, "delegate_roster")
    assert bench.sent == [("delegate.roster_due", SAM)]
    assert bench.mails[0].facts == {"name": "Robin Example", "due_on": "2027-01-11", "delegates": 1}
    assert await bench.sweep(first_on + timedelta(days=29), "delegate_roster") == []
    assert await bench.sweep(first_on + timedelta(days=31), "delegate_roster")
    assert await bench.sweep(first_on + timedelta(days=32), "delegate_roster") == []
    bench.now += timedelta(days=220)
    assert await bench.send(DelegateConfirmed(supervisor=SAM, delegates=(ROBIN,))) == DONE
    assert await bench.sweep(bench.today + timedelta(days=179), "delegate_roster") == []
    assert await bench.sweep(bench.today + timedelta(days=180), "delegate_roster")


@pytest.mark.parametrize("was_empty", [False, True])
async def test_rule_23_a_new_delegate_restarts_the_period_only_of_an_empty_list(bench, was_empty) -> None:
    await bench.send(DelegateConfirmed(supervisor=SAM, delegates=(ROBIN,)))
    confirmed_at = bench.now
    if was_empty:
        await bench.send(unlinked("supervisor"))
    bench.now += timedelta(days=400)
    await bench.open_account(
        "KIM", email="kim@example.org", role="Prescriber Delegate – Unlicensed", supervisors=(SAM,)
    )
    since = await bench.store.read(lambda tx: delegates.get_roster_period_start(tx, "SAM"))
    assert since == (bench.now if was_empty else confirmed_at)
    assert bool(await bench.sweep(bench.today + timedelta(days=1), "delegate_roster")) != was_empty


@pytest.mark.long
@pytest.mark.parametrize("statement", ["UPDATE accounts SET state = 'suspended' WHERE account_id = 'SAM'", None])
async def test_rule_23_only_active_supervisors_with_delegates_get_the_request(
    bench: HandlerBench, statement: str | None
) -> None:
    if statement is None:
        await bench.send(unlinked("delegate"))
    else:
        await bench.change(statement)
    assert await bench.sweep(bench.today + timedelta(days=400), "delegate_roster") == []
