"""The roster of a supervisor, and the supervisors of a delegate."""

from __future__ import annotations

from typing import Final

from starlette.exceptions import HTTPException
from starlette.responses import Response

from messages.approval import ApprovalSupervisorDecided
from messages.delegate import DelegateConfirmed, DelegateDecided, DelegateLinked, DelegateUnlinked
from messages.list import DelegateLink, EndedLink, LinkedPerson
from workers.portal.fields import Choice, Hidden, Text
from workers.portal.forms import Form
from workers.portal.request_context import Visit
from workers.portal.routing import page

_BACK: Final = ("Back to the list", "/delegates")
_REASON: Final = Text(
    "reason", "Reason", hint="The delegate may get it by e-mail. Do not name a patient.", is_optional=True
)


async def links_of(visit: Visit) -> list[DelegateLink]:
    """Return all open links of the user."""
    found: list[DelegateLink] = []
    after = None
    while True:
        listed = await visit.read_list("delegates", after=after)
        found += [one for one in listed.items if isinstance(one, DelegateLink)]
        if (after := listed.next) is None:
            return found


async def supervisors_of(visit: Visit) -> dict[str, str]:
    """Return the names of those for whom the user can act now, by their ids. Only a delegate has any."""
    links = await links_of(visit) if "delegate" in visit.user.rights else []
    usable = [one.supervisor for one in links if one.state == "approved" and one.supervisor_standing == "active"]
    return {one.id: one.name for one in sorted(usable, key=lambda one: one.name)}


def no_supervisor(visit: Visit) -> Response:
    """Tell a delegate why no patient can be looked up."""
    visit.status = 403 if visit.posted.texts else 200
    why = "You need a supervisor who has approved you and whose account is active. Right now you have none."
    return visit.render(
        "message.html", "You cannot look up patients", paragraphs=[why], link=("See my supervisors", "/delegates")
    )


@page("/delegates", "supervise", "delegate")
async def roster(visit: Visit) -> Response:
    """List the user's links. A supervisor confirms the list as it was shown."""
    links = await links_of(visit)
    if "delegate" in visit.user.rights:
        return visit.render("delegates/supervisors.html", "My supervisors", supervisors=links)
    approved = [one for one in links if one.state == "approved"]
    addresses = " ".join(one.delegate.email for one in approved)
    changed = "Your list has changed since you opened this page. Check it, and confirm it again."
    form = Form(
        visit,
        Hidden("shown", is_sent=False, is_optional=True),
        button="Confirm this list",
        errors={"not_on_roster": changed, "incomplete": changed},
    )
    if await form.send(DelegateConfirmed, delegates=(form.values.get("shown") or "").split()):
        return visit.redirect("/delegates", "Your list is confirmed. We will e-mail you when it is due again.")
    form.show({"shown": addresses})
    asked = [one for one in links if one.state == "asked"]
    return visit.render("delegates/roster.html", "My delegates", asked=asked, approved=approved, form=form)


@page("/delegates/add", "supervise", "delegate")
async def add_link(visit: Visit) -> Response:
    """Add a delegate, or ask a supervisor."""
    own, other = _sides(visit)
    is_supervisor = own == "supervisor"
    unknown = f"No {other} with an active account has this address. Ask for the address with which they sign in."
    errors = dict.fromkeys((f"{other}_unknown", f"not_a_{other}"), unknown)
    address = Text(
        other,
        f"{other.capitalize()}'s e-mail address",
        type="email",
        errors=errors | {"already_linked": "This person is already on your list."},
    )
    form = Form(visit, address, button="Add the delegate" if is_supervisor else "Ask for approval")
    if await form.send(DelegateLinked, acting=own):
        added = "The delegate can look up patients for you now. We have told them by e-mail."
        asked = "We have asked the supervisor by e-mail. You will get an e-mail with the decision."
        return visit.redirect("/delegates", added if is_supervisor else asked)
    lead = "You are responsible for what your delegates do." if is_supervisor else "The supervisor must approve you."
    return visit.render("form.html", f"Add a {other}", form=form, lead=lead, back=_BACK)


@page("/delegates/remove/{id}", "supervise", "delegate")
async def end_link(visit: Visit) -> Response:
    """End a link, after asking."""
    own, other = _sides(visit)
    link = await _link_with(visit, "delegates", visit.path["id"])
    if link is None:
        if await _link_with(visit, "ended_links", visit.path["id"]) is None:
            raise HTTPException(404)
        return visit.redirect("/delegates", "This person is no longer on your list.")
    person: LinkedPerson = getattr(link, other)
    form = Form(visit, *([_REASON] if own == "supervisor" else []), button=f"Remove the {other}", is_dangerous=True)
    if await form.send(DelegateUnlinked, acting=own, linked_id=person.id, **{other: person.email}):
        return visit.redirect("/delegates", f"{person.name} is no longer your {other}.")
    if own == "supervisor":
        lead = f"{person.name} ({person.email}) will lose access to your patients at once."
    else:
        lead = f"You will no longer be able to look up patients for {person.name}."
    return visit.render("form.html", f"Remove this {other}?", form=form, lead=lead, back=_BACK)


@page("/delegates/requests/{reference}", "supervise")
async def decide_link(visit: Visit) -> Response:
    """Approve or refuse a delegate. Afterward, the page says what was decided."""
    reference = visit.path["reference"]
    link = await _link_with(visit, "delegates", reference) or await _link_with(visit, "ended_links", reference)
    if link is None:
        raise HTTPException(404)
    if not isinstance(link, DelegateLink) or link.state != "asked":
        return visit.render("delegates/decided.html", "Nothing to decide", link=link, back=_BACK)
    question = Choice(
        "decision", "Does this person work for you?", options={"approve": "Yes, approve", "refuse": "No, refuse"}
    )
    form = Form(visit, question, _REASON, button="Send my decision")
    if link.registration:
        answer = await form.send(ApprovalSupervisorDecided, registration_id=reference)
    else:
        answer = await form.send(DelegateDecided, delegate=link.delegate.email, linked_id=reference)
    if answer is None:
        return visit.render("delegates/request.html", "Approve a delegate", form=form, link=link, back=_BACK)
    if form.values["decision"] == "refuse":
        return visit.redirect("/delegates", f"You refused {link.delegate.name}, who cannot look up patients for you.")
    when = "now" if link.delegate_standing == "active" else "once the account is active"
    return visit.redirect("/delegates", f"You approved {link.delegate.name}, who can look up patients for you {when}.")


async def _link_with(visit: Visit, name: str, other_id: str) -> DelegateLink | EndedLink | None:
    """Return the user's row with this person in a list."""
    rows = (await visit.read_list(name, only=other_id)).items
    links = [one for one in rows if isinstance(one, DelegateLink | EndedLink)]
    return next((one for one in links if getattr(one, _sides(visit)[1]).id == other_id), None)


def _sides(visit: Visit) -> tuple[str, str]:
    """Return the user's side of a link, and the other one."""
    return ("delegate", "supervisor") if "delegate" in visit.user.rights else ("supervisor", "delegate")
