"""Run the projection, which derives treatments, missed reviews and clinical alerts from the dispensation records.

A projection is a set of tables that is computed from other tables in the background. This module decides what to compute
next. ``_projected_messages.py`` and ``_stale_patients.py`` do that work, and ``handlers/reviews/projection.py`` has the rules.

* Every processed message has a sequence number (``seq``). The projection follows these numbers with a stored cursor.
* A late message took effect after the cursor had passed it, because it was deferred or replayed. It is read separately.
* A stale patient is one who must be recomputed, for example because a record was revised.
* A rebuild deletes the projection's copy of the records and reads all messages again.
* The catch-up is the work on the history, such as recomputing every patient. It runs in short steps between today's work.
* An import is read a few batches at a time, and its patients are recomputed after the last one. Meanwhile, today's records are
  read ahead of the cursor, together with their patients' imported records.

Reading and computing use a snapshot that no writer waits for. Then a short transaction writes the result. The process can stop
at any moment, because a repeated step gives the same result.
"""

import asyncio
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial
from typing import NamedTuple

from handlers.context import ProgramSettings
from handlers.patients.rekeying import next_moves, write_moves
from store.contract import Conflict, Store, Transaction
from store.reviews import catch_up, imported_history, projection_progress, treatments
from store.reviews.projection_progress import Horizon, Progress
from workers.projection._duplicate_search import DuplicateSearch
from workers.projection._projected_messages import MessageProjector
from workers.projection._projection_store import ProjectionStore
from workers.projection._stale_patients import StalePatients, has_import_batches

_IMPORT_BATCHES_AT_ONCE = 20
"""A new fill may have to wait for one step of an import, so each takes a few tenths of a second."""
_RECORDS_SEARCHED_AGAIN_AT_ONCE = 100
_STEPS_BEFORE_CATCH_UP = 4  # The catch-up gets every fifth step even if today's work never ends.
_LATE_MESSAGES_AT_ONCE = 50
_PAUSE_FACTOR = 9  # While messages arrive, the search for duplicates gets a tenth of the time. Nobody waits for it.
_PAUSE_STEP_SECONDS = 0.5  # New records must not wait for the whole pause.


class _State(NamedTuple):
    """What the database says about the projection at the start of a step."""

    progress: Progress
    """Its ``passed_seq`` is the cursor, and ``rebuild_to`` is the last message of a running rebuild, or None."""
    horizon: Horizon
    """The newest message, and the transactions that may still commit an older one."""
    late_seqs: Sequence[int]
    batch_seqs: Sequence[int]
    """The first batches of an import that the cursor has not passed. A rebuild does not treat them specially."""


