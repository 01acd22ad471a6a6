"""Infer from a dosage form how a drug is taken, how it is released, and in which unit it is counted.

A dosage form is free text, such as ``ER tablet`` or ``oral solution``. The route is the way into the body.
"""

from typing import Final

from handlers.drugs.substances import split_words

_SOLID_WORDS: Final = frozenset(
    "cap caplet caplets caps capsule capsules film lozenge odt pill softgel suppository tab tablet tablets tabs troche".split()
)
_LIQUID_WORDS: Final = frozenset("concentrate drops elixir liquid soln solution susp suspension syrup tincture".split())
_WORDS_BY_ROUTE: Final = tuple(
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
"""The first route with a matching word applies."""
_EXTENDED_WORDS: Final = frozenset("cd contin cr er extended la oxycontin sr sustained xl xr".split())


def infer_route(form: str, routes: str = "") -> str:
    """Return the route of a product, or an empty string if it is unknown.

    ``routes`` is the text of the FDA's route column, if there is one. A tablet or liquid is oral unless a route is named.
    """
    words = set(split_words(f"{form} {routes}"))
    for route, route_words in _WORDS_BY_ROUTE:
        if words & route_words:
            return route
    if routes.strip():
        return "other"
    swallowed_forms = (_SOLID_WORDS - {"film"}) | _LIQUID_WORDS
    if words & swallowed_forms:
        return "oral"
    return "transmucosal" if "film" in words else ""


def indicates_extended_release(form: str, name: str) -> bool:
    """Return whether the form or the name of a product indicates extended release."""
    is_liquid = infer_quantity_unit(form) == "mL"
    # A liquid's name is ignored: in the name of a syrup, CD stands for codeine.
    words = set(split_words(form if is_liquid else f"{form} {name}"))
    return not _EXTENDED_WORDS.isdisjoint(words) or words.issuperset({"controlled", "release"})


def infer_quantity_unit(form: str) -> str:
    """Return the unit in which a form is counted: ``each``, ``mL``, or an empty string if the form does not determine it."""
    words = set(split_words(form))
    if words & _SOLID_WORDS or infer_route(form) == "transdermal":
        return "" if words & {"gel", "solution"} else "each"
    return "mL" if words & _LIQUID_WORDS else ""
