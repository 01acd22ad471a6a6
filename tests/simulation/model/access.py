"""Logins, passwords, addresses and terms (rules 22, 26 and 30 to 37)."""

from dataclasses import dataclass, field
from datetime import date, datetime, timedelta

from messages import account as a
from tests.simulation.model.book import Account, Book, is_strong
from tests.simulation.model.calendar import local_day
from tests.simulation.sent import SentMessage

Login = a.AccountLoginAttempted | a.AccountLoginSucceeded | a.AccountLoginFailed


@dataclass(slots=True)
class Failures:
    """Failed logins of an address (rule 37)."""

    number: int = 0
    since: datetime | None = None
    locked_until: datetime | None = None
    lock: timedelta = timedelta(minutes=10)


@dataclass(slots=True)
class Reset:
    """A link that was sent (rules 22 and 36)."""

    account_id: str
    ends_at: datetime
    new_email: str = ""


@dataclass(slots=True)
class Access:
    """Logins and passwords, and what people are told about them."""

    book: Book
    failures: dict[str, Failures] = field(default_factory=dict)
    asked: dict[str, list[datetime]] = field(default_factory=dict)
    resets: dict[str, Reset] = field(default_factory=dict)
    changes: dict[str, Reset] = field(default_factory=dict)
    terms: dict[str, date] = field(default_factory=dict)
    accepted: set[tuple[str, str]] = field(default_factory=set)

    def login(self, sent: SentMessage, message: Login) -> str:
        """Accept or refuse a login, and count failures (rules 34, 35 and 37). Some portals check the password themselves."""
        address = message.address.lower()
        failed = self.failures.setdefault(address, Failures())
        account = self.book.by_address(address)
        if failed.locked_until is not None and sent.at < failed.locked_until:
            return "refused"
        is_right = isinstance(message, a.AccountLoginSucceeded) or (
            account is not None and sent.password == account.password
        )
        if account is None or not is_right:
            self._failed(sent.at, failed, account)
            return "refused"
        if account.state != "active" or local_day(sent.at) >= account.expires_on:
            return "refused"
        del self.failures[address]
        self._warn(sent.at, account)
        in_force = [(on, version) for version, on in self.terms.items() if on <= local_day(sent.at)]
        if in_force and (account.account_id, max(in_force)[1]) not in self.accepted:
            version = max(in_force)[1]
            self.book.expect(sent.at, "account.terms_updated", account.email, once=f"{account.account_id} {version}")
        return "done"

    def _failed(self, at: datetime, failed: Failures, account: Account | None) -> None:
        is_old = failed.since is None or failed.since <= at - timedelta(days=7)
        failed.number, failed.since = (1, at) if is_old else (failed.number + 1, failed.since)
        if failed.number >= 4:
            failed.number, failed.locked_until, failed.lock = 0, at + failed.lock, 2 * failed.lock
            if account is not None:
                self.book.expect(at, "account.locked", account.email)

    def _warn(self, at: datetime, account: Account) -> None:
        """Warn once a day in the last nine days of a password (rules 33 and 34)."""
        today = local_day(at)
        if 1 <= (account.expires_on - today).days <= 9:
            once = f"{account.account_id} {today}"
            self.book.expect(at, "account.password_expiring", account.email, once=once)

    def passwords(self, at: datetime) -> None:
        """Send the morning's warnings, and tell about an expired password once (rules 33 and 35)."""
        today = local_day(at)
        for account in self.book.accounts.values():
            if account.state != "active":
                continue
            self._warn(at, account)
            if timedelta(0) <= today - account.expires_on <= timedelta(days=30):
                if account.expires_on not in account.expiry_expected:
                    self.book.expect(at, "account.password_expired", account.email)
                account.expiry_expected.add(account.expires_on)

    def password_set(self, sent: SentMessage, message: a.AccountPasswordSet) -> str:
        """Accept a strong password that differs from the present one (rules 30 to 32)."""
        account = self.book.accounts.get(message.account_id)
        if not is_strong(sent.password) or (account is not None and sent.password == account.password):
            return "refused"
        if account is None:
            return "waiting"
        if account.state != "active":
            return "refused"
        return self._renew(sent, account)

    def _renew(self, sent: SentMessage, account: Account) -> str:
        account.password, account.set_on = sent.password, local_day(sent.at)
        self._spend(account)
        self.failures.pop(account.email.lower(), None)
        self.book.expect(sent.at, "account.password_changed", account.email)
        return "done"

    def _spend(self, account: Account) -> None:
        self.resets = {key: one for key, one in self.resets.items() if one.account_id != account.account_id}

    def reset_wanted(self, sent: SentMessage, message: a.AccountPasswordResetRequested) -> str:
        """Send a link, at most three in an hour. It replaces earlier ones (rule 36)."""
        address = message.address.lower()
        asked = [at for at in self.asked.get(address, []) if at > sent.at - timedelta(hours=1)]
        if len(asked) >= 3:
            return "refused"
        self.asked[address] = [*asked, sent.at]
        account = self.book.by_address(address)
        if account is not None:
            self.resets[address] = Reset(account.account_id, sent.at + timedelta(minutes=20))
            self.book.expect(sent.at, "account.password_reset", account.email)
        return "done"

    def reset(self, sent: SentMessage) -> str:
        """Accept a link once, for twenty minutes. It also ends a lock (rules 35 to 37)."""
        link = self.resets.get(sent.link_of.lower())
        if not is_strong(sent.password):
            return "refused"
        if link is None or sent.link != "newest" or sent.at >= link.ends_at:
            return "refused"
        account = self.book.accounts[link.account_id]
        if sent.password == account.password or not account.is_open:
            return "refused"
        return self._renew(sent, account)

    def address_change(self, sent: SentMessage, message: a.AccountEmailChangeRequested) -> str:
        """Send a link to the new address (rule 22)."""
        account = self.book.accounts.get(message.account_id)
        if account is None:
            return "waiting"
        if account.state != "active" or self.book.is_taken(message.new_email):
            return "refused"
        self.changes[message.new_email.lower()] = Reset(
            account.account_id, sent.at + timedelta(hours=24), message.new_email
        )
        self.book.expect(sent.at, "account.email_change_confirm", message.new_email)
        return "done"

    def address_confirmed(self, sent: SentMessage) -> str:
        """Change the address, and tell the old one (rule 22)."""
        link = self.changes.get(sent.link_of.lower())
        if link is None or sent.link != "newest" or sent.at >= link.ends_at or self.book.is_taken(link.new_email):
            return "refused"
        account = self.book.accounts[link.account_id]
        del self.changes[sent.link_of.lower()]
        self._spend(account)
        self.failures.pop(account.email.lower(), None)
        self.book.expect(sent.at, "account.email_changed", account.email)
        account.email = link.new_email
        return "done"

    def terms_published(self, message: a.AccountTermsPublished) -> str:
        if message.version in self.terms or not self.book.is_administrator(message.administrator):
            return "refused"
        self.terms[message.version] = message.effective_on
        return "done"

    def terms_accepted(self, message: a.AccountTermsAccepted) -> str:
        account = self.book.accounts.get(message.account_id)
        if account is not None and not account.is_open:
            return "refused"
        if account is None or message.version not in self.terms:
            return "waiting"
        self.accepted.add((message.account_id, message.version))
        return "done"
