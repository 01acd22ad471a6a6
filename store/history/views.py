"""Store the views of a patient that are no report, such as the comparison of a possible patient match (rule 124)."""

from __future__ import annotations

import json
from collections.abc import AsyncIterator, Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Literal, NamedTuple

from store.contract import Row, Transaction, format_db_timestamp, parse_timestamp
from store.fields import collect_parameters
from store.paging import PageKey, SortColumn, paged

ViewKind = Literal["report", "candidate", "query", "similar", "match", "match_search", "alert", "request"]
"""A ``report`` has fills, and a ``query`` is a user's own list or another system. ``AuditedSearch`` explains the other kinds."""

_PAGE = 500


@dataclass(frozen=True, slots=True, kw_only=True)
class View:
    """Who saw patient data, how, and why. Fields that do not apply are empty."""

    kind: ViewKind
    viewer_id: str
    """An account ID, an operator's ID, or the email address of an administrator who has no account."""
    role: str = ""
    on_behalf_of: str = ""
    """The supervisor's account, if the viewer is a delegate."""
    operator: str = ""
    """The operator's name, if a command read the database."""
    request_id: str = ""
    case_number: str = ""
    reason: str = ""
    criteria: str = ""
    """The patient's name and birth date as JSON, if the view is not of any patient's records."""


class NameSearch(NamedTuple):
    """A search by name, with its criteria as JSON."""

    requester_id: str
    criteria: str
    asked_at: datetime
    operator_id: str
    """This is empty unless a command made the search."""


async def insert(tx: Transaction, view: View, patients: Iterable[tuple[str, str]], *, now: datetime, seq: int) -> None:
    """Store the view for each patient, given as the key and the suffix of the ID. Both are empty with ``criteria``."""
    born_on = json.loads(view.criteria)["date_of_birth"] if view.criteria else ""
    rows = [
        collect_parameters("views.add", view, patient_key=key, part=suffix, born_on=born_on, viewed_at=now, seq=seq)
        for key, suffix in patients
    ]
    if rows:
        await tx.insert_all("views.add", [tuple(row.values()) for row in rows])


async def load_staff_views(tx: Transaction, key: str, *, limit: int) -> Sequence[Row]:
    """Return the views of a patient key by administrators and operators, newest first."""
    return await tx.rows("views.by_staff", key=key, most=limit)


async def iter_staff_searches(tx: Transaction, from_at: datetime, to_at: datetime) -> AsyncIterator[NameSearch]:
    """Yield the names that administrators entered in a period to audit a patient, or to find a possible patient match."""
    after: PageKey = {
        "from_at": SortColumn("asked_at", starts_after=format_db_timestamp(from_at)),
        "after": SortColumn("no", starts_after=0),
    }
    for statement in ("views.match_searches", "views.audit_searches"):
        async for rows in paged(tx, statement, page=_PAGE, after=after, to_at=format_db_timestamp(to_at)):
            for row in rows:
                if row["criteria"]:
                    asked_at = parse_timestamp(row["asked_at"])
                    yield NameSearch(row["requester_id"], row["criteria"], asked_at, row["operator_id"] or "")
