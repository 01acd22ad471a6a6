"""The check of facts."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from messages.errors import Invalid
from notifier.template_variables import SHAPES, Fact, one_line, prose, validate_variables

PORTAL = "https://portal.example.org"

WRONG: list[tuple[str, object]] = [
    ("text", ["a"]),
    ("text", True),
    ("text", 1.5),
    ("prose", {"a": 1}),
    ("number", "7"),
    ("number", True),
    ("date", 1.5),
    ("texts", "abc"),
    ("texts", [["a"]]),
    ("pairs", [["only one"]]),
    ("pairs", ["ab"]),
    ("link", 1.5),
    ("text", "x" * 10_001),
    ("texts", ["x"] * 5_001),
    ("rows", [1]),
    ("rows", {"a": "b"}),
]


@pytest.mark.parametrize(("shape", "value"), WRONG)
def test_a_wrong_shape_is_named_without_its_value(shape: str, value: object) -> None:
    """The error has the path and a code."""
    with pytest.raises(Invalid) as caught:
        validate_variables((Fact("it", shape),), {"it": value}, portal_url=PORTAL)
    assert caught.value.field == "facts.it"
    assert caught.value.faults[0].code in ("wrong_shape", "too_long")


def test_a_row_is_checked_field_by_field() -> None:
    rows = (Fact("rows", "rows", fields=(Fact("label", "text"), Fact("day", "date", optional=True))),)
    filled = validate_variables(rows, {"rows": [{"label": "A\nB"}]}, portal_url=PORTAL)
    assert filled == {"rows": [{"label": "A B", "day": None}]}
    with pytest.raises(Invalid) as caught:
        validate_variables(rows, {"rows": [{"label": "A", "patient": "x"}]}, portal_url=PORTAL)
    assert caught.value.field == "facts.rows.patient"


@pytest.mark.parametrize(
    ("given_text", "shown"),
    [("2026-12-01", "Tuesday, December 1, 2026"), ("tomorrow", "tomorrow"), ("2026-02-30", "2026-02-30")],
)
def test_a_date_reads_as_people_write_it(given_text: str, shown: str) -> None:
    """The locale of the machine does not matter. Other text stays as it is."""
    assert validate_variables((Fact("it", "date"),), {"it": given_text}, portal_url=PORTAL) == {"it": shown}


def test_a_number_can_be_given_as_text() -> None:
    assert validate_variables((Fact("it", "text"),), {"it": 42}, portal_url=PORTAL) == {"it": "42"}


@given(st.text())
def test_clean_text_has_no_line_breaks_and_stays_clean(text: str) -> None:
    """Cleaning it again changes nothing. The result can be written as UTF-8."""
    assert one_line(one_line(text)) == one_line(text)
    assert prose(prose(text)) == prose(text)
    assert len(one_line(text).splitlines()) <= 1
    assert prose(text).encode().decode() == prose(text)


def test_the_joiners_of_persian_and_indic_names_stay() -> None:
    assert one_line("\u0646\u200c\u06cc") == "\u0646\u200c\u06cc"


@pytest.mark.long
@given(
    st.sampled_from(sorted(SHAPES)),
    st.recursive(st.none() | st.booleans() | st.integers() | st.text(), st.lists),
)
def test_any_value_is_accepted_or_refused(shape: str, value: object) -> None:
    """No value causes another error."""
    try:
        validate_variables((Fact("it", shape, optional=True),), {"it": value}, portal_url=PORTAL)
    except Invalid as error:
        assert error.field == "facts.it"
