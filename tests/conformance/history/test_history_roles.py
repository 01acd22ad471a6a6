"""What the other roles get: administrators, medical examiners, prescribers about themselves, and patients (rules 99–104)."""

from datetime import date, timedelta
from functools import partial
from typing import Any

import pytest

from frontends.patient_report.page import report_page
from handlers.outcomes import Refuse
from messages.history import HistoryActivityRequested, HistoryCopyRequested, HistoryReportReopened, Period
from messages.history_report import HistoryAnswer
from messages.patient import IdentifyingFacts, NamedPatient, PatientAlertPosted
from messages.review import ReviewCaseClosed, ReviewCaseOpened
from store.contract import Store
from store.registration import agencies
from tests.conformance.history.identities import PASSPORT
from tests.helpers.histories import SearchOffice, a_key
from tests.helpers.people import OFFICER, PRESCRIBER, open_account
from tests.helpers.records import bring, know_drugs, record

ROBIN = ("Robin", "Example", "1980-01-31")
SAM = {"last_name": "PRESCRIBER", "first_name": "SAM"}


@pytest.fixture
async def office(store: Store) -> SearchOffice:
    """Dr. Ada Sample, the trooper Kim Case with an open case, and the administrator Jo Office have accounts."""
    await know_drugs(store)
    await open_account(store, "ADA", PRESCRIBER, last_name="Sample-Prescriber", dea="AS1234563", npi="1234567893")
    await open_account(store, "JO", "Admin")
    office = SearchOffice(store)
    for name, role in (("KIM", OFFICER), ("EXAMINER", "Medical Examiner")):
        await open_account(store, name, role)
        train = partial(
            agencies.record_training, registration_id=name, trained_on=office.now.date(), by="a@x.org", now=office.now
        )
        await store.write(train)
        await office.send(ReviewCaseOpened(account_id=name, case_number="C-1"))
    return office


def prescriptions(answer: HistoryAnswer) -> list[str]:
    """Return the prescription numbers in the report, newest first."""
    assert answer.report is not None, answer
    return [fill.prescription_number for fill in answer.report.fills]


async def listed(office: SearchOffice, requester: str, **fields: Any) -> HistoryAnswer:
    """Ask for the fills of a prescriber or a pharmacy."""
    return await office.open(HistoryActivityRequested, requester=requester, request_id="P-1", **fields)


async def test_rule_102_a_prescriber_lists_the_fills_under_their_own_numbers(office: SearchOffice) -> None:
    """Records of other prescribers are left out. A fill that was stored a second ago is there."""
    await office.fills(*ROBIN, 2)
    await office.read_all()
    await office.fills("Kim", "Other", "1966-06-06", prescriber=SAM | {"npi": "1234567893"})
    await office.fills(*ROBIN, prescriber=SAM | {"dea": "BT1234563"})
    answer = await listed(office, "ADA")
    assert answer.report is not None
    assert (len(answer.report.fills), answer.report.patient) == (3, None)
    assert {one.last_name for one in answer.report.patients or ()} == {"EXAMPLE", "OTHER"}


async def test_rule_102_a_corrected_fill_changes_its_prescriber_at_once(office):
    """The projection's index has it under the wrong prescriber until the correction is read."""
    await open_account(office.store, "EVE", PRESCRIBER, last_name="Prescriber", dea="BT1234563")
    filled_on = office.now.date() - timedelta(days=5)
    await bring(office.store, record("RX", filled_on=filled_on))
    await office.read_all()
    await bring(office.store, record("RX", filled_on=filled_on, status="revise", prescriber=SAM | {"dea": "BT1234563"}))
    for turn in ("before", "after"):
        for reader, expected in (("ADA", []), ("EVE", ["RX"])):
            answer = await office.open(HistoryActivityRequested, requester=reader, request_id=f"{reader}-{turn}")
            assert prescriptions(answer) == expected
        await office.read_all()


async def test_rule_102_the_number_of_another_prescriber_opens_nothing(office: SearchOffice) -> None:
    """Own fills under a second number do not help. The real prescriber still sees a fill under a false name."""
    await open_account(office.store, "EVE", PRESCRIBER, last_name="Stranger", dea="BT1234563", npi="1234567893")
    stranger = {"last_name": "STRANGER", "first_name": "EVE"}
    await office.fills(*ROBIN, 2, prescriber=SAM | {"npi": "1234567893"})
    await office.fills(*ROBIN, prescriber=stranger | {"npi": "1234567893"})
    await office.fills(*ROBIN, 3, prescriber=stranger | {"dea": "BT1234563"})
    outcome = await office.send(HistoryActivityRequested(requester="EVE", request_id="P-2", answer_key=a_key()))
    assert isinstance(outcome, Refuse)
    assert (outcome.code, await office.count("history_releases"), await office.count("refused_queries")) == (
        "number_of_another",
        0,
        1,
    )
    assert len(prescriptions(await listed(office, "ADA"))) == 3


