"""The correction test's site, with handlers that can fail, an operator who replays, and requests that are rolled back."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field, fields, replace
from datetime import date, timedelta
from functools import partial
from itertools import count
from typing import Any

from structlog.testing import capture_logs

from handlers.accounts.signed_in import describe_session_user
from handlers.context import Context
from handlers.digest import DigestContext, DigestEntry, Section, sections
from handlers.program.roles import load_roles
from messages.answer import Answer
from messages.answer_sealing import make_key, public_part
from messages.envelope import Envelope
from messages.message import Message, sealed_fields
from messages.session import SignedIn
from store.accounts.sessions import Holder, Session
from store.contract import Transaction, parse_timestamp
from store.messaging import dead_letters, inbox
from store.operations.audit import Operator
from tests.access.mail_server import DelayingMailServer
from tests.correction.site import PORTAL, InProcessSite, StepFailed
from tests.helpers.databases import rows
from tests.simulation.story.script import CHIEF
from workers.consumer.attempt import Attempt, PreparedMessage
from workers.consumer.deferred import DeferredProcessor
from workers.consumer.processor import Processor

_ANSWER_KEY = public_part(make_key())
_LONGEST_RETRY_DELAY = timedelta(seconds=320)
_USUAL_EMAIL_DELAY = timedelta(minutes=40)


class _RolledBack(Exception):
    """Carries a request's error code out of its transaction."""


@dataclass(slots=True)
class _FaultyProcessor(Processor):
    planned_failures: Counter[str] = field(default_factory=Counter)
    """How many more attempts fail, by message ID."""

    async def prepare(self, attempt: Attempt) -> list[PreparedMessage]:
        message_id = attempt.envelopes[0].message_id
        if self.planned_failures[message_id]:
            self.planned_failures[message_id] -= 1
            raise StepFailed("The story makes this attempt fail.")
        return await Processor.prepare(self, attempt)


