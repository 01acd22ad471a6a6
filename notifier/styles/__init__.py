"""The theme that pages and emails share. It is here because ``notifier`` is the lowest package that shows anything."""

import re
from functools import cache
from importlib.resources import files
from typing import Final

PROGRAMME_NAME: Final = "Prescription Monitoring Program"
"""The name in the header if a site has not set its own."""
_COMMENT: Final = re.compile(r"/\*.*?\*/\s*", re.DOTALL)
_RULE: Final = re.compile(r"([^{}]+)\{([^{}]*)\}")
_VARIABLE_DEFINITION: Final = re.compile(r"(--[\w-]+): (#\w+)")
_VARIABLE_USE: Final = re.compile(r"var\((--[\w-]+)\)")
_COLOR_DECLARATION: Final = re.compile(r"(color|background|border)[\w-]*:[^;]*(var\([^)]+\))")
_REM: Final = re.compile(r"([\d.]+)rem")
_REM_PIXELS: Final = 16


@cache
def theme() -> str:
    """Return the CSS with which every style sheet begins."""
    return _COMMENT.sub("", _read("theme.css"))


@cache
def mail_styles() -> str:
    """Return the CSS of emails. Mail clients support neither CSS variables nor ``rem``, so both are replaced by values."""
    source = _REM.sub(lambda size: f"{float(size[1]) * _REM_PIXELS:g}px", theme() + _read("mail.css"))
    rules = [(selector.strip(), body) for selector, body in _RULE.findall(source)]
    # The theme has two ``:root`` rules, which define the color variables of the light mode and of the dark mode.
    light, dark = (dict(_VARIABLE_DEFINITION.findall(body)) for selector, body in rules if selector == ":root")
    rules = [(selector, body) for selector, body in rules if selector != ":root"]
    light_rules = "".join(f"{selector} {{{body}}}\n" for selector, body in rules)
    dark_rules = "".join(
        f"{selector} {{ {colors} }}\n" for selector, body in rules if (colors := _extract_colors(body))
    )
    light_css = _resolve_variables(light_rules, light)
    dark_css = _resolve_variables(dark_rules, light | dark)
    return f"{light_css}@media (prefers-color-scheme: dark) {{\n{dark_css}}}"


def _extract_colors(declarations: str) -> str:
    """Return only the colors of a rule, as ``!important``. They must override the light colors, which are inlined.

    The rule must have no ``outline-color``, which would become the text's color. A border's color applies to all its sides.
    """
    return " ".join(
        f"{'border-color' if name == 'border' else name}: {color} !important;"
        for name, color in _COLOR_DECLARATION.findall(declarations)
    )


def _resolve_variables(rules: str, colors: dict[str, str]) -> str:
    return _VARIABLE_USE.sub(lambda use: colors[use[1]], rules)


def _read(name: str) -> str:
    return files(__name__).joinpath(name).read_text(encoding="utf-8")
