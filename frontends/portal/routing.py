"""Register the portal's pages: their paths, who may open them, and which message types they send."""

import importlib
import pkgutil
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from functools import cache
from types import ModuleType
from typing import Literal

from starlette.responses import Response

from frontends.portal import document_transfer, pages, request_context
from frontends.portal.acting import STAFF_RIGHTS
from frontends.portal.navigation import lacks_reports_for
from frontends.portal.request_context import RequestContext
from frontends.portal.site import PortalSettings
from frontends.server_common import reports
from messages.message import kinds
from messages.session import Right, SessionLaunched, SignedIn

type Handler = Callable[[RequestContext], Awaitable[Response]]
Audience = Right | Literal["anyone", "signed_in", "account"]
"""Who may open a page: users with a permission, anyone, anyone who is signed in, or users with an approved account."""


@dataclass(frozen=True, slots=True)
class Page:
    """One route. Its handler serves both GET and POST."""

    path: str
    audience: tuple[Audience, ...]
    handler: Handler
    file_bytes_max: Callable[[PortalSettings], int]
    """Returns the size limit for uploads, which is 0 if the page takes none."""
    is_gated: bool
    """Whether the user must first set up any required MFA and accept the terms of use."""
    takes_stale_forms: bool = False
    """Whether a form takes effect even though another tab has signed in or out since it was shown."""
    is_limited: bool = True
    """Whether the form of a public page counts against its address's limit."""
    checks_own_session: bool = False
    """Whether a posted form reaches the page function before the session is checked, and so even in an outage."""

    @property
    def is_for_staff(self) -> bool:
        """Return whether users act as administrators here."""
        return STAFF_RIGHTS.issuperset(self.audience)

    def admits(self, user: SignedIn | None) -> bool:
        """Return whether the user may open the page. The back end still authorizes each message."""
        audiences = {"anyone"}
        if user is not None:
            if lacks_reports_for(user, self.path):
                return False
            audiences.update(("signed_in", *user.rights))
            if user.holder == "account":  # Applicants and users of a one-time link have no account.
                audiences.add("account")
        return not audiences.isdisjoint(self.audience)


_registered: list[Page] = []


def page(
    path: str,
    *audience: Audience,
    file_bytes_max: Callable[[PortalSettings], int] = lambda _: 0,
    is_gated: bool = True,
    takes_stale_forms: bool = False,
    is_limited: bool = True,
    checks_own_session: bool = False,
) -> Callable[[Handler], Handler]:
    """Register a page for users with any of these permissions.

    A gated page opens only after the user has set up any required MFA and accepted the terms of use. Public pages are
    never gated. A form is stale if another tab has signed in or out since it was shown. Only pages that sign in or out
    should accept stale forms. A public page may be unlimited only if its form sends nothing for an anonymous visitor.
    """

    def register(handler: Handler) -> Handler:
        has_gate = is_gated and "anyone" not in audience
        _registered.append(
            Page(path, audience, handler, file_bytes_max, has_gate, takes_stale_forms, is_limited, checks_own_session)
        )
        return handler

    return register


def all_pages() -> list[Page]:
    """Return every page. Fixed paths come before those with parameters."""
    _import_page_modules()
    return sorted(_registered, key=lambda registered: registered.path.count("{"))


def sent_kinds(*, has_ehr: bool = False) -> tuple[str, ...]:
    """Return the message types whose classes the pages import. The portal's RabbitMQ user needs exactly these."""
    # Besides the pages, the request context and ``document_transfer`` send messages, and
    # ``reports`` sends the server's own status.
    modules = (request_context, document_transfer, reports, *_import_page_modules())
    imported = {value for module in modules for value in vars(module).values() if isinstance(value, type)}
    if has_ehr:  # This message signs in without a password, so only a portal with an EHR integration may send it.
        imported.add(SessionLaunched)
    return tuple(kind for kind, model in kinds().items() if model in imported)


@cache
def _import_page_modules() -> list[ModuleType]:
    """Import all page modules, which registers their pages."""
    return [
        importlib.import_module(module.name) for module in pkgutil.walk_packages(pages.__path__, f"{pages.__name__}.")
    ]
