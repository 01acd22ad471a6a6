"""What the story has said about a license or registration. The statement with the latest date counts (rule 21)."""

from dataclasses import dataclass, field, replace
from datetime import date, datetime
from functools import reduce
from typing import Literal

from store.accounts.credentials import UNDATED
from tests.access import exceptions
from tests.access.values import Decided, Receipt
from tests.correction.site import StepFailed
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
        if self._statements and exceptions.is_row_discarded(statement, self._combine()):
            return
        newer = {no: other for no, other in self._statements.items() if other.as_of > statement.as_of}
        if self._statements and exceptions.is_date_too_late(statement, newer.values(), self._combine()):
            statement = replace(statement, last_valid_on=None)
        self._statements[receipt.no] = statement
        on_file = self._combine()
        if newer and exceptions.is_end_of_sanction_forgotten(statement, newer.values(), on_file):
            lapse_nos = [no for no, other in newer.items() if other.as_of == on_file.as_of]
            self._statements |= dict.fromkeys(lapse_nos, replace(on_file, status=statement.status))

    def _combine(self) -> Statement:
        in_order = sorted(self._statements, key=lambda no: (self._statements[no].as_of, no))
        return reduce(_choose, (self._statements[no] for no in in_order))

    def is_sanction_received_after(self, receipt: Receipt) -> bool:
        return any(no > receipt.no for no in self._statements) and self._combine().is_sanction

    @property
    def digits(self) -> str:
        return "".join(filter(str.isdecimal, self.number)).lstrip("0")

    @property
    def last_valid_on(self) -> date | None:
        return self._combine().last_valid_on if self._statements else None

    @property
    def is_sanctioned(self) -> bool:
        return bool(self._statements) and self._combine().is_sanction

    @property
    def was_ever_sanctioned(self) -> bool:
        return any(statement.is_sanction for statement in self._statements.values())

    @property
    def is_plainly_sanctioned(self) -> bool:
        """Return whether a sanction was both the last thing said and the last thing received, which needs no precedence."""
        if not self._statements:
            return False
        last = self._statements[max(self._statements)]
        is_newest = all(other.as_of <= last.as_of for other in self._statements.values())
        return last.is_sanction and is_newest and (last.source != "undated list" or len(self._statements) == 1)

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
class MainNumber(Decided[Credential]):
    """The credential on which an account depends. Older information does not replace it, and no message does under a sanction."""

    confirmed_at: datetime = UNDATED
    mention_no: int = 0
    """The position of the last message that gave the account this number, said that it has ended, or began to correct it."""

    def stays_despite(self, statement: Statement, receipt: Receipt) -> bool:
        as_of = statement.as_of or receipt.at
        goes_by_date = statement.is_sanction and self.confirmed_at != UNDATED
        is_overtaken = not goes_by_date and receipt.no < max(self.no, self.mention_no)
        return is_overtaken or as_of < self.confirmed_at or self.value.is_sanctioned

    def confirm(self, as_of: datetime) -> None:
        self.confirmed_at = max(self.confirmed_at, as_of)


@dataclass(eq=False)
class AccountsCredential:
    """The subject of a message with an account ID: the number that it gives the account, or else the account's own."""

    current: MainNumber
    named: Credential | None
    counts_while_waiting: bool

    def is_superseded(self, statement: Statement, receipt: Receipt) -> bool:
        is_for_former_number = self.named is not self.current.value if self.named else not statement.is_sanction
        is_replaced = is_for_former_number and self.current.is_superseded(self.named, receipt)
        is_number_mentioned_later = bool(self.named) and is_for_former_number and receipt.no < self.current.mention_no
        return (
            is_replaced
            or is_number_mentioned_later
            or (self.named or self.current.value).is_superseded(statement, receipt)
        )

    def decide(self, statement: Statement, receipt: Receipt) -> None:
        (self.named or self.current.value).decide(statement, receipt)
        current, as_of = self.current, statement.as_of or receipt.at
        is_other_number = self.named not in (None, current.value)
        if is_other_number and current.stays_despite(statement, receipt):
            return
        if is_other_number:
            current.decide(self.named, receipt._replace(no=max(receipt.no, current.no)))
        if is_other_number or (self.named and statement.is_active):
            current.confirm(as_of)
        if self.named or not statement.is_active:
            current.mention_no = max(current.mention_no, receipt.no)


@dataclass(eq=False)
class Replacement:
    """The approval of another number. Its author cannot have weighed a sanction that was received afterward."""

    current: MainNumber

    counts_while_waiting = False

    def is_superseded(self, _: None, receipt: Receipt) -> bool:
        return self.current.value.is_sanction_received_after(receipt)

    def decide(self, _: None, receipt: Receipt) -> None:
        if self.is_superseded(None, receipt):
            raise StepFailed("An approval has replaced a number although its sanction was received later.")
        self.current.confirm(receipt.at)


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
