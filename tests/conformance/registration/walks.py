"""Bring a registration into any of its states."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from datetime import timedelta
from typing import Any, cast

from handlers.outcomes import Done
from handlers.program.roles import Role, Roles, standard_roles
from messages.approval import ApprovalAdminAuthorised, ApprovalAdministratorDecided, ApprovalSupervisorDecided
from messages.message import Message
from messages.registration import RegistrationWithdrawn
from store.contract import Store
from store.registration import registrations
from tests.unit.handlers.bench import (
    DOCUMENTS,
    HandlerBench,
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
SAM, ALEX, LEE = "sam@example.org", "alex@example.org", "lee@example.org"
A = "a@example.org"


def bench_on(store: Store, *, first: int = 0) -> HandlerBench:
    """Return a bench on a store. Its messages are numbered from ``first``."""
    roles = Roles({role.name: role for role in (*standard_roles(), EVERYTHING)})
    return HandlerBench(cast("Any", store), replace(example_programme(), roles=roles), seq=first)


@dataclass(frozen=True, slots=True)
class Walk:
    """One registration on its way."""

    bench: HandlerBench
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
            return [administrator_decided(name, "want_information")]
        case "rejected":
            return [administrator_decided(name, "reject")]
        case _:
            return [decision(name)]


def administrator_decided(name: str, word: Any) -> ApprovalAdministratorDecided:
    return ApprovalAdministratorDecided(
        registration_id=name, administrator=A, decision=word, reason="No." if word == "reject" else None,
        question="Where?" if word == "want_information" else None,
    )  # fmt: skip


def supervisor_decided(name: str, supervisor: str) -> ApprovalSupervisorDecided:
    return ApprovalSupervisorDecided(registration_id=name, supervisor=supervisor, decision="approve")
