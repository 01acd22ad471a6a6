"""Send the messages of a story, let some of them arrive late or fail, and record what they decide."""

import json
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from itertools import count
from random import Random
from typing import Any, Literal

from messages.answer import Answer
from messages.envelope import Envelope
from tests.access import exceptions
from tests.access.cast import Account, Cast, Pharmacy
from tests.access.mail_server import Email
from tests.access.site import AccessSite
from tests.access.values import Receipt
from tests.correction.site import StepFailed

Subjects = Collection[Account | Pharmacy]
Fate = Literal["prompt", "late", "retried", "dead"]
_FATES: Sequence[Fate] = (*["prompt"] * 7, "late", "retried", "dead", "dead")
_FATE_TEXTS = {
    "prompt": "",
    "late": " The message {} is held up on its way.",
    "retried": " The message {} fails once.",
    "dead": " The message {} becomes a dead letter.",
}


@dataclass(eq=False)
class Letter:
    """A message, and what it means."""

    envelope: Envelope
    decisions: Mapping[Any, Any]
    """The new value of each ``Decided`` or ``Credential`` that the message decides."""
    then: Callable[[], None] | None
    """What else changes at the moment when the message takes effect."""
    concerns: set[Account | Pharmacy]
    fate: Fate
    receipt: Receipt | None = None
    state: Literal["held up", "underway", "dead", "ended"] = "held up"
    decided_at: datetime | None = None
    """When it took effect."""
    result: Mapping[str, Any] = field(default_factory=dict)

    def __str__(self) -> str:
        return f"{self.envelope.message_id} ({self.envelope.kind})"


class Story:
    """One story on one site. A step uses ``choose`` for every random choice, and ``send`` for every message."""

    def __init__(self, site: AccessSite) -> None:
        self.site, self.cast = site, Cast()
        self.lines: list[str] = []
        self.letters: dict[str, Letter] = {}
        self.chance: Random | None = None
        """The source of the present step's choices. Without one, as in the opening, the plainest option is chosen."""
        self.leads: set[Account] = set()
        """The accounts to which the steps happen. With only a few of them, events meet more often."""
        self.subjects: set[Account | Pharmacy] = set()
        """Whom the present step is about."""
        self.touched: set[Account | Pharmacy] = set()
        """Whose access may have changed since the last check."""
        self.have_jobs_just_run = False
        self.waiting_since: dict[object, datetime] = {}
        self._checked_email_count = 0
        self._receipt_numbers, self._numbers = count(1), count(1)

    def choose[T](self, *options: T) -> T:
        """Return one of the options. Put the plainest first, because a failed story shrinks toward it."""
        return self.chance.choice(options) if self.chance else options[0]

    def maybe[T](self, value: T) -> T | None:
        """Return the value of an optional field, or omit it."""
        return self.choose(value, None)

    def new_number(self) -> int:
        return next(self._numbers)

    def tell(self, line: str) -> None:
        self.lines.append(f"{self.site.today:%b %d}  {line}")

    def list_letters(self, *states: str) -> list[Letter]:
        return [letter for letter in self.letters.values() if letter.state in states]

    def list_new_emails(self) -> list[Email]:
        return self.site.mail_server.emails[self._checked_email_count :]

    def end_check(self) -> None:
        self.touched.clear()
        self.have_jobs_just_run = False
        self._checked_email_count = len(self.site.mail_server.emails)

    async def send(
        self,
        text: str,
        envelope: Envelope,
        decisions: Mapping[Any, Any] | None = None,
        *,
        then: Callable[[], None] | None = None,
        is_prompt: bool = False,
    ) -> Letter:
        """Tell a line of the story, and send its message. Unless ``is_prompt``, the message may be delayed or fail."""
        fate = "prompt" if is_prompt else self.choose(*_FATES)
        letter = Letter(envelope, decisions or {}, then, set(self.subjects), fate)
        self.letters[envelope.message_id] = letter
        if text:
            self.tell(text + _FATE_TEXTS[fate].format(envelope.message_id))
        if fate != "late":
            await self.deliver(letter)
        return letter

    async def deliver(self, letter: Letter) -> None:
        """Let the site receive a message."""
        site = self.site
        site.clock.now += timedelta(seconds=1)
        letter.receipt, letter.state = Receipt(next(self._receipt_numbers), site.clock.now), "underway"
        if letter.fate == "retried":
            await site.fail_once(letter.envelope)
        elif letter.fate == "dead":
            await site.fail_always(letter.envelope)
            await self.read_replies()
        else:
            self._record(await site.process(letter.envelope), prompt=letter if letter.fate == "prompt" else None)

    async def read_replies(self) -> None:
        """Let the site process the messages that wait, and record their outcomes."""
        if self.list_letters("underway"):
            self._record(await self.site.process_deferred())

    async def settle(self) -> None:
        """End a step. Woken messages and earlier retries are processed, but the step's own retry waits for the next step."""
        await self.read_replies()
        await self.site.send_emails()
        self.site.clock.now += timedelta(minutes=1)

    def _record(self, answers: Sequence[Answer], prompt: Letter | None = None) -> None:
        for answer in answers:
            letter = self.letters[answer.message_id]
            is_told = (letter is prompt and answer.status == "accepted") or answer.code == "handler_failed"
            if not is_told:
                self.tell(f"  {letter}: {answer.status} {answer.code or ''}".rstrip())
            status = "refused" if exceptions.is_row_superseded(answer.kind, answer.code) else answer.status
            if status == "refused" and not self._was_overtaken(letter):
                _check_rejection(letter, answer, is_prompt=letter is prompt)
            _apply(letter, answer.model_copy(update={"status": status}))
            if status in ("accepted", "partly_accepted"):
                letter.decided_at = self.site.clock.now
            self.cast.update(self.site.today)
            self.touched |= letter.concerns

    def _was_overtaken(self, letter: Letter) -> bool:
        """Return whether a message was held up until one that was sent later had decided the same value."""
        later = (other for other in self.letters.values() if other.envelope.sent_at > letter.envelope.sent_at)
        return letter.fate == "late" and any(other.decisions.keys() & letter.decisions.keys() for other in later)


def _check_rejection(letter: Letter, answer: Answer, *, is_prompt: bool) -> None:
    """Fail unless the story explains a rejection. Steps do only what it allows, so a prompt message must be accepted."""
    if answer.code == "superseded":
        if not any(decided.is_superseded(value, letter.receipt) for decided, value in letter.decisions.items()):
            raise StepFailed(f"{letter} was rejected, although no later decision contradicts it: {answer.text}")
    elif is_prompt:
        raise StepFailed(f"{letter} was rejected, although the story allows it: {answer.text}")


def _apply(letter: Letter, answer: Answer) -> None:
    """Record what a message has decided. The values themselves ignore a decision that is older than their own."""
    letter.state = {"waiting": "underway", "failed": "dead"}.get(answer.status, "ended")
    letter.result = answer.result or {}
    is_accepted = answer.status in ("accepted", "partly_accepted")
    for decided, value in letter.decisions.items():
        if is_accepted or (decided.counts_while_waiting and answer.status == "waiting"):
            decided.decide(value, letter.receipt)
        elif exceptions.counts_although_rejected(answer.kind, json.loads(letter.envelope.body), answer.code):
            decided.reaffirm(letter.receipt)
    if is_accepted and letter.then:
        letter.then()
