"""Say in which fields two records with the same key describe different fills (check R34, rule 48).

Case, accents, punctuation and a value that only one of the two has do not count. Neither do the patient's address and the
date sold, which a pharmacy's software may update before it sends a record again.
"""

from __future__ import annotations

import unicodedata
from typing import Final

from handlers.patients.originals import read_original
from messages.asap.fields import ANIMAL
from store.dispensing.dispensations import Content

MINOR_FIELDS: Final = frozenset({"DSP03", "DSP16"})
"""The date written and the payment type change neither who has a drug nor its dose."""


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


def list_differing_patient_fields(one: Content, other: Content) -> list[str]:
    """Return the ASAP fields by which two records name different patients. A void need not name any."""
    if not (one.patient_born_on and other.patient_born_on):
        return []
    differences = {
        "PAT07": is_other_name(one.patient_last_name, other.patient_last_name),
        "PAT08": is_other_name(one.patient_first_name, other.patient_first_name),
        "PAT18": one.patient_born_on != other.patient_born_on,
        "PAT20": (one.species == ANIMAL) != (other.species == ANIMAL),
        "PAT23": one.species == other.species == ANIMAL and _names_other_animal(one, other),
    }
    return [field for field, differs in differences.items() if differs]


def _names_other_animal(one: Content, other: Content) -> bool:
    names = [read_original(content.original)("PAT23") for content in (one, other)]
    return all(names) and is_other_name(*names)


def is_other_name(new: str, stored: str) -> bool:
    """Return whether two names differ in more than case, accents and punctuation."""
    return new != stored and _letters(new) != _letters(stored)


def _letters(name: str) -> str:
    return "".join(filter(str.isalnum, unicodedata.normalize("NFKD", name).casefold()))
