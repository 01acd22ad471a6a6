"""Build the TLS context of every client, so that all connections and all Pythons trust the same certificates (rule 63)."""

from __future__ import annotations

import ssl
from functools import lru_cache
from pathlib import Path


def client_context(
    cafile: str | Path | None = None, *, capath: str | None = None, cadata: bytes | None = None
) -> ssl.SSLContext:
    """Return a context that verifies the server's chain and name, with these authorities or else with the system's.

    Raises:
        OSError: an authority cannot be read.
    """
    context = ssl.create_default_context(cafile=cafile, capath=capath, cadata=cadata)
    # Python 3.13 turned both flags on. The strict one refuses certificates that psql and curl accept, such as those of
    # PostgreSQL's manual. The other one lets an intermediate authority be the trusted one.
    context.verify_flags = (context.verify_flags & ~ssl.VERIFY_X509_STRICT) | ssl.VERIFY_X509_PARTIAL_CHAIN
    return context


def current_client_context(cafile: str | Path | None = None) -> ssl.SSLContext:
    """Return a shared ``client_context``, which is rebuilt when the authorities' file changes. Call this for each connection.

    Raises:
        OSError: an authority cannot be read.
    """
    file = cafile or ssl.get_default_verify_paths().cafile
    return _build_shared_context(cafile, Path(file).read_bytes() if file else b"")


@lru_cache(maxsize=4)  # Parsing the system's authorities takes a thousand times as long as reading them.
def _build_shared_context(cafile: str | Path | None, _content: bytes) -> ssl.SSLContext:
    return client_context(cafile)


def explain_certificate_error(error: BaseException | None) -> str | None:
    """Return why a certificate was rejected, such as ``certificate has expired``, or None if the error has another cause."""
    seen = set()
    while error is not None and id(error) not in seen:  # aiormq raises errors that are their own cause
        seen.add(id(error))
        if isinstance(error, ssl.SSLCertVerificationError):
            return str(getattr(error, "verify_message", error)).rstrip(".")  # only OpenSSL's own errors have it
        error = error.__cause__ or error.__context__
    return None
