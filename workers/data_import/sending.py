"""Send the batches of an import one at a time, so that they do not hold up the site's regular messages.

The small tables are compared with the database in every run, because it may have changed since the last one.

For fills and reviews, a batch's message ID is the hash of its content. The workers handle each ID once and repeat their first
reply for a duplicate, so running an interrupted import again continues it. Each reply has ``seq``, the increasing sequence number
that the message got when it was first handled, which shows whether the reply is new. If other fills have been imported since,
they may have replaced these, so the run then sends all of its batches a second time.
"""

from __future__ import annotations

import hashlib
from dataclasses import dataclass, field

from messages.answer import Answer
from messages.codec import encode
from messages.errors import Invalid, NotAuthorised
from messages.import_ import Batch, ImportedRows, ImportFills, ImportStarted, StartedImport
from messages.message import Message
from workers.client import Publisher, new_message_id
from workers.command_support.files import warn_if_no_reply
from workers.data_import.sent_fills import SentFills

_PERMISSION_ERROR = (
    'This broker user does not have permission to import. Add "import.*" to its message types in '
    'PMP_PUBLISHERS, because "*" does not include imports.'
)
_BROKER_ADVICE = (
    'Make sure that its message types in PMP_PUBLISHERS have "import.*", because "*" does not include imports. Then '
    "import the output of `pmp publishers permissions` with `rabbitmqctl import_definitions`, as after every upgrade."
)


@dataclass(slots=True)
class BatchSender:
    """Sends the batches of one run of an import."""

    publisher: Publisher
    timeout_seconds: float
    _last_seq: int = 0
    """The sequence number of the last message handled for this run. A reply without a higher number is from an earlier run."""
    started_seq: int = 0
    """The sequence number of the message that recorded the start of this run."""
    fills: SentFills = field(default_factory=SentFills)
    """The pharmacies, dates and extract times of the fills that were sent."""
    skipped_rows: int = 0
    """How many accepted rows were not applied, because an earlier run had handled their batch."""
    _foreign_fills_seq: int = 0
    """The last batch of fills before this run, until it turns out to be one of the run's own."""
    _has_skipped_fills: bool = False
    _is_repeating: bool = False

    async def start(self, started: ImportStarted) -> None:
        """Record the start of the import.

        Raises:
            NotAuthorised: The broker user may not import.
        """
        answer = await send_import_message(self.publisher, started, self.timeout_seconds)
        result = StartedImport.model_validate(answer.result)
        self._last_seq = self.started_seq = result.seq
        self._foreign_fills_seq = result.last_fills_seq

    @property
    def must_repeat(self) -> bool:
        """Return whether fills were skipped that another file may have replaced. Ask this after the last batch."""
        return self._has_skipped_fills and self._foreign_fills_seq > 0

    def begin_repetition(self) -> None:
        """Have the workers apply each batch that is sent from now on, even if they have handled it before."""
        self._is_repeating = True
        self._has_skipped_fills = False
        self.skipped_rows = 0
        self.fills = SentFills()

    async def send(self, batch: Batch) -> ImportedRows:
        """Return what this run did with the rows. Those that an earlier run stored count as repeated.

        Raises:
            Invalid: the workers did not handle the batch.
            BrokerAway: no answer came in time.
        """
        if isinstance(batch, ImportFills):
            batch = self.fills.link_to_extract(batch)
        result = await self._send_batch(batch)
        # ``contained`` has the batch's pharmacies, dates and extract time.
        if isinstance(batch, ImportFills) and result.contained is not None:
            self.fills.add(batch, result.contained, result.seq)
        return result

    async def _send_batch(self, batch: Batch) -> ImportedRows:
        if self._is_repeating:
            return await self._send_anew(batch.model_copy(update={"keeps_voids_before_seq": self.started_seq}))
        if batch.can_warning_lapse:
            return await self._send_anew(batch)
        body, content_type = encode(batch)
        message_id = f"{batch.kind}-{hashlib.sha256(body).hexdigest()}"
        # This prints a notice if the reply takes more than a few seconds. It catches no errors.
        with warn_if_no_reply(batch.kind, self.timeout_seconds):
            answer = await self.publisher.ask_body(
                batch.kind, body, content_type=content_type, timeout_seconds=self.timeout_seconds, message_id=message_id
            )
        if answer.status in ("accepted", "partly_accepted"):
            result = ImportedRows.model_validate(answer.result)
            if result.seq > self._last_seq:
                self._last_seq = result.seq
                return result
            if result.seq == self._foreign_fills_seq:
                self._foreign_fills_seq = 0
            if not _is_outdated(batch, result):
                return self._skip(batch, result)
        return await self._send_anew(batch)  # The same ID would get the failed or outdated reply forever.

    def _skip(self, batch: Batch, earlier_result: ImportedRows) -> ImportedRows:
        """Count the rows that an earlier run accepted as repeated."""
        row_count = earlier_result.stored + earlier_result.repeated
        self.skipped_rows += row_count
        self._has_skipped_fills |= isinstance(batch, ImportFills)
        return earlier_result.model_copy(update={"stored": 0, "repeated": row_count})

    async def _send_anew(self, batch: Batch) -> ImportedRows:
        """Send a batch under a new ID. That is safe, because a row is never stored twice."""
        answer = await send_import_message(self.publisher, batch, self.timeout_seconds)
        result = ImportedRows.model_validate(answer.result)
        self._last_seq = result.seq
        return result


def _is_outdated(batch: Batch, result: ImportedRows) -> bool:
    """Tell whether a batch must be handled again, although an earlier run has its answer."""
    if isinstance(batch, ImportFills):
        # An earlier release did not say what a batch contained. Without a time of its own it would now count as the newest.
        return result.contained is None and batch.extracted_at is not None
    # A rejected row may be accepted once other data has been imported.
    return bool(result.refused) and batch.can_refusal_lapse


async def send_import_message(publisher: Publisher, message: Message, timeout_seconds: float) -> Answer:
    """Send an import message under a new ID, and return the reply if the message was accepted.

    Raises:
        NotAuthorised: The broker user may not import.
        Invalid: The message had no effect.
    """
    try:
        # This prints a notice if the reply takes more than a few seconds. It catches no errors.
        with warn_if_no_reply(message.kind, timeout_seconds):
            answer = await publisher.ask(message, message_id=new_message_id(), timeout_seconds=timeout_seconds)
    except NotAuthorised:
        raise NotAuthorised(f"RabbitMQ does not let this broker user send {message.kind}. {_BROKER_ADVICE}") from None
    if answer.code == NotAuthorised.code:
        raise NotAuthorised(_PERMISSION_ERROR)
    if answer.status not in ("accepted", "partly_accepted"):
        raise Invalid(
            f"{message.kind} has the status `{answer.status}`: {answer.text} See `pmp trace {answer.message_id}`."
        )
    return answer
