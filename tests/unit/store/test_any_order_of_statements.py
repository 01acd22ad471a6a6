"""Records take effect in the order of their transactions, in whatever order they arrive (rule 49)."""

import asyncio
import sqlite3
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import closing
from datetime import UTC, datetime, timedelta
from itertools import groupby
from typing import NamedTuple

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from store.contract import Transaction, format_db_timestamp
from store.dispensing import dispensations
from store.dispensing.dispensations import Content, Counts
from store.engines.sqlite import SqliteTransaction
from store.statements import migrations, split_script

pytestmark = pytest.mark.long

NOW = datetime(2026, 6, 15, 15, 0, tzinfo=UTC)


@pytest.fixture(scope="module")
def tables() -> Iterator[sqlite3.Connection]:
    """Return empty tables in memory."""
    with closing(sqlite3.connect(":memory:", isolation_level=None)) as connection:
        connection.row_factory = sqlite3.Row
        for _, script in migrations("sqlite"):
            for part in split_script(script):
                connection.execute(part)
        yield connection


class Statement(NamedTuple):
    """One statement about a record. Minute is the time of its transaction."""

    record: str
    status: str
    minute: int
    days: int


# A record that is sent again as new is the same (rule 48). Only a revision can change it (rule 49).
SAID = st.builds(
    Statement, st.sampled_from(["RX1", "RX2"]), st.sampled_from(["new", "new", "void"]), st.integers(0, 6), st.just(1)
) | st.builds(Statement, st.sampled_from(["RX1", "RX2"]), st.just("revise"), st.integers(0, 6), st.integers(1, 3))


def content(said: Statement) -> Content:
    """Return the record as the store keeps it."""
    return Content(
        "AB1234563", said.record, "2026-06-11", 0, "30", 0, "active", "2026-06-15", "2026-06-10", said.days, "00093005801",
        "AB1234563", "", "EXAMPLE", "ROBIN", "1980-01-01", "F", "06103", "01", "04", f"DSP~{said.days}", "",
        reported_at=format_db_timestamp(NOW + timedelta(minutes=said.minute)),
    )  # fmt: skip


async def store_statement(tx: Transaction, said: Statement, seq: int) -> Counts:
    """Store a statement as its own message."""
    counts = Counts()
    match said.status:
        case "new":
            await dispensations.store_new_records(tx, [content(said)], now=NOW, seq=seq, counts=counts)
        case "revise":
            await dispensations.revise(tx, content(said), now=NOW, seq=seq, counts=counts)
        case _:
            await dispensations.void(tx, content(said), now=NOW, seq=seq, counts=counts)
    return counts


def expected(arrived: Sequence[Statement]) -> dict[str, int | None]:
    """Return what the model expects: all statements, sorted by time and arrival, change a dict."""
    stored: dict[str, int | None] = {}
    for _, said in sorted(enumerate(arrived), key=lambda pair: (pair[1].minute, pair[0])):
        known = stored.get(said.record)
        if said.status == "void":
            stored[said.record] = None
        elif said.status == "revise" or known is None:
            stored[said.record] = said.days
    return stored


BECAME = {
    "new": ("stored", "duplicates"), "revise": ("stored", "revised"), "void": ("voids_not_found", "voided"),
}  # fmt: skip


def expected_count(arrived: Sequence[Statement]) -> str:
    """Return the expected count for the last statement. It depends on the record just before it."""
    last = arrived[-1]
    before = [said for said in arrived[:-1] if said.minute <= last.minute]
    return BECAME[last.status][expected(before).get(last.record) is not None]


async def run(tx: Transaction, arrived: Sequence[Statement]) -> None:
    """Store all statements in the order of their arrival. Each is counted once."""
    for seq, said in enumerate(arrived, start=1):
        counts = await store_statement(tx, said, seq)
        assert sum(getattr(counts, name) for name in Counts.__slots__) == 1


@given(st.lists(SAID, min_size=1, max_size=9))
@example([Statement("RX1", "new", 3, 1), Statement("RX1", "new", 1, 1), Statement("RX1", "void", 2, 1)])
@example([Statement("RX1", s, m, d) for s, m, d in [("new", 1, 1), ("revise", 2, 2), ("new", 4, 1), ("void", 3, 1)]])
@example([Statement("RX1", s, m, d) for s, m, d in [("new", 1, 1), ("new", 4, 1), ("revise", 2, 2), ("void", 3, 1)]])
@example([Statement("RX1", s, m, 1) for s, m in [("new", 0), ("new", 1), ("new", 0), ("void", 1), ("new", 0)]])
@example([Statement("RX1", "void", 2, 1), Statement("RX1", "new", 1, 1)])
@example([Statement("RX1", s, m, d) for s, m, d in [("new", 0, 2), ("new", 3, 2), ("new", 4, 1), ("void", 2, 3)]])
def test_rule_49_statements_take_effect_in_the_order_of_their_transactions(
    tables: sqlite3.Connection, arrived: list[Statement]
) -> None:
    tables.execute("DELETE FROM dispensations")
    tables.execute("DELETE FROM dispensation_versions")
    asyncio.run(run(SqliteTransaction(tables), arrived))
    found = tables.execute("SELECT prescription_number, state, days_supply FROM dispensations").fetchall()
    assert {row[0]: row[2] if row[1] == "active" else None for row in found} == expected(arrived)


