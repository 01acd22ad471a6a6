"""Send the batches of an import one at a time, so that daily messages get their turn."""

from __future__ import annotations

import hashlib
from dataclasses import dataclass, field

from messages.answer import Answer
from messages.codec import encode
from messages.errors import Invalid, NotAuthorised
from messages.import_ import Batch, ImportedRows, ImportFills, ImportStarted, StartedImport
from messages.message import Message
from workers.client import Publisher, new_message_id
from workers.command_support.files import telling_of_silence
from workers.data_import.sent_fills import SentFills

_NEEDS_RIGHT = (
    'This broker user may not import. Add "import.*" to its kinds in PMP_PUBLISHERS: "*" does not include it.'
)


@dataclass(slots=True)
class BatchSender:
    """Sends the batches of one run. The id of a batch comes from its content, so a second run continues the first."""

    publisher: Publisher
    timeout_seconds: float
    _last_seq: int = 0
    """The last message that was handled for this run. An answer with no higher number is an old one."""
    started_seq: int = 0
    fills: SentFills = field(default_factory=SentFills)

    async def start(self, started: ImportStarted) -> None:
        """Put the import on record.

        Raises:
            NotAuthorised: the broker user may not import.
        """
        answer = await ask(self.publisher, started, self.timeout_seconds)
        self._last_seq = self.started_seq = StartedImport.model_validate(answer.result).seq

    async def send(self, batch: Batch) -> ImportedRows:
        """Return what this run did with the rows. Those that an earlier run stored count as repeated.

        Raises:
            Invalid: the workers did not handle the batch.
            BrokerAway: no answer came in time.
        """
        if isinstance(batch, ImportFills):
            batch = self.fills.link_to_extract(batch)
        result = await self._result_of(batch)
        if isinstance(batch, ImportFills) and result.contained is not None:
            self.fills.add(batch, result.contained, result.seq)
        return result

    async def _result_of(self, batch: Batch) -> ImportedRows:
        body, content_type = encode(batch)
        with telling_of_silence(batch.kind, self.timeout_seconds):
            answer = await self.publisher.ask_body(
                batch.kind, body, content_type=content_type, timeout_seconds=self.timeout_seconds,
                message_id=f"{batch.kind}-{hashlib.sha256(body).hexdigest()}",
            )  # fmt: skip
        if answer.status in ("accepted", "partly_accepted"):
            result = ImportedRows.model_validate(answer.result)
            if result.seq > self._last_seq:
                self._last_seq = result.seq
                return result
            if not _is_outdated(batch, result):
                return result.model_copy(update={"stored": 0, "repeated": result.stored + result.repeated})
        # The same id would get the old failure for ever. A new one is safe, because a row is never stored twice.
        result = ImportedRows.model_validate((await ask(self.publisher, batch, self.timeout_seconds)).result)
        self._last_seq = result.seq
        return result


def _is_outdated(batch: Batch, result: ImportedRows) -> bool:
    """Tell whether a batch must be handled again, although an earlier run has its answer."""
    if isinstance(batch, ImportFills):
        # An earlier release did not say what a batch contained. Without a time of its own it would now count as the newest.
        return result.contained is None and batch.extracted_at is not None
    return bool((result.refused and batch.can_refusal_lapse) or (result.warnings and batch.can_warning_lapse))


async def ask(publisher: Publisher, message: Message, timeout_seconds: float) -> Answer:
    """Send a new message of an import, and return its answer if it took effect.

    Raises:
        NotAuthorised: the broker user may not import.
        Invalid: it took no effect.
    """
    try:
        with telling_of_silence(message.kind, timeout_seconds):
            answer = await publisher.ask(message, message_id=new_message_id(), timeout_seconds=timeout_seconds)
    except NotAuthorised:
        raise NotAuthorised(_NEEDS_RIGHT) from None
    if answer.code == NotAuthorised.code:
        raise NotAuthorised(_NEEDS_RIGHT)
    if answer.status not in ("accepted", "partly_accepted"):
        raise Invalid(f"{message.kind} is {answer.status}: {answer.text} See `pmp trace {answer.message_id}`.")
    return answer
