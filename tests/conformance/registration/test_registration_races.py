"""Several processes change one registration at the same moment, on both databases."""

import asyncio
from functools import partial

import pytest

from handlers.outcomes import Done, Outcome, Refuse
from messages.message import Message
from messages.registration import RegistrationSubmitted, RegistrationWithdrawn
from store.accounts import accounts
from store.contract import Store
from tests.conformance.conftest import OpenStore
from tests.conformance.races import settled
from tests.conformance.registration.walks import SAM, Walk, bench_on, supervisor_decided
from tests.unit.handlers.bench import HandlerBench, decision, document_received

pytestmark = pytest.mark.concurrent

ROUNDS = 8


async def at_once(*pairs: tuple[HandlerBench, Message]) -> list[Outcome]:
    """Return the outcomes of messages that are handled at the same moment."""
    return list(await asyncio.gather(*(settled(bench, partial(_same, message)) for bench, message in pairs)))


def _same(message: Message) -> Message:
    return message


def _registration(bench: HandlerBench, name: str, email: str) -> RegistrationSubmitted:
    return bench.registration(name, email=email)


async def test_rule_2_two_registrations_with_one_address(open_store: OpenStore, store: Store) -> None:
    """Only one of them is accepted."""
    one, two = bench_on(store), bench_on(await open_store(), first=1000)
    for number in range(ROUNDS):
        email = f"robin{number}@example.org"
        outcomes = await asyncio.gather(
            settled(one, partial(_registration, one, f"ONE-{number}", email)),
            settled(two, partial(_registration, two, f"TWO-{number}", email.upper())),
        )
        assert [outcome.code for outcome in outcomes if isinstance(outcome, Refuse)] == ["address_in_use"]


async def test_a_registration_is_approved_and_withdrawn(open_store: OpenStore, store: Store) -> None:
    """Only one of the two takes effect."""
    one, two = bench_on(store), bench_on(await open_store(), first=1000)
    for number in range(ROUNDS):
        name = f"REG-{number}"
        await one.register(name, email=f"robin{number}@example.org")
        await one.complete(name)
        approval, withdrawal = await at_once((one, decision(name)), (two, RegistrationWithdrawn(registration_id=name)))
        is_approved = isinstance(approval, Done)
        assert isinstance(withdrawal, Done) is not is_approved
        assert (await Walk(one, name).known()).state == ("approved" if is_approved else "withdrawn")
        account = await store.read(partial(accounts.get, account_id=name))
        assert (account is not None) is is_approved


async def test_rule_4_a_document_arrives_during_the_approval(open_store: OpenStore, store: Store) -> None:
    """No account is opened if a new document was not checked."""
    one, two = bench_on(store), bench_on(await open_store(), first=1000)
    for number in range(ROUNDS):
        name = f"REG-{number}"
        await one.register(name, email=f"robin{number}@example.org")
        await one.complete(name)
        approval, document = await at_once((one, decision(name)), (two, document_received(name, "photo_id", "later")))
        assert isinstance(approval, Done) is isinstance(document, Refuse)


async def test_three_facts_arrive_at_the_same_moment(open_store: OpenStore, store: Store) -> None:
    """The state follows from all of them."""
    one, two, three = (
        bench_on(store),
        bench_on(await open_store(), first=1000),
        bench_on(await open_store(), first=2000),
    )
    await one.open_account("SAM", email=SAM, role="Dentist")
    for number in range(ROUNDS):
        name, role = f"REG-{number}", "Prescriber Delegate - Unlicensed"
        await one.register(name, email=f"robin{number}@example.org", role=role, supervisors=(SAM,))
        await one.send(one.email_verified(name))
        outcomes = await at_once(
            (one, document_received(name, "photo_id")),
            (two, document_received(name, "identity_form")),
            (three, supervisor_decided(name, SAM)),
        )
        assert all(isinstance(outcome, Done) for outcome in outcomes)
        assert (await Walk(one, name).known()).state == "administrator"


async def test_rule_3_two_forms_with_one_npi_are_approved_at_once(open_store: OpenStore, store: Store) -> None:
    """Only one of them becomes an account."""
    one, two = bench_on(store), bench_on(await open_store(), first=1000)
    for name in "ONE", "TWO":
        await one.register(name, email=f"{name}@example.org", npi="1234567893")
        await one.complete(name)
    outcomes = await at_once((one, decision("ONE")), (two, decision("TWO")))
    assert [outcome.code for outcome in outcomes if isinstance(outcome, Refuse)] == ["number_in_use"]
