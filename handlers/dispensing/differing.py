"""Find new records that are dropped as duplicates although they say something else (check R34, rule 48)."""

from __future__ import annotations

import unicodedata
from collections.abc import Mapping, Sequence

from messages.asap.validation_errors import Finding
from store.contract import Transaction
from store.dispensing import repeats
from store.dispensing.dispensations import Content
from store.dispensing.repeats import StoredFill

_SLICE_ROWS = 5000  # bounds the memory for a large file of duplicates


async def differing(tx: Transaction, contents: Sequence[Content]) -> Mapping[Content, Finding]:
    """Return those of these new records that differ from the stored one. Call it after storing, if any was a duplicate.

    A record that was revised or reported anew since is rightly different.
    """
    found = {}
    for start in range(0, len(contents), _SLICE_ROWS):
        part = contents[start : start + _SLICE_ROWS]
        fills = await repeats.unrevised(tx, {content[:6] for content in part})
        for content in part:
            stored = fills.get(content[:6])
            if stored and stored.said_at <= content.said_at and (field := _differing_field(content, stored)):
                found[content] = Finding("R34", field)
    return found


def _differing_field(new: Content, stored: StoredFill) -> str:
    """Return the first field that differs. Case, accents, punctuation and a number that only one of the two has do not count."""
    has_both_deas = bool(new.prescriber_dea and stored.prescriber_dea)
    has_both_npis = bool(new.prescriber_npi and stored.prescriber_npi)
    differences = {
        "DSP08": set(new.products) != set(stored.ingredients.split() or [stored.product_id]),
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
