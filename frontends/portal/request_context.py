"""Define the request context, which tells a page who the user is, sends its messages and builds its response.

The portal has no database. It sends messages through RabbitMQ to the back end (the "workers"), which replies with an
``Answer``. A *list* is a named, paginated query of the back end. A *notice* is a flash message for the next page. All
tokens and keys are derived from two cookie secrets: one for the session, and one that identifies the browser across
sessions.
"""

import hmac
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import date, datetime
from functools import cached_property, partial
from typing import Any, Protocol
from urllib.parse import urlencode

import structlog
from pydantic import BaseModel
from pydantic_core import to_json
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import HTMLResponse, RedirectResponse, Response

from frontends.portal.acting import NotAllowed, add_acting_user
from frontends.portal.cookies import (
    BROWSER_COOKIE,
    CODES_WARNING,
    NEXT_PAGE_COOKIE,
    NOTICE_COOKIE,
    PASSWORD_WARNING,
    PHONE_WARNING,
    SESSION_COOKIE,
    BrowserSecret,
    cookie_name,
    set_cookie,
)
from frontends.portal.form_data import FormData
from frontends.portal.navigation import get_home_path, list_menu_links
from frontends.portal.rendering import templates
from frontends.portal.sending import Origin, Refused, Sender, Waiting, new_form_id
from frontends.portal.session_cache import SessionCache
from frontends.portal.shown_records import fingerprint, read_fingerprints, record_key
from frontends.portal.site import Site
from frontends.server_common.client_address import get_client_address
from messages.answer import Answer
from messages.errors import BrokerAway, Invalid, Unanswered
from messages.list import PUBLIC_LISTS, ListPage, ListRequested
from messages.message import Message, is_worth_waiting_for
from messages.session import SessionChecked, SignedIn, session_hash

log = structlog.get_logger("pmp.portal")

_LOCAL_PATH = re.compile(r"/(?!/)[!-\[\]-~]{0,500}")
"""A path on this site: one leading slash, then printable ASCII without backslashes."""
VISITOR = "visitor"
"""The ``identity`` of anyone who is not signed in."""


class PageForm(Protocol):
    """A ``Form``, as far as the layout needs it."""

    name: str
    is_posted: bool
    errors: dict[str, str]


def parse_result[Parsed: BaseModel](answer: Answer, model: type[Parsed]) -> Parsed:
    """Parse the result in a reply as this model."""
    return model.model_validate_json(to_json(answer.result))


def _read_sign_in_warnings(notice: str) -> list[str]:
    """Return the codes that a sign-in has put in the notice's cookie in place of a sentence. Any other notice has none."""
    words = notice.split()
    return words if set(words) <= {PASSWORD_WARNING, CODES_WARNING, PHONE_WARNING} else []


