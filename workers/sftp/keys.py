"""Read the server's host keys and the clients' public keys."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path

import asyncssh

from messages.errors import Misconfigured
from messages.files.syncing import write_whole


def host_keys(file: Path) -> Sequence[asyncssh.SSHKey]:
    """Return the private keys in a file. The first start makes it.

    Raises:
        Misconfigured: the file cannot be made or read.
    """
    try:
        if not file.exists():
            _make_host_keys(file)
        keys = asyncssh.read_private_key_list(file, unsafe_skip_rsa_key_validation=True)  # The file is our own.
    except OSError as error:
        raise Misconfigured(f"The file {file} (PMP_SFTP_HOST_KEY) cannot be used: {error.strerror}.") from None
    except ValueError:
        keys = []
    if not keys:
        raise Misconfigured(f"The file {file} (PMP_SFTP_HOST_KEY) must have private SSH keys without a passphrase.")
    return keys


def _make_host_keys(file: Path) -> None:
    keys = [
        asyncssh.generate_private_key("ssh-ed25519"),
        asyncssh.generate_private_key("ssh-rsa", key_size=3072),  # Older gateways know no other type.
    ]
    file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    write_whole(file, b"".join(key.export_private_key() for key in keys), prefix=f"{file.name}.", suffix=".new")


def public_key(text: str, login: str) -> asyncssh.SSHKey:
    """Return a client's key, which is in OpenSSH's form or that of RFC 4716.

    Raises:
        Misconfigured: it is no public key, or a DSA key.
    """
    where = f"PMP_SFTP_CLIENTS: a key of {login}"
    if "PRIVATE KEY" in text:
        raise Misconfigured(f"{where} is a private key. Enter the public one, and let the sender make a new pair.")
    try:
        key = asyncssh.import_public_key(text.lstrip("\ufeff").strip().encode() + b"\n")
    except ValueError:
        raise Misconfigured(f"{where} is not a public key in the form of OpenSSH or RFC 4716.") from None
    if key.get_algorithm() == "ssh-dss":
        raise Misconfigured(f"{where} is a DSA key, which is not safe. Ask the sender for an RSA or Ed25519 key.")
    return key