@pytest.mark.parametrize(
    "arrived",
    [
        [("new", 1), ("new", 3), ("revise", 4), ("void", 1), ("new", 3)],
        [("new", 1), ("new", 3), ("void", 4), ("void", 1), ("void", 3)],
        [("revise", 3), ("new", 1), ("void", 2), ("revise", 2)],
    ],
)
def test_rule_49_counts_follow_the_order_of_transactions(
    tables: sqlite3.Connection, arrived: list[tuple[str, int]]
) -> None:
    """This holds even if a duplicate was revised or voided later."""
    tables.execute("DELETE FROM dispensations")
    tables.execute("DELETE FROM dispensation_versions")
    said = [Statement("RX1", status, minute, 3) for status, minute in arrived]
    for seq in range(1, len(said) + 1):
        counts = asyncio.run(store_statement(SqliteTransaction(tables), said[seq - 1], seq))
        assert {name: count for name, count in counts.by_name().items() if count} == {expected_count(said[:seq]): 1}


class File(NamedTuple):
    """One message with statements about one record. Minute is the time of its transaction."""

    minute: int
    says: tuple[tuple[str, int], ...]


STATUSES = st.lists(st.sampled_from(["new", "revise", "void"]), min_size=1, max_size=3)
# New records in one file are equal. In another file they may differ.
FILES = st.builds(
    lambda minute, days, statuses: File(minute, tuple((one, days + (one == "revise")) for one in statuses)),
    st.integers(0, 4), st.integers(1, 3), STATUSES,
)  # fmt: skip
NEW, REVISED, VOID = ("new", 1), ("revise", 2), ("void", 1)


class Timeline:
    """Model of one record. It sorts all statements again for each new one."""

    def __init__(self) -> None:
        self.said: list[tuple[int, int, int, str, int]] = []

    def add(self, file: File, seq: int) -> list[str]:
        """Return the expected count for each statement of the file (rule 49)."""
        outcomes = []
        for place, (status, days) in enumerate(file.says):
            one = (file.minute, seq, place, status, days)
            self.said.append(one)
            was_active = self.days_supply(before=one) is not None
            outcomes.append(
                {"new": "duplicates", "revise": "revised", "void": "voided"}[status]
                if was_active
                else {"new": "stored", "revise": "stored", "void": "voids_not_found"}[status]
            )
        return outcomes

    def days_supply(self, before: tuple[int, int, int, str, int] | None = None) -> int | None:
        """Return the days of supply at the end, or before a statement. Return None if there is no record."""
        days: int | None = None
        for one in sorted(self.said):
            if one == before:
                break
            match one[3]:
                case "void":
                    days = None
                case "revise":
                    days = one[4]
                case _ if days is None:
                    days = one[4]
        return days


async def store_file(tx: Transaction, file: File, seq: int) -> Counts:
    """Store all statements of a file. Neighbouring new records are stored together."""
    counts = Counts()
    for status, group in groupby(file.says, key=lambda one: one[0]):
        contents = [content(Statement("RX1", status, file.minute, days)) for _, days in group]
        if status == "new":
            await dispensations.store_new_records(tx, contents, now=NOW, seq=seq, counts=counts)
            continue
        change = dispensations.revise if status == "revise" else dispensations.void
        for one in contents:
            await change(tx, one, now=NOW, seq=seq, counts=counts)
    return counts


@given(st.lists(FILES, min_size=1, max_size=5))
@example([File(1, (NEW,)), File(2, (REVISED, VOID))])
@example([File(1, (NEW,)), File(2, (VOID, REVISED))])
@example([File(3, (NEW,)), File(1, (VOID,)), File(0, (NEW,))])
@example([File(2, (REVISED,)), File(1, (NEW,)), File(3, (("new", 3),))])
@example([File(1, (NEW,)), File(0, (NEW, VOID, NEW))])
@example([File(0, (NEW,)), File(2, (NEW,)), File(4, (NEW,)), File(1, (VOID,)), File(3, (REVISED,))])
def test_rule_49_counts_of_files_follow_the_order_of_transactions(
    tables: sqlite3.Connection, arrived: list[File]
) -> None:
    """A file can have several statements about one record."""
    tables.execute("DELETE FROM dispensations")
    tables.execute("DELETE FROM dispensation_versions")
    tx, model = SqliteTransaction(tables), Timeline()
    for seq, file in enumerate(arrived, start=1):
        expected_counts = Counter(model.add(file, seq))
        assert Counter(dict(asyncio.run(store_file(tx, file, seq)).by_name())) == expected_counts
        row = tables.execute("SELECT state, days_supply FROM dispensations").fetchone()
        assert (row[1] if row[0] == "active" else None) == model.days_supply()
