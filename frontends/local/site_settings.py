"""Complete the settings of a site that runs on one machine: its addresses, its portal and its defaults.

A default never replaces a setting that the user has given.
"""

from contextlib import (
    AsyncExitStack,
    ExitStack,
)
from urllib.parse import urlsplit

from frontends.local.portal_user import with_portal_user
from frontends.local.sftp import with_sftp
from frontends.portal.routing import sent_kinds
from frontends.server_common.guard import is_loopback
from frontends.server_common.serve import reserve_address
from workers.settings import Settings


def is_private_site(settings: Settings) -> bool:
    """Return whether the site starts its own RabbitMQ. Ask before that has started, because the settings then name it."""
    return not settings.amqp_url.get_secret_value()


def complete_settings(settings: Settings, *, is_private: bool, port_reservations: AsyncExitStack) -> Settings:
    """Return the settings for `pmp up`. The ports stay reserved until ``port_reservations`` closes."""
    site = settings.model_copy(update={"entrance_listen": settings.entrance_listen or "127.0.0.1:8485"})
    site = with_sftp(site, is_private=is_private)
    site = with_portal(site, is_private=is_private, port_reservations=port_reservations)
    # A new site with deploy/pmp.toml does this too.
    site = _with_program_default(site, "merge_same_patients", value=True)
    if is_private and site.transport == "folder":
        # Any sender's file gets a status report, even before a pharmacy is registered. It only goes to the mail folder.
        site = site.model_copy(update={"submitters": {"*": "pharmacy@example.org"} | site.submitters})
    return site


def with_portal(settings: Settings, *, is_private: bool, port_reservations: AsyncExitStack | None = None) -> Settings:
    """Return the settings with free addresses, and with the portal that this site runs.

    A local development site runs one unless it names another. While only this machine can reach it, it needs no second factor.
    """
    if is_private and settings.model_fields_set.isdisjoint({"portal_listen", "portal_url"}):
        settings = settings.model_copy(update={"portal_listen": "127.0.0.1:8480"})
    site = _with_addresses(settings, port_reservations)
    if not (is_private and site.portal_listen):
        return site
    if is_portal_loopback_only(site):
        site = _with_program_default(site, "second_factor_required", value=False)
    return with_portal_user(site, sent_kinds(has_ehr=bool(site.portal_ehrs)))


def _with_addresses(settings: Settings, port_reservations: AsyncExitStack | None) -> Settings:
    """Choose free ports, and keep the portal's port and URL in agreement."""
    site = with_free_addresses(settings, port_reservations)
    if "portal_url" in settings.model_fields_set:  # The URL names the port, so the portal cannot move to another one.
        return site.model_copy(update={"portal_listen": settings.portal_listen})
    if not site.portal_listen:
        return site
    scheme = "https" if site.portal_certificate else "http"
    return site.model_copy(update={"portal_url": f"{scheme}://{site.portal_listen}"})


def with_free_addresses(settings: Settings, port_reservations: AsyncExitStack | None = None) -> Settings:
    """Return the settings with other ports for the web pages if theirs are taken, so that two sites can run here.

    The stack ``port_reservations`` keeps the ports for this process. Otherwise a site that starts at the same time may choose
    them, too.
    """
    new_addresses = {}
    with ExitStack() as temporary_reservations:
        for name in ("console_listen", "entrance_listen", "portal_listen", "sftp_listen", "health_listen"):
            address: str = getattr(settings, name)
            if not address:
                continue
            reserved_address = (port_reservations or temporary_reservations).enter_context(reserve_address(address))
            if reserved_address != address:
                new_addresses[name] = reserved_address
    return settings.model_copy(update=new_addresses)


def is_portal_loopback_only(site: Settings) -> bool:
    """Return whether only this machine can reach the portal."""
    return is_loopback(site.portal_listen) and is_loopback(urlsplit(site.portal_url).netloc)


def _with_program_default(site: Settings, name: str, *, value: bool) -> Settings:
    if name in site.programme.model_fields_set:
        return site
    return site.model_copy(update={"programme": site.programme.model_copy(update={name: value})})
