"""Check that no statement deletes documents, records or the audit trail, or changes a history (rules 60 and 62)."""

import ast
import re
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

from store.statements import Engine, migrations, statements
from tests.helpers.databases import sqlite_with_tables
from tests.helpers.repository import FLOORS, ROOT, committed

MAY_GO = frozenset(
    {
        "alarms", "attempts", "dead_letters", "deferred", "flow", "inbox", "login_failures", "outbox", "password_resets",
        "journal_changes", "journal_notes", "paused", "processes", "sealings", "sign_ins", "sessions", "entry_links",
        "second_factors", "publishers", "attempt_log", "backlog", "backlog_bodies", "sweeps_begun",
        "journal_record_ids", "queue_peaks", "roster_reminders", "postponements", "error_subjects", "rejected_new_records",
    }
)  # fmt: skip
"""Tables of the message system. Old rows may be deleted."""
MADE_ANEW = frozenset(
    {
        "clinical_alerts", "dispenser_numbers", "dispenser_submitters", "drug_strengths", "missed_reviews", "patient_aliases",
        "patient_records", "projection_late", "stale_patients", "treatments", "unread_persons", "further_contacts",
        "reporting_gaps", "ended_alerts", "patient_corrections", "dispenser_recounts", "changed_drugs",
    }
)  # fmt: skip
"""Tables that are computed from others. They may be computed again."""
LOADED = frozenset({"covered_drugs", "drugs", "other_products", "unmonitored_products"})
"""Tables that are loaded from files. Examples and reverted corrections leave them."""
APPEND_ONLY = frozenset({"audit", "operator_acts", "origins", "terms", "terms_acceptances", "terms_cancellations"})
"""Tables whose rows never change. The rows of histories and versions never change, either."""

_DELETES = re.compile(r"\bDELETE\s+FROM\s+(?:ONLY\s+)?\"?(\w+)", re.IGNORECASE)
_UPDATES = re.compile(r"(?<!FOR )(?<!DO )\bUPDATE\s+(?:ONLY\s+)?\"?(\w+)\"?\s+(?:AS\s+\w+\s+)?SET\b", re.IGNORECASE)
_UPSERTS = re.compile(r"\bINSERT\s+INTO\s+\"?(\w+)(?:(?!\bINSERT\b).)*?\bDO\s+UPDATE\b", re.IGNORECASE | re.DOTALL)
_NEVER = re.compile(
    r"\b(TRUNCATE|REPLACE\s+INTO|INSERT\s+OR\s+REPLACE|MERGE\s+INTO|ON\s+DELETE\s+(CASCADE|SET))\b",
    re.IGNORECASE,
)

_DROPS = re.compile(r"\bDROP\s+TABLE\s+(?:old_)?(\w+)", re.IGNORECASE)


def is_append_only(table: str) -> bool:
    """Return whether the rows of a table never change."""
    return table in APPEND_ONLY or table.endswith(("_history", "_versions"))


@pytest.mark.parametrize("engine", ["sqlite", "postgres"])
def test_rule_62_only_the_machinery_s_own_memory_is_deleted(engine: Engine) -> None:
    """Every other table keeps its rows, also one that is made tomorrow."""
    deleted = {(name, table) for name, one in statements(engine).items() for table in _DELETES.findall(one.sql)}
    assert {table for _, table in deleted} >= {"inbox", "outbox"}
    assert {(name, table) for name, table in deleted if table not in MAY_GO | MADE_ANEW | LOADED} == set()


@pytest.mark.parametrize("engine", ["sqlite", "postgres"])
def test_rule_60_what_says_what_happened_is_not_changed(engine: Engine) -> None:
    """Histories, versions and acts take new rows only."""
    changed = {
        (name, table)
        for name, one in statements(engine).items()
        for table in (*_UPDATES.findall(one.sql), *_UPSERTS.findall(one.sql))
    }
    assert {table for _, table in changed} >= {"inbox", "tickets", "retention_marks"}
    assert {(name, table) for name, table in changed if is_append_only(table)} == set()


@pytest.mark.long
async def test_rule_62_sqlite_itself_finds_no_other_deletion(tmp_path: Path) -> None:
    """The engine's own parser is asked, so that no way of writing it gets past the words above."""
    path = tmp_path / "pmp.db"
    store = await sqlite_with_tables(path)
    await store.close()
    acts: set[tuple[str, str]] = set()
    named = {sqlite3.SQLITE_DELETE: "deletes", sqlite3.SQLITE_UPDATE: "changes", sqlite3.SQLITE_DROP_TABLE: "drops"}

    def note(action: int, table: str | None, *_: str | None) -> int:
        if action in named and table is not None:
            acts.add((named[action], table))
        return sqlite3.SQLITE_OK

    with closing(sqlite3.connect(path)) as connection:
        connection.set_authorizer(note)
        for one in statements("sqlite").values():
            connection.execute(f"EXPLAIN {one.sql}", [None] * len(one.parameters)).fetchall()
    assert ("deletes", "inbox") in acts
    assert {table for act, table in acts if act == "deletes"} <= MAY_GO | MADE_ANEW | LOADED
    assert not any(is_append_only(table) for act, table in acts if act == "changes")
    assert not any(act == "drops" for act, _ in acts)


@pytest.mark.parametrize("engine", ["sqlite", "postgres"])
def test_rule_62_no_statement_and_no_migration_empties_a_table(engine: Engine) -> None:
    """Nor does a deletion spread from one table to another. Only tables that are computed from others may be dropped."""
    scripts = {name: one.sql for name, one in statements(engine).items()} | dict(migrations(engine))
    code = {name: re.sub(r"--.*", "", script) for name, script in scripts.items()}
    assert {name for name, script in code.items() if _NEVER.search(script)} == set()
    assert {table for script in code.values() for table in _DROPS.findall(script)} <= MADE_ANEW
    assert {name for name, script in migrations(engine) if _DELETES.search(re.sub(r"--.*", "", script))} == set()


@pytest.mark.long
def test_rule_62_no_code_holds_a_deletion_of_its_own() -> None:
    """SQL stands in store/sql; the exception is the integrity check's temporary file."""
    found = set()
    for path in committed("*.py"):
        if path.relative_to(ROOT).parts[0] not in FLOORS:
            continue
        for node in ast.walk(ast.parse(path.read_text())):
            if isinstance(node, ast.Constant) and isinstance(node.value, str) and _is_deletion(node.value):
                found.add((path.name, node.value.strip()))
    assert found <= {("cross_check.py", "DELETE FROM items WHERE bucket >= ? AND bucket < ?")}


def _is_deletion(text: str) -> bool:
    return bool(_DELETES.search(text) or _UPDATES.search(text) or _NEVER.search(text))


def test_the_words_are_found_however_they_are_written() -> None:
    """The check itself is tried on what it must find and on what it must leave alone."""
    assert _DELETES.findall("with x as (select 1) delete\n from tickets where no = 1") == ["tickets"]
    assert _UPDATES.findall("UPDATE ticket_history SET text = ''") == ["ticket_history"]
    assert _UPSERTS.findall("INSERT INTO a_history (b) VALUES (1) ON CONFLICT (b) DO UPDATE SET b = 2") == ["a_history"]
    assert not _UPDATES.search("SELECT no FROM outbox FOR UPDATE SKIP LOCKED")
    assert not _UPSERTS.search("INSERT INTO a (b) VALUES (1) ON CONFLICT DO NOTHING")
