"""Take a pasted schedule, ask about what is not certain in it, and let the user correct one row."""

from __future__ import annotations

from contextlib import suppress
from typing import Any, Final

from pydantic import ValidationError
from starlette.responses import Response

from handlers.program.dates import format_count
from messages.history import Criteria, OtherName
from workers.portal.fields import Choice, Field, Hidden, Mistake, Text
from workers.portal.form_data import FormData
from workers.portal.forms import Form
from workers.portal.pages.clinicians.search import PATIENT_FIELDS
from workers.portal.pasted_dates import check_birth_date
from workers.portal.pasted_headers import Columns
from workers.portal.pasted_layout import ColumnQuestion
from workers.portal.pasted_names import read_names
from workers.portal.pasted_patients import (
    EXPORT_ADVICE,
    PATIENTS_MAX,
    PastedRow,
    build_column_question,
    must_select_columns,
    read_pasted_patients,
)
from workers.portal.request_context import RequestContext
from workers.portal.routing import page
from workers.portal.saved_schedule import Schedule, load_schedule, save_schedule

_NOT_SAVED: Final = "Your list could not be saved. Please try again later, or use Patient search."
_NONE: Final = "none"
_SAMPLE_CHARS_MAX: Final = 40


class _PastedText(Text):
    """A text whose leading tabs are kept, because they are empty cells."""

    def read(self, posted: FormData) -> str | None:
        text = posted.get(self.name)
        return text if text.strip() else None


def build_paste_form(context: RequestContext, schedule: Schedule | None) -> Form:
    """Return the form that takes a list, or edits the current one."""
    hint = (
        f"Paste up to {PATIENTS_MAX} rows from a spreadsheet or schedule, with one patient on each line, such as "
        "“Rivera, Ana, 3/9/1971”. Include the header row if there is one."
    )
    errors = {"missing": "Paste the patients' names and dates of birth."}
    field = _PastedText("patients", "Patients", hint=hint, rows=10, errors=errors)
    return Form(
        context, field, name="paste", button="Read list", initial={"patients": schedule.text if schedule else None}
    )


async def save_pasted_list(context: RequestContext, paste: Form, earlier: Schedule | None) -> bool:
    """Read the list and keep it, with the progress of the earlier one. If that fails, show why in the form."""
    text = paste.values["patients"]
    schedule = earlier.model_copy(deep=True) if earlier else Schedule(list_id="", text=text, rows=[])
    if schedule.stage != "patients" or not _is_same_layout(context, schedule.text, text):
        schedule.columns = None
    schedule.list_id, schedule.text = context.new_id(text), text
    try:
        if schedule.columns is None and must_select_columns(text, context.today):
            schedule.stage = "columns"
        else:
            schedule.replace_rows(read_pasted_patients(text, context.today, schedule.columns))
    except Mistake as mistake:
        paste.fail(str(mistake), "patients")
        return False
    return await _save(context, paste, schedule)


def _is_same_layout(context: RequestContext, old_text: str, new_text: str) -> bool:
    """Return whether an edited list has the same header and mostly the same lines, so that its columns still apply."""
    old_lines = set(old_text.splitlines())
    new_lines = [line for line in new_text.splitlines() if line.strip()]
    if 2 * sum(line in old_lines for line in new_lines) < len(new_lines):
        return False
    with suppress(Mistake):
        old, new = (build_column_question(text, context.today) for text in (old_text, new_text))
        return old.labels == new.labels
    return False


async def _save(context: RequestContext, form: Form, schedule: Schedule) -> bool:
    if not await save_schedule(context, schedule):
        form.fail(_NOT_SAVED)
    return form.is_valid


async def ask_about_list(
    context: RequestContext, schedule: Schedule, paste: Form, *, is_delegate: bool
) -> Response | None:
    """Return the question that must be answered before any search, or None if the list has none."""
    variables: dict[str, Any] = {"form": None, "infants": (), "titles": (), "advice": EXPORT_ADVICE}
    if schedule.stage == "columns":
        title = "Select the columns"
        question = build_column_question(schedule.text, context.today)
        form = _build_columns_form(context, schedule, question, is_delegate=is_delegate)
        variables |= {"form": form, "titles": question.titles}
        if form.is_valid:
            _take_columns(context, schedule, form)
    elif schedule.stage == "unusable":
        return context.render(
            "history/schedule_question.html",
            "This list cannot be searched",
            schedule=schedule,
            paste=paste,
            **variables,
        )
    elif infants := schedule.list_undecided_infants(context.today):
        title = "Are these dates of birth?"
        form = _build_infants_form(context, schedule, len(infants))
        variables |= {"form": form, "infants": infants}
        if form.is_valid:
            _take_infants(schedule, infants, form.values["infants"])
    else:
        return None
    if form.is_valid and await _save(context, form, schedule):
        return context.redirect("/schedule")
    return context.render("history/schedule_question.html", title, schedule=schedule, paste=paste, **variables)


