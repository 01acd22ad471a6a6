"""The acceptance scenarios of patients' histories, in the words of their specification, on both stores."""

import asyncio
from dataclasses import replace
from datetime import date, timedelta

import pytest

from handlers.outcomes import Done, Refuse
from messages.delegate import DelegateUnlinked
from messages.history import (
    HistoryActivityRequested,
    HistoryReportCollected,
    HistoryReportReopened,
    HistoryRequestDecided,
    HistoryRequestsListed,
    Period,
)
from messages.history_report import HistoryAnswer
from messages.patient import PatientToldApart
from messages.review import ReviewCaseOpened
from store.contract import Store
from store.messaging import inbox
from store.registration import agencies
from tests.helpers.drug_table import put_drugs
from tests.helpers.histories import SearchOffice, a_key
from tests.helpers.people import DELEGATE, OFFICER, PRESCRIBER, link, open_account
from tests.helpers.records import OPIOID, drug, envelope, handle, know_drugs, receive, record

pytestmark = pytest.mark.concurrent


@pytest.fixture
async def office(store: Store) -> SearchOffice:
    """Dr. Ada Sample has an account, and so has her delegate Lee Clerk."""
    await know_drugs(store)
    await open_account(store, "ADA", PRESCRIBER, dea="AS1234563")
    await open_account(store, "LEE", DELEGATE)
    await link(store, "LEE", "ADA")
    return SearchOffice(store)


def collecting(requester: str, request_id: str) -> HistoryReportCollected:
    """Return the message that collects a report."""
    return HistoryReportCollected(requester=requester, request_id=request_id, answer_key=a_key())


def fills_of(answer: HistoryAnswer) -> int:
    """Return the number of fills in the report."""
    assert answer.report is not None, answer.outcome
    return len(answer.report.fills)


async def test_scenario_1(office: SearchOffice) -> None:
    """Robin Example has 12 fills. Dr. Ada Sample asks by names and birth date: 12 fills; a review counts (rule 105)."""
    await office.fills("Robin", "Example", "1980-01-31", 12)
    await office.read_all()
    answer = await office.ask("ADA", "Robin", "Example", "1980-01-31")
    assert (answer.outcome, fills_of(answer)) == ("complete", 12)
    assert await office.count("reviews") == 1


async def test_two_messages_with_one_request_id_at_once_get_the_same_report(office: SearchOffice) -> None:
    for request_id in ("R-1", "R-2"):  # The first round may be taken in turns, while connections are opened.
        repeats = [office.open(HistoryActivityRequested, requester="ADA", request_id=request_id) for _ in range(2)]
        first, second = await asyncio.gather(*repeats)
        assert first.report is not None
        assert second.report is not None
        assert first.report.report_id == second.report.report_id
    assert await office.count("history_requests") == 2


@pytest.mark.parametrize(("days_max", "days"), [(180, 180), (1096, 365)])
async def test_the_default_period_is_no_longer_than_the_maximum(office: SearchOffice, days_max: int, days: int) -> None:
    policy = office.programme.policy.model_copy(update={"history_days_max": days_max})
    office.programme = replace(office.programme, policy=policy)
    await office.fills("Robin", "Example", "1980-01-31")
    await office.read_all()
    report = (await office.ask("ADA", "Robin", "Example", "1980-01-31")).report
    assert report is not None
    assert (report.period.to_on - report.period.from_on).days == days


async def test_scenario_2(office: SearchOffice) -> None:
    """A record of Robert Example-Moore. Dr. Sample asks for Bob Moore: she chooses from a list without drugs."""
    await office.fills("Robert", "Example-Moore", "1975-05-06", 2)
    await office.read_all()
    answer = await office.ask("ADA", "Bob", "Moore", "1975-05-06")
    assert (answer.outcome, answer.report) == ("choose", None)
    (listed,) = answer.persons
    assert (listed.last_name, listed.town, listed.is_exact) == ("EXAMPLE-MOORE", "HARTFORD", False)
    assert fills_of(await office.choose("ADA", answer, 1)) == 2


