"""Send the emails of one batch to each address one after another, oldest first.

The emails to one address form a *line*. An urgent email has its place in the line too, but it starts without waiting.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Sequence

from messages.message import normalize_address
from store.messaging.outbox import LeasedMessage

type Email = Sequence[LeasedMessage]
"""The notices that are sent as one email, oldest first."""


class AddressLines:
    """Tracks which emails of a batch wait for an earlier one to the same address."""

    def __init__(self, urgent: Collection[str] = ()) -> None:
        self._urgent = urgent
        self._lines: dict[str, list[Email]] = defaultdict(list)
        """The unfinished emails to each address, oldest first."""
        self._waiting: dict[int, Email] = {}
        """The emails that may not start yet, by the outbox number of their first notice."""

    @property
    def waiting(self) -> Collection[Email]:
        """Return the emails that may not start yet."""
        return self._waiting.values()

    def line_up(self, emails: Sequence[Email]) -> list[Email]:
        """Take emails in the order of their priority, and return those that may start.

        The first email of a line gets the best place of any email behind it, so that it does not hold that one up.
        """
        for email in sorted(emails, key=_get_number):
            self._get_line(email).append(email)
            self._waiting[_get_number(email)] = email
        startable: list[Email] = []
        for email in emails:
            first = email if self.is_urgent(email) else self._get_line(email)[0]
            startable += self._take([first])
        return startable

    def is_urgent(self, email: Email) -> bool:
        """Return whether an email waits for no other."""
        return email[0].name in self._urgent

    def list_behind(self, email: Email) -> list[Email]:
        """Return the emails that wait for this one."""
        numbers = map(_get_number, self._get_line(email))
        return [self._waiting[number] for number in numbers if number > _get_number(email) and number in self._waiting]

    def remove(self, emails: Sequence[Email]) -> list[Email]:
        """Remove emails to one address, because they are finished or postponed. Return the one that may start now, if any."""
        line = self._get_line(emails[0])
        removed_numbers = set(map(_get_number, emails))
        line[:] = [email for email in line if _get_number(email) not in removed_numbers]
        self._take(emails)
        return self._take(line[:1])

    def _get_line(self, email: Email) -> list[Email]:
        return self._lines[normalize_address(email[0].destination)]

    def _take(self, emails: Iterable[Email]) -> list[Email]:
        """End the wait of these emails, and return those that were still waiting."""
        return [email for email in emails if self._waiting.pop(_get_number(email), None)]


def _get_number(email: Email) -> int:
    return email[0].no
