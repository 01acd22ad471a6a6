"""An alert from before the go-live date was not emailed, so a later fill announces it (rule 29)."""

from datetime import timedelta

from tests.helpers.histories import SearchOffice
from tests.helpers.merges import settle
from tests.helpers.people import PRESCRIBER, open_account
from tests.helpers.records import NOW, bring, know_drugs, record
from tests.unit.handlers.bench import HandlerBench


async def test_an_ongoing_alert_is_emailed_once_after_the_go_live_date(store):
    await know_drugs(store)
    await open_account(store, "ADA", PRESCRIBER, dea="AS1234563")
    office = SearchOffice(store)
    email_counts = []
    for day in (-70, -40, -10):
        office.now = NOW + timedelta(days=day)
        await bring(store, record(f"RX{-day}", filled_on=office.now.date(), quantity="240"), now=office.now)  # 120 MME
        await settle(office, alert_daily_mme=90, begins_on=NOW.date() - timedelta(days=50))
        emails = await HandlerBench(store, office.programme).sweep(
            office.now.date() + timedelta(days=1), "clinical_alerts"
        )
        email_counts.append(len(emails))
    assert email_counts == [0, 1, 0]
