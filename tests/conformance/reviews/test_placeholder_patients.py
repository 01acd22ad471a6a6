"""Rule 29: a patient with more fills than any person gets has no clinical alerts, but still has review duties."""

from dataclasses import replace
from datetime import timedelta

import pytest

from handlers.program.policy import Policy
from tests.helpers.databases import rows
from tests.helpers.histories import OFFICE, SearchOffice
from tests.helpers.people import open_account
from tests.helpers.records import NOW, know_drugs
from workers.projection.projection import TreatmentsProjection

pytestmark = pytest.mark.long


@pytest.mark.parametrize(("days_ago", "has_alert"), [((1, 0), True), ((365, 1, 0), True), ((364, 1, 0), False)])
async def test_alerts_end_only_above_the_yearly_limit(store, monkeypatch, days_ago, has_alert):
    monkeypatch.setattr("handlers.reviews.at_risk._YEARLY_FILLS_MAX", 2)
    await know_drugs(store)
    await open_account(store, "SAM", dea="AS1234563")
    office = SearchOffice(store, replace(OFFICE, policy=Policy(alert_daily_mme=20)))
    for days in days_ago:
        await office.fills("Office", "Use", "1980-01-01", filled_on=NOW.date() - timedelta(days=days))
        await office.read_all()
    for _ in ("counted fill by fill", "rebuilt"):
        recent = await rows(
            store, f"SELECT 1 FROM clinical_alerts WHERE raised_on > '{NOW.date() - timedelta(days=7)}'"
        )
        assert (bool(recent), await office.count("missed_reviews")) == (has_alert, len(days_ago))
        await TreatmentsProjection(store, office.programme, lambda: NOW, "one").begin_again()
        await office.read_all()
