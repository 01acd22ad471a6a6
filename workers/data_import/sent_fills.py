"""Track what the batches of one import of fills contained, from the workers' replies.

If a batch has no extract time, the workers identify its extract by the sequence numbers (``seq``) of the earlier
batches. The reply to a duplicate has the same data as the first reply, so a resumed run collects the same information.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime
from itertools import pairwise
from operator import attrgetter

from messages import fill_columns
from messages.import_ import (
    BATCH_RANGES_MAX,
    BatchRange,
    FillPeriod,
    FillsContained,
    ImportComparison,
    ImportFills,
    joined_periods,
)


@dataclass(slots=True)
class _UntimedBatches:
    """The spreadsheet batches that had no extract time."""

    seqs: list[int] = field(default_factory=list)
    """The exact numbers, for the comparison at the end."""
    ranges: list[BatchRange] = field(default_factory=list)
    """The compact form that each further batch carries. A range can include other messages."""

    def add(self, seq: int) -> None:
        """Add a batch. If there are then too many ranges, join the two that have the fewest other messages between them."""
        self.seqs.append(seq)
        self.ranges.append(BatchRange(first_seq=seq, last_seq=seq))
        self.ranges.sort(key=attrgetter("first_seq"))
        if len(self.ranges) <= BATCH_RANGES_MAX:
            return
        gaps = [later.first_seq - earlier.last_seq for earlier, later in pairwise(self.ranges)]
        index = gaps.index(min(gaps))
        earlier, later = self.ranges[index : index + 2]
        last_seq = max(earlier.last_seq, later.last_seq)
        self.ranges[index : index + 2] = [BatchRange(first_seq=earlier.first_seq, last_seq=last_seq)]


@dataclass(slots=True)
class SentFills:
    """The extract times of a run's batches, and the pharmacies and dates in its spreadsheets.

    ASAP files add no pharmacies or dates, because they contain changes and are not a complete snapshot.
    """

    periods: tuple[FillPeriod, ...] = ()
    _dispensers: set[str] = field(default_factory=set)
    _earliest_at: datetime | None = None
    _latest_at: datetime | None = None
    _untimed: _UntimedBatches = field(default_factory=_UntimedBatches)

    def link_to_extract(self, batch: ImportFills) -> ImportFills:
        """Return a batch that names the earlier batches of its extract, unless its time or its own list identifies them.

        A resumed run receives the same message numbers as the first run, so it builds the same batches.
        """
        if batch.extracted_at is not None or batch.earlier_batches or not self._untimed.ranges:
            return batch
        return batch.model_copy(update={"earlier_batches": tuple(self._untimed.ranges)})

    def add(self, batch: ImportFills, contained: FillsContained, seq: int) -> None:
        """Note a batch that was handled as the message ``seq``."""
        self._earliest_at = min(self._earliest_at or contained.extracted_at, contained.extracted_at)
        self._latest_at = max(self._latest_at or contained.extracted_at, contained.extracted_at)
        # Rows that we converted from a spreadsheet have our own delimiters.
        is_spreadsheet = (batch.separator, batch.terminator) == (fill_columns.SEPARATOR, fill_columns.TERMINATOR)
        if is_spreadsheet:
            all_periods = (*self.periods, *contained.periods)
            self.periods = joined_periods((period.first_on, period.last_on) for period in all_periods)
            self._dispensers.update(contained.dispensers)
            if batch.extracted_at is None:
                self._untimed.add(seq)

    def all_have_extract_time(self, extracted_at: datetime) -> bool:
        """Tell whether every fill was stored with this time."""
        return {self._earliest_at, self._latest_at} <= {extracted_at, None}

    def comparison(self, *, before_seq: int) -> ImportComparison:
        """Return the message that asks which fills the database already had for the same pharmacies and dates."""
        return ImportComparison(
            extracted_at=self._find_extract_time(),
            periods=self.periods,
            dispensers=tuple(sorted(self._dispensers)),
            batch_seqs=tuple(self._untimed.seqs),
            before_seq=before_seq,
        )

    def _find_extract_time(self) -> datetime:
        """Return the time before which a stored fill counts as part of an older extract."""
        assert self._earliest_at is not None and self._latest_at is not None
        # Untimed batches are recognized by their numbers, and the time that was assigned to the last one counts.
        # Otherwise only the earliest time excludes all the rows of this run.
        return self._latest_at if self._untimed.seqs else self._earliest_at
