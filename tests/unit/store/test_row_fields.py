"""A column is read by the type of its field, however that type is written. This module's annotations are no texts."""

import datetime as dt
from dataclasses import dataclass
from typing import Optional

from store.contract import format_db_timestamp
from store.fields import build_from_row

MOMENT = dt.datetime(2026, 6, 15, 12, tzinfo=dt.UTC)


@dataclass
class Fill:
    filled_on: dt.date
    sold_on: Optional[dt.date]  # noqa: UP045
    voided_at: dt.datetime | None
    is_late: bool


def test_columns_get_the_types_of_their_fields():
    row = {"filled_on": "2026-06-15", "sold_on": "2026-06-16", "voided_at": format_db_timestamp(MOMENT), "is_late": 0}
    fill = build_from_row(Fill, row)
    assert fill == Fill(dt.date(2026, 6, 15), dt.date(2026, 6, 16), MOMENT, False)
    assert fill.is_late is False


@dataclass
class Credential:
    kind: str
    number: str


def test_read_can_set_a_field_that_is_named_kind():
    assert build_from_row(Credential, {"number": "1"}, kind="csp") == Credential("csp", "1")
