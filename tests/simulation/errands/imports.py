"""A late part of the previous system's data (rule 130)."""

from datetime import date, timedelta

from messages import import_ as i
from tests.simulation.errands import errand
from tests.simulation.office import ErrandOffice, expect_equal
from tests.simulation.story.cast import PHYSICIAN, UNLICENSED, Patient, Person, with_check
from tests.simulation.story.joining import form
from tests.simulation.story.script import moment, on

_LONG_AGO = -400


@errand
async def import_a_clinic(office: ErrandOffice) -> None:
    doctor = office.cast.person(PHYSICIAN)
    delegate = office.cast.person(UNLICENSED)
    await office.send(i.ImportStarted(what="accounts", operator="robin", why="A clinic was left out."))
    await _import(office, i.ImportAccounts(rows=(_as_row(doctor), _as_row(delegate))))
    link = i.ImportedLink(delegate_id=delegate.registration_id, supervisor_id=doctor.registration_id, linked_on=on(-30))
    await _import(office, i.ImportDelegates(rows=(link,)))
    csp = i.ImportedLicense(csp_number=doctor.csp, status="active", expires_on=on(700))
    await _import(office, i.ImportLicenses(rows=(csp,)))
    patient = office.cast.patients[0].named.facts
    review = i.ImportedReview(reviewer=doctor.registration_id, reviewed_at=moment(_LONG_AGO, "10:00"), patient=patient)
    await _import(office, i.ImportReviews(rows=(review,)))
    invited = await office.send(i.ImportInvitations(per_day=100))
    expect_equal("invitations", invited.result["sent"], 2)


@errand
async def import_a_closed_pharmacy(office: ErrandOffice) -> None:
    """Its second extract lacks one of the two fills, which is then voided."""
    dea, filled_on = with_check("BC", 4711), on(_LONG_AGO)
    pharmacy = i.ImportedDispenser(dea=dea, name="CLOSED PHARMACY", dispenser_kind="pharmacy", closed_on=filled_on)
    await _import(office, i.ImportDispensers(rows=(pharmacy,)))
    fills = tuple(
        _as_segments(dea, number, patient, filled_on) for number, patient in enumerate(office.cast.patients[:2])
    )
    extracted_at = office.now
    for rows, at in ((fills, extracted_at - timedelta(days=1)), (fills[:1], extracted_at)):
        await _import(office, i.ImportFills(rows=rows, version="4.2", separator="*", terminator="~", extracted_at=at))
    finished = await office.send(i.ImportFillsFinished(extracted_at=extracted_at, run="last", rejected=0))
    expect_equal("uncorrected rows", finished.result["uncorrected"], 0)
    period = i.FillPeriod(first_on=filled_on, last_on=filled_on)
    voided = await office.send(i.ImportWithdrawal(extracted_at=extracted_at, period=period))
    expect_equal("voided fills", voided.result["withdrawn"], 1)


async def _import(office: ErrandOffice, message: i.Message) -> None:
    reply = await office.send(message)
    expect_equal(f"rejected rows of {message.kind}", reply.result["refused"], [])


def _as_row(person: Person) -> i.ImportedAccount:
    return i.ImportedAccount(
        **form(person).model_dump(exclude_none=True), account_id=person.registration_id, email=person.email,
        role=person.role, state="active", approved_on=on(2 * _LONG_AGO),
    )  # fmt: skip


def _as_segments(pharmacy: str, number: int, patient: Patient, filled_on: date) -> str:
    return (
        f"PHA***{pharmacy}~PAT*******{patient.last_name}*{patient.first_name}****1 EXAMPLE ST**HARTFORD*CT*06103**"
        f"{patient.born_on:%Y%m%d}*{patient.gender}~DSP*00*RXQ900000{number}*{filled_on:%Y%m%d}*0*{filled_on:%Y%m%d}*0*01*"
        "00093005801*30*15******04~PRE**AS1234563***PRESCRIBER*SAM"
    )
