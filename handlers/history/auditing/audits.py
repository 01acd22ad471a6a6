"""Show an administrator the searches by one user, or the searches for one patient (rule 124).

Each audit is itself recorded in the audit trail. The searches come in pages, newest first.
"""

from collections.abc import Iterable, Sequence
from datetime import UTC, datetime, timedelta
from typing import Any, Final, NamedTuple

from handlers.context import HandlerContext
from handlers.history.auditing._patient_searches import find_former_keys, find_patient_searches
from handlers.history.auditing.audit_omissions import PATIENT_AUDIT_OMISSIONS, USER_AUDIT_OMISSIONS
from handlers.history.auditing.audit_rows import audited_searches
from handlers.history.disclosure.answers import sealed_answer, store_reply, validate_reply_key
from handlers.history.disclosure.permission import check_may_audit
from handlers.outcomes import Done, Refuse
from handlers.patients.candidates import LISTED_MAX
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
from store.contract import Transaction
from store.history import searches
from store.history.searches import Search, Span
from store.patients.patients import KEY_DIGITS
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


class _Cursor(NamedTuple):
    """The position of a search: its time, and the sequence number of its message."""

    asked_at: datetime
    seq: int

    @classmethod
    def locate(cls, search: Search) -> _Cursor:
        return cls(*search.place)

    @classmethod
    def parse(cls, text: str) -> _Cursor:
        microseconds, seq = map(int, text.split("-"))
        return cls(_EPOCH + microseconds * _MICROSECOND, seq)

    def format(self) -> str:
        """Return the time in microseconds since 1970, and the number, as in "1767225600000000-42"."""
        return f"{(self.asked_at - _EPOCH) // _MICROSECOND}-{self.seq}"


class _PatientChoice(NamedTuple):
    """Whom the search for an audit's patient has found."""

    candidates: Sequence[Match]
    selected: Sequence[Match] = ()
    """The candidates to audit. Without any, the audit is about the typed name alone."""
    must_choose: bool = False
    """Whether the administrator must choose among the candidates before any search is listed."""

    @property
    def selected_ids(self) -> list[str]:
        return [match.patient_id for match in self.selected]


# A private reply is built after the commit: ``sealed_answer`` loads what the handler stored, and encrypts it for the client.
@handles(HistoryUserAudited, reply=ReplyPolicy.private(sealed_answer))
async def user_audited(context: HandlerContext[HistoryUserAudited]) -> Done:
    """Return the searches by a user and for that user. The id may have no account, as when FHIR refused a stranger."""
    message = context.message
    validate_reply_key(message.answer_key)  # Refuses a key to which the reply cannot be encrypted.
    await check_may_audit(context)
    account = await accounts.get(context.tx, message.account_id)
    user_searches = await _find_user_searches(context, account)
    audit = await _build_page(context, user_searches, USER_AUDIT_OMISSIONS, user_name=account.name if account else None)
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
    choice = await _find_patient(search, message)
    persons = await _list_persons(context.tx, choice)
    patient_searches = [] if choice.must_choose else await _find_searches_for_patient(context, choice.selected_ids)
    audit = await _build_page(
        context, patient_searches, PATIENT_AUDIT_OMISSIONS, patient_ids=choice.selected_ids, persons=persons
    )
    await _record_patient_audit(context, choice, persons)
    audit_reference = " ".join(choice.selected_ids)
    return await store_reply(
        context,
        request_id="",  # An audit is not a stored request.
        outcome="choose" if choice.must_choose else "complete",
        record=audit_reference,
        audit=audit,
        text=None if search.is_complete else _INCOMPLETE,
    )


async def _find_patient(search: PatientSearch, message: HistoryPatientAudited) -> _PatientChoice:
    matches = (await search.persons(message.patient))[:LISTED_MAX]
    exact = [match for match in matches if match.is_exact]
    is_unambiguous = await search.are_one_patient(exact)
    if is_unambiguous:
        candidates = await _add_similar_patients(search, matches, exact, message.patient)
    else:  # Show how the candidates differ from each other, to help with the choice.
        candidates = await search.with_differences(matches)
    if message.patient_ids is not None:  # The administrator has chosen, perhaps none of them.
        return _PatientChoice(candidates, selected=_validate_choice(candidates, message.patient_ids))
    if is_unambiguous or not candidates:
        return _PatientChoice(candidates, selected=exact)
    return _PatientChoice(candidates, must_choose=True)


