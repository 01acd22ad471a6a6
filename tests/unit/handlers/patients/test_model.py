"""The bits of each level, worked out from the weights (rules 29, 82, 85, 117). All people are made up."""

from itertools import product
from math import log2

import pytest

from handlers.patients.comparison_levels import compare_name, prepare_name
from handlers.patients.model import ValueFrequencies, compare, compare_patients, drop_clear_strangers, may_reach
from handlers.patients.name_variants import build_name_variant, normalize_phone, normalize_street
from handlers.patients.names import name_words

L, F = log2(20_000 / 4), log2(20_000 / 40)
S, R = -20 + L + F + 15, -2 + 7 + 6 + 1
"""Equal names, birth date and sex in an empty store, and nothing else."""
HOME = {"zip": "06103", "street": "12 ELM", "phone": "8605550101"}
AWAY = {"zip": "06902", "street": "7 OAK", "phone": "2035550102"}


def form(first="Robert", last="Example", born_on="1975-05-06", sex="M", key="", **facts):
    return build_name_variant(last, first, born_on, sex, "", key)._replace(**facts)


def number(text="555000114", issuer="CT", kind="06"):
    return {"numbers": ((kind, issuer, text),)}


def middle(text):
    return {"middle": tuple(text.split())}


@pytest.mark.parametrize(
    ("first", "second", "stranger", "relative"),
    [
        ({}, {}, S, R),
        ({}, {"last": "Example-Moore"}, S - 3, R),
        ({}, {"last": "Exmaple"}, S - 4, R),
        ({}, {"last": "Ezamqle"}, S - L + 3, R),
        ({}, {"last": "E"}, S - L, R - 1),
        ({}, {"last": "Woodruff"}, S - L - 5, R - 3),
        ({"last": "Kim"}, {"last": "Lim"}, S - L - 5, R - 3),
        ({}, {"first": "Robert James"}, S - 3, R - 7 + 3),
        ({}, {"first": "Bob"}, S - 3, R - 7 + 4),
        ({}, {"first": "Robret"}, S - 3, R - 7 + 3),
        ({"first": "Beth"}, {"first": "Liz"}, S - F + 2, R - 7 + 1),
        ({}, {"first": "R"}, S - F + 1, R - 7),
        (middle("james"), {"first": "James"}, S - F + 2, R - 7),
        ({}, {"first": "FNU"}, S - F, R - 7),
        ({}, {"first": "Kim"}, S - F - 6, R - 7 - 6),
        ({}, {"first": "Example", "last": "Robert"}, S - 2, R),
        ({}, {"first": "Xeample", "last": "Kim"}, S - 2 - 4 - F - 6, R - 7 - 6),
        ({}, {"first": "Exampel", "last": "Kim"}, S - 2 - 4 - F - 6, R - 7 - 6),
        ({}, {"first": "Moore Example Diaz", "last": "Kim"}, S - 2 - 3 - F - 6, R - 7 - 6),
        ({"last": "Abbott"}, {"first": "Woodruff", "last": "Bob"}, S - 2 - L - 5 - 3, R - 3 - 7 + 4),
        ({"last": "Woodruff"}, {"first": "Woodruff", "last": "Bob"}, S - 2 - 3, R - 7 + 4),
        ({"last": "Abbott"}, {"first": "Abbott", "last": "Bob"}, S - 2 - 3, R - 7 + 4),
        ({"last": "Иванова"}, {"last": "Ыванова"}, S - 4, R),
        ({}, {"born_on": "1995-05-06"}, S - 15 + 1, R - 6 - 1),
        ({}, {"born_on": "2001-11-23"}, S - 15 - 7, R - 6 - 7),
        ({}, {"born_on": "1975-05-07"}, S - 15 + 5, R - 6 + 3),
        ({}, {"born_on": "1975-06-05"}, S - 15 + 5, R - 6 + 3),
        ({"born_on": "1975-05-12"}, {"born_on": "1975-05-21"}, S - 15 + 5, R - 6 + 3),
        ({}, {"born_on": "1975-11-06"}, S - 15 + 1, R - 6),
        ({}, {"born_on": "1977-11-23"}, S - 15 - 6, R - 6 - 1),
        ({}, {"sex": "F"}, S - 5, R - 1 - 4),
        ({}, {"sex": "U"}, S, R - 1),
        (middle("james"), middle("james"), S + 5, R + 2),
        (middle("james"), middle("j"), S + 3, R + 2),
        (middle("james"), middle("jmaes"), S + 2, R),
        (middle("james"), middle("k"), S - 4, R - 3),
        (middle("j"), middle("k"), S - 4, R - 3),
        ({"generation": 1}, {"generation": 2}, S - 6, R - 8),
        ({"generation": 2}, {}, S, R),
        ({"generation": 2}, {"born_on": "1975-05-07"}, S - 15 + 5, R - 6 + 3 - 3),
        (number(), number(), S + 18, R + 7),
        (number(), number(issuer=""), S + 18, R + 7),
        (number(), number() | {"is_child": True}, S + 18, R + 3),
        (number(), number("555000141"), S + 10, R + 1),
        (number(), number("55500014"), S + 10, R + 1),
        (number(), number("655000114"), S + 10, R + 1),
        (number("12"), number("21"), S + 10, R + 1),
        (number(), number("555000999"), S - 5, R - 4),
        (number(), number("555000999", "NY"), S, R),
        (HOME, HOME | {"phone": ""}, S + 17, R),
        (HOME, AWAY | {"phone": HOME["phone"]}, S + 17, R),
        (HOME, AWAY | {"zip": "06103", "street": "40 ELM"}, S + 10, R),
        (HOME, AWAY | {"zip": "06103", "street": "12 ELK"}, S + 10, R),
        (HOME, {"zip": "06902", "street": "12 ELM"}, S + 8, R),
        (HOME, AWAY | {"zip": "06103"}, S + 5 - 1, R),
        (HOME, AWAY | {"phone": ""}, S - 2, R),
    ],
)
def test_each_level_has_its_bits_in_either_order(first, second, stranger, relative):
    for verdict in (
        compare(form(**first), form(**second), ValueFrequencies()),
        compare(form(**second), form(**first), ValueFrequencies()),
    ):
        assert (verdict.stranger, verdict.relative) == (pytest.approx(stranger), relative)


