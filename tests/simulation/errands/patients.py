"""Patient reports, audits of searches, and decisions about who is who (rules 80 to 124)."""

from dataclasses import replace
from datetime import date

from messages import history as h
from messages import patient as p
from messages.account import AccountCaseClosed, AccountReinstated, AccountSuspended
from messages.answer_sealing import make_key, public_part
from messages.approval import ApprovalAgencyListReceived, ListedPerson
from messages.history_report import Proposal
from messages.review import ReviewCaseOpened, ReviewRequested
from tests.simulation.errands import errand
from tests.simulation.errands.pharmacies import register_pharmacy
from tests.simulation.office import ErrandOffice, StepFailed, expect_equal
from tests.simulation.story.cast import ADMIN, PHYSICIAN, POLICE, Patient, Person
from tests.simulation.story.filing import Filing
from tests.simulation.story.joining import AGENCIES, Steps
from tests.simulation.story.script import CHIEF, on

_DECISION = {"administrator": CHIEF, "reason": "I asked the pharmacy."}
_REASON = "A question of the board."


@errand
async def search_for_a_patient(office: ErrandOffice) -> None:
    """A doctor mistypes a name and picks the patient from the list. An administrator later looks into that search."""
    doctor, admin = await office.join(PHYSICIAN), await office.join(ADMIN)
    patient = await _dispense(office, doctor, "GLIMMERHOLT", "ROBERT")
    request = {"request_id": "SEARCH-1", "requester": doctor.registration_id}
    mistyped = _criteria(replace(patient, last_name="GLIMERHOLT"))
    listed = await office.ask(h.HistoryRequested, **request, patient=mistyped, is_current_patient=True)
    expect_equal("the outcome of a mistyped name", listed.outcome, "choose")
    chosen = await office.ask(h.HistoryPersonChosen, **request, persons=(1,))
    expect_equal("fills", len(chosen.report.fills), 1)
    await office.ask(h.HistoryReportReopened, **request, reason=_REASON)
    await office.ask(h.HistoryRequestsListed, requester=doctor.registration_id)
    period = h.Period(from_on=on(0), to_on=on(office.day))
    audit = {"requester": admin.registration_id, "period": period, "reason": _REASON}
    await office.ask(h.HistoryActivityRequested, **audit, request_id="ACTIVITY-1", prescriber=doctor.dea)
    await office.ask(h.HistoryPatientAudited, **audit, patient=_criteria(patient))
    await office.ask(h.HistoryUserAudited, **audit, account_id=doctor.registration_id)
    await office.ask(
        h.HistoryCopyRequested, request_id="COPY-1", requester=admin.registration_id, patient=_criteria(patient),
        identity_document={"kind": "passport", "sha256": "0" * 64},
    )  # fmt: skip


@errand
async def investigate(office: ErrandOffice) -> None:
    """A new officer forgets the case number once. Of two requests, one is approved and one is left for the next day."""
    officer = await _replace_an_officer(office)
    await _close_a_case_during_a_suspension(office, officer)
    patient = office.cast.patients[2]
    await office.send(ReviewCaseOpened(account_id=officer, case_number="CASE-9"))
    await office.send(ReviewRequested(requester=officer, patient=patient.named), refused_with="no_active_case")
    office.expect_task("Denied patient searches", officer)
    for request_id in ("INQUIRY-1", "INQUIRY-2"):
        request = h.HistoryRequested(
            request_id=request_id, requester=officer, case_number="CASE-9", patient=_criteria(patient),
            answer_key=h.AnswerKey.model_validate(public_part(make_key())),
        )  # fmt: skip
        await office.send(request)
    await office.send(h.HistoryRequestDecided(request_id="INQUIRY-1", administrator=CHIEF, decision="approve"))
    await office.ask(h.HistoryReportCollected, request_id="INQUIRY-1", requester=officer)
    office.expect_task("Pending law enforcement requests", "INQUIRY-2")


