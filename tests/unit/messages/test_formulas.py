"""A cell is never a formula, and gives its text back."""

import pytest
from hypothesis import given, seed
from hypothesis import strategies as st

from messages.files.formulas import escaped, unescaped


@pytest.mark.parametrize("text", ["=1+1", "+1", "-1", "@SUM(A1)", "\tx", "\rx", " =1", "＝1", "'=1"])
def test_what_could_begin_a_formula_gets_an_apostrophe(text):
    assert escaped(text) == f"'{text}"


@pytest.mark.parametrize("text", ["", "'t Hart", "O'Neil", "Smith-Jones", "a@example.org"])
def test_other_text_stays(text):
    assert escaped(text) == unescaped(text) == text


@seed(1)
@given(st.text("'=-+@ \ta", max_size=5))
def test_the_text_comes_back(text):
    assert unescaped(escaped(text)) == text
