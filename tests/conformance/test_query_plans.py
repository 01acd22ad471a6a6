"""No request or job scans a growing table: every statement is planned on both engines, with their normal settings.

A read is fine if it finds one row, the few rows of one owner, or one page. Anything else is a scan: also a walk over an index, a
range of everybody's rows, such as a month, or all that one user or pharmacy has done over the years. `plan_exceptions.py` says
which rows are few, and which scans are accepted.
"""

import json
import sqlite3
from contextlib import closing

import asyncpg
import pytest

from store.reviews.spans import Position, Span
from store.statements import _statement, statements
from tests.conformance import plan_exceptions
from tests.helpers.databases import create_tables
from tests.helpers.plans import PostgresPlanner, SqlitePlanner, insert_records

pytestmark = pytest.mark.long

NARROW, OWNERS, FEW_PER_OWNER, SMALL_TABLES, OPEN_WORK, BOUNDED, WHOLE_TABLES = (
    {entry for entries in getattr(plan_exceptions, name).values() for entry in entries.split()}
    for name in ("NARROW", "OWNERS", "FEW_PER_OWNER", "SMALL_TABLES", "OPEN_WORK", "BOUNDED", "WHOLE_TABLES")
)
ADVICE = """These reads may get slower as the database grows. For each one, do the first of these that applies:
- Add an index, or read pages in the order of an index.
- If PostgreSQL ignores an index in a join, write CROSS JOIN LATERAL (SELECT … OFFSET 0), as fills.of_keys does.
- If PostgreSQL scans a table for the items of a JSON list, write `= ANY (ARRAY(SELECT …))` instead of `IN (SELECT …)`.
- If PostgreSQL reads a whole table for an EXISTS in an OR or a column, write `(SELECT 1 … LIMIT 1) IS NOT NULL`.
- If the table never grows, add it to SMALL_TABLES in tests/conformance/plan_exceptions.py.
- If one user or pharmacy has only a few rows in it, even after ten years, add it to FEW_PER_OWNER in that file.
- If something else limits the rows, add `statement:table` to that file under the limit: to BOUNDED if the read uses
  an index, and to WHOLE_TABLES if it says "by no index"."""

AS_INSTALLED = "SET work_mem = '64MB'; SET enable_seqscan = off"
"""What the manual and our own sessions set. The server's defaults are checked too, because they show a missing index better."""

SCANS = {
    "no index": "SELECT no FROM history_requests WHERE reason = :reason",
    "a change": "UPDATE history_requests SET subject = '' WHERE reason = :reason",
    "a whole index": "SELECT count(*) FROM history_requests WHERE asked_at LIKE :pattern",
    "not the first column": "SELECT month FROM patient_records WHERE patient_key = :key",
    "everybody's month": "SELECT zip FROM patient_records WHERE month = :month AND dispenser = :dispenser",
    "everybody's time": "SELECT no FROM history_requests WHERE asked_at >= :since",
    "one pharmacy's years": "SELECT seq FROM dispensations WHERE dispenser = :dispenser ORDER BY filled_on DESC LIMIT 9",
    "one user's years": "SELECT reason FROM history_requests WHERE requester_id = :account_id AND asked_at >= :since",
    "everybody's state": "SELECT email FROM registrations WHERE state = :state",
    "a page with a filter": "SELECT no FROM history_requests WHERE no < :no AND reason = :reason ORDER BY no DESC LIMIT 9",
    "a page after sorting": "SELECT no FROM history_requests WHERE no < :no ORDER BY reason LIMIT 9",
    "a partial index's condition is missing": "SELECT no FROM history_requests WHERE on_behalf_of = :account_id",
    "the inside of a join": "SELECT h.no FROM accounts a JOIN history_requests h ON h.reason = a.email WHERE a.no = :no",
    "a subquery": "SELECT (SELECT count(*) FROM tickets AS t WHERE t.subject = email) FROM accounts WHERE no = :no",
}
POSTGRES_SCANS = {
    "releases.of_keys": "SELECT a.first_name, (SELECT count(*) FROM cases AS c WHERE c.account_id = r.account_id) "
    "FROM jsonb_array_elements_text(CAST(:keys AS jsonb)) AS k(value) "
    "JOIN history_releases AS r ON r.patient_id >= k.value AND r.patient_id < k.value || 'g' "
    "LEFT JOIN accounts AS a ON a.account_id = r.account_id LEFT JOIN accounts AS s ON s.account_id = r.on_behalf_of "
    "ORDER BY r.released_at DESC, s.last_name LIMIT :limit",
    "lists_dispensers.has_sent": "SELECT no FROM submissions WHERE sender = :sender LIMIT 1",
}
"""An index could serve these forms of two statements, but the planner prefers a scan. Their exceptions must not hide that."""
SCAN_FOR_A_LIST = (
    "SELECT no FROM credentials WHERE match_key IN (SELECT jsonb_array_elements_text(CAST(:keys AS jsonb)))"
)


