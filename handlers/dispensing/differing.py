"""Find new records that are dropped as duplicates although their content differs (check R34, rule 48).

A new record is a duplicate if an active record has the same key: dispenser, prescription number, fill date, fill
number, quantity and partial fill. The finding names the first ASAP field that differs.
"""

from __future__ import annotations

import unicodedata
from collections.abc import Mapping, Sequence

from messages.asap.validation_errors import Finding
from store.contract import Transaction
from store.dispensing import repeats
from store.dispensing.dispensations import Content
from store.dispensing.repeats import UnrevisedRecord

_SLICE_ROWS = 5000  # bounds the memory for a large file of duplicates


async def find_differing_duplicates(tx: Transaction, contents: Sequence[Content]) -> Mapping[Content, Finding]:
    """Return those of these new records that differ from the stored one. Call it after storing, if any was a duplicate.

    A stored record that has been revised, or is newer than the duplicate, is expected to differ and is skipped.
    """
    findings = {}
    for start in range(0, len(contents), _SLICE_ROWS):
        batch = contents[start : start + _SLICE_ROWS]
        keys = [content.identity for content in batch]
        stored_by_key = await repeats.load_unrevised(tx, set(keys))
        for key, content in zip(keys, batch, strict=True):
            stored = stored_by_key.get(key)
            if stored is None or stored.said_at > content.said_at:
                continue
            if field := _differing_field(content, stored):
                findings[content] = Finding("R34", field)
    return findings


def _differing_field(new: Content, stored: UnrevisedRecord) -> str:
    """Return the first field that differs. Case, accents, punctuation and a number that only one of the two has do not count."""
    has_both_deas = bool(new.prescriber_dea and stored.prescriber_dea)
    has_both_npis = bool(new.prescriber_npi and stored.prescriber_npi)
    stored_products = stored.ingredients.split() or [stored.product_id]  # A compound's ingredients, or else the drug.
    # The keys are the ASAP fields that hold these values, in the dispensing (DSP), prescriber (PRE) and patient (PAT)
    # segments.
    differences = {
        "DSP08": set(new.products) != set(stored_products),
        "DSP10": new.days_supply != stored.days_supply,
        "PRE02": has_both_deas and new.prescriber_dea != stored.prescriber_dea,
        "PRE01": has_both_npis and new.prescriber_npi != stored.prescriber_npi,
        "PAT07": is_other_name(new.patient_last_name, stored.patient_last_name),
        "PAT08": is_other_name(new.patient_first_name, stored.patient_first_name),
        "PAT18": new.patient_born_on != stored.patient_born_on,
    }
    return next((field for field, differs in differences.items() if differs), "")


def is_other_name(new: str, stored: str) -> bool:
    """Return whether two names differ in more than case, accents and punctuation."""
    return new != stored and _letters(new) != _letters(stored)


def _letters(name: str) -> str:
    return "".join(filter(str.isalnum, unicodedata.normalize("NFKD", name).casefold()))
