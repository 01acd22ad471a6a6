"""Let the medical marijuana registry's users check whether a card is valid."""

from starlette.responses import Response

from frontends.portal.fields import Date, Text
from frontends.portal.forms import Form
from frontends.portal.request_context import RequestContext, parse_result
from frontends.portal.routing import page
from messages.card import CardChecked
from messages.history_report import HistoryAnswer


@page("/cards", "cards")
async def check_card(context: RequestContext) -> Response:
    """Show whether a card is valid today. The result appears above the input, so that a typing error is easy to spot."""
    form = Form(
        context,
        Text("number", "Medical marijuana card number", is_short=True, hint="Spaces and dashes are ignored."),
        Date("date_of_birth", "Cardholder's date of birth"),
        button="Verify card",
    )
    answer = await form.send(CardChecked, request_id=context.new_id())
    result = parse_result(answer, HistoryAnswer) if answer else None
    return context.render("enforcement/cards.html", "Verify a card", form=form, told=result)
