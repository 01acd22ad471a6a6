"""Let administrators close open errors that will not be corrected, or record that a pharmacy dispensed nothing.

The field named "errors" has the open errors that are selected.
"""

from collections.abc import Mapping, Sequence
from datetime import date

from starlette.exceptions import HTTPException
from starlette.responses import Response

from frontends.portal import wording
from frontends.portal.fields import Checkbox, Choice, Text
from frontends.portal.forms import Form
from frontends.portal.pages.dispensers.missing_days import MissingDaysForm, list_periods
from frontends.portal.request_context import RequestContext
from frontends.portal.routing import page
from handlers.program.dates import describe_periods, format_count
from messages.dispenser import DispenserErrorsClosed
from messages.errors import Invalid
from messages.lists.dispensers import ListedDispenser, ListedGap, UncorrectedFile

_CAUSES = {
    "R21": "The pharmacy was not registered.",
    "R21.submitter": "The submitter was not authorized to report for this pharmacy.",
}
"""The causes that the program office fixes itself, by validation check. The pharmacy's status report has the others."""
_REASON = Text(
    "reason",
    "Reason",
    hint="Note who you spoke with and what they said. Do not include patient names.",
    rows=3,
    errors={"missing": "Enter the reason for dismissing these errors."},
)


@page("/admin/pharmacies/files/{file}", "administer")
async def errors_of_file(context: RequestContext) -> Response:
    """Show the open errors of one file, by pharmacy."""
    return await _close_errors(context, only=context.path["file"])


@page("/admin/pharmacies/{number}/errors", "administer")
async def errors_of_pharmacy(context: RequestContext) -> Response:
    """Show the open errors of one number, by file. The number need not be registered."""
    return await _close_errors(context, search=context.path["number"])


@page("/admin/pharmacies/dismissed", "administer")
async def dismissed_errors(context: RequestContext) -> Response:
    """End the cautions of errors that were dismissed, once it is known that no fill is missing."""
    number = context.request.query_params.get("number", "")
    files, has_more = await _load_files(context, state="dismissed", search=number or None)
    back = f"/admin/pharmacies/{number}" if number.isalnum() else "/admin/pharmacies"
    if not files:
        return context.redirect(back, "No dismissed errors are causing a caution in patient reports.")
    choice = _choose_files(files, "Errors with no missing fill", missing="Select the errors with no missing fill.")
    form = Form(context, choice, _REASON, button="Remove cautions", is_dangerous=True)
    if await form.send(DispenserErrorsClosed, errors=_name_errors(_list_chosen(form, files)), nothing_missing=True):
        return context.redirect(back, "Patient reports no longer warn of these records.")
    return context.render(
        "dispensers/dismissed.html",
        "State that no fill is missing",
        form=form,
        has_more=has_more,
        back=("Pharmacies", "/admin/pharmacies"),
    )


@page("/admin/pharmacies/{number}/nothing-dispensed", "administer")
async def nothing_dispensed(context: RequestContext) -> Response:
    """Record that a pharmacy dispensed nothing on its missing days."""
    pharmacy = await context.read_one("dispensers", ListedDispenser, context.path["number"])
    pharmacy_path = f"/admin/pharmacies/{pharmacy.number}"
    days = pharmacy.zero_report_days
    if days is None or not (days.coverable or days.held):
        return context.redirect(pharmacy_path, "This pharmacy has no missing days.")
    reason = Text(
        "reason",
        "Who confirmed that nothing was dispensed?",
        hint="Note who you spoke with and what they said. Do not include patient names.",
        rows=3,
        errors={"missing": "Enter who confirmed that nothing was dispensed."},
    )
    named_to = max(days.overdue_to or date.min, pharmacy.covered_to)  # The pharmacy's page names all gaps.
    form = MissingDaysForm(context, list_periods(days.coverable), reason, checked_to=named_to)
    fields = {"dispenser": pharmacy.number, "missing_periods": form.list_chosen(), "nothing_dispensed": True}
    if await form.send(DispenserErrorsClosed, **fields):
        return context.redirect(pharmacy_path, "The zero report has been recorded for the days you selected.")
    return context.render(
        "dispensers/nothing_dispensed.html",
        "Enter a zero report for this pharmacy",
        form=form,
        pharmacy=pharmacy,
        held=describe_periods(list_periods(days.held)),
        back=(pharmacy.name, pharmacy_path),
    )


