"""The results of `pmp prove`: how they are counted, and how they are printed."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from frontends.cli.operators.reconcile import print_reconciliation
from frontends.cli.output import print_line, print_wrapped
from handlers.program.dates import format_count
from handlers.reviews.index_check import IndexResult
from messages.errors import PmpError
from store.operations.audit import ChainHead, Verified
from store.operations.overview import Reconciliation
from workers.broker.queue_depths import Depth
from workers.settings import Settings

_INDEX = "patient index"
_INDEX_REMEDY = (
    "To repair the index, run `pmp rebuild treatments`, and then `pmp prove` again. "
    "The dispensation records themselves are not affected."
)


class TrailCheck(NamedTuple):
    """The verified audit trail. A head is the newest entry of one of its hash chains."""

    verified: Verified
    next_heads: Sequence[ChainHead]
    """What the next check must find."""
    accepted_heads: Sequence[ChainHead]
    """The missing heads that this run has accepted."""


@dataclass(frozen=True, slots=True, kw_only=True)
class DataChecks:
    """The checks whose result is stored, and raises an operator alert."""

    reconciliation: Reconciliation
    trail: TrailCheck
    index: IndexResult
    key_problems: Sequence[str]
    queues: Sequence[Depth]
    """The message counts of the queues. Empty if RabbitMQ could not be asked."""
    broker_error: PmpError | None

    @property
    def stuck_count(self) -> int:
        """Return the number of dead letters that RabbitMQ cannot move out of their queues."""
        return sum(queue.hidden or 0 for queue in self.queues)

    @property
    def problem_count(self) -> int:
        """Return the number of problems that these checks have found."""
        return (
            _count_violations(self.reconciliation)
            + self.stuck_count
            + len(self.trail.verified.breaks)
            + len(self.key_problems)
            + self.index.problem_count
        )

    @property
    def is_complete(self) -> bool:
        """Return whether all these checks could run."""
        return self.broker_error is None and self.index.is_complete


@dataclass(frozen=True, slots=True, kw_only=True)
class JournalChecks:
    """The checks of the journal. Each has its own alert, which ends with its remedy, so the stored result leaves them out."""

    gap: str | None
    """A description of the changes that the journal has lost, if any."""
    lost_commits: str | None
    """A description of the changes that the database has lost, if any."""
    error: PmpError | None
    """Why the journal could not be read. The descriptions then come from earlier checks."""


@dataclass(frozen=True, slots=True)
class CheckResults:
    """Everything that `pmp prove` found."""

    data: DataChecks
    journal: JournalChecks

    @property
    def problem_count(self) -> int:
        """Return the number of all problems."""
        return self.data.problem_count + bool(self.journal.gap) + bool(self.journal.lost_commits)

    @property
    def error(self) -> PmpError | None:
        """Return why the journal was not checked. It is skipped if the queues cannot be read."""
        return self.data.broker_error or self.journal.error

    @property
    def unchecked(self) -> list[str]:
        """Return the checks that apply to this site, but could not run."""
        is_skipped = {
            "queues": self.data.broker_error is not None,
            "journal": self.error is not None,
            _INDEX: not self.data.index.is_complete,
        }
        return [check for check in is_skipped if is_skipped[check]]


def _count_violations(reconciliation: Reconciliation) -> int:
    """Return the number of inconsistencies. Totals that disagree count as one if nothing more specific was found."""
    count = sum(violation.count for violation in reconciliation.offences)
    if count == 0 and not reconciliation.sums_agree:
        return 1
    return count


def build_json(results: CheckResults, settings: Settings) -> dict[str, object]:
    """Return the output of ``--json``."""
    data, journal = results.data, results.journal
    # A missing queue has no depth. Without the management API, no queue has a count of stuck dead letters.
    existing_queues = [queue for queue in data.queues if queue.depth is not None]
    is_stuck_count_known = bool(data.queues) and all(queue.hidden is not None for queue in existing_queues)
    return {
        "clean": not (results.problem_count or results.unchecked),
        "unchecked": results.unchecked,
        "faults": results.problem_count,
        "messages": data.reconciliation.taken,
        "offences": data.reconciliation.offences,
        "hidden": data.stuck_count if data.stuck_count or is_stuck_count_known else None,
        "audit_entries": data.trail.verified.rows,
        "audit_breaks": data.trail.verified.breaks,
        "accepted_heads": data.trail.accepted_heads,
        "patient_index": data.index,
        "key_faults": data.key_problems,
        "journal_gap": journal.gap,
        "lost_commits": journal.lost_commits,
        "lost_keys": settings.lost_keys,
    }


def print_results(results: CheckResults, settings: Settings) -> None:
    """Print the result of each check, and a conclusion."""
    data, journal = results.data, results.journal
    is_reconciled = data.reconciliation.is_clean and not data.stuck_count and not journal.lost_commits
    if journal.lost_commits:
        print_wrapped(f"FAILED: {journal.lost_commits}")
    print_reconciliation(data.reconciliation, data.queues, is_clean=is_reconciled)
    _print_trail(data.trail.verified)
    for head in data.trail.accepted_heads:
        print_wrapped(f"Accepted: audit trail, chain {head.chain}: entry {head.place} was removed or replaced.")
    _print_index(data.index)
    for problem in data.key_problems:
        print_wrapped(f"FAILED: {problem}")
    if journal.gap:
        print_wrapped(f"FAILED: {journal.gap}")
    if settings.lost_keys:
        print_wrapped(f"Not checked: data protected by {', '.join(settings.lost_keys)} (PMP_LOST_KEYS).")
    _print_conclusion(results)


def _print_conclusion(results: CheckResults) -> None:
    if results.problem_count:
        print_line(f"Integrity check FAILED: {format_count(results.problem_count, 'problem')} found.")
    elif results.unchecked == [_INDEX]:  # This is normal after an upgrade.
        print_line("Integrity check passed only in part: run it again when the patient index is complete.")
    elif results.unchecked:
        verb = "were" if len(results.unchecked) > 1 else "was"
        print_line(f"Integrity check INCOMPLETE: the {' and the '.join(results.unchecked)} {verb} not checked.")
    else:
        print_line("Integrity check passed: no problems found.")


def _print_trail(trail: Verified) -> None:
    for chain_break in trail.breaks:
        print_wrapped(f"FAILED: audit trail, chain {chain_break.chain}, entry {chain_break.place}: {chain_break.what}.")
    if not trail.breaks:
        print_line(f"OK: {format_count(trail.rows, 'entry', 'entries')} of the audit trail checked.")


def _print_index(index: IndexResult) -> None:
    if index.missing:
        fills = format_count(index.missing, "active fill")
        print_wrapped(f"FAILED: the index that patient searches read lacks {fills}, or has outdated values for them.")
    if index.outdated:
        fills = format_count(index.outdated, "fill")
        print_wrapped(f"FAILED: the index still lists {fills} under a patient after a void or a correction.")
    if index.is_cursor_ahead:
        print_wrapped(
            "FAILED: the index is marked as further along than the messages, so it would skip the next fills."
        )
    if index.problem_count:
        print_wrapped(_INDEX_REMEDY)
    elif index.is_complete:
        print_line("OK: patient searches find every active fill, and no voided one.")
    else:
        print_wrapped("Not checked: the part of the patient index that a rebuild or an upgrade is still working on.")
