"""Compute treatments, missed reviews and clinical alerts from the records, a little at a time.

This module decides when and for whom to count. ``handlers/reviews/projection.py`` counts.

Handlers of records do not know about this. Reading and counting use a snapshot that no writer waits for. Then a short transaction
writes the result. The process can stop at any moment: a repeated step gives the same result.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from datetime import date, datetime, timedelta
from functools import partial
from typing import NamedTuple

from handlers.context import Programme
from handlers.patients.duplicates import compare_new, plan_writes
from handlers.patients.rekeying import next_moves, write_moves
from handlers.reviews.backlog import Backlog
from handlers.reviews.projection import (
    build_policy_fingerprint,
    count_new,
    recount_marked_patients,
    write,
    write_changed,
    write_new,
)
from store.accounts import prescriber_numbers
from store.contract import Conflict, Store, Transaction
from store.dispensing import unprojected_patients
from store.patients import identities, rekeying
from store.reviews import projection_progress, spans, treatments
from store.reviews.projection_progress import Horizon, Progress
from store.reviews.reviews import Review
from store.reviews.spans import Position
from store.reviews.treatments import PatientRecord

_PAGE_RECORDS = 2000  # Rows that are read or deleted at once.
_BACKLOG_MAX = 70_000  # Records and reviews that are sorted together. This limits memory.
_PATIENTS = 200  # Marked patients that are counted at once.
_MARKS = 2000  # Patients that are marked in one transaction.
_NUMBER_PAIRS = 200  # Pairs of DEA number and NPI that are matched with accounts in one transaction.
_UNREAD_ROWS = 500  # Rows of unread patients that are deleted at once. Each nearly fills a page of the database.
_PAUSE_FACTOR = 9  # While messages arrive, the search for duplicates gets a tenth of the time. Nobody waits for it.


class _State(NamedTuple):
    """The state before any work."""

    progress: Progress
    horizon: Horizon
    late: Sequence[int]
    is_any_stale: bool
    rekeyed_seq: int | None
    """After an upgrade: the last message whose records have their present patient keys. None if all have."""


@dataclass(slots=True)
class TreatmentsProjection:
    """Updates treatments, missed reviews and clinical alerts from the records. One process at a time does this."""

    store: Store
    programme: Programme
    clock: Callable[[], datetime]
    machine: str
    lease_seconds: float = 15.0
    """How long other processes wait after this one has died. Work that takes longer does no harm: see ``_write``."""
    _safe_seq: int = 0
    _awaited: Horizon = field(default_factory=Horizon)
    _leased_until: datetime | None = None
    _turn: int = 0
    _compares_at: float = 0.0

    async def run_once(self) -> int:
        """Do a part of the work; return 0 if there is none, or if another process does it.

        Raises:
            StoreAway: nothing of the failed step is committed. Call again.
        """
        state = await self.store.read(_read_state)
        self._move_safe_position(state.horizon)
        if state.rekeyed_seq is not None:
            return await self._rekey(state, state.rekeyed_seq)
        progress, numbers = state.progress, build_policy_fingerprint(self.programme.policy)
        is_behind = progress.passed_seq < self._safe_seq
        is_rebuild = progress.rebuild_to is not None and progress.passed_seq < progress.rebuild_to
        is_everybody_due = not is_rebuild and (progress.rebuild_to is not None or progress.numbers != numbers)
        if not (is_behind or is_everybody_due or state.late or state.is_any_stale):
            return await self._compare_persons(state)
        if not await self._holds_lease():
            return 0
        self._turn = progress.turn
        try:
            if is_rebuild and progress.passed_seq == 0:
                await self._drop_records()
            if is_everybody_due and progress.rebuild_to is not None:
                await self._drop_unfounded()
            if is_everybody_due:
                await self._rematch_prescribers()
                await self._mark_everybody(numbers)
            for seq in state.late:
                await self._read_late(seq)
            if is_behind:
                await self._read_on(progress, is_rebuild=is_rebuild)
            counted = 0 if is_rebuild else await self._count_marked()
        except Conflict:  # Another process does the work.
            return 0
        return int(is_behind) + len(state.late) + counted

    async def _rekey(self, state: _State, after: int) -> int:
        """Move some records of an earlier release to their present patient keys."""
        if not await self._holds_lease():
            return 0
        self._turn, upto = state.progress.turn, max(self._safe_seq, after)
        moves = await self.store.read(partial(next_moves, upto=upto))
        is_last = moves.upto == upto and self._safe_seq > 0
        try:
            await self._write(partial(write_moves, moves=moves, is_last=is_last, now=self.clock()))
        except Conflict:  # Another process does the work.
            return 0
        return int(is_last or upto > after)

    def _today(self) -> date:
        return self.programme.policy.local_date(self.clock())

    async def begin_again(self) -> None:
        """Read every record again. Existing results stay until their patients are counted."""
        await self.store.write(projection_progress.begin_again)

    async def is_done(self) -> bool:
        """Tell whether everything committed so far is read and counted."""
        state = await self.store.read(_read_state)
        is_read = (
            state.progress.passed_seq >= state.horizon.seq and not state.late and state.progress.rebuild_to is None
        )
        is_counted = state.rekeyed_seq is None and not state.is_any_stale
        return is_read and is_counted and state.progress.numbers == build_policy_fingerprint(self.programme.policy)

    def _move_safe_position(self, seen: Horizon) -> None:
        """Move the safe position. It is safe to read up to a horizon when all transactions that were writing then have ended."""
        if not self._awaited.writers & seen.writers:
            self._safe_seq = max(self._safe_seq, self._awaited.seq)
            self._awaited = seen
        if not seen.writers:
            self._safe_seq = max(self._safe_seq, seen.seq)

    async def _holds_lease(self) -> bool:
        now = self.clock()
        if self._leased_until is None or now >= self._leased_until - timedelta(seconds=self.lease_seconds / 2):
            until = now + timedelta(seconds=self.lease_seconds)
            taken = await self.store.write(
                lambda tx: projection_progress.lease(tx, leased_by=self.machine, now=now, leased_until=until)
            )
            self._leased_until = until if taken else None
        return self._leased_until is not None

    async def _write(self, unit: Callable[[Transaction], Awaitable[object]]) -> None:
        """Write what was counted.

        Raises:
            Conflict: another process has the lease, or has written since we began to read. Our results may be old.
        """

        async def guarded(tx: Transaction) -> None:
            if not await projection_progress.take_turn(tx, self._turn):
                raise Conflict("Another process updates the treatments.")
            await unit(tx)

        if not await self._holds_lease():  # This renews it. A large backlog may take longer than one lease.
            raise Conflict("Another process has the lease.")
        await self.store.write(guarded)
        self._turn += 1

    async def _read_on(self, progress: Progress, *, is_rebuild: bool) -> None:
        backlog = await self._read(progress.passed_seq, self._safe_seq)
        if backlog:  # This has its own transaction, so that the next attempt sees it after any failure.
            await self._write(partial(projection_progress.begin_to, upto=backlog.upto))
        await self._apply(backlog, is_rebuild=is_rebuild, may_exist=progress.begun_seq > progress.passed_seq)
        await self._drop_unread(progress.passed_seq, backlog)
        await self._write(lambda tx: projection_progress.pass_to(tx, backlog.upto, late=backlog.late))

    async def _read_late(self, seq: int) -> None:
        backlog = await self._read(seq - 1, seq)
        await self._apply(backlog, is_rebuild=False, may_exist=True)
        await self._drop_unread(seq - 1, backlog)
        await self._write(lambda tx: projection_progress.forget_late(tx, seq))

    async def _read(self, after: int, upto: int) -> Backlog:
        """Read whole messages, one span at a time."""
        backlog, start = Backlog(after), Position(after + 1)
        while backlog.upto < upto:
            span = await self.store.read(partial(spans.next_span, start=start, upto=upto, limit=_PAGE_RECORDS))
            backlog.add(await self.store.read(partial(projection_progress.page_of, span=span)))
            start = span.end
            if len(backlog) >= _BACKLOG_MAX:  # Only finish the message that is begun.
                upto = span.upto if start == Position(start.seq) else start.seq
        return backlog

    async def _drop_unread(self, after: int, backlog: Backlog) -> None:
        """Delete most unread patients of a large backlog that is applied. The transaction that passes it deletes the rest."""
        if len(backlog) <= _UNREAD_ROWS:
            return
        found = await self.store.read(partial(unprojected_patients.inner_rows, after=after, upto=backlog.upto))
        late = set(backlog.late)  # These may have taken effect since they were read.
        rows = [(seq, sound) for seq, sound in found if seq not in late]
        for start in range(_UNREAD_ROWS, len(rows), _UNREAD_ROWS):
            await self._write(partial(unprojected_patients.drop_rows, rows=rows[start : start + _UNREAD_ROWS]))

    async def _apply(self, backlog: Backlog, *, is_rebuild: bool, may_exist: bool) -> None:
        """Apply what was read. A rebuild only stores the records. Their patients are counted when all records are there."""
        await self._add_number_pairs(backlog)
        for written in backlog.identities():
            await self._write(partial(identities.add, found=written))
        for records, found in backlog.new():
            if is_rebuild:
                await self._write(partial(treatments.add_records, records=records))
            else:
                await self._add(records, found, may_exist=may_exist)
        for changed in backlog.changed():
            await self._write(partial(write_changed, changed=changed))

    async def _add_number_pairs(self, backlog: Backlog) -> None:
        """Store the prescribers' numbers that are new, so that the records are counted for the right accounts."""
        pairs = backlog.list_number_pairs()
        if not pairs:
            return
        unseen = await self.store.read(partial(prescriber_numbers.find_unseen, pairs=pairs))
        for start in range(0, len(unseen), _NUMBER_PAIRS):
            await self._write(partial(prescriber_numbers.add_pairs, pairs=unseen[start : start + _NUMBER_PAIRS]))

    async def _rematch_prescribers(self) -> None:
        """Match all stored numbers with accounts again, before every patient is counted."""
        after = ("", "")
        while pairs := await self.store.read(partial(prescriber_numbers.list_pairs, after=after, limit=_NUMBER_PAIRS)):
            await self._write(partial(prescriber_numbers.rematch_page, after=after, limit=_NUMBER_PAIRS))
            after = pairs[-1]

    async def _add(self, records: Sequence[PatientRecord], found: Sequence[Review], *, may_exist: bool) -> None:
        counted = await self.store.read(lambda tx: count_new(tx, records, found, self.programme.policy))
        await self._write(lambda tx: write_new(tx, records, found, counted, today=self._today(), may_exist=may_exist))

    async def _compare_persons(self, state: _State) -> int:
        """Look for persons who may be one, when there is nothing else to do. Return 0 if everybody was compared."""
        begun = time.monotonic()
        if begun < self._compares_at:
            await asyncio.sleep(min(self._compares_at - begun, 0.5))  # new records must not wait for the whole pause
            return 1
        result = await self.store.read(compare_new)
        if not result.is_any_new:
            return 0
        self._turn = state.progress.turn
        try:
            for unit in plan_writes(result, now=self.clock()):
                await self._write(unit)
        except Conflict:  # Another process does the work.
            return 0
        if (await self.store.read(projection_progress.horizon)).seq > state.horizon.seq:
            self._compares_at = time.monotonic() + (time.monotonic() - begun) * _PAUSE_FACTOR
        return 1

    async def _mark_everybody(self, numbers: str) -> None:
        """Mark all patients, some at a time. The policy's numbers come last, so that a process that dies begins again."""
        keys = [""]
        while keys := await self.store.read(partial(treatments.next_patients, month=None, after=keys[-1], most=_MARKS)):
            await self._write(partial(treatments.mark, patient_keys=keys))
        async for _, page in self._month_pages(_MARKS):
            if untreated := [key for key, is_treated in page.items() if not is_treated]:
                await self._write(partial(treatments.mark, patient_keys=untreated))
        await self._write(partial(_finish, numbers=numbers))

    async def _drop_records(self) -> None:
        """Delete the records of before the rebuild."""
        async for month, page in self._month_pages(_PAGE_RECORDS):
            await self._write(partial(treatments.drop_page, month=month, patient_keys=list(page)))

    async def _month_pages(self, limit: int) -> AsyncIterator[tuple[int, dict[str, bool]]]:
        """Yield a month and the patients of its next records, for all records."""
        for month in await self.store.read(treatments.months):
            after = ""
            while page := await self.store.read(partial(treatments.month_page, month=month, after=after, limit=limit)):
                yield month, page
                after = next(reversed(page))

    async def _drop_unfounded(self) -> None:
        """Delete missed reviews that have no course."""
        after = ("", "", "")
        while page := await self.store.read(partial(treatments.missed_page, after=after, limit=_PAGE_RECORDS)):
            if unfounded := [missed for missed, is_founded in page.items() if not is_founded]:
                await self._write(partial(treatments.drop_missed, missed=unfounded))
            after = next(reversed(page))

    async def _count_marked(self) -> int:
        """Count some marked patients; return how many."""
        marks = await self.store.read(partial(treatments.stale, most=_PATIENTS))
        if not marks:
            return 0
        counted = await self.store.read(lambda tx: recount_marked_patients(tx, marks, self.programme.policy))

        async def unit(tx: Transaction) -> None:
            await treatments.unmark(tx, marks)
            await write(tx, counted, today=self._today())

        await self._write(unit)
        return len(marks)


async def _finish(tx: Transaction, numbers: str) -> None:
    await projection_progress.finish_rebuild(tx)
    await treatments.count_by(tx, numbers)


async def _read_state(tx: Transaction) -> _State:
    return _State(
        await projection_progress.progress(tx),
        await projection_progress.horizon(tx),
        await projection_progress.late(tx, most=50),
        await treatments.is_any_stale(tx),
        await rekeying.passed(tx),
    )
