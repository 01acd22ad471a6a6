"""Finish an import of fills: count what its extract lacks, and withdraw those fills if the extract is complete (rule 130).

The workers sort the imported fills by the last extract that contained them: an ``older`` one, the ``same`` one as this
import, or a ``newer`` one. The ``older`` fills are those that this extract lacks. Withdrawing a fill removes it from
patient reports.
"""

import hashlib
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import date, datetime

from frontends.command_support.errors import WrongUse
from frontends.command_support.terminal import print_stderr
from frontends.data_import.missing_fills import MISSING_PERCENT_MAX, MissingFills, exceeds_threshold
from frontends.data_import.sending import BatchSender, send_import_message
from messages.import_ import (
    WITHDRAWALS_MAX,
    ComparedFills,
    FillPeriod,
    FinishedFills,
    ImportComparison,
    ImportFillsFinished,
    ImportWithdrawal,
    WithdrawnFills,
)


@dataclass(slots=True)
class SnapshotResult:
    """What a run found out about earlier imports."""

    lacking: int | None = None
    """The fills of older extracts that this one lacks. None if they were not counted."""
    withdrawn: int = 0
    is_stopped: bool = False
    """Whether a withdrawal was asked for and not made."""
    notes: list[str] = field(default_factory=list)
    """The sentences that were printed for the operator."""


@dataclass(slots=True)
class Snapshot:
    """What an operator says about the files of one run.

    Args:
        extracted_at: when they were made.
        period: the days for which the extract is complete.
        confirmed: how many fills the operator expects to be withdrawn.
    """

    extracted_at: datetime | None
    period: FillPeriod | None
    confirmed: int | None
    result: SnapshotResult = field(default_factory=SnapshotResult)

    def __post_init__(self) -> None:
        if self.period is not None and self.extracted_at is None:
            raise WrongUse("--complete-for requires --extracted-at, because only fills from older extracts are voided.")
        if self.confirmed is not None and self.period is None:
            raise WrongUse("--confirm-withdrawal requires --complete-for.")

    async def settle(
        self,
        sender: BatchSender | None,
        *,
        read: int,
        stored: int,
        refused: int,
        first_number: str,
        is_correction: bool = False,
    ) -> None:
        """Compare a finished run with earlier imports, and withdraw the missing fills if the operator requested it.

        ``read``, ``stored`` and ``refused`` are the run's row counts. A dry run has no sender. ``is_correction`` means
        that all files have rows that an earlier import refused, which say nothing about what an extract lacks.
        ``first_number`` is the prescription number in the first row.
        """
        if sender is None:
            if self.period is not None:
                self._report(
                    "A dry run does not void any fills. The actual import will show how many "
                    "fills are missing from the extract."
                )
            return
        if sender.fills.periods and not is_correction:
            # ``sender.fills`` tracks the pharmacies and dates that were sent. ``before_seq`` leaves out what this run stored.
            counts, _ = await _compare(sender, sender.fills.comparison(before_seq=sender.started_seq))
            # Earlier runs with the same extract time explain at most the rows that this run did not store.
            self._report_other_runs(counts, surplus=counts.same - (read - stored))
            if self.period is None:
                self._report_missing_fills(counts.older, sender.fills.periods, refused)
        extracted_at = self.extracted_at or sender.fills.latest_at
        if extracted_at is None:
            return
        corrected_count = read if is_correction else 0
        # A corrected copy of a file has the same first prescription and as many rows, so its counts replace the file's.
        run = hashlib.sha256(f"{is_correction} {read} {first_number}".encode()).hexdigest()[:32]
        finished = ImportFillsFinished(extracted_at=extracted_at, run=run, rejected=refused, corrected=corrected_count)
        answer = await send_import_message(sender.publisher, finished, sender.timeout_seconds)
        if self.period is not None:
            uncorrected = FinishedFills.model_validate(answer.result).uncorrected
            await self._withdraw_missing_if_safe(sender, self.period, finished, uncorrected)

    def _report_other_runs(self, counts: ComparedFills, surplus: int) -> None:
        if surplus > 0:
            self._report(
                "Fills for these pharmacies and dates that another run imported with the same extract time: "
                f"{surplus:,}. They are treated as part of this extract. If that run used an incorrect mapping, "
                "repeat this import with a later --extracted-at and with --complete-for."
            )
        if counts.withdrawn_later:
            self._report(
                "Fills for these pharmacies and dates that were voided by a later extract: "
                f"{counts.withdrawn_later:,}. To restore the fills in your files, import them with an "
                "--extracted-at that is later than that extract's."
            )

    def _report_missing_fills(self, missing_count: int, periods: Sequence[FillPeriod], refused_count: int) -> None:
        self.result.lacking = missing_count
        if missing_count:
            days = FillPeriod(first_on=periods[0].first_on, last_on=periods[-1].last_on)
            self._report(
                "warning: Fills from older extracts that are missing from these files, for the same pharmacies "
                f"and dates: {missing_count:,}. They remain in patient reports, so a fill that has since been "
                "corrected may appear twice. "
                f"{'Some may be among the rejected rows, so import those first. ' if refused_count else ''}After "
                "importing all files of this extract with the same --extracted-at, repeat the command with "
                "--complete-for and the dates that the extract covers for all pharmacies. These files cover "
                f"{days}."
            )

    async def _withdraw_missing_if_safe(
        self, sender: BatchSender, period: FillPeriod, run: ImportFillsFinished, uncorrected: int
    ) -> None:
        """Report the period's missing fills, and withdraw them unless something suggests that the extract is incomplete.

        ``uncorrected`` is the number of rejected rows that all runs of the extract have left.
        """
        extracted_at = run.extracted_at
        if not sender.fills.all_have_extract_time(extracted_at):
            self._refuse_withdrawal(
                "Some rows were saved with a time that differs from --extracted-at. Compare that option with "
                "the extracted_at column and with the workers' clock."
            )
            return
        # This message asks the workers to count the fills of the period, in total and for each pharmacy and month.
        comparison = ImportComparison(extracted_at=extracted_at, periods=(period,), by_pharmacy=True)
        counts, missing_fills = await _compare(sender, comparison)
        self._report_comparison(period, counts, missing_fills)
        if reason := self._find_reason_not_to_withdraw(counts, missing_fills, run, uncorrected):
            self._refuse_withdrawal(reason)
        elif counts.older:
            await self._withdraw(sender, period, extracted_at, missing_count=counts.older)

    def _report_comparison(self, period: FillPeriod, counts: ComparedFills, missing_fills: MissingFills) -> None:
        missing_count = counts.older
        total = _count_all(counts)
        self.result.lacking = missing_count
        self._report(f"Imported fills for {period} that are missing from this extract: {missing_count:,} of {total:,}.")
        for line in (*missing_fills.describe_locations(), *missing_fills.describe_gaps()):
            self._report(line)
        if counts.newer:
            self._report(
                f"Fills for these dates that came from a later extract and will not be changed: {counts.newer:,}. "
                "If that import was incorrect, specify a later --extracted-at than it used."
            )

    def _find_reason_not_to_withdraw(
        self, counts: ComparedFills, missing_fills: MissingFills, run: ImportFillsFinished, uncorrected: int
    ) -> str | None:
        missing_count = counts.older
        if run.rejected:
            return "Some rows were rejected. Correct them, and then import them with the same options."
        # If no other rows have this extract time, the rest of the extract must have been imported with another.
        are_corrections_alone = run.corrected > 0 and counts.same <= run.corrected
        if are_corrections_alone and missing_count > run.corrected:
            return (
                "Corrected rows alone are not a complete extract. Specify the --extracted-at "
                "of the extract that they came from."
            )
        doubt = _find_doubt(counts, missing_fills, uncorrected)
        if doubt is None or self.confirmed == missing_count:
            return None
        return f"{doubt} To void these fills, repeat the command with --confirm-withdrawal {missing_count}."

    async def _withdraw(
        self, sender: BatchSender, period: FillPeriod, extracted_at: datetime, missing_count: int
    ) -> None:
        """Withdraw no more fills than were shown, even if another import adds some meanwhile."""
        after_seq: int | None = 0
        try:
            while after_seq is not None and self.result.withdrawn < missing_count:
                limit = min(WITHDRAWALS_MAX, missing_count - self.result.withdrawn)
                message = ImportWithdrawal(extracted_at=extracted_at, period=period, after_seq=after_seq, limit=limit)
                answer = await send_import_message(sender.publisher, message, sender.timeout_seconds)
                step = WithdrawnFills.model_validate(answer.result)
                self.result.withdrawn += step.withdrawn
                after_seq = step.next_seq
        finally:
            self._report(f"Voided: {self.result.withdrawn:,} of {missing_count:,}.")

    def _refuse_withdrawal(self, reason: str) -> None:
        self.result.is_stopped = True
        self._report(f"Nothing was voided. {reason}")

    def _report(self, text: str) -> None:
        self.result.notes.append(text)
        print_stderr(text)


