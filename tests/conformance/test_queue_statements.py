"""No statement becomes slow when an empty table fills.

A table that works as a queue is nearly always empty, so PostgreSQL plans for one row. With such statistics, it may repeat a
subquery or a scan for each row of a full table. No statement can prevent a few passes over the table, but it can prevent that.

A table counts as a queue if any statement deletes from it or updates a page of it, unless `plan_exceptions.py` says otherwise.
SQLite has no statistics, so `test_query_plans.py` covers it.
"""

import re

import asyncpg
import pytest

from store.statements import _statement, statements
from tests.conformance import plan_exceptions
from tests.helpers import queue_loads
from tests.helpers.plans import drop_constraints
from tests.helpers.queue_loads import LOAD_ROWS, count_rows_handled, find_tables

NOT_QUEUES = {table for tables in plan_exceptions.NOT_QUEUES.values() for table in tables.split()}
ROWS_HANDLED_MAX = 20 * LOAD_ROWS
"""Each step of a plan counts its rows again. A subquery that is repeated for each row handles hundreds of loads."""
ADVICE = """These statements handle too many rows if a queue is full although its statistics say that it is empty.
On PostgreSQL, write `= ANY (ARRAY(SELECT …))` instead of `IN (SELECT …)`, because an array is computed only once.
To keep a subquery from becoming a join, end it with OFFSET 0, as backlog.bodies does."""
SLOW_STATEMENT = _statement(
    "slow",
    "DELETE FROM journal_changes WHERE no IN (SELECT no FROM journal_changes ORDER BY no LIMIT :limit) RETURNING no, change",
    "postgres",
)
GENERATED = ("every.", "count.", "first_page.", "next_page.", "later_key.")
STATEMENTS = [statement for name, statement in statements("postgres").items() if not name.startswith(GENERATED)]
TABLES = {name.removeprefix("count.") for name in statements("postgres") if name.startswith("count.")}


def changes_a_page(statement):
    return statement.sql.startswith(("UPDATE", "DELETE")) and "LIMIT $" in statement.sql


def find_emptied_tables():
    emptying = [one for one in STATEMENTS if one.sql.startswith("DELETE") or changes_a_page(one)]
    return {re.match(r"(?:DELETE FROM|UPDATE) (\w+)", statement.sql)[1] for statement in emptying}


def reads_a_table(statement):
    return statement.sql.startswith(("UPDATE", "DELETE")) or "SELECT" in statement.sql


QUEUES = find_emptied_tables() - NOT_QUEUES
QUEUE_STATEMENTS = [one for one in STATEMENTS if find_tables(one) & QUEUES and reads_a_table(one)]


@pytest.fixture
async def connection(fresh_postgres_url):
    """Provide a database in which the queues have been used and emptied, and the tables that they join are full."""
    connection = await asyncpg.connect(fresh_postgres_url, statement_cache_size=0, server_settings={"jit": "off"})
    try:
        await drop_constraints(connection)
        await connection.execute("SELECT setval(oid, $1) FROM pg_class WHERE relkind = 'S'", LOAD_ROWS)
        for table in TABLES & set().union(*map(find_tables, QUEUE_STATEMENTS)):
            await connection.execute(f"ALTER TABLE {table} SET (autovacuum_enabled = off)")
            await queue_loads.fill(connection, table)
            await connection.execute(f"ANALYZE {table}")
        for table in QUEUES:
            await queue_loads.empty_and_vacuum(connection, table)
        yield connection
    finally:
        await connection.close()


async def find_worst_plan(connection, statement):
    """Run a statement on full queues, with each kind of plan, and both with and without statistics of an earlier load."""
    queues, plans = sorted(find_tables(statement) & QUEUES), []
    async with queue_loads.rolled_back(connection):
        for table in queues:
            await queue_loads.fill(connection, table, statement.sql)
        plans += await queue_loads.execute_each_way(connection, statement)
        await connection.execute("DELETE FROM pg_statistic WHERE starelid = ANY ($1::text[]::regclass[])", queues)
        plans += await queue_loads.execute_each_way(connection, statement)
    for table in queues:
        await queue_loads.empty_and_vacuum(connection, table)
    return max(plans, key=count_rows_handled)


def test_the_queues_are_found_and_no_exception_is_stale():
    assert {"backlog", "deferred", "journal_changes", "outbox", "sessions", "stale_patients"} <= QUEUES
    assert find_emptied_tables() >= NOT_QUEUES


async def test_no_statement_becomes_slow_when_an_empty_queue_fills(connection):
    plans = {one.name: await find_worst_plan(connection, one) for one in (SLOW_STATEMENT, *QUEUE_STATEMENTS)}

    slow = {name: plan for name, plan in plans.items() if count_rows_handled(plan) > ROWS_HANDLED_MAX}
    descriptions = [f"{name}\n{queue_loads.describe(plan)}" for name, plan in slow.items()]
    assert list(slow) == [SLOW_STATEMENT.name], "\n".join([ADVICE, *descriptions])
    page_statements = [one.name for one in QUEUE_STATEMENTS if changes_a_page(one)]
    assert [name for name in page_statements if not queue_loads.count_rows_changed(plans[name])] == []
