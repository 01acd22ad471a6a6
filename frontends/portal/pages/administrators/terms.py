"""Let administrators publish the terms of use."""

from starlette.responses import Response

from frontends.portal.fields import Checkbox, Date, Hidden, Text
from frontends.portal.forms import Form
from frontends.portal.request_context import RequestContext
from frontends.portal.routing import page
from frontends.portal.wording import format_date
from messages.account import AccountTermsCanceled, AccountTermsPublished
from messages.lists.terms import ListedTerms


@page("/admin/terms", "administer")
async def list_versions(context: RequestContext) -> Response:
    """List the published versions, and cancel one that is scheduled."""
    form = Form(context, Hidden("version"))
    if await form.send(AccountTermsCanceled):
        return context.redirect("/admin/terms", f"Version {form.values['version']} has been canceled.")
    return context.render("terms_versions.html", "Terms of use", versions=await context.read_list("terms"))


@page("/admin/terms/new", "administer")
async def publish(context: RequestContext) -> Response:
    """Publish a version. The form begins with the text that is in force."""
    in_force = (await context.read_list("terms", state="in_force")).items
    versions = (await context.read_list("terms")).items
    latest = next((terms for terms in versions if isinstance(terms, ListedTerms) and not terms.canceled_at), None)
    form = Form(
        context,
        Text(
            "version",
            "Version name",
            hint="For example, 2027-01",
            is_short=True,
            errors={"version_exists": "A version with this name has already been published. Enter a different name."},
        ),
        Date("effective_on", "Effective date", hint=""),
        Text("text", "Terms of use text", hint="Plain text only. Line breaks are preserved.", rows=16),
        Checkbox(
            "is_checked",
            "I have reviewed the text and understand that it cannot be changed after publishing",
            is_sent=False,
        ),
        button="Publish terms",
        depends_on={"the latest version": latest and latest.version},
        suggested={
            "effective_on": context.today,
            "text": next((terms.text for terms in in_force if isinstance(terms, ListedTerms)), None),
        },
    )
    if await form.send(AccountTermsPublished):
        return context.redirect(
            "/admin/terms",
            f"The terms have been published with an effective date of {format_date(form.values['effective_on'])}.",
        )
    lead = "From the effective date on, every user must accept the new terms when they sign in or open a report from an EHR."
    if latest:
        lead += (
            f" Version {latest.version} is the latest, with an effective date of {format_date(latest.effective_on)}."
        )
    return context.render("form.html", "Publish new terms", form=form, lead=lead, back=("Terms of use", "/admin/terms"))
