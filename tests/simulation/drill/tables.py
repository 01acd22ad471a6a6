"""Compare a recovered database with the lost one. Every table is compared, unless it is named here with a reason."""

from collections import Counter
from collections.abc import Iterator, Mapping

from tests.helpers.every_row import Tables
from tests.simulation.checks import Check

MAY_DIFFER: Mapping[str, str] = {
    "attempts": "It counts the deliveries of messages that a worker has in hand.",
    "flow": "It has the rates of the last minutes, for the console's charts.",
    "processes": "It says which processes run.",
    "queue_peaks": "It has the lengths and waits of the last days, for the console's charts.",
    "queue_samples": "It says how far those processes have read each queue.",
    "troubles": "It says which parts of those processes fail.",
    "sweep_progress": "It says which long jobs those processes are running.",
    "sign_ins": "Operators sign in to the console again.",
    "journal_changes": "It has changes on their way into the journal.",
    "journal_notes": "It has notes on their way into the journal.",
    "journal_head": "It names the newest note.",
    "journal_coverage": "It says how far the journal was checked, and which backup is the last.",
    "journal_comparison": "It says how far the journal was compared with the database.",
    "journal_record_ids": "It has the IDs of the change records that this database made.",
    "audit_heads": "It names the end of the audit trail, which grows. `pmp prove` checks it.",
}
MAY_GROW = ("audit", "operator_acts")
"""They keep all their rows, and also record that the recovery paused and resumed the emails."""
_OWN_ACTS = 2
_SHOWN = 3


def compare(lost: Tables, recovered: Tables) -> Iterator[Check]:
    """Return a check for each table."""
    for table in sorted((lost.keys() | recovered.keys()) - MAY_DIFFER.keys()):
        before, after = _rows(table, lost), _rows(table, recovered)
        if table in MAY_GROW and (after - before).total() <= _OWN_ACTS:
            after &= before
        yield Check("drill", f"recovered {table}", before.total(), _differences(before, after))


Row = tuple[tuple[str, str], ...]


def _rows(table: str, tables: Tables) -> Counter[Row]:
    return Counter(tuple(row.items()) for row in tables.get(table, ()))


def _differences(before: Counter[Row], after: Counter[Row]) -> tuple[str, ...]:
    """Name each row that is missing with what the most similar new row has instead."""
    missing, added = list((before - after).elements()), list((after - before).elements())
    if not missing and not added:
        return ()
    lines = [f"{len(missing)} rows are missing, {len(added)} are new"]
    for row in missing[:_SHOWN]:
        nearest = dict(max(added, key=lambda one: len(set(one) & set(row)), default=()))
        changed = [
            f"{name}: {value[:90]} -> {nearest[name][:90]}" for name, value in row if nearest.get(name, value) != value
        ]
        lines.append(f"{_short(row)}: {'; '.join(changed) or 'missing'}")
    return (*lines, *(f"{_short(row)}: new" for row in added[:_SHOWN] if not missing))


def _short(row: Row) -> str:
    return " ".join(value[:32] for _, value in row[:4])
