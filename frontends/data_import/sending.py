"""Send the batches of an import one at a time, so that they do not hold up the site's regular messages.

The small tables are compared with the database in every run, because it may have changed since the last one.

For fills and reviews, a batch's message ID is the hash of its content. The workers handle each ID once and repeat their first
reply for a duplicate, so running an interrupted import again continues it. Each reply has ``seq``, the increasing sequence number
that the message got when it was first handled, which shows whether the reply is new.
"""

import hashlib
from dataclasses import dataclass, field

from frontends.command_support.sending import warn_if_no_reply
from frontends.data_import.sent_fills import SentFills
from messages.answer import Answer
from messages.codec import encode
from messages.errors import Invalid, NotAuthorised
from messages.import_ import Batch, ImportedRows, ImportFills, ImportStarted, StartedImport
from messages.message import Message
from workers.client import Publisher, new_message_id

_ACCEPTED = ("accepted", "partly_accepted")
_PERMISSION_ERROR = (
    'This broker user does not have permission to import. Add "import.*" to its message types in '
    'PMP_PUBLISHERS, because "*" does not include imports.'
)
_BROKER_ADVICE = (
    'Make sure that its message types in PMP_PUBLISHERS have "import.*", because "*" does not include imports. Then '
    "import the output of `pmp publishers permissions` with `rabbitmqctl import_definitions`, as after every upgrade."
)


@dataclass(slots=True)
class _SecondPass:
    """Decides whether a run must send its fills a second time.

    For example, an operator imports file A, then B, and then A again. The last run gets only the old replies for A, although
    B may have replaced its fills. Without B, the newest batch of fills is one of A's own, and nothing needs to be repeated.
    """

    foreign_fills_seq: int | None = None
    """The newest batch of fills before this run, unless there is none, or it has turned out to be in the run's own files."""
    has_skipped_fills: bool = False
    has_begun: bool = False

    @property
    def is_needed(self) -> bool:
        return self.has_skipped_fills and self.foreign_fills_seq is not None and not self.has_begun

    def record_old_reply(self, seq: int) -> None:
        if seq == self.foreign_fills_seq:
            self.foreign_fills_seq = None


@dataclass(slots=True)
class BatchSender:
    """Sends the batches of one run of an import.

    Call ``start``, and then ``send`` for each batch. If ``must_repeat`` is true after the last one, call ``begin_repetition``
    and send them all again.
    """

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
    _second_pass: _SecondPass = field(default_factory=_SecondPass)

    async def start(self, started: ImportStarted) -> None:
        """Record the start of the import.

        Raises:
            NotAuthorised: The broker user may not import.
        """
        answer = await send_import_message(self.publisher, started, self.timeout_seconds)
        result = StartedImport.model_validate(answer.result)
        self._last_seq = self.started_seq = result.seq
        self._second_pass.foreign_fills_seq = result.last_fills_seq or None

    @property
    def must_repeat(self) -> bool:
        """Return whether fills were skipped that another file may have replaced."""
        return self._second_pass.is_needed

    def begin_repetition(self) -> None:
        """Have the workers apply each batch that is sent from now on, even if they have handled it before."""
        self._second_pass.has_begun = True
        self.skipped_rows = 0
        self.fills = SentFills()

    async def send(self, batch: Batch) -> ImportedRows:
        """Return what this run did with the rows. Those that an earlier run stored count as repeated.

        Raises:
            Invalid: the workers did not handle the batch.
            BrokerAway: no answer came in time.
        """
        result = await self._send_batch(batch)
        if isinstance(batch, ImportFills) and result.contained is not None:
            self.fills.add(batch, result.contained)
        return result

    async def _send_batch(self, batch: Batch) -> ImportedRows:
        if self._second_pass.has_begun:
            return await self._send_anew(self._keep_earlier_voids(batch))
        if _is_compared_in_every_run(batch):
            return await self._send_anew(batch)
        return await self._send_or_skip(batch)

    def _keep_earlier_voids(self, batch: Batch) -> Batch:
        """Return a batch that, when it is applied again, does not bring back the fills that were voided before this run."""
        return batch.model_copy(update={"keeps_voids_before_seq": self.started_seq})

    async def _send_or_skip(self, batch: Batch) -> ImportedRows:
        """Send a batch under the hash of its content. That ID would get a failed or outdated reply forever."""
        answer = await self._ask_by_content_hash(batch)
        if answer.status not in _ACCEPTED:
            return await self._send_anew(batch)
        result = ImportedRows.model_validate(answer.result)
        is_new_reply = result.seq > self._last_seq
        if is_new_reply:
            self._last_seq = result.seq
            return result
        self._second_pass.record_old_reply(result.seq)
        return await self._send_anew(batch) if _is_outdated(batch, result) else self._skip(batch, result)

    async def _ask_by_content_hash(self, batch: Batch) -> Answer:
        body, content_type = encode(batch)
        message_id = f"{batch.kind}-{hashlib.sha256(body).hexdigest()}"
        with warn_if_no_reply(batch.kind, self.timeout_seconds):
            return await self.publisher.ask_body(
                batch.kind, body, content_type=content_type, timeout_seconds=self.timeout_seconds, message_id=message_id
            )

    def _skip(self, batch: Batch, earlier_result: ImportedRows) -> ImportedRows:
        """Count the rows that an earlier run accepted as repeated."""
        row_count = earlier_result.stored + earlier_result.repeated
        self.skipped_rows += row_count
        self._second_pass.has_skipped_fills |= isinstance(batch, ImportFills)
        return earlier_result.model_copy(update={"stored": 0, "repeated": row_count})

    async def _send_anew(self, batch: Batch) -> ImportedRows:
        """Send a batch under a new ID. That is safe, because a row is never stored twice."""
        answer = await send_import_message(self.publisher, batch, self.timeout_seconds)
        result = ImportedRows.model_validate(answer.result)
        self._last_seq = result.seq
        return result


def _is_compared_in_every_run(batch: Batch) -> bool:
    """Return whether the reply describes the present state of the database, so that an old one is of no use."""
    return batch.can_warning_lapse


def _is_outdated(batch: Batch, result: ImportedRows) -> bool:
    """Tell whether a batch must be handled again, although an earlier run has its answer."""
    if isinstance(batch, ImportFills):
        # An earlier release did not say what a batch contained.
        return result.contained is None
    # A rejected row may be accepted once other data has been imported.
    return bool(result.refused) and batch.can_refusal_lapse


async def send_import_message(publisher: Publisher, message: Message, timeout_seconds: float) -> Answer:
    """Send an import message under a new ID, and return the reply if the message was accepted.

    Raises:
        NotAuthorised: The broker user may not import.
        Invalid: The message had no effect.
    """
    try:
        with warn_if_no_reply(message.kind, timeout_seconds):
            answer = await publisher.ask(message, message_id=new_message_id(), timeout_seconds=timeout_seconds)
    except NotAuthorised:
        raise NotAuthorised(f"RabbitMQ does not let this broker user send {message.kind}. {_BROKER_ADVICE}") from None
    if answer.code == NotAuthorised.code:
        raise NotAuthorised(_PERMISSION_ERROR)
    if answer.status not in _ACCEPTED:
        raise Invalid(
            f"{message.kind} has the status `{answer.status}`: {answer.text} See `pmp trace {answer.message_id}`."
        )
    return answer
