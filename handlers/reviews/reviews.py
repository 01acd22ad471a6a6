"""Review: who reviewed or asks for which patient's record, on whose behalf, and whether they may (rules 7, 8, 24, 51–56)."""

from __future__ import annotations

from handlers.context import HandlerContext
from handlers.outcomes import DONE, Done, Refuse
from handlers.patients.keys import Person, patient_key
from handlers.patients.lookup import named, person_in
from handlers.patients.persons import known_with
from handlers.patients.unprojected_records import Unread
from handlers.registry import handles
from handlers.rights.refused_queries import note_refusal
from handlers.rights.users import actor_of
from messages.review import ReviewCaseClosed, ReviewCaseOpened, ReviewRecorded, ReviewRequested
from store.contract import Transaction
from store.patients import identities
from store.reviews import reviews

_NO_FILLS = (
    "No fill of this patient is stored yet. If the patient is not new, check the name and the birth date. "
    "The review counts when the first fill arrives."
)


@handles(ReviewRecorded)
async def recorded(context: HandlerContext[ReviewRecorded]) -> Done:
    """Store a review for its prescriber. It counts from its own day on (rules 51, 52, 56)."""
    message = context.message
    actor = await actor_of(context, message.reviewer, message.on_behalf_of, field="reviewer")
    if message.reviewed_at > context.now:
        raise Refuse("in_the_future", "A review is recorded after it was made.", field="reviewed_at")
    if actor.linked_since is not None and message.reviewed_at < actor.linked_since:
        raise Refuse(
            "not_linked", "The delegate was not linked when the review was made (rule 7).", field="reviewed_at"
        )
    patient = await named(context.tx, message.patient)
    await reviews.insert(
        context.tx,
        patient.key,
        part=patient.part,
        reviewer_id=actor.account_id,
        prescriber_id=actor.acts_for,
        numbers=await reviews.numbers_of(context.tx, actor.acts_for),
        reviewed_on=context.policy.local_date(message.reviewed_at),
        reviewed_at=message.reviewed_at,
        seq=context.seq,
        also_key=await other_key(context.tx, person_in(message.patient.facts)) if message.patient.facts else "",
    )
    result = {"patient_id": patient.patient_id}
    if message.patient.facts is None or await _has_fills(context.tx, patient.key, person_in(message.patient.facts)):
        return Done(result)
    return Done(result, code="no_fills_yet", text=_NO_FILLS)


def key_without_sex(person: Person) -> str:
    """Return the key of a person in the records of pharmacies that report no sex. It is empty if the sex is not known."""
    return patient_key(person._replace(gender="U")) if person.gender in ("F", "M") else ""


async def other_key(tx: Transaction, person: Person) -> str:
    """Return the other key of a reviewed person: that without a sex, or that of the only sex that has fills."""
    if key := key_without_sex(person):
        return key
    keys = (patient_key(person._replace(gender=sex)) for sex in "FM")
    unread = Unread(tx)
    found = [key for key in keys if key in await _keys_with_fills(unread, key, person.born_on)]
    return found[0] if len(found) == 1 else ""


async def _has_fills(tx: Transaction, key: str, person: Person) -> bool:
    """Return whether this patient has a fill, or may have one that cannot be searched yet. A misspelt name has none."""
    unread = Unread(tx)
    return bool(await _keys_with_fills(unread, key, person.born_on)) or unread.complete_to is not None


async def _keys_with_fills(unread: Unread, key: str, born_on: str) -> set[str]:
    """Return the key if a fill was ever stored under it, or else the keys with fills that were merged with it."""
    if await identities.is_known(unread.tx, key, born_on=born_on):
        return {key}
    unread.note({key: born_on})
    return {entry.key for patient in await known_with(unread, [key]) for entry in patient.entries}


@handles(ReviewRequested)
async def requested(context: HandlerContext[ReviewRequested]) -> Done:
    """Allow or refuse a query, and record it. A refused query is recorded without the patient (rules 24, 60)."""
    message = context.message
    try:
        patient = await named(context.tx, message.patient)
    except Refuse as refusal:
        raise await note_refusal(context, refusal, message.requester, message.on_behalf_of) from None
    await reviews.note_query(
        context.tx,
        patient.key,
        part=patient.part,
        requester_id=message.requester,
        on_behalf_of=message.on_behalf_of,
        case_number=message.case_number,
        now=context.now,
        seq=context.seq,
    )
    return Done({"patient_id": patient.patient_id})


@handles(ReviewCaseOpened)
async def case_opened(context: HandlerContext[ReviewCaseOpened]) -> Done:
    """Open a case of this account (rule 24)."""
    message = context.message
    opened = await reviews.open_case(
        context.tx, message.case_number, message.account_id, opened_on=context.today, seq=context.seq
    )
    if not opened:
        raise Refuse("case_open", "The case is open already.", field="case_number")
    return DONE


@handles(ReviewCaseClosed)
async def case_closed(context: HandlerContext[ReviewCaseClosed]) -> Done:
    """Close a case of this account at once (rule 24)."""
    message = context.message
    closed = await reviews.close_case(context.tx, message.case_number, message.account_id, closed_on=context.today)
    if not closed:
        raise Refuse("case_not_open", "No case of this number is open.", field="case_number")
    return DONE
