"""The table of pages: their addresses, who may open them, and which kinds of messages they send."""

from __future__ import annotations

import importlib
import pkgutil
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from functools import cache
from types import ModuleType
from typing import Literal

from starlette.responses import Response

from messages.message import kinds
from messages.session import Right, SessionLaunched, SignedIn
from workers.portal import pages, request_context
from workers.portal.acting import STAFF
from workers.portal.request_context import Visit
from workers.portal.site import PortalSettings
from workers.server_common import reports

Handler = Callable[[Visit], Awaitable[Response]]
Audience = Right | Literal["anyone", "signed_in", "account"]


@dataclass(frozen=True, slots=True)
class Page:
    """One address. Its handler answers GET and POST."""

    path: str
    audience: tuple[Audience, ...]
    handler: Handler
    file_bytes_max: Callable[[PortalSettings], int]
    is_gated: bool
    takes_stale_forms: bool = False

    @property
    def is_for_staff(self) -> bool:
        """Return whether users act as administrators here."""
        return STAFF.issuperset(self.audience)

    def admits(self, user: SignedIn | None) -> bool:
        """Return whether to offer the page. The workers still decide about each message."""
        has = () if user is None else ("signed_in", "account" if user.holder == "account" else "", *user.rights)
        return not {"anyone", *has}.isdisjoint(self.audience)


_registered: list[Page] = []


def page(
    path: str,
    *audience: Audience,
    file_bytes_max: Callable[[PortalSettings], int] = lambda _: 0,
    is_gated: bool = True,
    takes_stale_forms: bool = False,
) -> Callable[[Handler], Handler]:
    """Register a page for users with one of these rights.

    A gated page waits until the user has the required second factor and has accepted the terms. Pages for anyone never wait.
    A form is stale if another tab has signed in or out since it was shown. Only pages that sign in or out should take it.
    """

    def register(handler: Handler) -> Handler:
        waits = is_gated and "anyone" not in audience
        _registered.append(Page(path, audience, handler, file_bytes_max, waits, takes_stale_forms))
        return handler

    return register


def all_pages() -> list[Page]:
    """Return every page. Fixed addresses come before those with parameters."""
    _modules()
    return sorted(_registered, key=lambda one: one.path.count("{"))


def sent_kinds(*, has_ehr: bool = False) -> tuple[str, ...]:
    """Return the kinds whose classes the pages and reports import. The portal's broker user needs these and no others."""
    modules = (request_context, reports, *_modules())
    imported = {value for module in modules for value in vars(module).values() if isinstance(value, type)}
    if has_ehr:  # It signs in without a password, so only a portal that needs it gets it.
        imported.add(SessionLaunched)
    return tuple(kind for kind, model in kinds().items() if model in imported)


@cache
def _modules() -> list[ModuleType]:
    return [importlib.import_module(one.name) for one in pkgutil.walk_packages(pages.__path__, f"{pages.__name__}.")]
