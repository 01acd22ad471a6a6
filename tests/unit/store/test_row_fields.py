"""A column is read by the type of its field, however that type is written. This module's annotations are no texts."""

import datetime as dt
from dataclasses import dataclass
from typing import Optional

from store.contract import as_text
from store.fields import read

MOMENT = dt.datetime(2026, 6, 15, 12, tzinfo=dt.UTC)


@dataclass
class Fill:
    filled_on: dt.date
    sold_on: Optional[dt.date]  # noqa: UP045
    voided_at: "dt.datetime | None"
    is_late: bool


def test_columns_get_the_types_of_their_fields():
    row = {"filled_on": "2026-06-15", "sold_on": "2026-06-16", "voided_at": as_text(MOMENT), "is_late": 0}
    fill = read(Fill, row)
    assert fill == Fill(dt.date(2026, 6, 15), dt.date(2026, 6, 16), MOMENT, False)
    assert fill.is_late is False
