"""Ask both engines how they would run a statement, and describe each read of a table in the same terms."""

import json
import re
from collections import defaultdict
from dataclasses import dataclass
from itertools import groupby, takewhile
from operator import itemgetter

_STEP = re.compile(
    r"(?:SCAN|SEARCH) (?P<name>\w+)(?: EXISTS)?(?: USING (?P<automatic>AUTOMATIC )?(?:PARTIAL )?(?:COVERING )?"
    r"(?:INDEX(?: (?P<index>\w+))?|(?P<key>(?:INTEGER )?PRIMARY KEY)))?(?: \((?P<terms>.*)\))?"
)
_POSTGRES_INDEXES = """
    SELECT indexrelid::regclass::text AS name, indrelid::regclass::text AS of_table, indisunique,
        ARRAY(SELECT pg_get_indexdef(indexrelid, place, true) FROM generate_series(1, indnkeyatts) AS place) AS keys
    FROM pg_index JOIN pg_class ON oid = indrelid WHERE relnamespace = current_schema()::regnamespace
"""
_POSTGRES_COLUMNS = """
    SELECT table_name, column_name, data_type, is_nullable = 'YES' AS is_nullable,
        EXISTS (SELECT FROM pg_index WHERE indrelid = table_name::text::regclass AND indnkeyatts > 1
            AND indkey[0] = ordinal_position) AS is_leading,
        (SELECT string_agg(pg_get_expr(indpred, indrelid), ' ') FROM pg_index
            WHERE indrelid = table_name::text::regclass) AS conditions
    FROM information_schema.columns WHERE table_schema = current_schema() AND is_generated = 'NEVER' ORDER BY table_name
"""
_POSTGRES_CONSTRAINTS = """
    SELECT format('ALTER TABLE %s DROP CONSTRAINT %I', conrelid::regclass, conname)
    FROM pg_constraint WHERE contype IN ('c', 'f') AND connamespace = current_schema()::regnamespace
"""
_ROWS = 5_000
"""The rows that are stored in each growing table. ANALYZE reads all of them, so the plans are the same in every run."""
_SMALL_TABLE_ROWS = 100
_POSTGRES_SCALED = """
    UPDATE pg_class SET reltuples = reltuples * $1 WHERE relnamespace = current_schema()::regnamespace AND reltuples > 0
"""
_FEW_VALUES = {"submissions.sender"}
"""Columns that select one owner's rows, although a few owners have nearly all of them."""
_SHARED_VALUES = {"clinical_alerts.prescriber", "history_requests.requester_id"}
"""Owners' columns that begin several indexes. The planner chooses among those only if an owner has many rows."""


@dataclass(frozen=True)
class Read:
    """One step of a plan that reads a table."""

    table: str
    index: str = ""
    fixed: tuple[str, ...] = ()
    """The leading columns of the index that are compared for equality. Only they narrow what is read."""
    is_one_row: bool = False
    is_page: bool = False
    """Whether it stops at a limit, and passes over no row on its way."""

    def __str__(self):
        return f"{self.table} by {self.index or 'no index'} ({', '.join(self.fixed) or 'no column fixed'})"


def _key_name(expression):
    """Return the last column or JSON field of an index's key: `email` for `lower(email)`."""
    return re.findall(r"[a-z_]\w*", re.sub(r"::\w+|\b(ASC|DESC)\b", "", expression))[-1]


def _outside_parentheses(text, separator):
    """Split a text at each separator that is not inside parentheses."""
    parts = []
    for piece in text.split(separator):
        if parts and parts[-1].count("(") > parts[-1].count(")"):
            parts[-1] += separator + piece
        else:
            parts.append(piece)
    return parts


