"""Let dispensers without pharmacy software enter, correct or void (withdraw) one fill, which is a dispensed prescription.

The answers are sent as a file in ASAP, the pharmacy reporting standard, and the form's fields are named after its
fields. A fill's *key* is DSP02 (prescription number), DSP05 (date filled), DSP06 (fill number), DSP09 (quantity) and
DSP13 (partial fill). Fields with the prefix ``REPORTED`` hold the key of the fill to correct or void. The back end
replies with a status report, whose ``faults`` are validation errors and warnings.

No page reads more of a stored fill than its key, so a correction sends only what was typed, and the back end keeps the
rest. Answers reach the next form by POST, never in a URL or a cookie.
Each form posts its name in the hidden input ``_form``, and the main form has the default name "form".
"""

import base64
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Final

from starlette.datastructures import ImmutableMultiDict
from starlette.responses import Response

from frontends.portal.fields import Choice, Date, Field, Group, Hidden
from frontends.portal.forms import Form
from frontends.portal.pages.dispensers.fill_defaults import load_default_answers
from frontends.portal.pages.dispensers.fill_questions import (
    ABROAD,
    PATIENT_CHANGE,
    PRESCRIBER,
    REPLACED_PATIENT,
    REPORTED,
    build_correction_groups,
    build_fill_groups,
    build_reported_key_group,
)
from frontends.portal.request_context import RequestContext, parse_result
from frontends.portal.routing import page
from messages.asap.fields import ANIMAL
from messages.asap.form_messages import format_form_error
from messages.dispensation import DispensationFileUploaded
from messages.errors import Invalid, Transient
from messages.form_file import FIRST_RECORD_LINE, KEY_FIELDS, build_records, parse_typed_ndc, write_file
from messages.list import OpenError
from messages.lists.pharmacies import ListedDrug, OwnFill, OwnPharmacy
from messages.lists.programme import ListedProgramme
from messages.results import ReportedFault, SubmissionReport

_BACK: Final = ("Submissions", "/reports")
_PREFILL_FORM: Final = "carried"
"""The name of a posted form that only fills in this page's form."""
_PATIENT_STATE: Final = "PAT15"
_SPECIES: Final = "PAT20"
_COUNTRY: Final = "PAT22"
_ANIMAL_NAME: Final = "PAT23"
_VOID_NOT_FOUND: Final = "R29"
_NEWER_RECORD_EXISTS: Final = "R33"
"""The codes of two validation checks. The second is only a warning, but the record has not taken effect."""


@dataclass(frozen=True, slots=True)
class _Mode:
    """What the form does: enter, correct or void a fill."""

    name: str
    """The value of ``state`` in the URL."""
    title: str
    button: str
    file_name: str
    """Names the submission in its email and among the reports received."""
    done: str
    """The title of the confirmation page."""


_NEW: Final = _Mode(
    "new", "Enter a prescription", "Submit prescription", "New fill (web form)", "Prescription accepted"
)
_CORRECT: Final = _Mode("correct", "Correct a record", "Submit correction", "Correction (web form)", "Record corrected")
_VOID: Final = _Mode("withdraw", "Void a record", "Void record", "Withdrawal (web form)", "Record voided")
_MODES: Final = {mode.name: mode for mode in (_NEW, _CORRECT, _VOID)}
WEB_FORM_FILE_NAMES: Final = {
    _NEW.file_name: "New prescription (web form)",
    _CORRECT.file_name: "Correction (web form)",
    _VOID.file_name: "Void (web form)",
}
"""The label to display for each file name. Stored submissions are recognized by these names, so they cannot change."""


@page("/reports/how", "anyone")
async def how_to_report(context: RequestContext) -> Response:
    """Lead to the form, or say how to become able to use it."""
    if context.visitor is not None and "pharmacy" in context.visitor.rights:
        return context.redirect("/reports/fill")
    programme = await context.read_one("programme", ListedProgramme)
    return context.render("pharmacy/how.html", "How to report dispensations", programme=programme)


