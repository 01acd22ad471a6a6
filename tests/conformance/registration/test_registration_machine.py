"""Every step of a registration in every state, on both databases."""

from collections.abc import Callable
from datetime import timedelta
from functools import partial
from random import Random

import pytest

from handlers.outcomes import Defer, Done, Outcome, Refuse
from handlers.registration.states import STEP_VERDICTS
from messages.approval import ApprovalAdminAuthorised, ApprovalTrainingCompleted
from messages.message import Message
from messages.registration import (
    RegistrationInformationSupplied,
    RegistrationVerificationRequested,
    RegistrationWithdrawn,
)
from store.contract import Store
from tests.conformance.registration.walks import (
    ALEX,
    LEE,
    SAM,
    A,
    Walk,
    administrator_decided,
    bench_on,
    supervisor_decided,
)
from tests.helpers.people import own_numbers
from tests.unit.handlers.bench import (
    DOCUMENTS,
    FORM,
    HandlerBench,
    agency_list,
    decision,
    document_judged,
    document_received,
)

STATES = tuple(next(iter(STEP_VERDICTS.values())))


def arrival(bench: HandlerBench, name: str, arrives: str) -> Message:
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
            return administrator_decided(name, word)


async def _supervisors(bench: HandlerBench) -> None:
    for name, email in (("SAM", SAM), ("ALEX", ALEX), ("LEE", LEE)):
        await bench.open_account(name, email=email, role="Dentist")


MESSAGES = [arrives for arrives in STEP_VERDICTS if arrives != "time_is_up"]


@pytest.mark.long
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


@pytest.mark.long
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


@pytest.mark.long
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
