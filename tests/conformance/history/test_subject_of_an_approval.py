"""An approval covers one patient or prescriber, and a report on an NPI has every visible fill with it (rules 97, 98, 114)."""

import json
from datetime import date, timedelta
from functools import partial

import pytest
from pydantic import ValidationError

from handlers.history.activity_reports import approved_activity
from handlers.history.searches import records
from handlers.outcomes import DONE, Done
from messages.account import AccountRevoked
from messages.dispenser import DispenserChanged, DispenserRegistered
from messages.history import (
    HistoryActivityRequested,
    HistoryReportCollected,
    HistoryReportReopened,
    HistoryRequestDecided,
    HistoryRequestsListed,
)
from messages.patient import PatientMerged
from messages.review import ReviewCaseOpened
from store.registration import agencies
from tests.helpers.databases import change, rows
from tests.helpers.histories import SearchOffice, a_key
from tests.helpers.merges import DECISION
from tests.helpers.people import OFFICER, PRESCRIBER, apply, open_account
from tests.helpers.records import NOW, bring, know_drugs, record
from tests.helpers.seeds import SerialNumbers

OWN, HOSPITAL, COLLEAGUES = "AL7310016", "AH1112224", "FL5520019"
NPI, OTHER_NPI, THIRD_NPI = "1990000014", "1970000216", "1970000224"
STORE, CLINIC = "AB1234563", "BX1234563"
LINDEN, OAK = ("LINDEN", "SAM"), ("OAK", "TINA")
YEAR = {"from_on": date(2025, 7, 1), "to_on": date(2026, 6, 14)}
BORN_ON = "1980-03-04"
_REQUEST_NUMBERS = SerialNumbers()


class Inquiry(SearchOffice):
    """The troopers KIM and LEE each have the open cases C-1 and C-2, and the administrator JO decides."""

    async def fill(self, number, dea, npi, name=LINDEN, *, day=1, pharmacy=STORE, **fields):
        prescriber = {"dea": dea, "npi": npi, "last_name": name[0], "first_name": name[1]}
        prescriber = {field: value for field, value in prescriber.items() if value}
        filled_on = date(2026, 6, day)
        body = record(number, filled_on=filled_on, dispenser={"dea": pharmacy}, prescriber=prescriber, **fields)
        await bring(self.store, body)

    async def open_linden(self, **numbers):
        await open_account(self.store, "SAM", PRESCRIBER, last_name="Linden", **{"dea": OWN, "npi": NPI} | numbers)

    async def revoke_linden(self):
        revoked = AccountRevoked(account_id="SAM", administrator="a@example.org", ground="other", reason="A complaint.")
        assert isinstance(await self.send(revoked), Done)

    async def request(self, requester="KIM", case_number="C-1", **subject):
        request_id = f"A-{next(_REQUEST_NUMBERS)}"
        fields = {"requester": requester, "request_id": request_id, "case_number": case_number, "period": YEAR}
        message = HistoryActivityRequested.model_validate(fields | subject | {"answer_key": a_key()})
        assert isinstance(await self.send(message), Done)
        return request_id

    async def decide(self, request_id, decision="approve", **fields):
        decided = HistoryRequestDecided(
            request_id=request_id, administrator="a@example.org", decision=decision, **fields
        )
        assert await self.send(decided) == DONE
        return request_id

    async def collect(self, request_id):
        return await self.open(HistoryReportCollected, requester="KIM", request_id=request_id)

    async def pages_on(self, number):
        request_id = await self.decide(await self.request(prescriber=number))
        pages = [(await self.collect(request_id)).report]
        while pages[-1].next_page:
            pages.append((await self.collect(request_id)).report)
        return pages

    async def fills_on(self, number):
        return {fill.prescription_number for page in await self.pages_on(number) for fill in page.fills}

    async def warning_on(self, number):
        request_id = await self.request(prescriber=number)
        for_officer = await self.open(HistoryRequestsListed, requester="KIM", only=request_id)
        assert for_officer.requests[0].subject_warning is None
        return (await self.open(HistoryRequestsListed, requester="JO", only=request_id)).requests[0].subject_warning

    async def search(self, first_name, last_name, born_on=BORN_ON, **fields):
        request_id = f"P-{next(_REQUEST_NUMBERS)}"
        await self.defer("KIM", first_name, last_name, born_on, case_number="C-1", request_id=request_id, **fields)
        return await self.collect(await self.decide(request_id))

    async def list_decided(self, before=None, **selection):
        return await self.open(HistoryRequestsListed, requester="JO", decided=selection, before=before)


