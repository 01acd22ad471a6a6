"""Make messages fail in the real processor, and run them again after later ones."""

import base64
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from itertools import count
from typing import Any
from unittest.mock import patch

from handlers import registry
from handlers.context import ProgramSettings
from handlers.program.policy import Policy
from handlers.program.publishers import Publishers
from handlers.secrets import Vault
from messages.answer import Answer
from messages.codec import Limits, encode
from messages.envelope import Envelope
from messages.message import GROUPS, Message, sealed_fields
from store.contract import Store
from store.messaging import dead_letters, inbox
from store.operations.audit import Operator
from store.statements import migrations, split_script
from tests.helpers.contexts import QUICK_HASHER
from tests.helpers.databases import change, rows
from tests.helpers.site import SEALING_KEY
from workers.consumer.attempt import Attempt
from workers.consumer.deferred import DeferredProcessor
from workers.consumer.processor import Processor
from workers.operator_tools.discards import Audience, Discarder
from workers.operator_tools.operator_actions import Decision

ADMINISTRATOR = "a@example.org"
START = datetime(2026, 6, 15, 15, 0, tzinfo=UTC)


async def _raise_error(_contexts):
    raise RuntimeError("a bug")


@dataclass
class LateMessageOffice:
    """A processor whose clock advances with each message. It seals secrets, so give them in clear text."""

    store: object
    threads: object
    now: datetime = START
    _numbers: count = field(default_factory=lambda: count(1))
    reply_to: str = ""

    def __post_init__(self):
        publishers = Publishers(
            {"portal": ("*", "import.*"), "gateway": ("dispensation.*",), "vendor": ("dispensation.*",)},
            {"portal": GROUPS},
        )
        vault = Vault({"k1": base64.b64decode(SEALING_KEY)}, hasher=QUICK_HASHER)
        programme = ProgramSettings(Policy(), vault, (ADMINISTRATOR, "b@example.org"), publishers=publishers)
        self.processor = Processor(self.store, programme, lambda: self.now, self.threads, Limits())

    async def send(self, message: Message, *, sent_at: datetime | None = None, **attempt: Any) -> str:
        """Process a message, and return its ID. ``attempt`` has further fields of its ``Attempt``."""
        self.now += timedelta(milliseconds=1)
        message_id = f"m{next(self._numbers)}"
        key = self.processor.programme.vault.sealing_key
        secrets = {
            name: key.seal(secret, sender="portal", kind=message.kind, message_id=message_id, sealed_at=self.now)
            for name in sealed_fields(type(message))
            if (secret := getattr(message, name))
        }
        body, content_type = encode(message.model_copy(update=secrets))
        envelope = Envelope(
            message_id, message.kind, "portal", body, content_type, sent_at=sent_at, reply_to=self.reply_to
        )
        await self.processor.process(Attempt([envelope], **{"received_at": self.now} | attempt))
        return message_id

    async def accept(self, *messages: Message) -> None:
        """Process messages that must be accepted."""
        for message in messages:
            reply = await self.reply(await self.send(message))
            assert reply.status == "accepted", reply

    async def fail(self, message: Message, *, is_retried: bool = False, **delivery: Any) -> str:
        """Let a message's handler fail, so that it becomes a dead letter or waits for a retry. Return its ID."""
        programme = self.processor.programme
        policy = programme.policy.model_copy(update={"retry_attempts_max": 2 if is_retried else 1})
        broken = replace(registry.handlers()[message.kind], handle_all=_raise_error)
        with (
            patch.dict(registry.registered, {message.kind: broken}),
            patch.object(self.processor, "programme", replace(programme, policy=policy)),
        ):
            return await self.send(message, **delivery)

    async def upgrade(self) -> None:
        """Replace the stored decisions with those that the migration finds, as if an earlier release had run so far."""
        await change(self.store, "DELETE FROM decisions")
        await change(self.store, "UPDATE held_credentials SET confirmed_as_of = ''")
        _, backfill = split_script(dict(migrations("sqlite"))["0360_decisions"])
        await change(self.store, backfill)

    async def run_again(self, message_id: str) -> Answer:
        """Replay the message if it is a dead letter, run all that are due ten minutes later, and return its reply."""
        self.now += timedelta(minutes=10)
        for (number,) in await rows(self.store, f"SELECT no FROM dead_letters WHERE message_id = '{message_id}'"):
            await self.store.write(lambda tx, number=number: self._replay(tx, number))
        while await DeferredProcessor(self.processor, 120).run_once():
            pass
        return await self.reply(message_id)

    async def discard_all(self) -> Audience:
        """Discard the open dead letters, and return who is told."""
        numbers = [no for (no,) in await rows(self.store, "SELECT no FROM dead_letters WHERE state = 'open'")]
        discarder = Discarder(self.store, self.processor.programme)
        async for _, was_open in discarder.perform(numbers, Decision(Operator("kim"), "a test", lambda: self.now)):
            assert was_open
        return discarder.audience

    async def _replay(self, tx, number):
        gives_up_at = self.now + timedelta(days=7)
        await dead_letters.replay(
            tx, number, operator=Operator("kim"), reason="", now=self.now, gives_up_at=gives_up_at
        )

    async def reply(self, message_id: str) -> Answer:
        """Return the final reply to a message."""
        entry = await self.store.read(lambda tx: inbox.find_message(tx, "portal", message_id))
        if entry.answer is None:
            return Answer(status="accepted" if entry.state == "done" else "waiting", message_id=message_id, kind="")
        return Answer.model_validate_json(entry.answer)


async def copy_last_message(store: Store, copies: int) -> None:
    """Store more messages like the last one, with its dead letter if it has one. Sending them would take a minute."""
    columns = "sender, kind, digest, body_bytes, state, answer, traceparent, received_at, settled_at, owner_key, hold"
    await change(
        store,
        f"""WITH RECURSIVE numbers(n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < {copies})
        INSERT INTO inbox (message_id, {columns}) SELECT message_id || '-' || n, {columns} FROM inbox, numbers
        WHERE seq = (SELECT max(seq) FROM inbox)""",
    )
    columns = "kind, sender, properties, body, origin, code, text, faults, attempts, died_at, state, cause"
    await change(
        store,
        f"""INSERT INTO dead_letters (seq, message_id, {columns}) SELECT copy.seq, copy.message_id, {columns}
        FROM dead_letters, (SELECT seq, message_id FROM inbox WHERE state = 'dead') AS copy WHERE copy.seq > dead_letters.seq""",
    )