def test_a_common_name_and_a_large_home_count_less_in_a_large_state():
    counts = ValueFrequencies(2**21, {("last", "example"): 16_380, ("first", "bob"): 984, ("first", "robert"): 32_728})
    counts.keys_with |= {("street", "12 ELM 06103"): 128, ("phone", HOME["phone"]): 256}
    names = 2 * log2(2**21 + 20_000) - 14 - 15 - 3
    assert compare(form(**HOME), form("Bob", **HOME), counts).stranger == pytest.approx(-21 + names + 15 + 12)
    assert compare(form(), form(), ValueFrequencies(2**21)).stranger == -21 + 16 + 12 + 15


@pytest.mark.parametrize(
    ("first", "second", "likeness", "is_together"),
    [
        pytest.param(HOME, AWAY, "same", True, id="a move"),
        pytest.param(number(), number("555000141"), "same", True, id="a slip in the license"),
        pytest.param(number() | middle("ann"), number() | middle("brook"), "same", True, id="a maiden name in the middle"),
        pytest.param(HOME | middle("a"), HOME | middle("b"), "probable", True, id="two initials at one home"),
        pytest.param(HOME | middle("a"), AWAY | middle("b"), "probable", False, id="two initials in two towns"),
        pytest.param(HOME, HOME | {"first": "Bob"}, "probable", True, id="a nickname"),
        pytest.param(HOME, AWAY | {"first": "Bob"}, "probable", False, id="a nickname in another town"),
        pytest.param(HOME, HOME | {"last": "Exmaple"}, "same", True, id="a slip in the last name"),
        pytest.param(HOME, HOME | {"last": "Woodruff"}, "probable", True, id="a marriage"),
        pytest.param(HOME, HOME | {"first": "Kim"}, "weak", False, id="a twin brother"),
        pytest.param(HOME, HOME | {"first": "Kim", "sex": "F"}, "none", False, id="a twin sister"),
        pytest.param(HOME, HOME | {"born_on": "2001-11-23"}, "weak", False, id="a son of the same name"),
        pytest.param(HOME, HOME | {"first": "Kim", "last": "Nettle"}, "none", False, id="a nursing home"),
        pytest.param(HOME, AWAY | {"first": "Kim"}, "none", False, id="a stranger with one last name"),
    ],
)  # fmt: skip
def test_the_result_and_whether_alerts_count_both(first, second, likeness, is_together):
    verdict = compare(form(**first), form(**second), ValueFrequencies())
    assert (verdict.likeness, verdict.counts_together) == (likeness, is_together)


