"""Track what the batches of one import of fills contained, from the workers' replies.

The reply to a duplicate has the same data as the first reply, so a resumed run collects the same information.
"""

from dataclasses import dataclass, field
from datetime import datetime

from messages import fill_columns
from messages.import_ import FillPeriod, FillsContained, ImportComparison, ImportFills, joined_periods


@dataclass(slots=True)
class SentFills:
    """The extract times of a run's batches, and the pharmacies and dates in its spreadsheets.

    ASAP files add no pharmacies or dates, because they contain changes and are not a complete snapshot.
    """

    periods: tuple[FillPeriod, ...] = ()
    _dispensers: set[str] = field(default_factory=set)
    _earliest_at: datetime | None = None
    latest_at: datetime | None = None

    def add(self, batch: ImportFills, contained: FillsContained) -> None:
        """Note a batch that was handled."""
        self._earliest_at = min(self._earliest_at or contained.extracted_at, contained.extracted_at)
        self.latest_at = max(self.latest_at or contained.extracted_at, contained.extracted_at)
        # Rows that we converted from a spreadsheet have our own delimiters.
        is_spreadsheet = (batch.separator, batch.terminator) == (fill_columns.SEPARATOR, fill_columns.TERMINATOR)
        if is_spreadsheet:
            all_periods = (*self.periods, *contained.periods)
            self.periods = joined_periods((period.first_on, period.last_on) for period in all_periods)
            self._dispensers.update(contained.dispensers)

    def all_have_extract_time(self, extracted_at: datetime) -> bool:
        """Tell whether every fill was stored with this time."""
        return {self._earliest_at, self.latest_at} <= {extracted_at, None}

    def comparison(self, *, before_seq: int) -> ImportComparison:
        """Return the message that asks which fills the database already had for the same pharmacies and dates."""
        assert self._earliest_at is not None
        return ImportComparison(
            extracted_at=self._earliest_at,  # Only the earliest time excludes all the rows of this run.
            periods=self.periods,
            dispensers=tuple(sorted(self._dispensers)),
            before_seq=before_seq,
        )