@dataclass
class RequestContext:
    """The context of one request. Every page function receives it."""

    site: Site
    """What all requests share: the settings, the RabbitMQ connection and the clock."""
    request: Request
    is_staff: bool = False
    """Whether this is a page for administrators or support."""
    visitor: SignedIn | None = None
    """The signed-in user, or None."""
    posted: FormData = field(default_factory=FormData)
    forms: list[PageForm] = field(default_factory=list)
    """The forms that the page has created. Each adds itself, so that the layout can list its errors."""
    status: int = 200
    """The HTTP status of the rendered page."""
    unsent: FormData = field(default_factory=FormData)
    """Input that was saved because the session had ended. Its form shows it again."""
    bookmark: str = ""
    """A name under which other pages can link to the cached response to this request."""
    signed_out_identity: str = ""
    """The ``identity`` that this request has signed out, if any."""
    is_valid_sign_in: bool = field(default=False, init=False)
    """Whether the posted form was a successful step of a sign-in, which does not count against the address's limit."""
    shown: dict[str, str] = field(default_factory=dict, init=False)
    """The fingerprint of each record that the page has read. A form that names no dependencies posts them back."""
    is_outdated: bool = field(default=False, init=False)
    """Whether one of these records has changed since the posted or unsent form was shown."""
    was_sent: bool = field(default=False, init=False)
    """Whether the posted form has been sent. A second click sees its own change, repeats the message, and gets the same reply."""
    was_query: bool = field(default=False, init=False)
    """Whether the form's last message only asked for something, as a search or a check does."""
    entries: list[str] = field(default_factory=list, init=False)
    """Text that the user typed, and that its form cannot show any more. The layout shows it instead."""

    def __post_init__(self) -> None:
        # ``of`` creates a new anonymous secret if the cookie is missing or malformed.
        self.secret = BrowserSecret.of(self._cookie(SESSION_COOKIE))
        self.browser = BrowserSecret.of(self._cookie(BROWSER_COOKIE))
        self._next_secret = self.secret
        self._notice = self.secret.unlock(self._cookie(NOTICE_COOKIE))
        self._next_notice = ""

    # The user and the request.

    @property
    def user(self) -> SignedIn:
        """Return the signed-in user, or raise ``NotAllowed`` if there is none."""
        if self.visitor is None:
            raise NotAllowed
        return self.visitor

    @property
    def path(self) -> Mapping[str, str]:
        """Return the path parameters of the URL."""
        return self.request.path_params

    @property
    def origin(self) -> Origin:
        """Return where the request comes from, for the log."""
        return self._describe_origin(self.visitor)

    def _describe_origin(self, user: SignedIn | None) -> Origin:
        account_id = user.id if user and user.id else None  # The user of a one-time link has no ID.
        return Origin(get_client_address(self.request), account_id)

    @property
    def today(self) -> date:
        """Return the date in the program's time zone."""
        return self.site.clock().astimezone(self.site.settings.zone).date()

    @property
    def earlier_steps(self) -> int | None:
        """Return the part of a long history that a link asks for. A posted form always acts on the latest part."""
        count = self.request.query_params.get("earlier", "")
        return int(count) if re.fullmatch(r"[1-9][0-9]{0,8}", count) and not self.posted.texts else None

    @property
    def next_page(self) -> str:
        """Return where the user wanted to go before signing in, or the start page. Never another site."""
        path = self.request.query_params.get("next", "")
        return path if _LOCAL_PATH.fullmatch(path) else "/"

    @property
    def remembered_page(self) -> str:
        """Return the ``next_page`` that this browser had when it asked for a one-time link, or the start page."""
        path = self.secret.unlock(self._cookie(NEXT_PAGE_COOKIE))
        return path if _LOCAL_PATH.fullmatch(path) else "/"

    def remember_next_page(self, response: Response) -> Response:
        """Keep ``next_page`` in the browser, because the link in an email cannot carry it."""
        set_cookie(response, NEXT_PAGE_COOKIE, self.secret.lock(self.next_page), self.site.settings)
        return response

    def with_next(self, path: str) -> str:
        """Return the URL of an intermediate step that preserves ``next_page``."""
        return f"{path}?{urlencode({'next': self.next_page}, safe='/')}"

    # Tokens of forms.

    @property
    def identity(self) -> str:
        """Return a string that identifies the user across sessions."""
        user = self.visitor
        if user is None:
            return VISITOR
        # The holder is "account", "applicant" or "link". The user of a one-time link has only an email address.
        return f"{user.holder} {user.id or user.address}"

    @cached_property
    def form_token(self) -> str:
        """Return the CSRF token for forms: the session's token, a dot, and the user's encrypted identity."""
        return f"{self.secret.form_token}.{self.browser.lock(self.identity)}"

    @property
    def is_form_current(self) -> bool:
        """Return whether the posted form was shown under the secret that the browser has now."""
        token = self.posted.get("_token").partition(".")[0]
        return hmac.compare_digest(token.encode(), self.secret.form_token.encode())

    @property
    def form_author(self) -> str:
        """Return the ``identity`` to which the posted form was shown. It is empty if that was not in this browser."""
        return self.browser.unlock(self.posted.get("_token").partition(".")[2])

    # Drafts.

    @property
    def draft_secret(self) -> BrowserSecret:
        """Return the secret with which the page's script encrypts drafts. A user's outlasts the session."""
        lasting_secret = self.browser if self.visitor else self.secret
        return BrowserSecret(lasting_secret.derive("drafts", self.identity).hex())

    @property
    def has_subject(self) -> bool:
        """Return whether the path names what the page's forms are about. A visitor may be anybody, and so has none."""
        return bool(self.path and self.visitor)

    @property
    def answered_forms(self) -> list[str]:
        """Return the names of the forms whose input this request has brought, beginning with the first step."""
        names = [form.name for form in self.forms if form.is_posted]
        name = (self.posted.get("_form") or self.unsent.get("_form"))[:100]  # A cookie must hold it.
        return [*names, name] if name and name not in names else names

    # The session.

    @property
    def session_tag(self) -> str:
        """Return a public value that changes at sign-in and sign-out, so that other tabs notice."""
        return self.secret.derive("tabs").hex()[:16]

    @property
    def has_cookie(self) -> bool:
        """Return whether the request came with a secret. A browser that blocks cookies never has one."""
        return self.secret.text == self._cookie(SESSION_COOKIE)

    @property
    def next_secret(self) -> BrowserSecret:
        """Return the secret that the browser has after this request."""
        return self._next_secret

    @property
    def session(self) -> str:
        """Return the hash that identifies this session in messages."""
        return session_hash(self.secret.text)

    @property
    def new_session(self) -> str:
        """Return the hash of the session that the posted sign-in form would begin."""
        return session_hash(self.secret.for_sign_in(self._sender.form_id).text)

    def begin_session(self) -> None:
        """Give the browser the secret of ``new_session``."""
        self._next_secret = self.secret.for_sign_in(self._sender.form_id)

    def record_sign_in(self, user: SignedIn) -> None:
        """Log who has signed in from the client's address."""
        address, account_id = self._describe_origin(user)
        log.info("portal_sign_in", where=address, account=account_id)
        self.is_valid_sign_in = user.holder != "applicant"  # Anybody can become an applicant.

    def forget_session(self) -> None:
        """Sign the browser out by giving it a new anonymous secret."""
        self._next_secret = BrowserSecret.of()
        self.signed_out_identity = self.identity
        self.visitor = None

    async def check_session(self) -> None:
        """Ask the workers who is signed in. Nothing is cached, so a suspension holds from the next click on."""
        if self.secret.is_session:  # The secret comes from a sign-in, and is not that of an anonymous visitor.
            try:
                answer = await Sender(self.site, self.secret).send(SessionChecked, {"session": self.session})
                self.visitor = parse_result(answer, SignedIn)
            except Refused as refused:
                if refused.answer.code != "session_over":
                    raise

    # Messages.

    @property
    def sent_at(self) -> datetime:
        """Return the time for a field such as ``agreed_at``. Both clicks of a double click get the same."""
        return self._sender.sent_at

    @property
    def shown_at(self) -> datetime:
        """Return when the posted form was shown. It stays the same however late the form is sent again."""
        return self._sender.shown_at

    def new_id(self, purpose: str = "record") -> str:
        """Return a random ID for what the posted form creates. Both clicks of a double click get the same."""
        return self._sender.new_id(purpose)

    def new_form_id(self) -> str:
        """Return the ID for a form on this page."""
        return new_form_id(self.site.clock())

    async def send(self, model: type[Message], /, *, acting: str = "", **fields: Any) -> Answer:
        """Send a message as the signed-in user, and return the reply.

        ``acting`` selects the field that names the user, if the message has several. Pass secrets as plain text and
        omit ``answer_key``: both are handled here.

        Raises:
            Invalid, Refused, BrokerAway: see ``Sender.send``. If the page does not catch them, an error page explains
                them.
        """
        fields = add_acting_user(model, fields, self.visitor, is_staff=self.is_staff, acting=acting)
        await self.note_taking_effect()
        self.was_query = not is_worth_waiting_for(model.kind)
        try:
            return await self._sender.send(model, fields, file_name=fields.get("file_name", ""))
        except Waiting:
            self.status = 202
            raise
        except (BrokerAway, Invalid) as error:
            if not isinstance(error, Unanswered):  # The message may not have left, so a retry is compared again.
                await self.sent_forms.remove(self._sender.form_id)
            raise

    async def read[Parsed: BaseModel](
        self, model: type[Message], returns: type[Parsed], /, *, acting: str = "", **fields: Any
    ) -> Parsed:
        """Send a read-only query and return its result. Unlike with ``send``, each call is a new message."""
        is_public_list = model is ListRequested and fields["list"] in PUBLIC_LISTS
        if self.is_staff or not is_public_list:
            fields = add_acting_user(model, fields, self.visitor, is_staff=self.is_staff, acting=acting)
        origin = None if is_public_list else self.origin  # Anonymous page views stay out of the log.
        answer = await Sender(self.site, self.secret, origin=origin).send(model, fields)
        await self._notice_first_click()
        return parse_result(answer, returns)

    async def read_list(self, name: str, /, **fields: Any) -> ListPage:
        """Return a page of a list: the first, or the one that the button "Next page" asks for."""
        # That button posts the name of its list in "_list", and the cursor in "_after".
        cursor = self.posted.get("_after") if self.posted.get("_list") == name else ""
        query: dict[str, Any] = {"list": name, "after": cursor or None, **fields}
        return await self.read(ListRequested, ListPage, **query)

    async def read_one[Parsed: BaseModel](
        self, name: str, returns: type[Parsed], only: str | None = None, /, **fields: Any
    ) -> Parsed:
        """Return one row of a list; ``only`` is the row's ID. If there is none, the user gets "Page not found".

        The page's forms without ``depends_on`` are refused if the row changes. Public lists, such as the settings, do not count.
        """
        try:
            page = await self.read(ListRequested, ListPage, list=name, only=only, **fields)
        except Invalid:
            raise HTTPException(404) from None
        for item in page.items:
            if isinstance(item, returns):
                if name not in PUBLIC_LISTS:
                    await self.note_shown(f"{name} {only}", item)
                return item
        raise HTTPException(404)

    async def note_shown(self, name: str, record: object) -> None:
        """Protect the page's forms against a change of something that does not come from ``read_one``."""
        key = record_key(name)
        self.shown[key] = fingerprint(record)
        form = self.posted if self.posted.texts else self.unsent
        self.is_outdated |= read_fingerprints(form).get(key) not in (None, self.shown[key])
        await self._notice_first_click()

    async def _notice_first_click(self) -> None:
        """Look after each read, because the first click may have taken effect just before it."""
        if self.posted.texts and await self.sent_forms.get(self._sender.form_id):
            self.was_sent = True

    async def note_taking_effect(self) -> None:
        """Remember the posted form before it changes anything, because a second click may arrive at any moment."""
        self.was_sent = True
        if self.posted.get("_shown") or self.posted.entries:
            await self.sent_forms.put(self._sender.form_id, b"sent", is_of_user=self.visitor is not None)

    @property
    def has_unsaved_entries(self) -> bool:
        """Return whether text was posted that has not taken effect: its form has failed, or the page no longer builds it."""
        posted_forms = [form for form in self.forms if form.is_posted]
        has_failed = any(form.errors for form in posted_forms) if posted_forms else not self.was_sent
        return bool(self.posted.entries) and has_failed and self.status != 202

    # Responses.

    def render(self, template: str, /, title: str, **variables: Any) -> Response:
        """Render a template. ``title`` ends up in the browser's history, so it must never name a patient."""
        # Forms with errors turn the status 200 into 422. The templates call this context ``visit``.
        failed_forms = [form for form in self.forms if form.errors]
        page_template = templates().get_template(template)
        warnings = _read_sign_in_warnings(self._notice)
        render_html = partial(
            page_template.render,
            {"notice": "" if warnings else self._notice, "sign_in_warnings": warnings} | variables,
            visit=self,
            user=self.visitor,
            site=self.site.settings,
            title=title,
            failed=failed_forms,
            links=list_menu_links(self.visitor),
            home=get_home_path(self.visitor),
        )
        html = render_html(entries=self.entries)
        if self.has_unsaved_entries and not self.posted.is_in(html):
            html = render_html(entries=self.posted.entries)
        self._notice = ""
        status = 422 if failed_forms and self.status == 200 else self.status
        return HTMLResponse(html, status)

    def redirect(self, path: str, notice: str = "") -> Response:
        """Go to another page. The notice appears at its top, once: say what happened and what happens next."""
        self._next_notice = notice or self._notice
        return RedirectResponse(path, 303)

    def keep_entries(self, response: Response) -> Response:
        """Return a page's response, unless it is a redirect that would lose the user's text. Then show the text first."""
        if not (isinstance(response, RedirectResponse) and self.has_unsaved_entries):
            return response
        self._notice, self._next_notice, self.status = self._next_notice, "", 422
        self.forms = []  # Their errors would point to fields that the page does not have.
        link = ("Continue", response.headers["location"])
        return self.render("message.html", "Your form was not submitted", link=link)

    def set_cookies(self, response: Response) -> None:
        """Add the cookies that have changed."""
        if self._next_secret.text != self._cookie(SESSION_COOKIE):
            set_cookie(response, SESSION_COOKIE, self._next_secret.text, self.site.settings)
        if self.browser.text != self._cookie(BROWSER_COOKIE):
            set_cookie(response, BROWSER_COOKIE, self.browser.text, self.site.settings)
        if self._next_notice or self._cookie(NOTICE_COOKIE):
            encrypted_notice = self._next_notice and self._next_secret.lock(self._next_notice)
            set_cookie(response, NOTICE_COOKIE, encrypted_notice, self.site.settings)

    @cached_property
    def _sender(self) -> Sender:
        return Sender(self.site, self.secret, form_id=self.posted.get("_id"), origin=self.origin)

    @property
    def sent_forms(self) -> SessionCache:
        """Return the IDs of the forms that this session has sent."""
        return SessionCache(self.site, self.secret, topic="sent forms")

    def _cookie(self, name: str) -> str:
        return self.request.cookies.get(cookie_name(name, self.site.settings), "")
