"""Encrypt answers with patient data to the public key that came with the request (rule 108).

An answer is a JWE in compact form: ``ECDH-ES`` on P-256 with ``A256GCM``. Every common language has a library that opens it.
The asking program makes a new key pair for each message, and deletes the private key after opening the answer.
"""

from collections.abc import Mapping
from typing import Final

from joserfc.errors import JoseError
from joserfc.jwe import JWERegistry, decrypt_compact, encrypt_compact
from joserfc.jwk import ECKey

from messages.errors import Invalid, Malformed

__all__ = ["make_key", "open_sealed", "public_part", "read_public_key", "seal"]

_CURVE: Final = "P-256"
_HEADER: Final = {"alg": "ECDH-ES", "enc": "A256GCM"}
_KIB: Final = 1024
_SIZES: Final = (16 * _KIB, 64 * _KIB, 256 * _KIB, 1024 * _KIB)
"""The lengths to which answers are padded. The size of an answer must not tell whether there is a history."""
_LARGEST: Final = 16 * _SIZES[-1]  # joserfc reads at most 64 KiB unless it is told otherwise


class _Registry(JWERegistry):
    max_ciphertext_length = _LARGEST


_registry = _Registry(algorithms=[*_HEADER.values()])


def make_key() -> ECKey:
    """Return a new key pair, for one question. ``public_part`` is what goes into the message."""
    return ECKey.generate_key(_CURVE)


def public_part(key: ECKey) -> dict[str, str]:
    """Return the public key as the field ``answer_key`` of a message has it."""
    return {name: str(value) for name, value in key.as_dict(private=False).items() if name in ("kty", "crv", "x", "y")}


def read_public_key(answer_key: Mapping[str, str]) -> ECKey:
    """Return the key of the field ``answer_key``.

    Raises:
        Invalid: It is not a public key on P-256. A private key is refused, too.
    """
    if answer_key.get("kty") != "EC" or answer_key.get("crv") != _CURVE or "d" in answer_key:
        raise _unusable()
    try:
        key = ECKey.import_key({name: answer_key[name] for name in ("kty", "crv", "x", "y")})
        _ = key.public_key  # checks that the point is on the curve
    except ValueError, LookupError, TypeError, JoseError:
        raise _unusable() from None
    return key


def _unusable() -> Invalid:
    return Invalid(
        "The answer_key must be a P-256 public key and must not include the private key.", field="answer_key"
    )


def seal(answer: str, public_key: ECKey) -> str:
    """Encrypt the JSON text of an answer. Spaces pad it to one of four sizes."""
    text = answer.encode()
    # An answer that exceeds the largest size is padded to the next multiple of that size.
    size = next((size for size in _SIZES if len(text) <= size), -(-len(text) // _SIZES[-1]) * _SIZES[-1])
    return encrypt_compact(dict(_HEADER), text.ljust(size), public_key, registry=_registry)


def open_sealed(sealed: str, key: ECKey) -> str:
    """Return the JSON text of an answer that was sealed to this key pair.

    Raises:
        Malformed: It was sealed to another key, or it was changed on the way.
    """
    try:
        plaintext = decrypt_compact(sealed, key, registry=_registry).plaintext
    except JoseError, ValueError, LookupError:
        plaintext = None
    if plaintext is None:
        raise Malformed("The reply cannot be decrypted with this key.")
    return plaintext.rstrip(b" ").decode()
