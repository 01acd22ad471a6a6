"""A command's search is listed under its operator, and never blames the user whose account it used (rules 115, 116)."""

from datetime import timedelta

import pytest

from handlers.digest import DigestContext
from handlers.history.digest import unusual_use
from handlers.reviews.digest import queries_refused
from messages.history import HistoryPatientAudited
from messages.patient import PatientProposalsListed
from messages.values.operators import build_app_id
from tests.conformance.history.looks import JO, NORA, describe, open_office
from tests.helpers.people import PRESCRIBER, open_account
from tests.helpers.records import NOW

COMMAND = {"sender": "pmp", "app_id": build_app_id("olga", "uid:1000")}


@pytest.fixture
async def office(store):
    return await open_office(store)


async def list_rows(office, section):
    tomorrow = office.programme.policy.day_begins(NOW.date() + timedelta(days=1))
    return (
        await office.store.read(lambda tx: section(DigestContext(tx=tx, programme=office.programme, now=tomorrow)))
    ).rows


async def test_a_search_for_the_name_on_the_account_is_listed_under_whoever_made_it(office):
    await office.ask("ADA", *NORA, envelope=COMMAND)
    assert await list_rows(office, unusual_use) == ()
    await office.ask("ADA", "Tom", "Prescriber", "1960-05-05", envelope=COMMAND)
    assert await list_rows(office, unusual_use) == ("operator:olga: name on account (1 search)",)
    await office.ask("ADA", "Tom", "Prescriber", "1960-05-05")
    assert await list_rows(office, unusual_use) == (
        "operator:olga: name on account (1 search)",
        "ADA: same last name (1 search)",
    )


async def test_an_administrators_other_searches_by_command_are_the_operators_too(office):
    patient = describe(("Tom", "Sample JO", "1960-05-05"))
    period = {"from_on": NOW.date(), "to_on": NOW.date()}
    await office.open(
        HistoryPatientAudited, requester="JO", patient=patient, period=period, reason="Test.", envelope=COMMAND
    )
    await office.open(PatientProposalsListed, administrator=JO, patient=patient, envelope=COMMAND)
    assert await list_rows(office, unusual_use) == ("operator:olga: name on account (2 searches)",)


async def test_an_operators_guesses_add_up_across_accounts(office):
    await open_account(office.store, "BEN", PRESCRIBER)
    for day in range(10, 20):
        for account_id, year in (("ADA", 1950), ("BEN", 1951)):
            await office.ask(account_id, "Nobody", "Known", f"{year}-01-{day}", envelope=COMMAND)
    assert await list_rows(office, unusual_use) == ("operator:olga: guessing (1 occurrence)",)


async def test_an_operator_counts_as_one_of_the_many_users_for_a_patient(office):
    doctors = [f"DR{number}" for number in range(5)]
    for doctor in doctors:
        await open_account(office.store, doctor, PRESCRIBER)
        await office.ask(doctor, *NORA, envelope=COMMAND)
    assert await list_rows(office, unusual_use) == ()
    for doctor in doctors[:4]:
        await office.ask(doctor, *NORA)
    listed = {row.partition(": ")[0] for row in await list_rows(office, unusual_use)}
    assert listed == {*doctors[:4], "operator:olga"}


@pytest.mark.long
async def test_an_operators_reports_on_untreated_patients_are_compared_with_the_accounts_role(office):
    await open_account(office.store, "BEN", PRESCRIBER, dea="BT1234563")
    for _ in range(20):
        await office.ask("BEN", *NORA, envelope=COMMAND)
        await office.ask("ADA", *NORA)
        await office.ask("ADA", *NORA)
        office.now += timedelta(minutes=1)
    await office.ask("BEN", *NORA)
    await office.ask("ADA", *NORA)
    await office.ask("ADA", *NORA)
    assert await list_rows(office, unusual_use) == ("operator:olga: no treatment (20 searches)",)


async def test_only_the_users_own_denied_searches_open_a_complaint(office):
    for envelope in (COMMAND, COMMAND, {}, {}, COMMAND):
        await office.refused("KIM", *NORA, case_number="NONE", envelope=envelope)
    assert await office.count("conduct_cases") == 0
    assert await list_rows(office, queries_refused) == (
        "operator:olga: no active case (3 attempts)",
        "KIM: no active case (2 attempts)",
    )
    await office.refused("KIM", *NORA, case_number="NONE")
    assert await office.count("conduct_cases") == 1