async def _add_similar_patients(
    search: PatientSearch, matches: Sequence[Match], exact: Sequence[Match], typed: Criteria
) -> list[Match]:
    """Return the matches, and the other persons who may be the exactly matching patient under another ID."""
    similar = await search.beside([match.patient_id for match in exact], [str(typed.date_of_birth)])
    listed_ids = {match.patient_id for match in matches}
    return [*matches, *(match for match in similar[:LISTED_MAX] if match.patient_id not in listed_ids)]


def _validate_choice(candidates: Sequence[Match], patient_ids: Sequence[str]) -> list[Match]:
    chosen = [match for match in candidates if match.patient_id in patient_ids]
    if len(chosen) != len(set(patient_ids)):
        raise Refuse(
            "not_listed", "This patient is no longer in the search results. Please search again.", field="patient_ids"
        )
    return chosen


async def _list_persons(tx: Transaction, choice: _PatientChoice) -> tuple[AuditedPerson, ...]:
    """Return the candidates. After a wrong merge, the patient may get the audit, so it omits the other one (rule 119)."""
    former_keys = await find_former_keys(tx, choice.selected_ids)
    candidates = [match for match in choice.candidates if match.patient_id[:KEY_DIGITS] not in former_keys]
    return tuple(
        AuditedPerson(
            **match.shown(number, candidates).model_dump(exclude={"patient_id"}),
            patient_id=match.patient_id,
            is_included=match in choice.selected,
        )
        for number, match in enumerate(candidates, start=1)
    )


async def _find_searches_for_patient(
    context: HandlerContext[HistoryPatientAudited], patient_ids: Sequence[str]
) -> list[Search]:
    span = _calculate_page_span(context)
    return await find_patient_searches(context.tx, context.message.patient, patient_ids, span, limit=_PAGE + 1)


async def _record_patient_audit(
    context: HandlerContext[HistoryPatientAudited], choice: _PatientChoice, persons: Iterable[AuditedPerson]
) -> None:
    """Record that the administrator has audited these patients, and has seen the names of the other candidates."""
    message = context.message
    other_ids = [person.patient_id for person in persons if not person.is_included]
    await record_message_view(context, "similar", other_ids, reason=message.reason)
    # A later audit finds this one by name and birth date, so each that is different needs an entry.
    audited_names = dict.fromkeys(map(_build_recorded_criteria, choice.selected))
    for patient in audited_names or [message.patient]:
        await searches.log_audit(
            context.tx,
            "patient_audit",
            message.requester,
            message.reason,
            patient=patient,
            now=context.now,
            seq=context.seq,
        )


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
    end = _Cursor(policy.day_begins(period.to_on + timedelta(days=1)), seq=0)
    if context.message.before:
        end = min(end, _Cursor.parse(context.message.before))
    return Span(from_at=policy.day_begins(period.from_on), to_at=end.asked_at, before_seq=end.seq)


def _cut_page(all_searches: Iterable[Search]) -> tuple[list[Search], _Cursor | None]:
    """Return the newest of these searches, and a cursor if there are more. No message may have more entries than a page holds."""
    newest_first = sorted(all_searches, key=_Cursor.locate, reverse=True)
    if len(newest_first) <= _PAGE:
        return newest_first, None
    page = newest_first[:_PAGE]
    # A cursor cannot point between the entries of one message, so they all move to the next page if they fit on one.
    first_omitted = _Cursor.locate(newest_first[_PAGE])
    page = [search for search in page if _Cursor.locate(search) != first_omitted] or page
    return page, _Cursor.locate(page[-1])


async def _build_page(
    context: HandlerContext[Any],
    all_searches: Iterable[Search],
    omissions: tuple[str, ...],
    *,
    user_name: str | None = None,
    patient_ids: Sequence[str] = (),
    persons: tuple[AuditedPerson, ...] = (),
) -> SearchAudit:
    """Return the newest of these searches as a page. ``omissions`` tells the reader what such an audit does not list."""
    page, cursor = _cut_page(all_searches)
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
        next=cursor.format() if cursor else None,
        user_name=user_name,
        persons=persons,
        omissions=omissions,
    )
