"""A certificate is usable before a server starts, and a renewed one is served without a restart."""

import asyncio
import socket
from datetime import UTC, datetime, timedelta

import pytest
from cryptography.hazmat.primitives.asymmetric import rsa
from starlette.applications import Starlette

from frontends.server_common.certificates import Certificate
from frontends.server_common.serve import serve
from messages.errors import Misconfigured
from tests.helpers.certificates import DAY, chain_pem, key_pem, new_key, served_serial, whole_pem

NOW, KEY, RSA_KEY = datetime(2026, 6, 15, tzinfo=UTC), new_key(), rsa.generate_private_key(65537, 2048)
CHAIN = chain_pem(KEY, NOW)
UNUSABLE = {
    "missing": (lambda file: file.unlink(missing_ok=True), "No such file"),
    "folder": (lambda file: (file.unlink(missing_ok=True), file.mkdir()), "Is a directory"),
    "empty": (b"", "not contain a valid certificate"),
    "binary": (bytes(range(256)), "not contain a valid certificate"),
    "only the key": (key_pem(KEY), "not contain a valid certificate"),
    "only the chain": (CHAIN, "not contain a private key"),
    "other key": (CHAIN + key_pem(new_key()), "does not match"),
    "other type of key": (CHAIN + key_pem(RSA_KEY), "does not match"),
    "cut key": (CHAIN + key_pem(KEY)[:100], "damaged"),
    "encrypted key": (CHAIN + key_pem(KEY, b"made-up"), "encrypted"),
    "expired": (whole_pem(NOW, age=91 * DAY, left=-DAY), "expired on June 14, 2026"),
    "early": (whole_pem(NOW, age=-DAY), "not valid before June 16, 2026"),
}
each_fault = pytest.mark.parametrize(("content", "cause"), UNUSABLE.values(), ids=UNUSABLE)


def spoil(file, content):
    return content(file) if callable(content) else file.write_bytes(content)


@each_fault
def test_an_unusable_file_is_refused_with_setting_and_cause(tmp_path, content, cause):
    spoil(file := tmp_path / "a.pem", content)
    with pytest.raises(Misconfigured, match=f"PMP_PORTAL_CERTIFICATE.*{cause}"):
        Certificate(file, "PMP_PORTAL_CERTIFICATE", lambda: NOW)


@each_fault
def test_an_unusable_renewal_is_a_fault(tmp_path, content, cause):
    (file := tmp_path / "a.pem").write_bytes(key_pem(KEY) + CHAIN)
    certificate = Certificate(file, "PMP_PORTAL_CERTIFICATE", lambda: NOW)
    assert certificate.check() is None
    spoil(file, content)
    assert cause in certificate.check()


async def test_the_last_usable_certificate_is_served(tmp_path):
    (file := tmp_path / "a.pem").write_bytes(whole_pem(NOW, RSA_KEY))
    certificate, stopping = Certificate(file, "PMP_PORTAL_CERTIFICATE", lambda: NOW), asyncio.Event()
    listening = socket.create_server(("127.0.0.1", 0))
    serving = asyncio.create_task(serve(Starlette(), listening, stopping, certificate=certificate.context))
    seen = []
    for pem in (chain_pem(KEY, NOW, serial=2) + key_pem(new_key()), whole_pem(NOW, serial=3), b""):
        file.write_bytes(pem)
        seen.append((certificate.check() is None, await served_serial(listening.getsockname()[1])))
    stopping.set()
    await serving
    assert seen == [(False, 1), (True, 3), (False, 3)]


@pytest.mark.parametrize(
    ("lifetime_days", "left_days", "says"),
    [
        (90, 29, None),
        (90, 13, "expires on"),
        (90, -1, "expired on"),
        (6, 2, None),
        (6, 1, "expires on"),
        (365, 15, None),
    ],
)
def test_only_an_overdue_renewal_needs_a_person(tmp_path, lifetime_days, left_days, says):
    (file := tmp_path / "a.pem").write_bytes(whole_pem(NOW, age=timedelta(0), left=lifetime_days * DAY))
    now = NOW
    certificate = Certificate(file, "PMP_PORTAL_CERTIFICATE", lambda: now)
    now += (lifetime_days - left_days) * DAY
    assert says in certificate.check() if says else certificate.check() is None
