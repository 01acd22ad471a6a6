"""Manage a supervisor's delegates, and a delegate's supervisors."""

from collections import Counter
from typing import Final

from starlette.exceptions import HTTPException
from starlette.responses import Response

from frontends.portal.fields import Choice, Text
from frontends.portal.forms import OUTDATED, Form
from frontends.portal.request_context import RequestContext
from frontends.portal.routing import page
from messages.approval import ApprovalSupervisorDecided
from messages.delegate import DelegateConfirmed, DelegateDecided, DelegateLinked, DelegateUnlinked
from messages.list import DelegateLink, EndedLink, LinkedPerson

_BACK: Final = ("Back to list", "/delegates")
_REASON: Final = Text(
    "reason",
    "Reason",
    hint="Your reason may be emailed to the delegate. Do not include patient names.",
    is_optional=True,
)


async def load_delegate_links(context: RequestContext) -> list[DelegateLink]:
    """Return all open links of the user."""
    links: list[DelegateLink] = []
    cursor = None
    while True:
        link_page = await context.read_list("delegates", after=cursor)
        links += [link for link in link_page.items if isinstance(link, DelegateLink)]
        if (cursor := link_page.next) is None:
            return links


async def load_supervisor_names(context: RequestContext) -> dict[str, str]:
    """Return the names of those for whom the user can act now, by their IDs. Namesakes get their email addresses."""
    links = await load_delegate_links(context) if "delegate" in context.user.rights else []
    supervisors = [
        link.supervisor for link in links if link.state == "approved" and link.supervisor_standing == "active"
    ]
    supervisors.sort(key=lambda supervisor: supervisor.name)
    name_counts = Counter(supervisor.name.casefold() for supervisor in supervisors)
    return {
        supervisor.id: f"{supervisor.name} ({supervisor.email})"
        if name_counts[supervisor.name.casefold()] > 1
        else supervisor.name
        for supervisor in supervisors
    }


def render_no_supervisor(context: RequestContext) -> Response:
    """Tell a delegate why no patient can be looked up."""
    context.status = 403 if context.posted.texts else 200  # A submitted form is refused. A plain visit is no error.
    reason = (
        "To search for patients, you must be approved by a supervisor with an active account. You do not "
        "currently have an active supervisor."
    )
    return context.render(
        "message.html", "You need an active supervisor", paragraphs=[reason], link=("View supervisors", "/delegates")
    )


@page("/delegates", "supervise", "delegate")
async def show_roster(context: RequestContext) -> Response:
    """List the user's links. A supervisor confirms the list as it was shown."""
    links = await load_delegate_links(context)
    if "delegate" in context.user.rights:
        return context.render("delegates/supervisors.html", "Supervisors", supervisors=links)
    approved = [link for link in links if link.state == "approved"]
    addresses = [link.delegate.email for link in approved]
    errors = {"not_on_roster": OUTDATED, "incomplete": OUTDATED}
    form = Form(context, button="Confirm delegates", errors=errors, depends_on={"your delegates": addresses})
    if await form.send(DelegateConfirmed, delegates=addresses):
        return context.redirect(
            "/delegates", "Your delegate list has been confirmed. We will email you when your next confirmation is due."
        )
    pending = [link for link in links if link.state == "asked"]
    return context.render("delegates/roster.html", "Delegates", asked=pending, approved=approved, form=form)


@page("/delegates/add", "supervise", "delegate")
async def add_link(context: RequestContext) -> Response:
    """Add a delegate, or ask a supervisor."""
    own_side, other_side = _get_sides(context)
    is_supervisor = own_side == "supervisor"
    unknown = (
        f"No active {other_side} account was found for this email address. Please ask them which email address they "
        "use to sign in."
    )
    errors = dict.fromkeys((f"{other_side}_unknown", f"not_a_{other_side}"), unknown)
    address = Text(
        other_side,
        f"{other_side.capitalize()}'s email address",
        type="email",
        errors=errors | {"already_linked": "This person is already on your list."},
    )
    form = Form(context, address, button="Add delegate" if is_supervisor else "Request approval")
    if await form.send(DelegateLinked, acting=own_side):
        added_notice = "The delegate can now search for patients on your behalf and will be notified by email."
        requested_notice = (
            "We have emailed your request to the supervisor. You will be notified of the decision by email."
        )
        return context.redirect("/delegates", added_notice if is_supervisor else requested_notice)
    lead = (
        "You are responsible for your delegates’ use of the PMP."
        if is_supervisor
        else "You can search on this supervisor's behalf once they approve your request."
    )
    return context.render("form.html", f"Add a {other_side}", form=form, lead=lead, back=_BACK)


