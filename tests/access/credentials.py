"""What the story has said about a license or registration. The statement with the latest date counts (rule 21)."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from datetime import date, datetime
from functools import reduce
from typing import Literal

from tests.access import exceptions
from tests.access.values import Decided, Receipt
from tests.simulation.story.script import ZONE

Validity = Literal["valid", "expired", "sanctioned", "unconfirmed"]


@dataclass(frozen=True, slots=True)
class Statement:
    """One message, or one row of a license list. None stands for an omitted field."""

    source: Literal["message", "list", "undated list", "administrator"]
    status: str | None
    last_valid_on: date | None = None
    as_of: datetime | None = None
    names_account: bool = False
    is_ambiguous: bool = False
    """Whether it names only a number that two people have."""
    has_inherited_date: bool = False

    @property
    def day(self) -> date:
        return self.as_of.astimezone(ZONE).date()

    @property
    def is_active(self) -> bool:
        return self.status in ("active", None)

    @property
    def is_sanction(self) -> bool:
        return self.status in ("suspended", "surrendered", "revoked")

    @property
    def is_lapse(self) -> bool:
        """Return whether it says that the credential had already ended, without a sanction."""
        is_past = self.last_valid_on is not None and self.last_valid_on < self.day
        return self.status == "lapsed" or (self.is_active and is_past and self.source == "list")


@dataclass(eq=False)
class Credential:
    """A number with its statements. Steps decide it like the values of ``values.py``."""

    number: str
    unreported: Validity = "valid"
    """Its validity until the first statement."""
    _statements: dict[int, Statement] = field(default_factory=dict)

    counts_while_waiting = False

    def is_superseded(self, statement: Statement, receipt: Receipt) -> bool:
        as_of = statement.as_of or receipt.at
        return any((other.as_of, no) > (as_of, receipt.no) for no, other in self._statements.items())

    def decide(self, statement: Statement, receipt: Receipt) -> None:
        statement = replace(statement, as_of=statement.as_of or receipt.at)
        if self._statements and exceptions.is_date_too_late(statement, self._combine()):
            statement = replace(statement, last_valid_on=None)
        self._statements[receipt.no] = statement
        newer = {no: other for no, other in self._statements.items() if other.as_of > statement.as_of}
        on_file = self._combine()
        if newer and exceptions.is_end_of_sanction_forgotten(statement, newer.values(), on_file):
            lapse_nos = [no for no, other in newer.items() if other.as_of == on_file.as_of]
            self._statements |= dict.fromkeys(lapse_nos, replace(on_file, status=statement.status))

    def _combine(self) -> Statement:
        in_order = sorted(self._statements, key=lambda no: (self._statements[no].as_of, no))
        return reduce(_choose, (self._statements[no] for no in in_order))

    def assess(self, today: date) -> Validity:
        if not self._statements:
            return self.unreported
        last = self._combine()
        if last.is_sanction:
            return "sanctioned"
        if last.is_lapse:
            return "expired"
        if last.status == "active_in_renewal" or today <= (last.last_valid_on or date.max):
            return "valid"
        return "unconfirmed" if exceptions.does_expiration_await_a_list(last) else "expired"


@dataclass(eq=False)
class AccountsCredential:
    """The subject of a message with an account ID: the number that it gives the account, or else the account's own."""

    current: Decided[Credential]
    named: Credential | None
    counts_while_waiting: bool

    def is_superseded(self, statement: Statement, receipt: Receipt) -> bool:
        is_for_former_number = self.named is not self.current.value if self.named else not statement.is_sanction
        is_replaced = is_for_former_number and self.current.is_superseded(self.named, receipt)
        return is_replaced or (self.named or self.current.value).is_superseded(statement, receipt)

    def decide(self, statement: Statement, receipt: Receipt) -> None:
        (self.named or self.current.value).decide(statement, receipt)
        if self.named not in (None, self.current.value):
            self.current.decide(self.named, receipt)


def _choose(earlier: Statement, later: Statement) -> Statement:
    """Return what is known after two statements. A missing value grants nothing."""
    later = replace(later, names_account=later.names_account or earlier.names_account)
    if exceptions.is_too_weak(later, earlier) or (earlier.is_sanction and later.status is None):
        return earlier
    if earlier.is_sanction and later.is_lapse:
        later = replace(later, status=earlier.status)
    if later.last_valid_on or not earlier.last_valid_on or (later.source == "message" and later.is_active):
        return later
    later = replace(later, last_valid_on=earlier.last_valid_on, has_inherited_date=True)
    return earlier if later.is_active and (earlier.is_active or later.is_lapse) else later
