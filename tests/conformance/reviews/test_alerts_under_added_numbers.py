"""A recent alert is emailed once when its DEA number is added to an account (rules 21, 29)."""

from datetime import timedelta
from functools import partial

import pytest

from handlers.accounts.numbers import add_dea_number
from messages.account import AccountDeactivated, AccountReinstated
from store.operations import sweep_runs
from tests.helpers.histories import SearchOffice
from tests.helpers.merges import DECISION, settle
from tests.helpers.people import PRESCRIBER, open_account
from tests.helpers.records import NOW, bring, know_drugs, record
from tests.unit.handlers.bench import HandlerBench

MAIN, SECOND = "AL7310016", "FL5520019"
NPI = "1990000014"


async def report_high_dose(office, dea, patient, npi=None):
    prescriber = {"dea": dea, "npi": npi, "last_name": "LINDEN", "first_name": "SAM"}
    fill = record(dea, filled_on=office.now.date(), quantity="240", prescriber=prescriber, patient=patient)  # 120 MME
    await bring(office.store, fill, now=office.now)


async def count_emailed_alerts(office):
    """Go to the next morning, and run the job twice, as after a crash. Return the number of alerts in each email."""
    await settle(office, alert_daily_mme=90)
    office.now += timedelta(days=1)
    today = office.now.date()
    bench = HandlerBench(office.store, office.programme, now=office.now)
    emails = [*await bench.sweep(today, "clinical_alerts"), *await bench.sweep(today, "clinical_alerts")]
    await office.store.write(partial(sweep_runs.claim, sweep="clinical_alerts", on=today, by="one", now=office.now))
    return [email.facts["alert_count"] for email in emails]


@pytest.mark.parametrize(
    ("main_day", "second_day", "expected"),
    [(1, 0, [[], [1], [1], []]), (0, 1, [[1], [], [1], []]), (0, 0, [[1], [], [2], []])],
)
async def test_an_alert_under_an_added_number_is_emailed_once(store, main_day, second_day, expected):
    await know_drugs(store)
    await open_account(store, "SAM", PRESCRIBER, dea=MAIN)
    office = SearchOffice(store, now=NOW)
    emailed = []
    for day in range(4):
        if day == main_day:
            await report_high_dose(office, MAIN, {})
        if day == second_day:
            await report_high_dose(office, SECOND, {"last_name": "OTHER", "date_of_birth": "1955-05-06"})
        if day == 2:
            await store.write(partial(add_dea_number, account_id="SAM", number=SECOND, field="dea_number"))
        emailed.append(await count_emailed_alerts(office))
    assert emailed == expected


async def test_a_reinstatement_repeats_no_alert_that_is_the_accounts_by_its_npi(store):
    await know_drugs(store)
    await open_account(store, "SAM", PRESCRIBER, last_name="Linden", dea=MAIN, npi=NPI)
    office = SearchOffice(store, now=NOW)
    await report_high_dose(office, SECOND, {}, NPI)
    assert await count_emailed_alerts(office) == [1]
    for change in (partial(AccountDeactivated, ground="other"), AccountReinstated):
        await office.send(change(account_id="SAM", **DECISION))
        assert await count_emailed_alerts(office) == []