@pytest.fixture
async def office(store):
    await know_drugs(store)
    office = Inquiry(store)
    await open_account(store, "JO", "Admin")
    for officer in ("KIM", "LEE"):
        await open_account(store, officer, OFFICER)
        training = {"registration_id": officer, "trained_on": NOW.date(), "by": "a", "now": NOW}
        await store.write(partial(agencies.record_training, **training))
        for case_number in ("C-1", "C-2"):
            await office.send(ReviewCaseOpened(account_id=officer, case_number=case_number))
    entry = {"dispenser_kind": "pharmacy", "contact_email": "rx@example.org", "submitters": ("portal",)}
    await office.send(DispenserRegistered(dea=STORE, name="Elm Drugs", **entry))
    await office.send(DispenserRegistered(dea=CLINIC, name="Oak Clinic", facility="treatment_programme", **entry))
    return office


@pytest.mark.long
@pytest.mark.parametrize("is_projected", [False, True])
@pytest.mark.parametrize("account", ["open", "revoked", "absent"])
async def test_a_report_on_an_npi_has_each_of_its_fills_and_no_colleague_s(office, account, is_projected):
    if account != "absent":
        await office.open_linden()
    await open_account(office.store, "TINA", PRESCRIBER, last_name="Oak", dea=COLLEAGUES, npi=OTHER_NPI)
    await office.fill("OWN", OWN, NPI)
    await office.fill("NO_DEA", "", NPI)
    await office.fill("HOSPITAL", HOSPITAL, NPI)
    await office.fill("SUFFIX", f"{HOSPITAL}-12", NPI)
    await office.fill("MISNAMED", HOSPITAL, NPI, OAK)
    await office.fill("WRONG_DEA", COLLEAGUES, NPI)
    await office.fill("OWN_NO_NPI", OWN, "")
    await office.fill("BY_NAME", HOSPITAL, "")
    await office.fill("COLLEAGUE", HOSPITAL, OTHER_NPI, OAK)
    await office.fill("COLLEAGUE_NO_NPI", HOSPITAL, "", OAK)
    await office.fill("NAMESAKE", HOSPITAL, THIRD_NPI)
    await office.fill("NOT_A_HOSPITAL", COLLEAGUES, "")
    await office.fill("HIDDEN", HOSPITAL, NPI, pharmacy=CLINIC)
    if is_projected:
        await office.read_all()
    if account == "revoked":
        await office.revoke_linden()

    expected = {"OWN", "NO_DEA", "HOSPITAL", "SUFFIX", "MISNAMED", "WRONG_DEA"}
    if account != "absent":
        expected |= {"OWN_NO_NPI", "BY_NAME"}
        assert await office.fills_on(OWN) == expected
    assert await office.fills_on(NPI) == expected
    asked = {"requester": "JO", "request_id": "JO-1", "reason": "A complaint.", "prescriber": NPI}
    report = (await office.open(HistoryActivityRequested, **asked)).report
    assert {fill.prescription_number for fill in report.fills} == expected | {"HIDDEN"}


async def test_an_unregistered_dea_number_does_not_lead_to_an_npi(office):
    await office.fill("OWN", OWN, NPI)
    await office.fill("HOSPITAL", HOSPITAL, NPI)
    await office.read_all()
    assert await office.fills_on(OWN) == {"OWN"}


async def test_a_corrected_npi_takes_a_fill_out_of_the_report(office):
    await office.fill("RX1", HOSPITAL, NPI)
    await office.read_all()
    await office.fill("RX1", HOSPITAL, OTHER_NPI, OAK, status="revise")
    assert (await office.fills_on(NPI), await office.fills_on(OTHER_NPI)) == (set(), {"RX1"})


async def test_a_hospital_s_number_on_an_account_brings_no_colleague_into_a_report_on_the_npi(office):
    await office.open_linden(dea=HOSPITAL)
    await office.fill("OWN", HOSPITAL, NPI)
    await office.fill("WRONG_NPI", HOSPITAL, THIRD_NPI)
    await office.fill("COLLEAGUE", HOSPITAL, OTHER_NPI, OAK)
    await office.fill("UNCLEAR", HOSPITAL, "", OAK)
    assert await office.fills_on(NPI) == {"OWN", "WRONG_NPI", "UNCLEAR"}
    await open_account(office.store, "RES", PRESCRIBER, institution=HOSPITAL, suffix="12")
    assert await office.fills_on(NPI) == {"OWN", "WRONG_NPI"}


