"""Say in which fields two records with the same key describe different fills (check R34, rule 48).

Case, accents, punctuation and a value that only one of the two has do not count. Neither do the patient's address and the
date sold, which a pharmacy's software may update before it sends a record again. The exception is the patient's first or last
name: if both records have a birth date, an empty name differs from any other.
"""

import unicodedata
from collections import Counter, defaultdict
from datetime import date
from functools import lru_cache
from typing import Final

from handlers.patients.originals import read_ingredients, read_original
from messages.asap.fields import ANIMAL
from messages.asap.values import canonical_quantity
from store.dispensing.awaited_changes import FillOutline
from store.dispensing.dispensations import Content

MINOR_FIELDS: Final = frozenset({"DSP03", "DSP16"})
"""The date written and the payment type change neither who has a drug nor its dose."""
CORRECTED_DAYS_MAX: Final = 6
"""New records of one number that are a week or more apart may be separate fills, because some practices reuse numbers."""
_DETAILS: Final = ("PAT19", "PAT11", "PAT09", "PRE05", "PRE06", "DSP04", "DSP24")
"""The patient's sex, suffix and middle name, the prescriber's names, the refills authorized, and the treatment type."""
_ANIMAL_NAME: Final = "PAT23"
_UNIT: Final = "DSP11"
_INGREDIENT_QUANTITY: Final = "CDI04"
_INGREDIENT_UNIT: Final = "CDI05"
_WHOLE_FILL: Final = ""
"""This takes the place of an ingredient's product for a field that describes the whole fill."""
_read_fields: Final = lru_cache(maxsize=8)(read_original)
"""Each text of a comparison is needed several times."""


def list_differing_fields(one: Content, other: Content) -> list[str]:
    """Return the ASAP fields that differ, with those of the patient first and the minor ones last."""
    values = {
        "DSP08": (set(filter(None, one.products)), set(filter(None, other.products))),
        "DSP10": (one.days_supply, other.days_supply),
        "PRE02": (one.prescriber_dea, other.prescriber_dea),
        "PRE01": (one.prescriber_npi, other.prescriber_npi),
        "DSP03": (one.written_on, other.written_on),
        "DSP16": (one.payment_type, other.payment_type),
    }
    fields = [field for field, (first, second) in values.items() if first and second and first != second]
    return list_differing_patient_fields(one, other) + fields


def list_ignored_fields(sent: Content, stored: Content) -> list[str]:
    """Return the fields that a duplicate fails to correct, with the minor ones last.

    The unit, the ingredients' amounts and the details count only here. They cannot say which record a void means, because a
    void may already have the corrected ones.
    """
    fields = list_differing_fields(sent, stored)
    if sent.original != stored.original:
        fields += _list_differing_amounts(sent, stored) + _list_differing_details(sent, stored)
    return sorted(fields, key=MINOR_FIELDS.__contains__)


def find_ignored_field(sent: Content, stored: Content) -> str:
    """Return the first of ``list_ignored_fields``, or an empty text. That rarely needs the original texts."""
    fields = list_differing_fields(sent, stored)
    if MINOR_FIELDS.issuperset(fields):
        fields = list_ignored_fields(sent, stored)
    return next(iter(fields), "")


def _list_differing_details(one: Content, other: Content) -> list[str]:
    read_one, read_other = _read_fields(one.original), _read_fields(other.original)
    values = {field: (read_one(field), read_other(field)) for field in _DETAILS}
    return [
        field
        for field, (first, second) in values.items()
        if first and second and is_other_name(first.lstrip("0"), second.lstrip("0"))
    ]


def _list_differing_amounts(one: Content, other: Content) -> list[str]:
    if not (one.ingredients and other.ingredients):
        units = {_read_fields(content.original)(_UNIT) for content in (one, other)} - {""}
        return [_UNIT] if len(units) > 1 else []
    amounts, other_amounts = _read_amounts(one), _read_amounts(other)
    shared = [place for place in amounts if place in other_amounts]
    return [field for field, product in shared if _contradict(amounts[field, product], other_amounts[field, product])]


