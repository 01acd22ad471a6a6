"""Options that several commands read in the same way."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import date

from cyclopts import Parameter, Token

from messages.values.typed import read_date
from workers.cli.app import WrongUse


def day_of(text: str, *, option: str) -> date:
    """Return the day that an option names.

    Raises:
        WrongUse: it is no day. The text shows how to write one.
    """
    try:
        return read_date(text)
    except ValueError:
        raise WrongUse(f"Write {option} as 1980-01-31 or 1/31/1980.") from None


def _day(_: object, tokens: Sequence[Token]) -> date:
    return day_of(tokens[0].value, option=tokens[0].keyword or "the date")


DAY = Parameter(converter=_day)
"""Makes an option take 1980-01-31 and 1/31/1980: ``Annotated[date, DAY]``."""
