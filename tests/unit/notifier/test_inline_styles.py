"""Styles are put into the elements once for each structure. Each email still has its own texts and links."""

import html

import css_inline
from hypothesis import given, strategies

from notifier.compose import with_inline_styles

_STYLE = '<style>p > a { font-family: "Segoe UI" } @media (max-width: 9px) { a { color: red } }</style>'


@given(strategies.text("a1 <>&\"'=é\ue000\n"))
def test_the_result_is_that_of_the_library(text: str) -> None:
    text = html.escape(text)
    page = f'<title>{text}</title>{_STYLE}<p>{text}<a href="https://example.org/{text}">"{text}"</a></p>'
    assert html.unescape(with_inline_styles(page)) == html.unescape(
        css_inline.inline(page, keep_uninlined_css="at_rules")
    )