class SqlitePlanner:
    """Without statistics, which the product never collects, SQLite plans alike for empty and for full tables."""

    def __init__(self, connection):
        self._connection = connection
        self._columns, self._keys, self._indexes = {}, {}, {}
        for (table,) in connection.execute("SELECT name FROM sqlite_master WHERE type = 'table'").fetchall():
            columns = connection.execute("SELECT name, pk FROM pragma_table_info(?) ORDER BY pk", [table]).fetchall()
            self._columns[table] = {name for name, _ in columns}
            self._keys[table] = [name for name, place in columns if place] or ["rowid"]
            for _, index, is_unique, *_ in connection.execute(f"PRAGMA index_list({table})").fetchall():
                self._indexes[index] = (table, is_unique, *self._definition(index))
        self.tables = set(self._columns)

    def _definition(self, index):
        """Return the names of an index's keys, and all words of its keys and its condition."""
        found = self._connection.execute("SELECT sql FROM sqlite_master WHERE name = ?", [index]).fetchone()
        if found is None or found[0] is None:
            keys = [row[2] for row in self._connection.execute(f"PRAGMA index_info({index})")]
            return keys, set(keys)
        text = found[0].partition("(")[2]
        keys = _outside_parentheses(re.split(r"\sWHERE\s", text)[0].strip()[:-1], ",")
        return [_key_name(key) for key in keys], set(re.findall(r"\w+", text))

    async def reads(self, statement):
        plan = self._connection.execute(f"EXPLAIN QUERY PLAN {statement.sql}", [None] * len(statement.parameters))
        rows = plan.fetchall()
        sorted_parents = {parent for _, parent, _, text in rows if re.match("USE TEMP B-TREE FOR (?!RIGHT|LAST)", text)}
        tables_of = defaultdict(set, {table: {table} for table in self.tables})
        for table, alias in re.findall(r"(?=\b(\w+) (?:AS )?([a-z]\w*))", statement.sql):
            if table in self.tables:
                tables_of[alias].add(table)
        found, loops = [], set()
        for _, parent, _, text in rows:
            if (step := _STEP.match(text)) is None:
                continue
            can_stop = parent not in sorted_parents and parent not in loops
            loops.add(parent)
            if "VIRTUAL TABLE" not in text:
                tables = [self._indexes[step["index"]][0]] if step["index"] else tables_of[step["name"]]
                found += [self._read(table, step, statement.sql, can_stop) for table in tables]
        return found

    def _read(self, table, step, sql, can_stop):
        if step["automatic"]:  # SQLite reads the whole table to build this index.
            return Read(table)
        own_key = self._keys[table]
        _, is_unique, keys, words = self._indexes.get(step["index"], (table, True, own_key, set()))
        terms = (step["terms"] or "").split(" AND ")
        equal = len([*takewhile(lambda term: re.fullmatch(r"(\w+|<expr>)=\?", term), terms)])
        fixed = tuple([*keys, *own_key][:equal])
        is_page = can_stop and self._is_page(table, sql, {*words, *keys, *own_key})
        index = step["index"] or ("its key" if step["key"] else "")
        return Read(table, index, fixed, bool(fixed and is_unique and equal >= len(keys)), is_page)

    def _is_page(self, table, sql, indexed):
        """Judge by the text, because the plan shows neither limits nor filters.

        Each query of the table must have a limit or ask for one end, and name only columns of the index, or else go by the key.
        """
        are_pages = []
        for start in re.finditer(rf"(\b(?:min|max)\([\w.]+\)(?:, 0\))?(?: AS \w+)?\s+)?FROM {table}\b", sql):
            query = _to_its_end(sql[start.end() :])
            if not re.match(r"\s+WHERE (no|seq) (=|IN) ", query):
                named = set(re.findall(r"\w+", query)) & self._columns[table]
                is_plain = named <= indexed and not re.search(r"\b(EXISTS|JOIN)\b", query)
                are_pages.append(is_plain and bool(start[1] or "LIMIT" in query))
        return bool(are_pages) and all(are_pages)


def _to_its_end(text):
    """Return the text up to the parenthesis that closes its query."""
    depth = 0
    for place, letter in enumerate(text):
        depth += {"(": 1, ")": -1}.get(letter, 0)
        if depth < 0:
            return text[:place]
    return text


def insert_records(first, last, *, seq):
    """Return a PostgreSQL statement that stores a record for each prescription ``number``. ``seq`` is an SQL expression."""
    return f"""
    INSERT INTO dispensations (dispenser, prescription_number, filled_on, fill_number, quantity, partial_fill, state, received_on,
        written_on, days_supply, product_id, prescriber_dea, prescriber_npi, patient_last_name, patient_first_name,
        patient_born_on, patient_gender, patient_zip, species, payment_type, original, warnings, revision, seq)
    SELECT 'BE0000001', number::text, '2026-03-02', 0, '30', 0, 'active', '2026-03-02', '2026-03-01', 30, '11111000001', '', '',
        'ALDER', 'ROBIN', '1980-03-04', 'F', '06101', '01', '04', '', '', 1, {seq}
    FROM generate_series({first}, {last}) AS number
"""


async def drop_constraints(connection):
    """Let a scratch database on PostgreSQL accept meaningless rows. Its unique indexes stay."""
    await connection.execute(";".join(sql for (sql,) in await connection.fetch(_POSTGRES_CONSTRAINTS)))