@errand
async def decide_possible_matches(office: ErrandOffice) -> None:
    """Three families each have a Robert and a Bob. One match is declined, one merge is undone, and one match is left."""
    doctor = await office.join(PHYSICIAN)
    for last_name in ("FENWORTHY", "ASKELUND", "TORVALDEN"):
        await _dispense(office, doctor, last_name, "ROBERT", "BOB")
    declined = await _find_proposal(office, "FENWORTHY")
    await office.send(p.PatientMergeDeclined(proposal=declined.no, **_DECISION))
    undone = await _find_proposal(office, "ASKELUND")
    await office.send(p.PatientMerged(patient_id=undone.patient_ids[0], same_as=undone.patient_ids[1:], **_DECISION))
    await office.send(p.PatientMergeUndone(proposal=undone.no, **_DECISION))
    office.expect_task("Possible patient matches")


@errand
async def decide_a_possible_mix_up(office: ErrandOffice) -> None:
    """A doctor suspects two people in one report, and the administrator changes the decision twice."""
    doctor = await office.join(PHYSICIAN)
    patient = await _dispense(office, doctor, "WYNDRAKE", "ROBERT")
    request = {"request_id": "SEARCH-2", "requester": doctor.registration_id}
    await office.ask(h.HistoryRequested, **request, patient=_criteria(patient), is_current_patient=True)
    await office.send(p.PatientMixReported(**request))
    mix_up = await _find_proposal(office, "WYNDRAKE")
    await office.send(p.PatientToldApart(patient_id=mix_up.patient_ids[0], **_DECISION))
    await office.send(p.PatientRejoined(patient_id=mix_up.patient_ids[0], **_DECISION))
    await office.send(p.PatientMixReopened(proposal=mix_up.no, **_DECISION))
    office.expect_task("Possible patient mix-ups", str(mix_up.no))


async def _dispense(office: ErrandOffice, doctor: Person, last_name: str, *first_names: str) -> Patient:
    """Report one fill for each of these new patients, who share a birthday. Return the first of them."""
    born_on = date(1975, 5, 1 + len(office.cast.patients) % 28)
    patients = [Patient(last_name, first_name, born_on, "M") for first_name in first_names]
    office.cast.patients += patients
    pharmacy = await register_pharmacy(office, "gateway")
    filing = Filing(office.script, office.cast, [doctor])
    for patient in patients:
        filing.patients[last_name] = patient
        filing.record(pharmacy, office.day, "12:00", replace(filing.line(pharmacy, on(office.day)), patient=last_name))
    await office.send_script()
    await office.stage.project()
    return patients[0]


async def _find_proposal(office: ErrandOffice, last_name: str) -> Proposal:
    for proposal in await office.read_proposals():
        if proposal.persons[0].last_name == last_name:
            return proposal
    raise StepFailed("a possible match or mix-up is not listed")


async def _close_a_case_during_a_suspension(office: ErrandOffice, officer: str) -> None:
    decision = {"account_id": officer, "administrator": CHIEF, "reason": "I asked the agency."}
    await office.send(ReviewCaseOpened(account_id=officer, case_number="CASE-10"))
    await office.send(AccountSuspended(**decision, ground="policy_breach"))
    await office.send(AccountCaseClosed(**decision, case_number="CASE-10"))
    await office.send(AccountReinstated(**decision))


async def _replace_an_officer(office: ErrandOffice) -> str:
    """Put a new officer on the agency's roster in place of one who has left. Return the new account's ID."""
    rosters = [line.message for line in office.script.lines if isinstance(line.message, ApprovalAgencyListReceived)]
    roster = [roster for roster in rosters if roster.agency == AGENCIES[POLICE]][-1]
    officer = office.cast.person(POLICE)
    persons = (*roster.persons[1:], ListedPerson(name=f"{officer.first_name} {officer.last_name}", email=officer.email))
    await office.send(roster.model_copy(update={"persons": persons, "sent_on": on(office.day)}))
    steps = Steps(office.script)
    steps.joins_in_a_day(officer, office.day)
    steps.train(officer, office.day, "11:30")
    await office.send_script()
    return officer.registration_id


def _criteria(patient: Patient) -> h.Criteria:
    return h.Criteria(last_name=patient.last_name, first_name=patient.first_name, date_of_birth=patient.born_on)