class AccessSite(InProcessSite):
    def __init__(self, *arguments: Any) -> None:
        super().__init__(*arguments)
        values = {one.name: getattr(self._processor, one.name) for one in fields(Processor) if one.init}
        self._processor = _FaultyProcessor(**values)
        self._message_numbers = count(1)
        self.mail_server = self._mail.transport = DelayingMailServer(self.clock)

    @property
    def today(self) -> date:
        return self.programme.policy.local_date(self.clock.now)

    def write(self, kind: type[Message], /, *, broker_user: str = PORTAL, **values: Any) -> Envelope:
        """Return a message that is ready to be sent. Its secrets are sealed, and a value of None is omitted."""
        message_id, now = f"M{next(self._message_numbers)}", self.clock.now
        values = {name: value for name, value in values.items() if value is not None}
        seal = partial(self.programme.vault.sealing_key.seal, sender=broker_user, kind=kind.kind, sealed_at=now)
        for name in sealed_fields(kind) & values.keys():
            values[name] = seal(values[name], message_id=message_id)
        if "answer_key" in kind.model_fields:
            values["answer_key"] = _ANSWER_KEY
        body = kind.model_validate(values).model_dump_json(exclude_unset=True).encode()
        return Envelope(message_id, kind.kind, broker_user, body, sent_at=now, reply_to="replies")

    async def fail_once(self, envelope: Envelope) -> None:
        """Let a message's first attempt fail. Its retry is due in a few seconds."""
        self._processor.planned_failures[envelope.message_id] = 1
        with capture_logs():
            await self._processor.process(Attempt([envelope], self.clock.now))

    async def fail_always(self, envelope: Envelope) -> None:
        """Let all attempts of a message fail, so that it becomes a dead letter."""
        await self.fail_once(envelope)
        retries = self.programme.policy.retry_attempts_max - 1
        self._processor.planned_failures[envelope.message_id] = retries
        with capture_logs():
            for _ in range(retries):
                self.clock.now += _LONGEST_RETRY_DELAY
                await DeferredProcessor(self._processor, 120).run_once()

    async def replay(self, envelope: Envelope) -> None:
        """Make a dead letter due again, as `pmp dead-letters replay` does."""
        now = self.clock.now
        gives_up_at = now + timedelta(days=self.programme.policy.defer_days)

        async def replay(tx: Transaction) -> bool:
            entry = await inbox.find_message(tx, *envelope.key)
            row = await dead_letters.newest_of_message(tx, entry.seq)
            operator = Operator("robin", self.programme.audit_keys)
            return await dead_letters.replay(
                tx, row["no"], operator=operator, reason="Repaired", now=now, gives_up_at=gives_up_at
            )

        if not await self.store.write(replay):
            raise StepFailed(f"{envelope.kind} is not an open dead letter.")

    async def process_deferred(self) -> list[Answer]:
        """Process the deferred messages that are due, and return the replies that nobody has read yet."""
        await DeferredProcessor(self._processor, 120).run_once()
        replies = await self.store.write(partial(self._publish, channel="answer"))
        return [Answer.model_validate_json(reply) for reply in replies]

    async def send_emails(self) -> None:
        while await self._mail.run_once():
            pass

    async def empty_outbox(self) -> None:
        """Let the time pass for which emails are delayed by the mail server, or collected to be sent together."""
        self.mail_server.end_delay()
        self.clock.now += _USUAL_EMAIL_DELAY
        for (retry_at,) in await rows(
            self.store, "SELECT due_at FROM outbox WHERE state = 'due' AND reply LIKE '451 %'"
        ):
            self.clock.now = max(self.clock.now, parse_timestamp(retry_at))
        await self.send_emails()
        self.mail_server.late_addresses.clear()

    def find_link(self, address: str, page: str) -> tuple[str, str]:
        """Return the ID and the token of a mailbox's newest link to a page."""
        for email in reversed(self.mail_server.emails):
            for path in email.links if email.recipient == address else ():
                if path.startswith(f"/{page}/"):
                    link_id, _, token = path.removeprefix(f"/{page}/").partition("#")
                    return link_id, token
        raise StepFailed(f"No link to /{page} was emailed to {address}.")

    async def wait_for_link(self, address: str, page: str) -> tuple[str, str]:
        self.mail_server.end_delay()
        await self.send_emails()
        return self.find_link(address, page)

    def use_roles_file(self, text: str) -> None:
        """Continue as the workers do after a restart with this roles file."""
        file = self.folder / "roles.toml"
        file.write_text(text)
        self.programme = replace(self.programme, roles=load_roles(file))
        self._processor.programme = self._scheduler.programme = self.programme

    async def list_tasks(self, key: str) -> set[str]:
        """Return the IDs in one section of the administrators' Dashboard and daily email."""
        return {entry.reference for entry in await self.list_entries(key)}

    async def list_entries(self, key: str) -> Sequence[DigestEntry]:
        """Return the rows of one section."""
        return await self._read_entries([section for section in sections() if section.key == key], CHIEF)

    async def list_open_tasks(self, reader: str, page: str | None = None) -> set[str]:
        """Return the IDs in all of an administrator's tasks, or in those that open a page."""
        tasks = [section for section in sections() if section.needs_you and page in (None, section.page)]
        return {entry.reference for entry in await self._read_entries(tasks, reader)}

    async def _read_entries(self, wanted: Sequence[Section], reader: str) -> list[DigestEntry]:
        async def read(tx: Transaction) -> list[DigestEntry]:
            context = DigestContext(
                tx=tx, programme=self.programme, now=self.clock.now, includes_today=True, reader=reader
            )
            return [entry for section in wanted for entry in (await section.find(context)).entries]

        return await self.store.read(read)

    async def describe_user(self, holder: Holder, holder_id: str, address: str) -> SignedIn | None:
        """Return the user of a new session with the portal's permissions, as they are once MFA is set up."""
        now = self.clock.now
        session = Session("", holder, holder_id, address, seen_at=now, ends_at=now)
        policy = self.programme.policy.model_copy(update={"second_factor_required": False})
        context = partial(Context, programme=replace(self.programme, policy=policy), now=now)
        return await self.store.read(lambda tx: describe_session_user(context(tx=tx), session, seconds_left=60))

    async def try_out(self, envelope: Envelope) -> str | None:
        """Process a request and roll it back. Return None if it is accepted, and otherwise its error code."""
        attempt = Attempt([envelope], self.clock.now)
        prepared = await self._processor.prepare(attempt)

        async def process(tx: Transaction) -> None:
            await self._processor.write_outcomes(tx, attempt, prepared, self.clock.now)
            entry = await inbox.find_message(tx, *envelope.key)
            if entry.state == "done":
                raise _RolledBack(None)
            raise _RolledBack(Answer.model_validate_json(entry.answer).code if entry.answer else entry.state)

        try:
            await self.store.write(process)
        except _RolledBack as outcome:
            return outcome.args[0]