def _read_amounts(content: Content) -> dict[tuple[str, str], Counter[str]]:
    """Return the units and the ingredients' quantities, by field and product. A compound may list one product twice."""
    amounts: dict[tuple[str, str], Counter[str]] = defaultdict(Counter)
    amounts[_UNIT, _WHOLE_FILL][read_original(content.original)(_UNIT)] += 1
    # Only a compound has stored ingredients, even if another record was sent with some.
    for product, read_field in zip(content.ingredients.split(), read_ingredients(content.original), strict=False):
        amounts[_INGREDIENT_QUANTITY, product][canonical_quantity(read_field(_INGREDIENT_QUANTITY))] += 1
        amounts[_INGREDIENT_UNIT, product][read_field(_INGREDIENT_UNIT)] += 1
    return amounts


def _contradict(values: Counter[str], other_values: Counter[str]) -> bool:
    """Return whether a value is left over when equal ones are paired. An empty value matches any other."""
    unpaired = (values - other_values) + (other_values - values)
    empty_count = unpaired.pop("", 0)
    return unpaired.total() > empty_count


def list_differing_patient_fields(one: Content, other: Content) -> list[str]:
    """Return the ASAP fields by which two records name different patients."""
    both_name_patient = one.patient_born_on and other.patient_born_on  # Only a void may lack a birth date.
    if not both_name_patient:
        return []
    differences = {
        "PAT07": is_other_name(one.patient_last_name, other.patient_last_name),
        "PAT08": is_other_name(one.patient_first_name, other.patient_first_name),
        "PAT18": one.patient_born_on != other.patient_born_on,
        "PAT20": (one.species == ANIMAL) != (other.species == ANIMAL),
        _ANIMAL_NAME: one.species == other.species == ANIMAL and _names_other_animal(one, other),
    }
    return [field for field, differs in differences.items() if differs]


def _names_other_animal(one: Content, other: Content) -> bool:
    names = [read_original(content.original)(_ANIMAL_NAME) for content in (one, other)]
    return all(names) and is_other_name(*names)


def may_be_same_dispensing(one: Content, other: Content) -> bool:
    """Return whether two records may differ only by a corrected quantity or date filled."""
    return may_correct_quantity_or_date(one, other) and not list_differing_patient_fields(one, other)


def may_correct_quantity_or_date(one: Content, other: Content) -> bool:
    """Return whether two records may differ by a corrected quantity or date filled, and perhaps by their patient."""
    days_apart = abs(date.fromisoformat(one.filled_on) - date.fromisoformat(other.filled_on)).days
    # Some software gives all partial fills the same number.
    days_max = 0 if one.partial_fill else CORRECTED_DAYS_MAX
    if one.partial_fill != other.partial_fill or days_apart > days_max:
        return False
    return "DSP08" not in list_differing_fields(one, other)


def may_revise_other_key(revision: Content, other: Content) -> bool:
    """Return whether a revision may be meant for a record with another key. Numbered partial fills are separate fills."""
    is_other_part = revision.partial_fill and other.partial_fill and revision.partial_fill != other.partial_fill
    if is_other_part and (revision.filled_on, revision.quantity) != (other.filled_on, other.quantity):
        return False
    return revision.products == other.products or not list_differing_patient_fields(revision, other)


def outline_fill(content: Content) -> FillOutline:
    """Return a record's patient, drug and days' supply."""
    return FillOutline(
        last_name=content.patient_last_name,
        first_name=content.patient_first_name,
        born_on=content.patient_born_on,
        product_id=content.product_id,
        days_supply=str(content.days_supply or ""),
    )


def is_other_fill(one: FillOutline, other: FillOutline) -> bool:
    """Return whether two outlines differ in a value that both have."""
    return any(first and second and is_other_name(first, second) for first, second in zip(one, other, strict=True))


def is_other_name(new: str, stored: str) -> bool:
    """Return whether two names differ in more than case, accents and punctuation."""
    return new != stored and _letters(new) != _letters(stored)


def _letters(name: str) -> str:
    return "".join(filter(str.isalnum, unicodedata.normalize("NFKD", name).casefold()))