@pytest.mark.parametrize(("own_npi", "is_served"), [("1234567893", True), (None, False)])
async def test_rule_102_a_fill_with_both_numbers_counts_for_the_npi_too(office, own_npi, is_served):
    await office.fills(*ROBIN, 3, prescriber=SAM | {"dea": "AS1234563", "npi": own_npi})
    await office.fills(*ROBIN, prescriber=SAM | {"npi": "1234567893", "last_name": "FORMER"})
    outcome = await office.send(HistoryActivityRequested(requester="ADA", request_id="P-1", answer_key=a_key()))
    assert isinstance(outcome, Refuse) is not is_served


async def test_rule_102_a_long_list_ends_with_a_whole_day(
    office: SearchOffice, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The answer says for which days to ask next, so that no fill is missing or twice in a list."""
    await office.fills(*ROBIN, 3)
    await office.fills("Kim", "Other", "1966-06-06", 3)
    monkeypatch.setattr("handlers.history.activity_reports.activity.FILLS_MAX", 3)
    first = await listed(office, "ADA")
    assert first.report is not None
    assert len(prescriptions(first)) == 2
    assert first.text
    last_day = first.report.period.from_on - timedelta(days=1)
    assert f"ends on {last_day:%B %-d, %Y}" in first.text
    period = Period(from_on=last_day - timedelta(days=300), to_on=last_day)
    others = await office.open(HistoryActivityRequested, requester="ADA", request_id="P-2", period=period)
    assert not {*prescriptions(first)} & {*prescriptions(others)}


async def test_scenario_9(office: SearchOffice) -> None:
    """A subpoena. Administrator Jo Office asks for a pharmacy, with that reason: the report; no conduct case (rule 100)."""
    await office.fills(*ROBIN, 2)
    answer = await listed(office, "JO", pharmacy="ab1234563", reason="A subpoena.")
    assert len(prescriptions(answer)) == 2
    by_npi = await office.open(
        HistoryActivityRequested, requester="JO", request_id="P-2", prescriber="1234567893", reason="A subpoena."
    )
    assert prescriptions(by_npi) == prescriptions(answer), "the account has both numbers"
    assert await office.count("conduct_cases") == 0


async def test_nobody_else_lists_the_fills_of_others(office: SearchOffice) -> None:
    """Each refusal has its own code, and nothing is searched."""
    for requester, fields, code in (
        ("JO", {"pharmacy": "AB1234563"}, "field_missing"),
        ("JO", {"reason": "A subpoena."}, "field_missing"),
        ("ADA", {"prescriber": "BT1234563"}, "own_fills_only"),
        ("KIM", {}, "no_numbers"),
        ("EXAMINER", {}, "no_numbers"),
    ):
        asked = {"requester": requester, "request_id": "P-1", "answer_key": a_key()} | fields
        outcome = await office.send(HistoryActivityRequested.model_validate(asked))
        assert isinstance(outcome, Refuse)
        assert (outcome.code, requester) == (code, requester)
    assert await office.count("history_requests") == 0


async def test_rule_99_a_medical_examiner_gets_the_report_up_to_the_date_of_death(office: SearchOffice) -> None:
    """Nobody has to approve it."""
    await office.fills(*ROBIN, 3)
    died = office.now.date() - timedelta(days=20)
    answer = await office.ask("EXAMINER", *ROBIN, case_number="C-1", date_of_death=died)
    assert answer.report is not None
    assert (len(answer.report.fills), answer.report.period.to_on) == (2, died)
    assert answer.report.indicators is not None


@pytest.mark.parametrize("first_name", ["Robin", "Robyn"], ids=["found at once", "chosen from a list"])
async def test_rule_99_an_examiners_report_describes_the_patient_at_death(
    office: SearchOffice, first_name: str
) -> None:
    """The period ends before the death, and the patient would have turned 60 since."""
    died = office.now.date() - timedelta(days=5)
    born_on = (died + timedelta(days=1)).replace(year=died.year - 60).isoformat()
    await office.fills("Robin", "Example", born_on, filled_on=died - timedelta(days=10))
    period = Period(from_on=died - timedelta(days=90), to_on=died - timedelta(days=1))
    answer = await office.ask(
        "EXAMINER", first_name, "Example", born_on, case_number="C-1", date_of_death=died, period=period
    )
    if first_name != "Robin":
        answer = await office.choose("EXAMINER", answer, 1)
    assert (answer.report.patient.age, answer.report.date_of_death) == (59, died)
    page = report_page(answer.report)
    assert ("Active at death" in page, "Still active" in page, "Active today" in page) == (True, False, False)


async def test_rule_28_r100_administrators_see_who_looked_and_alerts_of_users(office: SearchOffice) -> None:
    """Prescribers see neither."""
    await office.fills(*ROBIN)
    facts = IdentifyingFacts(
        last_name="Example", first_name="Robin", date_of_birth=date(1980, 1, 31), gender="F", zip="06103"
    )
    posted = PatientAlertPosted(
        alert_id="A-1", author="ADA", patient=NamedPatient(facts=facts), concern="diversion", text="Sold at school."
    )
    await office.send(posted)
    treating = await office.ask("ADA", *ROBIN, request_id="P-1")
    assert treating.report is not None
    assert (treating.report.alerts, treating.report.access) == (None, None)
    await office.open(HistoryReportReopened, requester="JO", request_id="P-1", reason="A complaint.")
    seen = (await office.ask("JO", *ROBIN, reason="A complaint.")).report
    assert seen is not None
    assert [(one.author, one.text) for one in seen.alerts or ()] == [("Sam Sample-Prescriber", "Sold at school.")]
    assert [one.name for one in seen.access or ()] == ["Sam Sample JO", "Sam Sample-Prescriber"], (
        "also who opened it again"
    )


async def test_rule_112_the_reason_for_opening_an_old_report_is_stored(office: SearchOffice) -> None:
    """The release names the patient, so it stands in the list of who looked."""
    await office.fills(*ROBIN)
    await office.ask("ADA", *ROBIN, request_id="P-1")
    await office.open(HistoryReportReopened, requester="JO", request_id="P-1", reason="A court asked for it.")
    rows = await office.store.read(lambda tx: tx.rows("every.history_releases"))
    assert [(row["account_id"], row["reason"]) for row in rows] == [("ADA", ""), ("JO", "A court asked for it.")]
    assert len({row["patient_id"] for row in rows}) == 1


async def test_rule_104_the_patients_copy_lists_who_looked_without_open_investigations(office: SearchOffice) -> None:
    """The identity document is stored as a hash. When the case is closed, the next copy names the trooper, too."""
    await office.fills(*ROBIN)
    await office.ask("ADA", *ROBIN)
    await office.ask("EXAMINER", *ROBIN, case_number="C-1", date_of_death=office.now.date())

    async def copy(number: int) -> HistoryAnswer:
        return await office.open(
            HistoryCopyRequested, requester="JO", request_id=f"P-COPY-{number}", identity_document=PASSPORT,
            patient={"last_name": "Example", "first_name": "Robin", "date_of_birth": date(1980, 1, 31)},
        )  # fmt: skip

    first = (await copy(1)).report
    assert first is not None
    assert [one.name for one in first.access or ()] == ["Sam Sample-Prescriber"]
    assert (first.indicators, first.alerts, first.prescribers[0].dea, first.pharmacies[0].dea) == (None,) * 4
    assert "personal copy" in first.notices[1]
    for investigator in ("EXAMINER", "KIM"):
        await office.send(ReviewCaseClosed(account_id=investigator, case_number="C-1"))
    second = (await copy(2)).report
    assert second is not None
    assert [one.name for one in second.access or ()] == [
        "Sam Sample JO",
        "Sam Sample EXAMINER",
        "Sam Sample-Prescriber",
    ]
    request = await office.store.write(lambda tx: tx.row("history.one", request_id="P-COPY-1"))
    assert request is not None
    assert request["identity_document"] == f"passport {'0' * 64}"


async def test_rule_104_only_administrators_make_the_patients_copy(office: SearchOffice) -> None:
    """A prescriber is told so."""
    message = HistoryCopyRequested.model_validate(
        {
            "requester": "ADA", "request_id": "P-1", "identity_document": PASSPORT, "answer_key": a_key(),
            "patient": {"last_name": "Example", "first_name": "Robin", "date_of_birth": office.now.date()},
        }
    )  # fmt: skip
    outcome = await office.send(message)
    assert isinstance(outcome, Refuse)
    assert outcome.code == "not_an_administrator"
