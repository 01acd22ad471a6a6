"""Administrators see requests that wait and unusual use, without any patient (rules 96, 115)."""

from dataclasses import replace
from datetime import date, timedelta
from pathlib import Path

import pytest

from handlers.digest import DigestContext
from handlers.history.digest import duplicates_found, mixes_reported, requests_waiting, unusual_use
from handlers.patients.keys import Person, patient_key
from handlers.program.roles import load_roles
from messages.account import AccountProfileChanged
from messages.dispenser import DispenserRegistered
from messages.history import HistoryPatientAudited
from messages.patient import PatientMerged, PatientProposalsListed
from messages.review import ReviewCaseOpened
from store.contract import Transaction
from store.operations import follow_ups
from store.patients import proposals
from store.registration import agencies
from tests.helpers.histories import SearchOffice
from tests.helpers.patient_matches import ADMINISTRATOR
from tests.helpers.people import OFFICER, PRESCRIBER, open_account
from tests.helpers.records import NOW, know_drugs
from tests.unit.handlers.bench import HandlerBench

TOMORROW = NOW.date() + timedelta(days=1)


async def rows(office: SearchOffice, today: date = TOMORROW) -> tuple[str, ...]:
    """Return what stands in the section about unusual use."""
    return (await office.store.read(lambda tx: unusual_use(digest(office, tx, today)))).rows


def digest(office: SearchOffice, tx: Transaction, today: date = TOMORROW) -> DigestContext:
    """Return the context of the administrators' email of a day."""
    return DigestContext(tx=tx, programme=office.programme, now=office.programme.policy.day_begins(today))


@pytest.mark.long
async def test_rule_115_unusual_use_is_listed_by_user_and_pattern(bench: HandlerBench) -> None:
    """Looking for oneself, for one's family, for one person with many others, and trying many names."""
    office = SearchOffice(bench.store)
    await know_drugs(bench.store)
    users = [f"DR{number}" for number in range(5)]
    for user in users:
        await open_account(bench.store, user, PRESCRIBER, dea="AS1234563" if user == "DR0" else "")
    await office.fills("Robin", "Example", "1980-01-31")
    await office.fills("Kim", "Sample DR1", "1980-01-31")
    await office.read_all()
    assert await rows(office) == ()
    await office.ask("DR0", "Sam", "Sample DR0", "1980-01-31")
    await office.ask("DR1", "Kim", "Sample DR1", "1980-01-31")
    for user in users:
        await office.ask(user, "Robin", "Example", "1980-01-31")
    for year in range(1960, 1980):
        await office.ask("DR2", "Nobody", "Known", f"{year}-01-31")
    assert await rows(office) == (
        "DR0: own record (1 search)",
        "DR2: guessing (1 occurrence)",
        "DR1: same last name (1 search)",
    )
    await open_account(bench.store, "DR5", PRESCRIBER)
    await office.ask("DR5", "Robin", "Example", "1980-01-31")
    assert "DR5: many users for one person (1 search)" in await rows(office), "five of them never treated Robin"


OWN_NAME = {"first_name": "Sam", "last_name": "Quintrell"}


@pytest.mark.parametrize(
    ("name", "other_names", "pattern"),
    [
        (("Sam", "Maiden"), (OWN_NAME,), "own record"),
        (("Sam", "Quintrell"), (OWN_NAME,), "own record"),
        (("Quintrell", "Sam"), (), "own record"),
        (("Kim", "Maiden"), (OWN_NAME | {"first_name": "Kim"},), "same last name"),
        (("Quintrell", "Other"), (), None),
    ],
)
async def test_rule_115_each_searched_name_is_compared_with_the_users(bench, name, other_names, pattern):
    office = SearchOffice(bench.store)
    await open_account(bench.store, "DR0", PRESCRIBER, last_name="Quintrell")
    await office.ask("DR0", *name, "1980-01-31", other_names=other_names)
    assert await rows(office) == ((f"DR0: {pattern} (1 search)",) if pattern else ())


async def test_rule_115_a_prescriber_still_treats_a_patient_who_was_merged_into_another_spelling(bench):
    office = SearchOffice(bench.store)
    await open_account(bench.store, "DR0", PRESCRIBER, last_name="Fennelly", dea="AS1234563")
    colleague = {"dea": "BT1234563", "last_name": "OTHER", "first_name": "LOU"}
    await office.fills("Nora", "Fennelly", "1961-04-09")
    await office.fills("Nora", "Fenelly", "1961-04-09", prescriber=colleague)
    own, other = (patient_key(Person(name, "Nora", "1961-04-09", "F", "")) for name in ("Fennelly", "Fenelly"))
    await office.send(PatientMerged(patient_id=other, same_as=(own,), **ADMINISTRATOR))
    await office.read_all()
    assert (await office.ask("DR0", "Nora", "Fennelly", "1961-04-09")).outcome == "complete"
    assert await rows(office) == ()


