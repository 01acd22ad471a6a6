"""Rule 21: a prescriber with several DEA numbers is one prescriber, on both stores."""

from dataclasses import replace
from datetime import date

import pytest

from handlers.accounts.numbers import add_dea_number
from handlers.data_import.exports import TABLES
from handlers.outcomes import Refuse
from messages.account import AccountChangeDecided, AccountCorrected, AccountDeactivated, AccountReinstated
from messages.credential import CredentialChanged
from messages.history import HistoryActivityRequested
from messages.import_ import ImportAccounts, ImportedAccount
from store.accounts import credentials, numbers
from store.reviews import reviews
from tests.helpers.databases import change, rows
from tests.helpers.histories import OFFICE, SearchOffice, a_key
from tests.helpers.lists import ADMINISTRATOR, read
from tests.helpers.people import open_account
from tests.helpers.records import know_drugs

MAIN, FURTHER, AT_HOSPITAL = "AS1234563", "BT1234563", "AH4444446-R12"
ROBIN = ("Robin", "Example", "1980-01-01")
ADMIN = {"administrator": "a@example.org", "reason": "As asked."}


@pytest.fixture
async def office(store):
    await know_drugs(store)
    await open_account(store, "SAM", last_name="Prescriber", dea=MAIN)
    return SearchOffice(store)


async def add(office, number=FURTHER, account_id="SAM"):
    await office.store.write(lambda tx: add_dea_number(tx, account_id, number, field="number"))


async def fill(office, number, day, last_name="PRESCRIBER", **fields):
    dea, _, suffix = number.partition("-")
    prescriber = {"dea": dea, "dea_suffix": suffix or None, "last_name": last_name, "first_name": "SAM"}
    await office.fills(*ROBIN, filled_on=day, prescriber=prescriber, **fields)


async def courses(office):
    await office.read_all()
    return await rows(office.store, "SELECT prescriber, records FROM treatments ORDER BY prescriber")


async def close(office):
    await office.send(AccountDeactivated(account_id="SAM", ground="other", **ADMIN))


async def correct(office, **given):
    office.programme = replace(OFFICE, administrators=("a@example.org", "jo@example.org"))
    started = await office.send(AccountCorrected(account_id="SAM", **given, **ADMIN))
    second = {"administrator": "jo@example.org", "decision": "approve"}
    await office.send(AccountChangeDecided(account_id="SAM", **started.result, **second))


async def shown(office):
    (account,) = (await read(office, "accounts", search=FURTHER.lower(), administrator=ADMINISTRATOR)).items
    return account.state, [(held.number, held.status, held.is_further) for held in account.credentials]


@pytest.mark.parametrize("number", [FURTHER, AT_HOSPITAL])
@pytest.mark.parametrize("is_added_later", [False, True])
async def test_fills_under_two_numbers_are_one_treatment_and_a_review_counts_for_both(office, number, is_added_later):
    if not is_added_later:
        await add(office, number)
    await fill(office, MAIN, date(2026, 5, 1))
    await office.ask("SAM", *ROBIN)
    await fill(office, number, office.now.date(), days_supply=10)
    await fill(office, number, date(2026, 5, 30))
    if is_added_later:
        assert len(await courses(office)) == 2
        await add(office, number)
    assert await courses(office) == [(MAIN, 3)]
    assert await rows(office.store, "SELECT missed FROM treatments") == [("2026-05-01 2026-05-30",)]


@pytest.mark.parametrize(("has_both", "prescribers"), [(True, 1), (False, 2)])
async def test_two_numbers_are_one_prescriber_in_alerts_and_histories(office, has_both, prescribers):
    policy = OFFICE.policy.model_copy(update={"alert_prescribers": 2, "alert_dispensers": 1})
    office.programme = replace(OFFICE, policy=policy)
    if has_both:
        await add(office)
    await fill(office, MAIN, date(2026, 5, 1))
    await fill(office, FURTHER, date(2026, 5, 30))
    await office.read_all()
    report = (await office.ask("SAM", *ROBIN)).report
    assert (report.summary.prescribers, len(report.prescribers)) == (prescribers, prescribers)
    assert bool(report.indicators) is not has_both
    assert bool(await rows(office.store, "SELECT rule FROM clinical_alerts")) is not has_both


async def test_a_number_that_is_added_later_sends_no_alert_again(office):
    office.programme = replace(OFFICE, policy=OFFICE.policy.model_copy(update={"alert_daily_mme": 1}))
    await fill(office, FURTHER, date(2026, 6, 1))
    await office.read_all()
    await change(office.store, "UPDATE clinical_alerts SET noticed_on = '2026-06-02'")
    await add(office)
    await office.read_all()
    assert await rows(office.store, "SELECT prescriber, noticed_on FROM clinical_alerts") == [(MAIN, "2026-06-02")]


async def test_a_second_number_from_the_licensing_system_keeps_the_first(office):
    await office.send(CredentialChanged(credential="dea", account_id="SAM", number=FURTHER, status="active"))
    assert await shown(office) == ("active", [(FURTHER, "valid", False), (MAIN, "unknown", True)])
    assert await rows(office.store, "SELECT what, reason FROM account_history") == [("number", FURTHER)]


