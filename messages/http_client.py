"""Create the HTTP client for a request that carries one of our secrets."""

from pathlib import Path

import httpx2

from messages.tls import current_client_context


def create_direct_client(timeout_seconds: float, ca_file: str | Path | None = None) -> httpx2.AsyncClient:
    """Return a client that follows no redirects and ignores proxy variables, so that a secret goes only to its host.

    Raises:
        OSError: the authorities in ``ca_file`` cannot be read.
    """
    return httpx2.AsyncClient(verify=current_client_context(ca_file), timeout=timeout_seconds, trust_env=False)
