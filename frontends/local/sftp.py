"""Run the SFTP server of a site, where the extra ``sftp`` is installed."""

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from importlib.util import find_spec

from frontends.local.private import Say
from messages.errors import Misconfigured
from workers.settings import Settings


def has_sftp() -> bool:
    """Return whether the extra is installed."""
    return find_spec("asyncssh") is not None


def require_sftp() -> None:
    """Refuse to go on without the extra.

    Raises:
        Misconfigured: it is not installed.
    """
    if not has_sftp():
        raise Misconfigured("SFTP (PMP_SFTP_LISTEN) requires the asyncssh package. Install pmp with the `sftp` extra.")


def with_sftp(settings: Settings, *, is_private: bool) -> Settings:
    """Return the settings in which a local development site serves SFTP to this machine, unless they say otherwise."""
    if is_private and "sftp_listen" not in settings.model_fields_set and has_sftp():
        return settings.model_copy(update={"sftp_listen": "127.0.0.1:2222"})
    return settings


@asynccontextmanager
async def serve_sftp_if_configured(site: Settings, say: Say) -> AsyncIterator[None]:
    """Serve SFTP while the block runs, if the site has an address for it."""
    if not site.sftp_listen:
        yield
        return
    require_sftp()
    from frontends.servers.sftp import serving_sftp  # noqa: PLC0415 - it needs the extra

    async with serving_sftp(site) as fingerprints:
        say(f"SFTP:         sftp://{site.sftp_listen}, folder {site.programme.state.upper()}, {fingerprints[0]}")
        yield
