"""Keep a pasted list of patients for one user in one browser. It is encrypted, and the back end never receives it.

The list outlasts a session that times out. Signing out deletes it.
"""

from collections.abc import Mapping
from datetime import date, datetime
from typing import Final, Literal

from pydantic import BaseModel, Field, ValidationError

from frontends.portal.pasted_headers import Columns
from frontends.portal.pasted_patients import PastedRow
from frontends.portal.request_context import RequestContext
from frontends.portal.session_cache import SessionCache
from messages.values.ages import compute_age

SKIPPED: Final = "skipped"
"""The outcome of a row that the user has passed over."""
WARNED: Final = "warned"
"""The outcome of a row whose report has a current warning."""
CAUTIONED: Final = "cautioned"
"""The outcome of a row whose report has a caution, but no current warning."""
MAY_HAVE_FILLS: Final = "may-have-fills"
"""The outcome of a row whose patient was not found, but may have fills that could not be searched."""
REQUEST_STATES: Final = {WARNED: "complete", CAUTIONED: "complete", MAY_HAVE_FILLS: "no-data"}
"""The state of the request behind each outcome that says more than that state."""
NOT_MY_SUPERVISOR: Final = "-"
"""Stands in place of a supervisor's ID for a provider whose rows are not searched."""


class Schedule(BaseModel):
    """A pasted list, and how far the user has come."""

    list_id: str
    """A random ID, so that a button on an older page cannot search for a row of a newer list."""
    text: str
    rows: list[PastedRow]
    stage: Literal["columns", "unusable", "patients"] = "patients"
    """Whether the user must select the columns, or has said that one is missing. ``rows`` is then that of an earlier text."""
    columns: Columns | None = None
    """The columns that the user has selected."""
    corrections: dict[str, PastedRow] = Field(default_factory=dict)
    """The rows that the user has corrected or decided on, by their line's text, so that they outlast an edit of the list."""
    is_confirmed: bool = False
    """Whether the user has confirmed that these are current patients, and has chosen their supervisors."""
    supervisor: str | None = None
    """A delegate's supervisor for a list without a provider column."""
    supervisors_by_provider: dict[str, str] = Field(default_factory=dict)
    outcomes: dict[int, str] = Field(default_factory=dict)
    """The outcome of each search so far, by line number."""
    last_line: int = 0
    """The line after which the list continues. It was searched last, or precedes a corrected one."""
    paused_until: datetime | None = None

    def list_remaining(self, after_line: int = 0) -> list[PastedRow]:
        """Return the patients who were not searched yet, beginning with those after a line."""
        remaining = [row for row in self.rows if self.can_search(row) and row.line not in self.outcomes]
        return sorted(remaining, key=lambda row: row.line <= after_line)

    def find_row(self, line: str | None) -> PastedRow | None:
        """Return the row with a line number from a form or URL."""
        return next((row for row in self.rows if str(row.line) == line), None)

    def find_current_row(self, list_id: str | None, line: str | None) -> PastedRow | None:
        """Return the row that a URL names, unless the list has since been replaced or awaits its columns."""
        return self.find_row(line) if list_id == self.list_id and self.stage == "patients" else None

    def list_providers(self) -> list[str]:
        """Return the providers of the patients, or nothing if the list has no provider column."""
        if all(row.provider is None for row in self.rows):
            return []
        return list(dict.fromkeys(row.provider or "" for row in self.rows if row.patient))

    def get_supervisor(self, row: PastedRow) -> str | None:
        """Return the supervisor whom a delegate has chosen for a row."""
        return self.supervisors_by_provider.get(row.provider or "", self.supervisor)

    def can_search(self, row: PastedRow) -> bool:
        """Return whether a row has a patient, and is not for a provider whom the user has ruled out."""
        return row.patient is not None and self.get_supervisor(row) != NOT_MY_SUPERVISOR

    def list_undecided_infants(self, today: date) -> list[PastedRow]:
        """Return the rows with a date within the last year, which may be that of a visit, or with an unclear century."""
        return [
            row
            for row in self.rows
            if row.patient
            and (row.is_century_unclear or compute_age(row.patient.date_of_birth, today) < 1)
            and self._get_line_text(row) not in self.corrections
        ]

    def choose_supervisors(self, supervisor: str | None, by_provider: Mapping[str, str]) -> None:
        """Store a delegate's choice. A patient who was searched for another supervisor must be searched again."""
        before = {row.line: self.get_supervisor(row) for row in self.rows}
        self.supervisor = supervisor
        self.supervisors_by_provider = dict(by_provider)
        for row in self.rows:
            if self.get_supervisor(row) != before[row.line] and self.outcomes.get(row.line) != SKIPPED:
                self.outcomes.pop(row.line, None)

    def correct(self, row: PastedRow) -> None:
        """Replace the row of one line. The user has looked at its patient, so only a new provider needs confirmation."""
        self.corrections[self._get_line_text(row)] = row
        position = [other.line for other in self.rows].index(row.line)
        if self.rows[position].search_key != row.search_key:
            self.outcomes.pop(row.line, None)
            self.last_line = min(self.last_line, self.rows[position - 1].line if position else 0)
        self.rows[position] = row
        has_unassigned_provider = any(name not in self.supervisors_by_provider for name in self.list_providers())
        if self.supervisors_by_provider and has_unassigned_provider:
            self.is_confirmed = False

    def replace_rows(self, rows: list[PastedRow]) -> None:
        """Take the rows of ``text`` after an edit. Unchanged patients keep their outcomes, and new ones need confirmation."""
        earlier_outcomes = self._collect_outcomes_by_patient()
        last_patient = next((row.search_key for row in self.rows if row.line == self.last_line), None)
        self.rows = [self._apply_correction(row) for row in rows]
        patients = {row.line: row.search_key for row in self.rows if row.patient}
        self.outcomes = {line: outcome for line, key in patients.items() if (outcome := earlier_outcomes.get(key))}
        self.last_line = next((line for line, key in patients.items() if key == last_patient), 0)
        has_new_patient = any(key not in earlier_outcomes for key in patients.values())
        if has_new_patient:
            self.is_confirmed = False
        self.stage = "patients"

    def _collect_outcomes_by_patient(self) -> dict[str, str | None]:
        """Return each patient's outcome by search key. If a correction has made two rows equal, the more important wins."""
        ranked_rows = sorted(self.rows, key=lambda row: _rank_outcome(self.outcomes.get(row.line)))
        return {row.search_key: self.outcomes.get(row.line) for row in ranked_rows if row.patient}

    def _apply_correction(self, row: PastedRow) -> PastedRow:
        """Return the row with its corrected patient. The provider follows the text, whose headings may have changed."""
        corrected = self.corrections.get(self._get_line_text(row), row)
        return corrected.model_copy(update={"line": row.line, "provider": row.provider})

    def _get_line_text(self, row: PastedRow) -> str:
        return self.text.splitlines()[row.line - 1]


