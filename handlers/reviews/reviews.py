"""Record who reviewed or requested a patient's prescription history, and on whose behalf (rules 7, 8, 24, 51–56).

A review is made by a prescriber, or by a delegate who is linked to that prescriber. A case is an investigation under
which an account may request histories.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from operator import attrgetter
from typing import NamedTuple

from handlers.context import HandlerContext
from handlers.outcomes import DONE, Done, Refuse
from handlers.patients.keys import Person, patient_key
from handlers.patients.lookup import build_person, resolve_patient
from handlers.patients.persons import load_patients_with_unprojected
from handlers.patients.unprojected_records import UnprojectedRecords
from handlers.patients.views import record_message_view
from handlers.registry import handles
from handlers.reviews.similar_names import record_searched_names
from handlers.rights.refused_queries import record_refused_query
from handlers.rights.users import resolve_actor
from messages.review import ReviewCaseClosed, ReviewCaseOpened, ReviewRecorded, ReviewRequested
from store.accounts import last_uses
from store.contract import Transaction
from store.patients import identities, patients, proposals
from store.reviews import reviews

_PEOPLE_AT_ONCE = 50  # All unread records with their birth dates are loaded, which can be 1,000 for each date.
_NO_FILLS = (
    "No fills have been reported for this patient yet. If this is not a new patient, check the name and date of birth. "
    "The review will be credited when the first fill is reported."
)


class _Credit(NamedTuple):
    """The keys under which a review counts besides the patient's own, because pharmacies may report another sex."""

    also_key: str = ""
    """The result of ``find_alternate_key``."""
    future_keys: Sequence[str] = ()
    """The result of ``find_future_keys``."""
    may_have_fills: bool = True
    """Whether the review counts for a fill, or for one that cannot be searched yet. A misspelled name has none."""


@handles(ReviewRecorded)
async def recorded(context: HandlerContext[ReviewRecorded]) -> Done:
    """Store a review for its prescriber. It counts from its own day on (rules 51, 52, 56)."""
    message = context.message
    actor = await resolve_actor(context, message.reviewer, message.on_behalf_of, field="reviewer")
    if message.reviewed_at > context.now:
        raise Refuse("in_the_future", "The review date and time cannot be in the future.", field="reviewed_at")
    if actor.linked_since is not None and message.reviewed_at < actor.linked_since:
        raise Refuse(
            "not_linked",
            "The delegate was not linked to this supervisor at the time of the review (rule 7).",
            field="reviewed_at",
        )
    patient = await resolve_patient(context.tx, message.patient)
    # A message identifies the patient either by ID or by name and birth date (``facts``).
    demographics = message.patient.facts
    person = build_person(demographics) if demographics else None
    credit = await _decide_credit(context.tx, patient.key, person) if person else _Credit()
    store_review = partial(
        reviews.insert,
        context.tx,
        reviewer_id=actor.account_id,
        prescriber_id=actor.acts_for,
        numbers=await reviews.load_prescriber_numbers(context.tx, actor.acts_for),
        reviewed_on=context.policy.local_date(message.reviewed_at),
        reviewed_at=message.reviewed_at,
        seq=context.seq,
    )
    await store_review(patient.key, part=patient.part, also_key=credit.also_key)
    for key in credit.future_keys:
        await store_review(key, part="")
    if person:
        await record_searched_names(context, [person])
    await last_uses.record(context.tx, actor.account_id, context.policy.local_date(message.reviewed_at))
    # The review is accepted in any case. If the patient has no fills, the reply adds a warning.
    result = {"patient_id": patient.patient_id}
    if credit.may_have_fills:
        return Done(result)
    return Done(result, code="no_fills_yet", text=_NO_FILLS)


@handles(ReviewRequested)
async def requested(context: HandlerContext[ReviewRequested]) -> Done:
    """Allow or refuse a query, and record it. A refused query is recorded without the patient (rules 24, 60)."""
    # The requester's permission was checked before this handler, so only finding the patient can fail here.
    message = context.message
    try:
        patient = await resolve_patient(context.tx, message.patient)
    except Refuse as refusal:
        raise await record_refused_query(context, refusal, message.requester, message.on_behalf_of) from None
    details = {"on_behalf_of": message.on_behalf_of or "", "case_number": message.case_number or ""}
    await record_message_view(context, "query", [patient.key + patient.part], **details)
    await last_uses.record(context.tx, message.requester, context.today)
    return Done({"patient_id": patient.patient_id})


@handles(ReviewCaseOpened)
async def case_opened(context: HandlerContext[ReviewCaseOpened]) -> Done:
    """Open a case of this account (rule 24)."""
    message = context.message
    opened = await reviews.open_case(
        context.tx, message.case_number, message.account_id, opened_on=context.received_on, seq=context.seq
    )
    if not opened:
        raise Refuse("case_open", "This case is already open.", field="case_number")
    return DONE


@handles(ReviewCaseClosed)
async def case_closed(context: HandlerContext[ReviewCaseClosed]) -> Done:
    """Close a case of this account at once (rule 24)."""
    message = context.message
    closed = await reviews.close_case(
        context.tx, message.case_number, message.account_id, closed_on=context.received_on
    )
    if not closed:
        raise Refuse("case_not_open", "There is no open case with this number.", field="case_number")
    return DONE


