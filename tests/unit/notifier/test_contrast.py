"""Every text of every email is easy to read, in light and in dark mode."""

import re
from collections.abc import Iterator
from html.parser import HTMLParser

import css_inline
import pytest

from notifier.catalog import load_catalog
from notifier.render import Renderer, build_preview

CONTRAST_MIN = 4.5
"""WCAG 2.2, 1.4.3: text of normal size."""
_DARK = re.compile(r"@media \(prefers-color-scheme: dark\) \{(.*?)\n\}", re.DOTALL)
_COLOUR = re.compile(r"#([0-9a-f]{2})([0-9a-f]{2})([0-9a-f]{2})")
_VOID = {"meta", "br", "img", "hr"}


class _Texts(HTMLParser):
    """Collects each text with its colour and the colour behind it."""

    def __init__(self) -> None:
        super().__init__()
        self.open = [("#000000", "#ffffff")]
        self.texts: list[tuple[str, str, str]] = []

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        if tag in _VOID:
            return
        style = dict(part.split(":", 1) for part in (dict(attrs).get("style") or "").split(";") if ":" in part)
        properties = {name.strip(): value.replace("!important", "").strip() for name, value in style.items()}
        colour, behind = self.open[-1]
        self.open.append((properties.get("color", colour), properties.get("background", behind)))

    def handle_endtag(self, tag: str) -> None:
        self.open.pop()

    def handle_data(self, data: str) -> None:
        if data.strip() and self.lasttag not in {"style", "title"}:
            self.texts.append((data.strip(), *self.open[-1]))


def _luminance(colour: str) -> float:
    found = _COLOUR.fullmatch(colour)
    assert found, f"{colour}: write colours as #rrggbb"
    parts = [int(part, 16) / 255 for part in found.groups()]
    red, green, blue = (part / 12.92 if part <= 0.04045 else ((part + 0.055) / 1.055) ** 2.4 for part in parts)
    return 0.2126 * red + 0.7152 * green + 0.0722 * blue


def _contrast(colour: str, behind: str) -> float:
    darker, lighter = sorted((_luminance(colour), _luminance(behind)))
    return (lighter + 0.05) / (darker + 0.05)


def _unreadable(html: str) -> Iterator[str]:
    """Yield each text with too little contrast. The inliner applies the styles as a browser does."""
    page = _Texts()
    page.feed(css_inline.inline(html, link_tags="remove"))
    assert page.texts
    for text, colour, behind in page.texts:
        if (contrast := _contrast(colour, behind)) < CONTRAST_MIN:
            yield f"{text!r}: {colour} on {behind} is {contrast:.1f}:1"


@pytest.mark.long
@pytest.mark.parametrize("scheme", ["light", "dark"])
def test_every_text_and_button_has_enough_contrast(renderer: Renderer, scheme: str) -> None:
    """For dark mode, the dark rules are moved out of their media query. So they compete with all others."""
    for template in load_catalog():
        html = build_preview(renderer.preview(template.name)).html
        assert _DARK.search(html)
        html = _DARK.sub(lambda found: found[1] if scheme == "dark" else "", html)
        assert list(_unreadable(html)) == [], template.name
