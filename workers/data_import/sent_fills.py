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
class SentFills:
    """The extract times of a run's batches, and the pharmacies and dates in its spreadsheets.

    ASAP files add no pharmacies or dates, because they contain changes and are not a complete snapshot.
    """

    periods: tuple[FillPeriod, ...] = ()
    _dispensers: set[str] = field(default_factory=set)
    _times: set[datetime] = field(default_factory=set)
    """The earliest and the latest extract time."""
    _untimed_seqs: list[int] = field(default_factory=list)
    """The sequence numbers of the spreadsheet batches that had no extract time."""
    _untimed_ranges: list[BatchRange] = field(default_factory=list)
    """The same batches in the compact form that each further batch carries."""

    def link_to_extract(self, batch: ImportFills) -> ImportFills:
        """Return a batch that names the earlier batches of its extract, unless its time or its own list identifies them.

        A resumed run receives the same message numbers as the first run, so it builds the same batches.
        """
        if batch.extracted_at is not None or batch.earlier_batches or not self._untimed_ranges:
            return batch
        return batch.model_copy(update={"earlier_batches": tuple(self._untimed_ranges)})

    def add(self, batch: ImportFills, contained: FillsContained, seq: int) -> None:
        """Note a batch that was handled as the message ``seq``."""
        times = {*self._times, contained.extracted_at}
        self._times = {min(times), max(times)}
        # Rows that we converted from a spreadsheet have our own delimiters.
        is_spreadsheet = (batch.separator, batch.terminator) == (fill_columns.SEPARATOR, fill_columns.TERMINATOR)
        if is_spreadsheet:
            all_periods = (*self.periods, *contained.periods)
            self.periods = joined_periods((period.first_on, period.last_on) for period in all_periods)
            self._dispensers.update(contained.dispensers)
            if batch.extracted_at is None:
                self._untimed_seqs.append(seq)
                _add_to_ranges(self._untimed_ranges, seq)

    def all_have_extract_time(self, extracted_at: datetime) -> bool:
        """Tell whether every fill was stored with this time."""
        return self._times <= {extracted_at}

    def comparison(self, *, before_seq: int) -> ImportComparison:
        """Return the message that asks which fills the database already had for the same pharmacies and dates."""
        return ImportComparison(
            # Batches without an extract time are identified by ``batch_seqs`` and the time that was assigned to the last one.
            extracted_at=max(self._times) if self._untimed_seqs else min(self._times),
            periods=self.periods,
            dispensers=tuple(sorted(self._dispensers)),
            batch_seqs=tuple(self._untimed_seqs),
            before_seq=before_seq,
        )


def _add_to_ranges(ranges: list[BatchRange], seq: int) -> None:
    """Add a batch. If there are then too many ranges, join the two that have the fewest other messages between them."""
    ranges.append(BatchRange(first_seq=seq, last_seq=seq))
    ranges.sort(key=attrgetter("first_seq"))
    if len(ranges) <= BATCH_RANGES_MAX:
        return
    gaps = [later.first_seq - earlier.last_seq for earlier, later in pairwise(ranges)]
    index = gaps.index(min(gaps))
    earlier, later = ranges[index : index + 2]
    last_seq = max(earlier.last_seq, later.last_seq)
    ranges[index : index + 2] = [BatchRange(first_seq=earlier.first_seq, last_seq=last_seq)]
