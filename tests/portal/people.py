"""Make up people by messages, and read their emails. It works on the site in this process and on that of `pmp up`."""

import asyncio
import re
import secrets
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, timedelta
from email.utils import parsedate_to_datetime
from functools import cache
from hashlib import sha256

from frontends.portal.cookies import BrowserSecret
from frontends.portal.sending import Sender
from handlers.program.roles import standard_roles
from messages.account import AccountLoginAttempted
from messages.approval import (
    ApprovalAdminAuthorised,
    ApprovalAdministratorDecided,
    ApprovalAgencyListReceived,
    ApprovalDocumentJudged,
    ApprovalSupervisorDecided,
    ApprovalTrainingCompleted,
)
from messages.list import ListRequested
from messages.registration import RegistrationDocumentReceived, RegistrationEmailVerified, RegistrationSubmitted
from messages.session import session_hash
from messages.values.identifiers import dea_is_valid, npi_is_valid
from notifier.folder import _read
from tests.helpers.seeds import chance

ADMINISTRATOR = "administrators@example.org"
"""The address that the settings name. It has no account, so it can send messages but not sign in."""
PASSWORD = "Springtime-2026!"
PRESCRIBER, DELEGATE, OFFICER, ADMIN = "Physician (MD/DO)", "Prescriber Delegate – Licensed", "State Police", "Admin"


@dataclass
class Person:
    id: str
    email: str
    role: str
    form: dict
    password: str = PASSWORD

    @property
    def name(self):
        return f"{self.form['first_name']} {self.form['last_name']}"


def made_up(role=PRESCRIBER, email="", **form):
    """Return a person with an address, a last name and numbers that nobody else has. Nothing is sent."""
    # With an f, a name could spell "file", which some emails must not contain.
    tag = "".join(chance.choice("bdgklmnprstz") + chance.choice("aeiou") for _ in range(4))
    last_name = form.get("last_name", tag.capitalize())
    whole = {
        "date_of_birth": date(1980, 1, 31), "phone": "860-555-0100", "employer_name": "Example Clinic",
        "employer_address": "1 Example Street, Hartford, CT", "agency_name": f"Troop {tag.capitalize()}",
        "badge_number": "4711", "csp_number": f"CSP.{chance.randrange(10**7):07}", "license_number": f"L.{tag}",
        "dea_number": _with_check_digit(f"B{last_name[0].upper()}", 6, dea_is_valid),
        "npi": _with_check_digit("1", 8, npi_is_valid),
        "institution_dea_number": _with_check_digit("BH", 6, dea_is_valid),
    }  # fmt: skip
    asked = {name: whole[name] for name in standard_roles().named(role).fields}
    return Person(
        chance.randbytes(16).hex(),
        email or f"{tag}@example.org",
        role,
        {"first_name": "Robin", "last_name": last_name} | asked | form,
    )


def _with_check_digit(start, digits, is_valid):
    start += "".join(chance.choice("123456789") for _ in range(digits))
    return next(number for last in range(10) if is_valid(number := f"{start}{last}"))


@cache
def _mail_in(file, _changed_at):
    """Parse each email once. The stories share one folder, and look into it many times a second."""
    return _read(file)


