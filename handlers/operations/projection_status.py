"""Say what the projection must still do, in the same words for `pmp status` and the console."""

from dataclasses import dataclass, replace

from handlers.program.dates import format_count
from handlers.program.policy import Policy
from store.contract import Transaction
from store.reviews import catch_up, projection_progress, treatments
from store.reviews.remaining_work import RemainingWork, count_remaining_work


@dataclass(frozen=True, slots=True)
class ProjectionStatus:
    """The projection's remaining work."""

    new_work: RemainingWork
    history: catch_up.Remaining
    rebuild_percent: int | None
    """It is None unless the projection is being rebuilt."""
    limit: int
    """The number at which each count has stopped, except that of the messages to recompute."""

    def describe(self) -> list[str]:
        """Return a sentence for each kind of remaining work, or one that says that there is none."""
        sentences = []
        if self.rebuild_percent is not None:
            sentences.append(
                f"Patient data is being rebuilt: {self.rebuild_percent}% of the records have been processed."
            )
        if stages := _list_new_work(self.new_work, self.limit):
            sentences.append(f"Remaining work on new records and reviews: {'; '.join(stages)}.")
        if stages := _list_catch_up(self.history, self.limit):
            sentences.append(f"Catching up on the history, after today's work: {'; '.join(stages)}.")
        return sentences or ["All stored records and reviews have been processed."]


async def read_projection_status(tx: Transaction, policy: Policy, *, limit: int) -> ProjectionStatus:
    """Return the projection's remaining work. Each count stops at ``limit``, except that of the messages to recompute."""
    progress = await projection_progress.progress(tx)
    history = await catch_up.count_remaining(tx, limit=limit)
    if not progress.numbers and await treatments.load_record_months(tx):  # A recount is requested, but has not begun.
        history = replace(history, is_listing_patients=True)
    return ProjectionStatus(
        new_work=await count_remaining_work(tx, merges_automatically=policy.merge_same_patients, limit=limit),
        history=history,
        rebuild_percent=progress.rebuild_percent,
        limit=limit,
    )


def _list_new_work(work: RemainingWork, limit: int) -> list[str]:
    stages = (
        (work.messages_to_index, "message", "to index by patient"),
        (work.patients_to_compute, "patient", "to compute"),
        (work.names_to_compare, "name", "to compare"),
        (work.messages_to_search, "message", "to search for duplicate patients"),
        (work.matches_to_check, "patient pair", "to check for a merge"),
    )
    return [f"{_format_limited(count, noun, limit)} {task}" for count, noun, task in stages if count]


def _list_catch_up(remaining: catch_up.Remaining, limit: int) -> list[str]:
    stages = []
    if remaining.is_listing_patients:
        stages.append(f"the patients to recompute are being listed ({remaining.patients:,} so far)")
    elif remaining.patients:
        stages.append(f"{_format_limited(remaining.patients, 'patient', limit)} to recompute")
    if remaining.messages:
        stages.append(f"{format_count(remaining.messages, 'message')} to search for duplicate patients again")
    return stages


def _format_limited(count: int, noun: str, limit: int) -> str:
    return f"at least {format_count(count, noun)}" if count >= limit else format_count(count, noun)
