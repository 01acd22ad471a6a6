"""Administrators load the registry's list of medical marijuana cards (rule 101)."""

from __future__ import annotations

import asyncio
from typing import Final

from starlette.responses import Response

from handlers.program.dates import counted
from messages.card import CARDS_PER_MESSAGE, CardListLoaded, CardUnlistedEnded
from messages.errors import Invalid, Malformed
from messages.lists.patients import ListedCards
from messages.results import EndedCards
from messages.sheets.cards import read_cards
from workers.portal.fields import Checkbox, File, Hidden
from workers.portal.forms import Form
from workers.portal.request_context import Visit, result_of
from workers.portal.routing import page

_BYTES_MAX: Final = 15 * 2**20
"""What a proxy lets pass. A longer list fits as a workbook or in a ZIP archive."""
_NAME_CHARS: Final = 100
_NOTICE_CHARS: Final = 400
"""A notice travels in a cookie."""
_FILE: Final = File(
    "file",
    "The registry's list",
    bytes_max=_BYTES_MAX,
    hint="A CSV file or an Excel workbook with the columns Card number, Date of birth and Valid until. Status is optional.",
    errors={"missing": "Choose the file with the list."},
)
_CONFIRMED: Final = Checkbox(
    "is_confirmed", "I have checked the file, and it is right that it ends many cards", is_optional=True
)


@page("/admin/cards", "administer", file_bytes_max=lambda _: _BYTES_MAX)
async def card_list(visit: Visit) -> Response:
    """Say which list is loaded, take a new one, and end the cards that it lacks if the administrator says so."""
    load = Form(visit, _CONFIRMED, _FILE, name="load", button="Load the list")
    if notice := await _load(visit, load):
        return visit.redirect("/admin/cards", notice)
    if not (load.values.get("is_confirmed") or (load.refusal and load.refusal.code == "ends_many_cards")):
        load.parts = (_FILE,)  # nobody should confirm before they are warned
    newest = next((row for row in (await visit.read_list("card_list")).items if isinstance(row, ListedCards)), None)
    whole = "Confirm that the list is complete. Otherwise patients lose valid cards."
    end = Form(
        visit,
        Hidden("as_of"),
        Checkbox("is_whole", "This list has every valid card", is_sent=False, errors={"missing": whole}),
        name="end",
        button="End these cards",
        initial={"as_of": newest and newest.as_of.isoformat()},
        errors={
            "not_the_whole_list": "No card was ended, because another list was loaded meanwhile. Open this page again."
        },
        is_dangerous=True,
    )
    if answer := await end.send(CardUnlistedEnded):
        return visit.redirect("/admin/cards", f"You ended {counted(result_of(answer, EndedCards).ended, 'card')}.")
    return visit.render("patients/cards.html", "Medical marijuana cards", newest=newest, load=load, end=end)


async def _load(visit: Visit, form: Form) -> str | None:
    """Send the cards of the posted file, and return what happened. Return None if the form has an error now."""
    if not form.is_valid:
        return None
    upload = form.values["file"]
    try:
        found = await asyncio.to_thread(read_cards, upload.content, today=visit.today)
    except (Invalid, Malformed) as error:
        form.fail(f"Nothing was loaded. {error.text[0].upper()}{error.text[1:]}", "file")
        return None
    source = "".join(filter(str.isprintable, upload.name)).strip()[:_NAME_CHARS] or "Without a name"
    about, ended = {"as_of": visit.sent_at, "source": source, "total": len(found.cards)}, 0
    for start in range(0, len(found.cards), CARDS_PER_MESSAGE):
        answer = await form.send(CardListLoaded, cards=found.cards[start : start + CARDS_PER_MESSAGE], **about)
        if answer is None:
            if form.refusal and form.refusal.code == "ends_many_cards":
                loaded = f"Only the first {start:,} cards were" if start else "Nothing was"
                advice = "If that is right, check the box and choose the file again."
                form.errors = {"file": f"{loaded} loaded. {form.refusal.text} {advice}"}
            return None
        ended += result_of(answer, EndedCards).ended
    valid = sum(card.valid_until >= visit.today for card in found.cards)
    states = f"{valid:,} valid, {len(found.cards) - valid:,} expired or revoked"
    effect = f" This list ended {counted(ended, 'card')} that had been valid until now." if ended else ""
    ignored = ", ".join(found.left_out)[:_NOTICE_CHARS]
    left_out = f" These columns or parts of the file were ignored: {ignored}." if ignored else ""
    return f"You loaded {counted(len(found.cards), 'card')}: {states}.{effect}{left_out}"
