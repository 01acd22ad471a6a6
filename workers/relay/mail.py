"""Send the e-mails of the outbox: lease, render, mark as handed over, send, store the result."""

from __future__ import annotations

import asyncio
from collections import defaultdict, deque
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from functools import partial
from typing import assert_never

import structlog
from pydantic import JsonValue

from handlers.program.policy import Policy
from messages import errors
from messages.errors import Invalid, MailerMisconfigured, RecipientRefused, Transient, UnknownKind
from notifier.catalog import Template
from notifier.render import Mail, Notice, Renderer
from notifier.transport import Accepted, Refused, Sent, ServerMisconfigured, Temporary, Transport, Unknown
from store.contract import Store
from store.messaging import outbox
from store.messaging.outbox import LeasedMessage, SendingOutcome, State
from store.messaging.recipients import RecipientRules, lease_mails
from workers.infrastructure.logs import places
from workers.relay.handover_log import HandoverLog, LeaseLost
from workers.relay.link_expiry import has_expired_link
from workers.relay.refusals import Refusals
from workers.relay.reminders import check_reminders, is_reminder
from workers.relay.throttling import Pace, jittered

log = structlog.get_logger("pmp.sending")

_PAUSES_MINUTES = (1, 5, 15, 30, 60, 120, 240)  # RFC 5321 4.5.4.1: soon at least 30 minutes, for four to five days
_LEASED_MAX, _LEASED_THROTTLED_MAX = 400, 100
_IN_WORK_MAX = 32
_BATCH_SECONDS = 10.0
"""Then the rest goes back to the outbox, so that a stopping process ends in time."""
_AWAY_MAX = 8
"""After so many e-mails in a row without a connection the rest is not tried. Each would wait for the same time-out."""
_AWAITED = frozenset({"registration.email_verification", "administrators.test_message"})
"""Somebody waits for these notices. They come first like urgent ones, but the limits for a recipient apply."""
_LOOK_SECONDS = 0.05
"""How often a relay that is sending looks for urgent e-mails."""
_SLEEP_MAX_SECONDS = 1.0
"""A longer rest is left to the caller, which asks again every second."""


