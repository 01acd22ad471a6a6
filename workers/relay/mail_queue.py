"""Choose the emails that follow the urgent ones: ordinary emails, and then scheduled emails in the order of their urgency.

``handlers/operations/mail_quota.py`` defines these classes and their shares of the daily quota.
"""

from __future__ import annotations

import hashlib
import json
from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime, timedelta
from typing import Final

from pydantic import JsonValue

from handlers.operations import mail_quota
from handlers.operations.mail_quota import DAILY_TEMPLATES, INVITATION, SCHEDULED_TEMPLATES
from handlers.program.policy import Policy
from notifier.catalog import Template
from store.contract import Store, Transaction
from store.messaging import mail_queue
from store.messaging.mail_queue import DueNotice, Lease, QuotaUsage
from store.messaging.outbox import LeasedMessage

_REFRESH_INTERVAL: Final = timedelta(minutes=1)
"""The line and the quota's usage each take some 10,000 rows to read on a busy day, which is too much for every poll."""
_BATCH_PERCENT: Final = 2
"""Relays do not wait for each other's counts. Each can exceed a share by one batch, so batches are small beside the reserve."""
_OUTDATED_RANK: Final = -1

_Email = tuple[int, ...]
"""The outbox numbers of the notices that are sent as one email."""


@dataclass(frozen=True, slots=True)
class _Room:
    """How many emails the quota allows in the next batch."""

    ordinary: int
    scheduled: int
    allows_invitations: bool


@dataclass(slots=True)
class MailQueue:
    """One relay's view of the emails that are not urgent. Call ``refresh`` before each batch."""

    policy: Policy
    templates: Sequence[Template]
    urgent: frozenset[str]
    """The templates that the quota never delays."""
    _room: _Room | None = None
    """None if there is no quota."""
    _measured_at: datetime | None = None
    """When the room was measured, or None if this relay has leased emails since."""
    _line: list[_Email] = field(default_factory=list)
    """The scheduled emails that were due at ``_lined_up_at``, the most urgent first."""
    _lined_up_at: datetime | None = None
    """None after the end of the line was reached."""
    _positions: dict[int, int] = field(default_factory=dict)

    async def refresh(self, store: Store, now: datetime) -> None:
        """Measure the quota's usage and line up the scheduled emails, unless that was done a moment ago."""
        if self.policy.mails_per_day is not None and not _is_recent(self._measured_at, now):
            await self._measure_room(store, self.policy.mails_per_day, now)
        if self._room is not None and self._room.scheduled == 0:
            self._lined_up_at = None
        elif not _is_recent(self._lined_up_at, now):
            await self._line_up(store, now)

    async def lease(self, tx: Transaction, limit: int, *, terms: Lease) -> list[LeasedMessage]:
        """Reserve as many emails as the limit and the quota allow."""
        room = self._room or _Room(ordinary=limit, scheduled=limit, allows_invitations=True)
        leased = []
        if room.ordinary:
            skipped_names = SCHEDULED_TEMPLATES | self.urgent
            leased += await mail_queue.lease_except(tx, skipped_names, terms, limit=min(limit, room.ordinary))
        leased += await self._lease_scheduled(tx, min(limit, room.scheduled) - len(leased), terms)
        return leased

    def record_leased(self) -> None:
        """Note that this relay is using some of the quota, so that the next batch measures it again."""
        self._measured_at = None

    def get_position(self, notice: LeasedMessage) -> int:
        """Return a scheduled notice's place in line. Other notices come before all of them."""
        return self._positions.get(notice.no, -1)

    async def _measure_room(self, store: Store, quota: int, now: datetime) -> None:
        combinable = [template.name for template in self.templates if template.listed_in]
        since = now - mail_quota.QUOTA_PERIOD
        usage = await store.read(lambda tx: mail_queue.measure_usage(tx, since, combinable=combinable))
        room = _compute_room(quota, usage)
        if self._room is not None and room.allows_invitations != self._room.allows_invitations:
            self._lined_up_at = None
        if delayed_names := self._list_delayed_templates(room):
            await store.write(lambda tx: mail_queue.mark_delayed(tx, delayed_names, now))
        self._room = room
        self._measured_at = now

    def _list_delayed_templates(self, room: _Room) -> frozenset[str]:
        if room.ordinary == 0:
            return frozenset(template.name for template in self.templates) - self.urgent
        if room.scheduled == 0:
            return SCHEDULED_TEMPLATES
        return frozenset() if room.allows_invitations else frozenset({INVITATION})

    async def _line_up(self, store: Store, now: datetime) -> None:
        allows_invitations = self._room is None or self._room.allows_invitations
        names = SCHEDULED_TEMPLATES if allows_invitations else SCHEDULED_TEMPLATES - {INVITATION}
        notices = await store.read(lambda tx: mail_queue.list_due(tx, names, now))
        summaries = {template.name: template.listed_in for template in self.templates}
        self._line = _order_emails(notices, summaries, self.policy, now)
        self._positions = {number: position for position, email in enumerate(self._line) for number in email}
        self._lined_up_at = now

    async def _lease_scheduled(self, tx: Transaction, limit: int, terms: Lease) -> list[LeasedMessage]:
        """Reserve the first emails in line that are still due, and remove those that are not.

        A leased email stays in line, because the relay may return it unsent. One that has failed since the line was formed
        waits for the next line.
        """
        if self._lined_up_at is None:
            return []
        terms = Lease(terms.relay, now=self._lined_up_at, ends_at=terms.ends_at)
        leased: list[LeasedMessage] = []
        email_count = 0
        while email_count < limit and (emails := self._line[email_count:limit]):
            notices = await mail_queue.lease_numbered(tx, [number for email in emails for number in email], terms)
            leased_numbers = {notice.no for notice in notices}
            leased_emails = [email for email in emails if not leased_numbers.isdisjoint(email)]
            self._line[email_count:limit] = leased_emails
            email_count += len(leased_emails)
            leased += notices
        if email_count == len(self._line):
            self._lined_up_at = None
        return leased


