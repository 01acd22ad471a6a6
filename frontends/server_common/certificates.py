"""Load a server's TLS certificate before it starts, and reload it after a renewal without a restart."""

import asyncio
import signal
import ssl
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime, timedelta
from pathlib import Path
from typing import Final, NoReturn
from weakref import WeakSet

import structlog
from cryptography import x509

from messages.errors import Misconfigured
from messages.values.date_display import format_datetime

log = structlog.get_logger("pmp.web")

_EXPIRY_WARNING: Final = timedelta(days=14)
_WARNING_SHARE: Final = 0.25
"""A short-lived certificate raises an alert only when this share of its lifetime is left. ACME clients renew at one third."""
_BYTES_MAX: Final = 2**20
"""A chain with its key has a few kilobytes."""


@dataclass(frozen=True, slots=True)
class _Loaded:
    pem: bytes
    leaf: x509.Certificate
    context: ssl.SSLContext


class Certificate:
    """A PEM file with a certificate chain and its key. ``context`` serves the last usable content of the file.

    Raises:
        Misconfigured: the file cannot be used. The error names the setting and the cause.
    """

    def __init__(self, file: Path, setting: str, now: Callable[[], datetime]) -> None:
        self._file = file
        self._setting = setting
        self._now = now
        self._loaded = self._load(self._read())
        self.context = self._loaded.context
        # Loading into a context that is in use would break it if the new key did not match. So a renewal gets a new context,
        # and this callback switches each new connection to it.
        self.context.sni_callback = self._use_newest

    def check(self) -> str | None:
        """Reload the file if it has changed. Return the text of an operator alert, or None if all is well."""
        try:
            if (pem := self._read()) != self._loaded.pem:
                self._loaded = self._load(pem)
                log.info("certificate_renewed", where=self._setting)
        except Misconfigured as error:
            return f"{error} The previous certificate is still in use and {self._describe_expiry(self._loaded.leaf)}"
        leaf = self._loaded.leaf
        lifetime = leaf.not_valid_after_utc - leaf.not_valid_before_utc
        if leaf.not_valid_after_utc - self._now() < min(_EXPIRY_WARNING, lifetime * _WARNING_SHARE):
            return f"The certificate in {self._file} ({self._setting}) {self._describe_expiry(leaf)}"
        return None

    def _use_newest(self, connection: ssl.SSLSocket | ssl.SSLObject, _name: str | None, _context: object) -> None:
        connection.context = self._loaded.context

    def _read(self) -> bytes:
        try:
            with self._file.open("rb") as file:
                return file.read(_BYTES_MAX)
        except OSError as error:
            self._refuse(error.strerror or type(error).__name__)

    def _load(self, pem: bytes) -> _Loaded:
        try:
            leaf = x509.load_pem_x509_certificates(pem)[0]
        except ValueError, x509.InvalidVersion:
            self._refuse("it does not contain a valid certificate in PEM format")
        if b"PRIVATE KEY-----" not in pem:
            self._refuse("it does not contain a private key. Append the key after the certificates")
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        try:
            # Without the function, OpenSSL would ask for the passphrase at the terminal.
            context.load_cert_chain(self._file, password=lambda: self._refuse("its key is encrypted with a passphrase"))
        except OSError as error:
            reason = getattr(error, "reason", None)
            if reason in ("KEY_VALUES_MISMATCH", "KEY_TYPE_MISMATCH", "NO_CERTIFICATE_ASSIGNED"):
                self._refuse("its private key does not match its first certificate")
            self._refuse(f"it is damaged, or its key is too weak (OpenSSL: {reason or 'no cause'})")
        if self._now() > leaf.not_valid_after_utc:
            self._refuse(f"it {self._describe_expiry(leaf)}")
        if self._now() < leaf.not_valid_before_utc:
            self._refuse(f"it is not valid before {format_datetime(leaf.not_valid_before_utc)}. Check the system clock")
        return _Loaded(pem, leaf, context)

    def _describe_expiry(self, leaf: x509.Certificate) -> str:
        ends_at = leaf.not_valid_after_utc
        return f"{'expired' if self._now() > ends_at else 'expires'} on {format_datetime(ends_at)}"

    def _refuse(self, cause: str) -> NoReturn:
        raise Misconfigured(f"The certificate file {self._file} ({self._setting}) cannot be used: {cause}.") from None


_in_use = WeakSet[Certificate]()


def load_certificate(file: Path | None, setting: str, now: Callable[[], datetime]) -> Certificate | None:
    """Return the certificate that a setting names, if any, and let SIGHUP load it again. Raises as ``Certificate``."""
    if file is None:
        return None
    certificate = Certificate(file, setting, now)
    _in_use.add(certificate)
    asyncio.get_running_loop().add_signal_handler(signal.SIGHUP, _check_all)
    return certificate


def _check_all() -> None:
    for certificate in _in_use:
        if problem := certificate.check():
            log.error("check_failed", role="server_fails", reason=problem)