@page("/reports/fill", "signed_in")
async def submit_fill_form(context: RequestContext) -> Response:
    """Show the form for one fill, submit it as a file, and show the confirmation or the errors."""
    mode = _MODES.get(context.request.query_params.get("state", ""), _NEW)
    if "pharmacy" not in context.user.rights:
        return context.redirect("/reports/how")
    pharmacy_page = await context.read_list("pharmacies")
    pharmacies = [row for row in pharmacy_page.items if isinstance(row, OwnPharmacy)]
    number = context.posted.get("dispenser") if context.posted.get("_form") == _PREFILL_FORM else ""
    if number and not await can_report_for(context, pharmacies, number):
        return context.redirect("/reports")  # The form would put another of the user's pharmacies in its place.
    # These are the pharmacies for which the portal's broker user may report.
    portal_pharmacies = [pharmacy for pharmacy in pharmacies if pharmacy.allows_sender]
    form = await _build_form(context, mode, portal_pharmacies)
    _check_patient(form)
    if form.is_valid and mode is _CORRECT:
        _check_correction(form)
    faults: Sequence[ReportedFault] = ()
    report = await _submit_fill(context, form, mode) if form.is_valid else None
    if report is not None:
        faults = report.faults
        if _has_taken_effect(report):
            return await _render_confirmation(context, form, mode, faults)
        _show_faults(form, report, mode)
    if form.is_unanswered:  # The message is queued, but the back end has not replied in time.
        context.status = 202
        context.forms.clear()  # Otherwise the page would list the form's errors.
        return context.render("pharmacy/fill_waits.html", "Submission received, validation pending", back=_BACK)
    return context.render(
        "pharmacy/fill.html",
        mode.title,
        form=form,
        state=mode.name,
        pharmacies=pharmacies,
        checks={fault.check for fault in faults},  # The codes of the validation checks that failed.
        answers=_collect_inputs(context, form),
        back=_BACK,
    )


async def can_report_for(context: RequestContext, pharmacies: Sequence[OwnPharmacy], number: str) -> bool:
    """Return whether the portal may report for the one of a user's pharmacies that a record with this number belongs to."""
    if all(pharmacy.allows_sender for pharmacy in pharmacies):
        return True
    if not number:
        return False
    matches = await context.read_list("pharmacies", only=number)  # A pharmacy has several numbers.
    return any(isinstance(match, OwnPharmacy) and match.allows_sender for match in matches.items)


def prefill_from_error(error: OpenError) -> dict[str, str]:
    """Return what an open error says about its fill, as the form's inputs."""
    answers = {"dispenser": error.dispenser, "DSP02": error.prescription_number, "DSP06": error.fill_number}
    answers["DSP13"] = error.partial_fill.lstrip("0")
    answers |= zip(("DSP05-year", "DSP05-month", "DSP05-day"), error.filled_on.split("-"), strict=False)
    return _add_reported_key(answers | {"error_id": str(error.error_id or "")})


def prefill_from_fill(fill: OwnFill) -> dict[str, str]:
    """Return the key of a stored fill as the inputs of its correction or withdrawal."""
    key = {
        "DSP02": fill.prescription_number,
        "DSP06": fill.fill_number,
        "DSP09": fill.quantity,
        "DSP13": fill.partial_fill or "",
    }
    key |= Date("DSP05").inputs(fill.filled_on)
    return {"dispenser": fill.dispenser} | {REPORTED + name: str(key[name]) for name in key}


