"""Administrators close open errors that will get no correction, or record that nothing was dispensed."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence

from starlette.exceptions import HTTPException
from starlette.responses import Response

from handlers.program.dates import counted, describe_periods
from messages.dispenser import DispenserErrorsClosed
from messages.errors import Invalid
from messages.lists.dispensers import ListedDispenser, ListedGap, UncorrectedFile
from workers.portal import wording
from workers.portal.fields import Choice, Text
from workers.portal.forms import Form
from workers.portal.request_context import Visit
from workers.portal.routing import page

_CAUSES = {"R21": "The pharmacy was not registered.", "R21.submitter": "This sender was not allowed to report for it."}
"""The causes that the program office repairs itself. The others are in the pharmacy's report."""


@page("/admin/pharmacies/files/{file}", "administer")
async def errors_of_file(visit: Visit) -> Response:
    """Show the open errors of one file, by pharmacy."""
    return await _close(visit, only=visit.path["file"])


@page("/admin/pharmacies/{number}/errors", "administer")
async def errors_of_pharmacy(visit: Visit) -> Response:
    """Show the open errors of one number, by file. The number need not be registered."""
    return await _close(visit, search=visit.path["number"])


@page("/admin/pharmacies/{number}/nothing-dispensed", "administer")
async def nothing_dispensed(visit: Visit) -> Response:
    """Record that a pharmacy dispensed nothing on the days that it skipped."""
    pharmacy = await visit.read_one("dispensers", ListedDispenser, visit.path["number"])
    home = f"/admin/pharmacies/{pharmacy.number}"
    if not pharmacy.gaps:
        return visit.redirect(home, "This pharmacy has no skipped days.")
    gaps_by_error: dict[str, list[ListedGap]] = defaultdict(list)
    for gap in pharmacy.gaps:
        gaps_by_error[f"{gap.file} {gap.number}"].append(gap)
    form = Form(
        visit,
        Choice(
            "errors",
            "Days on which nothing was dispensed",
            options={key: _describe_gaps(gaps) for key, gaps in gaps_by_error.items()},
            is_multiple=True,
            errors={"missing": "Choose the days."},
        ),
        Text(
            "reason",
            "Who confirmed this?",
            hint="Say whom you called and what they said. Do not name a patient.",
            rows=3,
            errors={"missing": "Say who confirmed that nothing was dispensed."},
        ),
        button="Record that nothing was dispensed",
        initial={"errors": list(gaps_by_error)} if len(gaps_by_error) == 1 else {},
        is_dangerous=True,
    )
    chosen = [gaps_by_error[key][0].model_dump(include={"file", "number"}) for key in form.values.get("errors") or ()]
    if await form.send(DispenserErrorsClosed, errors=chosen, nothing_dispensed=True):
        return visit.redirect(home, "We recorded that nothing was dispensed on those days.")
    return visit.render(
        "dispensers/nothing_dispensed.html",
        "Record that nothing was dispensed",
        form=form,
        pharmacy=pharmacy,
        back=(pharmacy.name, home),
    )


async def _close(visit: Visit, **which: str) -> Response:
    try:
        found = await visit.read_list("uncorrected_files", **which)
    except Invalid:
        raise HTTPException(404) from None
    files = {_make_key(item): item for item in found.items if isinstance(item, UncorrectedFile)}
    form = Form(
        visit,
        Choice(
            "errors",
            "Errors to close",
            options={key: _label(file) for key, file in files.items()},
            hints={key: _hint(file) for key, file in files.items()},
            is_multiple=True,
            errors={"missing": "Choose the errors to close."},
        ),
        Text(
            "reason",
            "Reason",
            hint="Say whom you called and what they said. Do not name a patient.",
            rows=3,
            errors={"missing": "Say why these records need no correction."},
        ),
        button="Close errors",
        initial={"errors": list(files)} if len(files) == 1 else {},
        is_dangerous=True,
    )
    if not files:
        return visit.redirect("/admin/today", "These records are corrected or closed. Nothing is left to do.")
    chosen = [files[key].model_dump(include={"file", "number", "problem"}) for key in form.values.get("errors") or ()]
    if await form.send(DispenserErrorsClosed, errors=chosen):
        return visit.redirect("/admin/today", "The errors are closed. Nobody is reminded of them any more.")
    return visit.render(
        "dispensers/errors.html",
        "Open errors",
        form=form,
        pharmacy=await _only_pharmacy(visit, list(files.values())),
        files=files.values(),
        has_more=found.next is not None,
        back=("Pharmacies", "/admin/pharmacies"),
    )


async def _only_pharmacy(visit: Visit, files: Sequence[UncorrectedFile]) -> ListedDispenser | None:
    if files[0].dispenser is None or len({file.dispenser for file in files}) > 1:
        return None
    return await visit.read_one("dispensers", ListedDispenser, files[0].dispenser)


def _make_key(file: UncorrectedFile) -> str:
    key = f"{file.file} {file.number}"
    return key if file.problem == "records" else f"{key} {file.problem}"


def _describe_gaps(gaps: Sequence[ListedGap]) -> str:
    return describe_periods((gap.missing_from, gap.missing_to) for gap in gaps)


def _label(file: UncorrectedFile) -> str:
    whose = file.name or (f"the number {file.number}" if file.number else "a pharmacy without a valid number")
    if file.problem == "missing_days":
        return f"Missing days of {whose}: {_describe_gaps(file.gaps)}"
    if file.problem == "failed_file":
        return f"Failed file of {file.name or 'an unknown pharmacy'}"
    return f"{counted(file.errors, 'record')} of {whose}"


def _hint(file: UncorrectedFile) -> str:
    if file.problem == "missing_days":
        return f"Open since {wording.day(file.reported_on)}."
    name = file.file_name or file.transaction or "without a name"
    sent = f"File {name} from {file.sender}, open since {wording.day(file.reported_on)}."
    return " ".join([sent, *(_CAUSES[check] for check in file.checks if check in _CAUSES)])
