"""Collect who accessed a patient's records, and the alerts that users posted about the patient (rules 28, 104, 124).

Only administrators and, for accesses, the patient see these.
"""

from collections import Counter
from collections.abc import Awaitable, Callable, Collection, Iterable, Iterator, Sequence
from functools import partial
from operator import itemgetter
from typing import Final, NamedTuple

from handlers.history.contents.cases import find_withholding_cases
from handlers.history.contents.patient_ids import PatientIds, load_patient_ids
from handlers.program.policy import Policy
from messages.history_report import Access, PostedAlert
from store.contract import Row, Transaction, parse_timestamp
from store.history import releases, views
from store.history.cases import Case
from store.patients.posted_alerts import load_by_patient_keys as load_posted_alerts

_ACCESS_MAX: Final = 2000


class _MessageKey(NamedTuple):
    """Identifies one access. A merged patient's report is logged under each of the patient's keys."""

    released_at: str
    seq: int
    viewer_name: str
    is_report: bool


class _MonthKey(NamedTuple):
    """Identifies a staff member's views in one month, which a patient's copy lists as one access."""

    viewer_id: str
    viewer_name: str
    year: int
    month: int


class AccessHistory(NamedTuple):
    """Who saw a patient's records, newest first."""

    accesses: tuple[Access, ...]
    is_cut: bool
    """Whether there were so many that the oldest may be missing."""


async def load_access_history(
    tx: Transaction, people: Collection[str], policy: Policy, *, is_for_patient: bool
) -> AccessHistory:
    """Return the access history of these patient IDs. Patients do not learn of open investigations (rule 104)."""
    rows = await _load_access_rows(tx, people)
    withheld_cases = await _select_withheld_cases(tx, rows) if is_for_patient else set()
    accesses: dict[_MessageKey | _MonthKey, Access] = {}
    for row in rows:
        if _read_case(row) not in withheld_cases:
            access = _describe_access(row, policy)
            accesses.setdefault(_identify_access(row, access, is_for_patient=is_for_patient), access)
    return AccessHistory(tuple(_limit_accesses(accesses.values())), is_cut=_exceeds_limit(rows))


def _exceeds_limit(rows: Iterable[Row]) -> bool:
    messages = {(row["is_report"], row["released_at"], row["seq"]) for row in rows}
    counts = Counter(is_report for is_report, _, _ in messages)
    return any(count > _ACCESS_MAX for count in counts.values())


def _limit_accesses(accesses: Iterable[Access]) -> Iterator[Access]:
    """Limit the reports and the staff's views separately, so that repeated views cannot push a report off the list."""
    counts: Counter[str] = Counter()
    for access in accesses:
        kind = "view" if access.is_office_work else "report"
        counts[kind] += 1
        if counts[kind] <= _ACCESS_MAX:
            yield access


def _identify_access(row: Row, access: Access, *, is_for_patient: bool) -> _MessageKey | _MonthKey:
    """Return what the rows share that are listed as one access."""
    if is_for_patient and access.is_office_work:
        return _MonthKey(row["viewer_id"], access.name, access.at.year, access.at.month)
    return _MessageKey(row["released_at"], row["seq"], row["name"], row["is_report"])


async def find_withheld_cases(tx: Transaction, people: Collection[str]) -> set[Case]:
    """Return the cases whose accesses the copy for these patient IDs omits."""
    return await _select_withheld_cases(tx, await _load_access_rows(tx, people))


async def _load_access_rows(tx: Transaction, people: Collection[str]) -> list[Row]:
    """Return the releases of these patients' fills, and the staff's views of their records, newest first."""
    ids = await load_patient_ids(tx, people)
    keys = ids.stored_keys
    load_releases = partial(releases.load_by_patient_keys, tx, keys)
    wanted = _ACCESS_MAX + 1  # The additional access shows that the list is cut.
    # A report has a row for each key, or for each namesake that it combines.
    rows = await _load_own_rows(load_releases, ids, wanted=wanted * (len(keys) + len(people)))
    for key in sorted(keys):
        rows += await _load_own_rows(partial(views.load_staff_views, tx, key), ids, wanted=wanted)
    return sorted(rows, key=itemgetter("released_at", "seq"), reverse=True)


async def _load_own_rows(
    load_newest: Callable[..., Awaitable[Sequence[Row]]], ids: PatientIds, *, wanted: int
) -> list[Row]:
    """Return all rows about these patients, or at least ``wanted``. Those of a namesake share the key, and must not count."""
    limit = wanted
    while True:
        rows = await load_newest(limit=limit)
        own_rows = [row for row in rows if ids.covers(row["patient_id"], row["released_at"])]
        if len(rows) < limit or len(own_rows) >= wanted:
            return own_rows
        limit *= 2


def _read_case(row: Row) -> Case:
    """Return the case of the request behind an access. An administrator's view of that request belongs to the case too."""
    return Case(row["case_holder_id"] or "", row["case_number"])


async def _select_withheld_cases(tx: Transaction, rows: Iterable[Row]) -> set[Case]:
    cases = {_read_case(row) for row in rows if row["case_number"]}
    return {case for case in cases if await find_withholding_cases(tx, case)}


def _describe_access(row: Row, policy: Policy) -> Access:
    name = f"System operator {row['operator']}, using the account of {row['name']}" if row["operator"] else row["name"]
    accessed_at = parse_timestamp(row["released_at"]).astimezone(policy.zone)
    return Access(
        at=accessed_at,
        name=name,
        role=row["role"],
        on_behalf_of=row["on_behalf_of"],
        is_office_work=None if row["is_report"] else True,
    )


async def posted_alerts(tx: Transaction, people: Collection[str], policy: Policy) -> tuple[PostedAlert, ...]:
    """Return the alerts that users posted about these patient IDs, newest first (rule 28)."""
    ids = await load_patient_ids(tx, people)
    return tuple(
        PostedAlert(
            posted_at=parse_timestamp(row["posted_at"]).astimezone(policy.zone),
            author=row["author"],
            concern=row["concern"],
            text=row["text"],
        )
        for row in await load_posted_alerts(tx, ids.stored_keys)
        # The column "part" is the ID's suffix.
        if ids.covers(row["patient_key"] + row["part"], row["posted_at"])
    )