@dataclass(slots=True)
class _Batch:
    """The leased e-mails that are not in work yet, the urgent ones first. Notices that become one e-mail are together."""

    waiting: deque[Sequence[LeasedMessage]]
    until_seconds: float
    away: int = 0
    is_misconfigured: bool = False
    skipped: list[Sequence[LeasedMessage]] = field(default_factory=list)
    one_ended: asyncio.Event = field(default_factory=asyncio.Event)
    nothing_to_start: asyncio.Event = field(default_factory=asyncio.Event)

    def has_next(self) -> bool:
        """Return False if no e-mail is left, the time is over or the mail server does not work."""
        late = asyncio.get_running_loop().time() >= self.until_seconds
        return bool(self.waiting) and not (late or self.is_misconfigured or self.away >= _AWAY_MAX)

    def stop(self) -> None:
        """Start no other e-mail."""
        self.until_seconds = 0.0

    def skip(self, names: Collection[str]) -> None:
        """Leave out the next e-mails with these names."""
        while self.waiting and self.waiting[0][0].name in names:
            self.skipped.append(self.waiting.popleft())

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
    connections: int = 16
    """The most e-mails in work at once. More would queue in the transport, ahead of an urgent one."""
    policy: Policy = field(default_factory=Policy)
    """Says how long links work, and which reminders are still true."""
    handovers: HandoverLog = field(init=False)
    _pace: Pace = field(init=False)
    _refusals: Refusals = field(init=False, default_factory=Refusals)
    _first: frozenset[str] = field(init=False)

    def __post_init__(self) -> None:
        lease = timedelta(seconds=self.lease_seconds)
        self.handovers = HandoverLog(self.store, self.leased_by, lease, self.clock)
        self._pace = Pace(min(self.connections, _IN_WORK_MAX))
        self._first = self.renderer.urgent | self.rules.urgent | _AWAITED

    async def run_once(self) -> int:
        """Send the e-mails that are due. Return how many were leased: none while the mail server wants us to wait.

        Raises:
            StoreAway: the leases end by themselves.
            MailerMisconfigured: login, TLS or sender address is wrong. No e-mail has lost an attempt.
        """
        await self.handovers.written()  # results that could not be stored last time, before their leases end
        if (rest_seconds := self._pace.rest_seconds(self.clock())) > _SLEEP_MAX_SECONDS:
            return 0
        await asyncio.sleep(rest_seconds)
        self._pace.rests_until = None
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
                most=_LEASED_THROTTLED_MAX if self._pace.has_rested_lately(now) else _LEASED_MAX,
                first=self._first,
            )
        )
        if leased:
            await self._send_all(leased)
        return len(leased)

    async def _send_all(self, leased: Sequence[LeasedMessage]) -> None:
        """Send each e-mail or release it. Raise a failure after the other e-mails in work have ended."""
        self.handovers.hold(one.no for one in leased)
        in_time = self._worth_sending(leased)
        in_time.sort(key=lambda one: (one.name not in self._first, one.due_at or one.created_at))
        batch = _Batch(deque(self._group_by_list(in_time)), asyncio.get_running_loop().time() + _BATCH_SECONDS)
        renewing = asyncio.create_task(self.handovers.renewing())
        try:
            senders = (self._send_from(batch) for _ in range(min(self._pace.most, len(batch.waiting))))
            ended = await asyncio.gather(*senders, self._yield_to_urgent(batch), return_exceptions=True)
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
        self.handovers.release(one.no for notices in (*batch.skipped, *batch.waiting) for one in notices)
        await self.handovers.written()

    async def _yield_to_urgent(self, batch: _Batch) -> None:
        """Stop the batch when an urgent e-mail is due. The next batch begins with it."""
        while batch.has_next():
            with suppress(TimeoutError):
                async with asyncio.timeout(_LOOK_SECONDS):
                    await batch.nothing_to_start.wait()
                    return
            if batch.has_next() and batch.waiting[0][0].name not in self._first:
                with suppress(Transient):  # the next mark finds it out, too
                    if await self.store.read(lambda tx: outbox.is_any_due(tx, self._first, self.clock())):
                        batch.stop()

    def _worth_sending(self, leased: Sequence[LeasedMessage]) -> list[LeasedMessage]:
        """Return the e-mails that are still worth sending, and settle the others.

        An operator can release an e-mail that is too late, but not one whose link no longer works.
        A reminder is never too late, because it is checked against the database just before it is sent.
        """
        now, others = self.clock(), []
        for one in leased:
            if has_expired_link(one, self.policy, now):
                why = "not sent: its link has expired"
                self.handovers.settle(SendingOutcome(one.no, "discarded", one.attempts, now, why))
            elif now > self._deadline(one) and not one.is_released and not is_reminder(one):
                why = "not sent: it is too late for this e-mail"
                self.handovers.settle(SendingOutcome(one.no, "refused", one.attempts, now, why))
            else:
                others.append(one)
        return others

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
        while batch.has_next():
            if self._pace.is_full:
                batch.one_ended.clear()
                await batch.one_ended.wait()
                continue
            try:
                if notices := await self._update_reminders(batch.waiting.popleft()):
                    await self._send(notices, batch)
            except Transient:
                batch.stop()  # the store is away
                raise
            finally:
                batch.one_ended.set()
        batch.nothing_to_start.set()

    async def _update_reminders(self, notices: Sequence[LeasedMessage]) -> Sequence[LeasedMessage]:
        """Return the parts of one email that are true now, with current facts. Settle the other parts."""
        if not any(is_reminder(notice) for notice in notices):
            return notices
        self._pace.in_preparation += 1
        try:
            checked = await self.store.read(
                lambda tx: check_reminders(tx, notices, self.policy, self.clock(), leased_by=self.leased_by)
            )
            for reminder in checked.changed:
                await self.store.write(partial(outbox.replace_facts, leased=reminder, leased_by=self.leased_by))
        except Transient:
            self.handovers.release(notice.no for notice in notices)
            raise
        finally:
            self._pace.in_preparation -= 1
        for outcome in checked.withheld:
            self.handovers.settle(outcome)
        return checked.to_send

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
            sent = await self._carry(mail, notices)
        except (LeaseLost, Transient) as error:
            self.handovers.release([one.no for one in notices])
            if isinstance(error, Transient):
                raise
        except Exception as error:  # noqa: BLE001 - a bug: try once more at most, then hold it
            for one in notices:
                self._gave_up(one, "unknown", error)
        else:
            # No ``await`` in between: the result must be stored with the connection's next mark, or before it.
            self._note(notices, sent, batch)

    async def _carry(self, mail: Mail, notices: Sequence[LeasedMessage]) -> Sent:
        self._pace.in_work += 1
        try:
            return await self.transport.send(mail, partial(self._mark, notices))
        finally:
            self._pace.in_work -= 1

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
            planned_at=self._choose_date_header(leased),
        )

    def _choose_date_header(self, leased: LeasedMessage) -> datetime:
        """Return the date of an email. A reminder has today's facts, so mail programs must not file it under an earlier day."""
        if not is_reminder(leased):
            return leased.created_at
        today = self.policy.local_date(self.clock())
        return max(leased.created_at, self.policy.day_begins(today))

    def _note(self, notices: Sequence[LeasedMessage], sent: Sent, batch: _Batch) -> None:
        """Store the result of an e-mail, and learn from it what the mail server takes."""
        batch.note(sent)
        if isinstance(sent, Accepted):
            self._pace.accepted()
            self._refusals.accepted(notices)
        elif isinstance(sent, Temporary) and sent.code is None:
            self._pace.turned_away(self.clock())
        elif isinstance(sent, Temporary | Refused) and (about_site := self._refusals.judge(notices, sent)):
            acquitted = [self._spared(one, sent, one.no) for one in about_site.charged]
            for one in notices:
                self.handovers.settle(self._spared(one, sent, notices[0].no), acquitted)
            self._slow_down(notices[0], batch)
            return
        for one in notices:
            self.handovers.settle(self._settled(one, sent, notices[0].no))

    def _slow_down(self, turned_away: LeasedMessage, batch: _Batch) -> None:
        self._pace.turned_away(self.clock())
        if self._pace.in_work:
            return
        self._pace.rest(self.clock())
        if turned_away.name in self._first:  # it is tried first each time, so another must show whether it is at fault
            batch.skip(self._first)
        else:
            batch.stop()

    def _spared(self, leased: LeasedMessage, sent: Temporary | Refused, jitter: int) -> SendingOutcome:
        """Return the result of an e-mail that met a refusal of the whole site. This does not count as an attempt."""
        if isinstance(sent, Refused):
            pause, reply = timedelta(minutes=1), f"{sent.code} {sent.reply}{outbox.FOR_THE_SITE}"
        else:
            pause, reply = timedelta(seconds=0 if leased.name in self._first else 1), f"{sent.code} {sent.reply}"
        due_at = self.clock() + jittered(pause, jitter)
        return SendingOutcome(leased.no, "due", leased.attempts, due_at, leased.reply if leased.is_released else reply)

    def _settled(self, leased: LeasedMessage, sent: Sent, jitter: int) -> SendingOutcome:
        """Return the result of a notice. Those with the same ``jitter`` are due again together."""
        now, attempts = self.clock(), leased.attempts + 1
        match sent:
            case Accepted(reply):
                return SendingOutcome(leased.no, "sent", attempts, now, reply)
            case Refused(code, reply):
                return SendingOutcome(leased.no, "refused", attempts, now, f"{code} {reply}")
            case Unknown(why):
                return SendingOutcome(leased.no, "unknown", leased.attempts, now, why)
            case ServerMisconfigured(why):
                due_at = now + jittered(timedelta(minutes=1), jitter)
                return SendingOutcome(leased.no, "due", leased.attempts, due_at, f"misconfigured: {why}")
            case Temporary(code, reply):
                if code is None:  # the server is away: this does not count as an attempt
                    return self._later(leased, leased.attempts, reply, now, jittered(timedelta(seconds=10), jitter))
                pause = timedelta(minutes=_PAUSES_MINUTES[min(attempts, len(_PAUSES_MINUTES)) - 1])
                return self._later(leased, attempts, f"{code} {reply}", now, jittered(pause, jitter))
            case _:
                assert_never(sent)

    def _later(
        self, leased: LeasedMessage, attempts: int, reply: str, now: datetime, pause: timedelta
    ) -> SendingOutcome:
        """Try again after the pause. Give up if the e-mail is not worth sending any more."""
        if is_reminder(leased):
            # A reminder outlasts any outage. It is given up only if the server still rejects it after its deadline.
            was_rejected = attempts > leased.attempts
            should_give_up = was_rejected and now > self._deadline(leased)
        else:
            should_give_up = now + pause > self._deadline(leased)
        if should_give_up:
            return SendingOutcome(leased.no, "refused", attempts, now, f"gave up after {attempts} attempts: {reply}")
        return SendingOutcome(leased.no, "due", attempts, now + pause, reply)
