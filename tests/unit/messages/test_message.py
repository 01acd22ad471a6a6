"""Field types, and the kind of a message."""

from contextlib import nullcontext
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st
from pydantic import TypeAdapter, ValidationError

from messages.account import AccountPasswordSet
from messages.message import (
    RECEIVED,
    Email,
    Line,
    Message,
    Part,
    Phone,
    Prose,
    Reference,
    ShortLine,
    normalize_address,
)
from messages.registration import Consent, RegistrationSubmitted, RegistrationWithdrawn


def _takes(shape: Any, value: object) -> bool:
    try:
        return bool(TypeAdapter(shape).validate_python(value, strict=True) == value)
    except ValidationError:
        return False


@pytest.mark.parametrize(
    ("email", "is_taken"),
    [
        ("robin@example.org", True),
        ("Robin.O'Example+pmp@mail.example.org", True),
        ("a@b.co", True),
        ("x" * 64 + "@example.org", True),
        ("x" * 65 + "@example.org", False),
        ("a@" + "x." * 123 + "org", True),
        ("a@" + "x." * 130 + "org", False),
        ("robin", False),
        ("robin@", False),
        ("@example.org", False),
        ("robin@example", False),
        ("robin@-example.org", False),
        ("robin@example-.org", False),
        ("robin@example..org", False),
        (".robin@example.org", False),
        ("ro..bin@example.org", False),
        ("robin@exam ple.org", False),
        ("robin@example.org\n", False),
        ("robin@example.org\r\nBcc: x@example.org", False),
        ("robin@example.org,x@example.org", False),
        ("Robin <robin@example.org>", False),
        ('"robin"@example.org', False),
        ("robin@[127.0.0.1]", False),
        ("röbin@example.org", False),
        ("robin@exämple.org", False),
    ],
)
def test_an_address_is_one_mailbox(email: str, is_taken: bool) -> None:
    assert _takes(Email, email) is is_taken


@pytest.mark.long
@given(st.emails())
def test_an_accepted_address_is_safe_in_a_header(email: str) -> None:
    if _takes(Email, email):
        assert email.isascii()
        assert email.isprintable()
        assert not set(email) & set(' ,;<>"()')


@pytest.mark.parametrize("shape", [Line, ShortLine, Prose])
@pytest.mark.parametrize("character", ["\0", "\x1b", "\x7f", "\u202e", "\u2066", "\u200f"])
def test_control_characters_are_refused(shape: object, character: str) -> None:
    """So are characters that change the direction of a text."""
    assert not _takes(shape, f"a{character}b")


@pytest.mark.parametrize(("shape", "longest"), [(Line, 200), (ShortLine, 60), (Prose, 4000)])
def test_texts_have_a_length(shape: object, longest: int) -> None:
    assert _takes(shape, "é" * longest)
    assert not _takes(shape, "é" * (longest + 1))
    assert not _takes(shape, "")


@pytest.mark.parametrize("character", ["\n", "\t", "\u2028"])
def test_only_prose_has_several_lines(character: str) -> None:
    assert _takes(Prose, f"a{character}b")
    assert not _takes(Line, f"a{character}b")
    assert not _takes(ShortLine, f"a{character}b")


@pytest.mark.parametrize(
    ("reference", "is_taken"),
    [("REG-2026.1:a_b", True), ("7", True), ("x" * 64, True), ("x" * 65, False), ("", False), ("-a", False),
     ("a b", False), ("a/b", False), ("é", False), ("a\n", False)],
)  # fmt: skip
def test_a_reference_has_only_simple_characters(reference: str, is_taken: bool) -> None:
    assert _takes(Reference, reference) is is_taken


@pytest.mark.parametrize(
    ("sealed", "is_taken"),
    [("k1." + "A" * 64, True), ("k-2." + "a_-9" * 16, True), ("K1." + "A" * 64, False), ("A" * 80, False),
     ("k1." + "A" * 10, False), ("k1." + "A" * 5000, False), ("k1." + "=" * 64, False), ("." + "A" * 64, False),
     ("Right-Horse", False)],
)  # fmt: skip
def test_rule_38_a_published_secret_must_be_sealed(sealed: str, is_taken: bool) -> None:
    with nullcontext() if is_taken else pytest.raises(ValidationError):
        AccountPasswordSet.model_validate({"account_id": "A1", "password": sealed}, context=RECEIVED)


def test_rule_38_an_error_does_not_show_the_input() -> None:
    with pytest.raises(ValidationError) as caught:
        AccountPasswordSet.model_validate({"account_id": "A1", "password": "Right-Horse"}, context=RECEIVED)
    assert "Right-Horse" not in str(caught.value)


def test_the_kind_comes_from_the_names_of_class_and_module() -> None:
    assert (RegistrationSubmitted.kind, RegistrationSubmitted.family) == ("registration.submitted", "registration")
    assert AccountPasswordSet.kind == "account.password_set"
    later = type("RegistrationSubmitted_v2", (Message,), {"__module__": "messages.registration"})
    assert later.kind == "registration.submitted.v2"  # type: ignore[attr-defined]


@pytest.mark.parametrize("name", ["Registration", "Applicant", "SubmittedRegistration"])
def test_a_base_class_has_no_kind(name: str) -> None:
    model = type(name, (Message,), {"__module__": "messages.registration"})
    assert model.kind == ""  # type: ignore[attr-defined]


def test_a_message_cannot_be_changed() -> None:
    message = RegistrationWithdrawn(registration_id="REG-1")
    with pytest.raises(ValidationError):
        message.registration_id = "REG-2"  # type: ignore[misc]
    consent = Consent(terms_version="1", agreed_at=datetime(2026, 1, 1, tzinfo=UTC))
    with pytest.raises(ValidationError):
        consent.terms_version = "2"  # type: ignore[misc]


def test_a_time_needs_a_time_zone() -> None:
    consent = Consent.model_validate_json('{"terms_version":"1","agreed_at":"2026-01-01T00:00:00+05:30"}')
    assert consent.agreed_at.utcoffset() == timedelta(hours=5, minutes=30)
    with pytest.raises(ValidationError):
        Consent.model_validate_json('{"terms_version":"1","agreed_at":"2026-01-01T00:00:00"}')


def test_messages_and_their_parts_have_the_same_settings() -> None:
    assert Message.model_config == Part.model_config


def test_rule_2_addresses_are_compared_without_case() -> None:
    assert normalize_address("Robin@Example.ORG") == normalize_address("robin@example.org")
    assert normalize_address("robin@example.org") != normalize_address("robin@example.com")


@pytest.mark.parametrize(
    ("phone", "is_taken"),
    [
        ("860-555-0123", True),
        ("+1 (860) 555.0123 ext. 12", True),
        ("https://evil.test/login", False),
        ("www.evil.test", False),
    ],
)
def test_a_phone_number_cannot_become_a_link(phone: str, is_taken: bool) -> None:
    assert _takes(Phone, phone) is is_taken
