"""Let administrators decide who may submit files for a pharmacy, and who gets the status reports on a sender's files."""

from starlette.responses import Response

from frontends.portal.fields import Hidden, Text
from frontends.portal.forms import Form
from frontends.portal.request_context import RequestContext
from frontends.portal.routing import page
from messages.dispenser import DispenserSenderContactSet, DispenserSenderDecided
from messages.lists.dispensers import ListedDispenser, ListedSender


@page("/admin/pharmacies/{number}/senders", "administer")
async def choose_senders(context: RequestContext) -> Response:
    """Allow or stop one sender at a time, so that a page that is out of date changes no other."""
    pharmacy = await context.read_one("dispensers", ListedDispenser, context.path["number"])
    pharmacy_path = f"/admin/pharmacies/{pharmacy.number}"
    errors = {
        "missing": "Enter the submitter’s username.",
        "sender_unknown": "No submitter has this username. Check the spelling, or ask your system administrator to add it.",
    }
    login_field = Text(
        "sender",
        "Submitter username",
        hint="The username of the submitter’s SFTP or API account.",
        is_short=True,
        errors=errors,
    )
    # The first form adds a typed username. The other two are the buttons beside each listed sender.
    login_form = Form(context, login_field, button="Authorize submitter", name="login", depends_on={})
    allow_form = Form(context, Hidden("sender"), name="allow", depends_on={})
    stop_form = Form(context, Hidden("sender"), name="stop", depends_on={})
    for form in (login_form, allow_form, stop_form):
        if await form.send(DispenserSenderDecided, dispenser=pharmacy.number, is_allowed=form is not stop_form):
            sender = form.values["sender"]
            is_portal = sender == context.site.publisher.user
            subject = "The pharmacy’s contacts are" if is_portal else f"The submitter “{sender}” is"
            notice = (
                f"{subject} no longer authorized. Their future submissions for this pharmacy will be rejected."
                if form is stop_form
                else f"{subject} now authorized to report for this pharmacy."
            )
            return context.redirect(f"{pharmacy_path}/senders", notice)
    sender_rows = await context.read_list("senders")
    existing_senders = [row.sender for row in sender_rows.items if isinstance(row, ListedSender)]
    return context.render(
        "dispensers/senders.html",
        "Authorized submitters",
        form=login_form,
        pharmacy=pharmacy,
        senders=sorted({*existing_senders, *pharmacy.submitters}),
        back=(pharmacy.name, pharmacy_path),
    )


@page("/admin/pharmacies/senders/{sender:path}", "administer")
async def sender_contact(context: RequestContext) -> Response:
    """Set or remove the address that gets a sender's file status reports when no pharmacy contact would."""
    sender = await context.read_one("senders", ListedSender, context.path["sender"])
    errors = dict.fromkeys(
        ("missing", "not_valid", "too_short"), "Enter a valid email address, such as name@example.org."
    )
    address = Text("contact_email", "Email address", type="email", errors=errors)
    form = Form(context, address, button="Save contact", initial=dict(sender), depends_on={})
    if await form.send(DispenserSenderContactSet, sender=sender.sender):
        return context.redirect(
            "/admin/today",
            "The contact has been saved and will be used for this submitter’s future file status reports.",
        )
    # The button for removal posts a form without fields. A message without ``contact_email`` removes the address.
    removal = Form(context, name="remove", depends_on={"the contact": sender.contact_email})
    if await removal.send(DispenserSenderContactSet, sender=sender.sender):
        return context.redirect("/admin/today", "The contact has been removed.")
    return context.render(
        "dispensers/sender.html",
        "Submitter contact",
        form=form,
        sender=sender,
        back=("Pharmacies", "/admin/pharmacies"),
    )
