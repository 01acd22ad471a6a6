"""Calendar quarters, with names such as ``2026-Q3``, and other ranges of days."""

import re
from dataclasses import dataclass
from datetime import date, timedelta
from functools import cached_property
from typing import Final, override

from messages.errors import Invalid

_NAME: Final = re.compile(r"(?P<year>(?:19|20|21)[0-9]{2})-[Qq](?P<number>[1-4])")


@dataclass(frozen=True, order=True)
class Quarter:
    """Three months of a year. Its text, such as ``2026-Q3``, sorts in the same order."""

    year: int
    number: int

    @classmethod
    def parse(cls, text: str) -> Quarter:
        """Read a name such as ``2026-Q3``.

        Raises:
            Invalid: The text is not the name of a quarter.
        """
        match = _NAME.fullmatch(text)
        if match is None:
            raise Invalid("The quarter must be a year followed by Q1, Q2, Q3 or Q4, such as 2026-Q3.")
        return cls(int(match["year"]), int(match["number"]))

    @classmethod
    def of(cls, day: date) -> Quarter:
        """Return the quarter that contains this day."""
        return cls(day.year, (day.month + 2) // 3)

    @override
    def __str__(self) -> str:
        return f"{self.year}-Q{self.number}"

    @cached_property
    def first_on(self) -> date:
        """The first day."""
        return date(self.year, self.number * 3 - 2, 1)

    @cached_property
    def last_on(self) -> date:
        """The last day."""
        next_quarter = Quarter(self.year + 1, 1) if self.number == 4 else Quarter(self.year, self.number + 1)
        return next_quarter.first_on - timedelta(days=1)

    @cached_property
    def previous(self) -> Quarter:
        """The quarter before."""
        return Quarter.of(self.first_on - timedelta(days=1))

    @cached_property
    def days(self) -> int:
        """The number of its days."""
        return (self.last_on - self.first_on).days + 1


@dataclass(frozen=True)
class DateRange:
    """Any period, including its first and its last day. The fills of a study are read as if it were a quarter."""

    first_on: date
    last_on: date

    @cached_property
    def days(self) -> int:
        """The number of its days."""
        return (self.last_on - self.first_on).days + 1