def _rank_outcome(outcome: str | None) -> tuple[bool, ...]:
    """Return a sort key that gives this order: no outcome, a skip, a search, one with a caution, and one with a warning."""
    return outcome is not None, outcome != SKIPPED, outcome in REQUEST_STATES, outcome == WARNED


async def load_schedule(context: RequestContext) -> Schedule | None:
    """Return the user's list, if there is one."""
    try:
        schedule = Schedule.model_validate_json(await _open_cache(context, context.identity).get("list") or b"")
    except ValidationError:  # There is none, or it has expired.
        return None
    await _note_patients(context, schedule)
    return schedule


async def save_schedule(context: RequestContext, schedule: Schedule) -> bool:
    """Keep the list for another hour, and return whether that worked."""
    await context.note_taking_effect()
    await _note_patients(context, schedule)
    cache = _open_cache(context, context.identity)
    return await cache.put("list", schedule.model_dump_json().encode(), is_of_user=True)


async def _note_patients(context: RequestContext, schedule: Schedule) -> None:
    """Outdate the buttons of other tabs when a line comes to stand for another patient or supervisor."""
    patients = [(row.line, row.patient, schedule.get_supervisor(row)) for row in schedule.rows]
    await context.note_shown(f"schedule {schedule.list_id}", patients)


async def delete_schedule(context: RequestContext) -> None:
    """Delete the user's list. The session of a user who signs out may have timed out, so the form's author counts too."""
    for owner in {context.signed_out_identity or context.identity, context.form_author}:
        await _open_cache(context, owner).clear()


def _open_cache(context: RequestContext, owner: str) -> SessionCache:
    return SessionCache(context.site, context.browser, topic=f"schedule {owner}")
