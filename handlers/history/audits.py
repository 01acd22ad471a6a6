"""Show an administrator the searches by one user, or the searches for one patient (rule 124).

Each audit is itself recorded in the audit trail. The searches come in pages, newest first. A page's cursor has the time of its
last search, in microseconds since 1970, and the sequence number of that search's message.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from datetime import UTC, datetime, timedelta
from typing import Any, Final

from handlers.context import HandlerContext
from handlers.history.answers import sealed_answer, store_reply, validate_reply_key
from handlers.history.audit_omissions import PATIENT_AUDIT_OMISSIONS, USER_AUDIT_OMISSIONS
from handlers.history.audit_rows import audited_searches
from handlers.history.oversight import find_former_keys, find_patient_searches
from handlers.history.permission import check_may_audit
from handlers.outcomes import Done, Refuse
from handlers.patients.candidates import LISTED_MAX
from handlers.patients.keys import KEY_DIGITS
from handlers.patients.matches import Match
from handlers.patients.search import Search as PatientSearch
from handlers.patients.views import record_message_view
from handlers.registry import ReplyPolicy, handles
from messages.history import Criteria, HistoryPatientAudited, HistoryUserAudited
from messages.history_report import AuditedPerson, SearchAudit
from messages.message import normalize_address
from messages.values.operators import OPERATOR_PREFIX
from store.accounts import accounts
from store.accounts.accounts import Account
from store.history import searches
from store.history.searches import Search, Span
from store.reviews import reviews

_PAGE: Final = 500
"""A month of a busy prescriber fits on one page, which prints on about 30 sheets."""
_NAME_LENGTH_MAX: Final = 60
_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
_MICROSECOND: Final = timedelta(microseconds=1)
_INCOMPLETE: Final = (
    "New records are still being processed, so searches for this patient or for another spelling of the name may be missing. "
    "Please try again later."
)


# A private reply is built after the commit: ``sealed_answer`` loads what the handler stored, and encrypts it for the client.
@handles(HistoryUserAudited, reply=ReplyPolicy.private(sealed_answer))
async def user_audited(context: HandlerContext[HistoryUserAudited]) -> Done:
    """Return the searches by a user and for that user. The id may have no account, as when FHIR refused a stranger."""
    message = context.message
    validate_reply_key(message.answer_key)  # Refuses a key to which the reply cannot be encrypted.
    await check_may_audit(context)
    account = await accounts.get(context.tx, message.account_id)
    user_searches = await _find_user_searches(context, account)
    audit = await _build_page(
        context, user_searches, user_name=account and account.name, omissions=USER_AUDIT_OMISSIONS
    )
    await searches.log_audit(
        context.tx,
        "user_audit",
        message.requester,
        message.reason,
        subject=message.account_id,
        now=context.now,
        seq=context.seq,
    )
    return await store_reply(context, request_id="", outcome="complete", record=message.account_id, audit=audit)


async def _find_user_searches(context: HandlerContext[HistoryUserAudited], account: Account | None) -> list[Search]:
    user_id = context.message.account_id
    span = _calculate_page_span(context)
    found = await searches.by_user(context.tx, user_id, span, limit=_PAGE + 1)
    if user_id.startswith(OPERATOR_PREFIX):
        found += await searches.by_operator(context.tx, user_id, span, limit=_PAGE + 1)
    if account is not None:
        # An administrator's views are under the address if there was no account yet, or if an earlier release recorded them.
        for address in {account.email, normalize_address(account.email)}:
            found += await searches.by_user(context.tx, address, span, limit=_PAGE + 1)
    return found


@handles(HistoryPatientAudited, reply=ReplyPolicy.private(sealed_answer))
async def patient_audited(context: HandlerContext[HistoryPatientAudited]) -> Done:
    """Return the searches for a patient, or the persons to choose from. Either answer is recorded."""
    message = context.message
    validate_reply_key(message.answer_key)  # Refuses a key to which the reply cannot be encrypted.
    await check_may_audit(context)
    search = PatientSearch(context.tx)
    candidates, selection = await _find_patient(search, message)
    must_choose = selection is None
    selected = selection or []
    patient_ids = [match.patient_id for match in selected]
    # After a wrong merge, the audit may be given to the patient, so it does not name the other one (rule 119).
    former_keys = await find_former_keys(context.tx, patient_ids)
    shown_candidates = [match for match in candidates if match.patient_id[:KEY_DIGITS] not in former_keys]
    persons = []
    for list_number, match in enumerate(shown_candidates, start=1):
        details = match.shown(list_number).model_dump()
        persons.append(AuditedPerson(**details, patient_id=match.patient_id, is_included=match in selected))
    patient_searches = []
    if not must_choose:
        patient_searches = await find_patient_searches(
            context.tx, message.patient, patient_ids, _calculate_page_span(context), limit=_PAGE + 1
        )
    audit = await _build_page(
        context, patient_searches, patient_ids, persons=tuple(persons), omissions=PATIENT_AUDIT_OMISSIONS
    )
    other_ids = [person.patient_id for person in persons if not person.is_included]
    await record_message_view(context, "similar", other_ids, reason=message.reason)
    await searches.log_audit(
        context.tx,
        "patient_audit",
        message.requester,
        message.reason,
        patient=_build_recorded_criteria(selected[0]) if selected else message.patient,
        now=context.now,
        seq=context.seq,
    )
    return await store_reply(
        context,
        request_id="",  # An audit is not a stored request.
        outcome="choose" if must_choose else "complete",
        # ``record`` tells the audit trail whose data the reply contains.
        record=" ".join(patient_ids),
        audit=audit,
        # The search is incomplete if it could not cover all records that are not indexed by patient yet.
        text=None if search.is_complete else _INCOMPLETE,
    )


async def _find_patient(
    search: PatientSearch, message: HistoryPatientAudited
) -> tuple[list[Match], list[Match] | None]:
    """Return the candidates, and those of them to audit. The second is None if the administrator must choose first."""
    matches = (await search.persons(message.patient))[:LISTED_MAX]
    exact = [match for match in matches if match.is_exact]
    is_unambiguous = await search.are_one_patient(exact)
    if is_unambiguous:  # Also offer the other persons who may be the same patient.
        listed_ids = {match.patient_id for match in matches}
        # ``beside`` finds the same people under other patient IDs. With the birth date, it also reads records that are not
        # indexed yet.
        similar = await search.beside([match.patient_id for match in exact], [str(message.patient.date_of_birth)])
        matches += [match for match in similar[:LISTED_MAX] if match.patient_id not in listed_ids]
    else:  # Show how the candidates differ from each other, to help with the choice.
        matches = await search.with_differences(matches)
    # None means that the administrator has not chosen yet. An empty list means that none of the candidates is the patient.
    if message.patient_ids is None:
        if is_unambiguous or not matches:
            return matches, exact
        return matches, None
    chosen = [match for match in matches if match.patient_id in message.patient_ids]
    if len(chosen) != len(set(message.patient_ids)):
        raise Refuse(
            "not_listed", "This patient is no longer in the search results. Please search again.", field="patient_ids"
        )
    return matches, chosen


def _build_recorded_criteria(match: Match) -> Criteria:
    """Return a patient's name as the records have it, so that a later audit finds this one whatever was typed."""
    person = match.shown(1)  # The list number does not matter here.
    return Criteria.model_construct(
        last_name=person.last_name[:_NAME_LENGTH_MAX],
        first_name=person.first_name[:_NAME_LENGTH_MAX],
        date_of_birth=person.date_of_birth,
    )