async def test_another_person_s_form_or_account_adds_no_number(office):
    await office.open_linden()
    await apply(office.store, "TINA", PRESCRIBER, last_name="Oak", dea_number=OWN, npi=OTHER_NPI)
    await office.fill("OWN", OWN, NPI)
    await office.fill("HOSPITAL", HOSPITAL, NPI)
    await office.fill("APPLICANT", COLLEAGUES, OTHER_NPI, OAK)
    assert (await office.fills_on(OWN), await office.warning_on(OWN)) == ({"OWN", "HOSPITAL"}, None)
    await office.revoke_linden()
    await open_account(office.store, "AL", PRESCRIBER, last_name="Ash", dea=OWN, npi=OTHER_NPI)
    assert await office.fills_on(OWN) == {"OWN"}
    assert "accounts of several prescribers" in await office.warning_on(OWN)


@pytest.mark.long
@pytest.mark.parametrize("is_linked", [False, True])
async def test_hidden_fills_change_nothing_in_a_report(office, monkeypatch, is_linked):
    async def describe_pages():
        await office.read_all()
        return [page.model_dump(exclude={"report_id"}) for page in await office.pages_on(NPI)]

    monkeypatch.setattr(approved_activity, "_PAGE_FILLS", 2)
    monkeypatch.setattr(approved_activity, "_CHECKED_AT_ONCE_MIN", 1)
    await office.open_linden()
    await office.fill("BY_NAME", HOSPITAL, "", day=9)
    for day in (5, 6, 7, 8):
        await office.fill(f"OWN{day}", OWN, NPI, day=day)
    if is_linked:  # The link is on the last page.
        await office.fill("LINK", HOSPITAL, NPI, day=1)
    before = await describe_pages()
    await office.fill("HIDDEN_LINK", HOSPITAL, NPI, day=10, pharmacy=CLINIC)
    await office.fill("HIDDEN_MISNAMED", OWN, NPI, OAK, day=7, pharmacy=CLINIC)
    assert await describe_pages() == before
    assert (before[0]["fills"][0]["prescription_number"] == "BY_NAME") is is_linked


async def test_an_approval_from_the_previous_release_is_not_widened(office):
    await office.fill("NO_DEA", "", NPI)
    await office.fill("HOSPITAL", HOSPITAL, NPI)
    await office.read_all()
    request_id = await office.decide(await office.request(prescriber=NPI))
    ((stored,),) = await rows(office.store, "SELECT approved_subject FROM history_requests")
    assert json.loads(stored) == {"label": f"prescriber {NPI}", "numbers": [NPI], "dispenser": "", "name": ""}
    await change(office.store, "UPDATE history_requests SET approved_prescriber = ''")  # As the migration leaves it.
    earlier = await office.collect(request_id)
    assert [fill.prescription_number for fill in earlier.report.fills] == ["NO_DEA"]
    assert "submit a new request" in earlier.text
    current = await office.collect(await office.decide(await office.request(prescriber=NPI)))
    assert (len(current.report.fills), current.text) == (2, None)


async def test_a_report_names_its_subject_and_case_and_each_other_prescriber(office):
    await office.open_linden()
    await office.fill("TYPO", OWN, NPI, ("LINDENN", "SAMUEL"), day=1)
    await office.fill("RELATIVE", OWN, "", ("LINDEN", "TINA"), day=2)
    await office.fill("OTHER", OWN, OTHER_NPI, OAK, day=3)
    (report,) = await office.pages_on(OWN)
    assert (report.subject_name, report.case_number, dict(report.approved_period)) == ("Sam Linden", "C-1", YEAR)
    assert [fill.prescriber_name for fill in report.fills] == ["TINA OAK", "TINA LINDEN", None]
    assert [caution.fills for caution in report.cautions if caution.code == "other_prescriber"] == [(1, 2)]

    report = (await office.collect(await office.decide(await office.request(pharmacy=STORE)))).report
    names = [fill.prescriber_name or report.prescribers[fill.prescriber - 1].name for fill in report.fills]
    assert (report.subject_name, names) == ("Elm Drugs", ["TINA OAK", "TINA LINDEN", "SAMUEL LINDENN"])


