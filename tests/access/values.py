"""Values that people decide, such as an account's password. The decision that the site received last counts.

The order of receipt is not the order of processing, because a message can wait, be retried or be replayed.
"""

from dataclasses import dataclass, field
from datetime import date, datetime
from typing import Any, Literal, NamedTuple


class Receipt(NamedTuple):
    """The position of a message in the order of receipt, and its time."""

    no: int
    at: datetime


@dataclass(eq=False)
class Decided[T]:
    """A value, and the position of the message that decided it."""

    value: T
    no: int = 0
    received_at: datetime | None = None

    counts_while_waiting = False
    """Whether a decision counts even while its message waits for something."""

    def is_superseded(self, value: Any, receipt: Receipt) -> bool:
        """Return whether a decision comes too late, so that the site may reject it."""
        return receipt.no < self.no

    def decide(self, value: Any, receipt: Receipt) -> None:
        if receipt.no >= self.no:
            self.value, self.no, self.received_at = value, receipt.no, receipt.at

    def reaffirm(self, receipt: Receipt) -> None:
        self.no = max(self.no, receipt.no)


class Newest[T](Decided[T]):
    """The newest of several additions, such as documents. An older one is still accepted."""

    def is_superseded(self, value: Any, receipt: Receipt) -> bool:
        return False


class Doubt(Decided[bool]):
    """A user's report of leaving, or a question to an applicant. Nobody can answer one that the site has not processed yet."""

    def decide(self, value: bool, receipt: Receipt) -> None:
        super().decide(value, receipt)
        self.value |= value


@dataclass(eq=False)
class Link(Decided[Literal["none", "asked", "approved"]]):
    """A delegate's link. Ending it counts unless it was requested or approved later (rule 20)."""

    grant_no: int = 0

    def decide(self, value: str, receipt: Receipt) -> None:
        super().decide(value, receipt)
        if value != "none":
            self.grant_no = max(self.grant_no, receipt.no)
        elif receipt.no > self.grant_no:
            self.value = value


@dataclass(eq=False)
class Imported[T](Decided[T]):
    """A value that extracts keep up to date until somebody changes it here (rule 130)."""

    is_changed_here: bool = False
    extract_no: int = 0

    def decide(self, value: T | FromExtract, receipt: Receipt) -> None:
        if not isinstance(value, FromExtract):
            self.is_changed_here |= value != self.value and receipt.no >= self.no
            super().decide(value, receipt)
        elif not self.is_changed_here and receipt.no >= self.extract_no:
            self.value, self.extract_no = value.value, receipt.no


class FromExtract(NamedTuple):
    value: Any


class Roster(NamedTuple):
    sent_on: date
    addresses: frozenset[str]


class LatestRoster(Decided[Roster | None]):
    """An agency's roster. Its own date counts before the order of receipt (rule 8)."""

    def is_superseded(self, value: Roster, receipt: Receipt) -> bool:
        return self.value is not None and (value.sent_on, receipt.no) < (self.value.sent_on, self.no)

    def decide(self, value: Roster, receipt: Receipt) -> None:
        if not self.is_superseded(value, receipt):
            self.value, self.no = value, receipt.no


_STATES = ("active", "suspended", "deactivated", "revoked")


class Standing(NamedTuple):
    """An administrator's decision about an account. A suspension ends at the start of the day ``until``."""

    state: Literal["active", "suspended", "deactivated", "revoked"]
    until: date = date.max

    @property
    def severity(self) -> tuple[int, date]:
        return _STATES.index(self.state), self.until


ACTIVE = Standing("active")


@dataclass(eq=False)
class AccountStanding(Decided[Standing]):
    """An older withdrawal of access still counts, unless it was reversed or would weaken a later one (rule 20)."""

    reinstatement_no: int = 0
    last_decision: Standing = ACTIVE
    """This stays when a suspension ends by itself."""
    suspension_no: int = 0
    suspended_until: date = date.min
    """The end of the last suspension, which deactivating the account does not end."""
    suspensions: dict[int, Standing] = field(default_factory=dict)
    """All suspensions by position. One that was shortened afterward has still replaced the earlier, shorter ones."""

    def is_superseded(self, value: Standing, receipt: Receipt) -> bool:
        is_extended = any(no > receipt.no and other.severity > value.severity for no, other in self.suspensions.items())
        if receipt.no < self.reinstatement_no or is_extended:
            return True
        if self._is_ban(value):
            return receipt.no < self.suspension_no and value.until <= self.suspended_until
        return receipt.no < self.no and value.severity <= self.last_decision.severity

    def decide(self, value: Standing, receipt: Receipt) -> None:
        if self.is_superseded(value, receipt):
            return
        if value == ACTIVE:
            self.reinstatement_no, self.suspended_until = receipt.no, date.min
        elif value.state == "suspended":
            self.suspensions[receipt.no] = value
            self.suspension_no, self.suspended_until = max(self.suspension_no, receipt.no), value.until
        if not self._is_ban(value):
            self.value = self.last_decision = value
        self.reaffirm(receipt)

    def _is_ban(self, value: Standing) -> bool:
        """Return whether a suspension comes after the account was deactivated, so that it only bars its user."""
        return value.state == "suspended" and self.value.state == "deactivated"
