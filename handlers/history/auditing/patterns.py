"""Find the unusual patterns in the searches since the administrators' last daily email (rule 115).

For example, a nurse searches for a patient who has her last name, and none of the patient's recent fills is from her
supervisor. That is one occurrence of the pattern "same last name". A search that a command made under a user's account counts
as the operator's, who is then listed like a user.
"""

import json
from collections import defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from datetime import date, datetime
from typing import Final, NamedTuple

from handlers.digest import (
    DigestContext,
)
from handlers.history.auditing.findings import NO_TREATMENT_PATTERN, Finding
from handlers.history.auditing.misses import Miss, find_guessing_hours, find_screening_days, read_miss
from handlers.history.auditing.treating import TreatmentChecker, find_users_with_many_untreated_looks
from handlers.history.disclosure.requested_patient import read_searched_names
from handlers.patients.matching import Names
from handlers.patients.names import name_words
from messages.history import Criteria
from messages.values.operators import build_operator_id
from store.accounts import accounts
from store.accounts.accounts import Account
from store.contract import format_db_timestamp
from store.history import query_origins, requests, views
from store.registration import registrations

_USERS_MAX: Final = 5
"""It is unusual if this many users who do not treat a patient get that patient's report."""

# The names of the patterns are stored, and are the keys of ``UNUSUAL_USE_DESCRIPTIONS``.
OWN_RECORD: Final = "own record"
SAME_LAST_NAME: Final = "same last name"
GUESSING: Final = "guessing"
SCREENING: Final = "many unmatched people"
_MANY_USERS: Final = "many users for one person"
_OPERATORS_NAME_PATTERN: Final = "name on account"
"""An operator's own name is unknown, but the operator may own the account that the command used."""


class _Occurrence(NamedTuple):
    user_id: str
    pattern: str
    occurred_at: datetime


@dataclass(slots=True)
class _Usage:
    """What the requests since the last digest show."""

    accounts: dict[str, Account | None] = field(default_factory=dict)
    """The accounts under which the requests were made, by ID."""
    user_ids: set[str] = field(default_factory=set)
    """The users and operators who made a request."""
    pattern_times: dict[tuple[str, str], list[datetime]] = field(default_factory=lambda: defaultdict(list))
    """When each unusual pattern occurred, by user ID and pattern."""
    misses: dict[str, list[Miss]] = field(default_factory=lambda: defaultdict(list))
    """The searches that released no report, by user ID."""
    untreated_requests: dict[str, dict[str, datetime]] = field(default_factory=lambda: defaultdict(dict))
    """For each patient ID, the users who got the report without treating the patient, and when."""
    last_untreated_at: dict[str, str] = field(default_factory=dict)
    """The ISO time at which each user last got such a report."""


async def find_new_patterns(context: DigestContext) -> list[Finding]:
    """Return the unusual patterns in the requests since the last email."""
    treating = TreatmentChecker(context)
    usage = await _scan_requests(context, treating)
    await _scan_staff_searches(context, usage)
    for user_id, pattern, occurred_at in (*_find_miss_patterns(context, usage), *_find_shared_patients(usage)):
        usage.pattern_times[user_id, pattern].append(occurred_at)
    found_on = context.today.isoformat()
    findings = [
        Finding(user_id, pattern, len(times), format_db_timestamp(max(times)), found_on)
        for (user_id, pattern), times in usage.pattern_times.items()
    ]
    return findings + await _find_outliers(context, treating, usage)


def _find_miss_patterns(context: DigestContext, usage: _Usage) -> Iterator[_Occurrence]:
    """Yield each hour and each day in which a user had too many searches without a report."""
    for user_id, misses in usage.misses.items():
        for hour in find_guessing_hours(misses):
            yield _Occurrence(user_id, GUESSING, hour)
        for passed_at in find_screening_days(misses, context.policy):
            yield _Occurrence(user_id, SCREENING, passed_at)


def _find_shared_patients(usage: _Usage) -> Iterator[_Occurrence]:
    """Yield the requests for each patient whose report went to many users who do not treat that patient."""
    for request_times in usage.untreated_requests.values():
        if len(request_times) >= _USERS_MAX:
            for user_id, requested_at in request_times.items():
                yield _Occurrence(user_id, _MANY_USERS, requested_at)


