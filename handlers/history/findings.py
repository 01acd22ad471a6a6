"""Remember the unusual search activity that each daily email found, until it is marked as done or 30 days old (rule 115).

The findings cannot be computed again later. Some patterns count the requests of one day, and a state has too many requests to
read those of a month every morning.
"""

from __future__ import annotations

import json
from collections.abc import Sequence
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
    """Return the earlier and the new findings that are not done, added up for each user and pattern."""
    findings = [*await _load_earlier(context), *new_findings]
    done_through = await follow_ups.list_done(context.tx, _FOLLOW_UP, since=context.now - timedelta(days=TASK_DAYS))
    open_findings = [
        finding
        for finding in findings
        if finding.task not in done_through or done_through[finding.task] < finding.newest
    ]
    context.writes.append(partial(_store, findings=open_findings))
    totals: dict[str, Finding] = {}
    for finding in open_findings:
        earlier = totals.get(finding.task)
        totals[finding.task] = _add_up(earlier, finding) if earlier else finding
    return list(totals.values())


def _add_up(earlier: Finding, later: Finding) -> Finding:
    earlier_count = 0 if later.pattern == NO_TREATMENT_PATTERN else earlier.occurrences
    return later._replace(occurrences=earlier_count + later.occurrences, newest=max(earlier.newest, later.newest))


async def _load_earlier(context: DigestContext) -> list[Finding]:
    """Return the findings of earlier days, oldest first. The period since the last digest includes those of today's email."""
    stored = await digest_sections.load(context.tx, digest_sections.FINDINGS_POSITION)
    findings = [Finding(*fields) for fields in json.loads(stored[1])] if stored else []
    return [
        finding for finding in findings if 0 < (context.today - date.fromisoformat(finding.found_on)).days < TASK_DAYS
    ]


async def _store(context: Context, findings: Sequence[Finding]) -> None:
    await digest_sections.save(context.tx, digest_sections.FINDINGS_POSITION, context.today, json.dumps(findings))
