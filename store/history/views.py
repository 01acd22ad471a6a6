"""Store the views of a patient that are no report, such as the comparison of a possible patient match (rule 124)."""

import json
from collections.abc import AsyncIterator, Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Literal, NamedTuple

from store.contract import Row, Transaction, format_db_timestamp, parse_timestamp, to_stored_value
from store.fields import collect_parameters
from store.paging import PageKey, SortColumn, paged

ViewKind = Literal["report", "candidate", "query", "similar", "match", "match_search", "alert", "request", "approval"]
"""Where the patient was seen.

* ``report``: in a report with fills.
* ``candidate``, ``similar``: among the results of a search, as a person who was not selected or who is only similar.
* ``query``: in a user's own list, or through another system.
* ``match``, ``match_search``: in a possible patient match, or by searching the matches for a name.
* ``alert``, ``request``: in a patient alert, or in another user's request.
* ``approval``: in an investigator's request that the viewer approved.
"""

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
    """Store the view for each patient, given as the key and the suffix of the ID.

    A view with ``criteria`` is about no stored patient. It has one pair of empty texts, and is found by the birth date.
    """
    born_on = json.loads(view.criteria)["date_of_birth"] if view.criteria else ""
    rows = [
        collect_parameters("views.add", view, patient_key=key, part=suffix, born_on=born_on, viewed_at=now, seq=seq)
        for key, suffix in patients
    ]
    if rows:  # Each has the parameters in the order of the statement.
        await tx.insert_all("views.add", [tuple(map(to_stored_value, row.values())) for row in rows])


async def load_staff_views(tx: Transaction, key: str, *, limit: int) -> Sequence[Row]:
    """Return the views of a patient key by administrators and operators, newest first."""
    return await tx.rows("views.by_staff", key=key, limit=limit)


async def iter_staff_searches(tx: Transaction, from_at: datetime, to_at: datetime) -> AsyncIterator[NameSearch]:
    """Yield the names that administrators entered in a period: first to find a possible match, and then to audit a patient."""
    # The first page begins at ``from_at``, and each later one after the last row of the page before.
    after: PageKey = {
        "from_at": SortColumn("asked_at", starts_after=format_db_timestamp(from_at)),
        "after": SortColumn("no", starts_after=0),
    }
    for statement in ("views.match_searches", "views.audit_searches"):
        async for rows in paged(tx, statement, page=_PAGE, after=after, to_at=to_at):
            for row in rows:
                is_about_patient = bool(row["criteria"])  # The audit of a user has no criteria.
                if is_about_patient:
                    asked_at = parse_timestamp(row["asked_at"])
                    yield NameSearch(row["requester_id"], row["criteria"], asked_at, row["operator_id"] or "")