@pytest.mark.long
@pytest.mark.parametrize(
    ("has_account", "npi", "name", "is_shared"),
    [
        (False, OTHER_NPI, OAK, True),
        (False, "", OAK, True),
        (False, OTHER_NPI, ("LINDEN", "SAMUEL"), False),
        (False, NPI, ("MARRIED", "SAM"), False),
        (True, OTHER_NPI, OAK, True),
        (True, "", OAK, False),
    ],
)
async def test_the_administrator_is_warned_of_a_shared_number(office, has_account, npi, name, is_shared):
    if has_account:
        await office.open_linden(dea=HOSPITAL)
    await office.fill("FIRST", HOSPITAL, NPI)
    await office.fill("SECOND", HOSPITAL, npi, name)
    assert ("Tina Oak" in (await office.warning_on(HOSPITAL) or "")) is is_shared
    await office.read_all()
    assert (await office.warning_on(HOSPITAL) is not None) is is_shared
    assert await office.warning_on(NPI) is None
    await office.fill("SECOND", HOSPITAL, npi, name, status="void")
    assert await office.warning_on(HOSPITAL) is None


async def test_a_resident_s_institution_number_is_shared_unless_it_has_the_suffix(office):
    await open_account(office.store, "RES", PRESCRIBER, institution=HOSPITAL, suffix="12")
    assert "institution" in await office.warning_on(HOSPITAL)
    assert await office.warning_on(f"{HOSPITAL}-12") is None


@pytest.mark.long
@pytest.mark.parametrize(
    ("first_name", "last_name", "born_on"),
    [
        ("Michael", "Wojcik", BORN_ON),
        ("Susan", "Brennan", BORN_ON),
        ("Michael", "Brennan", "1955-08-21"),
        ("M", "Brenan", BORN_ON),
        ("Mike", "Brennan", BORN_ON),
        ("Micheal", "Brenan", BORN_ON),
        ("Brenan", "Michael", BORN_ON),
        ("Michael", "Brennan-Wojcik", BORN_ON),
        ("M", "Brennan", BORN_ON),
        ("Michael", "Brennan", "1980-04-03"),
        ("Michael", "Brennan", "1930-03-04"),
    ],
)
async def test_an_investigator_is_offered_no_similar_person(office, first_name, last_name, born_on):
    await office.fills(first_name, last_name, born_on)
    await office.read_all()
    await office.open_linden()
    answer = await office.search("Michael", "Brennan", zip="06103")
    assert (answer.outcome, len(answer.persons)) == ("no-data", 0)
    if born_on == BORN_ON:
        assert (await office.ask("SAM", "Michael", "Brennan", BORN_ON, zip="06103")).persons


async def test_an_investigator_is_offered_no_stranger_s_animal(office):
    animal = {"species": "02", "animal_name": "REX"}
    await office.fills("Michael", "Wojcik", BORN_ON, patient=animal)
    await office.fills("Michael", "Brenan", BORN_ON, patient=animal)
    assert (await office.search("Michael", "Brennan", animal={})).outcome == "no-data"
    assert (await office.search("Michael", "Brenan", animal={})).outcome == "complete"


@pytest.mark.long
async def test_a_patient_s_former_name_matches(office):
    await office.fills("Nora", "Brennan", BORN_ON, filled_on=date(2026, 1, 5))
    await office.fills("Nora", "Wojcik", BORN_ON)
    await office.read_all()
    keys = dict(await rows(office.store, "SELECT last_name, patient_key FROM patient_identities"))
    await office.send(PatientMerged(patient_id=keys["WOJCIK"], same_as=(keys["BRENNAN"],), **DECISION))
    await office.read_all()
    office.now += timedelta(minutes=1)  # A merge counts only if it precedes the approval.
    assert len((await office.search("Nora", "Brennan")).report.fills) == 2


async def test_a_former_name_matches_after_its_fills_are_gone(office):
    former = {"last_name": "BRENNAN", "first_name": "NORA", "date_of_birth": BORN_ON}
    await office.fill("FORMER", OWN, NPI, patient=dict(former))
    await office.fills("Nora", "Wojcik", BORN_ON)
    await office.read_all()
    keys = dict(await rows(office.store, "SELECT last_name, patient_key FROM patient_identities"))
    await office.send(PatientMerged(patient_id=keys["WOJCIK"], same_as=(keys["BRENNAN"],), **DECISION))
    await office.fill("FORMER", OWN, NPI, patient=dict(former), status="void")
    await office.read_all()
    await office.defer("KIM", "Nora", "Brennan", BORN_ON, case_number="C-1", request_id="P")
    (person,) = (await office.open(HistoryRequestsListed, requester="JO", only="P")).requests[0].persons
    office.now += timedelta(minutes=1)
    answer = await office.collect(await office.decide("P", patient_id=person.patient_id))
    assert (person.last_name, len(answer.report.fills)) == ("WOJCIK", 1)