async def _build_form(context: RequestContext, mode: _Mode, pharmacies: Sequence[OwnPharmacy]) -> Form:
    """Return the form with what the user sent, or else with the answers that are already known."""
    # ``unsent`` is input that was saved because the session had ended before it could be sent.
    submitted = context.posted if context.posted.get("_form") == "form" else context.unsent
    is_submitted = submitted.get("_form") == "form"
    answers = dict(submitted.texts) if is_submitted else await _load_initial_answers(context, mode, pharmacies)
    parts = _list_questions(mode, pharmacies, answers)
    form = Form(
        context, *map(_exclude_from_message, parts), button=mode.button, is_dangerous=mode is _VOID, depends_on={}
    )
    if not is_submitted:
        form.typed = ImmutableMultiDict(answers)  # The text that the inputs display.
    return form


async def _load_initial_answers(
    context: RequestContext, mode: _Mode, pharmacies: Sequence[OwnPharmacy]
) -> dict[str, str]:
    answers = {"DSP06" if mode is _NEW else f"{REPORTED}DSP06": "0"}
    if mode is _NEW and pharmacies:  # In a correction, a default would count as a change.
        answers |= await load_default_answers(context, pharmacies)
    if context.posted.get("_form") == _PREFILL_FORM:
        answers |= dict(context.posted.texts)
    if len(pharmacies) == 1:
        answers["dispenser"] = pharmacies[0].dispenser
    return answers


def _list_questions(mode: _Mode, pharmacies: Sequence[OwnPharmacy], answers: Mapping[str, str]) -> list[Field | Group]:
    options = {pharmacy.dispenser: f"{pharmacy.name} ({pharmacy.dispenser})" for pharmacy in pharmacies}
    parts: list[Field | Group] = [
        Hidden("dispenser") if len(options) == 1 else Choice("dispenser", "Pharmacy or practice", options=options)
    ]
    if mode is _NEW:
        patient, *other_groups = build_fill_groups(answers)
        # Only the reply to a submitted form can tell that a rejected record of this fill names another patient.
        reason = [REPLACED_PATIENT] if answers.get("_form") == "form" else []
        return [*parts, patient, *reason, *other_groups]
    parts.append(build_reported_key_group("Record as originally reported"))
    if mode is _CORRECT:
        parts += build_correction_groups(answers)
    return parts


def _check_patient(form: Form) -> None:
    """Show an error where two answers about the patient contradict each other."""
    has_animal_name = form.values.get(_ANIMAL_NAME)
    if has_animal_name and form.values[_SPECIES] not in (ANIMAL, None):
        form.fail("Select “Animal”, or remove the animal's name.", _SPECIES)
    has_country = form.values.get(_COUNTRY)
    if has_country and form.values[_PATIENT_STATE] not in (ABROAD, None):
        form.fail("Select “Outside the US” as the state, or remove the country.", _COUNTRY)


def _check_correction(form: Form) -> None:
    """Require a change, and give each key field that was left empty the value that was reported."""
    if not any(value for name, value in form.values.items() if name.startswith(("PAT", "DSP", "PRE"))):
        form.fail("Enter the information that you want to correct.")
    for name in KEY_FIELDS:
        form.values[name] = form.values[name] or form.values[REPORTED + name]


def _exclude_from_message(part: Field | Group) -> Field | Group:
    """Keep answers out of the message, which carries them in its file."""
    if isinstance(part, Group):
        fields = [replace(field, is_sent=False) for field in part.fields]
        return Group(part.legend, *fields, is_folded=part.is_folded)
    return replace(part, is_sent=False)


async def _submit_fill(context: RequestContext, form: Form, mode: _Mode) -> SubmissionReport | None:
    """Return the workers' report, if there is one. The same form always gives the same file, so it takes effect once."""
    values = dict(form.values)
    if values.get(_PATIENT_STATE) == ABROAD:
        values[_PATIENT_STATE] = None
    dispenser = values.pop("dispenser")
    correction = {"is_correction": mode is _CORRECT or None, "patient_change": values.get(PATIENT_CHANGE.name)}
    reported = {name: values.pop(REPORTED + name) for name in KEY_FIELDS if REPORTED + name in values}
    records = build_records(reported, values)
    file = write_file(dispenser, records, number=context.new_id()[:16], made_at=context.shown_at)
    content = base64.b64encode(file).decode()
    # With ``is_from_form``, the file is dated when it is received, and is accepted or rejected as a whole.
    answer = await form.send(
        DispensationFileUploaded, content=content, file_name=mode.file_name, is_from_form=True, **correction
    )
    answer = answer or form.refusal
    if answer is None or answer.result is None:
        return None
    form.errors.clear()  # The report explains a refusal better.
    return parse_result(answer, SubmissionReport)


