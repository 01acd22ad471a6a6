"""Administrators decide who may send a dispenser's reports, and who gets a sender's reports."""

from __future__ import annotations

from starlette.responses import Response

from messages.dispenser import DispenserSenderContactSet, DispenserSenderDecided
from messages.lists.dispensers import ListedDispenser, ListedSender
from workers.portal.fields import Hidden, Text
from workers.portal.forms import Form
from workers.portal.request_context import Visit
from workers.portal.routing import page


@page("/admin/pharmacies/{number}/senders", "administer")
async def choose_senders(visit: Visit) -> Response:
    """Allow or stop one sender at a time, so that a page that is out of date changes no other."""
    pharmacy = await visit.read_one("dispensers", ListedDispenser, visit.path["number"])
    home = f"/admin/pharmacies/{pharmacy.number}"
    errors = {
        "missing": "Enter the name of the login.",
        "sender_unknown": "No login has this name. Check it, or ask your operator to add it.",
    }
    login = Text(
        "sender", "Name of the login", hint="As it signs in for SFTP or the API.", is_short=True, errors=errors
    )
    typed = Form(visit, login, button="Allow this login", name="login")
    allow, stop = (Form(visit, Hidden("sender"), name=name) for name in ("allow", "stop"))
    for form in (typed, allow, stop):
        if await form.send(DispenserSenderDecided, dispenser=pharmacy.number, is_allowed=form is not stop):
            notice = "This sender’s reports are refused from now on." if form is stop else "This sender may now report."
            return visit.redirect(f"{home}/senders", notice)
    known = [item.sender for item in (await visit.read_list("senders")).items if isinstance(item, ListedSender)]
    return visit.render(
        "dispensers/senders.html",
        "Who may send its reports",
        form=typed,
        pharmacy=pharmacy,
        senders=sorted({*known, *pharmacy.submitters}),
        back=(pharmacy.name, home),
    )


@page("/admin/pharmacies/senders/{sender:path}", "administer")
async def sender_contact(visit: Visit) -> Response:
    """Name who gets the reports on a sender's files that would reach nobody."""
    sender = await visit.read_one("senders", ListedSender, visit.path["sender"])
    errors = dict.fromkeys(("missing", "not_valid", "too_short"), "Enter an e-mail address, like name@example.org.")
    address = Text("contact_email", "E-mail address", type="email", errors=errors)
    form = Form(visit, address, button="Save contact", initial=dict(sender))
    if await form.send(DispenserSenderContactSet, sender=sender.sender):
        return visit.redirect("/admin/today", "The contact is saved. It gets the reports on this sender’s next files.")
    if await Form(visit, name="remove").send(DispenserSenderContactSet, sender=sender.sender):
        return visit.redirect("/admin/today", "The contact is removed.")
    return visit.render(
        "dispensers/sender.html",
        "Contact of a sender",
        form=form,
        sender=sender,
        back=("Pharmacies", "/admin/pharmacies"),
    )
