"""Send the e-mails of the outbox: lease, render, mark as handed over, send, store the result."""

from __future__ import annotations

import asyncio
from collections import defaultdict, deque
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from functools import partial
from typing import assert_never

import structlog
from pydantic import JsonValue

from messages import errors
from messages.errors import Invalid, MailerMisconfigured, RecipientRefused, Transient, UnknownKind
from notifier.catalogue import Template
from notifier.render import Notice, Renderer
from notifier.transport import Accepted, Refused, Sent, ServerMisconfigured, Temporary, Transport, Unknown
from store.contract import Store
from store.messaging import outbox
from store.messaging.outbox import LeasedMessage, SendingOutcome, State
from store.messaging.recipients import RecipientRules, lease_mails
from workers.runtime.logs import places
from workers.sending.handover_log import HandoverLog, LeaseLost

log = structlog.get_logger("pmp.sending")

_PAUSES_MINUTES = (1, 5, 15, 30, 60, 120, 240)  # RFC 5321 4.5.4.1: soon at least 30 minutes, for four to five days
_LEASED_MAX = 400
_IN_WORK_MAX = 32
"""E-mails in work at once. The transport has fewer connections, so the next e-mail is already rendered."""
_BATCH_SECONDS = 10.0
"""Then the rest goes back to the outbox. So urgent e-mails come first, and a stopping process ends in time."""
_AWAY_MAX = 8
"""After so many e-mails in a row without a connection the rest is not tried. Each would wait for the same time-out."""


@dataclass(slots=True)
class _Batch:
    """The leased e-mails that are not in work yet. Notices that become one e-mail are together."""

    waiting: deque[Sequence[LeasedMessage]]
    until_seconds: float
    away: int = 0
    is_misconfigured: bool = False

    def next(self) -> Sequence[LeasedMessage] | None:
        """Return the next e-mail. Return None if none is left, the time is over or the mail server does not work."""
        late = asyncio.get_running_loop().time() >= self.until_seconds
        if late or self.is_misconfigured or self.away >= _AWAY_MAX or not self.waiting:
            return None
        return self.waiting.popleft()

    def note(self, sent: Sent) -> None:
        """Remember whether the mail server works."""
        self.away = self.away + 1 if isinstance(sent, Temporary) and sent.code is None else 0
        self.is_misconfigured |= isinstance(sent, ServerMisconfigured)


