"""Let each feature declare, in its ``reminders.py``, how to check its emails just before they are sent.

A reminder waits in the outbox until 6:30 AM, and for as long as the mail server or the quota delays it. Its reader may act in the
meantime. The relay therefore calls the reminder's check, which updates the template variables or withholds the email.

Every email of a scheduled job needs ``@reminder``, unless ``tests/helpers/declared.py`` says why it cannot become outdated.
"""

import re
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from datetime import date
from functools import cache, lru_cache
from typing import Final, NamedTuple

from pydantic import JsonValue

from handlers.context import Context
from handlers.registry import feature_modules
from store.messaging.outbox import LeasedMessage

DAY: Final = r"\d{4}-\d\d-\d\d"
OWNER_AND_DAY: Final = rf"(?P<owner>.+):(?P<position>{DAY})"
DAY_AND_ADDRESS: Final = rf"(?P<position>{DAY}):(?P<owner>.+)"

_SERIES_DAYS: Final = 366
"""How far back a series is read. An older reminder can still be waiting only if the site was down for more than a year."""

type Variables = Mapping[str, JsonValue]


class Withhold(NamedTuple):
    """The result of a check that discards an email, or has it checked again in a few seconds."""

    reason: str
    is_final: bool = True


NO_LONGER_TRUE: Final = Withhold("the reminder no longer applies")
REPLACED: Final = Withhold("replaced by a newer reminder")
AWAITS_OTHER_RELAY: Final = Withhold("another relay is working on an earlier reminder", is_final=False)


@dataclass(slots=True, kw_only=True)
class QueuedEmail(Context):
    """The context of a check, which may only read."""

    mail: LeasedMessage
    variables: Variables
    """The template variables as they were queued, possibly by an earlier release."""
    key: re.Match[str]
    """The named parts of the deduplication key."""
    leased_by: str
    """The relay that is about to send the email."""

    @property
    def owner(self) -> str:
        """Return the account, request or address that the reminder is about."""
        return self.key["owner"]

    @property
    def is_from_today(self) -> bool:
        """Return whether a reminder whose ``position`` is a date was written for today."""
        return self.key["position"] >= self.today.isoformat()

    def keep_if(self, is_true: bool) -> Variables | Withhold:
        """Return the result of a check that changes no variable."""
        return self.variables if is_true else NO_LONGER_TRUE

    def replace_in_key(self, part: str, value: str) -> str:
        """Return the deduplication key of a related email, which differs in one named part."""
        start, end = self.key.span(part)
        return f"{self.key.string[:start]}{value}{self.key.string[end:]}"


type Check = Callable[[QueuedEmail], Awaitable[Variables | Withhold]]
type ListPositions = Callable[[QueuedEmail], Sequence[str]]


class ReminderType(NamedTuple):
    """The declaration of the reminders with one template."""

    key_pattern: re.Pattern[str]
    check: Check
    list_positions: ListPositions


_declared: dict[str, ReminderType] = {}


def _list_days(email: QueuedEmail) -> Sequence[str]:
    return _list_days_through(date.fromisoformat(email.key["position"]), email.today)


@lru_cache(maxsize=32)  # A morning's thousands of reminders have only a few different days.
def _list_days_through(own_day: date, today: date) -> tuple[str, ...]:
    days = range(own_day.toordinal() - _SERIES_DAYS, max(own_day, today).toordinal() + 1)
    return tuple(date.fromordinal(day).isoformat() for day in days)


def reminder(
    *templates: str, key: str | None = OWNER_AND_DAY, positions: ListPositions = _list_days
) -> Callable[[Check], Check]:
    """Register the check of these emails.

    Args:
        templates: the names of the emails.
        key: a regular expression for the deduplication key after the template's name, or None for any key. An email whose
            key does not match is sent unchecked. Emails that differ only in the group ``position`` form a series, of which
            only the newest is sent, and at most one a day.
        positions: returns the values that ``position`` can have, oldest first. By default, they are dates.
    """

    def register(check: Check) -> Check:
        pattern = re.compile(".*" if key is None else rf"[\w.]+:{key}", re.DOTALL)
        _declared.update(dict.fromkeys(templates, ReminderType(pattern, check, positions)))
        return check

    return register


@cache
def reminder_types() -> Mapping[str, ReminderType]:
    """Return the declarations of all reminders, by template."""
    list(feature_modules("reminders"))  # Importing each feature's ``reminders.py`` registers its checks.
    return _declared
