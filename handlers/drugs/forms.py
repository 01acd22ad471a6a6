"""Tell from a dosage form how a drug is taken, how it is released, and in which unit it is counted."""

from __future__ import annotations

from typing import Final

from handlers.drugs.substances import words_of

_SOLID: Final = frozenset(
    "cap caplet caplets caps capsule capsules film lozenge odt pill softgel suppository tab tablet tablets tabs troche".split()
)
_LIQUID: Final = frozenset("concentrate drops elixir liquid soln solution susp suspension syrup tincture".split())
_ROUTES: Final = tuple(
    (route, frozenset(words.split()))
    for route, words in (
        (
            "injection",
            "ampule epidural im implant infusion inj injectable injection intramuscular intrathecal intravenous iv "
            "parenteral pen subcutaneous vial",
        ),
        ("transdermal", "patch patches transdermal"),
        ("rectal", "rectal suppository"),
        ("nasal", "intranasal nasal"),
        ("transmucosal", "buccal lozenge sl sublingual transmucosal troche"),
        ("other", "cream inhalation ointment ophthalmic topical"),
        ("oral", "oral"),
    )
)
_EXTENDED: Final = frozenset("cd contin cr er extended la oxycontin sr sustained xl xr".split())


def route_of(form: str, routes: str = "") -> str:
    """Return the route that a form and the FDA's routes name, or an empty text. A tablet or liquid is oral unless they differ."""
    words = set(words_of(f"{form} {routes}"))
    if route := next((route for route, names in _ROUTES if words & names), ""):
        return route
    if routes.strip():
        return "other"
    if words & (_SOLID - {"film"} | _LIQUID):
        return "oral"
    return "transmucosal" if "film" in words else ""


def says_extended(form: str, name: str) -> bool:
    """Tell whether the form or the name of a product says that its release is extended. In a syrup's name, CD is codeine."""
    words = words_of(form if counted_in(form) == "mL" else f"{form} {name}")
    return not _EXTENDED.isdisjoint(words) or {"controlled", "release"} <= set(words)


def counted_in(form: str) -> str:
    """Return ``each`` or ``mL``, or an empty text if the form does not tell."""
    words = set(words_of(form))
    if words & _SOLID or route_of(form) == "transdermal":
        return "" if words & {"gel", "solution"} else "each"
    return "mL" if words & _LIQUID else ""
