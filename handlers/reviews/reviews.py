"""Review: who reviewed or asks for which patient's record, on whose behalf, and whether they may (rules 7, 8, 24, 51–56)."""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import date, datetime, timedelta
from typing import Any

from handlers.accounts.access import active_account, has_full_access
from handlers.context import HandlerContext
from handlers.help_desk.conduct import raise_case
from handlers.outcomes import DONE, Done, Refuse
from handlers.patient_keys import Person, patient_key
from handlers.registry import handles
from handlers.reviews.patient_identity import named, person_in
from handlers.reviews.projection import record_in
from handlers.roles import Role
from messages.review import ReviewCaseClosed, ReviewCaseOpened, ReviewRecorded, ReviewRequested
from store.accounts import delegates
from store.contract import Transaction
from store.history import fills, identities
from store.reviews import reviews

CASE = "with_case"
_SUSPICIOUS = frozenset({"no_active_case", "no_queries", "number_of_another"})
"""Refusals that may be more than a slip. If they are repeated, administrators look into them (rules 24, 25, 116)."""
_CASE_REFUSALS, _CASE_DAYS = 3, 7
_NO_FILLS = (
    "No fill of this patient is stored yet. If the patient is not new, check the name and the birth date. "
    "The review counts when the first fill arrives."
)


@dataclass(frozen=True, slots=True)
class Actor:
    """An active account, its role, and whom it acts for: itself, or the supervisor a delegate is linked to, since then."""

    account_id: str
    role: Role
    acts_for: str
    linked_since: datetime | None = None


@handles(ReviewRecorded)
async def recorded(context: HandlerContext[ReviewRecorded]) -> Done:
    """Store a review for its prescriber. It counts from its own day on (rules 51, 52, 56)."""
    message = context.message
    actor = await actor_of(context, message.reviewer, message.on_behalf_of, field="reviewer")
    if actor.role.queries not in ("yes", "for_supervisor"):
        raise Refuse("no_reviews", "This role reviews no patients.", field="reviewer")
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
        also_key=await _other_key(context.tx, person_in(message.patient.facts)) if message.patient.facts else "",
    )
    result = {"patient_id": patient.patient_id}
    if message.patient.facts is None or await _has_fills(context.tx, patient.key, message.patient.facts.date_of_birth):
        return Done(result)
    return Done(result, code="no_fills_yet", text=_NO_FILLS)


def key_without_sex(person: Person) -> str:
    """Return the key of a person in the records of pharmacies that report no sex. It is empty if the sex is not known."""
    return patient_key(person._replace(gender="U")) if person.gender in ("F", "M") else ""


async def _other_key(tx: Transaction, person: Person) -> str:
    """Return the other key of a reviewed person: that without a sex, or that of the only sex that has fills."""
    if key := key_without_sex(person):
        return key
    keys = (patient_key(person._replace(gender=sex)) for sex in "FM")
    found = [key for key in keys if await _has_fills(tx, key, date.fromisoformat(person.born_on))]
    return found[0] if len(found) == 1 else ""


async def _has_fills(tx: Transaction, key: str, born_on: date) -> bool:
    """Return whether a fill of this patient was ever stored. A misspelt name has none."""
    if await identities.is_known(tx, key, born_on=born_on.isoformat()):
        return True
    unread = await fills.unread(tx, [born_on.isoformat()], from_on=date.min, to_on=date.max)
    return any(record_in(row).patient_key == key for row in unread.rows)


@handles(ReviewRequested)
async def requested(context: HandlerContext[ReviewRequested]) -> Done:
    """Allow or refuse a query, and record it. A refused query is recorded without the patient (rules 24, 60)."""
    message = context.message
    try:
        await _check_may_query(context)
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


async def note_refusal(
    context: HandlerContext[Any], refusal: Refuse, requester: str, on_behalf_of: str | None
) -> Refuse:
    """Store a refused query without the patient. Every third suspicious one in seven days opens a case (rules 24, 116)."""
    await reviews.note_refusal(
        context.tx,
        requester_id=requester,
        on_behalf_of=on_behalf_of,
        code=refusal.code,
        now=context.now,
        seq=context.seq,
    )
    if refusal.code in _SUSPICIOUS:
        since = context.now - timedelta(days=_CASE_DAYS)
        number = await reviews.refusals_of(context.tx, requester, _SUSPICIOUS, since=since)
        if number % _CASE_REFUSALS == 0:
            await raise_case(
                context, "unauthorised_use", ground=refusal.code, about=requester,
                text=f"The account {requester} was refused a patient's record {number} times in a week: {refusal.text}",
                account_id=requester,
            )  # fmt: skip
    return replace(refusal, is_kept=True, result={"outcome": "disallowed"})


async def _check_may_query(context: HandlerContext[ReviewRequested]) -> None:
    """Return if the requester may see patients' records."""
    message = context.message
    actor = await actor_of(context, message.requester, message.on_behalf_of, field="requester")
    match actor.role.queries:
        case "yes" | "for_supervisor":
            return
        case "with_case":
            if not await has_full_access(context.tx, actor.account_id, actor.role):
                raise Refuse("training_missing", "Full access is granted after the training (rule 8).")
            number = message.case_number
            if number is not None and await reviews.is_case_active(
                context.tx, number, actor.account_id, today=context.today
            ):
                return
            raise Refuse("no_active_case", "Law enforcement asks with an active case number of its own (rule 24).")
        case _:
            raise Refuse("no_queries", "This role may not ask for a patient's record.")


async def actor_of(context: HandlerContext[Any], account_id: str, on_behalf_of: str | None, *, field: str) -> Actor:
    """Return who acts and for whom, or why they may not: a delegate acts for linked supervisors only (rules 7, 23)."""
    account = await active_account(context, account_id, field=field)
    role = context.programme.roles.named(account.role)
    if not role.is_delegate:
        if on_behalf_of not in (None, account_id):
            raise Refuse("not_a_delegate", "Only a delegate acts for another.", field="on_behalf_of")
        return Actor(account_id, role, account_id)
    if on_behalf_of is None:
        raise Refuse("supervisor_missing", "A delegate says for which supervisor it acts.", field="on_behalf_of")
    since = await delegates.linked_since(context.tx, account_id, on_behalf_of)
    if since is None:
        raise Refuse("not_linked", "The delegate may not act for this supervisor (rules 7, 23).", field="on_behalf_of")
    return Actor(account_id, role, on_behalf_of, since)


@handles(ReviewCaseOpened)
async def case_opened(context: HandlerContext[ReviewCaseOpened]) -> Done:
    """Open a case of this account (rule 24)."""
    message = context.message
    actor = await actor_of(context, message.account_id, None, field="account_id")
    if actor.role.queries != CASE:
        raise Refuse("no_cases", "This role has no cases.", field="account_id")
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