async def test_a_search_compares_only_visible_records(office):
    await office.fills("Nora", "Brennan", BORN_ON, dispenser={"dea": CLINIC})
    await office.fills("Nora", "Brenan", BORN_ON)
    await office.fills("Ida", "Wojcik", BORN_ON, dispenser={"dea": CLINIC})
    await office.fills("Rex", "Wojcik", BORN_ON, dispenser={"dea": CLINIC}, patient={"species": "02"})
    await office.read_all()
    keys = dict(await rows(office.store, "SELECT first_name || last_name, patient_key FROM patient_identities"))
    hidden_keys = (keys["NORABRENNAN"], keys["IDAWOJCIK"])
    assert isinstance(
        await office.send(PatientMerged(patient_id=keys["NORABRENAN"], same_as=hidden_keys, **DECISION)), Done
    )
    await office.read_all()
    assert (await office.search("Nora", "Brenan")).outcome == "complete"
    assert (await office.search("Nora", "Brennan")).outcome == "no-data"
    for first_name in ("Ida", "Rex"):
        assert (await office.search(first_name, "Wojcik")).outcome == "no-data"


async def test_saved_replies_obey_a_later_classification_as_a_treatment_program(office):
    async def reopen(answer):
        fields = {"requester": "KIM", "request_id": answer.request_id, "reason": "A hearing.", "answer_key": a_key()}
        return await office.send(HistoryReportReopened(**fields))

    await office.fills("Nora", "Brenan", BORN_ON, prescriber={"npi": NPI, "last_name": "LINDEN", "first_name": "SAM"})
    for middle_name in ("ANN", "BETH"):
        await office.fills("Ida", "Wojcik", BORN_ON, patient={"middle_name": middle_name})
    # Release 0.17.0 gave investigators a list to choose from, as an administrator still gets one.
    candidates = await office.ask("JO", "Ida", "Wojcik", BORN_ON, reason="A complaint.")
    await change(
        office.store,
        "UPDATE history_requests SET audience = 'investigator', requester_id = 'KIM', case_number = 'C-1', "
        "decided_at = asked_at, collect_until = '2099-01-01'",
    )
    reports = [
        await office.search("Nora", "Brenan"),
        await office.collect(await office.decide(await office.request(prescriber=NPI))),
    ]
    assert [type(await reopen(answer)) for answer in reports] == [Done, Done]
    entry = {"dea": STORE, "name": "Elm Clinic", "dispenser_kind": "pharmacy", "contact_email": "rx@example.org"}
    await office.send(DispenserChanged(dispenser=STORE, facility="treatment_programme", **entry))
    assert [(await reopen(answer)).code for answer in reports] == ["treatment_program"] * 2
    assert (await reopen(candidates)).code == "report_unknown"
    assert (await office.collect(candidates.request_id)).outcome == "no-data"


async def test_decided_requests_are_listed_by_decision_and_found_by_case_investigator_or_day(office, monkeypatch):
    def list_ids(answer):
        return [request.request_id for request in answer.requests]

    monkeypatch.setattr(records, "_PAGE", 2)
    await office.open_linden()
    owners = [("KIM", "C-1"), ("KIM", "C-2"), ("LEE", "C-1"), ("KIM", "C-1")]
    oldest, denied, of_lee, _pending = [await office.request(*owner, prescriber=OWN) for owner in owners]
    await office.decide(denied, "deny")
    await office.decide(of_lee)
    office.now += timedelta(days=1)
    await office.decide(oldest)
    for _ in range(3):
        await office.ask("SAM", "Robin", "Example", BORN_ON)

    first = await office.list_decided()
    second = await office.list_decided(before=first.next)
    assert (list_ids(first), list_ids(second), second.next) == ([oldest, of_lee], [denied], None)
    assert first.requests[0].decided_at == office.now
    assert list_ids(await office.list_decided(case_number="c-1")) == [oldest, of_lee]
    assert list_ids(await office.list_decided(investigator="KIM")) == [oldest, denied]
    assert list_ids(await office.list_decided(to_on=NOW.date())) == [of_lee, denied]
    assert list_ids(await office.list_decided(to_on=date.max)) == [oldest, of_lee]
    assert list_ids(await office.list_decided(before=999_999)) == []


async def test_only_an_administrator_lists_decided_requests(office):
    refusal = await office.send(HistoryRequestsListed(requester="KIM", decided={}, answer_key=a_key()))
    assert (refusal.code, refusal.field) == ("not_an_administrator", "decided")
    for fields in ({"decided": {}, "is_waiting": True}, {"decided": {"case_number": "C-1", "investigator": "KIM"}}):
        with pytest.raises(ValidationError):
            HistoryRequestsListed(requester="JO", answer_key=a_key(), **fields)
