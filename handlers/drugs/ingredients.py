"""Say in plain words what is in a drug, and how many morphine milligram equivalents one unit of it has (rule 29)."""

from __future__ import annotations

import re
import tomllib
from collections.abc import Mapping, Sequence
from decimal import Decimal
from functools import cache, lru_cache
from importlib import resources
from types import MappingProxyType
from typing import Any, Final

from handlers.drugs.amounts import Part, read_strength, written
from handlers.drugs.substances import substances_in
from store.dispensing.drugs import Composition

_SALTS: Final = frozenset(
    "anhydrous aspartate bitartrate citrate dihydrate dimesylate dipotassium hemihydrate hemipentahydrate hydrobromide "
    "hydrochloride maleate mesylate monohydrate napsylate phosphate potassium saccharate sodium succinate sulfate "
    "tartrate hcl hbr sulphate".split()
)
_ADDED: Final = ("acetaminophen", "aspirin", "caffeine", "ibuprofen", "naloxone")
"""These stand behind the drug that is monitored, as on the label: hydrocodone/acetaminophen."""
_SHORT_NAMES: Final = MappingProxyType({"apap": "acetaminophen", "asa": "aspirin"})
_UNNAMED_MG_LEAST: Final = Decimal(200)
"""``oxycodone``, ``5-325 mg``: so large a second amount is that of a pain reliever whose name was left out."""


@cache
def factor_tables() -> Mapping[str, Any]:
    """Return all of ``mme.toml``."""
    return MappingProxyType(tomllib.loads(resources.files("handlers.drugs").joinpath("mme.toml").read_text("utf-8")))


@cache
def factors() -> Mapping[str, Decimal]:
    """Return the morphine milligram equivalents of one milligram of each ingredient in the CDC's guideline (``mme.toml``)."""
    return MappingProxyType({name: Decimal(one) for name, one in factor_tables().items() if isinstance(one, str)})


def read_composition(substances: str, amounts: str, units: str, dosage_form: str) -> Composition:
    """Return the composition as the FDA's ``product.txt`` has it: ``ACETAMINOPHEN; HYDROCODONE BITARTRATE``, ``325; 10``."""
    names = [_without_salt(name) for name in substances.lower().split(";") if name.strip()]
    values, measures = ([part.strip() for part in text.split(";")] for text in (amounts, units))
    form = _form(dosage_form)
    if len({len(names), len(values), len(measures)}) > 1 or not all(map(_is_number, values)):
        return Composition("/".join(sorted(dict.fromkeys(names), key=_place)), "", form)
    parts = _summed(names, [(Decimal(value), _measure(unit)) for value, unit in zip(values, measures, strict=True)])
    ordered = sorted(parts, key=_place)
    return Composition("/".join(ordered), written([parts[name] for name in ordered]) if parts else "", form)


def _summed(names: Sequence[str], parts: Sequence[tuple[Decimal, str]]) -> dict[str, tuple[Decimal, str]]:
    """Add up the salts of one ingredient."""
    found: dict[str, tuple[Decimal, str]] = {}
    for name, (value, measure) in zip(_as_on_label(names), parts, strict=True):
        before, same = found.get(name, (Decimal(0), measure))
        found[name] = before + value, measure if measure == same else f"{same} and {measure}"
    return found


def _as_on_label(names: Sequence[str]) -> list[str]:
    """Beside amphetamine, dextroamphetamine counts as amphetamine: the label names the sum of the four salts."""
    return ["amphetamine" if name == "dextroamphetamine" and "amphetamine" in names else name for name in names]


def read_names(ingredient: str) -> list[str]:
    """Return the ingredients in a text such as ``Hydrocodone Bitartrate and APAP``, in their order and without salts."""
    text = ingredient.lower()
    between = r"[/;]" if "/" in text or ";" in text else r"[,+&]|\b(?:and|with)\b|(?<=[a-z]{3})-(?!like)(?=[a-z]{3})"
    names = [_without_salt(name) for name in re.split(between, text) if name.strip()]
    return [_SHORT_NAMES.get(name, name) for name in names]


def read_parts(ingredient: str, strength: str) -> dict[str, Part]:
    """Return the strength of each ingredient, the monitored ones first. Return nothing unless all of it is understood."""
    names, parts = read_names(ingredient), read_strength(strength)
    if not names or not parts or any(len(substances_in(name)) > 1 for name in names):
        return {}
    if len(parts) == 1:  # it is that of the first ingredient, if no other one is scheduled
        first, *others = dict.fromkeys(_as_on_label(names))
        is_clear = not others or not any(one.schedule for name in others for one in substances_in(name))
        return {first: parts[0]} if is_clear else {}
    if len(names) == 1 and len(parts) == 2:
        own, added = (part.value * (1000 if part.unit == "g" else 1) for part in parts)
        is_clear = parts[1].unit == "mg" and added >= max(_UNNAMED_MG_LEAST, 5 * own)
        return {names[0]: parts[0]} if is_clear else {}
    if len(names) != len(parts):
        return {}
    found: dict[str, Part] = {}
    for name, part in zip(_as_on_label(names), parts, strict=True):
        before = found.get(name, part._replace(value=Decimal(0)))
        if before.measure != part.measure:
            return {}
        found[name] = part._replace(value=before.value + part.value)
    return {name: found[name] for name in sorted(found, key=_rank)}


def _without_salt(name: str) -> str:
    first, *rest = name.split()
    if first in _SALTS:  # sodium citrate
        return " ".join([first, *rest])
    return " ".join([first, *(word for word in rest if word.strip(",.") not in _SALTS)])


def _rank(ingredient: str) -> tuple[bool, bool]:
    found = substances_in(ingredient)
    return not any(one.drug_class == "opioid" for one in found), not any(one.schedule for one in found)


def _place(ingredient: str) -> tuple[tuple[bool, bool], bool, str]:
    return _rank(ingredient), ingredient in _ADDED, ingredient


def _is_number(text: str) -> bool:
    return re.fullmatch(r"[0-9]*\.?[0-9]+", text) is not None


def _measure(unit: str) -> str:
    """Return a unit without short forms that are easily misread: mg/1 is mg, ug/h is mcg/h, mg/5mL is mg/5 mL."""
    unit = re.sub(r"^ug", "mcg", unit).removesuffix("/1")
    unit = re.sub(r"^(\[iU\]|\[USP'U\]|U\b)", "units", unit).replace("/.", "/0.")
    return re.sub(r"/([0-9.]+)(?=[A-Za-z])", r"/\1 ", unit)


def _form(dosage_form: str) -> str:
    kind, _, rest = dosage_form.lower().partition(",")
    return f"ER {kind}" if "extended release" in rest and kind != "patch" else kind.strip()


@lru_cache(maxsize=20_000)
def mme_of_unit(ingredient: str, strength: str) -> Decimal | None:
    """Return the morphine milligram equivalents of one tablet, milliliter or patch. None: ingredient or strength are unknown.

    This knows neither route nor form. ``handlers.drugs.doses.daily_dose`` does.
    """
    for name, part in read_parts(ingredient, strength).items():
        _, mg, per = part.amount(name)
        if per == "h":  # a patch; its factor is for a microgram an hour
            factor = factors().get(f"{name}_patch")
            return None if factor is None or not part.is_hourly else mg * 1000 * factor
        if name in factors():
            return mg * factors()[name]
    return None