class PostgresPlanner:
    """Shows generic plans, which hold for all values. The server may change to one after a statement's fifth run."""

    def __init__(self, connection, indexes):
        self._connection = connection
        self._indexes = {
            row["name"]: (row["of_table"], row["indisunique"], [_key_name(key) for key in row["keys"]])
            for row in indexes
        }
        self.tables = {table for table, *_ in self._indexes.values()}
        self._assumed_rows = _ROWS

    @classmethod
    async def on(cls, connection, narrow, small_tables):
        """Fill a scratch database with meaningless rows. No setting that enables or prices a kind of plan is changed."""
        await drop_constraints(connection)
        script = []
        for table, group in groupby(await connection.fetch(_POSTGRES_COLUMNS), itemgetter("table_name")):
            values = {f'"{column["column_name"]}"': _value_of(column, narrow - _FEW_VALUES) for column in group}
            row_count = _SMALL_TABLE_ROWS if table in small_tables else _ROWS
            # The server considers a parallel scan only for a large file. With `parallel_workers`, it does for this one.
            script.append(
                f"TRUNCATE {table}; ALTER TABLE {table} SET UNLOGGED, SET (autovacuum_enabled = off, parallel_workers = 2); "
                f"INSERT INTO {table} ({', '.join(values)}) SELECT {', '.join(values.values())} "
                f"FROM generate_series(1, {row_count}) AS n ON CONFLICT DO NOTHING"
            )
        await connection.execute(";".join([*script, "ANALYZE"]))
        await connection.execute("SET plan_cache_mode = force_generic_plan; SET jit = off")
        planner = cls(connection, await connection.fetch(_POSTGRES_INDEXES))
        await planner.assume_rows(1_000_000)  # It would rightly scan a small table to find a hundred rows.
        return planner

    async def assume_rows(self, count):
        """Make the planner take each growing table for this many rows."""
        await self._connection.execute(_POSTGRES_SCALED, count / self._assumed_rows)
        self._assumed_rows = count

    async def reads(self, statement):
        if statement.sql.startswith("LOCK "):
            return []
        values = f"({', '.join(['NULL'] * len(statement.parameters))})" if statement.parameters else ""
        await self._connection.execute(f"DEALLOCATE ALL; PREPARE planned AS {statement.sql}")
        (plan,) = json.loads(await self._connection.fetchval(f"EXPLAIN (FORMAT JSON) EXECUTE planned{values}"))
        return [read for read in self._reads(plan["Plan"], is_limited=False) if read.table in self.tables]

    def _reads(self, node, is_limited):
        kind = node["Node Type"]
        is_limited = kind == "Limit" or (is_limited and "Filter" not in node and "Join Filter" not in node)
        if kind == "Seq Scan":
            yield Read(node["Relation Name"], is_page=is_limited)
        elif node.get("Index Name") in self._indexes:
            table, is_unique, keys = self._indexes[node["Index Name"]]
            equal = _equal_keys(node.get("Index Cond", ""))
            fixed = tuple(takewhile(equal.__contains__, keys))
            yield Read(table, node["Index Name"], fixed, is_unique and len(fixed) == len(keys), is_limited)
        streams = kind in (
            "Limit",
            "LockRows",
            "Result",
            "Subquery Scan",
            "Nested Loop",
            "Unique",
            "Incremental Sort",
            "Append",
            "Gather Merge",
        )
        for child in node.get("Plans", ()):
            is_source = child["Parent Relationship"] in ("Outer", "Subquery", "Member")
            yield from self._reads(child, is_limited and streams and is_source)


def _value_of(column, narrow):
    """Return SQL for a column's value in row `n`.

    Each row has another. But few rows meet the condition of a partial index, and a column that begins an index without being
    narrow, such as a month, has only five values.
    """
    name, conditions, type_ = column["column_name"], column["conditions"] or "", column["data_type"]
    included = re.findall(r"'[^']+'", " ".join(re.findall(rf"\b{name} = [^)]*", conditions)))
    excluded = re.search(rf"\b{name} <> ('[^']*')", conditions)
    # If one index includes the value that another excludes, it is the common one, unless it stands for open work.
    is_common = excluded and excluded[1] in included and excluded[1] != "'open'"
    if included and not is_common:
        return f"coalesce((ARRAY[{', '.join(dict.fromkeys(included))}])[n % 100], 'other')"
    value = "n"
    if column["is_leading"] and not {name, f"{column['table_name']}.{name}"} & narrow:
        value = "repeat('1', n % 5)" if type_ == "text" else "n % 5"
    elif f"{column['table_name']}.{name}" in _SHARED_VALUES:
        value = "n % 400"
    if excluded:
        value = f"CASE WHEN n % 19 = 0 THEN CAST({value} AS text) ELSE {excluded[1]} END"
    if column["is_nullable"] and re.search(rf"\b{name} IS NULL", conditions):
        value = f"CASE WHEN n % 19 > 0 THEN {value} END"
    elif column["is_nullable"] and re.search(rf"\b{name} IS NOT NULL", conditions):
        value = f"CASE WHEN n % 19 = 0 THEN {value} END"
    return f"CAST(CAST({value} AS text) AS {type_})"


def _equal_keys(condition):
    """Return the keys that a condition like `((a = $1) AND (b > $2))` compares for equality."""
    terms = _outside_parentheses(condition[1:-1], " AND ")
    sides = [_outside_parentheses(term[1:-1] if len(terms) > 1 else term, " = ") for term in terms]
    return {_key_name(left) for left, *right in sides if right}
