"""Define one row of a section of the digest."""

from dataclasses import dataclass, field
from datetime import date

from messages.earlier_digest import parse_digest_row


@dataclass(frozen=True, slots=True)
class DigestEntry:
    """One row of a section. It names ids, never persons (rule 27), and the Dashboard replaces the ids with names.

    For example, ``DigestEntry("was invited by {by}", reference="A1", by="A2")`` reads "A1, was invited by A2". Most rows need
    no more than that. The later fields serve follow-ups, and the ranking in ``handlers.operations.highlights``.
    """

    text: str
    reference: str = ""
    """The id of the account, ticket or other record that the row is about."""
    by: str = ""
    """The id of the user who appears in ``text`` as the placeholder ``{by}``."""
    separator: str = ","
    """The punctuation between ``reference`` and ``text``."""
    task: str = ""
    """The key of a follow-up within its section. If the task is about an account, the key begins with the account id."""
    newest: str = ""
    """The ISO time or date of the row's latest event, if more can come. A later one makes the row new, even if it was done."""
    number: int = 1
    """How many items the task stands for."""
    name: str = ""
    """The display name of ``reference`` in the task list, if it is not a person or a ticket. It may contain ``{by}``."""
    item: str = field(default="", compare=False)
    """What identifies the row from one day to the next, if neither ``task`` nor ``reference`` does."""
    since: date | None = field(default=None, compare=False)
    """The day on which the item began to wait, if that is known."""
    is_urgent: bool = field(default=False, compare=False)
    """Whether every email shows the row, and not only the first."""
    is_late: bool = field(default=False, compare=False)
    """Whether the row's latest event is a missed deadline. While that event is new, the row ranks above other new ones."""
    has_missed_deadline: bool = field(default=False, compare=False)
    """Whether a deadline was missed at any time. A later event, such as a reply, makes the row new, but not newly late."""
    new_number: int | None = field(default=None, compare=False)
    """How many of the items are new, if the row also stands for older ones."""

    @property
    def identity(self) -> str:
        """Return the name under which the daily email remembers the row: its most specific key, or else its text."""
        return self.item or self.task or self.reference or self.text

    def text_with(self, user: str) -> str:
        """Return the text, with this name or id for its user."""
        return self.text.replace("{by}", user, 1) if self.by else self.text

    def sentence(self, user: str | None = None) -> str:
        """Return the row as one line that begins with its reference."""
        text = self.text_with(user or self.by)
        return f"{self.reference}{self.separator} {text}" if self.reference and text else self.reference or text


def to_entry(row: DigestEntry | str) -> DigestEntry:
    """Return a row as an entry. Sections for earlier releases return plain sentences, which are parsed into their fields."""
    if not isinstance(row, str):
        return row
    parts = parse_digest_row(row)
    return DigestEntry(
        parts["text"], reference=parts["reference"], by=parts["by"], separator=parts.get("separator", ",")
    )


def format_times(number: int) -> str:
    """Format how often something happened: ``once``, ``3 times``."""
    return "once" if number == 1 else f"{number} times"