@dataclass(slots=True)
class MailSender:
    """Sends the e-mails that are due."""

    store: Store
    renderer: Renderer
    transport: Transport
    clock: Callable[[], datetime]
    leased_by: str
    lease_seconds: float
    rules: RecipientRules = field(default_factory=RecipientRules)
    open_links: Callable[[Mapping[str, JsonValue]], dict[str, JsonValue]] = dict
    """Adds the secrets of links to the facts, in memory only (rule 38)."""
    handovers: HandoverLog = field(init=False)

    def __post_init__(self) -> None:
        lease = timedelta(seconds=self.lease_seconds)
        self.handovers = HandoverLog(self.store, self.leased_by, lease, self.clock)

    async def run_once(self) -> int:
        """Send the e-mails that are due. Return how many were leased.

        Raises:
            StoreAway: the leases end by themselves.
            MailerMisconfigured: login, TLS or sender address is wrong. No e-mail has lost an attempt.
        """
        await self.handovers.written()  # results that could not be stored last time, before their leases end
        now = self.clock()
        await self.store.write(lambda tx: outbox.expire_leases(tx, now))
        await self._resend_or_hold(now)
        leased = await self.store.write(
            lambda tx: lease_mails(
                tx,
                self.rules,
                now=now,
                leased_until=now + timedelta(seconds=self.lease_seconds),
                leased_by=self.leased_by,
                most=_LEASED_MAX,
            )
        )
        if leased:
            await self._send_all(leased)
        return len(leased)

    async def _send_all(self, leased: Sequence[LeasedMessage]) -> None:
        """Send each e-mail or release it. Raise a failure after the other e-mails in work have ended."""
        self.handovers.hold(one.no for one in leased)
        in_time = self._refuse_late(leased)
        batch = _Batch(deque(self._group_by_list(in_time)), asyncio.get_running_loop().time() + _BATCH_SECONDS)
        renewing = asyncio.create_task(self.handovers.renewing())
        try:
            senders = (self._send_from(batch) for _ in range(min(_IN_WORK_MAX, len(batch.waiting))))
            ended = await asyncio.gather(*senders, return_exceptions=True)
        except asyncio.CancelledError:
            with suppress(Transient):
                await self._end(renewing, batch)
            raise
        await self._end(renewing, batch)
        for failure in ended:
            if failure is not None:
                raise failure
        if batch.is_misconfigured:
            raise MailerMisconfigured(
                "The mail server refuses the login, TLS or the sender address. See `pmp outbox list`."
            )

    async def _end(self, renewing: asyncio.Task[None], batch: _Batch) -> None:
        renewing.cancel()
        self.handovers.release(one.no for notices in batch.waiting for one in notices)
        await self.handovers.written()

    def _refuse_late(self, leased: Sequence[LeasedMessage]) -> Sequence[LeasedMessage]:
        """Refuse e-mails that are not worth sending any more, unless an operator released them. Return the others."""
        now = self.clock()
        late = {one.no for one in leased if now > self._deadline(one) and not one.is_released}
        for one in leased:
            if one.no in late:
                why = "not sent: it is too late for this e-mail"
                self.handovers.settle(SendingOutcome(one.no, "refused", one.attempts, now, why))
        return [one for one in leased if one.no not in late]

    def _deadline(self, leased: LeasedMessage) -> datetime:
        template = self._template(leased.name)
        return leased.created_at + timedelta(days=template.deadline_days if template else 5)

    def _group_by_list(self, leased: Sequence[LeasedMessage]) -> Iterable[Sequence[LeasedMessage]]:
        """Put notices together that one e-mail can list: the same list, the same recipient."""
        found: dict[object, list[LeasedMessage]] = defaultdict(list)
        for one in leased:
            template = self._template(one.name)
            in_list = template is not None and template.listed_in
            found[(in_list, one.destination.casefold()) if in_list else one.no].append(one)
        return found.values()

    async def _send_from(self, batch: _Batch) -> None:
        while (notices := batch.next()) is not None:
            try:
                await self._send(notices, batch)
            except Transient:
                batch.until_seconds = 0.0  # the store is away: start no other e-mail
                raise

    async def _resend_or_hold(self, now: datetime) -> None:
        """Send e-mails with an unknown result again with the same Message-ID, or hold them. Their template decides."""
        rows = await self.store.read(lambda tx: outbox.unknown(tx, most=_LEASED_MAX))
        for row in rows:
            template = self._template(row["name"])
            again = template is not None and template.on_unknown == "resend" and row["unknowns"] == 0
            judged = partial(outbox.judge, no=row["no"], state="due" if again else "held", now=now)
            await self.store.write(judged)

    def _template(self, name: str) -> Template | None:
        try:
            return self.renderer.template(name)
        except UnknownKind:
            return None

    async def _send(self, notices: Sequence[LeasedMessage], batch: _Batch) -> None:
        try:
            mail = self.renderer.render_all([self._notice(one) for one in notices])
        except Exception as error:  # noqa: BLE001 - one template or row must not stop the other e-mails
            if len(notices) > 1:
                for one in notices:
                    await self._send([one], batch)
            else:
                self._not_rendered(notices[0], error)
            return
        try:
            sent = await self.transport.send(mail, partial(self._mark, notices))
        except (LeaseLost, Transient) as error:
            self.handovers.release([one.no for one in notices])
            if isinstance(error, Transient):
                raise
        except Exception as error:  # noqa: BLE001 - a bug: try once more at most, then hold it
            for one in notices:
                self._gave_up(one, "unknown", error)
        else:
            # No ``await`` in between: the result must be stored with the connection's next mark, or before it.
            for one in notices:
                self.handovers.settle(self._settled(one, sent))
            batch.note(sent)

    async def _mark(self, notices: Sequence[LeasedMessage]) -> None:
        marks = [self.handovers.mark(one.no) for one in notices]
        await (marks[0] if len(marks) == 1 else asyncio.gather(*marks))  # most e-mails need no task

    def _not_rendered(self, leased: LeasedMessage, error: Exception) -> None:
        """Refuse a notice whose facts do not fit the site's own template. An operator can release it later."""
        if isinstance(error, Invalid | UnknownKind | RecipientRefused | errors.Misconfigured):
            why = f"not sent: {error}"[:200]
            self.handovers.settle(SendingOutcome(leased.no, "refused", leased.attempts, self.clock(), why))
        else:
            self._gave_up(leased, "held", error)

    def _gave_up(self, leased: LeasedMessage, state: State, error: Exception) -> None:
        log.error("mail_failed", outbox=leased.no, error=type(error).__name__, where=places(error))
        why = f"not sent: {type(error).__name__}, see the log"
        self.handovers.settle(SendingOutcome(leased.no, state, leased.attempts, self.clock(), why))

    def _notice(self, leased: LeasedMessage) -> Notice:
        return Notice(
            name=leased.name,
            recipient=leased.destination,
            key=leased.key or str(leased.no),
            facts=self.open_links(leased.facts),
            planned_at=leased.created_at,
        )

    def _settled(self, leased: LeasedMessage, sent: Sent) -> SendingOutcome:
        now, attempts = self.clock(), leased.attempts + 1
        match sent:
            case Accepted(reply):
                return SendingOutcome(leased.no, "sent", attempts, now, reply)
            case Refused(code, reply):
                return SendingOutcome(leased.no, "refused", attempts, now, f"{code} {reply}")
            case Unknown(why):
                return SendingOutcome(leased.no, "unknown", leased.attempts, now, why)
            case ServerMisconfigured(why):
                return SendingOutcome(
                    leased.no, "due", leased.attempts, now + timedelta(minutes=1), f"misconfigured: {why}"
                )
            case Temporary(code, reply):
                if code is None:  # the server is away: this does not count as an attempt
                    return self._later(leased, leased.attempts, reply, now, timedelta(seconds=10))
                pause = timedelta(minutes=_PAUSES_MINUTES[min(attempts, len(_PAUSES_MINUTES)) - 1])
                return self._later(leased, attempts, f"{code} {reply}", now, pause)
            case _:
                assert_never(sent)

    def _later(
        self, leased: LeasedMessage, attempts: int, reply: str, now: datetime, pause: timedelta
    ) -> SendingOutcome:
        """Try again after the pause. Give up if the e-mail is not worth sending any more."""
        if now + pause > self._deadline(leased):
            return SendingOutcome(leased.no, "refused", attempts, now, f"gave up after {attempts} attempts: {reply}")
        return SendingOutcome(leased.no, "due", attempts, now + pause, reply)
