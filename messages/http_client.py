"""Decide whether our HTTP clients use a proxy."""

import os
from pathlib import Path
from urllib.request import getproxies

import httpx2

from messages.errors import Misconfigured
from messages.tls import current_client_context

_SOCKS_SCHEMES = ("socks://", "socks4://", "socks4a://", "socks5://", "socks5h://")


def create_direct_client(timeout_seconds: float, ca_file: str | Path | None = None) -> httpx2.AsyncClient:
    """Return a client that follows no redirects and ignores proxy variables, so that a secret goes only to its host.

    Raises:
        OSError: the authorities in ``ca_file`` cannot be read.
    """
    return httpx2.AsyncClient(verify=current_client_context(ca_file), timeout=timeout_seconds, trust_env=False)


def drop_socks_proxies() -> None:
    """Remove SOCKS proxies from the environment. httpx2 fails on any that it finds there, even if it would not use it.

    Raises:
        Misconfigured: ``https_proxy`` is one of them.
    """
    if getproxies().get("https", "").lower().startswith(_SOCKS_SCHEMES):
        raise Misconfigured("https_proxy must name an HTTP proxy, because SOCKS proxies are not supported.")
    for name, proxy in list(os.environ.items()):
        if name.lower() in ("all_proxy", "http_proxy") and proxy.lower().startswith(_SOCKS_SCHEMES):
            del os.environ[name]
