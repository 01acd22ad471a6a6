"""Judge whether a pharmacy corrected a patient's spelling, or gave the record to somebody else (rules 104, 105).

This is stricter than a probable match, because a review of one twin must not count for the other. For example, Katherine for
Kathrine is a correction, but Brandon for Brendan is one only if both records have the same identity number.
"""

from collections.abc import Collection
from typing import Final

from handlers.patients._key_changes import KeyChange
from handlers.patients.model import PROBABLE_BITS, ComparisonResult, NameVariant, ValueFrequencies, compare
from handlers.patients.namesake_groups import find_connected_components
from handlers.patients.namesakes import ParsedRecord, collect_name_variants
from handlers.patients.value_frequencies import load_value_frequencies
from store.contract import Transaction

_MISSPELLED_LEVELS: Final = frozenset({"equal", "word", "nickname", "slip"})
"""The names agree, share a word, are nicknames, or have one typing error. Merely "similar" names suggest twins."""


async def load_frequencies(tx: Transaction, entries: Collection[ParsedRecord]) -> ValueFrequencies:
    """Return how common the names and homes in these records are."""
    counts = ValueFrequencies()
    if entries:
        await load_value_frequencies(tx, collect_name_variants(entries), counts)
    return counts


def is_same_person_throughout(change: KeyChange, counts: ValueFrequencies) -> bool:
    """Return whether corrections of one person link all versions of a change, and do not add up to somebody else."""

    def are_linked(variant: NameVariant, other: NameVariant) -> bool:
        return _is_misspelling(compare(variant, other, counts))

    earlier = [version.form for version in (change.before, *change.via)]
    people = find_connected_components([*earlier, change.after.form], are_linked)
    return len(people) == 1 and all(fits_corrected_spelling(variant, change, counts) for variant in earlier)


def fits_corrected_spelling(variant: NameVariant, change: KeyChange, counts: ValueFrequencies) -> bool:
    """Return whether a spelling is close enough to the one at which a change ends. Several steps may change more than one."""
    verdict = compare(variant, change.after.form, counts)
    return _is_misspelling(verdict) or (bool(change.via) and _may_be_several_misspellings(verdict))


def _is_misspelling(verdict: ComparisonResult) -> bool:
    """Return whether two records probably describe one person, and do not differ as those of twins do."""
    if _has_conflicting_traits(verdict) or not verdict.is_probable:
        return False
    levels = verdict.field_levels
    if levels.identity_number == "equal":
        return True
    differences = [
        levels.last_name != "equal",
        levels.first_name != "equal",
        levels.birth_date != "equal",
        levels.sex == "other",
    ]
    return sum(differences) <= 1 and levels.first_name in _MISSPELLED_LEVELS


def _may_be_several_misspellings(verdict: ComparisonResult) -> bool:
    """Return whether two records that differ in several fields are neither strangers, twins, nor parent and child."""
    levels = verdict.field_levels
    has_other_last_name = levels.last_name not in _MISSPELLED_LEVELS
    has_other_birth_date = levels.birth_date not in ("equal", "slip")
    are_strangers = verdict.stranger < PROBABLE_BITS or (has_other_last_name and has_other_birth_date)
    are_brother_and_sister = levels.first_name != "equal" and levels.sex == "other"
    are_twins = levels.first_name not in _MISSPELLED_LEVELS or are_brother_and_sister
    are_parent_and_child = levels.birth_date == "generation"
    return not (are_strangers or are_twins or are_parent_and_child or _has_conflicting_traits(verdict))


def _has_conflicting_traits(verdict: ComparisonResult) -> bool:
    """Return whether the middle names, suffixes or identity numbers differ, even if only by a typing error."""
    has_typo_in_middle_name = verdict.field_levels.middle_name == "slip"
    return verdict.is_contradicted or has_typo_in_middle_name or "identity number" in verdict.differs