async def test_rule_115_administrators_who_search_for_a_namesake_are_listed(
    bench: HandlerBench, tmp_path: Path
) -> None:
    """A site can add such roles. A role that has left the table does not stop the email."""
    (tmp_path / "roles.toml").write_text('[role]\n"Program Auditor" = "admin"\n')
    office = SearchOffice(bench.store)
    standard = office.programme
    office.programme = replace(standard, roles=load_roles(tmp_path / "roles.toml"))
    for user in ("AL", "AUD", "DR0"):
        await open_account(bench.store, user, PRESCRIBER)
        await office.ask(user, "Kim", f"Sample {user}", "1980-01-31")
    await bench.change("UPDATE accounts SET role = 'Admin' WHERE account_id = 'AL'")
    await bench.change("UPDATE accounts SET role = 'Program Auditor' WHERE account_id = 'AUD'")
    listed = tuple(f"{user}: same last name (1 search)" for user in ("AL", "AUD", "DR0"))
    assert await rows(office) == listed
    office.programme = standard
    assert await rows(office) == listed


async def test_rule_115_of_an_administrators_work_only_searches_for_the_own_name_are_unusual(bench):
    office = SearchOffice(bench.store)
    await know_drugs(bench.store)
    await office.fills("Robin", "Example", "1980-01-31")
    administrators = [f"AL{number}" for number in range(5)]

    async def search_everywhere(user, first_name, last_name):
        patient = {"first_name": first_name, "last_name": last_name, "date_of_birth": date(1980, 1, 31)}
        period = {"from_on": NOW.date(), "to_on": NOW.date()}
        await office.ask(user, first_name, last_name, "1980-01-31", reason="A complaint.")
        await office.open(HistoryPatientAudited, requester=user, patient=patient, period=period, reason="A complaint.")
        await office.open(PatientProposalsListed, administrator=f"{user}@example.org", patient=patient)

    for user in administrators:
        await open_account(bench.store, user, "Admin")
        await search_everywhere(user, "Robin", "Example")
    assert await rows(office) == ()
    await search_everywhere("AL1", "Sam", "Sample AL1")
    assert await rows(office) == ("AL1: own record (3 searches)",)


@pytest.mark.long
async def test_rule_115_a_user_who_treats_few_of_the_patients_is_listed(bench: HandlerBench) -> None:
    """Others of the role treat theirs. A pharmacist treats the patients of the pharmacy on the form."""
    office = SearchOffice(bench.store)
    await know_drugs(bench.store)
    await open_account(bench.store, "DR0", PRESCRIBER, dea="AS1234563")
    await open_account(bench.store, "DR1", PRESCRIBER, dea="BT1234563")
    await open_account(bench.store, "RX", "Pharmacist", ncpdp="0700004")
    pharmacy = DispenserRegistered(
        dea="AB1234563",
        ncpdp="0700004",
        name="ELM STREET PHARMACY",
        dispenser_kind="pharmacy",
        submitters=("portal",),
        contact_email="elm@example.org",
    )
    await office.send(pharmacy)
    await office.fills("Robin", "Example", "1980-01-31")
    await office.read_all()
    for users in (("DR0", "DR1", "RX"), ("DR0",), ("DR0",)):
        for user in users:
            for _ in range(20):
                await office.ask(user, "Robin", "Example", "1980-01-31")
        office.now += timedelta(minutes=11)
    assert await rows(office) == ("DR1: no treatment (20 searches)",)


@pytest.mark.parametrize(
    ("role", "numbers", "new_pharmacy", "is_listed"),
    [
        ("Pharmacist", {"ncpdp": "0700004"}, None, True),
        ("Pharmacist", {"ncpdp": "0700004"}, "1234563", False),
        ("Pharmacist", {"ncpdp": "1234563"}, "0700004", True),
        ("Pharmacist", {"npi": "1234567893"}, None, False),
        (PRESCRIBER, {"npi": "1234567893"}, None, True),
    ],
)
async def test_rule_115_only_users_whom_a_fill_can_name_are_checked(
    bench, monkeypatch, role, numbers, new_pharmacy, is_listed
):
    monkeypatch.setattr("handlers.history.auditing.treating._UNTREATED_LOOKS_MIN", 1)
    monkeypatch.setattr("handlers.history.auditing.treating._TIMES_USUAL", 1)
    office = SearchOffice(bench.store)
    await open_account(bench.store, "RX", role, **numbers)
    contact = {"submitters": ("portal",), "contact_email": "elm@example.org"}
    await office.send(
        DispenserRegistered(
            dea="AB1234563", ncpdp="0700004", name="ELM STREET PHARMACY", dispenser_kind="pharmacy", **contact
        )
    )
    await office.send(AccountProfileChanged(account_id="RX", facility="Oak Pharmacy", ncpdp=new_pharmacy))
    await office.fills("Robin", "Example", "1980-01-31", filled_on=office.now.date() - timedelta(days=200))
    await office.read_all()
    await office.ask("RX", "Robin", "Example", "1980-01-31")
    assert bool(await rows(office)) == is_listed


