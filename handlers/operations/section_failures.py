"""Keep a failing section of the Dashboard or the daily email from hiding the others, or from losing its news (rule 11)."""

import json
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass, field, replace
from datetime import date
from pathlib import PurePath
from traceback import extract_tb
from typing import Literal, Self

from handlers.context import Context
from handlers.digest import DigestContext, DigestEntry, Section, SectionRows, first_rows, sections
from handlers.operations._section_alerts import SECTION_UNAVAILABLE, load_section_failures
from handlers.operations.alert_keys import AlertKey
from handlers.sweeps import can_skip
from messages.errors import StoreTooSlow
from store.engines.reading import NeedsWriter
from store.engines.savepoints import resume_after_failure
from store.operations import digest_sections, failures

type _MissedEmails = Mapping[str, Mapping[date, date]]
"""Each section's ``DigestContext.missed_emails``, by its key.

For example, a section that failed on Tuesday and on Wednesday has ``{Tuesday: Monday, Wednesday: Monday}``, so its news in
Thursday's email begins on Monday.
"""


@dataclass(slots=True)
class SectionReader:
    """Reads the sections of one email, or of one view of the Dashboard."""

    _digest: DigestContext
    _alert_key: str
    _missed_emails: _MissedEmails
    _errors: dict[str, str] = field(default_factory=dict)

    @classmethod
    async def load(cls, digest: DigestContext, shown_in: Literal["Dashboard", "daily email"]) -> Self:
        """Return a reader that knows which earlier emails lacked a section."""
        return cls(digest, AlertKey(SECTION_UNAVAILABLE, shown_in).text, await _load_missed_emails(digest))

    async def read[T](self, section: Section, build: Callable[[DigestContext, Section], Awaitable[T]]) -> T:
        """Return what ``build`` makes of a section or, if that fails, of a notice in its place."""
        context = self._build_context(section)
        try:
            result = await build(context, section)
        except Exception as error:
            if not _is_fault_of_section(error):
                raise
            await resume_after_failure(context.tx)
            self._errors[section.key] = f"“{section.title}” failed with {_describe_error(error)}."
            return await build(context, _build_notice(section))
        self._digest.writes += context.writes
        return result

    def _build_context(self, section: Section) -> DigestContext:
        """Return a context whose periods begin at the last email that had this section."""
        missed = self._missed_emails.get(section.key, {})
        last_on = self._digest.last_on
        if last_on is not None and last_on in missed:
            last_on = missed[last_on]
        return replace(self._digest, last_on=last_on, missed_emails=missed, writes=[])

    async def store_missed_emails(self, context: Context) -> None:
        """Store which sections today's email lacks, and forget the emails before each section's baseline."""
        missed_by_key = {}
        for section in sections():
            own = self._build_context(section)
            missed = {day: earlier for day, earlier in own.missed_emails.items() if own.baseline_on < day < own.today}
            if section.key in self._errors:
                missed[own.today] = own.policy.local_date(own.since_last.start)
            if missed:
                missed_by_key[section.key] = missed
        if missed_by_key != self._missed_emails:
            await _save_missed_emails(context, missed_by_key)

    async def must_update_alert(self) -> bool:
        """Return whether a section has failed now, or did the last time."""
        stored = await load_section_failures(self._digest.tx, self._digest.now)
        return bool(self._errors) or any(failure.part == self._alert_key for failure in stored)

    async def update_alert(self, context: Context) -> None:
        """Raise or end the operator alert, after all sections were read."""
        if self._errors:
            await failures.record(context.tx, self._alert_key, " ".join(self._errors.values()), context.now)
        else:
            await failures.end(context.tx, self._alert_key, context.now)


async def _load_missed_emails(context: Context) -> _MissedEmails:
    stored = await digest_sections.load(context.tx, digest_sections.MISSED_EMAILS_POSITION)
    if stored is None:
        return {}
    _, content = stored
    return {
        key: {date.fromisoformat(day): date.fromisoformat(earlier) for day, earlier in missed.items()}
        for key, missed in json.loads(content).items()
    }


async def _save_missed_emails(context: Context, missed_by_key: _MissedEmails) -> None:
    content = {
        key: {day.isoformat(): earlier.isoformat() for day, earlier in missed.items()}
        for key, missed in missed_by_key.items()
    }
    await digest_sections.save(context.tx, digest_sections.MISSED_EMAILS_POSITION, context.today, json.dumps(content))


def _is_fault_of_section(error: Exception) -> bool:
    """Return whether the other sections can still be read. An outage, or the need for a write transaction, concerns all."""
    if isinstance(error, NeedsWriter):
        return False
    return can_skip(error) or isinstance(error, StoreTooSlow)


def _build_notice(section: Section) -> Section:
    """Return a section with one urgent task. So no portal or site's own template can conclude that there are no tasks."""

    async def find(_: DigestContext) -> SectionRows:
        text = "This section could not be loaded, so its items are neither shown nor counted."
        return first_rows([DigestEntry(text, is_urgent=True)])

    return Section(
        place=0,
        title=f"Unavailable: {section.title}",
        to_do="Please try the Dashboard again later, and tell your system administrator if this continues.",
        find=find,
        page="",
        needs_you=True,
        declared_key=section.key,
        is_unavailable=True,
    )


def _describe_error(error: Exception) -> str:
    """Return an error's type, and its last place in the business rules. Its text may have personal data."""
    frame = next(frame for frame in reversed(extract_tb(error.__traceback__)) if "/handlers/" in frame.filename)
    return f"{type(error).__name__} at {PurePath(frame.filename).name}:{frame.lineno}:{frame.name}"