async def _decide_credit(tx: Transaction, key: str, person: Person) -> _Credit:
    """Decide for which fills a review of this person counts. Without a sex, it counts for neither of two namesakes."""
    also_key = await find_alternate_key(tx, person)
    unprojected = UnprojectedRecords(tx)
    birth_dates = dict.fromkeys(filter(None, (key, also_key)), person.born_on)
    if await _find_keys_with_fills(unprojected, birth_dates):
        return _Credit(also_key)
    future_keys = await find_future_keys(tx, [person])
    is_search_incomplete = unprojected.complete_to is not None
    return _Credit(also_key, future_keys=future_keys.get(person, ()), may_have_fills=is_search_incomplete)


async def find_future_keys(tx: Transaction, people: Iterable[Person]) -> dict[Person, list[str]]:
    """Return the keys of both sexes for each new patient of unknown sex, whose first fill may have either (rule 106)."""
    without_sex = sorted((person for person in people if not key_without_sex(person)), key=attrgetter("born_on"))
    future_keys = {}
    for start in range(0, len(without_sex), _PEOPLE_AT_ONCE):
        batch = without_sex[start : start + _PEOPLE_AT_ONCE]
        candidates = {person: {patient_key(person), *_build_keys_of_sexes(person)} for person in batch}
        for person, keys_with_fills in (await _select_keys_with_fills(tx, candidates)).items():
            if not keys_with_fills:
                future_keys[person] = sorted(candidates[person] - {patient_key(person)})
    return future_keys


def key_without_sex(person: Person) -> str:
    """Return the key of a person in the records of pharmacies that report no sex. It is empty if the sex is not known."""
    return patient_key(person._replace(gender="U")) if person.gender in ("F", "M") else ""


async def find_alternate_key(tx: Transaction, person: Person) -> str:
    """Return a second key under which a review counts, or an empty string.

    If the person's sex is known, it is the key without a sex. Otherwise it is the key of the only sex that has fills.
    A patient whom an administrator has kept apart from this person is not credited (rule 117).
    """
    return (await find_alternate_keys(tx, [person]))[person]


async def find_alternate_keys(tx: Transaction, people: Iterable[Person]) -> dict[Person, str]:
    """Return the result of ``find_alternate_key`` for each person."""
    alternate_keys = {person: key_without_sex(person) for person in people}
    without_sex = sorted((person for person, key in alternate_keys.items() if not key), key=attrgetter("born_on"))
    for start in range(0, len(without_sex), _PEOPLE_AT_ONCE):
        alternate_keys |= await _find_keys_of_only_sex(tx, without_sex[start : start + _PEOPLE_AT_ONCE])
    return alternate_keys | dict.fromkeys(await _select_kept_apart(tx, alternate_keys), "")


async def _select_kept_apart(tx: Transaction, alternate_keys: Mapping[Person, str]) -> list[Person]:
    """Return the people whose match with the patient under their alternate key was declined, or whose merge was undone."""
    pairs = {person: {patient_key(person), key} for person, key in alternate_keys.items() if key}
    birth_dates = {key: person.born_on for person, keys in pairs.items() for key in keys}
    indexed_keys = await identities.select_indexed(tx, birth_dates) if birth_dates else set()
    # Few people have fills under both keys, so an import needs few further queries.
    return [person for person, keys in pairs.items() if keys <= indexed_keys and await _were_kept_apart(tx, keys)]


async def _were_kept_apart(tx: Transaction, keys: Iterable[str]) -> bool:
    patient_ids = set((await patients.find_patient_ids(tx, keys)).values())
    if len(patient_ids) == 1:
        return False
    matches = await proposals.load_by_patients(tx, *sorted(patient_ids))
    return any([await proposals.was_declined(tx, match) for match in matches])


async def _find_keys_of_only_sex(tx: Transaction, people: Iterable[Person]) -> dict[Person, str]:
    """Return the key of the sex that has fills, for each person who has fills under exactly one."""
    found = await _select_keys_with_fills(tx, {person: _build_keys_of_sexes(person) for person in people})
    return {person: keys.pop() for person, keys in found.items() if len(keys) == 1}


async def _select_keys_with_fills(tx: Transaction, candidates: Mapping[Person, set[str]]) -> dict[Person, set[str]]:
    """Return those of each person's keys that have a fill."""
    birth_dates = {key: person.born_on for person, keys in candidates.items() for key in keys}
    keys_with_fills = await _find_keys_with_fills(UnprojectedRecords(tx), birth_dates)
    return {person: keys & keys_with_fills for person, keys in candidates.items()}


def _build_keys_of_sexes(person: Person) -> set[str]:
    return {patient_key(person._replace(gender=sex)) for sex in "FM"}


async def _find_keys_with_fills(unprojected: UnprojectedRecords, birth_dates: Mapping[str, str]) -> set[str]:
    """Return those keys of ``birth_dates`` that have fills, even fills that are not indexed yet.

    A key without fills of its own may have been merged into another patient. That patient's keys are then returned too.
    """
    indexed_keys = await identities.select_indexed(unprojected.tx, birth_dates)
    other_keys = birth_dates.keys() - indexed_keys
    if not other_keys:
        return indexed_keys
    unprojected.note(birth_dates)  # It needs the birth date to find the records of a key.
    loaded = await load_patients_with_unprojected(unprojected, other_keys)
    return indexed_keys | {entry.key for patient in loaded for entry in patient.entries}
