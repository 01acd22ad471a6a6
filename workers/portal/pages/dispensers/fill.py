"""Enter, correct or withdraw one fill, for dispensers without pharmacy software.

No page reads more of a stored fill than its key. Answers reach the next form by POST, never in an address or a cookie.
"""

from __future__ import annotations

import base64
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Final

from starlette.datastructures import ImmutableMultiDict
from starlette.responses import Response

from messages.asap.fields import ANIMAL
from messages.asap.form_messages import words_of
from messages.dispensation import DispensationFileUploaded
from messages.errors import Invalid, Transient
from messages.list import OpenError
from messages.lists.pharmacies import ListedDrug, OwnFill, OwnPharmacy
from messages.lists.programme import ListedProgramme
from messages.results import ReportedFault, SubmissionReport
from workers.portal.fields import Choice, Date, Field, Group, Hidden
from workers.portal.fill_file import FIRST_RECORD_LINE, KEY, ndc_of, records_of, write_file
from workers.portal.forms import Form
from workers.portal.pages.dispensers.fill_defaults import load_default_answers
from workers.portal.pages.dispensers.fill_questions import (
    ABROAD,
    KEPT,
    PRESCRIBER,
    REPORTED,
    fill_groups,
    reported_group,
)
from workers.portal.request_context import Visit, result_of
from workers.portal.routing import page

_BACK: Final = ("Dispensing reports", "/reports")
_CARRIED: Final = "carried"
"""The name of a posted form that only fills in this page's form."""


@dataclass(frozen=True, slots=True)
class _Task:
    title: str
    button: str
    file_name: str
    """Names the submission in its e-mail and among the reports received."""
    done: str


_TASKS: Final = {
    "new": _Task("Report one fill", "Report the fill", "New fill (web form)", "We stored the fill"),
    "correct": _Task("Correct a fill", "Send the correction", "Correction (web form)", "We corrected the fill"),
    "withdraw": _Task("Withdraw a fill", "Withdraw the fill", "Withdrawal (web form)", "We withdrew the fill"),
}
FILE_NAMES: Final = frozenset(task.file_name for task in _TASKS.values())


@page("/reports/how", "anyone")
async def how_to_report(visit: Visit) -> Response:
    """Lead to the form, or say how to become able to use it."""
    if visit.visitor is not None and "pharmacy" in visit.visitor.rights:
        return visit.redirect("/reports/fill")
    days = (await visit.read_one("programme", ListedProgramme)).veterinarian_report_days
    return visit.render("pharmacy/how.html", "Report a drug that you dispensed", report_days=days)


@page("/reports/fill", "signed_in")
async def fill(visit: Visit) -> Response:
    """Send one fill as a file."""
    state = visit.request.query_params.get("state", "")
    state = state if state in _TASKS else "new"
    task = _TASKS[state]
    if "pharmacy" not in visit.user.rights:
        return visit.redirect("/reports/how")
    pharmacies = [row for row in (await visit.read_list("pharmacies")).items if isinstance(row, OwnPharmacy)]
    form = await _build_form(visit, state, [pharmacy for pharmacy in pharmacies if pharmacy.allows_sender])
    _check_patient(form)
    if form.is_valid and state == "correct":
        form.values |= {name: form.values[name] or form.values[REPORTED + name] for name in KEPT}
    faults: Sequence[ReportedFault] = ()
    if form.is_valid and (report := await _send(visit, form, task)) is not None:
        faults = report.faults
        if _has_taken_effect(report):
            return await _done(visit, form, state, faults)
        _show_faults(form, report, state)
    if form.is_unanswered:
        visit.status = 202
        visit.forms.clear()
        return visit.render("pharmacy/fill_waits.html", "Your fill is received, but not checked yet", back=_BACK)
    return visit.render(
        "pharmacy/fill.html",
        task.title,
        form=form,
        state=state,
        pharmacies=pharmacies,
        checks={fault.check for fault in faults},
        answers=_answers(visit, form),
        back=_BACK,
    )


def answers_of_error(error: OpenError) -> dict[str, str]:
    """Return what an open error says about its fill, as the form's inputs."""
    answers = {"dispenser": error.dispenser, "DSP02": error.prescription_number, "DSP06": error.fill_number}
    answers["DSP13"] = error.partial_fill.lstrip("0")
    answers |= zip(("DSP05-year", "DSP05-month", "DSP05-day"), error.filled_on.split("-"), strict=False)
    return _with_reported(answers | {"error_id": str(error.error_id or "")})


def answers_of_fill(fill: OwnFill) -> dict[str, str]:
    """Return the key of a stored fill as the inputs of its correction or withdrawal."""
    key = {
        "DSP02": fill.prescription_number,
        "DSP06": fill.fill_number,
        "DSP09": fill.quantity,
        "DSP13": fill.partial_fill or "",
    }
    key |= Date("DSP05").inputs(fill.filled_on)
    return {"dispenser": fill.dispenser, "DSP09": fill.quantity} | {REPORTED + name: str(key[name]) for name in key}


async def _build_form(visit: Visit, state: str, pharmacies: Sequence[OwnPharmacy]) -> Form:
    """Return the form with what the user sent, or else with the answers that are already known."""
    submitted = visit.posted if visit.posted.get("_form") == "form" else visit.unsent
    is_submitted = submitted.get("_form") == "form"
    answers = dict(submitted.texts) if is_submitted else await _load_initial_answers(visit, state, pharmacies)
    parts = _list_questions(state, pharmacies, answers)
    form = Form(visit, *map(_unsent, parts), button=_TASKS[state].button, is_dangerous=state == "withdraw")
    if not is_submitted:
        form.typed = ImmutableMultiDict(answers)
    return form


