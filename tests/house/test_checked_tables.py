"""`pmp prove` finds the tables that it compares with the audit trail by itself, so none may drop out unnoticed."""

import pytest

from store.operations import effects
from store.statements import _statement, statements

UNCHECKED = {
    "rows are deleted when their work is done or they are old": "alarms attempt_log attempts backlog backlog_bodies "
    "dead_letters deferred entry_links flow inbox journal_changes journal_notes journal_record_ids login_failures "
    "password_resets paused processes publishers roster_reminders sealings second_factors sessions sign_ins sweeps_begun "
    "error_subjects postponements queue_peaks dispenser_recounts changed_drugs rejected_new_records",
    "rows are replaced when they are computed or set again": "clinical_alerts dispenser_numbers dispenser_submitters "
    "further_contacts missed_reviews patient_aliases patient_records projection_late reporting_gaps stale_patients "
    "treatments unread_persons ended_alerts patient_corrections",
    "rows are replaced when a file is loaded": "covered_drugs drugs other_products unmonitored_products",
    "only a migration adds rows": "attempt_log_start audit_heads earlier_messages journal_comparison journal_coverage "
    "journal_head oldest_release projections",
    "the statement that adds rows computes their values, so the audit trail has no hashes of them": "dispenser_days "
    "decisions interval_runs invitations submission_pharmacies",
    "a recovery does not restore it": "troubles",
}
"""The tables that the integrity check does not compare with the audit trail, by reason."""
WITHOUT_COMPARED_VALUES = {"drugs.take_turn", "identity.propose", "sign_search.advance"}
"""The statements that add a row whose columns all change later."""


def find_unchecked_tables():
    tables = {name.removeprefix("count.") for name in statements("sqlite") if name.startswith("count.")}
    return tables - {insert.table for insert in effects.list_permanent_inserts().values()}


def list_excused_tables():
    return {table for tables in UNCHECKED.values() for table in tables.split()}


def test_every_table_is_checked_or_has_a_reason():
    assert find_unchecked_tables() == list_excused_tables()


def test_every_checked_statement_has_values_to_compare():
    without_values = {name for name, insert in effects.list_permanent_inserts().items() if not insert.columns}
    assert without_values == WITHOUT_COMPARED_VALUES


@pytest.fixture
def with_new_deletion(monkeypatch):
    deletion = _statement("retention.forget_fills", "DELETE FROM dispensations WHERE filled_on < :before", "sqlite")
    monkeypatch.setattr(effects, "statements", lambda engine: {**statements(engine), deletion.name: deletion})
    monkeypatch.setattr(effects, "list_permanent_inserts", effects.list_permanent_inserts.__wrapped__)


@pytest.mark.long
def test_one_new_deletion_is_noticed(with_new_deletion):
    assert find_unchecked_tables() - list_excused_tables() == {"dispensations"}
