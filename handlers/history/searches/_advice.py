"""Choose the text of a reply that has no report (rules 83, 87)."""

from typing import Final

from handlers.patients.candidates import LISTED_MAX

_CHOOSE: Final = "Select the records that belong to your patient. You can select more than one."
_CHOOSE_FROM_INCOMPLETE_LIST: Final = (
    "Select the records that belong to your patient. "
    "New records are still being processed, so this list may be incomplete. "
    "If your patient is not listed, please search again later."
)
_CHOOSE_EACH_NAMESAKE: Final = (
    "More than one patient with this name and date of birth has prescriptions from this prescriber. "
    "They share one reminder, so please view the report of each."
)
_TOO_MANY_MATCHES: Final = "Only the 10 closest matches are shown. Add a ZIP code to narrow your search."
_SEARCH_INCOMPLETE: Final = (
    "A large number of new records are still being processed and may include this patient. Please search again later."
)
_NO_FILLS: Final = "No fills were found for this patient. Try a different spelling of the name."
_NO_FILLS_YET: Final = (
    "No fills have been found so far, but the most recent pharmacy submissions have not been processed yet. "
    "Please search again later."
)
_NO_ANIMAL_FILLS: Final = (
    "No fills were found for this animal. "
    "Only animal patients were searched. "
    "Try searching with the owner's name and date of birth."
)
PRESUMED_ANIMAL_ADVICE: Final = (
    "Fills under this name and date of birth were reported with an animal's name but no species. "
    "They may belong to this patient. "
    "To view them, search for an animal patient."
)
PRESUMED_HUMAN_ADVICE: Final = (
    "Fills that you prescribed or dispensed under this name and date of birth were not reported as an animal's, "
    "so they cannot be shown. If they were for an animal, ask whoever dispensed them to correct the species."
)
_ROUTINE_ADVICE: Final = frozenset(
    {
        _CHOOSE,
        _NO_FILLS,
        _NO_ANIMAL_FILLS,
        # Replies that earlier releases stored say the same in these words.
        "Choose the persons whom you mean. You may choose several.",
        "No fills were found for this person. Another spelling of the name may find the patient.",
        "No fills were found for this animal. Only animals were searched. Try the owner's names and birth date.",
    }
)
"""The texts that only repeat a reply's outcome, and so are no warnings."""


def choose_list_advice(*, match_count: int, is_required: bool, may_lack_records: bool) -> str:
    """Return the text for a list of candidates. The list is empty only if the search was incomplete."""
    if match_count and may_lack_records:
        return _CHOOSE_FROM_INCOMPLETE_LIST
    if is_required:
        return _CHOOSE_EACH_NAMESAKE
    if match_count > LISTED_MAX:
        return _TOO_MANY_MATCHES
    return _CHOOSE if match_count else _SEARCH_INCOMPLETE


def choose_no_data_advice(*, is_animal: bool, may_lack_records: bool) -> str:
    """Return the text for a search that found nobody."""
    if may_lack_records:
        return _NO_FILLS_YET
    return _NO_ANIMAL_FILLS if is_animal else _NO_FILLS


def extract_warning(text: str | None) -> str | None:
    """Return the text of a reply if it says more than the reply's outcome does."""
    return None if text in _ROUTINE_ADVICE else text
