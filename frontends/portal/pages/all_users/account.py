"""Let users manage their own account: profile, employment and email address."""

from dataclasses import replace

from starlette.responses import Response

from frontends.portal.fields import Choice, LinkSecret, Password, Text
from frontends.portal.forms import Form
from frontends.portal.request_context import RequestContext
from frontends.portal.routing import page
from frontends.portal.specialties import SPECIALTY
from messages.account import AccountEmailChangeConfirmed, AccountEmailChangeRequested, AccountProfileChanged
from messages.lists.accounts import ListedAccount

_BACK = ("My account", "/account")
_NCPDP = Text(
    "ncpdp", "Pharmacy’s NCPDP number", hint="Update this number if you move to another store.", is_short=True
)


@page("/account", "account")
async def show_account(context: RequestContext) -> Response:
    """Show the profile, with the ways to change it."""
    return context.render("accounts/own.html", "My account", account=await context.read_one("account", ListedAccount))


@page("/account/details", "account")
async def change_details(context: RequestContext) -> Response:
    """Report a new name, phone number, workplace, job or specialty."""
    own_account = await context.read_one("account", ListedAccount)
    profile = own_account.model_dump()
    # Only prescribers can add a Drug Enforcement Administration (DEA) number.
    is_prescriber = profile["can_add_dea_number"] or profile["specialty"]
    form = Form(
        context,
        Text("first_name", "First name", autocomplete="given-name"),
        Text("last_name", "Last name", autocomplete="family-name"),
        Text(
            "phone",
            "Phone number",
            type="tel",
            autocomplete="tel",
            is_optional=not profile["phone"],
        ),
        Text("facility", "Workplace", autocomplete="organization", is_optional=not profile["facility"]),
        *([_NCPDP] if profile["ncpdp"] else ()),
        Text("job", "Job title", autocomplete="organization-title", is_optional=not profile["job"]),
        # ``SPECIALTY`` is the registration form's field for the medical specialty.
        *([replace(SPECIALTY, is_optional=not profile["specialty"])] if is_prescriber else ()),
        button="Save changes",
        initial=profile,
        depends_on={},
    )
    # Send only the values that have changed.
    form.values = {name: value for name, value in form.values.items() if value != profile[name]}
    if form.is_valid and (not form.values or await form.send(AccountProfileChanged)):
        return context.redirect(
            "/account", "Your profile has been updated. You do not need to notify the program office separately."
        )
    lead = (
        "The terms of use require you to report any change of name, workplace or job title. Changes you save here are "
        "shared with the program office."
    )
    return context.render("form.html", "Edit your profile", form=form, lead=lead, back=_BACK)


@page("/account/employment", "account")
async def change_employment(context: RequestContext) -> Response:
    """Report a change that may end the user's eligibility."""
    options = {
        "employed": "I am employed",
        "self_employed": "I am self-employed",
        "on_leave": "I am on leave",
        "ended": "My employment has ended",
        "retired": "I have retired",
        "given_up": "I no longer work in the role listed on my account",
    }
    form = Form(
        context, Choice("now", "Current employment status", options=options, is_sent=False), button="Submit change"
    )
    chosen = form.values.get("now")
    # The message has one field for giving up the role, and another for the employment status.
    change = {"role": chosen} if chosen == "given_up" else {"employment": chosen}
    if answer := await form.send(AccountProfileChanged, **change):
        is_under_review = (answer.result or {}).get("before_administrators")
        next_step = "We will email you if your access changes." if is_under_review else "Your access will not change."
        return context.redirect("/account", f"Your change has been submitted to the program office. {next_step}")
    lead = "If your employment has ended, the program office will decide whether to keep your account active."
    return context.render("form.html", "Report a change in employment", form=form, lead=lead, back=_BACK)


@page("/account/email", "account")
async def change_address(context: RequestContext) -> Response:
    """Ask for the link that confirms a new address."""
    form = Form(
        context,
        Text(
            "new_email",
            "New email address",
            type="email",
            autocomplete="email",
            errors={
                "address_in_use": "This email address is already used by another account or registration.",
                "address_unchanged": "This is already your email address.",
            },
        ),
        Password("current_password", "Current password", errors={"wrong": "The current password is incorrect."}),
        button="Send link",
    )
    if await form.send(AccountEmailChangeRequested):
        notice = f"We sent a link to {form.values['new_email']}. Click the link to complete the change."
        return context.redirect("/account", notice)
    lead = f"Your current email address is {context.user.address}. We will send a confirmation link to the new address."
    return context.render("form.html", "Change your email address", form=form, lead=lead, back=_BACK)


@page("/confirm-address/{change_id}", "anyone")
async def confirm_address(context: RequestContext) -> Response:
    """Use the link that was sent to a new address."""
    too_old = "This link has expired or has already been used. Request a new one under “My account”, or contact us."
    form = Form(
        context,
        # This field carries the secret from the emailed link.
        LinkSecret("token"),
        button="Confirm email address",
        errors={
            "link_not_valid": too_old,
            "account_not_active": "Your email address cannot be changed while your account is suspended.",
            "address_in_use": "Another account or registration now uses this email address.",
        },
    )
    if answer := await form.send(AccountEmailChangeConfirmed, change_id=context.path["change_id"]):
        if (answer.result or {}).get("needs_approval"):
            next_step = "The program office must still approve the change. We will email you at this address once it is approved."
            return context.redirect("/sign-in", f"Your new email address has been confirmed. {next_step}")
        context.forget_session()
        return context.redirect(
            "/sign-in", "Your email address has been changed. Please sign in with your new email address."
        )
    lead = (
        "Once the change is complete, you will sign in with your new email address, and emails about your account will be "
        "sent there. If you are a pharmacy’s contact, ask the program office to update the contact too. Until then, the "
        "pharmacy’s emails will go to your previous address, and you will not be able to submit its data."
    )
    return context.render("form.html", "Confirm your new email address", form=form, lead=lead)
