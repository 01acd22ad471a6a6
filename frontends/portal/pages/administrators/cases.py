"""Let administrators close the law enforcement case of a user who no longer has access (rule 104)."""

from starlette.responses import Response

from frontends.portal.fields import Hidden, Text
from frontends.portal.forms import Form
from frontends.portal.request_context import RequestContext
from frontends.portal.routing import page
from messages.account import AccountCaseClosed
from messages.lists.accounts import ListedAccount
from messages.values.sentences import format_full_name


@page("/admin/cases/{account_id}/close", "administer")
async def close_case_for_user(context: RequestContext) -> Response:
    """Ask for the reason, and close the case. The case number is posted, so that it stays out of the URL."""
    account = await context.read_one("accounts", ListedAccount, context.path["account_id"])
    account_path = f"/admin/accounts/{account.account_id}"
    number = context.posted.get("case_number")
    if not number:
        return context.redirect(account_path)
    form = Form(
        context,
        Hidden("case_number"),
        Text(
            "reason",
            "Reason for closing the case",
            hint="Include who at the agency confirmed that the investigation has ended. Only administrators see this.",
            rows=3,
            errors={"missing": "Enter the reason for closing the case."},
        ),
        button="Close case",
        name="confirm",
        suggested={"case_number": number},
        depends_on={},
        errors={
            "case_not_open": "This case is already closed.",
            "user_keeps_case": "The account has been reinstated, so only its user can close the case.",
        },
        is_dangerous=True,
    )
    if await form.send(AccountCaseClosed, account_id=account.account_id):
        return context.redirect(account_path, "The case has been closed.")
    name = format_full_name(account.first_name, account.last_name)
    lead = (
        f"Close case {number} only if the investigation has ended. Patients who request a copy of their records will then see "
        f"that {name} viewed them, unless a colleague has an open case with the same number. You cannot reopen the case."
    )
    return context.render("form.html", "Close this case?", form=form, lead=lead, back=(name, account_path))
