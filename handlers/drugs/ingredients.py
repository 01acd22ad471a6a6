"""Parse and normalize a drug's ingredients, and look up its morphine milligram equivalents (MME) per unit (rule 29).

A composition is a drug's ingredients, strength and dosage form as text: ``hydrocodone/acetaminophen``, ``10/325 mg``,
``tablet``. Ingredients are named without their salt, so hydrocodone bitartrate is hydrocodone.
"""

import re
import tomllib
from collections.abc import Mapping, Sequence
from decimal import Decimal
from functools import cache
from importlib import resources
from types import MappingProxyType
from typing import Any, Final

from handlers.drugs.amounts import LabelStrength, format_strength, read_strength
from handlers.drugs.substances import find_substances
from store.dispensing.drugs import Composition

_SALTS: Final = frozenset(
    "anhydrous aspartate bitartrate citrate dihydrate dimesylate dipotassium hemihydrate hemipentahydrate hydrobromide "
    "hydrochloride maleate mesylate monohydrate napsylate phosphate potassium saccharate sodium succinate sulfate "
    "tartrate hcl hbr sulphate".split()
)
_SECONDARY_INGREDIENTS: Final = ("acetaminophen", "aspirin", "caffeine", "ibuprofen", "naloxone")
"""These come after the monitored drug, as on the label: hydrocodone/acetaminophen."""
_ABBREVIATIONS: Final = MappingProxyType({"apap": "acetaminophen", "asa": "aspirin"})
_UNNAMED_MIN_MG: Final = Decimal(200)
_UNNAMED_MIN_RATIO: Final = 5
"""In ``oxycodone``, ``5-325 mg``, a second amount that reaches both minimums is a pain reliever whose name was left out."""
_STRICT_SEPARATORS: Final = r"[/;]"
_LOOSE_SEPARATORS: Final = r"[,+&]|\b(?:and|with)\b|(?<=[a-z]{3})-(?!like)(?=[a-z]{3})"
"""Punctuation, "and", "with", or a hyphen between two words (but not that of "insulin-like")."""
_MG_PER_G: Final = 1000
_MCG_PER_MG: Final = 1000


@cache
def load_mme_tables() -> Mapping[str, Any]:
    """Return all of ``mme.toml``: the factors of the CDC's guideline, and tables of additional factors by route."""
    text = resources.files("handlers.drugs").joinpath("mme.toml").read_text("utf-8")
    return MappingProxyType(tomllib.loads(text))


@cache
def load_mme_factors() -> Mapping[str, Decimal]:
    """Return the MME of one milligram of each ingredient in the CDC's guideline: the top-level values of ``mme.toml``."""
    top_level = {name: Decimal(value) for name, value in load_mme_tables().items() if isinstance(value, str)}
    return MappingProxyType(top_level)


def read_composition(substances: str, amounts: str, units: str, dosage_form: str) -> Composition:
    """Return the composition for four cells of the FDA's ``product.txt``.

    The first three are parallel lists: ``ACETAMINOPHEN; HYDROCODONE BITARTRATE``, ``325; 10`` and ``mg/1; mg/1``. If they do
    not line up, the strength is left empty.
    """
    names = [_strip_salt(name) for name in substances.lower().split(";") if name.strip()]
    values = [value.strip() for value in amounts.split(";")]
    unit_names = [unit.strip() for unit in units.split(";")]
    form = _normalize_form(dosage_form)
    is_aligned = len(names) == len(values) == len(unit_names)
    if not is_aligned or not all(map(_is_number, values)):
        ordered_names = sorted(set(names), key=_rank_for_label)
        return Composition("/".join(ordered_names), "", form)
    strengths = [(Decimal(value), _normalize_unit(unit)) for value, unit in zip(values, unit_names, strict=True)]
    totals = _sum_salts(names, strengths)
    ordered_names = sorted(totals, key=_rank_for_label)
    strength_text = format_strength([totals[name] for name in ordered_names])
    return Composition("/".join(ordered_names), strength_text, form)


def _sum_salts(names: Sequence[str], strengths: Sequence[tuple[Decimal, str]]) -> dict[str, tuple[Decimal, str]]:
    """Return the total value and the unit of each ingredient, adding up its salts."""
    totals: dict[str, tuple[Decimal, str]] = {}
    for name, (value, unit) in zip(_merge_amphetamines(names), strengths, strict=True):
        previous_value, previous_unit = totals.get(name, (Decimal(0), unit))
        total_unit = unit if unit == previous_unit else f"{previous_unit} and {unit}"
        totals[name] = (previous_value + value, total_unit)
    return totals


def _merge_amphetamines(names: Sequence[str]) -> list[str]:
    """Rename dextroamphetamine to amphetamine if both are present, because the label gives the sum of the four salts."""
    return ["amphetamine" if name == "dextroamphetamine" and "amphetamine" in names else name for name in names]


