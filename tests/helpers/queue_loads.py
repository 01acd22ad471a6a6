"""Run a statement on PostgreSQL while its queues are full, although their statistics say that they are empty.

The load and the arguments are derived from the statement's text, so that it finds as much work as possible.
"""

import json
import re
from contextlib import asynccontextmanager

LOAD_ROWS = 3_000
PAGE_ROWS = 300
"""The argument of each LIMIT, and the length of each JSON list."""
_COLUMNS = """
    SELECT column_name, data_type, is_nullable = 'YES' AS is_nullable FROM information_schema.columns
    WHERE table_schema = current_schema() AND table_name = $1 AND is_generated = 'NEVER'
"""
_COMMON_VALUE = "'2'"
"""The argument of each comparison for equality."""
_MESSAGE_COLUMNS = {"message_id", "seq"}
"""Few rows belong to one message, so these columns have no common value."""


def find_tables(statement):
    """Return the names that follow the keywords which can introduce a table."""
    return set(re.findall(r"\b(?:FROM|JOIN|UPDATE|INTO) (\w+)", statement.sql))


def _list_steps(step):
    """Return a step of a plan and all steps below it."""
    return [step, *(below for child in step.get("Plans", ()) for below in _list_steps(child))]


def count_rows_handled(plan):
    """Return how many rows the steps of an executed plan have produced or discarded."""
    counters = ("Actual Rows", "Rows Removed by Filter", "Rows Removed by Join Filter")
    return sum(step.get(counter, 0) * step["Actual Loops"] for step in _list_steps(plan) for counter in counters)


def count_rows_changed(plan):
    """Return how many rows an executed UPDATE or DELETE has found."""
    (source,) = (step for step in plan["Plans"] if step["Parent Relationship"] in ("Outer", "Member"))
    return source["Actual Rows"]


def describe(step, depth=1):
    """Return an executed plan as indented lines."""
    source = step.get("Index Name") or step.get("Relation Name", "")
    line = f"{'  ' * depth}{step['Node Type']} {source}: {step['Actual Rows']} rows, {step['Actual Loops']} times"
    return "\n".join([line, *(describe(child, depth + 1) for child in step.get("Plans", ()))])


async def empty_and_vacuum(connection, table):
    """Leave the statistics that autovacuum leaves when it cannot shrink a table: some pages, and no rows."""
    await connection.execute(f"DELETE FROM {table}")
    await connection.execute(f"VACUUM (ANALYZE, TRUNCATE off) {table}")


async def fill(connection, table, sql=""):
    """Store a load in which every second row meets a statement's conditions, as far as the table's keys allow."""
    columns = await connection.fetch(_COLUMNS, table)
    names = ", ".join(f'"{column["column_name"]}"' for column in columns)
    values = ", ".join(_build_value(column, sql) for column in columns)
    await connection.execute(
        f"INSERT INTO {table} ({names}) SELECT {values} FROM generate_series(1, {LOAD_ROWS}) AS n ON CONFLICT DO NOTHING"
    )


def _build_value(column, sql):
    """Return SQL for a column's value in row `n`."""
    name = column["column_name"]
    conditions = sql.partition("WHERE")[2]
    value = "CAST(n AS text)"
    compared = re.search(rf"\b{name} (?:= |IN \()('[^']*'|\d+|\$|\w+\.{name}\b)", conditions)
    if compared and name not in _MESSAGE_COLUMNS:
        is_literal = re.fullmatch(r"'.*'|\d+", compared[1])
        wanted = compared[1] if is_literal else _COMMON_VALUE
        value = f"CASE WHEN n % 2 = 0 THEN CAST({wanted} AS text) ELSE {value} END"
    elif column["data_type"] == "text" and re.search(rf"\b{name} >=? \$", conditions):
        value = f"'9' || {value}"  # This is above every argument for a lower bound.
    elif column["is_nullable"] and re.search(rf"\b{name} IS NULL", conditions):
        value = f"CASE WHEN n % 2 = 1 THEN {value} END"
    return f"CAST({value} AS {column['data_type']})"


def _choose_argument(sql, number):
    """Return a parameter's value as a literal. A bound includes all rows, unless it limits them from both sides."""
    parameter = rf"\${number}\b"
    if re.search(rf"LIMIT {parameter}", sql):
        return str(PAGE_ROWS)
    if re.search(rf"CAST\({parameter} AS jsonb", sql):
        return _build_list(sql)
    is_upper_bound = re.search(rf" <=? {parameter}", sql)
    is_lower_bound = re.search(rf" >=? {parameter}", sql)
    if is_upper_bound and not is_lower_bound:
        return "'99999'"
    if is_lower_bound and not is_upper_bound:
        return "'0'"
    return _COMMON_VALUE


def _build_list(sql):
    numbers = range(2, 2 * PAGE_ROWS + 2, 2)
    has_tuples = "jsonb_array_elements(" in sql
    return f"'{json.dumps([[number] * 10 if has_tuples else number for number in numbers])}'"


@asynccontextmanager
async def rolled_back(connection):
    """Undo what the block changes."""
    transaction = connection.transaction()
    await transaction.start()
    try:
        yield
    finally:
        await transaction.rollback()


async def execute_each_way(connection, statement):
    """Run a statement with a plan for its arguments and with one for all arguments. Undo it, and return both plans."""
    numbers = range(1, len(statement.parameters) + 1)
    arguments = ", ".join(_choose_argument(statement.sql, number) for number in numbers)
    call = f"loaded({arguments})" if arguments else "loaded"
    plans = []
    await connection.execute(f"DEALLOCATE ALL; PREPARE loaded AS {statement.sql}")
    for plan_mode in ("force_custom_plan", "force_generic_plan"):
        async with rolled_back(connection):
            await connection.execute(f"SET plan_cache_mode = {plan_mode}")
            explained = await connection.fetchval(f"EXPLAIN (ANALYZE, TIMING off, FORMAT JSON) EXECUTE {call}")
        plans.append(json.loads(explained)[0]["Plan"])
    return plans