async def test_after_a_correction_nothing_counts_under_the_wrong_number(office):
    await add(office)
    await fill(office, FURTHER, date(2026, 6, 1))
    await correct(office, dea_number="be 1234563")
    assert await courses(office) == [("BE1234563", 1)]
    assert set(await office.store.read(lambda tx: reviews.load_prescriber_numbers(tx, "SAM"))) == {"BE1234563", FURTHER}
    await correct(office, removed_dea_numbers=(FURTHER,))
    assert await courses(office) == [(FURTHER, 1)]
    assert await office.store.read(lambda tx: numbers.find_holders(tx, FURTHER)) == []
    assert list(await office.store.read(lambda tx: reviews.load_prescriber_numbers(tx, "SAM"))) == ["BE1234563"]
    await add(office)
    assert await courses(office) == [("BE1234563", 1)]


async def test_own_fills_have_all_numbers_and_each_needs_the_own_name(office):
    await add(office)
    await add(office, AT_HOSPITAL)
    for day, number in enumerate((MAIN, FURTHER), start=1):
        await fill(office, number, date(2026, 6, day))
    answer = await office.open(HistoryActivityRequested, requester="SAM", request_id="P-1")
    assert len(answer.report.fills) == 2
    await fill(office, AT_HOSPITAL, date(2026, 6, 3), last_name="STRANGER")
    refusal = await office.send(HistoryActivityRequested(requester="SAM", request_id="P-2", answer_key=a_key()))
    assert refusal.code == "number_of_another"


@pytest.mark.parametrize("number", [FURTHER, AT_HOSPITAL])
async def test_a_further_number_identifies_one_open_account(office, number):
    await add(office, number)
    (holder,) = await office.store.read(lambda tx: numbers.find_holders(tx, number))
    assert (holder.registration_id, holder.is_replaced) == ("SAM", False)
    assert set(await office.store.read(lambda tx: reviews.load_prescriber_numbers(tx, "SAM"))) == {MAIN, number}
    await open_account(office.store, "KIM", dea="BE1234563")
    with pytest.raises(Refuse) as refusal:
        await add(office, number, "KIM")
    assert refusal.value.code == "number_in_use"
    await close(office)
    await add(office, number, "KIM")
    assert (await office.send(AccountReinstated(account_id="SAM", **ADMIN))).code == "number_in_use"
    assert await office.store.read(numbers.list_shared_numbers) == [number.replace("-", "")]


async def test_the_treatments_under_a_closed_accounts_number_return_to_that_number(office):
    await add(office)
    await fill(office, FURTHER, date(2026, 6, 1))
    assert await courses(office) == [(MAIN, 1)]
    await close(office)
    assert await courses(office) == [(FURTHER, 1)]


async def test_access_depends_on_the_main_number_and_a_valid_further_one_can_take_its_place(office):
    async def report(number, status):
        await office.send(CredentialChanged(credential="dea", account_id="SAM", number=number, status=status))
        return await office.store.read(lambda tx: credentials.get_number(tx, "SAM", "dea"))

    await add(office)
    assert await report(FURTHER, "lapsed") == MAIN
    assert await shown(office) == ("active", [(MAIN, "unknown", False), (FURTHER, "lapsed", True)])
    assert await report(FURTHER, "active") == MAIN
    await report(MAIN, "lapsed")
    assert await rows(office.store, "SELECT state FROM accounts") == [("suspended",)]
    assert await report(FURTHER, "active") == FURTHER
    assert await shown(office) == ("active", [(FURTHER, "valid", False)])


async def test_the_own_and_the_institutions_number_add_nothing_and_a_first_number_is_the_main_one(office):
    await open_account(office.store, "KIM", institution="AH4444446", suffix="R12")
    for account_id, number in (("SAM", MAIN), ("KIM", "AH4444446"), ("KIM", FURTHER)):
        await add(office, number, account_id)
    assert await rows(office.store, "SELECT number_key FROM further_dea_numbers") == []
    assert await office.store.read(lambda tx: credentials.get_number(tx, "KIM", "dea")) == FURTHER


async def test_an_import_brings_further_numbers_and_the_export_has_them(office):
    def account(account_id, *further, **fields):
        return ImportedAccount(
            account_id=account_id, email=f"{account_id}@example.org", role="Admin", state="active", first_name="Kim",
            last_name="Birch", phone="860-555-0123", employer_name="Example Clinic", approved_on=date(2021, 3, 4),
            further_dea_numbers=further, **fields,
        )  # fmt: skip

    kim = account("KIM", "bt 1234563", AT_HOSPITAL, FURTHER, dea_number="BE1234563")
    result = (await office.send(ImportAccounts(rows=(kim, account("EVE", MAIN), kim)))).result
    assert (result["stored"], result["repeated"]) == (1, 1)
    assert [(row["row"], row["field"]) for row in result["refused"]] == [(1, "further_dea_numbers")]

    async def exported(tx):
        table = TABLES["accounts"]
        found = await tx.rows("exports.accounts", no=0, limit=10)
        return dict(zip(table.header, (await table.lines_of(tx, found, OFFICE.policy))[-1], strict=True))

    cells = await office.store.read(exported)
    assert (cells["dea_number"], cells["further_dea_numbers"]) == ("BE1234563", f"{AT_HOSPITAL};{FURTHER}")