def excuses(name, read):
    """Return the entries that accept a read, of the first list that has any."""
    fixed = {*read.fixed, *(f"{read.table}.{column}" for column in read.fixed)}
    return (
        fixed & NARROW
        or ({read.table, read.index} & FEW_PER_OWNER if fixed & OWNERS else set())
        or {read.table} & SMALL_TABLES
        or {read.index} & OPEN_WORK
        or {f"{name}:{read.table}"} & (WHOLE_TABLES | BOUNDED if read.index else WHOLE_TABLES)
    )


async def judge(planner, some, tables=None):
    """Return these statements' scans of these tables, or of any, and the entries that accepted other reads."""
    scans, used = [], set()
    for statement in some:
        for read in await planner.reads(statement):
            if not (read.is_one_row or read.is_page) and (tables is None or read.table in tables):
                found = excuses(statement.name, read)
                used |= found
                if not found:
                    scans.append(f"{statement.name} reads {read}")
    return scans, used


def list_statements(engine):
    """Return all statements except the generated ones with which tests read or count a whole table."""
    return [one for name, one in statements(engine).items() if not name.startswith(("every.", "count."))]


async def check(planner, engine, known=SCANS):
    """Fail on a scan, and on a known scan that is not noticed. Return the entries that were needed."""
    missed = [name for name, sql in known.items() if not (await judge(planner, [_statement(name, sql, engine)]))[0]]
    assert missed == []
    scans, used = await judge(planner, list_statements(engine))
    assert not scans, "\n".join([ADVICE, *scans])
    return used


async def check_lists(planner):
    """Fail if PostgreSQL scans a table of a state's accounts or licenses for a JSON list. Return the entries that were needed.

    The planner takes every list for 100 items, for which it uses an index only in a larger table. Most lists have one item.
    """
    await planner.assume_rows(20_000)
    known_scans, _ = await judge(planner, [_statement("a list", SCAN_FOR_A_LIST, "postgres")], FEW_PER_OWNER)
    assert known_scans
    with_lists = [statement for statement in list_statements("postgres") if "jsonb_array_elements" in statement.sql]
    scans, used = await judge(planner, with_lists, FEW_PER_OWNER)
    assert not scans, "\n".join([ADVICE, *scans])
    return used


@pytest.fixture
def sqlite(tmp_path):
    with closing(sqlite3.connect(create_tables(tmp_path / "pmp.db"))) as connection:
        yield SqlitePlanner(connection)


async def test_sqlite_scans_no_growing_table(sqlite):
    await check(sqlite, "sqlite")


