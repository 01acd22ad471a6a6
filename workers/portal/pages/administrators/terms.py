"""Let administrators publish the terms of use."""

from __future__ import annotations

from starlette.responses import Response

from messages.account import AccountTermsPublished
from messages.lists.terms import ListedTerms
from workers.portal.fields import Checkbox, Date, Text
from workers.portal.forms import Form
from workers.portal.request_context import RequestContext
from workers.portal.routing import page
from workers.portal.wording import format_date


@page("/admin/terms", "administer")
async def list_versions(context: RequestContext) -> Response:
    """List the published versions."""
    return context.render("terms_versions.html", "Terms of use", versions=await context.read_list("terms"))


@page("/admin/terms/new", "administer")
async def publish(context: RequestContext) -> Response:
    """Publish a version. The form begins with the text that is in force."""
    in_force = (await context.read_list("terms", state="in_force")).items
    form = Form(
        context,
        Text(
            "version",
            "Name of the version",
            hint="For example, 2027-01",
            is_short=True,
            errors={"version_exists": "A version of this name is already published. Choose another name."},
        ),
        Date("effective_on", "Day on which it takes effect", hint=""),
        Text("text", "Text", hint="Plain text. Line breaks are kept.", rows=16),
        Checkbox("is_checked", "I have checked the text. A published version cannot be changed.", is_sent=False),
        button="Publish these terms",
        initial={
            "effective_on": context.today,
            "text": next((terms.text for terms in in_force if isinstance(terms, ListedTerms)), None),
        },
    )
    if await form.send(AccountTermsPublished):
        return context.redirect(
            "/admin/terms", f"The terms are published. They take effect on {format_date(form.values['effective_on'])}."
        )
    lead = "Every user must accept the new terms at the first sign-in after they take effect."
    return context.render("form.html", "Publish new terms", form=form, lead=lead, back=("Terms of use", "/admin/terms"))