def _count_all(counts: ComparedFills) -> int:
    return counts.older + counts.same + counts.newer


def _find_doubt(counts: ComparedFills, missing_fills: MissingFills, uncorrected: int) -> str | None:
    """Return what suggests that the missing fills are real, and what to check, or None."""
    if uncorrected and counts.older:
        return (
            f"Rows of this extract that another run rejected, and that were not imported since: {uncorrected:,}. "
            "Correct them, and then import them with the same options."
        )
    advice = "Check the period, and make sure that no file is missing or truncated."
    if exceeds_threshold(counts.older, _count_all(counts)):
        return f"More than {MISSING_PERCENT_MAX}% of the period's fills are missing. {advice}"
    if missing_fills.describe_gaps():
        return f"The gaps listed above suggest that the extract is incomplete. {advice}"
    return None


def parse_period(text: str | None) -> FillPeriod | None:
    """Read the value of ``--complete-for``.

    Raises:
        WrongUse: it is no period.
    """
    if text is None:
        return None
    first, _, last = text.partition("..")
    try:
        return FillPeriod(first_on=date.fromisoformat(first), last_on=date.fromisoformat(last))
    except ValueError:
        raise WrongUse("--complete-for must be the first and last fill date, such as 2021-01-01..2026-01-31.") from None


async def _compare(sender: BatchSender, comparison: ImportComparison) -> tuple[ComparedFills, MissingFills]:
    """Add up the counts of all pages, in total and, if requested, by pharmacy and month."""
    counts = Counter[str]()
    missing_fills = MissingFills()
    while True:
        answer = await send_import_message(sender.publisher, comparison, sender.timeout_seconds)
        page = ComparedFills.model_validate(answer.result)
        counts.update(page.model_dump(exclude={"next_seq", "pharmacy_months"}))
        missing_fills.add(page.pharmacy_months)
        if page.next_seq is None:
            return ComparedFills.model_validate({**counts, "next_seq": None}), missing_fills
        comparison = comparison.model_copy(update={"after_seq": page.next_seq})
