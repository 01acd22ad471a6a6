"""The web pages that buttons in emails open. Most are on the portal. Professional credentials are renewed at other agencies."""

import re
from collections.abc import Callable, Mapping
from types import MappingProxyType
from urllib.parse import quote

from messages.errors import Misconfigured

PAGES: Mapping[str, str] = MappingProxyType(
    {
        "register": "/register",
        "registration": "/registrations/{reference}",
        "documents": "/registrations/{reference}/documents",
        "question": "/registrations/{reference}/question",
        "supervisors": "/registrations/{reference}/supervisors",
        "delegate_request": "/delegates/requests/{reference}",
        "delegates": "/delegates",
        "sign_in": "/sign-in",
        "account": "/account",
        "password": "/account/password",
        "forgot_password": "/forgot-password",
        "terms": "/terms/{version}",
        "reviews": "/reviews",
        "alerts": "/alerts",
        "new_report": "/reports/new",
        "how_to_report": "/reports/how",
        "new_fill": "/reports/fill",
        "ticket": "/tickets/{number}",
        "admin_ticket": "/admin/tickets/{number}",
        "admin_registration": "/admin/registrations/{reference}",
        "admin_conduct": "/admin/conduct/{reference}",
        "admin_account": "/admin/accounts/{reference}",
        "admin_change": "/admin/changes/{reference}",
        "admin_requests": "/admin/requests",
        "admin_pharmacy": "/admin/pharmacies/{reference}",
        "admin_new_pharmacy": "/admin/pharmacies/new?number={reference}",
        "admin_file": "/admin/pharmacies/files/{reference}",
        "admin_sender": "/admin/pharmacies/senders/{reference}",
        "admin_patients": "/admin/patients",
        "admin_proposal": "/admin/patients/{number}",
        "admin_today": "/admin/today",
        "to_do": "/to-do",
        "request": "/requests/{reference}",
        "verify": "/verify/{id}",
        "reset": "/reset/{id}",
        "confirm_address": "/confirm-address/{id}",
        "enter": "/enter/{id}",
        "renew_csp": "https://www.elicense.ct.gov/",
        "renew_license": "https://www.elicense.ct.gov/",
        "renew_dea": "https://www.deadiversion.usdoj.gov/",
    }
)
"""The path of each page on the portal, or its whole address. The setting ``PMP_PORTAL_PAGES`` changes them."""

SECRET_PAGES: Mapping[str, str] = MappingProxyType(
    {
        "verify": "registration.email_verified",
        "reset": "account.password_reset",
        "confirm_address": "account.email_change_confirmed",
        "enter": "session.link_opened",
    }
)
"""The pages whose links end in ``#`` and a secret, each with the message type that the page sends the ID and the secret in."""

_ADDRESS = re.compile(r"(?:/(?!/)|https://)[\x21-\x7e]*")
_PLACEHOLDER = re.compile(r"\{(\w*)\}")


def page_url_builder(portal_url: str, overrides: Mapping[str, str]) -> Callable[..., str]:
    """Return the template function ``page``, which builds the full URL of a page. The second argument has the site's overrides.

    Raises:
        Misconfigured: the site names a page that does not exist, or an address that cannot be one.
    """
    for name, address in overrides.items():
        if name not in PAGES:
            raise Misconfigured(f"portal_pages: there is no page {name[:60]!r}; the pages are {', '.join(PAGES)}")
        unknown_placeholders = set(_PLACEHOLDER.findall(address)) - set(_PLACEHOLDER.findall(PAGES[name]))
        if not _ADDRESS.fullmatch(address) or unknown_placeholders:
            raise Misconfigured(f"portal_pages: {name} must be a path like {PAGES[name]}, or an HTTPS URL")
        if name in SECRET_PAGES and ("{id}" not in address or "#" in address):
            raise Misconfigured(
                f"portal_pages: {name} must contain {{id}} and must not contain #, because the secret token is appended"
            )
    addresses = {**PAGES, **overrides}

    def page(name: str, **ids: str) -> str:
        address = _PLACEHOLDER.sub(lambda match: quote(ids[match[1]], safe=""), addresses[name])
        return portal_url.rstrip("/") + address if address.startswith("/") else address

    return page


def rewrite_secret_link(link: str, portal_url: str, overrides: Mapping[str, str]) -> str:
    """Rewrite a link with a secret to the site's override of its page. Handlers and the outbox know only the default paths."""
    for name in SECRET_PAGES.keys() & overrides.keys():
        default_prefix = portal_url.rstrip("/") + PAGES[name].removesuffix("{id}")
        if link.startswith(default_prefix):
            link_id, separator, secret = link.removeprefix(default_prefix).partition("#")
            return page_url_builder(portal_url, overrides)(name, id=link_id) + separator + secret
    return link
