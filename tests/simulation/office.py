"""Send messages one at a time and read their replies, for steps that depend on what the system answers."""

import asyncio
from collections.abc import Coroutine
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import Any

from messages.answer import Answer
from messages.history_report import HistoryAnswer, Proposal
from messages.list import ListName, ListPage, ListRequested
from messages.message import Message
from messages.patient import PatientProposalsListed
from tests.simulation.sent import SentMessage
from tests.simulation.stage import Stage
from tests.simulation.story.cast import Cast, Person
from tests.simulation.story.joining import Steps
from tests.simulation.story.script import CHIEF, Script
from workers.history_client import NotAnswered, ask_privately

_STEP = timedelta(seconds=20)
"""The time between two messages. A request for patient data is too old after 30 seconds."""


class StepFailed(Exception):
    """A step did not end as the story says."""


@dataclass(slots=True)
class ErrandOffice:
    """Plays one day after the month. The lines that a step adds to ``script`` are sent by ``send_script``."""

    stage: Stage
    script: Script
    cast: Cast
    day: int
    accepted: list[SentMessage] = field(default_factory=list)
    _sent_lines: int = field(init=False)

    def __post_init__(self) -> None:
        self._sent_lines = len(self.script.lines)

    @property
    def now(self) -> datetime:
        return self.stage.clock.now

    async def send(self, message: Message, *, refused_with: str | None = None, **more: Any) -> Answer:
        """Send a message with more fields of ``SentMessage``, and return the reply.

        Raises:
            StepFailed: the message was not accepted, or was not rejected with the error code ``refused_with``.
        """
        sent = SentMessage(self.now, f"office-{self.stage.senders.published + 1:05}", message, **more)
        return await self._send(sent, refused_with)

    async def send_script(self) -> None:
        """Send the new lines of the script now, in the order of their hours. Each must be accepted."""
        lines = self.script.lines[self._sent_lines :]
        self._sent_lines = len(self.script.lines)
        for line in sorted(lines, key=lambda line: line.at):
            await self._send(replace(line, at=self.now), refused_with=None)

    async def join(self, role: str, *supervisors: Person) -> Person:
        """Return a new user with an approved account."""
        person = self.cast.person(role, *supervisors)
        Steps(self.script).joins_in_a_day(person, self.day)
        await self.send_script()
        return person

    async def ask(self, kind: type[Message], **fields: Any) -> HistoryAnswer:
        """Send a message whose reply has patient data, and return the decrypted reply."""
        return await self._ask_privately(kind, HistoryAnswer, fields)

    async def read_list(self, name: ListName, **filters: str) -> list[Any]:
        """Return the first page of an administrator's list."""
        page = await self._ask_privately(ListRequested, ListPage, {"list": name, "administrator": CHIEF, **filters})
        return list(page.items)

    async def read_proposals(self) -> tuple[Proposal, ...]:
        """Wait until all patients are compared, and return the possible matches and mix-ups that are pending."""
        await self.stage.project()
        while await self.stage.projection.run_once():
            pass
        return (await self.ask(PatientProposalsListed, administrator=CHIEF)).proposals or ()

    def expect_task(self, section: str, subject: str = "") -> None:
        """Note that administrators must find this task on the next morning."""
        self.script.tasks.add((section, subject))

    async def wait_for_reply[T](self, question: Coroutine[Any, Any, T]) -> T:
        """Advance the clock, send one message, and run the relay until its reply is here."""
        self.stage.clock.now += _STEP
        self.stage.senders.published += 1
        asking = asyncio.create_task(question)
        while not (await asyncio.wait([asking], timeout=0.01))[0]:
            await self.stage.rest()
        await self.stage.rest()
        return asking.result()

    async def _send(self, sent: SentMessage, refused_with: str | None) -> Answer:
        answer = await self.wait_for_reply(self.stage.senders.ask(sent, self.now + _STEP))
        is_accepted = answer.status in ("accepted", "partly_accepted")
        if is_accepted:
            self.accepted.append(sent)
        if (None if is_accepted else answer.code) != refused_with:
            raise StepFailed(_describe(answer))
        return answer

    async def _ask_privately[A](self, kind: type[Message], reply: type[A], fields: dict[str, Any]) -> A:
        try:
            return await self.wait_for_reply(
                ask_privately(self.stage.senders.publishers["portal"], kind, reply, **fields)
            )
        except NotAnswered as error:
            raise StepFailed(_describe(error.answer)) from None


def expect_equal(what: str, found: object, wanted: object) -> None:
    if found != wanted:
        raise StepFailed(f"{what}: {wanted} wanted, {found} found")


def _describe(answer: Answer) -> str:
    return " ".join(filter(None, (f"{answer.kind} was {answer.status}.", answer.field, answer.code, answer.text)))
