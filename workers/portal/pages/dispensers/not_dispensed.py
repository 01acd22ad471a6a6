"""Let a pharmacy confirm that a rejected record was never dispensed.

A rejected record remains an *open error*, with reminders, until it is corrected or dismissed here.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from starlette.responses import Response

from messages.dispenser import DispenserErrorDismissed
from messages.errors import Invalid
from messages.list import OpenError
from workers.portal.fields import Hidden
from workers.portal.forms import Form
from workers.portal.pages.dispensers.fill import prefill_from_fill
from workers.portal.request_context import RequestContext
from workers.portal.routing import page

_BACK: Final = ("Submissions", "/reports")


@page("/reports/not-dispensed", "pharmacy")
async def confirm_not_dispensed(context: RequestContext) -> Response:
    """Close the error after one confirmation. The prescription number is posted, so that it stays out of the URL."""
    error_id = context.posted.get("error_id")
    if not (error_id.isascii() and error_id.isdecimal() and len(error_id) < 19):  # It must fit into 64 bits.
        return context.redirect("/reports")
    prescription_number = context.posted.get("prescription_number")
    form = Form(
        context,
        Hidden("error_id", is_sent=False),
        Hidden("prescription_number", is_optional=True, is_sent=False),
        button="Dismiss error",
        initial={"error_id": error_id, "prescription_number": prescription_number},
    )
    if await form.send(DispenserErrorDismissed, error_id=int(error_id)):
        return context.redirect("/reports", "The error has been dismissed.")
    return context.render(
        "pharmacy/not_dispensed.html",
        "Mark as not dispensed",
        form=form,
        error=await _find_error(context, int(error_id), prescription_number),
        answers_of=prefill_from_fill,
        back=_BACK,
    )


async def _find_error(context: RequestContext, error_id: int, prescription_number: str) -> OpenError | None:
    """Return the open error with the stored fills that fit it, or None if its prescription number does not find it."""
    with suppress(Invalid):
        errors = await context.read_list("open_errors", only=prescription_number or None)
        for error in errors.items:
            if isinstance(error, OpenError) and error.error_id == error_id:
                return error
    return None