async def test_scenario_3(office: SearchOffice) -> None:
    """The twins Alex and Alice Example. Alex is asked for: only Alex's fills; Alice is named as similar (rule 85)."""
    await office.fills("Alex", "Example", "2001-02-03", 2)
    await office.fills("Alice", "Example", "2001-02-03", 3)
    await office.read_all()
    answer = await office.ask("ADA", "Alex", "Example", "2001-02-03")
    assert fills_of(answer) == 2
    assert answer.report is not None
    assert answer.report.patient is not None
    assert [one.first_name for one in answer.report.patient.similar or ()] == ["ALICE"]


async def test_scenario_4(office: SearchOffice) -> None:
    """Two Maria Samples, born on one day, told apart. One is asked for: the list shows both towns."""
    towns = {"06103": "HARTFORD", "06510": "NEW HAVEN"}
    for number, (zip_code, town) in enumerate(towns.items(), start=1):
        await office.fills("Maria", "Sample", "1990-09-09", number, patient={"zip": zip_code, "city": town})
    await office.read_all()
    together = await office.ask("ADA", "Maria", "Sample", "1990-09-09")
    assert fills_of(together) == 3
    rows = await office.store.read(lambda tx: tx.rows("every.patient_records"))
    key = rows[0]["patient_key"]
    await office.send(PatientToldApart(patient_id=key, administrator="a@example.org", reason="Two persons."))
    await office.read_all()
    answer = await office.ask("ADA", "Maria", "Sample", "1990-09-09")
    assert answer.outcome == "choose"
    assert {one.town for one in answer.persons} == set(towns.values())
    number = next(one.no for one in answer.persons if one.town == "NEW HAVEN")
    assert fills_of(await office.choose("ADA", answer, number)) == 2


async def test_scenario_5(office: SearchOffice) -> None:
    """Sam Newman has no fills. Dr. Sample asks, prescribes, and the fill arrives next day: no review is missed (rule 106)."""
    office.now -= timedelta(days=1)
    asked_on = office.now.date()
    answer = await office.ask("ADA", "Sam", "Newman", "1966-06-06")
    assert answer.outcome == "no-data"
    office.now += timedelta(days=1)
    await office.fills("Sam", "Newman", "1966-06-06", filled_on=office.now.date(), written_on=asked_on.isoformat())
    await office.fills("Kim", "Other", "1966-06-06", filled_on=office.now.date(), written_on=asked_on.isoformat())
    await office.read_all()
    missed = await office.store.read(lambda tx: tx.rows("every.missed_reviews"))
    assert len(missed) == 1, "only Kim's, who was never looked at"


async def test_scenario_6(office: SearchOffice) -> None:
    """Lee Clerk is Dr. Sample's delegate. The link ends: the next request is disallowed (rules 95, 114).

    Earlier ones stay in Dr. Sample's history.
    """
    await office.fills("Robin", "Example", "1980-01-31")
    answer = await office.ask("LEE", "Robin", "Example", "1980-01-31", on_behalf_of="ADA")
    assert fills_of(answer) == 1
    assert answer.report is not None
    assert answer.report.on_behalf_of == "Sam Sample ADA"
    await office.send(DelegateUnlinked(delegate="lee@example.org", supervisor="ada@example.org", by="supervisor"))
    refusal = await office.refused("LEE", "Robin", "Example", "1980-01-31", on_behalf_of="ADA")
    assert (refusal.code, refusal.result) == ("not_linked", {"outcome": "disallowed"})
    listed = await office.open(HistoryRequestsListed, requester="ADA")
    assert [(one.requester, one.on_behalf_of, one.state) for one in listed.requests or ()] == [
        ("LEE", "ADA", "complete")
    ]


async def investigator(office: SearchOffice) -> None:
    """Trooper Kim Case has an account, the training and an open case."""
    await open_account(office.store, "KIM", OFFICER)
    await office.store.write(
        lambda tx: agencies.record_training(tx, "KIM", trained_on=office.now.date(), by="a@example.org", now=office.now)
    )
    await office.send(ReviewCaseOpened(account_id="KIM", case_number="C-1"))