async def _load_initial_answers(visit: Visit, state: str, pharmacies: Sequence[OwnPharmacy]) -> dict[str, str]:
    answers = {"DSP06" if state == "new" else f"{REPORTED}DSP06": "0"}
    if state != "withdraw" and pharmacies:
        answers |= await load_default_answers(visit, pharmacies)
    if visit.posted.get("_form") == _CARRIED:
        answers |= dict(visit.posted.texts)
    if len(pharmacies) == 1:
        answers["dispenser"] = pharmacies[0].dispenser
    return answers


def _list_questions(state: str, pharmacies: Sequence[OwnPharmacy], answers: Mapping[str, str]) -> list[Field | Group]:
    options = {pharmacy.dispenser: f"{pharmacy.name} ({pharmacy.dispenser})" for pharmacy in pharmacies}
    parts: list[Field | Group] = [
        Hidden("dispenser") if len(options) == 1 else Choice("dispenser", "Dispensed at", options=options)
    ]
    if state != "new":
        parts.append(reported_group("The fill as you reported it"))
    if state != "withdraw":
        parts += fill_groups(answers, is_correction=state == "correct")
    return parts


def _check_patient(form: Form) -> None:
    """Show an error where two answers about the patient contradict each other."""
    if form.values.get("PAT23") and form.values["PAT20"] not in (ANIMAL, None):
        form.fail("Choose “An animal”, or remove the animal's name.", "PAT20")
    if form.values.get("PAT22") and form.values["PAT15"] not in (ABROAD, None):
        form.fail("Choose “Outside the US” as the state, or remove the country.", "PAT22")


def _unsent(part: Field | Group) -> Field | Group:
    """Keep answers out of the message, which carries them in its file."""
    if isinstance(part, Group):
        fields = [replace(field, is_sent=False) for field in part.fields]
        return Group(part.legend, *fields, is_folded=part.is_folded)
    return replace(part, is_sent=False)


async def _send(visit: Visit, form: Form, task: _Task) -> SubmissionReport | None:
    """Return the workers' report, if there is one. The same form always gives the same file, so it takes effect once."""
    values = dict(form.values)
    if values.get("PAT15") == ABROAD:
        values["PAT15"] = None
    dispenser = values.pop("dispenser")
    reported = {name: values.pop(REPORTED + name) for name in KEY if REPORTED + name in values}
    file = write_file(dispenser, records_of(reported, values), number=visit.new_id()[:16], made_at=visit.shown_at)
    content = base64.b64encode(file).decode()
    answer = await form.send(DispensationFileUploaded, content=content, file_name=task.file_name, is_from_form=True)
    answer = answer or form.refusal
    if answer is None or answer.result is None:
        return None
    form.errors.clear()  # the report explains a refusal better
    return result_of(answer, SubmissionReport)


def _has_taken_effect(report: SubmissionReport) -> bool:
    """Return whether each record changed the store. An accepted one may have found nothing, or lost to a newer report."""
    return (
        report.verdict == "accepted"
        and all(counts.stored + counts.revised + counts.voided == counts.total for counts in report.pharmacies)
        and all(fault.check != "R33" for fault in report.faults)
    )


def _show_faults(form: Form, report: SubmissionReport, state: str) -> None:
    """Show each reason why nothing changed at its field."""
    has_void = state == "withdraw" or sum(counts.total for counts in report.pharmacies) > 1
    for fault in report.faults:
        if fault.check == "R29":
            form.fail(words_of(fault))  # at no field, because any part of the key may be the wrong one
        elif fault.severity != "warning" or fault.check == "R33":
            is_of_void = has_void and fault.line == FIRST_RECORD_LINE
            form.fail(words_of(fault), (REPORTED if is_of_void else "") + (fault.field or ""))
    if not form.errors:
        form.fail("Nothing was changed. Check your answers, or contact the program office.")


async def _done(visit: Visit, form: Form, state: str, warnings: Sequence[ReportedFault]) -> Response:
    answers = _answers(visit, form)
    kept = {"dispenser", *(field.name for field in PRESCRIBER.fields)}
    return visit.render(
        "pharmacy/fill_done.html",
        _TASKS[state].done,
        state=state,
        values={name: form.values.get(name, form.values.get(REPORTED + name)) for name in KEY},
        patient=form.values.get("PAT23") or " ".join(form.values.get(name, "") for name in ("PAT08", "PAT07")).strip(),
        drug=await _drug_name(visit, form.values.get("DSP08")),
        warnings=list(dict.fromkeys(map(words_of, warnings))),
        answers=answers,
        next_answers={name: text for name, text in answers.items() if name in kept},
        back=_BACK,
    )


async def _drug_name(visit: Visit, ndc: str | None) -> str:
    """Return the name for a typed NDC, if the workers can tell. The fill is stored either way."""
    if ndc:
        with suppress(Invalid, Transient):
            found = await visit.read_list("drugs", only=ndc_of(ndc))
            return next((drug.name for drug in found.items if isinstance(drug, ListedDrug)), "")
    return ""


def _answers(visit: Visit, form: Form) -> dict[str, str]:
    """Return what was posted, with what a correction kept, for a button that carries it to another form."""
    kept = [pair for name in KEPT if form.values.get(name) for pair in form.fields[name].inputs(form.values[name])]
    return _with_reported(dict([*visit.posted.without_secrets("_token", "_form", "_id"), *kept]))


def _with_reported(answers: Mapping[str, str]) -> dict[str, str]:
    """Add the fill's own key as the one that was reported."""
    return {**answers, **{REPORTED + name: text for name, text in answers.items() if name.startswith(KEY)}}