async def _find_outliers(context: DigestContext, treating: TreatmentChecker, usage: _Usage) -> list[Finding]:
    """Return those who made a request since the last email, and look at untreated patients far more often than is usual."""
    if not usage.user_ids:
        return []
    found_on = context.today.isoformat()
    return [
        Finding(user_id, NO_TREATMENT_PATTERN, count, usage.last_untreated_at.get(user_id, ""), found_on)
        for user_id, count in await find_users_with_many_untreated_looks(context, treating)
        if user_id in usage.user_ids
    ]


async def _scan_requests(context: DigestContext, treating: TreatmentChecker) -> _Usage:
    """Read the requests since the last digest, and collect the signs of unusual use."""
    usage = _Usage()
    async for page in requests.page_requests(context.tx, *context.since_last):
        treated_looks = await treating.select_treated(look for request in page for look in request.looks)
        operators = await query_origins.load_request_operators(context.tx, [request.request_id for request in page])
        for request in page:
            operator = operators.get(request.request_id)
            user_id = build_operator_id(operator) if operator else request.requester_id
            if miss := read_miss(request):
                usage.misses[user_id].append(miss)
            usage.user_ids.add(user_id)
            account = await _load_account(context, usage, request.requester_id)
            if account is None:
                continue
            is_treated = any(look in treated_looks for look in request.looks)
            names = read_searched_names(request) if request.criteria else ()
            pattern = await _detect_name_pattern(context, names, account, is_treated=is_treated)
            if pattern:
                usage.pattern_times[user_id, _OPERATORS_NAME_PATTERN if operator else pattern].append(request.asked_at)
            if not is_treated and not _is_administrator(context, account):
                for patient_id in request.patient_ids:
                    usage.untreated_requests[patient_id][user_id] = request.asked_at
                    usage.last_untreated_at[user_id] = format_db_timestamp(request.asked_at)
    return usage


async def _load_account(context: DigestContext, usage: _Usage, account_id: str) -> Account | None:
    if account_id not in usage.accounts:
        usage.accounts[account_id] = await accounts.get(context.tx, account_id)
    return usage.accounts[account_id]


async def _scan_staff_searches(context: DigestContext, usage: _Usage) -> None:
    """Add the name patterns in administrators' other searches: patient audits, and searches for possible matches."""
    async for search in views.iter_staff_searches(context.tx, *context.since_last):
        account = await accounts.get(context.tx, search.requester_id)
        names = [_read_staff_criteria(search.criteria)]
        if account and (pattern := await _detect_name_pattern(context, names, account, is_treated=False)):
            key = (search.operator_id, _OPERATORS_NAME_PATTERN) if search.operator_id else (account.account_id, pattern)
            usage.pattern_times[key].append(search.asked_at)


def _read_staff_criteria(criteria_json: str) -> Criteria:
    """Return stored criteria without validating them. An audit stores the name from the records, which may be incomplete."""
    fields = json.loads(criteria_json)
    fields["date_of_birth"] = date.fromisoformat(fields["date_of_birth"])
    return Criteria.model_construct(**fields)


def _is_administrator(context: DigestContext, account: Account) -> bool:
    role = context.programme.roles.find(account.role)
    return role is not None and role.is_admin


async def _detect_name_pattern(
    context: DigestContext, names: Sequence[Criteria], account: Account, *, is_treated: bool
) -> str | None:
    """Return the pattern's name if a user searched for themselves or for a possible relative, or else None."""
    full_names = {Names.written(name.last_name, name.first_name).both for name in names}
    has_own_name = Names.written(account.last_name, account.first_name).both in full_names
    if has_own_name:
        registration = await registrations.get(context.tx, account.account_id)
        # If the registration has no date of birth, the name alone decides.
        if registration is not None and registration.applicant.date_of_birth in (None, names[0].date_of_birth):
            return OWN_RECORD
    has_last_name = has_own_name or name_words(account.last_name) in (name_words(name.last_name) for name in names)
    return SAME_LAST_NAME if has_last_name and not is_treated else None
