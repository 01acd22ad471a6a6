"""Remember the unusual search activity that each daily email found, until it is marked as done or 30 days old (rule 115).

The findings cannot be computed again later. Some patterns count the requests of one day, and a state has too many requests to
read those of a month every morning.
"""

import json
from collections.abc import Mapping, Sequence
from datetime import date, timedelta
from functools import partial
from typing import Final, NamedTuple

from handlers.context import Context
from handlers.digest import TASK_DAYS, DigestContext
from store.operations import digest_sections, follow_ups

_FOLLOW_UP: Final = "unusual-use"
NO_TREATMENT_PATTERN: Final = "no treatment"
"""The only pattern whose count covers a whole period, and so includes the counts of the earlier emails."""


class Finding(NamedTuple):
    """How often one daily email found a pattern in one user's searches."""

    user_id: str
    pattern: str
    occurrences: int
    newest: str
    """The ISO time of the last occurrence. It is empty if that was before the previous email."""
    found_on: str
    """The ISO date of the email."""

    @property
    def task(self) -> str:
        """Return the key of the follow-up."""
        return f"{self.user_id} {self.pattern}"


async def add_open_findings(context: DigestContext, new_findings: Sequence[Finding]) -> list[Finding]:
    """Return the earlier and the new findings that are not done, added up for each user and pattern.

    This also adds a step to ``context.writes``, with which the daily email's job stores them for the next day.
    """
    findings = [*await _load_earlier(context), *new_findings]
    done_through = await follow_ups.list_done(context.tx, _FOLLOW_UP, since=context.now - timedelta(days=TASK_DAYS))
    open_findings = [finding for finding in findings if not _is_done(finding, done_through)]
    context.writes.append(partial(_store, findings=open_findings))
    return _sum_by_task(open_findings)


def _is_done(finding: Finding, done_through: Mapping[str, str]) -> bool:
    """Return whether an administrator has marked the task as done, and the pattern has not occurred since then."""
    if finding.task not in done_through:
        return False
    has_later_occurrence = finding.newest > done_through[finding.task]
    return not has_later_occurrence


def _sum_by_task(findings: Sequence[Finding]) -> list[Finding]:
    """Return each task's last finding, with its total. The findings must come oldest first."""
    totals: dict[str, Finding] = {}
    for finding in findings:
        earlier = totals.get(finding.task)
        totals[finding.task] = _add_up(earlier, finding) if earlier else finding
    return list(totals.values())


def _add_up(earlier: Finding, later: Finding) -> Finding:
    """Combine two findings: 2 searches on Monday and 3 on Tuesday make 5. Counts of 20 and 23 for a whole period make 23."""
    earlier_count = 0 if later.pattern == NO_TREATMENT_PATTERN else earlier.occurrences
    return later._replace(occurrences=earlier_count + later.occurrences, newest=max(earlier.newest, later.newest))


async def _load_earlier(context: DigestContext) -> list[Finding]:
    """Return the findings of earlier days, oldest first. The caller finds today's again, so they would count twice."""
    stored = await digest_sections.load(context.tx, digest_sections.FINDINGS_POSITION)
    if stored is None:
        return []
    _stored_on, findings_json = stored
    findings = [Finding(*fields) for fields in json.loads(findings_json)]
    expired_on = context.today - timedelta(days=TASK_DAYS)
    return [finding for finding in findings if expired_on < date.fromisoformat(finding.found_on) < context.today]


async def _store(context: Context, findings: Sequence[Finding]) -> None:
    await digest_sections.save(context.tx, digest_sections.FINDINGS_POSITION, context.today, json.dumps(findings))