@dataclass
class People:
    """``site`` has a broker user that may send everything."""

    site: object
    mail_folder: object
    _read: set = field(default_factory=set)

    @property
    def today(self):
        return self.site.clock().astimezone(self.site.settings.zone).date()

    async def does(self, kind, /, **fields):
        """Send a message that must take effect, and return its answer. Secrets are plain text, and results come opened."""
        return await Sender(self.site, BrowserSecret.of()).send(kind, fields)

    async def deliver(self):
        """Let the emails that are due arrive."""
        await asyncio.sleep(0.05)

    async def mails(self, address):
        """Return all emails that this address has so far."""
        await self.deliver()
        mails = (_mail_in(file, file.stat().st_mtime_ns) for file in self.mail_folder.glob("*.eml"))
        own = [mail for mail in mails if address in mail.to]
        return sorted(own, key=lambda mail: (parsedate_to_datetime(mail.date), mail.id))

    async def mail(self, address, words=""):
        """Wait for an unread email with these words in its subject or notice's name. It has subject, text and notice."""
        for _ in range(self.tries):
            mails = await self.mails(address)
            for mail in mails:
                if mail.id not in self._read and words.casefold() in f"{mail.subject} {mail.notice}".casefold():
                    self._read.add(mail.id)
                    return mail
        raise AssertionError(f"no new email with {words!r}, only {[mail.subject for mail in mails]}")

    tries = 600

    async def link(self, address, words=""):
        """Wait for such an email, and return its first link to the portal."""
        mail = await self.mail(address, words)
        return re.search(re.escape(self.site.settings.url) + r"/[^\s>]*", mail.text)[0]

    async def applicant(self, role=PRESCRIBER, *, supervisor=None, is_verified=True, email="", agrees_to="", **form):
        """Register somebody."""
        person = made_up(role, email, **form)
        terms = (await self.does(ListRequested, list="terms")).result["items"]
        version = agrees_to or next((one["version"] for one in terms if one["in_force"]), "2026-01")
        await self.does(
            RegistrationSubmitted, registration_id=person.id, email=person.email, password=person.password, role=role,
            applicant=person.form, consent={"terms_version": version, "agreed_at": self.site.clock()},
            supervisors=[supervisor.email] if supervisor else [],
        )  # fmt: skip
        if is_verified:
            token = (await self.link(person.email, "Confirm your email address")).partition("#")[2]
            await self.does(RegistrationEmailVerified, registration_id=person.id, token=token)
        return person

    async def person(self, role=PRESCRIBER, *, supervisor=None, is_trained=True, **form):
        """Open an account of any role. A delegate needs a supervisor."""
        person = await self.applicant(role, supervisor=supervisor, **form)
        return await self.approve(person, supervisor=supervisor, is_trained=is_trained)

    async def approve(self, person, *, supervisor=None, is_trained=True):
        """Bring all that a registration lacks, and approve it."""
        needs = standard_roles().named(person.role)
        about, by = {"registration_id": person.id}, {"administrator": ADMINISTRATOR}
        for document in ("identity_form", "photo_id") if needs.documents else ():
            await self.does(
                RegistrationDocumentReceived, **about, document_id=document, document=document, media_type="application/pdf",
                size_bytes=48_213, sha256=sha256(f"{person.id}{document}".encode()).hexdigest(), location=document,
                received_at=self.site.clock(),
            )  # fmt: skip
            await self.does(ApprovalDocumentJudged, **about, **by, document_id=document, verdict="accepted")
        if supervisor:
            await self.does(ApprovalSupervisorDecided, **about, supervisor=supervisor.email, decision="approve")
        if needs.agency_list:
            await self.does(
                ApprovalAgencyListReceived, **by, agency=person.form["agency_name"], official_name="Lee Chief",
                official_title="Chief", sent_on=self.today, persons=[{"name": person.name, "email": person.email}],
            )  # fmt: skip
        if needs.training and is_trained:
            await self.does(ApprovalTrainingCompleted, **about, **by, trained_on=self.today)
        if needs.authorised:
            await self.does(ApprovalAdminAuthorised, **about, programme_manager=ADMINISTRATOR)
        await self.does(ApprovalAdministratorDecided, **about, **by, decision="approve")
        return person

    async def cookie_of(self, person):
        """Begin a session by a message, and return the value of its cookie."""
        secret = f"s{secrets.token_hex(32)}"
        await self.does(
            AccountLoginAttempted, address=person.email, password=person.password, session=session_hash(secret)
        )
        return secret


def _until_midday():
    now = datetime.now(UTC)
    return now.replace(hour=17, minute=0) - now


@dataclass
class RunningClock:
    """A running clock that begins at midday in Connecticut, so that the same sweeps are due whenever a test runs."""

    ahead: timedelta = field(default_factory=_until_midday)

    def __call__(self):
        return datetime.now(UTC) + self.ahead

    def later(self, **by):
        self.ahead += timedelta(**by)
