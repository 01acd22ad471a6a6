"""Run the steps that find and merge duplicate patients. ``projection.py`` decides when they get a turn."""

from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from functools import partial
from typing import NamedTuple

from handlers.patients.automatic_merges import MergeCheck, apply_checks, check_next_matches
from handlers.patients.duplicates import Comparison, compare_earlier, compare_new, plan_writes
from handlers.patients.merge_rechecks import Recheck, apply_rechecks, recheck_next_merges
from store.contract import Transaction
from store.reviews.projection_progress import Progress
from workers.projection._projection_store import ProjectionStore

_MATCHES_CHECKED_AT_ONCE = 40
"""A new fill may have to wait for one step. Even if each of these leads to a merge, it takes a few tenths of a second."""


class _Step(NamedTuple):
    """What one snapshot has found. At most one of these has any work."""

    comparison: Comparison
    rechecks: Sequence[Recheck] = ()
    checks: Sequence[MergeCheck] = ()


@dataclass(frozen=True, slots=True)
class DuplicateSearch:
    """Proposes possible patient matches, and makes or undoes automatic merges."""

    db: ProjectionStore

    async def take_step(self, progress: Progress) -> int | None:
        """Compare new records, or else decide merges. Return the last message that is compared, or None if nothing was due."""
        comparison, rechecks, checks = await self.db.read(partial(self._read_step, progress=progress))
        if comparison.is_any_new:
            await self._write_comparison(comparison)
        await self._write_checks(apply_rechecks, rechecks, may_change_patient=lambda recheck: bool(recheck.doubts))
        await self._write_checks(apply_checks, checks, may_change_patient=lambda check: bool(check.patient_ids))
        return comparison.upto if comparison.is_any_new or rechecks or checks else None

    async def search_earlier_records(self, *, limit: int) -> bool:
        """Search some records of the history for duplicates again. Return False if none is left."""
        comparison = await self.db.read(partial(compare_earlier, limit=limit))
        if comparison is None:
            return False
        await self._write_comparison(comparison)
        return True

    async def _read_step(self, tx: Transaction, progress: Progress) -> _Step:
        comparison = await compare_new(tx)
        # Patients seem to have no records until a rebuild has read them.
        if comparison.is_any_new or progress.rebuild_to is not None:
            return _Step(comparison)
        # Earlier merges are checked again even if the site makes no more.
        rechecks = await recheck_next_merges(tx, limit=_MATCHES_CHECKED_AT_ONCE)
        if rechecks or not self.db.programme.policy.merge_same_patients:
            return _Step(comparison, rechecks=rechecks)
        return _Step(comparison, checks=await check_next_matches(tx, limit=_MATCHES_CHECKED_AT_ONCE))

    async def _write_comparison(self, comparison: Comparison) -> None:
        for write_results in plan_writes(comparison, now=self.db.clock()):
            await self.db.write(write_results)

    async def _write_checks[T](
        self, apply: Callable[..., Awaitable[None]], checks: Sequence[T], *, may_change_patient: Callable[[T], bool]
    ) -> None:
        """Give each merge or undo its own transaction, because other writers wait for it. The other checks share the last one."""
        batches = [[check] for check in checks if may_change_patient(check)]
        batches.append([check for check in checks if not may_change_patient(check)])
        for batch in filter(None, batches):
            await self.db.write(
                partial(apply, checks=batch, audit_keys=self.db.programme.audit_keys, now=self.db.clock())
            )
