"""Supervisors approve the registrations of their delegates (rule 7)."""

from datetime import timedelta
from typing import Literal

import pytest

from handlers.outcomes import DONE, Defer, Outcome, Refuse
from messages.approval import ApprovalSupervisorDecided
from messages.registration import RegistrationInformationSupplied, RegistrationWithdrawn
from notifier.render import build_preview
from store.accounts import delegates
from store.registration import registrations
from tests.unit.handlers.bench import HandlerBench, decision, document_received

DELEGATE = "Prescriber Delegate – Licensed"
SAM, ALEX, KIM = "sam@example.org", "alex@example.org", "kim@example.org"


@pytest.fixture
async def bench(bench: HandlerBench) -> HandlerBench:
    """Open the accounts of two supervisors and a pharmacist."""
    await bench.open_account("SAM", email=SAM, role="Dentist")
    await bench.open_account("ALEX", email=ALEX, role="Podiatrist")
    await bench.open_account("KIM", email=KIM, role="Pharmacist")
    return bench


def supervisor_decides(
    supervisor: str, word: Literal["approve", "refuse"] = "approve", reason: str | None = None
) -> ApprovalSupervisorDecided:
    return ApprovalSupervisorDecided(registration_id="REG-1", supervisor=supervisor, decision=word, reason=reason)


async def _register(bench: HandlerBench, *supervisors: str) -> None:
    await bench.register(role=DELEGATE, supervisors=supervisors)


async def _state(bench: HandlerBench) -> str:
    known = await bench.store.read(lambda tx: registrations.get(tx, "REG-1"))
    assert known is not None
    return known.state


async def _may_act(bench: HandlerBench, supervisor_id: str) -> bool:
    return await bench.store.read(lambda tx: delegates.get_approval_time(tx, "REG-1", supervisor_id)) is not None


def _code(outcome: Outcome) -> str:
    assert isinstance(outcome, Refuse)
    return outcome.code


async def test_rule_7_supervisors_are_asked_after_the_address_is_verified(bench: HandlerBench) -> None:
    """Each gets one email."""
    await _register(bench, SAM, ALEX, SAM.upper())
    assert [name for name, _ in bench.sent] == ["registration.received"]
    await bench.send(bench.email_verified())
    assert bench.sent == [
        ("registration.documents_wanted", "robin@example.org"),
        ("registration.supervisor_asked", SAM),
        ("registration.supervisor_asked", ALEX),
    ]
    assert bench.mails[0].facts["supervisors"] == ["Robin Example", "Robin Example"]


async def test_rule_7_a_supervisor_approves_before_the_administrator(bench: HandlerBench) -> None:
    """Then the delegate may act for this supervisor, but not for the others."""
    await _register(bench, SAM, ALEX)
    await bench.complete()
    outcome = await bench.send(decision())
    assert isinstance(outcome, Refuse)
    assert [(fault.field, fault.code) for fault in outcome.faults] == [("supervisors", "supervisor_missing")]
    assert await bench.send(supervisor_decides(SAM)) == DONE
    assert await _state(bench) == "administrator"
    assert not await _may_act(bench, "SAM")
    assert await bench.send(decision()) == DONE
    particulars = bench.mails[0].facts["particulars"]
    assert isinstance(particulars, list)
    assert particulars.count(["Supervisor", "Robin Example"]) == 1
    assert await _may_act(bench, "SAM")
    assert not await _may_act(bench, "ALEX")


async def test_rule_7_another_supervisor_can_approve_later(bench: HandlerBench) -> None:
    await _register(bench, SAM, ALEX)
    await bench.complete()
    await bench.send(supervisor_decides(SAM))
    await bench.send(decision())
    assert await bench.send(supervisor_decides(ALEX)) == DONE
    assert bench.sent == [("delegate.link_decided", "robin@example.org")]
    assert await _may_act(bench, "ALEX")


async def test_rule_7_a_supervisor_can_approve_before_the_address_is_verified(bench: HandlerBench) -> None:
    await _register(bench, SAM)
    assert await bench.send(supervisor_decides(SAM)) == DONE
    assert await _state(bench) == "email_verification"
    await bench.send(bench.email_verified())
    assert bench.sent == [("registration.documents_wanted", "robin@example.org")]


async def test_rule_7_the_delegate_names_another_supervisor_if_all_refuse(bench: HandlerBench) -> None:
    await _register(bench, SAM, ALEX)
    await bench.complete()
    await bench.send(supervisor_decides(SAM, "refuse", "I do not know this person."))
    assert bench.sent == []
    await bench.send(supervisor_decides(ALEX, "refuse", "Nor do I."))
    assert bench.sent == [("registration.supervisors_refused", "robin@example.org")]
    assert bench.mails[0].facts["reason"] == "Nor do I."
    assert await _state(bench) == "supervisor"
    await bench.open_account("LEE", email="lee@example.org", role="Dentist")
    named = RegistrationInformationSupplied(registration_id="REG-1", supervisors=("lee@example.org",))
    assert await bench.send(named) == DONE
    assert bench.sent == [
        ("registration.supervisor_asked", "lee@example.org"),
        ("registration.waits_for_supervisor", "robin@example.org"),
    ]
    await bench.send(supervisor_decides("lee@example.org"))
    assert await bench.send(decision()) == DONE