@dataclass(slots=True)
class TreatmentsProjection:
    """Updates treatments, missed reviews and clinical alerts from the records. One process at a time holds the lease for this."""

    store: Store
    programme: ProgramSettings
    clock: Callable[[], datetime]
    machine: str
    lease_seconds: float = 15.0
    """How long other processes wait after this one has died. Longer work does no harm: see ``ProjectionStore.write``."""
    _db: ProjectionStore = field(init=False)
    _messages: MessageProjector = field(init=False)
    _patients: StalePatients = field(init=False)
    _duplicate_search: DuplicateSearch = field(init=False)
    _compares_at: float = 0.0
    """The monotonic time at which the search for duplicate patients may continue."""
    _steps_since_catch_up: int = 0

    def __post_init__(self) -> None:
        self._db = ProjectionStore(self.store, self.programme, self.clock, self.machine, self.lease_seconds)
        self._messages = MessageProjector(self._db)
        self._patients = StalePatients(self._db)
        self._duplicate_search = DuplicateSearch(self._db)

    async def run_once(self) -> int:
        """Do one step of the work. Return 0 if there is none, or if another process does it.

        Raises:
            StoreAway: the database is unavailable, and nothing of the failed step is committed. Call again.
        """
        state = await self.store.read(_read_state)
        self._db.begin_step(state.progress, state.horizon)
        try:
            if state.progress.rekeyed_seq is not None:
                return await self._update_patient_keys(after_seq=state.progress.rekeyed_seq)
            return await self._take_step(state)
        except Conflict:  # Another process does the work.
            return 0

    async def begin_again(self) -> None:
        """Start a rebuild. Existing results stay until their patients are recomputed."""
        await self.store.write(projection_progress.start_rebuild)

    async def is_done(self) -> bool:
        """Return whether everything that is committed so far has been read and computed."""
        state = await self.store.read(_read_state)
        progress = state.progress
        has_unread_messages = progress.passed_seq < state.horizon.seq or bool(state.late_seqs)
        is_migrating = progress.rebuild_to is not None or progress.rekeyed_seq is not None
        if has_unread_messages or is_migrating or progress.has_stale_patients:
            return False
        return not self._patients.has_policy_changed(progress) and not await self.store.read(_has_patients_to_catch_up)

    async def _take_step(self, state: _State) -> int:
        """Do today's work if there is any, and otherwise a step of the catch-up."""
        is_catch_up_due = self._steps_since_catch_up >= _STEPS_BEFORE_CATCH_UP and not state.batch_seqs
        if is_catch_up_due and await self._catch_up(state.progress):
            return 1
        self._steps_since_catch_up += 1
        if self._has_changes_to_project(state):
            return await self._project(state) if await self._db.acquire_lease() else 0
        pause_seconds = self._compares_at - time.monotonic()
        if pause_seconds <= 0 and await self._search_for_duplicate_patients(state):
            return 1
        if await self._catch_up(state.progress):
            return 1
        if pause_seconds > 0:
            await asyncio.sleep(min(pause_seconds, _PAUSE_STEP_SECONDS))
        return int(pause_seconds > 0)

    def _has_changes_to_project(self, state: _State) -> bool:
        progress = state.progress
        has_new_messages = progress.passed_seq < self._db.safe_seq
        is_everybody_stale = self._is_everybody_stale(progress)
        has_patients = progress.has_stale_patients or (progress.has_imported_patients and not state.batch_seqs)
        return has_new_messages or is_everybody_stale or bool(state.late_seqs) or has_patients

    def _is_everybody_stale(self, progress: Progress) -> bool:
        """Return whether a rebuild has just read its last message, or else whether the policy has changed."""
        if progress.rebuild_to is not None:
            return progress.passed_seq >= progress.rebuild_to
        return self._patients.has_policy_changed(progress)

    async def _project(self, state: _State) -> int:
        """Do a step of today's work. Return how many pieces of work that was, so 0 if there was none."""
        progress = state.progress
        has_new_messages = progress.passed_seq < self._db.safe_seq
        is_rebuilding = progress.rebuild_to is not None and progress.passed_seq < progress.rebuild_to
        is_everybody_stale = self._is_everybody_stale(progress)

        if is_rebuilding and progress.passed_seq == 0:  # A rebuild resets the cursor, so this is its first step.
            await self._messages.delete_projected_records()
        if is_everybody_stale:
            await self._patients.begin_listing_everybody(progress)
        for seq in state.late_seqs:
            await self._messages.project_late(seq)
        has_read_ahead = await self._messages.read_ahead(progress, state.batch_seqs)
        patient_count = await self._patients.recompute_todays() if has_read_ahead else 0
        if has_new_messages:
            await self._messages.project_new(
                progress, state.batch_seqs, is_rebuilding=is_rebuilding, has_read_ahead=has_read_ahead
            )
        if not is_rebuilding:
            patient_count += await self._recompute_next_patients()
        return int(has_new_messages or is_everybody_stale) + len(state.late_seqs) + patient_count

    async def _recompute_next_patients(self) -> int:
        """Recompute some of today's patients. Only if there are none, take those of an import. Return how many."""
        return await self._patients.recompute_todays() or await self._patients.recompute_imported()

    async def _catch_up(self, progress: Progress) -> bool:
        """Do one step of the work on the history. Return False if there is none, or if it must wait for a rebuild."""
        self._steps_since_catch_up = 0
        if progress.rebuild_to is not None or not await self.store.read(_has_catch_up):
            return False
        if not await self._db.acquire_lease():
            return False
        # A patient may be listed many times, so nobody is recomputed until the list is complete.
        return (
            await self._patients.list_next_page()
            or await self._patients.recompute_listed()
            or await self._duplicate_search.search_earlier_records(limit=_RECORDS_SEARCHED_AGAIN_AT_ONCE)
        )

    async def _update_patient_keys(self, *, after_seq: int) -> int:
        """Give some records of an earlier release the patient keys that this release computes."""
        if not await self._db.acquire_lease():
            return 0
        last_seq = max(self._db.safe_seq, after_seq)
        moves = await self.store.read(partial(next_moves, upto=last_seq))
        # The job is done when a batch reaches the last message. While ``safe_seq`` is 0, it is not known which one that is.
        is_last = moves.upto == last_seq and self._db.safe_seq > 0
        await self._db.write(partial(write_moves, moves=moves, is_last=is_last, now=self.clock()))
        return int(is_last or last_seq > after_seq)

    async def _search_for_duplicate_patients(self, state: _State) -> bool:
        """Look for possible patient matches among the new records. Return False if everybody was compared."""
        started_at = time.monotonic()
        compared_seq = await self._duplicate_search.take_step(state.progress)
        if compared_seq is None:
            return False

        horizon = await self.store.read(projection_progress.horizon)
        are_messages_arriving = horizon.seq > state.horizon.seq
        # An operator does wait for the search of an import.
        if are_messages_arriving and not await self.store.read(partial(has_import_batches, after_seq=compared_seq)):
            ended_at = time.monotonic()
            self._compares_at = ended_at + (ended_at - started_at) * _PAUSE_FACTOR
        return True


async def _has_patients_to_catch_up(tx: Transaction) -> bool:
    return await treatments.is_any_stale(tx) or await catch_up.is_listing_patients(tx)


async def _has_catch_up(tx: Transaction) -> bool:
    return await _has_patients_to_catch_up(tx) or await catch_up.find_search_end(tx) is not None


async def _read_state(tx: Transaction) -> _State:
    progress = await projection_progress.progress(tx)
    is_rebuilding = progress.rebuild_to is not None
    batch_seqs = await imported_history.load_batch_seqs(tx, after=progress.passed_seq, limit=_IMPORT_BATCHES_AT_ONCE)
    return _State(
        progress=progress,
        horizon=await projection_progress.horizon(tx),
        late_seqs=await projection_progress.load_settled_late(tx, limit=_LATE_MESSAGES_AT_ONCE),
        batch_seqs=() if is_rebuilding else batch_seqs,
    )