@pytest.mark.parametrize(
    ("key", "facts", "likeness", "is_together"),
    [("one", {}, "probable", True), ("one", middle("b"), "weak", False), ("other", {}, "weak", False)],
)
def test_one_key_is_a_floor_for_the_commonest_name(key, facts, likeness, is_together):
    counts = ValueFrequencies(2**21, {("last", "example"): 30_000, ("first", "robert"): 30_000})  # 6.1 bits each
    verdict = compare(form(key="one", **HOME, **middle("a")), form(key=key, **AWAY, **facts), counts)
    assert (verdict.likeness, verdict.counts_together) == (likeness, is_together)


def test_a_contradiction_under_one_key_outweighs_a_form_without_it():
    ann = [form(key="one", **HOME, **middle("ann")), form(key="one", **HOME)]
    verdict = compare_patients(ann, [form(key="one", **AWAY, **middle("rose"))], ValueFrequencies())
    assert (verdict.likeness, verdict.counts_together) == ("probable", False)


def test_a_verdict_names_what_agrees_and_what_differs():
    verdict = compare(
        form(**HOME, **number()), form("Bob", **HOME, **number("555000141"), **middle("j")), ValueFrequencies()
    )
    assert verdict.agrees == ("last name", "birth date", "sex", "street", "ZIP code", "phone")
    assert verdict.differs == ("first name", "identity number")


@pytest.mark.parametrize(
    ("address", "street"),
    [
        ("12 Elm Street, Apt 3", "12 ELM"), ("12 N. Elm St", "12 ELM"), ("12 North St", "12 N"), ("P.O. Box 44", "BOX 44"),
        ("PO BOX 44", "BOX 44"), ("Homeless", ""), ("", ""),
    ],
)  # fmt: skip
def test_a_street_is_the_number_and_one_word(address, street):
    assert normalize_street(address) == street


@pytest.mark.parametrize(
    ("alphabet", "lengths"), [("abc", (3, 4, 5)), ("ab\N{CYRILLIC SMALL LETTER DE}", (4,)), ("김강민수", (3,))]
)
def test_close_names_share_a_feature_wherever_their_typing_error_is(alphabet, lengths) -> None:
    texts = ["".join(letters) for length in lengths for letters in product(alphabet, repeat=length)]
    names = [prepare_name(name_words(text)) for text in texts]
    slips = [(name, other) for name, other in product(names, names) if compare_name(name, other) == "slip"]
    assert slips
    assert [(name.text, other.text) for name, other in slips if name.features.isdisjoint(other.features)] == []


def test_no_clear_stranger_could_reach_a_probable_match() -> None:
    names = ("Robert", "Bob", "Orbert", "Hoberd", "R", "FNU", "Beth", "Liz", "Moore", "Diaz Moore Kim")
    people = [form(first, last, zip=zip_code) for first, last, zip_code in product(names, names, ("06103", ""))]
    dropped = [(person, other) for person in people for other in {*people} - {*drop_clear_strangers(person, people)}]
    assert dropped
    assert [pair for pair in dropped if may_reach(compare(*pair, ValueFrequencies()), "probable")] == []


@pytest.mark.parametrize(
    "text",
    ["8605551234", "+1 860-555-1234", "860-555-1234 x12", "(860) 555-1234, Ext. 7", "8605551234#3", "fax 8605551234"],
)
def test_a_phone_number_is_compared_without_its_extension(text):
    assert normalize_phone(text) == "8605551234"
