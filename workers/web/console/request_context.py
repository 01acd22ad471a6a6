"""One request of a signed-in operator: read its form, show a page, or go on to the next one."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Coroutine, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from functools import partial
from typing import Final
from urllib.parse import parse_qs

from jinja2 import Environment
from starlette.requests import Request
from starlette.responses import HTMLResponse, RedirectResponse, Response

from handlers.context import Programme
from store.contract import Store, as_moment
from store.operations.audit import Operator
from workers.broker.findings import Finding
from workers.operator_tools.operator_actions import Decision
from workers.operator_tools.rehearsal import Rehearsal
from workers.server_common.templates import load_templates
from workers.settings import Settings
from workers.settings.web import Right
from workers.web.console import safe_text
from workers.web.console.safe_text import Shown
from workers.web.console.sessions import Session, Sessions
from workers.web.snapshot import Snapshots

_FORM_BYTES_MAX = 64 * 1024
WHY_BYTES_MAX: Final = 500
PAGES: Final = {
    "/": "Now",
    "/failures": "Failures",
    "/messages": "Messages",
    "/outgoing": "Outgoing",
    "/reporting": "Reporting",
    "/schedule": "Schedule",
    "/broker": "Broker",
    "/actions": "Actions",
}
_FILTERS: Final[Mapping[str, Callable[..., object]]] = {
    "name": Shown,  # of one of our parts, or of a sender; never a value of a message
    "words": safe_text.words,
    "address": safe_text.address,
    "kind": safe_text.kind,
    "identifier": safe_text.identifier,
    "number": safe_text.number,
    "counted": safe_text.counted,
    "span": safe_text.span,
    "exactly": safe_text.exactly,
    "moment": as_moment,
}
"""A template gets rows as they are, and names with a filter what each text is. Without one, the text is refused."""


@dataclass(frozen=True, slots=True)
class Tried:
    """The result of trying one message for real."""

    text: Shown
    is_good: bool
    why: str = ""


@dataclass(frozen=True, slots=True)
class Examined:
    """What the doctor found about RabbitMQ, the worst first."""

    at: datetime
    findings: Sequence[Finding]


@dataclass(slots=True)
class Site:
    """What all pages need."""

    store: Store
    settings: Settings
    programme: Programme
    clock: Callable[[], datetime]
    snapshots: Snapshots
    sessions: Sessions
    rehearse: Callable[[Sequence[int]], Awaitable[Rehearsal]]
    rehearsals: dict[str, Rehearsal] = field(default_factory=dict)
    """The last rehearsal of each cause."""
    tries: dict[str, Tried] = field(default_factory=dict)
    examined: Examined | None = None
    templates: Environment = field(init=False)
    _tasks: set[asyncio.Task[None]] = field(default_factory=set)

    def __post_init__(self) -> None:
        self.templates = load_templates("workers.web.console", _FILTERS, safe_text.finalize)
        self.templates.globals["programme_name"] = Shown(self.settings.programme_name)

    @property
    def cookie(self) -> str:
        """Return the name of the cookie. Browsers accept this prefix only over TLS, and never for a whole domain."""
        return "__Host-pmp" if self.is_encrypted else "pmp"

    @property
    def is_encrypted(self) -> bool:
        """Return whether browsers reach the console over TLS."""
        return self.settings.console_url.startswith("https:")

    def in_background(self, work: Coroutine[None, None, None]) -> None:
        """Run work that takes longer than a person wants to wait for a page."""
        task = asyncio.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def finished(self) -> None:
        """Wait for the work in the background."""
        await asyncio.gather(*self._tasks)


@dataclass(slots=True)
class Visit:
    """A request, its operator and its form."""

    site: Site
    request: Request
    session: Session
    form: Mapping[str, list[str]] = field(default_factory=dict)

    @property
    def now(self) -> datetime:
        """Return the present time."""
        return self.site.clock()

    def may(self, right: Right) -> bool:
        """Return whether the operator has a right."""
        return right in self.session.rights

    def field(self, name: str) -> str:
        """Return the first value of a field, or an empty text."""
        return next(iter(self.form.get(name, ())), "").strip()

    def numbers(self, name: str) -> list[int]:
        """Return all values of a field that are numbers."""
        return [int(one) for one in self.form.get(name, ()) if one.isascii() and one.isdigit() and len(one) < 19]

    def decision(self) -> Decision | None:
        """Return the operator's decision, or None if the form has no reason."""
        why = self.field("why")[:WHY_BYTES_MAX]
        operator = Operator(self.session.operator, self.site.settings.keys_of_audit(), "console")
        return Decision(operator, why, self.site.clock) if why else None

    def at(self, moment: datetime) -> Shown:
        """Return a moment in the programme's time zone."""
        return safe_text.clock(moment, self.now, self.site.programme.policy.zone)

    def ago(self, moment: datetime | None) -> Shown:
        """Return how long ago a moment was."""
        return safe_text.ago(moment, self.now)

    async def page(self, template: str, title: str, *, status: int = 200, **facts: object) -> Response:
        """Return a page with the navigation around it."""
        seen = await self.site.snapshots.latest()
        counts = {
            "/failures": len(seen.status.causes),
            "/outgoing": sum(need.name in ("mail_held", "mail_stands_still") for need in seen.needs),
        }
        zone = self.site.programme.policy.zone
        said = self.session.said
        if "x-refresh" not in self.request.headers:
            self.session.said = None
        text = self.site.templates.get_template(f"{template}.html").render(
            title=safe_text.words(title), pages=PAGES, counts=counts, here=self.request.url.path, said=said,
            is_refusal=self.session.is_refusal, operator=safe_text.words(self.session.operator),
            checked_at=Shown(f"{self.now.astimezone(zone):%H:%M:%S %Z}"), at=self.at, ago=self.ago, zone=zone,
            may_act=self.may("act"), may_reveal=self.may("reveal"), **facts,
        )  # fmt: skip
        return HTMLResponse(text, status)

    def go(self, path: str, said: str, *, is_refusal: bool = False) -> Response:
        """Go to a page that tells what was done. Reloading that page does not repeat the action."""
        self.session.said, self.session.is_refusal = safe_text.words(said), is_refusal
        self.site.snapshots.forget()
        return RedirectResponse(path, 303)

    def refuse(self, path: str, why: str = "Nothing was done. Give a reason first.") -> Response:
        """Go back to a page that says why nothing was done."""
        return self.go(path, why, is_refusal=True)


