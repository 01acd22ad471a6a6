"""Let a pharmacy confirm that a rejected record was never dispensed, or that a rejected file was sent again.

A rejected record remains an *open error*, with reminders, until it is corrected or dismissed here.
"""

from contextlib import suppress
from typing import Final

from starlette.responses import Response

from frontends.portal.fields import Hidden
from frontends.portal.forms import Form
from frontends.portal.pages.dispensers.fill import prefill_from_fill
from frontends.portal.request_context import RequestContext
from frontends.portal.routing import page
from messages.dispenser import DispenserErrorDismissed
from messages.errors import Invalid
from messages.list import OpenError

_BACK: Final = ("Submissions", "/reports")
_RECORD_FIELDS: Final = ("filled_on", "status", "quantity")
"""These tell apart the missing records of one prescription in a failed file."""


@page("/reports/not-dispensed", "pharmacy")
async def confirm_not_dispensed(context: RequestContext) -> Response:
    """Close the error after one confirmation.

    The error's button posts its details, so that they stay out of the URL. They only fill in this form, which confirms.
    """
    error_id = _read_error_id(context)
    if error_id is None:
        return context.redirect("/reports")
    prescription_number = context.posted.get("prescription_number")
    is_of_file = bool(context.posted.get("of_file"))
    if is_of_file:  # A failed file may await other records too, so the message must say which one is meant.
        prescription_field = Hidden("prescription_number")
    else:
        prescription_field = Hidden("prescription_number", is_optional=True, is_sent=False)
    form = Form(
        context,
        Hidden("error_id", is_sent=False),
        prescription_field,
        Hidden("of_file", is_optional=True, is_sent=False),
        *(Hidden(name, is_optional=True) for name in _RECORD_FIELDS),
        button="Dismiss error",
        initial={
            name: context.posted.get(name) for name in ("error_id", "prescription_number", "of_file", *_RECORD_FIELDS)
        },
    )
    if await form.send(DispenserErrorDismissed, error_id=error_id):
        return context.redirect("/reports", "The error has been dismissed.")
    return context.render(
        "pharmacy/not_dispensed.html",
        "Mark as not dispensed",
        form=form,
        error=await _find_error(context, error_id, prescription_number),
        prescription_number=prescription_number,
        is_of_file=is_of_file,
        answers_of=prefill_from_fill,
        back=_BACK,
    )


@page("/reports/resubmitted", "pharmacy")
async def confirm_resubmitted(context: RequestContext) -> Response:
    """End the wait for the unreadable records of a failed file, after one confirmation."""
    error_id = _read_error_id(context)
    if error_id is None:
        return context.redirect("/reports")
    form = Form(context, Hidden("error_id", is_sent=False), button="Confirm", initial={"error_id": str(error_id)})
    if await form.send(DispenserErrorDismissed, error_id=error_id, is_sent_again=True):
        return context.redirect("/reports", "You have confirmed that the file was resubmitted.")
    return context.render("pharmacy/resubmitted.html", "Confirm that a file was resubmitted", form=form, back=_BACK)


def _read_error_id(context: RequestContext) -> int | None:
    text = context.posted.get("error_id")
    return int(text) if text.isascii() and text.isdecimal() and len(text) < 19 else None  # It must fit into 64 bits.


async def _find_error(context: RequestContext, error_id: int, prescription_number: str) -> OpenError | None:
    """Return the open error with the stored fills that fit it, or None if its prescription number does not find it."""
    with suppress(Invalid):
        errors = await context.read_list("open_errors", only=prescription_number or None)
        for error in errors.items:
            if isinstance(error, OpenError) and error.error_id == error_id:
                return error
    return None