@page("/delegates/remove/{id}", "supervise", "delegate")
async def end_link(context: RequestContext) -> Response:
    """End a link, after asking."""
    own_side, other_side = _get_sides(context)
    link = await _find_link(context, "delegates", context.path["id"])
    if link is None:
        if await _find_link(context, "ended_links", context.path["id"]) is None:
            raise HTTPException(404)
        return context.redirect("/delegates", "This person is no longer on your list.")
    person: LinkedPerson = getattr(link, other_side)
    form = Form(
        context, *([_REASON] if own_side == "supervisor" else []), button=f"Remove {other_side}", is_dangerous=True
    )
    # ``linked_id`` is the other person's ID, which selects the link even if two people have the same email address.
    if await form.send(DelegateUnlinked, acting=own_side, linked_id=person.id, **{other_side: person.email}):
        return context.redirect("/delegates", f"{person.name} is no longer your {other_side}.")
    if own_side == "supervisor":
        lead = f"{person.name} ({person.email}) will no longer be able to search for patients on your behalf."
    else:
        lead = f"You will no longer be able to search for patients on behalf of {person.name}."
    return context.render("form.html", f"Remove this {other_side}?", form=form, lead=lead, back=_BACK)


@page("/delegates/requests/{reference}", "supervise")
async def decide_link(context: RequestContext) -> Response:
    """Approve or refuse a delegate. Afterward, the page says what was decided."""
    reference = context.path["reference"]
    link = await _find_link(context, "delegates", reference) or await _find_link(context, "ended_links", reference)
    if link is None:
        raise HTTPException(404)
    if not isinstance(link, DelegateLink) or link.state != "asked":
        return context.render("delegates/decided.html", "No action needed", link=link, back=_BACK)
    question = Choice(
        "decision", "Does this person work for you?", options={"approve": "Yes, approve", "refuse": "No, decline"}
    )
    depends_on = {"the request": (link.delegate, link.delegate_role, link.delegate_employer)}
    form = Form(context, question, _REASON, button="Submit decision", depends_on=depends_on)
    if link.registration:  # The delegate is still an applicant, without an account.
        answer = await form.send(ApprovalSupervisorDecided, registration_id=reference)
    else:
        answer = await form.send(DelegateDecided, delegate=link.delegate.email, linked_id=reference)
    if answer is None:
        return context.render("delegates/request.html", "Review delegate request", form=form, link=link, back=_BACK)
    if form.values["decision"] == "refuse":
        return context.redirect("/delegates", f"You declined the request from {link.delegate.name}.")
    when = "starting now" if link.delegate_standing == "active" else "once their account is active"
    return context.redirect(
        "/delegates",
        f"You approved {link.delegate.name} as your delegate. They can search for patients on your behalf {when}.",
    )


async def _find_link(context: RequestContext, list_name: str, other_id: str) -> DelegateLink | EndedLink | None:
    """Return the user's link with this person, from the list of current links or that of ended ones."""
    link_page = await context.read_list(list_name, only=other_id)
    _, other_side = _get_sides(context)
    for link in link_page.items:
        if isinstance(link, DelegateLink | EndedLink) and getattr(link, other_side).id == other_id:
            return link
    return None


def _get_sides(context: RequestContext) -> tuple[str, str]:
    """Return the user's side of a link, and the other one."""
    return ("delegate", "supervisor") if "delegate" in context.user.rights else ("supervisor", "delegate")
