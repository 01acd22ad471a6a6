"""No guess takes a fill out of a person's history. All names are made up."""

import pytest

from messages.asap.fields import PLACEHOLDERS, resolve_species

OWN = ("Peña-Umber", "Pat", "Quinn", "", "Jr")
FILLERS = (
    "Unspecified", "UNSPECIFIED ", "~", "\\N", "#N/A", "#VALUE!", "NULL", "(null)", "<NA>", "NaN", "none", "-", "--", "0", "999",
    ".", "?", "X", "xx", "ZZZZ", "N.A.", "n/a", "unknown", "Unkown", "not applicable", "NotApplicable", "Not Provided",
    "NOTGIVEN", "undefined", "Unavailable", "Unreported", "No Name", "NOPET", "no animal", "not an animal",
    "Non-Veterinary", "human",
    "Human Patient", "self", "same as patient", "[blank]", "empty", "missing", "default", "TBD", "nil", "Animal Name", "false",
    "Pat", "PENA UMBER", "Umber, Pat Q", "Pat Umber Jr.", "P.U.", *sorted(PLACEHOLDERS),
)  # fmt: skip
NAMES = (
    "Rex", "LUNA", "Bo", "Mr. Whiskers", "Nala", "Nova", "Noodle", "Nana", "Uno", "Una", "Nutmeg", "Zoé", "T.J.", "JJ", "K9",
    "R2D2", "Cow #12", "Rex Umber", "Patch", "Nottingham", "Lynx", "Dog", '"Buddy"', "Winnie the Pooh", "小白",
)  # fmt: skip


@pytest.mark.parametrize("filler", FILLERS)
def test_a_filler_is_no_name(filler):
    assert [resolve_species(code, filler, OWN) for code in ("", "01", "02")] == ["", "01", "02"]


@pytest.mark.parametrize("name", NAMES)
def test_a_name_means_an_animal_only_without_a_species(name):
    assert [resolve_species(code, name, OWN) for code in ("", "Unknown", "~", "01", "03")] == [
        "02",
        "02",
        "02",
        "01",
        "03",
    ]


@pytest.mark.parametrize(
    ("words", "code"),
    [
        (("1", "Human", "HUMAN PATIENT", "01 - Human", "Homo sapiens"), "01"),
        (("2", "Veterinary Patient", "Canine", "Cat/Feline", "Livestock, Large Animal", "Non-human", "K9"), "02"),
    ],
)
def test_the_usual_words_for_a_species_decide(words, code):
    assert {resolve_species(word, name) for word in words for name in ("", "Rex", "Unspecified")} == {code}


@pytest.mark.parametrize("word", ["99", "-2", "Other", "Patient", "Non-Veterinary", "not an animal", "02 Human"])
def test_a_species_that_is_not_understood_is_no_animal(word):
    assert resolve_species(word, "Rex") == word
