"""One person has one key, however a name is written; two persons have two."""

from collections.abc import Callable

import pytest
from hypothesis import given
from hypothesis import strategies as st

from handlers.patients import keys as patient_keys
from handlers.patients.keys import Person, hash_id_suffix, patient_key, split_patient_id, use_secret
from messages.errors import Misconfigured

ROBIN = Person("O'Brien-Sånchez", "Robin", "1980-01-31", "F", "06103")


def _named(last_name: str, first_name: str) -> str:
    return patient_key(ROBIN._replace(last_name=last_name, first_name=first_name))


@pytest.mark.parametrize(
    ("last_name", "first_name"),
    [
        pytest.param("O'BRIEN-SÅNCHEZ", "ROBIN", id="capitals"),
        pytest.param("o'brien-sånchez", "robin", id="small letters"),
        pytest.param("O’Brien-Sånchez", "Robin", id="typographic apostrophe"),
        pytest.param("OBrien Sanchez", "Robin", id="without apostrophe, hyphen, accent"),
        pytest.param("O Brien Sanchez", "Robin", id="apostrophe as a space"),
        pytest.param("O'Brien  -  Sanchez", " Robin ", id="double spaces"),
        pytest.param("OBRIENSANCHEZ", "ROBIN", id="all in one"),
        pytest.param("O'Brien-Sa\u030anchez", "Robin", id="a combining accent"),
        pytest.param("O'Brien-Sanchez Jr.", "Robin", id="suffix with a point"),
        pytest.param("O'Brien-Sanchez, III", "Robin", id="suffix behind a comma"),
        pytest.param("O'Brien-Sanchez SR", "Robin", id="suffix"),
        pytest.param("O'Brien-Sanchez", "Robin J.", id="middle initial"),
        pytest.param("O'Brien-Sanchez", "J Robin", id="leading initial"),
        pytest.param("Robin", "O'Brien-Sanchez", id="names in each other's place"),
        pytest.param("Robin J", "O'Brien-Sanchez Jr", id="in each other's place with initial and suffix"),
    ],
)
def test_one_person_has_one_key(last_name: str, first_name: str) -> None:
    """What people and programs do to a name on its way does not make another patient."""
    assert _named(last_name, first_name) == patient_key(ROBIN)


@pytest.mark.parametrize(
    "other",
    [
        pytest.param(ROBIN._replace(last_name="O'Brien"), id="half of the name"),
        pytest.param(ROBIN._replace(first_name="Robyn"), id="another spelling"),
        pytest.param(ROBIN._replace(first_name="Robin James"), id="a middle name written out"),
        pytest.param(ROBIN._replace(first_name=""), id="no first name"),
        pytest.param(ROBIN._replace(last_name=""), id="no last name"),
        pytest.param(ROBIN._replace(born_on="1980-01-30"), id="another birth date"),
        pytest.param(ROBIN._replace(gender="M"), id="another sex"),
        pytest.param(ROBIN._replace(gender="U"), id="sex not known"),
        pytest.param(ROBIN._replace(species="02"), id="an animal under its owner's name"),
    ],
)
def test_another_person_has_another_key(other: Person) -> None:
    """Nothing is guessed: what differs stays apart until somebody merges it."""
    assert patient_key(other) != patient_key(ROBIN)


def test_the_zip_code_counts_where_the_sex_is_not_known() -> None:
    """A move makes no other patient of one whose sex is known; the ZIP code's extension never counts."""
    assert patient_key(ROBIN._replace(zip="06511")) == patient_key(ROBIN)
    unknown = ROBIN._replace(gender="U")
    assert patient_key(unknown._replace(zip="06103-1234")) == patient_key(unknown)
    assert patient_key(unknown._replace(zip="06511")) != patient_key(unknown)
    assert patient_key(unknown._replace(zip="")) != patient_key(unknown)


@pytest.mark.parametrize(
    ("one", "other"), [("Søren", "Soren"), ("Łukasz", "LUKASZ"), ("Weiß", "WEISS"), ("Æsa", "Aesa")]
)
def test_letters_that_have_no_accent_to_take_off(one: str, other: str) -> None:
    """Letters of other alphabets of Europe are written as a keyboard without them writes them."""
    assert _named(one, "Kim") == _named(other, "Kim")


def test_names_without_letters_or_of_suffixes_alone_stay_apart() -> None:
    """A placeholder is not nothing, and what is only a suffix is a name."""
    assert len({_named(name, "Kim") for name in ("", "-", "?", "Jr", "Sr", "O", "X", "李", "Иванов")}) == 9