async def test_scenario_7(office: SearchOffice) -> None:
    """Trooper Kim Case has an active case. An administrator approves January to June: only those fills, without MME (rule 96)."""
    await investigator(office)
    await office.fills("Robin", "Example", "1980-01-31", 12)
    await office.defer("KIM", "Robin", "Example", "1980-01-31", request_id="P-KIM", case_number="C-1")
    assert isinstance(await office.send(collecting("KIM", "P-KIM")), Refuse)
    period = Period(from_on=date(2026, 1, 1), to_on=date(2026, 6, 30))
    decision = HistoryRequestDecided(
        request_id="P-KIM", administrator="a@example.org", decision="approve", period=period
    )
    assert await office.send(decision) == Done()
    assert isinstance(await office.send(decision), Refuse), "one decision is enough"
    answer = await office.open(HistoryReportCollected, requester="KIM", request_id="P-KIM")
    assert fills_of(answer) == 6
    assert "mme" not in answer.model_dump_json(exclude_none=True)
    assert await office.count("reviews") == 0


async def test_scenario_8(office: SearchOffice) -> None:
    """The same trooper. One case number is mistyped: refused; no conduct case."""
    await investigator(office)
    refusal = await office.refused("KIM", "Robin", "Example", "1980-01-31", case_number="C-7")
    assert refusal.code == "no_active_case"
    assert await office.count("conduct_cases") == 0


async def test_scenario_12(office: SearchOffice) -> None:
    """A report of last year. A fill is revised and the drug table reloaded: reopening gives the same SHA-256 (rule 112)."""
    await office.fills("Robin", "Example", "1980-01-31", 3)
    first = await office.ask("ADA", "Robin", "Example", "1980-01-31", request_id="P-1")
    await office.fills("Robin", "Example", "1980-01-31", 2)
    await office.store.write(lambda tx: put_drugs(tx, [drug(OPIOID, "III", "opioid")], now=office.now))
    office.now += timedelta(days=365)
    again = await office.open(HistoryReportReopened, requester="ADA", request_id="P-1", reason="A court asked for it.")
    assert again == first
    rows = await office.store.read(lambda tx: tx.rows("history.copies", request_id="P-1"))
    assert len(rows) == 2
    assert len({row["sha256"] for row in rows}) == 1


async def test_scenario_14(office: SearchOffice) -> None:
    """A fill stored one second ago. Its patient is asked for: the fill is in the report."""
    await office.read_all()
    await office.fills("Robin", "Example", "1980-01-31")
    assert fills_of(await office.ask("ADA", "Robin", "Example", "1980-01-31")) == 1


async def test_an_unfinished_search_does_not_say_that_there_are_no_fills(
    office: SearchOffice, monkeypatch: pytest.MonkeyPatch
) -> None:
    """If the projection stands still, the patient may be among the records that a search leaves out (rule 81)."""
    monkeypatch.setattr("store.history.fills.SEARCHED_MAX", 2)
    monkeypatch.setattr("store.history.fills.UNREAD_MAX", 1)
    await office.fills("Kim", "Other", "1966-06-06", 3)
    answer = await office.ask("ADA", "Sam", "Newman", "1966-06-06")
    assert answer.outcome == "error"
    assert answer.text and "search again" in answer.text
    await office.read_all()
    assert (await office.ask("ADA", "Sam", "Newman", "1966-06-06")).outcome == "no-data"


async def test_rule_90_a_new_fill_is_shown_if_the_user_mistyped_the_birth_date(office: SearchOffice) -> None:
    await office.fills("Robin", "Example", "1980-01-31")
    await office.read_all()
    await office.fills("Robin", "Example", "1980-01-31")
    answer = await office.ask("ADA", "Robin", "Example", "1980-01-30")
    assert fills_of(await office.choose("ADA", answer, 1)) == 2


async def test_rule_90_a_fill_whose_message_had_to_wait_is_never_denied(office: SearchOffice) -> None:
    """The projection passed the message while it waited. Until it reads it again, the search reads it itself."""
    message = envelope(record())
    seq = await office.store.write(lambda tx: receive(tx, message))
    await office.store.write(lambda tx: inbox.settle(tx, seq, "waiting", None, office.now))
    await office.read_all()
    assert (await office.ask("ADA", "Robin", "Example", "1980-01-01")).outcome == "no-data"
    await office.store.write(lambda tx: handle(tx, message, seq))
    await office.store.write(lambda tx: inbox.settle(tx, seq, "done", None, office.now))
    assert fills_of(await office.ask("ADA", "Robin", "Example", "1980-01-01")) == 1
    assert (await office.ask("ADA", "Sam", "Newman", "1966-06-06")).outcome == "no-data"
    await office.read_all()
    assert fills_of(await office.ask("ADA", "Robin", "Example", "1980-01-01")) == 1
