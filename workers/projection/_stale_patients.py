"""Recompute the patients whose results are stale, a few at a time, each from their whole history.

A ``RecountMark`` says that a patient is stale. Today's patients are marked because their own data has changed, and come first.
Then come those of an import, and last those whom the catch-up has listed, for example because a threshold has changed.
"""

import time
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from functools import partial

from handlers.reviews.catch_up import plan_listing_step
from handlers.reviews.counting import build_current_fingerprint, recount_patients
from handlers.reviews.projection import CountResult, write
from store.contract import Transaction
from store.patients import merge_checks
from store.reviews import catch_up, imported_history, projection_progress, treatments
from store.reviews.projection_progress import Progress
from store.reviews.treatments import RecountMark
from workers.projection._projection_store import ProjectionStore

_PATIENTS_RECOMPUTED_AT_ONCE = 200
_MISSED_REVIEWS_AT_ONCE = 2000
# A new fill may have to wait for one step of an import or of the catch-up, so each takes less than a second.
_IMPORTED_PATIENTS_AT_ONCE = 150
_PATIENTS_FLAGGED_AT_ONCE = 2000
_CATCH_UP_STEP_SECONDS = 0.7
_PATIENTS_CAUGHT_UP_AT_ONCE = 150
_PATIENTS_CAUGHT_UP_MIN = 10  # Even with these, a step's fixed costs are half of its time.


@dataclass(slots=True)
class StalePatients:
    """Lists and recomputes stale patients."""

    db: ProjectionStore
    _patients_per_step: int = _PATIENTS_CAUGHT_UP_MIN
    """How many patients the catch-up can recompute in the time of a step. Long histories and slow disks lower it."""

    def has_policy_changed(self, progress: Progress) -> bool:
        """Return whether the stored results were computed with other thresholds than those of today's policy."""
        return not catch_up.is_flagged_for(progress.numbers, build_current_fingerprint(self.db.policy, self.db.today()))

    async def begin_listing_everybody(self, progress: Progress) -> None:
        """Have the catch-up recompute every patient. A rebuild ends here."""
        if progress.rebuild_to is not None:
            await self._delete_orphaned_missed_reviews()
        fingerprint = build_current_fingerprint(self.db.policy, self.db.today())

        async def begin(tx: Transaction) -> None:
            await projection_progress.finish_rebuild(tx)
            await catch_up.begin_flagging(tx, fingerprint)

        await self.db.write(begin)
        await self.list_next_page()  # A new site finishes at once, and so computes its first patients only once.

    async def list_next_page(self) -> bool:
        """Mark some of the patients whom the catch-up must recompute. Return False if all are marked."""
        write_page = await self.db.read(partial(plan_listing_step, limit=_PATIENTS_FLAGGED_AT_ONCE))
        if write_page is None:
            return False
        await self.db.write(write_page)
        return True

    async def recompute_todays(self) -> int:
        """Recompute some patients whose own data has changed, and return how many."""
        return await self._recompute(partial(catch_up.load_todays_marks, limit=_PATIENTS_RECOMPUTED_AT_ONCE))

    async def recompute_imported(self) -> int:
        """Recompute some patients of an import, unless it may have more records for them. Return how many."""
        return await self._recompute(_load_ready_imported_patients)

    async def recompute_listed(self) -> bool:
        """Recompute some patients of the catch-up. Return False if none is left."""
        started_at = time.monotonic()
        limit = min(self._patients_per_step, _PATIENTS_CAUGHT_UP_AT_ONCE)
        count = await self._recompute(partial(treatments.load_recount_marks, limit=limit))
        patients_per_second = count / (time.monotonic() - started_at)
        self._patients_per_step = max(int(patients_per_second * _CATCH_UP_STEP_SECONDS), _PATIENTS_CAUGHT_UP_MIN)
        return bool(count)

    async def _recompute(self, load_marks: Callable[[Transaction], Awaitable[Sequence[RecountMark]]]) -> int:
        async def recount(tx: Transaction) -> tuple[Sequence[RecountMark], CountResult] | None:
            marks = await load_marks(tx)
            if not marks:
                return None
            return marks, await recount_patients(tx, marks, self.db.policy, self.db.programme.roles, self.db.today())

        recounted = await self.db.read(recount)
        if recounted is None:
            return 0
        marks, results = recounted

        async def write_results(tx: Transaction) -> None:
            await merge_checks.request_recheck(tx, results.alerts_since)  # This has every patient who was recounted.
            await treatments.clear_recount_marks(tx, marks)
            await write(tx, results, today=self.db.today())

        await self.db.write(write_results)
        return len(marks)

    async def _delete_orphaned_missed_reviews(self) -> None:
        """Delete the missed reviews that no course of treatment lists any longer."""
        # Paging begins before the first missed review, whose key has three parts.
        after = ("", "", "")
        while page := await self.db.read(partial(treatments.missed_page, after=after, limit=_MISSED_REVIEWS_AT_ONCE)):
            orphans = [missed_review for missed_review, has_course in page.items() if not has_course]
            if orphans:
                await self.db.write(partial(treatments.drop_missed, missed=orphans))
            after = next(reversed(page))


async def has_import_batches(tx: Transaction, after_seq: int) -> bool:
    """Return whether a batch of an import follows this message."""
    return bool(await imported_history.load_batch_seqs(tx, after=after_seq, limit=1))


async def _load_ready_imported_patients(tx: Transaction) -> Sequence[RecountMark]:
    marks = await imported_history.load_queued(tx, limit=_IMPORTED_PATIENTS_AT_ONCE)
    is_import_unread = marks and await has_import_batches(tx, (await projection_progress.progress(tx)).passed_seq)
    return () if is_import_unread else marks