@pytest.mark.parametrize("has_approval", [False, True])
async def test_rule_7_a_second_supervisor_is_awaited_only_without_an_approval(bench, has_approval) -> None:
    await _register(bench, SAM)
    await bench.complete()
    if has_approval:
        await bench.send(supervisor_decides(SAM))
    await bench.send(RegistrationInformationSupplied(registration_id="REG-1", supervisors=(ALEX,)))
    email = build_preview(bench.written[-1])
    assert ("pending" in email.subject, "follow up" in email.text, "follow up" in email.html) == (not has_approval,) * 3


async def test_rule_7_a_supervisor_decides_once_for_each_request(bench: HandlerBench) -> None:
    await _register(bench, SAM)
    await bench.complete()
    await bench.send(supervisor_decides(SAM, "refuse"))
    assert _code(await bench.send(supervisor_decides(SAM))) == "nothing_asked"
    await bench.send(RegistrationInformationSupplied(registration_id="REG-1", supervisors=(SAM,)))
    assert await bench.send(supervisor_decides(SAM)) == DONE


@pytest.mark.long
@pytest.mark.parametrize(
    ("supervisor", "code"),
    [
        (ALEX, "nothing_asked"), (KIM, "not_a_supervisor"), ("nobody@example.org", "supervisor_unknown"),
        ("robin@example.org", "supervisor_unknown"),
    ],
)  # fmt: skip
async def test_rule_7_only_a_named_supervisor_decides(bench: HandlerBench, supervisor: str, code: str) -> None:
    await _register(bench, SAM)
    assert _code(await bench.send(supervisor_decides(supervisor))) == code


@pytest.mark.long
@pytest.mark.parametrize(
    ("supervisors", "faults"),
    [
        ((KIM,), [("supervisors.0", "not_a_supervisor")]),
        ((SAM, "nobody@example.org", KIM), [("supervisors.1", "supervisor_unknown"), ("supervisors.2", "not_a_supervisor")]),
    ],
)  # fmt: skip
async def test_rule_7_a_refusal_names_every_wrong_supervisor(
    bench: HandlerBench, supervisors: tuple[str, ...], faults: list[tuple[str, str]]
) -> None:
    outcome = await bench.send(bench.registration(role=DELEGATE, supervisors=supervisors))
    assert isinstance(outcome, Refuse)
    assert [(fault.field, fault.code) for fault in outcome.faults] == faults


async def test_rule_7_the_role_decides_whether_a_form_needs_supervisors(bench: HandlerBench) -> None:
    assert _code(await bench.send(bench.registration(role=DELEGATE))) == "supervisor_missing"
    assert _code(await bench.send(bench.registration(supervisors=(SAM,)))) == "no_supervisors"
    await bench.open_account(role=DELEGATE, supervisors=(SAM,))
    other = bench.registration("REG-2", email="pat@example.org", role=DELEGATE, supervisors=("robin@example.org",))
    assert _code(await bench.send(other)) == "not_a_supervisor"


@pytest.mark.long
@pytest.mark.parametrize("state", ["suspended", "revoked", "deactivated"])
async def test_rule_7_an_approval_counts_while_the_supervisor_is_active(bench: HandlerBench, state: str) -> None:
    await _register(bench, SAM)
    await bench.complete()
    await bench.send(supervisor_decides(SAM))
    await bench.change(f"UPDATE accounts SET state = '{state}' WHERE account_id = 'SAM'")
    assert _code(await bench.send(decision())) == "not_ready"
    await bench.sweep(bench.today, "registration_ageing")
    assert bench.sent == [("registration.reminder", "robin@example.org")]
    assert await _state(bench) == "supervisor"
    await bench.change("UPDATE accounts SET state = 'active' WHERE account_id = 'SAM'")
    assert await bench.send(decision()) == DONE


async def test_rules_7_11_the_sweep_finds_that_a_supervisor_is_active_again(bench: HandlerBench) -> None:
    await _register(bench, SAM)
    await bench.complete()
    await bench.send(supervisor_decides(SAM))
    await bench.change("UPDATE accounts SET state = 'suspended' WHERE account_id = 'SAM'")
    await bench.sweep(bench.today, "registration_ageing")
    await bench.change("UPDATE accounts SET state = 'active' WHERE account_id = 'SAM'")
    assert await bench.sweep(bench.today + timedelta(days=1), "registration_ageing") == []
    assert await _state(bench) == "administrator"


async def test_rule_7_a_withdrawn_registration_ends_its_links(bench: HandlerBench) -> None:
    await _register(bench, SAM)
    await bench.send(RegistrationWithdrawn(registration_id="REG-1"))
    assert _code(await bench.send(supervisor_decides(SAM))) == "not_pending"
    assert await bench.count("delegate_links WHERE state = 'ended'") == 1


async def test_rule_7_a_decision_waits_for_its_registration(bench: HandlerBench) -> None:
    assert isinstance(await bench.send(supervisor_decides(SAM)), Defer)
    await _register(bench, SAM)
    assert await bench.send(document_received("REG-1", "photo_id")) == DONE
    assert await bench.send(supervisor_decides(SAM)) == DONE