def _has_taken_effect(report: SubmissionReport) -> bool:
    """Return whether each record changed the store. An accepted one may have found nothing, or lost to a newer report."""
    return (
        report.verdict == "accepted"
        and all(counts.stored + counts.revised + counts.voided == counts.total for counts in report.pharmacies)
        and all(fault.check != _NEWER_RECORD_EXISTS for fault in report.faults)
    )


def _show_faults(form: Form, report: SubmissionReport, mode: _Mode) -> None:
    """Show each reason why nothing changed at its field."""
    for fault in report.faults:
        if fault.check == _VOID_NOT_FOUND:
            form.fail(format_form_error(fault))  # At no field, because any part of the key may be the wrong one.
        elif fault.severity != "warning" or fault.check == _NEWER_RECORD_EXISTS:
            # The first record of a correction or void has the reported key.
            is_reported = mode is not _NEW and fault.line == FIRST_RECORD_LINE and fault.field in KEY_FIELDS
            prefix = REPORTED if is_reported else ""
            form.fail(format_form_error(fault), prefix + (fault.field or ""))
    if not form.errors:
        form.fail("No changes were saved. Please review your entries, or contact the program office.")


async def _render_confirmation(
    context: RequestContext, form: Form, mode: _Mode, warnings: Sequence[ReportedFault]
) -> Response:
    answers = _collect_inputs(context, form)
    reused_names = {"dispenser", *(field.name for field in PRESCRIBER.fields)}  # They prefill the next fill's form.
    animal_name = form.values.get(_ANIMAL_NAME)
    names = [form.values.get(name) or "" for name in ("PAT08", "PAT07")]  # A correction need not have them.
    patient_name = animal_name or (" ".join(names) if all(names) else None)
    return context.render(
        "pharmacy/fill_done.html",
        mode.done,
        state=mode.name,
        values={name: form.values.get(name, form.values.get(REPORTED + name)) for name in KEY_FIELDS},
        patient=patient_name,
        drug=await _look_up_drug_name(context, ndc=form.values.get("DSP08")),
        warnings=list(dict.fromkeys(map(format_form_error, warnings))),
        key={name: text for name, text in answers.items() if name.startswith(("dispenser", REPORTED))},
        next_answers={name: text for name, text in answers.items() if name in reused_names and text},
        back=_BACK,
    )


async def _look_up_drug_name(context: RequestContext, ndc: str | None) -> str:
    """Return the name for a typed National Drug Code (NDC), if the workers can tell. The fill is stored either way."""
    if ndc:
        with suppress(Invalid, Transient):
            drugs = await context.read_list("drugs", only=parse_typed_ndc(ndc))
            return next((drug.name for drug in drugs.items if isinstance(drug, ListedDrug)), "")
    return ""


def _collect_inputs(context: RequestContext, form: Form) -> dict[str, str]:
    """Return the posted inputs and the key values that a correction kept, for a button that prefills another form."""
    inputs = dict(context.posted.without_secrets("_token", "_form", "_id", "_text"))
    for name in KEY_FIELDS:
        if value := form.values.get(name):
            inputs.update(form.fields[name].inputs(value))
    return _add_reported_key(inputs)


def _add_reported_key(answers: Mapping[str, str]) -> dict[str, str]:
    """Copy the fill's key into the fields that identify the reported fill."""
    return {**answers, **{REPORTED + name: text for name, text in answers.items() if name.startswith(KEY_FIELDS)}}