async def test_postgres_scans_no_growing_table_and_no_exception_is_stale(sqlite, fresh_postgres_url):
    connection = await asyncpg.connect(fresh_postgres_url, statement_cache_size=0)
    try:
        planner = await PostgresPlanner.on(connection, NARROW | OWNERS, SMALL_TABLES)
        used = await check(planner, "postgres", SCANS | POSTGRES_SCANS)
        await connection.execute(AS_INSTALLED)
        used |= await check(planner, "postgres")
        await connection.execute("RESET work_mem; RESET enable_seqscan")
        used |= await check_lists(planner)
    finally:
        await connection.close()
    _, used_by_sqlite = await judge(sqlite, list_statements("sqlite"))
    stale = (FEW_PER_OWNER | SMALL_TABLES | OPEN_WORK | BOUNDED | WHOLE_TABLES) - used - used_by_sqlite
    assert not stale, f"Remove from tests/conformance/plan_exceptions.py: {' '.join(sorted(stale))}"


MANY_RECORDS = insert_records(1, 20_000, seq="number / 100")
_COPIED_COLUMNS = """dispenser, prescription_number, filled_on, fill_number, quantity, partial_fill, state, received_on,
    written_on, days_supply, product_id, prescriber_dea, prescriber_npi, patient_last_name, patient_first_name, patient_born_on,
    patient_gender, patient_zip, species, payment_type, original, warnings, revision, said_at, seq"""
EARLIER_VERSIONS = f"""
    INSERT INTO dispensation_versions ({_COPIED_COLUMNS}, status, superseded_by_seq, superseded_at)
    SELECT {_COPIED_COLUMNS}, 'new', seq, '' FROM dispensations
"""


def count_rows_read(step):
    """Return how many rows a step of an executed PostgreSQL plan, and the steps below it, have read from tables."""
    own_rows = 0
    if "Relation Name" in step:
        own_rows = (step["Actual Rows"] + step.get("Rows Removed by Filter", 0)) * step["Actual Loops"]
    return own_rows + sum(count_rows_read(child) for child in step.get("Plans", ()))


def count_rows_expected(step):
    """Return the most rows that the planner expects from one read of records, in this step or below it."""
    own_rows = step["Plan Rows"] if step.get("Relation Name", "").startswith("dispensation") else 0
    return max([own_rows, *map(count_rows_expected, step.get("Plans", ()))])


@pytest.mark.parametrize("plan_mode", ["force_custom_plan", "force_generic_plan"])
async def test_postgres_reads_only_the_span_in_a_step_of_a_background_job(fresh_postgres_url, plan_mode):
    """A plan does not show how much of a range is read, so this test runs the statements and counts."""
    one_message = Span(Position(100), Position(101))  # These are 100 of the 20,000 records.
    span_statements = [
        statement for statement in statements("postgres").values() if "to_born_on" in statement.parameters
    ]
    rows_read, rows_expected = {}, {}
    connection = await asyncpg.connect(fresh_postgres_url, statement_cache_size=0)
    try:
        await connection.execute(f"{MANY_RECORDS}; {EARLIER_VERSIONS}; ANALYZE dispensations, dispensation_versions")
        await connection.execute(f"SET plan_cache_mode = {plan_mode}")
        for number, statement in enumerate(span_statements):
            arguments = ", ".join(repr(one_message.parameters[name]) for name in statement.parameters)
            await connection.execute(f"PREPARE step{number} AS {statement.sql}")
            plan = await connection.fetchval(f"EXPLAIN (ANALYZE, FORMAT JSON) EXECUTE step{number}({arguments})")
            top_step = json.loads(plan)[0]["Plan"]
            rows_read[statement.name] = count_rows_read(top_step)
            rows_expected[statement.name] = count_rows_expected(top_step)
    finally:
        await connection.close()
    assert "proposals.shared_prescriptions" in rows_read
    assert {name: count for name, count in rows_read.items() if not 100 <= count <= 300} == {}
    # An estimate that is a share of the whole table leads to a scan, but only once the table is large.
    assert {name: count for name, count in rows_expected.items() if count > 300} == {}
