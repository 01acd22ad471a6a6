"""Read the search history for audits: what one user asked about patients, or who asked about one patient (rule 124).

The history is combined from several logs: requests for patient reports, releases of fills, refusals, other queries
and views, and audits themselves.
"""

import json
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any, Final, Literal, NamedTuple, cast

from messages.history import Criteria
from store.contract import Row, Transaction, parse_timestamp
from store.fields import collect_parameters, run_with_attribute_parameters
from store.history.approvals import parse_pages

# Someone audited one user's searches, audited the searches about one patient, or reopened an earlier reply.
AuditAct = Literal["user_audit", "patient_audit", "reopened"]

_STEP_MIN: Final = 100
"""A step reads at least this many entries, so that a nearly full page does not take a step for each entry of someone else."""
_USER_STATEMENTS: Final = (
    "searches.requests_by",
    "searches.releases_by",
    "searches.refusals_by",
    "searches.queries_by",
    "searches.audits_by",
    "searches.decisions_by",
    "views.by_viewer",
    "views.by_delegates",
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Search:
    """One entry of the search history: what one message asked for or received. Fields that do not apply are empty."""

    asked_at: datetime
    seq: int
    """The sequence number of the message."""
    act: Literal["request", "released", "refused", "query"] | AuditAct
    """The kind of entry."""
    requester_id: str
    on_behalf_of: str = ""
    """The supervisor's account, if a delegate asked."""
    state: str = ""
    """The state of the request, or the error code of a refusal."""
    audience: str = ""
    """The kind of reader, which decides what the report shows."""
    criteria: str = ""
    """The patient's details that were searched for, as JSON. ``other_names`` and ``animal`` add to them."""
    other_names: str = ""
    animal: str = ""
    subject: str = ""
    """The prescriber, pharmacy or user that was asked about, if it was not a patient."""
    case_number: str = ""
    reason: str = ""
    persons: str = "[]"
    """The candidates that were offered as a choice, as JSON."""
    patient_ids: tuple[str, ...] = ()
    """The patients whose fills were released."""
    patient_id: str = ""
    """The patient of a query, or the patient by whom this entry was found."""
    view: str = ""
    """Where the user saw the patient of a query, as a ``views.ViewKind``, or else "denial" or "take_back". It is empty
    for the user's own lists."""
    operator: str = ""
    """The operator of a command that read the database. Such an entry has no message, and the ``seq`` 0."""

    @property
    def place(self) -> tuple[datetime, int]:
        """Return the key that sorts entries by time."""
        return self.asked_at, self.seq


class Span(NamedTuple):
    """The period from ``from_at`` to ``to_at``. At exactly ``to_at``, it includes only the messages before ``before_seq``."""

    from_at: datetime
    to_at: datetime
    before_seq: int


class _StartQuery(NamedTuple):
    """Finds the time since which some of the logs have a number of entries. It has no row if they have fewer."""

    statement: str
    values: Mapping[str, str]


async def by_user(tx: Transaction, account_id: str, span: Span, *, limit: int) -> list[Search]:
    """Return the newest entries by a user and by that user's delegates: all of them, or at least ``limit``."""

    async def read(step: Span) -> list[Search]:
        return await _run_queries(tx, _USER_STATEMENTS, step, account_id=account_id, limit=limit)

    user = {"account_id": account_id}
    start_queries = [_StartQuery("searches.start_by", user), _StartQuery("searches.start_of_releases_by", user)]
    return await _read_newest(tx, span, start_queries, read, limit=limit)


async def by_operator(tx: Transaction, operator_id: str, span: Span, *, limit: int) -> list[Search]:
    """Return the newest entries that an operator made under users' accounts: all of them, or at least ``limit``."""
    found: list[Search] = []
    while len(found) < limit:
        parameters = collect_parameters("query_origins.by_operator", span, operator_id=operator_id, limit=_STEP_MIN)
        queries = await tx.rows("query_origins.by_operator", **parameters)
        for query in queries:
            asked_at, seq = parse_timestamp(query["asked_at"]), query["seq"]
            moment = Span(from_at=asked_at, to_at=asked_at, before_seq=seq + 1)
            entries = await _run_queries(tx, _USER_STATEMENTS, moment, account_id=query["account_id"], limit=limit)
            found += [entry for entry in entries if entry.seq == seq]
            span = span._replace(to_at=asked_at, before_seq=seq)
        if len(queries) < _STEP_MIN:
            break
    return found


async def by_patient(
    tx: Transaction,
    keys: Iterable[str],
    birth_dates: Iterable[str],
    span: Span,
    read: Callable[[Span], Awaitable[list[Search]]],
    *,
    limit: int,
) -> list[Search]:
    """Return the newest entries about a patient: all of them, or at least ``limit``.

    ``read`` returns the patient's entries in a part of the period, which it selects from ``by_key`` and ``by_birth_date``.
    """
    start_queries = [_StartQuery("searches.start_born_on", {"born_on": born_on}) for born_on in birth_dates]
    start_queries += [_StartQuery("searches.start_of", {"key": key}) for key in keys]
    return await _read_newest(tx, span, start_queries, read, limit=limit)


async def _read_newest(
    tx: Transaction,
    span: Span,
    start_queries: Sequence[_StartQuery],
    read: Callable[[Span], Awaitable[list[Search]]],
    *,
    limit: int,
) -> list[Search]:
    """Read a period backward in steps until there are enough entries, so that the cost does not depend on its length."""
    found: list[Search] = []
    while len(found) < limit:
        step = await _find_step(tx, span, start_queries, wanted=max(limit - len(found), _STEP_MIN))
        if step is None:
            return found + await read(span)
        found += await read(step)
        span = Span(from_at=span.from_at, to_at=step.from_at, before_seq=0)
    return found


async def _find_step(tx: Transaction, span: Span, start_queries: Sequence[_StartQuery], *, wanted: int) -> Span | None:
    """Return the newest part of a period that has enough entries, or None if the whole period must be read."""
    step = None
    for query in start_queries:  # Each query can only shorten the step.
        parameters = collect_parameters(query.statement, step or span, limit=wanted, **query.values)
        if start := await tx.row(query.statement, **parameters):
            step = span._replace(from_at=parse_timestamp(start["asked_at"]))
    return step


async def by_key(tx: Transaction, key: str, span: Span) -> list[Search]:
    """Return the entries in which a patient with this key was released, offered as a choice, queried or viewed."""
    statements = (
        "searches.releases_of",
        "searches.offers_of",
        "searches.queries_of",
        "searches.decisions_of",
        "views.of_key",
    )
    return await _run_queries(tx, statements, span, key=key)


async def by_birth_date(tx: Transaction, born_on: str, span: Span) -> list[Search]:
    """Return the searches in which a user typed this birth date, and the views of such searches."""
    statements = ("views.born_on", "searches.requests_born_on", "searches.audits_born_on", "searches.decisions_born_on")
    return await _run_queries(tx, statements, span, born_on=born_on)


async def _run_queries(tx: Transaction, statements: Iterable[str], span: Span, **values: object) -> list[Search]:
    """Run each query for the period, and return all entries."""
    searches: list[Search] = []
    for statement in statements:
        rows = await tx.rows(statement, **collect_parameters(statement, span, **values))
        if statement.startswith("searches.decisions_"):
            searches += [entry for row in rows for entry in _read_decisions(row) if entry.asked_at >= span.from_at]
        else:
            searches += map(_read_search, rows)
    return [search for search in searches if search.place < (span.to_at, span.before_seq)]


def _read_decisions(row: Row) -> Iterator[Search]:
    """Yield the decision on an investigator's request, and its take-back. That is the investigator's, as it has no author."""
    request = dict(cast("Mapping[str, Any]", row))
    details = {
        name: request.get(name, "")
        for name in ("criteria", "other_names", "animal", "subject", "case_number", "patient_id")
    }
    released_ids = () if details["patient_id"] else tuple(json.loads(row["patient_ids"]))
    decision = Search(
        asked_at=parse_timestamp(row["decided_at"]),
        seq=row["decided_seq"] or 0,
        act="query",
        view="denial" if row["state"] == "denied" and not row["taken_back_at"] else "approval",
        requester_id=row["decided_by"],
        reason=row["decision_reason"],
        patient_ids=released_ids,
        **details,
    )
    yield decision
    if row["taken_back_at"]:
        taken_back = replace(
            decision, view="take_back", requester_id=row["requester_id"], reason=row["take_back_reason"]
        )
        yield replace(taken_back, asked_at=parse_timestamp(row["taken_back_at"]), seq=0)


def _read_search(row: Row) -> Search:
    # Each query returns only some of the fields. The others, and those that are NULL, keep their defaults.
    all_columns = dict(cast("Mapping[str, Any]", row))
    columns = {name: value for name, value in all_columns.items() if value is not None}
    columns["asked_at"] = parse_timestamp(row["asked_at"])
    columns["patient_ids"] = tuple(json.loads(columns.get("patient_ids", "[]")))
    pages = columns.pop("collected_pages", "[]")
    if row["act"] == "reopened" and any(page.seq == row["seq"] for page in parse_pages(pages)):
        columns["act"] = "released"  # A new page has new fills, even if an earlier page listed the same patients.
    return Search(**columns)


async def log_audit(
    tx: Transaction,
    act: AuditAct,
    requester_id: str,
    reason: str,
    *,
    subject: str = "",
    patient: Criteria | None = None,
    now: datetime,
    seq: int,
) -> None:
    """Log that a user audited the searches of a user (``subject``) or about a patient, and why.

    ``requester_id`` is the auditor's account, and ``patient`` has the details by which the auditor searched for the patient.
    """
    await run_with_attribute_parameters(
        tx,
        "searches.note_audit",
        requester_id=requester_id,
        act=act,
        subject=subject,
        criteria=patient.model_dump_json(exclude_none=True) if patient else "",
        born_on=patient.date_of_birth if patient else "",
        reason=reason,
        asked_at=now,
        seq=seq,
    )


async def log_offers(tx: Transaction, request_id: str, patient_ids: Iterable[str]) -> None:
    """Store that a request offered these patients as a choice."""
    for patient_id in patient_ids:
        await tx.run("searches.note_offer", patient_id=patient_id, request_id=request_id)