async def test_rule_11_only_another_untreated_patient_brings_a_finished_task_back(bench, monkeypatch):
    monkeypatch.setattr("handlers.history.auditing.treating._UNTREATED_LOOKS_MIN", 1)
    monkeypatch.setattr("handlers.history.auditing.treating._TIMES_USUAL", 1)
    office = SearchOffice(bench.store)
    await open_account(bench.store, "DR0", PRESCRIBER, dea="AS1234563")
    await office.fills("Robin", "Example", "1980-01-31")
    await office.fills(
        "Kim", "Other", "1990-01-31", prescriber={"dea": "BT1234563", "last_name": "B", "first_name": "T"}
    )
    await office.read_all()

    async def write_email(tx):
        context = digest(office, tx, office.now.date())
        entries = (await unusual_use(context)).entries
        for write in context.writes:
            await write(context)
        return entries

    async def search_and_list(*patient):
        await office.ask("DR0", *patient)
        office.now += timedelta(days=1)
        return await bench.store.write(write_email)

    (task,) = await search_and_list("Kim", "Other", "1990-01-31")
    await bench.store.write(
        lambda tx: follow_ups.record(tx, "unusual-use", task.task, task.newest, by="a@example.org", now=office.now)
    )
    assert not await search_and_list("Robin", "Example", "1980-01-31")
    assert len(await search_and_list("Kim", "Other", "1990-01-31")) == 1
    (task,) = await search_and_list("Kim", "Other", "1990-01-31")
    assert task.sentence() == "DR0: no treatment (3 searches)"
    (unchanged,) = await search_and_list("Robin", "Example", "1980-01-31")
    assert unchanged.newest == task.newest


async def test_rule_96_a_request_of_an_investigator_waits_in_the_list(bench: HandlerBench) -> None:
    """The row names the request and who asked."""
    office = SearchOffice(bench.store)
    await open_account(bench.store, "KIM", OFFICER)
    await bench.store.write(
        lambda tx: agencies.record_training(tx, "KIM", trained_on=NOW.date(), by="a@example.org", now=NOW)
    )
    await office.send(ReviewCaseOpened(account_id="KIM", case_number="C-1"))
    await office.defer("KIM", "Robin", "Example", "1980-01-31", request_id="P-1", case_number="C-1")
    listed = await bench.store.read(lambda tx: requests_waiting(digest(office, tx)))
    assert listed.rows == ("P-1, submitted by KIM 1 day ago",)


async def test_rule_117_doubtful_patients_are_counted_and_not_named(bench: HandlerBench) -> None:
    """New proposals appear once. A report that may show two people stays until somebody decides."""
    office = SearchOffice(bench.store)
    one, two, three = ("a" * 32, "b" * 32, "c" * 32)

    async def unit(tx: Transaction) -> None:
        await proposals.propose_match(tx, one, two, ["same street"], now=NOW)
        await proposals.propose_match(
            tx, three, "", ["two persons in one report: request P-1"], now=NOW, text="Not mine."
        )

    await bench.store.write(unit)
    for days, expected in ((1, "Review 1 possible patient match (1 new)"), (2, "")):
        today = NOW.date() + timedelta(days=days)

        async def sections(tx: Transaction, today: date = today) -> list[str]:
            context = digest(office, tx, today)
            return [*(await duplicates_found(context)).rows, *(await mixes_reported(context)).rows]

        reported = f"2, reported {'1 day' if days == 1 else '2 days'} ago"
        assert await bench.store.read(sections) == [*([expected] if expected else []), reported]


async def test_rule_115_new_patients_are_not_unusual_below_the_daily_threshold(bench: HandlerBench) -> None:
    """Twenty different people are a day's schedule. A site sets how many are too many."""
    office = SearchOffice(bench.store)
    await open_account(bench.store, "DR0", PRESCRIBER)
    for number in range(20):
        await office.ask("DR0", "Kim", "New" + "abcdefghijklmnopqrst"[number] * 2, f"{1960 + number}-01-31")
    assert await rows(office) == ()
    policy = office.programme.policy.model_copy(update={"history_unmatched_daily_max": 19})
    office.programme = replace(office.programme, policy=policy)
    assert await rows(office) == ("DR0: many unmatched people (1 occurrence)",)


async def test_rule_115_the_audit_of_a_patient_without_a_first_name_does_not_stop_the_list(bench):
    office = SearchOffice(bench.store)
    await open_account(bench.store, "AL", "Admin", last_name="Rivera")
    await office.fills("Ana", "Rivera", "1971-03-09")
    await bench.change("UPDATE dispensations SET patient_first_name = ''")
    await office.read_all()
    await office.open(
        HistoryPatientAudited,
        requester="AL",
        patient={"first_name": "FNU", "last_name": "Rivera", "date_of_birth": date(1971, 3, 9)},
        patient_ids=(patient_key(Person("Rivera", "", "1971-03-09", "F", "")),),
        period={"from_on": NOW.date(), "to_on": NOW.date()},
        reason="A complaint.",
    )
    assert await rows(office) == ("AL: same last name (1 search)",)
