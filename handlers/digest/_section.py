"""Define a section of the digest.

A section is one of three kinds:

* *Tasks* (``needs_you``) are what an administrator can finish, such as registrations to approve.
* A *standing list* (``is_standing``) is one that a whole state never empties, such as prescribers without an account.
* *News* (neither flag) is what has happened since the last business day.

The remaining options are independent of each other, and most sections set none of them.
"""

import re
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, replace

from handlers.digest._context import DigestContext
from handlers.digest._entry import DigestEntry
from handlers.digest._rows import SectionRows

type Find = Callable[[DigestContext], Awaitable[SectionRows]]
type IsSlow = Callable[[DigestContext], Awaitable[bool]]
type AddDetails = Callable[[DigestContext, DigestEntry], Awaitable[DigestEntry]]
type Recheck = Callable[[DigestContext, Sequence[DigestEntry]], Awaitable[SectionRows]]


@dataclass(frozen=True, slots=True)
class Section:
    """A titled list in the daily email and on the Dashboard."""

    place: int
    """The section's position in the digest. It also identifies the section in the store."""
    title: str
    to_do: str
    """The instruction for administrators."""
    find: Find
    """Loads the rows."""
    page: str
    """The page that a row opens (``notifier.pages``). The ``reference`` of a row is its id there."""
    needs_you: bool
    """Whether the administrators must do something. The subject of the email counts only these sections."""
    is_listed: bool = True
    """Whether the Dashboard has the section too."""
    about: str = ""
    """What the ``reference`` of each row names, if the section has no page that says so."""
    is_slow: IsSlow | None = None
    """Return whether the rows take too long for a page. The Dashboard then shows those of the last email."""
    follow_up: str = ""
    """The name under which administrators mark the rows as done, if the section has follow-ups."""
    code_descriptions: Mapping[str, str] | None = None
    """What the email shows in place of the code with which a row's text begins. The stored row keeps the code."""
    is_standing: bool = False
    """Whether this is a standing list. On a large site, the Dashboard shows its first rows as of the last email."""
    add_details: AddDetails | None = None
    """Adds what takes a query of its own to a row. It is called only for the rows that the Dashboard or a page shows."""
    recheck: Recheck | None = None
    """Returns which rows of the last email are still open. A large site's Dashboard calls it if ``find`` reads all accounts."""
    depends_on_reader: bool = False
    """Whether ``find`` hides rows from some administrators. It is then called for each recipient of the email."""
    is_for_support_staff: bool = False
    """Whether the rows are tickets that the support staff get in an email of their own."""
    declared_key: str = ""
    """The ``key`` in the section's declaration. Portals request it, so it never changes after a release."""
    leads_when_urgent: bool = False
    """Whether its urgent rows precede those of other sections, because no other email or alert reports them."""
    is_unavailable: bool = False
    """Whether this is the notice that takes the place of a section that has failed."""

    @property
    def key(self) -> str:
        """Return the name by which the section's complete list is requested."""
        # Only the sections of outside programs declare no key.
        return self.declared_key or self.follow_up or "-".join(re.findall(r"\w+", self.title.lower().replace("'", "")))

    @property
    def is_news(self) -> bool:
        """Return whether the section has only what happened since the last business day."""
        return not self.needs_you and not self.is_standing

    @property
    def keeps_rows(self) -> bool:
        """Return whether the email's rows are stored, because the Dashboard may show them instead of calling ``find``."""
        return self.is_standing or self.is_slow is not None or self.recheck is not None

    def format_email_row(self, entry: DigestEntry) -> str:
        """Return a row as the email shows it."""
        code, parenthesis, rest = entry.text.partition(" (")  # The text is like "own record (2 searches)".
        description = (self.code_descriptions or {}).get(code, code)
        return replace(entry, text=f"{description}{parenthesis}{rest}").sentence()
