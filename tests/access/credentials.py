"""What the story has said about a license or registration. The statement with the latest date counts (rule 21)."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from datetime import date, datetime
from functools import reduce
from typing import Literal

from tests.access import exceptions
from tests.access.values import Receipt
from tests.simulation.story.script import ZONE

Validity = Literal["valid", "expired", "sanctioned", "unconfirmed"]


@dataclass(frozen=True, slots=True)
class Statement:
    """One message, or one row of a license list. None stands for an omitted field."""

    source: Literal["message", "list", "undated list", "administrator"]
    status: str | None
    last_valid_on: date | None = None
    as_of: datetime | None = None

    @property
    def is_sanction(self) -> bool:
        return self.status in ("suspended", "surrendered", "revoked")

    @property
    def is_lapse(self) -> bool:
        """Return whether it says that the credential had already ended, without a sanction."""
        is_past = self.last_valid_on is not None and self.last_valid_on < self.as_of.astimezone(ZONE).date()
        return self.status == "lapsed" or (self.status in ("active", None) and is_past and self.source == "list")


@dataclass(eq=False)
class Credential:
    """A number with its statements. Steps decide it like the values of ``values.py``."""

    number: str
    _statements: dict[int, Statement] = field(default_factory=dict)

    counts_on_receipt = True
    """The licensing office's decision is a fact, whether or not its holder has an account yet."""

    def is_superseded(self, statement: Statement, receipt: Receipt) -> bool:
        as_of = statement.as_of or receipt.at
        return any((other.as_of, no) > (as_of, receipt.no) for no, other in self._statements.items())

    def decide(self, statement: Statement, receipt: Receipt) -> None:
        self._statements[receipt.no] = replace(statement, as_of=statement.as_of or receipt.at)

    def assess(self, today: date) -> Validity:
        if not self._statements:
            return "valid"
        in_order = sorted(self._statements, key=lambda no: (self._statements[no].as_of, no))
        last = reduce(_choose, (self._statements[no] for no in in_order))
        if last.is_sanction:
            return "sanctioned"
        if last.is_lapse:
            return "expired"
        if last.status == "active_in_renewal" or today <= (last.last_valid_on or date.max):
            return "valid"
        return "unconfirmed" if exceptions.does_expiration_await_a_list(last) else "expired"


def _choose(earlier: Statement, later: Statement) -> Statement:
    """Return what is known after two statements. A missing value grants nothing."""
    if exceptions.is_too_weak(later, earlier):
        return earlier
    is_dateless_row = later.source == "list" and later.status in ("active", None) and later.last_valid_on is None
    if earlier.is_sanction and later.status is None:
        return earlier
    if is_dateless_row and earlier.status in ("active", None):
        return earlier
    return later
