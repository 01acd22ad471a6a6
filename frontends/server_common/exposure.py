"""Check that other machines can reach our web servers only over TLS (rule 63)."""

from collections.abc import Collection
from pathlib import Path
from urllib.parse import urlsplit

from frontends.server_common.guard import is_loopback


def explain_missing_tls(
    server_name: str,
    listen: str,
    certificate: Path | None,
    url: str | None = None,
    unverified_hosts: Collection[str] = (),
) -> str:
    """Return the setting to change if other machines would reach a server without TLS, or else an empty string.

    The first argument is the server's name in the settings: ``console``, ``entrance`` (the HTTP API) or ``portal``. ``listen`` is
    its ``host:port``, and ``url`` its address in browsers. ``unverified_hosts`` are exempt from the rule.
    """
    prefix = f"PMP_{server_name.upper()}"
    host, _, _ = listen.rpartition(":")
    needs_tls = bool(listen) and not is_loopback(listen) and host not in unverified_hosts
    if needs_tls and certificate is None:
        return f"Set {prefix}_CERTIFICATE, or have the {server_name} listen on 127.0.0.1 behind a TLS proxy."
    if url is not None and not url.startswith("https:") and (needs_tls or not is_loopback(urlsplit(url).netloc)):
        return f"{prefix}_URL must begin with https://."
    return ""