Handler = Callable[[Visit], Awaitable[Response]]


def guarded(site: Site, right: Right, handler: Handler) -> Callable[[Request], Awaitable[Response]]:
    """Return an endpoint that checks the session and the right on every request."""
    return partial(_answer, site, right, handler)


async def _answer(site: Site, right: Right, handler: Handler, request: Request) -> Response:
    session = site.sessions.find(request.cookies.get(site.cookie, ""), is_refresh="x-refresh" in request.headers)
    if session is None:
        return signed_out(site, 401)
    if right not in session.rights:
        return HTMLResponse(site.templates.get_template("forbidden.html").render(right=Shown(right)), 403)
    form: Mapping[str, list[str]] = {}
    if request.method == "POST":
        if int(request.headers.get("content-length", _FORM_BYTES_MAX + 1)) > _FORM_BYTES_MAX:
            return HTMLResponse("This form is too large.", 413)
        form = parse_qs((await request.body()).decode("utf-8", "replace"))
    return await handler(Visit(site, request, session, form))


def signed_out(site: Site, status: int, why: str = "") -> Response:
    """Return the page that tells how to sign in."""
    text = site.templates.get_template("signed_out.html").render(
        why=safe_text.words(why), has_provider=bool(site.settings.oidc_issuer)
    )
    return HTMLResponse(text, status)


def signed_in(site: Site, cookie: str) -> Response:
    """Go to the first page with the cookie of a new session."""
    answer = RedirectResponse("/", 303)
    answer.set_cookie(site.cookie, cookie, httponly=True, samesite="lax", secure=site.is_encrypted)
    return answer