def parse_ingredient_names(ingredient: str) -> list[str]:
    """Return the ingredients in a text such as ``Hydrocodone Bitartrate and APAP``, in their order and without salts."""
    text = ingredient.lower()
    separators = _STRICT_SEPARATORS if "/" in text or ";" in text else _LOOSE_SEPARATORS
    names = [_strip_salt(name) for name in re.split(separators, text) if name.strip()]
    return [_ABBREVIATIONS.get(name, name) for name in names]


def parse_ingredient_strengths(ingredient: str, strength: str) -> dict[str, LabelStrength]:
    """Pair each ingredient with its strength, the monitored ones first. Return nothing unless all of it is understood.

    For example, ``APAP/codeine`` and ``300/30 mg`` give 30 mg for codeine and 300 mg for acetaminophen.
    """
    names = parse_ingredient_names(ingredient)
    strengths = read_strength(strength)
    if not names or not strengths:
        return {}
    if any(len(find_substances(name)) > 1 for name in names):
        return {}  # two substances were not separated
    if len(strengths) == 1:
        return _pair_single_strength(names, strengths[0])
    if len(names) == 1 and len(strengths) == 2:
        own_strength, second_strength = strengths
        return {names[0]: own_strength} if _is_unnamed_pain_reliever(own_strength, second_strength) else {}
    if len(names) != len(strengths):
        return {}
    return _pair_in_order(names, strengths)


def _pair_single_strength(names: Sequence[str], strength: LabelStrength) -> dict[str, LabelStrength]:
    """Give the only strength to the first ingredient, unless another ingredient is scheduled (controlled by the DEA)."""
    first_name, *other_names = dict.fromkeys(_merge_amphetamines(names))
    for name in other_names:
        if any(substance.schedule for substance in find_substances(name)):
            return {}
    return {first_name: strength}


def _is_unnamed_pain_reliever(own_strength: LabelStrength, second_strength: LabelStrength) -> bool:
    """Return whether the second of two strengths is so large that it must be that of a pain reliever."""
    own_value = own_strength.value
    if own_strength.unit == "g":
        own_value *= _MG_PER_G
    minimum_mg = max(_UNNAMED_MIN_MG, _UNNAMED_MIN_RATIO * own_value)
    return second_strength.unit == "mg" and second_strength.value >= minimum_mg


def _pair_in_order(names: Sequence[str], strengths: Sequence[LabelStrength]) -> dict[str, LabelStrength]:
    """Pair names and strengths by position, adding up the salts of one ingredient. Return nothing if their units differ."""
    totals: dict[str, LabelStrength] = {}
    for name, strength in zip(_merge_amphetamines(names), strengths, strict=True):
        previous = totals.get(name, strength._replace(value=Decimal(0)))
        if previous.measure != strength.measure:  # the whole unit, such as "mg/5 mL"
            return {}
        totals[name] = strength._replace(value=previous.value + strength.value)
    return {name: totals[name] for name in sorted(totals, key=_rank_by_control)}


def _strip_salt(name: str) -> str:
    first_word, *other_words = name.split()
    if first_word not in _SALTS:  # in "sodium citrate", the salt is the ingredient itself
        other_words = [word for word in other_words if word.strip(",.") not in _SALTS]
    return " ".join([first_word, *other_words])


def _rank_by_control(ingredient: str) -> tuple[bool, bool]:
    """Return a sort key that puts opioids first, and then other scheduled substances."""
    substances = find_substances(ingredient)
    is_opioid = any(substance.drug_class == "opioid" for substance in substances)
    is_scheduled = any(substance.schedule for substance in substances)
    return not is_opioid, not is_scheduled


def _rank_for_label(ingredient: str) -> tuple[tuple[bool, bool], bool, str]:
    """Return a sort key that puts controlled ingredients first and secondary ones last, and is otherwise alphabetical."""
    return _rank_by_control(ingredient), ingredient in _SECONDARY_INGREDIENTS, ingredient


def _is_number(text: str) -> bool:
    return re.fullmatch(r"[0-9]*\.?[0-9]+", text) is not None


def _normalize_unit(unit: str) -> str:
    """Return a unit without short forms that are easily misread: mg/1 is mg, ug/h is mcg/h, mg/5mL is mg/5 mL."""
    unit = re.sub(r"^ug", "mcg", unit).removesuffix("/1")
    unit = re.sub(r"^(\[iU\]|\[USP'U\]|U\b)", "units", unit).replace("/.", "/0.")
    return re.sub(r"/([0-9.]+)(?=[A-Za-z])", r"/\1 ", unit)


def _normalize_form(dosage_form: str) -> str:
    """Shorten one of the FDA's dosage forms: ``TABLET, FILM COATED, EXTENDED RELEASE`` is ``ER tablet``."""
    base_form, _, qualifiers = dosage_form.lower().partition(",")
    if "extended release" in qualifiers and base_form != "patch":
        return f"ER {base_form}"
    return base_form.strip()
