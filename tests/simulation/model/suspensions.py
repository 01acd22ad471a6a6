"""Suspensions, credentials and their effect on links (rules 20 to 23)."""

from dataclasses import dataclass, field
from datetime import date, datetime

from messages import account as a
from messages.credential import CredentialChanged, CredentialRosterReceived
from tests.simulation.model.book import DEPENDS_ON, ENDED, PRESCRIBERS, Account, Book
from tests.simulation.model.calendar import DAY, local_day
from tests.simulation.sent import SentMessage

WARNED_BEFORE = (30, 14, 7, 1)
ADMINISTRATOR = "administrator"


@dataclass(slots=True)
class Suspensions:
    """The reasons why accounts are suspended, and lapsed credentials."""

    book: Book
    lapses: dict[tuple[str, str], date] = field(default_factory=dict)
    """Credential and its number → the first day without it."""
    in_question: set[str] = field(default_factory=set)

    def profile(self, message: a.AccountProfileChanged) -> str:
        """Ask an administrator about a change that may end the access (rule 22)."""
        account = self.book.accounts.get(message.account_id)
        if account is None or not account.is_open:
            return "waiting" if account is None else "refused"
        if message.employment in ("ended", "retired") or message.role == "given_up":
            self.in_question.add(account.account_id)
        return "done"

    def _without_account(self, message: a.FromAdministrator) -> str:
        """Wait only for an account that somebody has applied for (rule 20)."""
        applied = self.book.registrations.get(message.account_id)
        is_pending = applied is not None and applied.state not in ENDED
        return "waiting" if is_pending and self.book.is_administrator(message.administrator) else "refused"

    def kept(self, message: a.AccountEligibilityKept) -> str:
        if message.account_id not in self.in_question or not self.book.is_administrator(message.administrator):
            return "refused"
        self.in_question.discard(message.account_id)
        return "done"

    def suspended(self, sent: SentMessage, message: a.AccountSuspended) -> str:
        """Suspend for a time or without end, and tell the holder and the delegates (rules 20 and 23)."""
        account = self.book.accounts.get(message.account_id)
        if message.until is not None and message.until <= local_day(sent.at):
            return "refused"
        if account is None:
            return self._without_account(message)
        if not self.book.is_administrator(message.administrator) or not account.is_open:
            return "refused"
        account.causes[ADMINISTRATOR] = message.until
        if message.until is None:
            self.in_question.discard(account.account_id)
        self._move(sent.at, account, "suspended")
        self.book.expect(sent.at, "account.suspended", account.email)
        return "done"

    def closed(self, sent: SentMessage, message: a.AccountRevoked | a.AccountDeactivated) -> str:
        """Revoke or deactivate (rule 20)."""
        account = self.book.accounts.get(message.account_id)
        state = "revoked" if isinstance(message, a.AccountRevoked) else "deactivated"
        if account is None:
            return self._without_account(message)
        is_possible = account.is_open or (account.state, state) == ("deactivated", "revoked")
        if not is_possible or not self.book.is_administrator(message.administrator):
            return "refused"
        self.in_question.discard(account.account_id)
        self._move(sent.at, account, state)
        self.book.expect(sent.at, f"account.{state}", account.email)
        return "done"

    def reinstated(self, sent: SentMessage, message: a.AccountReinstated) -> str:
        """Reinstate, unless a credential keeps the account suspended (rules 20 and 21)."""
        account = self.book.accounts.get(message.account_id)
        if account is None:
            return self._without_account(message)
        if account.state == "active" or not self.book.is_administrator(message.administrator):
            return "refused"
        if account.state == "suspended" and ADMINISTRATOR not in account.causes:
            return "refused"
        if not account.is_open and self.book.is_taken(account.email):
            return "refused"
        account.causes.pop(ADMINISTRATOR, None)
        today = local_day(sent.at)
        for what, on in self._held(account):  # as it is now: renewed or lapsed while the account was closed
            account.causes.pop(f"{what} lapsed", None)
            account.causes |= {f"{what} lapsed": None} if on <= today else {}
        self._move(sent.at, account, "suspended" if account.causes else "active")
        self._tell_state(sent.at, account)
        return "done"

    def _tell_state(self, at: datetime, account: Account) -> None:
        """Tell the holder that the account is active again, or what still keeps it suspended."""
        if not account.causes:
            self.book.expect(at, "account.reinstated", account.email)
        elif account.causes.keys() == {ADMINISTRATOR}:
            self.book.expect(at, "account.suspended", account.email)
        else:
            self.book.expect(at, "credential.lapsed", account.email)

    def _move(self, at: datetime, account: Account, state: str) -> None:
        """Tell delegates that a link is suspended or active again (rule 23). Those without access are told on their return."""
        before, account.state = account.state, state
        if state == "active":
            self._tell_of_missed_changes(at, account)
        if account.role not in PRESCRIBERS:
            return
        has_access_changed = before != state and "active" in (before, state)
        for (delegate, supervisor), link in self.book.links.items():
            other = self.book.accounts.get(delegate)
            is_linked = supervisor == account.account_id and link == "approved"
            if not is_linked or other is None:
                continue
            if other.state != "active":
                other.missed_supervisors.add(supervisor)
            elif has_access_changed:
                notice = "delegate.access_resumed" if state == "active" else "delegate.access_rests"
                self.book.expect(at, notice, other.email)

    def _tell_of_missed_changes(self, at: datetime, delegate: Account) -> None:
        for supervisor in delegate.missed_supervisors:
            if self.book.links[delegate.account_id, supervisor] == "approved":
                is_active = self.book.accounts[supervisor].state == "active"
                self.book.expect(
                    at, "delegate.access_resumed" if is_active else "delegate.access_rests", delegate.email
                )
        delegate.missed_supervisors.clear()

    def _lift(self, at: datetime, account: Account, cause: str) -> None:
        del account.causes[cause]
        if account.state == "suspended":
            self._move(at, account, "suspended" if account.causes else "active")
            self._tell_state(at, account)

    def suspensions_end(self, at: datetime) -> None:
        for account in self.book.accounts.values():
            until = account.causes.get(ADMINISTRATOR)
            if until is not None and until <= local_day(at):
                self._lift(at, account, ADMINISTRATOR)

    def credential(self, sent: SentMessage, message: CredentialChanged) -> str:
        """Suspend the accounts that depend on a lapsed credential, and reinstate after a renewal (rule 21)."""
        account = self.book.accounts.get(message.account_id or "")
        if message.account_id is not None and account is None:
            return "waiting"
        number = message.number or (account.numbers.get(message.credential, "") if account else "")
        if not number:
            return "refused"
        until = message.expires_on or date.max
        self.lapses[(message.credential, number)] = (
            until if message.status == "active" else min(until, local_day(sent.at))
        )
        if account is not None and message.number:
            account.numbers[message.credential] = number
        for one in self.book.accounts.values():
            if one.numbers.get(message.credential) == number and one.is_open:
                self._follow(sent.at, one, message.credential)
        return "done"

    def roster(self, sent: SentMessage, message: CredentialRosterReceived) -> str:
        """Do the same for a whole list (rules 5 and 21). The expiration of a user's listed registration is left to an errand."""
        for holder in message.holders:
            until = holder.expires_on + DAY if holder.expires_on else date.max
            ends = until if holder.status == "active" else local_day(sent.at)
            self.lapses[("csp", holder.csp_number)] = ends
            for one in self.book.accounts.values():
                if one.numbers.get("csp") == holder.csp_number and one.is_open:
                    self._follow(sent.at, one, "csp")
        return "done"

    def _follow(self, at: datetime, account: Account, what: str) -> None:
        if what not in DEPENDS_ON.get(account.role, ()):
            return
        cause = f"{what} lapsed"
        on = self.lapses.get((what, account.numbers.get(what, "")))
        if on is None:
            return
        if on > local_day(at):
            if cause in account.causes:
                self._lift(at, account, cause)
        elif cause not in account.causes:
            account.causes[cause] = None
            self._move(at, account, "suspended")
            self.book.expect(at, "credential.lapsed", account.email)

    def _held(self, account: Account) -> list[tuple[str, date]]:
        found = [(what, self.lapses.get((what, account.numbers.get(what, ""))))
                 for what in DEPENDS_ON.get(account.role, ())]  # fmt: skip
        return [(what, on) for what, on in found if on is not None]

    def credentials(self, at: datetime) -> None:
        """Warn 30, 14, 7 and 1 days before the end, and suspend on the day (rule 21)."""
        today = local_day(at)
        for account in self.book.accounts.values():
            if not account.is_open:
                continue
            for what, on in self._held(account):
                if (on - today).days in WARNED_BEFORE:
                    self.book.expect(at, "credential.expiring", account.email)
                if on <= today:
                    self._follow(at, account, what)
