"""The state of the model: registrations, accounts, links, and the notices that must exist."""

from collections import Counter
from dataclasses import dataclass, field
from datetime import date, datetime, timedelta

from messages.registration import Applicant
from tests.simulation.model.calendar import local_day
from tests.simulation.model.waits import Wait

Telling = tuple[date, str, str]
"""A notice that must exist: the local day, its name, its recipient."""

ADMINISTRATORS = ("chief@pmp.example.org", "deputy@pmp.example.org")
ON_CALL = "oncall@pmp.example.org"
MANAGER = "manager@pmp.example.org"
REPORTS_TO = {"gateway": ("files@gateway.example.org",)}
"""Who is told of a sender's files (rule 47); of others the dispensers are."""

SPEAKS = {
    "portal": ("registration", "approval", "account", "credential", "delegate", "dispenser", "ticket", "conduct",
               "review", "patient", "mail", "history", "card", "session", "import", "list", "dispensation"),
    "gateway": ("dispensation",),
    "chain": ("dispensation",),
    "stranger": (),
}  # fmt: skip
"""Rule 61: the families that each sender may send."""


@dataclass(slots=True)
class Registration:
    registration_id: str
    email: str
    role: str
    password: str
    agency: str
    numbers: dict[str, str]
    supervisors: list[str]
    state: str
    since: date
    link_ends_at: datetime
    documents: dict[str, str] = field(default_factory=dict)
    """Rule 4: the last of each name: received | accepted | deficient."""
    named: dict[str, str] = field(default_factory=dict)
    """Document id → which document it is."""
    is_verified: bool = False
    is_asked: bool = False
    is_authorised: bool = False
    wait: Wait | None = None
    """None until the first morning after ``since``, unless the applicant was told that no supervisor is left."""


@dataclass(slots=True)
class Account:
    """An account. ``causes`` are its suspensions, each with its last day or without end."""

    account_id: str
    email: str
    role: str
    password: str
    set_on: date
    numbers: dict[str, str]
    state: str = "active"
    causes: dict[str, date | None] = field(default_factory=dict)
    is_trained: bool = False
    expiry_expected: set[date] = field(default_factory=set)
    missed_supervisors: set[str] = field(default_factory=set)
    """The supervisors who lost or regained access while this delegate had none."""

    @property
    def expires_on(self) -> date:
        """Return the day after 90 days (rule 32)."""
        return self.set_on + timedelta(days=90)

    @property
    def is_open(self) -> bool:
        """Return whether the account is neither revoked nor deactivated."""
        return self.state in ("active", "suspended")


@dataclass(slots=True)
class Book:
    """The state that all parts of the model share."""

    notices: Counter[Telling] = field(default_factory=Counter)
    registrations: dict[str, Registration] = field(default_factory=dict)
    accounts: dict[str, Account] = field(default_factory=dict)
    links: dict[tuple[str, str], str] = field(default_factory=dict)
    """Delegate and supervisor → asked | approved | refused | ended (rule 23)."""
    linked_on: dict[tuple[str, str], date] = field(default_factory=dict)
    """Delegate and supervisor → the day on which the link was approved last."""
    requests: dict[tuple[str, str], Wait] = field(default_factory=dict)
    """Delegate and supervisor → the wait of the latest request, once the supervisor has been asked."""
    times_asked: Counter[tuple[str, str]] = field(default_factory=Counter)
    _once: set[str] = field(default_factory=set)

    def expect(self, at: datetime, notice: str, to: str, *, once: str = "") -> None:
        """Expect a notice; with ``once`` only one for that occasion."""
        if once:
            occasion = f"{notice} {to.casefold()} {once}"
            if occasion in self._once:
                return
            self._once.add(occasion)
        self.notices[(local_day(at), notice, to)] += 1

    def ask(self, at: datetime, place: tuple[str, str]) -> None:
        """Begin the wait for a supervisor's decision."""
        self.requests[place] = Wait(local_day(at), is_announced=False)
        self.times_asked[place] += 1

    def supervisors_of(self, delegate: str, *states: str) -> list[str]:
        """Return the active supervisors whose link with a delegate is in one of these states."""
        return [
            other
            for (one, other), link in self.links.items()
            if one == delegate and link in states and self.accounts[other].state == "active"
        ]

    def expect_to_administrators(self, at: datetime, notice: str) -> None:
        for one in self.administrators():
            self.expect(at, notice, one)

    def administrators(self):
        """Return who gets the administrators' emails: the named addresses and the active Admin accounts."""
        admins = [one.email for one in self.accounts.values() if one.role == "Admin" and one.state == "active"]
        return [*ADMINISTRATORS, *admins]

    def by_address(self, address: str) -> Account | None:
        """Return the open account of an address. There is at most one (rule 2)."""
        found = [one for one in self.accounts.values() if one.is_open and one.email.lower() == address.lower()]
        return found[0] if found else None

    def is_taken(self, address: str) -> bool:
        """Return whether a pending registration or an open account has the address (rule 2)."""
        pending = (one for one in self.registrations.values() if one.state not in ENDED)
        return self.by_address(address) is not None or any(one.email.lower() == address.lower() for one in pending)

    def is_administrator(self, address: str) -> bool:
        """Return whether this person decides as an administrator (rules 6 and 10)."""
        account = self.by_address(address)
        is_admin = account is not None and account.role == "Admin" and account.state == "active"
        return address in ADMINISTRATORS or is_admin

    def may_supervise(self, address: str) -> bool:
        """Return whether the address is that of an active prescriber (rule 7)."""
        account = self.by_address(address)
        return account is not None and account.state == "active" and account.role in PRESCRIBERS


ENDED = ("approved", "rejected", "withdrawn", "expired")
PRESCRIBERS = (
    "Physician (MD/DO)", "Nurse Practitioner/Clinical Nurse Specialist", "Dentist", "Physician Assistant", "Veterinarian"
)  # fmt: skip
DELEGATES = ("Prescriber Delegate – Licensed", "Prescriber Delegate – Unlicensed")
OFFICERS = ("State Police", "Medical Examiner")
DEPENDS_ON = {
    **dict.fromkeys(PRESCRIBERS, ("csp", "dea", "license")), "Pharmacist": ("license",), DELEGATES[0]: ("license",)
}  # fmt: skip
"""Rule 21: the credentials without which an account rests."""
SHOWS_DOCUMENTS = (*PRESCRIBERS, "Pharmacist", *DELEGATES)


def is_strong(password: str) -> bool:
    kinds = (str.isupper, str.islower, lambda sign: not sign.isalnum() and not sign.isspace())
    return len(password) >= 8 and all(any(is_kind(sign) for sign in password) for is_kind in kinds)


def is_complete(form: Applicant, role: str) -> bool:
    """Return whether a form has all fields of its role (rule 3)."""
    fields = ["phone"]
    if role in OFFICERS or role == "Medical Marijuana Registry":
        fields += ["agency_name", *(["badge_number"] if role == "State Police" else [])]
    elif role == "Admin":
        fields += ["employer_name"]
    else:
        fields += ["date_of_birth", "employer_name"]
        fields += ["license_number"] if role != DELEGATES[1] else []
        fields += ["employer_address"] if role not in DELEGATES else []
        fields += ["dea_number", "csp_number"] if role in PRESCRIBERS else []
        fields += ["npi"] if role in PRESCRIBERS and role != "Veterinarian" else []
    return all(getattr(form, name) for name in fields)
