"""Requirements of passwords, and their hashes (rules 30, 38)."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from handlers.accounts.passwords import (
    hash_first_password,
    hash_new_password,
    is_common_password,
    list_unmet_requirements,
)
from handlers.context import PrepareContext
from handlers.outcomes import Refuse
from handlers.program.policy import Policy
from messages.envelope import Envelope
from tests.unit.handlers.bench import NOW, example_programme

POLICY = Policy()
ENVELOPE = Envelope("m1", "account.password_set", "portal", b"")
PROGRAMME = example_programme()
CONTEXT = PrepareContext(ENVELOPE, PROGRAMME, NOW, NOW, None)


def _sealed(password: str, message_id: str = "m1") -> str:
    return PROGRAMME.vault.sealing_key.seal(
        password, sender="portal", kind=ENVELOPE.kind, message_id=message_id, sealed_at=NOW
    )


LACKS = {
    "length": "at least 8 characters",
    "upper": "an uppercase letter",
    "lower": "a lowercase letter",
    "symbol": "a symbol",
}


@pytest.mark.parametrize(
    ("password", "lacks"),
    [
        ("Abcdef1!", []),
        ("Abcdefg!", []),
        ("Abcde1!", ["length"]),
        ("abcdef1!", ["upper"]),
        ("ABCDEF1!", ["lower"]),
        ("Abcdefg1", ["symbol"]),
        ("Abc def 1", ["symbol"]),
        ("Ünïcödé?", []),
        ("Пароль-да", []),
        ("Abcdef1_", []),
        ("", ["length", "upper", "lower", "symbol"]),
        ("12345678", ["upper", "lower", "symbol"]),
        ("密码密码密码密码", ["upper", "lower", "symbol"]),
    ],
)
def test_rule_30_the_refusal_names_what_a_password_lacks(password: str, lacks: list[str]) -> None:
    """Letters of all scripts count. A space is no symbol."""
    assert list(list_unmet_requirements(password, POLICY)) == [LACKS[one] for one in lacks]


def test_rule_30_the_programme_can_ask_for_a_longer_password() -> None:
    assert list_unmet_requirements("Abcdef1!", Policy(password_length_min=12)) == ("at least 12 characters",)


@pytest.mark.long
@given(st.text(max_size=40))
def test_rule_30_a_password_with_all_requirements_is_accepted(password: str) -> None:
    assert list_unmet_requirements(password + "Aa-" + "x" * 8, POLICY) == ()


def test_rule_38_a_good_password_becomes_a_hash() -> None:
    sealed = _sealed("Right-Horse")
    result = hash_first_password(sealed, CONTEXT)
    assert isinstance(result, str)
    assert "Right-Horse" not in result
    assert PROGRAMME.vault.is_hash_of(result, "Right-Horse")


@pytest.mark.parametrize(
    ("sealed", "code"),
    [
        ("other." + "A" * 80, "password_not_readable"),
        ("k1." + "A" * 80, "password_not_readable"),
        (_sealed("Right-Horse", "m2"), "password_not_readable"),
        (_sealed("Right"), "password_too_weak"),
        (_sealed("Summer-2026!"), "password_too_common"),
    ],
    ids=["unknown key", "damaged", "another message", "too weak", "too common"],
)
def test_rule_38_a_refusal_does_not_contain_the_password(sealed: str, code: str) -> None:
    for function in (hash_first_password, lambda sealed, context: hash_new_password(sealed, None, context)):
        with pytest.raises(Refuse) as caught:
            function(sealed, CONTEXT)
        assert (caught.value.code, caught.value.field) == (code, "password")
        assert "Right" not in caught.value.text
        assert "Summer" not in caught.value.text


@pytest.mark.parametrize(
    ("password", "is_one"),
    [
        ("Password!", True),
        ("P@ssw0rd1!", True),
        ("@dmin123!", True),
        ("1qaz@WSX", True),
        ("Aa123456!", True),
        ("Connecticut-2026", True),
        ("We1come!", True),
        ("Footba11!", True),
        ("!P@ssw0rd", True),
        ("P@ssw0rd(1)", True),
        ("Adm1n#2026", True),
        ("P@ss-w0rd1", True),
        ("Right-Horse", False),
        ("Another-Summer-2026!", False),
        ("T7#kw-Vq", False),
    ],
)
def test_rule_30_common_words_are_found_behind_digits_and_symbols(password: str, is_one: bool) -> None:
    assert is_common_password(password) is is_one