async def _close_errors(context: RequestContext, **filters: str) -> Response:
    """Show the open errors that match the filters, and close those that the administrator selects."""
    files, has_more = await _load_files(context, **filters)
    form = Form(
        context,
        _choose_files(files, "Errors to dismiss", missing="Select the errors to dismiss."),
        _REASON,
        Checkbox(
            "nothing_missing",
            "No fill is missing from patient reports",
            hint="Check this only if the records were tests, were not dispensed, or are on file under another number.",
            is_optional=True,
        ),
        button="Dismiss errors",
        initial={"errors": list(files)} if len(files) == 1 else {},
        is_dangerous=True,
    )
    if not files:
        return context.redirect(
            "/admin/today", "These errors have already been corrected or dismissed. No further action is needed."
        )
    chosen = _list_chosen(form, files)
    if await form.send(DispenserErrorsClosed, errors=_name_errors(chosen)):
        notice = f"The errors have been dismissed. {await _describe_remaining(context, chosen)}"
        return context.redirect("/admin/today", notice.strip())
    return context.render(
        "dispensers/errors.html",
        "Dismiss submission errors",
        form=form,
        pharmacy=await _load_single_pharmacy(context, list(files.values())),
        files=files.values(),
        has_more=has_more,
        back=("Pharmacies", "/admin/pharmacies"),
    )


async def _load_files(context: RequestContext, **filters: str | None) -> tuple[dict[str, UncorrectedFile], bool]:
    """Return the first page of the errors by the values of their checkboxes, and whether there are more."""
    try:
        rows = await context.read_list("uncorrected_files", **filters)
    except Invalid:
        raise HTTPException(404) from None
    return {_make_key(item): item for item in rows.items if isinstance(item, UncorrectedFile)}, rows.next is not None


def _choose_files(files: Mapping[str, UncorrectedFile], label: str, *, missing: str) -> Choice:
    return Choice(
        "errors",
        label,
        options={key: _format_label(file) for key, file in files.items()},
        hints={key: _format_hint(file) for key, file in files.items()},
        is_multiple=True,
        errors={"missing": missing},
    )


def _list_chosen(form: Form, files: Mapping[str, UncorrectedFile]) -> list[UncorrectedFile]:
    return [files[key] for key in form.values.get("errors") or ()]


def _name_errors(files: Sequence[UncorrectedFile]) -> list[dict[str, object]]:
    return [file.model_dump(include={"file", "number", "problem"}) for file in files]


async def _describe_remaining(context: RequestContext, dismissed: Sequence[UncorrectedFile]) -> str:
    """Say what the pharmacies of the dismissed errors still owe."""
    numbers = {file.dispenser for file in dismissed if file.dispenser}
    if len(numbers) != 1:
        return "Reminders about any other errors or missing days will continue."
    pharmacy = await context.read_one("dispensers", ListedDispenser, *numbers)
    problems = []
    if pharmacy.open_errors:
        problems.append(format_count(pharmacy.open_errors, "open error"))
    if pharmacy.missing_from:
        problems.append(f"no data from {wording.format_date(pharmacy.missing_from)} onward")
    elif pharmacy.days_overdue is not None or pharmacy.postponed_days:
        problems.append("other missing days")
    return f"{pharmacy.name} still has {' and '.join(problems)}, and may get further reminders." if problems else ""


async def _load_single_pharmacy(context: RequestContext, files: Sequence[UncorrectedFile]) -> ListedDispenser | None:
    """Return the pharmacy if all the errors belong to the same registered one."""
    if files[0].dispenser is None or len({file.dispenser for file in files}) > 1:
        return None
    return await context.read_one("dispensers", ListedDispenser, files[0].dispenser)


def _make_key(file: UncorrectedFile) -> str:
    """Return the value of the checkbox that selects these errors."""
    key = f"{file.file} {file.number}"
    return key if file.problem == "records" else f"{key} {file.problem}"


def _describe_gaps(gaps: Sequence[ListedGap]) -> str:
    return describe_periods((gap.missing_from, gap.missing_to) for gap in gaps)


def _format_label(file: UncorrectedFile) -> str:
    if file.name:
        owner = file.name
    elif file.number:
        owner = f"pharmacy ID {file.number}"
    else:
        owner = "a pharmacy without a valid ID"
    if file.problem == "missing_days":
        return f"Missing days for {owner}: {_describe_gaps(file.gaps)}"
    if file.problem == "failed_file":
        return f"Rejected file from {file.name or 'an unknown pharmacy'}"
    return f"{format_count(file.errors, 'rejected record')} from {owner}"


def _format_hint(file: UncorrectedFile) -> str:
    if file.problem == "missing_days":
        return f"Open since {wording.format_date(file.reported_on)}."
    name = file.file_name or file.transaction or "(unnamed)"
    origin = f"File {name}, submitted by {file.sender}. Open since {wording.format_date(file.reported_on)}."
    return " ".join([origin, *(_CAUSES[check] for check in file.checks if check in _CAUSES)])
