"""Let administrators load the registry's list of medical marijuana cards (rule 101).

To *end* a card, in the messages' words, is to deactivate it. The back end rejects a list that would end many valid cards
(``ends_many_cards``) until the administrator confirms it. Ending the cards that are absent from the list is a separate
step. ``as_of``, the time of the upload, identifies a list.
"""

import asyncio
from collections.abc import Iterable
from typing import Final

from starlette.responses import Response

from frontends.portal.fields import Checkbox, File, Hidden
from frontends.portal.forms import Form
from frontends.portal.request_context import RequestContext, parse_result
from frontends.portal.routing import page
from handlers.program.dates import format_count
from messages.card import CARDS_PER_MESSAGE, CardListLoaded, CardUnlistedEnded
from messages.errors import Invalid, Malformed
from messages.lists.patients import ListedCards
from messages.results import EndedCards
from messages.sheets.cards import read_cards

_BYTES_MAX: Final = 15 * 2**20
"""The most that a reverse proxy lets through. A longer list fits as a workbook or in a ZIP archive."""
_FILE_NAME_CHARS_MAX: Final = 100
_NOTICE_CHARS_MAX: Final = 400
"""Limits the ignored columns in the confirmation message, which travels in a cookie."""
_FILE: Final = File(
    "file",
    "Cardholder file",
    bytes_max=_BYTES_MAX,
    hint="Upload a CSV or Excel file with the columns “Card number”, “Date of birth” and “Expiration date”. A “Status” "
    "column is optional.",
    errors={"missing": "Choose a file to upload."},
)
_CONFIRMED: Final = Checkbox(
    "is_confirmed",
    "I have checked the file and understand that it will deactivate a large number of cards",
    is_optional=True,
)


@page("/admin/cards", "administer", file_bytes_max=lambda _: _BYTES_MAX)
async def card_list(context: RequestContext) -> Response:
    """Show which list is loaded, accept a new one, and offer to end the cards that are not on it."""
    load_form = Form(context, _CONFIRMED, _FILE, name="load", button="Upload list")
    if load_form.is_valid and (notice := await _load_card_file(context, load_form)):
        return context.redirect("/admin/cards", notice)
    if not _has_been_warned(load_form):
        load_form.parts = (_FILE,)  # Hide the checkbox, so that nobody confirms before being warned.
    loaded_lists = await context.read_list("card_list")
    # This list has a row about the latest upload, if there has been one.
    newest = next((row for row in loaded_lists.items if isinstance(row, ListedCards)), None)
    end_form = _build_end_form(context, newest)
    if answer := await end_form.send(CardUnlistedEnded):
        ended_count = parse_result(answer, EndedCards).ended
        return context.redirect("/admin/cards", f"You deactivated {format_count(ended_count, 'card')}.")
    return context.render("patients/cards.html", "Medical marijuana cards", newest=newest, load=load_form, end=end_form)


def _has_been_warned(form: Form) -> bool:
    """Return whether the back end has just warned that the list ends many cards, or the user has confirmed that."""
    is_warned_now = form.refusal is not None and form.refusal.code == "ends_many_cards"
    return is_warned_now or bool(form.values.get("is_confirmed"))


def _build_end_form(context: RequestContext, newest: ListedCards | None) -> Form:
    confirmation_error = "No cards were deactivated. To continue, check the confirmation box."
    return Form(
        context,
        # This tells the back end which list the administrator saw, in case another one is uploaded meanwhile.
        Hidden("as_of"),
        Checkbox(
            "is_whole",
            "I have confirmed that the file is complete and that any cards not in it should be deactivated",
            is_sent=False,
            errors={"missing": confirmation_error},
        ),
        name="end",
        button="Deactivate cards not in file",
        initial={"as_of": newest and newest.as_of.isoformat()},
        errors={
            "not_the_whole_list": (
                "No cards were deactivated because another list has since been uploaded. Please reload this page."
            )
        },
        is_dangerous=True,
    )


async def _load_card_file(context: RequestContext, form: Form) -> str | None:
    """Send the cards of the posted file in batches, and return a confirmation. If that fails, show why and return None."""
    upload = form.values["file"]
    try:
        card_file = await asyncio.to_thread(
            read_cards, upload.content, today=context.today, zone=context.site.settings.zone
        )
    except (Invalid, Malformed) as error:
        form.fail(f"No cards were imported. {error.text[0].upper()}{error.text[1:]}", "file")
        return None
    source = "".join(filter(str.isprintable, upload.name)).strip()[:_FILE_NAME_CHARS_MAX] or "Unnamed file"
    cards = card_file.cards
    list_fields = {"as_of": context.sent_at, "source": source, "total": len(cards)}
    ended_count = 0
    for start in range(0, len(cards), CARDS_PER_MESSAGE):
        answer = await form.send(CardListLoaded, cards=cards[start : start + CARDS_PER_MESSAGE], **list_fields)
        if answer is None:
            _explain_required_confirmation(form, loaded_count=start)
            if start + CARDS_PER_MESSAGE < len(cards):
                form.report_unsent_steps("To import the remaining cards, upload the whole file later.")
            return None
        ended_count += parse_result(answer, EndedCards).ended
    valid_count = sum(card.valid_until >= context.today for card in cards)
    return _describe_load(len(cards), valid_count, ended_count, ignored_columns=card_file.left_out)


def _explain_required_confirmation(form: Form, loaded_count: int) -> None:
    """If a batch was rejected because it ends many cards, say how much was loaded and how to proceed."""
    if form.refusal and form.refusal.code == "ends_many_cards":
        loaded = f"Only the first {loaded_count:,} cards were" if loaded_count else "No cards were"
        advice = "If this is correct, check the confirmation box and upload the file again."
        form.errors = {"file": f"{loaded} imported. {form.refusal.text} {advice}"}


def _describe_load(total: int, valid_count: int, ended_count: int, ignored_columns: Iterable[str]) -> str:
    text = f"You imported {format_count(total, 'card')}: {valid_count:,} valid, {total - valid_count:,} expired or revoked."
    if ended_count:
        text += f" This list deactivated {format_count(ended_count, 'card')} that had previously been valid."
    if ignored := ", ".join(ignored_columns)[:_NOTICE_CHARS_MAX]:
        text += f" The following data in the file was not imported: {ignored}."
    return text