def test_the_key_says_nothing_by_itself() -> None:
    """No part of a name or a date can be read in it."""
    key = patient_key(ROBIN)
    assert len(key) == 32
    assert set(key) <= set("0123456789abcdef")


def test_persons_of_one_key_are_told_apart_by_the_zip_code() -> None:
    """However it is written, its extension left out; a missing one is another's, and nothing of it can be read."""
    key = patient_key(ROBIN)
    assert {hash_id_suffix(key, zip_code) for zip_code in ("06103", "06103-1234", " 061031234 ")} == {
        hash_id_suffix(key, "06103")
    }
    assert hash_id_suffix(key, "K1A 0B1") == hash_id_suffix(key, "k1a0b1")
    parts = {hash_id_suffix(key, zip_code) for zip_code in ("06103", "06511", "")}
    assert len(parts) == 3
    assert all(split_patient_id(key + part) == (key, part) and len(part) == 8 for part in parts)
    assert split_patient_id(key) == (key, "")


def test_where_one_name_ends_and_another_begins_matters() -> None:
    """Ann Marsh is not Annm Arsh."""
    assert _named("Marsh", "Ann") != _named("Arsh", "Annm")


_NOT_A_NAME = frozenset("jr sr ii iii iv esq md phd junior senior".split())
_WORD = st.text("abcdefghijklmnopqrstuvwxyzåéîõüñç", min_size=2, max_size=12).filter(
    lambda word: word not in _NOT_A_NAME
)
_WRITTEN = st.sampled_from([str.upper, str.lower, str.title, lambda name: f" {name.replace('-', '  ')}. "])


@given(st.lists(_WORD, min_size=1, max_size=3), st.lists(_WORD, min_size=1, max_size=2), _WRITTEN, st.booleans())
def test_any_name_keeps_its_key(last: list[str], first: list[str], write: Callable[[str], str], swaps: bool) -> None:
    """However it is written, joined and put in place of the other: one key, and it is no other first name's."""
    names = write("-".join(last)), write(" ".join(first))
    key = _named("-".join(last), " ".join(first))
    assert _named(*(reversed(names) if swaps else names)) == key
    assert _named("-".join(last), " ".join([*first, "xy"])) != key


def test_a_key_needs_the_secret_of_its_store() -> None:
    """Somebody who knows a name cannot find the birth date by trying (rule 113)."""
    without = patient_key(ROBIN), hash_id_suffix("k", "06103")
    use_secret("ab" * 32)
    with_secret = patient_key(ROBIN), hash_id_suffix("k", "06103")
    use_secret("cd" * 32)
    assert len({without, with_secret, (patient_key(ROBIN), hash_id_suffix("k", "06103"))}) == 3


def test_no_key_is_made_before_the_secret_is_set(monkeypatch) -> None:
    monkeypatch.setattr(patient_keys._Site, "hasher", None)
    patient_key.cache_clear()
    with pytest.raises(Misconfigured, match="secret"):
        patient_key(ROBIN)


@pytest.mark.parametrize(
    ("one", "other"),
    [
        ("L'Heureux", "L HEUREUX"), ("N’Diaye", "N DIAYE"), ("M'Baye", "m baye"), ("L'Écuyer", "L ÉCUYER"),
        ("De L'Isle", "DE L ISLE"), ("Ruiz-O'Neill", "RUIZ O NEILL"), ("L'Heureux", "L' Heureux"),
        ("Smith", "L SMITH"), ("Adams", "L. Adams"), ("Adams", "J ADAMS"), ("Adams", "ADAMS O JR"),
    ],
)  # fmt: skip
def test_a_blank_for_an_apostrophe_is_no_initial(one: str, other: str) -> None:
    assert _named(one, "Kim") == _named(other, "Kim")
    assert _named(one, "Anne") == _named(one, "L Anne")


@pytest.mark.parametrize("name", ["Peña", "Šimić", "L’Heureux", "Cœur", "Muñoz–Žagar", "Nguyễn", "JOSÉ"])
@pytest.mark.parametrize("encoding", ["utf-8", "cp1252"])
def test_a_name_that_was_read_as_latin_1_keeps_its_key(name: str, encoding: str) -> None:
    written = name.encode(encoding, "ignore")
    assert _named(written.decode("latin-1"), "Kim") == _named(written.decode(encoding), "Kim")


def test_keys_never_change() -> None:
    """Stores contain these keys. Another result would split every patient in two."""
    person = Person("O'Brien Jr.", "ROBIN", "1980-01-01", "F", "06103")
    assert patient_key(person) == "0f01f692626afbb1c7cfea08716fdcf6"
    use_secret("ab" * 32)
    assert patient_key(person) == "63bd38436adf81ddc564a6bf78346de7"
