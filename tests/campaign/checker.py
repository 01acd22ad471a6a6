"""Compare what the portal got confirmed with every effect. It reads the store, the answers, the events and the mail sink itself.

All effects are short texts such as ``ticket 7-1 opened``. A lost effect is missing here, and a doubled one is there twice.
"""

import re
import sqlite3
from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from contextlib import closing
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, NamedTuple

import asyncpg

from tests.campaign.plan import Round, Sending
from tests.campaign.portal import Portal
from tests.helpers.mail_sink import MailSink
from tests.helpers.sequences import ENDINGS

_OURS = "SELECT seq FROM inbox WHERE sender IN ({users}) AND message_id BETWEEN '{seed}-' AND '{seed}-~'"
_RECORDS = f"SELECT * FROM dispensations WHERE seq IN ({_OURS}) AND prescription_number NOT LIKE 'order%'"
_EFFECTS = f"""
SELECT 'message ' || message_id || ' ' || state FROM inbox WHERE seq IN ({_OURS})
UNION ALL SELECT 'ticket ' || t.ticket_id || ' ' || h.act FROM tickets t JOIN ticket_history h ON h.ticket_no = t.no
    WHERE t.ticket_id BETWEEN '{{seed}}-' AND '{{seed}}-~'
UNION ALL SELECT 'record ' || prescription_number FROM ({_RECORDS}) AS records
UNION ALL SELECT 'record ' || prescription_number || CASE state WHEN 'voided' THEN ' voided' ELSE ' revised' END
    FROM ({_RECORDS}) AS records WHERE state = 'voided' OR basis = 'revise'
UNION ALL SELECT 'email ' || name || ' held for an operator' FROM outbox WHERE seq IN ({_OURS}) AND state = 'held'
UNION ALL SELECT 'email ' || name || ' is not sent yet' FROM outbox WHERE seq IN ({_OURS})
    AND channel = 'mail' AND state IN ('due', 'claimed', 'handed_over', 'unknown')
UNION ALL {ENDINGS.format(prefix="order{seed}-")}
"""
_RETRIED = "SELECT message_id FROM attempt_log WHERE outcome = 'failed' AND message_id LIKE '{seed}-order%'"
_WAITING = f"""
SELECT due, is_leased FROM (
    SELECT CASE WHEN state = 'due' THEN due_at ELSE leased_until END AS due, state <> 'due' AS is_leased
        FROM outbox WHERE seq IN ({_OURS}) AND state IN ('due', 'claimed', 'handed_over')
    UNION ALL SELECT coalesce(leased_until, due_at), leased_until IS NOT NULL FROM deferred WHERE seq IN ({_OURS})
    UNION ALL SELECT coalesce(leased_until, received_at), true FROM backlog
) AS waiting
"""


class Difference(NamedTuple):
    """What is missing, and what is there too often or should not be there."""

    lost: Counter[str]
    doubled: Counter[str]


@dataclass(slots=True)
class Checker:
    """Reads the store with SQL of its own."""

    store: str
    portal: Portal
    sink: MailSink
    senders: Sequence[str]
    _connection: asyncpg.Connection[Any] | None = None
    _mails_read: int = 0
    _mails: dict[str, Counter[str]] = field(default_factory=lambda: defaultdict(Counter))
    """For each email in words, how often each Message-ID came."""

    async def difference(self, round_: Round) -> Difference:
        """Compare one round. An empty difference means that everything happened once."""
        # The second message with a used id is stored as id#digest.
        seen = Counter(re.sub(r"#\w+", "", effect) for (effect,) in await self._rows(_EFFECTS, round_.seed))
        self._read_mails()
        for received in (self.portal.received, self._mails):
            for effect, ids in received.items():
                if f" {round_.seed}-" in effect:
                    seen[effect] = len(ids)
        expected = _expected(round_.sendings, seen)
        expected.update(sequence.ending for sequence in round_.sequences)
        for name in await self._list_overtaken(round_):
            _ignore_order(name, expected, seen)
        return Difference(expected - seen, seen - expected)

    async def _list_overtaken(self, round_: Round) -> set[str]:
        """Return the sequences with a step that failed. A failing message blocks no other, so later steps overtake it."""
        retried = {message_id for (message_id,) in await self._rows(_RETRIED, round_.seed)}
        return {one.sequence for one in round_.sendings if one.message_id in retried}

    def repeated_mails(self, round_: Round) -> int:
        """Return how many emails came again under their old Message-ID."""
        return sum(sum(ids.values()) - len(ids) for effect, ids in self._mails.items() if f" {round_.seed}-" in effect)

    async def next_due(self, round_: Round, now: datetime) -> tuple[datetime | None, bool]:
        """Return when the next thing of this round is due, and whether a process may be working on something now."""
        waiting = [(datetime.fromisoformat(due), leased) for due, leased in await self._rows(_WAITING, round_.seed)]
        later = [due for due, _ in waiting if due > now]
        return min(later, default=None), len(later) < len(waiting) or any(leased for _, leased in waiting)

    async def turns(self) -> int:
        """Return how often stored messages were leased."""
        return int((await self._rows("SELECT coalesce(max(turn), 0) FROM backlog_turns", 0))[0][0])

    async def close(self) -> None:
        """Close the connection to PostgreSQL."""
        if self._connection is not None:
            await self._connection.close()

    def _read_mails(self) -> None:
        new, self._mails_read = self.sink.mails[self._mails_read :], len(self.sink.mails)
        for mail in new:
            notice = re.search(rb"^X-PMP-Notice: (\S+)", mail.content, re.MULTILINE)
            name = notice[1].decode() if notice else "without a name"
            self._mails[f"email {name} to {mail.recipient.partition('@')[0]}"][mail.message_id] += 1

    async def _rows(self, query: str, seed: int) -> list[Any]:
        query = query.format(seed=seed, users=", ".join(f"'{user}'" for user in self.senders))
        if self.store.startswith("postgres"):
            if self._connection is None or self._connection.is_closed():
                self._connection = await asyncpg.connect(self.store)
            return list(await self._connection.fetch(query))
        with closing(sqlite3.connect(f"file:{self.store}?mode=ro", uri=True, timeout=10)) as file:
            return file.execute(query).fetchall()


def _expected(sendings: Iterable[Sending], seen: Counter[str]) -> Counter[str]:
    """Return what must have happened. Of two contents with one id, the one with more effects counts as the first one."""
    contents = defaultdict(list)
    for one in sendings:
        if one.effects:
            contents[one.message_id].append(one)
    expected = Counter[str]()
    for message_id, rivals in contents.items():
        first = max(rivals, key=lambda one: sum(effect in seen for effect in one.effects))
        expected.update(first.effects)
        if len(rivals) > 1:
            expected.update([f"message {message_id} refused", f"answer refused for {message_id}"])
    return expected


def _ignore_order(sequence: str, *counters: Counter[str]) -> None:
    """Require only that each step of the sequence is settled and answered once."""
    for counter in counters:
        for effect in [effect for effect in counter if sequence in effect]:
            number = counter.pop(effect)
            if effect.startswith(("message", "answer")):
                counter[re.sub(r"\b(done|accepted|refused)\b", "settled", effect)] += number
