"""Run the steps that find and merge duplicate patients. ``projection.py`` decides when they get a turn."""

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from datetime import datetime
from functools import partial

from handlers.context import ProgramSettings
from handlers.patients.automatic_merges import apply_check, check_next_match
from handlers.patients.duplicates import compare_earlier, compare_new, plan_writes
from handlers.patients.merge_rechecks import apply_recheck, recheck_next_merge
from store.contract import Store, Transaction
from store.reviews.projection_progress import Progress

_MATCHES_CHECKED_AT_ONCE = 10


@dataclass(frozen=True, slots=True)
class DuplicateSearch:
    """Proposes possible patient matches, and makes or undoes automatic merges."""

    store: Store
    programme: ProgramSettings
    clock: Callable[[], datetime]
    write: Callable[[Callable[[Transaction], Awaitable[object]]], Awaitable[None]]
    """Runs a transaction under the projection's lease."""

    async def take_step(self, progress: Progress) -> int | None:
        """Compare new records, or else decide merges. Return the last message that is compared, or None if nothing was due."""
        comparison = await self.store.read(compare_new)
        if comparison.is_any_new:
            for write_results in plan_writes(comparison, now=self.clock()):
                await self.write(write_results)
        elif not await self._decide_next_merges(progress):
            return None
        return comparison.upto

    async def search_earlier_records(self, *, limit: int) -> bool:
        """Search some records of the history for duplicates again. Return False if none is left."""
        comparison = await self.store.read(partial(compare_earlier, limit=limit))
        if comparison is None:
            return False
        for write_results in plan_writes(comparison, now=self.clock()):
            await self.write(write_results)
        return True

    async def _decide_next_merges(self, progress: Progress) -> bool:
        """Undo or make some automatic merges, if any is due. Return False if there was nothing to check."""
        if progress.rebuild_to is not None:  # Patients seem to have no records until a rebuild has read them.
            return False
        return await _repeat_check(self._recheck_next_merge) or await _repeat_check(self._merge_next_match)

    async def _recheck_next_merge(self) -> bool:
        """Check one patient's automatic merges again, even if the site makes no more. Return False if none is flagged."""
        recheck = await self.store.read(recheck_next_merge)
        if recheck is None:
            return False
        await self.write(
            partial(apply_recheck, recheck=recheck, audit_keys=self.programme.audit_keys, now=self.clock())
        )
        return True

    async def _merge_next_match(self) -> bool:
        """Merge the patients of one possible match if they are clearly one person. Return False if there was none to check."""
        if not self.programme.policy.merge_same_patients:
            return False
        check = await self.store.read(check_next_match)
        if check is None:
            return False
        await self.write(partial(apply_check, check=check, audit_keys=self.programme.audit_keys, now=self.clock()))
        return True


async def _repeat_check(check_next: Callable[[], Awaitable[bool]]) -> bool:
    """Check some matches, so that their patients are then recomputed together. Return False if there was none to check."""
    checked_count = 0
    while checked_count < _MATCHES_CHECKED_AT_ONCE and await check_next():
        checked_count += 1
    return checked_count > 0
