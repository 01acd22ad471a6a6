"""End an import of fills: count what its extract lacks, and withdraw that if the extract is complete (rule 130)."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import date, datetime
from pathlib import Path
from typing import Final

from messages.import_ import (
    WITHDRAWALS_MAX,
    ComparedFills,
    FillPeriod,
    ImportComparison,
    ImportWithdrawal,
    WithdrawnFills,
)
from workers.command_support.errors import WrongUse
from workers.command_support.files import reading
from workers.command_support.terminal import hint
from workers.data_import.batches import OWN_COLUMNS
from workers.data_import.missing_fills import MISSING_PERCENT_MAX, MissingFills, exceeds_threshold
from workers.data_import.sending import BatchSender, ask

_HEADER_BYTES: Final = 200


@dataclass(slots=True)
class SnapshotResult:
    """What a run found out about earlier imports."""

    lacking: int | None = None
    """The fills of older extracts that this one lacks. None if they were not counted."""
    withdrawn: int = 0
    is_stopped: bool = False
    """Whether a withdrawal was asked for and not made."""
    notes: list[str] = field(default_factory=list)


@dataclass(slots=True)
class Snapshot:
    """What an operator says about the files of one run.

    Args:
        files: the files.
        extracted_at: when they were made.
        period: the days for which the extract is complete.
        confirmed: how many fills the operator expects to be withdrawn.
    """

    files: Sequence[Path]
    extracted_at: datetime | None
    period: FillPeriod | None
    confirmed: int | None
    result: SnapshotResult = field(default_factory=SnapshotResult)

    def __post_init__(self) -> None:
        if self.period is not None and self.extracted_at is None:
            raise WrongUse("--complete-for needs --extracted-at, because only fills of older extracts are withdrawn.")
        if self.confirmed is not None and self.period is None:
            raise WrongUse("--confirm-withdrawal needs --complete-for.")

    async def settle(self, sender: BatchSender | None, *, read: int, stored: int, refused: int) -> None:
        """Compare a finished run with earlier imports, and withdraw what may be withdrawn. A dry run has no sender."""
        if sender is None:
            if self.period is not None:
                self._note("A dry run withdraws nothing. The import shows how many fills the extract lacks.")
            return
        is_correction = all(map(_has_corrected_rows, self.files))
        if sender.fills.periods and not is_correction:
            found, _ = await _compare(sender, sender.fills.comparison(before_seq=sender.started_seq))
            self._note_other_runs(found, surplus=found.same + stored - read)
            if self.period is None:
                self._note_lacking(found.older, sender.fills.periods, refused)
        if self.period is not None and self.extracted_at is not None:
            await self._complete(
                sender, self.period, self.extracted_at, refused, corrected=read if is_correction else 0
            )

    def _note_other_runs(self, found: ComparedFills, surplus: int) -> None:
        if surplus > 0:
            self._note(
                f"Fills of these pharmacies and days that another run brought with the same time: {surplus:,}. They count "
                "as part of this extract. If that run had a wrong mapping, repeat this one with a later --extracted-at "
                "and with --complete-for."
            )
        if found.withdrawn_later:
            self._note(
                f"Fills of these pharmacies and days that a later extract withdrew: {found.withdrawn_later:,}. "
                "To restore those in your files, import them with a later --extracted-at than that extract's."
            )

    def _note_lacking(self, lacking: int, periods: Sequence[FillPeriod], refused: int) -> None:
        self.result.lacking = lacking
        if lacking:
            days = FillPeriod(first_on=periods[0].first_on, last_on=periods[-1].last_on)
            self._note(
                f"warning: Fills of older extracts that these files lack, for the same pharmacies and days: {lacking:,}. "
                "They stay in the histories, so a fill that was corrected since may be there twice. "
                f"{'Some may be the refused rows: import those first. ' if refused else ''}"
                "Once all files of this extract are imported with one --extracted-at, repeat the command with "
                f"--complete-for and the days that the extract covers for all pharmacies. These files have {days}."
            )

    async def _complete(
        self, sender: BatchSender, period: FillPeriod, extracted_at: datetime, refused: int, *, corrected: int
    ) -> None:
        if not sender.fills.is_all_of(extracted_at):
            self._stop(
                "Some rows were stored with another time than --extracted-at. Compare it with the column extracted_at, "
                "and with the workers' clock."
            )
            return
        comparison = ImportComparison(extracted_at=extracted_at, periods=(period,), by_pharmacy=True)
        found, missing_fills = await _compare(sender, comparison)
        lacking = found.older
        total = found.older + found.same + found.newer
        gaps = missing_fills.describe_gaps()
        self.result.lacking = lacking
        self._note(f"Imported fills of {period} that this extract lacks: {lacking:,} of {total:,}.")
        for line in (*missing_fills.describe_locations(), *gaps):
            self._note(line)
        if found.newer:
            self._note(
                f"Fills of these days that came with a later extract, and stay as they are: {found.newer:,}. "
                "If that import was wrong, give a later --extracted-at than it had. Without one, it had the time of its run."
            )
        if refused:
            self._stop("Rows were refused. Import them with the same options when they are corrected.")
        elif corrected and found.same <= corrected < lacking:
            self._stop(
                "Corrected rows alone are no extract. Give the --extracted-at of the extract that they are from."
            )
        elif self.confirmed != lacking and exceeds_threshold(lacking, total):
            self._request_confirmation(f"More than {MISSING_PERCENT_MAX}% of the period's fills are missing.", lacking)
        elif self.confirmed != lacking and gaps:
            self._request_confirmation("The gaps listed above suggest that the extract is incomplete.", lacking)
        elif lacking:
            await self._withdraw(sender, period, extracted_at, lacking)

    async def _withdraw(self, sender: BatchSender, period: FillPeriod, extracted_at: datetime, lacking: int) -> None:
        """Withdraw no more fills than were shown, even if another import adds some meanwhile."""
        after_seq: int | None = 0
        try:
            while after_seq is not None and self.result.withdrawn < lacking:
                limit = min(WITHDRAWALS_MAX, lacking - self.result.withdrawn)
                message = ImportWithdrawal(extracted_at=extracted_at, period=period, after_seq=after_seq, limit=limit)
                answer = await ask(sender.publisher, message, sender.timeout_seconds)
                step = WithdrawnFills.model_validate(answer.result)
                self.result.withdrawn += step.withdrawn
                after_seq = step.next_seq
        finally:
            self._note(f"Withdrawn: {self.result.withdrawn:,} of {lacking:,}.")

    def _request_confirmation(self, reason: str, lacking: int) -> None:
        self._stop(
            f"{reason} Check the period, and that no file is missing or cut off. "
            f"If these fills should be withdrawn, repeat the command with --confirm-withdrawal {lacking}."
        )

    def _stop(self, reason: str) -> None:
        self.result.is_stopped = True
        self._note(f"Nothing was withdrawn. {reason}")

    def _note(self, text: str) -> None:
        self.result.notes.append(text)
        hint(text)


def period_of(text: str | None) -> FillPeriod | None:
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
        raise WrongUse(
            "--complete-for must be the first and the last date filled, like 2021-01-01..2026-01-31."
        ) from None


async def _compare(sender: BatchSender, asked: ImportComparison) -> tuple[ComparedFills, MissingFills]:
    """Add up the counts of all pages, in total and, if requested, by pharmacy and month."""
    counts = Counter[str]()
    missing_fills = MissingFills()
    while True:
        page = ComparedFills.model_validate((await ask(sender.publisher, asked, sender.timeout_seconds)).result)
        counts.update(page.model_dump(exclude={"next_seq", "pharmacy_months"}))
        missing_fills.add(page.pharmacy_months)
        if page.next_seq is None:
            return ComparedFills.model_validate({**counts, "next_seq": None}), missing_fills
        asked = asked.model_copy(update={"after_seq": page.next_seq})


def _has_corrected_rows(file: Path) -> bool:
    """Tell whether an import wrote the file for its refused rows. Those say nothing about what an extract lacks."""
    with reading(file) as stream:
        return OWN_COLUMNS[-1].encode() in stream.read(_HEADER_BYTES).replace(b"\0", b"")