def _build_columns_form(
    context: RequestContext, schedule: Schedule, question: ColumnQuestion, *, is_delegate: bool
) -> Form:
    options = {str(position): _describe_column(question, position) for position in range(len(question.labels))}
    options = {position: text for position, text in options.items() if text} | {_NONE: "There is no such column"}
    date_choices = {_NONE, *map(str, question.dated_columns)}
    fields: list[Field] = [
        Hidden("list"),
        Choice(
            "names",
            "Which column has the patient's name?",
            hint="If the first and last names are in separate columns, select both.",
            options=options,
            is_multiple=True,
            errors={"missing": "Select the column with the patient's name."},
        ),
        Choice(
            "order",
            "Which name comes first?",
            options={"last": "The last name, as in Rivera, Ana", "first": "The first name, as in Ana Rivera"},
            errors={"missing": "Select which name comes first."},
        ),
        Choice(
            "born",
            "Which column has the patient's date of birth?",
            hint="Do not select the date of an appointment or an earlier visit.",
            options={position: text for position, text in options.items() if position in date_choices},
            errors={"missing": "Select the column with the date of birth."},
        ),
    ]
    if is_delegate:
        label = "Which column has the provider?"
        fields.append(Choice("provider", label, options=options, is_multiple=True, is_optional=True))
    initial: dict[str, Any] = {"list": schedule.list_id, "provider": question.providers}
    if question.suggested:
        initial |= {"names": question.suggested.names, "born": question.suggested.born}
    form = Form(context, *fields, name="columns", initial=initial)
    if form.is_posted and _lacks_column(form):
        form.errors.clear()  # The other answers do not matter.
    elif len(form.values.get("names") or ()) > 2:
        form.fail("Select one column with the full name, or two columns with the first and last names.", "names")
    return form


def _describe_column(question: ColumnQuestion, position: int) -> str:
    """Return a column's header and first cells, or an empty text if it has neither."""
    cells = [cell[:_SAMPLE_CHARS_MAX] for line in question.samples if (cell := line.get_cell(position))]
    label = question.labels[position]
    return f"{label or f'Column {position + 1}'}: {'; '.join(cells) or '(empty)'}" if label or cells else ""


def _lacks_column(form: Form) -> bool:
    return _NONE in (*(form.values["names"] or ()), form.values["born"])


def _take_columns(context: RequestContext, schedule: Schedule, form: Form) -> None:
    if _lacks_column(form):
        schedule.stage = "unusable"
        return
    providers = [int(position) for position in form.values.get("provider") or () if position != _NONE]
    columns = Columns(
        names=tuple(map(int, form.values["names"])),
        born=int(form.values["born"]),
        is_last_first=form.values["order"] == "last",
    ).with_providers(providers)
    if columns != schedule.columns:  # What the user said about a row was about its other cells.
        schedule.corrections.clear()
    schedule.columns = columns
    schedule.replace_rows(read_pasted_patients(schedule.text, context.today, columns))


def _build_infants_form(context: RequestContext, schedule: Schedule, count: int) -> Form:
    options = {
        "yes": "Yes, each is a small child's date of birth",
        "wrong": f"No, skip {format_count(count, 'row')}, which I can correct afterward",
        "visits": "No, this column has the dates of visits or appointments",
    }
    choice = Choice("infants", "Are these dates of birth?", options=options, errors={"missing": "Select an answer."})
    return Form(context, Hidden("list"), choice, name="infants", initial={"list": schedule.list_id})


def _take_infants(schedule: Schedule, rows: list[PastedRow], answer: str) -> None:
    if answer == "visits":
        schedule.stage = "unusable"
        return
    for row in rows:
        schedule.correct(row if answer == "yes" else row.reject("You said that this is not the date of birth."))


@page("/schedule/row", "search")
async def _correct_row(context: RequestContext) -> Response:
    """Correct the patient of the row that the URL names. The other rows keep their outcomes."""
    parameters = context.request.query_params
    schedule = await load_schedule(context)
    is_current = schedule is not None and (schedule.list_id, schedule.stage) == (parameters.get("list"), "patients")
    row = schedule.find_row(parameters.get("line")) if schedule and is_current else None
    if schedule is None or row is None:
        return context.redirect("/schedule", "That list has expired or was replaced.")
    initial = {f"patient.{name}": value for name, value in row.patient or ()}
    form = Form(context, *PATIENT_FIELDS, button="Save", initial=initial)
    if form.is_valid and (corrected := _read_correction(context, form, row)):
        schedule.correct(corrected)
        if await _save(context, form, schedule):
            return context.redirect("/schedule", f"Line {row.line} has been corrected.")
    lead = f"This line was pasted as “{row.text}”. By saving, you confirm that this is a current patient."
    return context.render("form.html", f"Correct line {row.line}", form=form, lead=lead, back=("Schedule", "/schedule"))


def _read_correction(context: RequestContext, form: Form, row: PastedRow) -> PastedRow | None:
    """Return the row with the patient in the form, or None if the form now shows an error."""
    try:
        patient = Criteria(**form.message_fields()["patient"])
        check_birth_date(patient.date_of_birth, context.today)
    except ValidationError as error:
        form.fail("The name is too long, or contains hidden characters.", f"patient.{error.errors()[0]['loc'][0]}")
        return None
    except Mistake as mistake:
        form.fail(str(mistake), "patient.date_of_birth")
        return None
    other_names: list[OtherName] = []
    with suppress(Mistake):  # A name that the list's reader refuses is searched only as it was typed.
        names = read_names(patient.last_name, patient.first_name, is_last_first=True)
        other_names = [name.to_other_name() for name in names[1:]]
    return row.with_patient(patient, other_names)
