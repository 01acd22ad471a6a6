"""Alerts about patients as administrators see them (rule 28), and the days that a sweep tells of, on both engines."""

from datetime import UTC, date, datetime

from messages.patient import PatientAlertPosted
from messages.samples import load_sample
from store.contract import Store, Transaction
from store.operations import sweep_runs
from store.operations.audit import Operator
from store.patients import posted_alerts
from tests.helpers.databases import change, rows

NOW = datetime(2026, 6, 15, 15, 0, tzinfo=UTC)
KEY = "a" * 32


async def test_rule_28_alerts_are_listed_and_one_is_revealed(store: Store) -> None:
    """The newest first and a page at a time, by state; whoever reads one whole stands in the trail (rule 60)."""

    async def unit(tx: Transaction) -> list[list[str]]:
        for name in ("ALERT-1", "ALERT-2"):
            given = {"alert_id": name, "author": "DR-1", "concern": "misuse", "text": "Text."}
            sample = PatientAlertPosted.model_validate_json(load_sample(PatientAlertPosted))
            message = sample.model_copy(update=given)
            await posted_alerts.post(tx, message, patient_key=KEY, part="", now=NOW, seq=1)
        await posted_alerts.withdraw(tx, "ALERT-1", by="DR-1", now=NOW)
        asked = [("", 99, 9), ("posted", 99, 9), ("withdrawn", 99, 9), ("", 99, 1), ("", 2, 9)]
        return [
            [row["alert_id"] for row in await posted_alerts.load_page(tx, state=state, before=before, limit=most)]
            for state, before, most in asked
        ]

    listed = [["ALERT-2", "ALERT-1"], ["ALERT-2"], ["ALERT-1"], ["ALERT-2"], ["ALERT-1"]]
    assert await store.write(unit) == listed
    grace = Operator("grace")
    nothing = await store.write(
        lambda tx: posted_alerts.reveal_alert(tx, "ALERT-9", operator=grace, reason="a call", now=NOW)
    )
    found = await store.write(
        lambda tx: posted_alerts.reveal_alert(tx, "ALERT-1", operator=grace, reason="a call", now=NOW)
    )
    assert nothing is None
    assert found is not None
    assert (found[0]["text"], found[0]["withdrawn_by"], found[1]) == ("Text.", "DR-1", KEY)
    assert [tuple(row) for row in await rows(store, "SELECT act, operator FROM operator_acts")] == [
        ("alert revealed", "grace")
    ]


async def test_a_sweep_tells_of_the_days_on_which_nothing_ran(store: Store) -> None:
    """Of its own date alone at first and when it ran yesterday; else of every day since the last run."""
    today, notices = date(2026, 6, 15), []
    for ran in ("", "2026-06-12", "2026-06-14", "2026-06-15"):
        if ran:
            await change(store, f"INSERT INTO sweep_runs VALUES ('review_due', '{ran}', '{ran}', 'one', 0)")
        days = await store.read(lambda tx: sweep_runs.days_since_last_run(tx, "review_due", today))
        notices.append([day.day for day in days])
    assert notices == [[15], [13, 14, 15], [15], [15]]
