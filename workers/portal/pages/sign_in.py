"""Sign in and out."""

from __future__ import annotations

from starlette.responses import Response

from messages.account import AccountLoginAttempted
from messages.session import SessionEnded
from workers.portal.fields import Password, Text
from workers.portal.forms import Form
from workers.portal.routing import page
from workers.portal.visit import Visit


@page("/sign-in", "anyone")
async def sign_in(visit: Visit) -> Response:
    """Begin a session, and go on to the page that the user wanted."""
    form = Form(
        visit,
        Text("address", "E-mail address", type="email", autocomplete="username"),
        Password("password", "Password"),
        button="Sign in",
        errors={"wrong": "The e-mail address or the password is wrong."},
    )
    if await form.send(AccountLoginAttempted, session=visit.new_session):
        visit.begin_session()
        return visit.redirect(visit.next_page)
    return visit.render("form.html", "Sign in", form=form)


@page("/sign-out", "anyone")
async def sign_out(visit: Visit) -> Response:
    """End the session."""
    form = Form(visit, button="Sign out")
    if await form.send(SessionEnded, session=visit.session):
        visit.forget_session()
        return visit.redirect("/sign-in", "You are signed out.")
    return visit.render("form.html", "Sign out", form=form)