def _is_recent(moment: datetime | None, now: datetime) -> bool:
    return moment is not None and moment <= now < moment + _REFRESH_INTERVAL


def _compute_room(quota: int, usage: QuotaUsage) -> _Room:
    def share(percent: int) -> int:
        return max(quota * percent // 100, 1)

    def room_within(percent: int) -> int:
        return max(min(share(percent) - usage.emails, share(_BATCH_PERCENT)), 0)

    return _Room(
        ordinary=room_within(mail_quota.ORDINARY_PERCENT),
        scheduled=room_within(mail_quota.SCHEDULED_PERCENT),
        allows_invitations=usage.invitations < share(mail_quota.INVITATION_PERCENT),
    )


def _order_emails(
    notices: Sequence[DueNotice], summaries: Mapping[str, str], policy: Policy, now: datetime
) -> list[_Email]:
    """Group notices into emails, and sort these by their most urgent notice.

    Among equally urgent notices, those of earlier days come first, and lots decide the rest. Outdated notices lead the line,
    because the relay only has to discard them. A notice that the server has just rejected comes last for a minute, so that it
    cannot block the others.
    """
    today = policy.local_date(now)
    emails = defaultdict(list)
    for notice in notices:
        created_on = policy.local_date(notice.created_at)
        if notice.name in DAILY_TEMPLATES and created_on < today:
            rank, summary = _OUTDATED_RANK, ""
        else:
            rank, summary = (
                mail_quota.rank_urgency(notice.name, _read_variables(notice), policy),
                summaries[notice.name],
            )
        lot = hashlib.sha256(f"{notice.no} {today}".encode()).digest()
        was_just_rejected = notice.reply[:1].isdigit() and _is_recent(notice.due_at, now)
        email_key = (summary, notice.destination.casefold()) if summary else notice.no
        emails[email_key].append((was_just_rejected, rank, created_on, lot, notice.no))
    return [tuple(number for *_, number in parts) for parts in sorted(emails.values(), key=min)]


def _read_variables(notice: DueNotice) -> Mapping[str, JsonValue]:
    """Return a notice's template variables, or none for a damaged row, which rendering reports."""
    try:
        variables = json.loads(notice.facts)
    except ValueError:
        return {}
    return variables if isinstance(variables, dict) else {}
