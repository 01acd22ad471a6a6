"""Take a pasted schedule, and ask about what is not certain in it.

If the layout is not certain, the user first selects the columns. If some dates are so recent that they may be visits, the
user then says whether these are infants. Either answer can show that the list is unusable.
"""

from collections.abc import Sequence
from contextlib import suppress
from typing import Any, Final, override

from starlette.responses import Response

from frontends.portal.fields import Choice, Field, Hidden, Mistake, Text
from frontends.portal.form_data import FormData
from frontends.portal.forms import Form
from frontends.portal.pasted_headers import Columns
from frontends.portal.pasted_layout import ColumnQuestion
from frontends.portal.pasted_patients import (
    EXPORT_ADVICE,
    PATIENTS_MAX,
    PastedRow,
    build_column_question,
    must_select_columns,
    read_pasted_patients,
)
from frontends.portal.pasted_table import Line
from frontends.portal.request_context import RequestContext
from frontends.portal.saved_schedule import Schedule, save_schedule
from handlers.program.dates import format_count

_NOT_SAVED: Final = "Your list could not be saved. Please try again later, or use Patient search."
_NO_COLUMN: Final = "none"
_SAMPLE_CHARS_MAX: Final = 40


class _PastedText(Text):
    """A text whose leading tabs are kept, because they are empty cells."""

    @override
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
    return await save_for_form(context, paste, schedule)


def _is_same_layout(context: RequestContext, old_text: str, new_text: str) -> bool:
    """Return whether an edited list has the same header and mostly the same lines, so that its columns still apply."""
    old_lines = set(old_text.splitlines())
    new_lines = [line for line in new_text.splitlines() if line.strip()]
    unchanged_lines = [line for line in new_lines if line in old_lines]
    if len(unchanged_lines) < len(new_lines) / 2:
        return False
    with suppress(Mistake):
        old, new = (build_column_question(text, context.today) for text in (old_text, new_text))
        return old.labels == new.labels
    return False


async def save_for_form(context: RequestContext, form: Form, schedule: Schedule) -> bool:
    """Save what a form has changed, and return whether that worked. If it did not, the form says so."""
    if not await save_schedule(context, schedule):
        form.fail(_NOT_SAVED)
    return form.is_valid


async def ask_about_list(
    context: RequestContext, schedule: Schedule, paste: Form, *, is_delegate: bool
) -> Response | None:
    """Return the question that must be answered before any search, or None if the list has none."""
    if schedule.stage == "columns":
        return await _ask_for_columns(context, schedule, paste, is_delegate=is_delegate)
    if schedule.stage == "unusable":
        return _render_question(context, schedule, paste, "This list cannot be searched", form=None)
    if infants := schedule.list_undecided_infants(context.today):
        return await _ask_about_infants(context, schedule, paste, infants)
    return None


def _render_question(
    context: RequestContext,
    schedule: Schedule,
    paste: Form,
    title: str,
    *,
    form: Form | None,
    titles: Sequence[Line] = (),
    infants: Sequence[PastedRow] = (),
) -> Response:
    return context.render(
        "history/schedule_question.html",
        title,
        schedule=schedule,
        paste=paste,
        form=form,
        titles=titles,
        infants=infants,
        advice=EXPORT_ADVICE,
    )


async def _ask_for_columns(context: RequestContext, schedule: Schedule, paste: Form, *, is_delegate: bool) -> Response:
    question = build_column_question(schedule.text, context.today)
    form = _build_columns_form(context, schedule, question, is_delegate=is_delegate)
    if form.is_posted:
        _validate_columns(form)
    if form.is_valid:
        _apply_columns(context, schedule, form)
        if await save_for_form(context, form, schedule):
            return context.redirect("/schedule")
    return _render_question(context, schedule, paste, "Select the columns", form=form, titles=question.titles)


def _build_columns_form(
    context: RequestContext, schedule: Schedule, question: ColumnQuestion, *, is_delegate: bool
) -> Form:
    options = {str(position): _describe_column(question, position) for position in range(len(question.labels))}
    options = {position: text for position, text in options.items() if text} | {_NO_COLUMN: "There is no such column"}
    date_choices = {_NO_COLUMN, *map(str, question.dated_columns)}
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
    return Form(context, *fields, name="columns", initial=initial)


def _validate_columns(form: Form) -> None:
    if _lacks_column(form):
        form.errors.clear()  # The other answers do not matter.
    elif len(form.values["names"] or ()) > 2:
        form.fail("Select one column with the full name, or two columns with the first and last names.", "names")


def _describe_column(question: ColumnQuestion, position: int) -> str:
    """Return a column's header and first cells, or an empty text if it has neither."""
    cells = [cell[:_SAMPLE_CHARS_MAX] for line in question.samples if (cell := line.get_cell(position))]
    label = question.labels[position]
    if not label and not cells:
        return ""
    heading = label or f"Column {position + 1}"
    return f"{heading}: {'; '.join(cells) or '(empty)'}"


def _lacks_column(form: Form) -> bool:
    return _NO_COLUMN in (*(form.values["names"] or ()), form.values["born"])


def _apply_columns(context: RequestContext, schedule: Schedule, form: Form) -> None:
    if _lacks_column(form):
        schedule.stage = "unusable"
        return
    providers = [int(position) for position in form.values.get("provider") or () if position != _NO_COLUMN]
    columns = Columns(
        names=tuple(map(int, form.values["names"])),
        born=int(form.values["born"]),
        is_last_first=form.values["order"] == "last",
    ).with_providers(providers)
    if columns != schedule.columns:  # What the user said about a row was about its other cells.
        schedule.corrections.clear()
    schedule.columns = columns
    schedule.replace_rows(read_pasted_patients(schedule.text, context.today, columns))


async def _ask_about_infants(
    context: RequestContext, schedule: Schedule, paste: Form, infants: list[PastedRow]
) -> Response:
    form = _build_infants_form(context, schedule, len(infants))
    if form.is_valid:
        _apply_infants_answer(schedule, infants, form.values["infants"])
        if await save_for_form(context, form, schedule):
            return context.redirect("/schedule")
    return _render_question(context, schedule, paste, "Are these dates of birth?", form=form, infants=infants)


def _build_infants_form(context: RequestContext, schedule: Schedule, count: int) -> Form:
    options = {
        "yes": "Yes, each is a small child's date of birth",
        "wrong": f"No, skip {format_count(count, 'row')}, which I can correct afterward",
        "visits": "No, this column has the dates of visits or appointments",
    }
    choice = Choice("infants", "Are these dates of birth?", options=options, errors={"missing": "Select an answer."})
    return Form(context, Hidden("list"), choice, name="infants", initial={"list": schedule.list_id})


def _apply_infants_answer(schedule: Schedule, rows: list[PastedRow], answer: str) -> None:
    if answer == "visits":
        schedule.stage = "unusable"
        return
    for row in rows:
        schedule.correct(row if answer == "yes" else row.reject("You said that this is not the date of birth."))
