"""Answers with patient data leave only encrypted (rule 108)."""

import base64
import json

import pytest

from messages.answer_sealing import make_key, open_sealed, public_part, read_public_key, seal
from messages.errors import Invalid, Malformed

ANSWER = '{"outcome": "complete", "patient": "Robin Exämple"}'


def test_only_the_key_of_the_question_opens_the_answer() -> None:
    """A text comes back byte for byte, and the sealed text does not contain it (rule 108)."""
    key = make_key()
    sealed = seal(ANSWER, read_public_key(public_part(key)))
    assert open_sealed(sealed, key) == ANSWER
    with pytest.raises(Malformed):
        open_sealed(sealed, make_key())
    with pytest.raises(Malformed):
        open_sealed(sealed[:-4] + "AAAA", key)


def test_header_names_the_algorithms_of_the_specification() -> None:
    """Any JWE library can open the answer."""
    header = seal(ANSWER, make_key()).partition(".")[0]
    said = json.loads(base64.urlsafe_b64decode(header + "=" * (-len(header) % 4)))
    assert (said["alg"], said["enc"], said["epk"]["crv"]) == ("ECDH-ES", "A256GCM", "P-256")


@pytest.mark.parametrize(
    ("characters", "padded"),
    [(2, 16), (16 * 1024, 16), (16 * 1024 + 1, 64), (65 * 1024, 256), (900 * 1024, 1024), (1025 * 1024, 2048)],
)
def test_size_tells_nothing_about_the_content(characters: int, padded: int) -> None:
    """An answer has one of four sizes; a larger one is a whole number of MiB."""
    key = make_key()
    sealed = seal("x" * characters, key)
    ciphertext = sealed.split(".")[3]
    assert len(ciphertext) == -(-padded * 1024 * 4 // 3)
    assert open_sealed(sealed, key) == "x" * characters


@pytest.mark.parametrize(
    "change",
    [{"kty": "RSA"}, {"crv": "P-384"}, {"d": "c2VjcmV0"}, {"x": "AAAA"}, {"x": "!"}, {"y": ""}],
    ids=str,
)
def test_unusable_keys_are_refused(change: dict[str, str]) -> None:
    """The sender learns the field, and no part of the key is repeated."""
    with pytest.raises(Invalid) as refused:
        read_public_key(public_part(make_key()) | change)
    assert refused.value.field == "answer_key"
    assert all(value not in refused.value.text for value in change.values() if len(value) > 5)
