"""Read the SFTP server's host keys and the clients' public keys."""

import hmac
from collections.abc import Sequence
from pathlib import Path

import asyncssh
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

from messages.errors import Misconfigured
from messages.files import presence
from messages.files.syncing import write_atomically

_ECDSA = "ecdsa-sha2-nistp256"
"""The only safe host key type that the Java client JSch 0.1 supports. It checks RSA signatures only with SHA-1."""


def host_keys(file: Path) -> Sequence[asyncssh.SSHKey]:
    """Return the private keys in a file, which is created at the first start. If it has no ECDSA key, one is derived.

    Raises:
        Misconfigured: the file cannot be made or read.
    """
    try:
        if not presence.exists(file):
            _make_host_keys(file)
        keys = asyncssh.read_private_key_list(file, unsafe_skip_rsa_key_validation=True)  # The file is our own.
    except OSError as error:
        raise Misconfigured(f"The file {file} (PMP_SFTP_HOST_KEY) cannot be used: {error.strerror}.") from None
    except ValueError:
        keys = []
    if not keys:
        raise Misconfigured(f"The file {file} (PMP_SFTP_HOST_KEY) must contain private SSH keys without a passphrase.")
    if any(key.get_algorithm() == _ECDSA for key in keys):
        return keys
    return [*keys, _derive_ecdsa_key(keys[0])]


def _derive_ecdsa_key(parent: asyncssh.SSHKey) -> asyncssh.SSHKey:
    """Derive an ECDSA key from another key. Nothing is stored, so the file may be read-only and its backups stay complete."""
    secret = hmac.digest(parent.export_private_key("pkcs8-der"), b"pmp sftp ecdsa host key", "sha256")
    private_value = int.from_bytes(secret[:31]) + 1  # less than the curve's order
    key = ec.derive_private_key(private_value, ec.SECP256R1())
    return asyncssh.import_private_key(key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()))


def _make_host_keys(file: Path) -> None:
    keys = [
        asyncssh.generate_private_key("ssh-ed25519"),
        asyncssh.generate_private_key("ssh-rsa", key_size=3072),  # Some gateways know no other type.
        asyncssh.generate_private_key(_ECDSA),
    ]
    file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    write_atomically(file, b"".join(key.export_private_key() for key in keys), prefix=f"{file.name}.", suffix=".new")


def public_key(text: str, login: str) -> asyncssh.SSHKey:
    """Return a client's key, which is in OpenSSH's form or that of RFC 4716.

    Raises:
        Misconfigured: it is no public key, or a DSA key.
    """
    error_prefix = f"PMP_SFTP_CLIENTS: a key of {login}"
    if "PRIVATE KEY" in text:
        raise Misconfigured(
            f"{error_prefix} is a private key. Ask the submitter to generate a new key pair, and enter only the public key."
        )
    try:
        key = asyncssh.import_public_key(text.lstrip("\ufeff").strip().encode() + b"\n")
    except ValueError:
        raise Misconfigured(f"{error_prefix} is not a public key in OpenSSH or RFC 4716 format.") from None
    if key.get_algorithm() == "ssh-dss":
        raise Misconfigured(
            f"{error_prefix} is a DSA key, which is not secure. Ask the submitter for an ECDSA or Ed25519 key."
        )
    return key
