"""Compare an applicant with the state's license list, and warn the administrator of differences (rule 6)."""

from collections.abc import AsyncIterator, Iterator, Sequence
from typing import Final

from handlers.accounts.validity import assess_validity, compute_expiration_date
from handlers.context import Context
from handlers.patients.comparison_levels import are_nicknames
from handlers.patients.names import all_words, letters_of, name_words, parse_generation
from messages.lists.registrations import FormWarning
from messages.registration import Applicant
from messages.values.date_display import format_date
from store.accounts import credentials, license_lists
from store.accounts.credentials import CredentialStatus

_PARTICLES: Final = frozenset("al da de del della der di dos du el la las le los mac mc san st van von".split())
"""The parts of a last name that unrelated people share."""
_TITLES: Final = frozenset("dr aprn cnm dds dmd do dpm dvm ii iii iv jr md np od pa phd sr".split())


async def find_license_warnings(context: Context, form: Applicant) -> AsyncIterator[FormWarning]:
    """Yield how the form's CSP number differs from what the licensing system has reported."""
    if not form.csp_number:
        return
    listed = await credentials.csp_status(context.tx, form.csp_number)
    if listed is None:
        if newest := await license_lists.get_newest(context.tx):
            dated = f" of {format_date(newest.listed_on)}" if newest.listed_on else ""
            yield _warn("csp_number", f"This CSP number is not on the state’s license list{dated}.")
        return
    if listed.holder_name and not is_holder_name(listed.holder_name, form):
        yield _warn("csp_number", f"On the state’s license list, this CSP number belongs to {listed.holder_name}.")
    if listed.npi and form.npi and listed.npi != form.npi:
        yield _warn("npi", f"On the state’s license list, the holder of this CSP number has the NPI {listed.npi}.")
    if text := _describe_invalidity(context, listed):
        yield _warn("csp_number", text)


def _warn(field: str, text: str) -> FormWarning:
    return FormWarning(field=field, code="not_valid", text=text)  # Released clients would reject a new code.


def _describe_invalidity(context: Context, listed: CredentialStatus) -> str | None:
    validity = assess_validity(context, listed)
    if validity == "valid":
        return None
    if listed.status != "active":
        return f"The licensing office reports this CSP registration as {listed.status}."
    expired = (
        f"This CSP registration expired on {format_date(compute_expiration_date(listed.lapses_on, listed.source))}"
    )
    if validity == "unconfirmed":
        return f"{expired}, unless it was renewed. No license list from after that date has been loaded for it."
    return f"{expired}, and no renewal has been reported."


def is_holder_name(holder_name: str, form: Applicant) -> bool:
    """Return whether a name on the list can be the applicant's, in any order and with nicknames or middle names.

    For example, Bob Birch matches "BIRCH, ROBERT J" and "JAMES ROBERT BIRCH MD", but not "SUSAN BIRCH".
    """
    generations = {parse_generation(holder_name), parse_generation(form.last_name)} - {0}
    if len(generations) > 1:  # Sr. and Jr.
        return False
    words = all_words(holder_name)
    last_names = {letters_of(form.last_name), "".join(name_words(form.last_name))}
    last_names |= set(name_words(form.last_name)) - _PARTICLES
    for start, end in _iter_spans(words):
        if "".join(words[start:end]) in last_names:
            other_words = [*words[:start], *words[end:]]
            if _has_given_name([word for word in other_words if word not in _TITLES] or other_words, form):
                return True
    return False


def _has_given_name(words: Sequence[str], form: Applicant) -> bool:
    """Return whether the rest of a listed name has the applicant's first name, or begins with the middle name."""
    if not words:
        return False
    first_names = {*name_words(form.first_name), letters_of(form.first_name)}
    listed_names = {"".join(words[start:end]) for start, end in _iter_spans(words)}  # MARY ANN is also Maryann.
    if any(are_nicknames(name, listed) for name in first_names for listed in listed_names if len(listed) > 1):
        return True
    # Relatives often share a middle name or an initial, so these count only in the first position.
    leading = words[0]
    if any(1 in (len(name), len(leading)) and name[:1] == leading[0] for name in first_names):
        return True
    return any(len(name) > 1 and are_nicknames(name, leading) for name in all_words(form.middle_name or ""))


def _iter_spans(words: Sequence[str]) -> Iterator[tuple[int, int]]:
    """Yield the start and end of each run of words that can be one name, such as DE LA CRUZ."""
    for start in range(len(words)):
        for end in range(start + 1, len(words) + 1):
            yield start, end