def _calculate_page_span(context: HandlerContext[Any]) -> Span:
    """Return the part of the period that earlier pages did not cover."""
    period = context.message.period
    policy = context.policy
    end = policy.day_begins(period.to_on + timedelta(days=1)), 0
    cursor = context.message.before
    if cursor:
        microseconds, seq = map(int, cursor.split("-"))
        end = min(end, (_EPOCH + microseconds * _MICROSECOND, seq))
    to_at, before_seq = end
    return Span(from_at=policy.day_begins(period.from_on), to_at=to_at, before_seq=before_seq)


async def _build_page(
    context: HandlerContext[Any], all_searches: Iterable[Search], patient_ids: Sequence[str] = (), **audit_fields: Any
) -> SearchAudit:
    """Return the newest of these searches as a page. No message may have more entries than a page holds."""
    page = sorted(all_searches, key=lambda search: search.place, reverse=True)  # By time, then by sequence number.
    next_cursor = None
    if len(page) > _PAGE:
        # A cursor cannot point between the entries of one message, so they all move to the next page if they fit on one.
        page = [search for search in page[:_PAGE] if search.place != page[_PAGE].place] or page[:_PAGE]
        next_cursor = f"{(page[-1].asked_at - _EPOCH) // _MICROSECOND}-{page[-1].seq}"
    auditor = await accounts.get(context.tx, context.message.requester)
    assert auditor is not None, "the rights were checked"
    users = {user for search in page for user in (search.requester_id, search.on_behalf_of) if user}
    return SearchAudit(
        made_at=context.now,
        made_for=auditor.name,
        period=context.message.period,
        reason=context.message.reason,
        searches=await audited_searches(context.tx, page, patient_ids, now=context.now),
        # These are each user's DEA numbers and National Provider Identifier.
        numbers={user: tuple(await reviews.load_prescriber_numbers(context.tx, user)) for user in sorted(users)},
        next=next_cursor,
        **audit_fields,
    )
