"""Every step of a registration in every state, on both databases."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from datetime import timedelta
from functools import partial
from random import Random
from typing import Any, cast

import pytest

from handlers.outcomes import Defer, Done, Outcome, Refuse
from handlers.program.roles import Role, Roles, standard_roles
from handlers.registration.states import STEP_VERDICTS
from messages.approval import (
    ApprovalAdminAuthorised,
    ApprovalAdministratorDecided,
    ApprovalSupervisorDecided,
    ApprovalTrainingCompleted,
)
from messages.message import Message
from messages.registration import (
    RegistrationInformationSupplied,
    RegistrationVerificationRequested,
    RegistrationWithdrawn,
)
from store.contract import Store
from store.registration import registrations
from tests.helpers.people import own_numbers
from tests.unit.handlers.bench import (
    DOCUMENTS,
    FORM,
    Bench,
    agency_list,
    decision,
    document_judged,
    document_received,
    example_programme,
)

EVERYTHING = Role(
    name="Everything", profile="everything", group="Healthcare Professional", fields=(), credentials=frozenset(),
    documents=True, supervisor=True, agency_list=True, training=True, authorised=True, queries="yes",
)  # fmt: skip
"""A role that passes every state."""
STATES = tuple(next(iter(STEP_VERDICTS.values())))
SAM, ALEX, LEE = "sam@example.org", "alex@example.org", "lee@example.org"
A = "a@example.org"


def bench_on(store: Store, *, first: int = 0) -> Bench:
    """Return a bench on a store. Its messages are numbered from ``first``."""
    roles = Roles({role.name: role for role in (*standard_roles(), EVERYTHING)})
    return Bench(cast("Any", store), replace(example_programme(), roles=roles), seq=first)


@dataclass(frozen=True, slots=True)
class Walk:
    """One registration on its way."""

    bench: Bench
    name: str

    @property
    def email(self) -> str:
        return f"{self.name}@example.org".lower()

    async def send_all(self, *messages: Message) -> None:
        """Send messages that must have an effect."""
        for message in messages:
            outcome = await self.bench.send(message)
            assert isinstance(outcome, Done), (message.kind, outcome)

    async def known(self) -> registrations.Registration:
        known = await self.bench.store.read(lambda tx: registrations.get(tx, self.name))
        assert known is not None
        return known

    async def bring(self, state: str) -> None:
        """Bring the registration into a state, the shortest way."""
        bench, name = self.bench, self.name
        await bench.register(
            name, email=self.email, role="Everything", supervisors=(SAM, ALEX), agency_name=f"Agency {name}"
        )
        documents = [m for d in DOCUMENTS for m in (document_received(name, d), document_judged(name, d))]
        steps: list[tuple[str, Callable[[], Sequence[Message]]]] = [
            ("email_verification", lambda: [bench.email_verified(name)]),
            ("documents", lambda: documents),
            ("supervisor", lambda: [supervisor_decided(name, SAM)]),
            ("agency_list", lambda: [agency_list(self.email, agency=f"Agency {name}", sent_on=bench.today)]),
            ("authorisation", lambda: [ApprovalAdminAuthorised(registration_id=name, programme_manager=A)]),
            ("administrator", lambda: _last(name, state)),
        ]
        for at, messages in steps:
            assert (await self.known()).state == at
            if state in (at, "withdrawn", "expired"):
                break
            await self.send_all(*messages())
        if state == "withdrawn":
            await self.send_all(RegistrationWithdrawn(registration_id=name))
        if state == "expired":
            await bench.sweep(bench.today + timedelta(days=30), "registration_ageing")
        assert (await self.known()).state == state


def _last(name: str, state: str) -> Sequence[Message]:
    match state:
        case "information":
            return [_administrator(name, "want_information")]
        case "rejected":
            return [_administrator(name, "reject")]
        case _:
            return [decision(name)]


def _administrator(name: str, word: Any) -> ApprovalAdministratorDecided:
    return ApprovalAdministratorDecided(
        registration_id=name, administrator=A, decision=word, reason="No." if word == "reject" else None,
        question="Where?" if word == "want_information" else None,
    )  # fmt: skip


def supervisor_decided(name: str, supervisor: str) -> ApprovalSupervisorDecided:
    return ApprovalSupervisorDecided(registration_id=name, supervisor=supervisor, decision="approve")


def arrival(bench: Bench, name: str, arrives: str) -> Message:
    """Return the message of a step."""
    match arrives:
        case "email_verified":
            return bench.email_verified(name, secret=bench.links.get(f"/verify/{name}", "x" * 43))
        case "verification_requested":
            return RegistrationVerificationRequested(registration_id=name)
        case "document_received":
            return document_received(name, "other", "one-more")
        case "supervisors_named":
            return RegistrationInformationSupplied(registration_id=name, supervisors=(LEE,))
        case "form_corrected":
            form = FORM.model_copy(update=own_numbers(name))
            return RegistrationInformationSupplied(registration_id=name, applicant=form)
        case "answered":
            return RegistrationInformationSupplied(registration_id=name, answer="In Hartford.")
        case "withdrawn":
            return RegistrationWithdrawn(registration_id=name)
        case "supervisor_decided":
            return supervisor_decided(name, ALEX)
        case "training_completed":
            return ApprovalTrainingCompleted(registration_id=name, trained_on=bench.today, administrator=A)
        case "admin_authorised":
            return ApprovalAdminAuthorised(registration_id=name, programme_manager=A)
        case "document_judged":
            return document_judged(name, "photo_id")
        case word:
            return _administrator(name, word)


async def _supervisors(bench: Bench) -> None:
    for name, email in (("SAM", SAM), ("ALEX", ALEX), ("LEE", LEE)):
        await bench.open_account(name, email=email, role="Dentist")


MESSAGES = [arrives for arrives in STEP_VERDICTS if arrives != "time_is_up"]


@pytest.mark.parametrize("state", STATES)
async def test_every_step_in_every_state(store: Store, state: str) -> None:
    """A step that the table does not allow changes nothing. Its refusal has the code in the table."""
    bench = bench_on(store)
    await _supervisors(bench)
    for number, arrives in enumerate(MESSAGES):
        walk = Walk(bench, f"REG-{number}")
        await walk.bring(state)
        if (arrives, state) == ("document_judged", "documents"):
            await walk.send_all(document_received(walk.name, "photo_id"))
        bench.now += timedelta(minutes=5)
        before = await walk.known()
        outcome = await bench.send(arrival(bench, walk.name, arrives))
        _expect(arrives, state, outcome)
        if not isinstance(outcome, Done):
            assert await walk.known() == before, arrives


def _expect(arrives: str, state: str, outcome: Outcome) -> None:
    verdict = STEP_VERDICTS[arrives][state]
    if verdict == "possible":
        assert isinstance(outcome, Done), (arrives, outcome)
    else:
        assert isinstance(outcome, Refuse), (arrives, outcome)
        assert outcome.code == verdict, arrives


@pytest.mark.parametrize("state", STATES)
async def test_thirty_days_in_every_state(store: Store, state: str) -> None:
    """Only registrations that wait for the applicant expire."""
    bench = bench_on(store)
    await _supervisors(bench)
    walk = Walk(bench, "REG-1")
    await walk.bring(state)
    await bench.sweep(bench.today + timedelta(days=7), "registration_ageing")  # The reminder gives the date.
    await bench.sweep(bench.today + timedelta(days=30), "registration_ageing")
    assert (await walk.known()).state == ("expired" if STEP_VERDICTS["time_is_up"][state] == "possible" else state)


async def test_every_step_waits_for_its_registration(store: Store) -> None:
    bench = bench_on(store)
    for arrives in MESSAGES:
        if arrives not in ("supervisor_decided", "supervisors_named"):
            assert isinstance(await bench.send(arrival(bench, "REG-1", arrives)), Defer), arrives


@pytest.mark.parametrize("seed", range(4))
async def test_messages_can_arrive_in_any_order(store: Store, seed: int) -> None:
    """Refused messages are sent again. In the end the registration is approved, and no email was sent twice."""
    bench = bench_on(store)
    await _supervisors(bench)
    name, email = "REG-1", "robin@example.org"
    await bench.register(name, email=email, role="Everything", supervisors=(SAM, ALEX), agency_name="Agency")
    secret = bench.links[f"/verify/{name}"]
    waiting: list[Callable[[], Message]] = [
        lambda: bench.email_verified(name, secret=secret),
        lambda: supervisor_decided(name, SAM),
        lambda: supervisor_decided(name, ALEX),
        lambda: agency_list(email, agency="Agency", sent_on=bench.today),
        *(
            partial(arrival, bench, name, arrives)
            for arrives in ("training_completed", "admin_authorised", "document_received")
        ),
        *(partial(document_received, name, document) for document in DOCUMENTS),
        *(partial(document_judged, name, document) for document in DOCUMENTS),
        lambda: decision(name),
    ]
    Random(seed).shuffle(waiting)
    sent = list(bench.sent)
    while waiting:
        late = []
        for message in waiting:
            if not isinstance(await bench.send(message()), Done):
                late.append(message)
            sent += bench.sent
        assert len(late) < len(waiting)
        waiting = late
    assert (await Walk(bench, name).known()).state == "approved"
    assert len(sent) == len(set(sent))
    assert ("registration.approved", email) in sent
