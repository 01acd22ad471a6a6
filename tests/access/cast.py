"""The people of a story, and what has been decided about them. Nothing here asks the site."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from datetime import date, datetime
from typing import Any, Literal, NamedTuple

from tests.access import exceptions
from tests.access.credentials import Credential, MainNumber, Validity
from tests.access.values import ACTIVE, AccountStanding, Decided, Doubt, Imported, LatestRoster, Link, Newest
from tests.correction.site import GATEWAY, VENDOR
from tests.simulation.story.cast import (
    DENTIST,
    EXAMINER,
    LICENSED,
    PHARMACIST,
    PHYSICIAN,
    POLICE,
    UNLICENSED,
    with_check,
    with_npi,
)
from tests.simulation.story.script import CHIEF, DEPUTY

AGENCY, CASE_NUMBER = "Example State Police", "2025-17"
PATIENT = {"last_name": "Velmingaard", "first_name": "Ysolde", "date_of_birth": date(1961, 4, 9)}
ADMINISTRATORS = (CHIEF, DEPUTY)
WITHOUT_DEA, VA_DISPENSER = "Prescriber without DEA", "VA Dispenser"


class Role(NamedTuple):
    work: Literal["supervisor", "delegate", "dispenser", "officer"]
    credentials: tuple[str, ...]
    alternatives: tuple[str, ...]
    """The roles that its users may request."""


ROLES = {
    PHYSICIAN: Role("supervisor", ("csp", "dea", "license"), (WITHOUT_DEA, PHARMACIST)),
    DENTIST: Role("supervisor", ("csp", "dea", "license"), (WITHOUT_DEA,)),
    WITHOUT_DEA: Role("supervisor", ("license",), (PHYSICIAN,)),
    PHARMACIST: Role("dispenser", ("license",), (VA_DISPENSER,)),
    VA_DISPENSER: Role("dispenser", (), (PHARMACIST,)),
    LICENSED: Role("delegate", ("license",), (UNLICENSED,)),
    UNLICENSED: Role("delegate", (), (LICENSED,)),
    POLICE: Role("officer", (), (EXAMINER,)),
    EXAMINER: Role("officer", (), (POLICE,)),
}


@dataclass
class RolesFile:
    """What the state's own file says about prescribers."""

    requires_csp: bool = True
    allows_delegates: bool = True


class Password(NamedTuple):
    text: str
    set_on: date


class PhotoId(NamedTuple):
    document_id: str
    is_accepted: Decided[bool]


class AddressLink(NamedTuple):
    """An emailed link that moves an account to another address."""

    address: str
    sent_at: datetime


class ChangeRequest(NamedTuple):
    """A change that waits for an administrator, and what its approval decides."""

    change_id: str
    text: str
    decisions: Mapping[Any, Any]
    dea_number: str | None = None
    """An additional DEA number. It replaces the main one if that is not valid (rule 21)."""


@dataclass(eq=False)
class Report:
    """A patient report that a user has received."""

    request_id: str
    has_ended: bool = False
    """Whether its approval has ended with its case or was taken back, or an officer's role has changed (rule 97)."""


class Inquiry(NamedTuple):
    """An officer's request for a report that has not been retrieved."""

    request_id: str
    made_on: date
    is_approved: bool


@dataclass(eq=False)
class Ticket:
    """A ticket that is not resolved."""

    ticket_id: str
    number: str
    category: str
    turn: Decided[Literal["help desk", "requester"]]


class Account:
    """A registration, and the account that it may become. A person who applies again, or has a second job, has two."""

    def __init__(self, name: str, account_id: str, role: str, no: int, roles_file: RolesFile) -> None:
        self.name, self.account_id, self.roles_file = name, account_id, roles_file
        self.role = Decided(role)
        numbers = {"csp": f"CSP.{7000 + no}", "dea": with_check("AE", 1000 + no), "license": f"0123{no:02}"}
        self.credentials = {kind: MainNumber(Credential(numbers[kind])) for kind in ROLES[role].credentials}
        self.other_credentials: list[tuple[str, Credential]] = []
        """The user's former and additional numbers and the board's spellings of them, each with its kind."""
        self.corrected_credentials: list[Credential] = []
        """The numbers that administrators have found not to be the user's."""
        self.is_second_job = False
        self.verified_bans: set[Account | Credential] = set()
        """The user's bans in spite of which an administrator has let this account keep its access."""
        self.npi = with_npi(2000 + no) if "dea" in self.credentials else None
        self.phone = Decided[str | None](None)

        self.stage = Decided[Literal["unknown", "applicant", "approved", "ended"]]("unknown")
        self.applied_on: date | None = None
        self.photo_id = Newest[PhotoId | None](None)
        self.has_question = Doubt(False)

        self.standing = AccountStanding(ACTIVE)
        self.invalid_credentials: set[str] = set()
        self.change = Decided[ChangeRequest | None](None)
        self.has_reported_leaving = Doubt(False)

        self.password = Decided[Password | None](None)
        self.authenticator = Decided[str | None](None)
        self.address = Decided(f"{name.lower()}@example.org")
        self.addresses: list[str] = []
        """The first address and all later ones."""
        self.address_link: AddressLink | None = None
        self.requested_address = Decided[str | None](None)

        self.links: dict[Account, Link] = {}
        """A delegate's link to each supervisor."""
        self.confirmed_delegates = Decided[tuple[str, ...]](())

        self.is_trained = Decided(False)
        self.is_kept_without_roster = Decided(False)
        self.has_case = Decided(False)
        self.report: Report | None = None
        self.inquiry: Inquiry | None = None

        self.ticket: Ticket | None = None
        self.has_patient = False

    def __repr__(self) -> str:
        return self.account_id

    @property
    def work(self) -> str:
        return ROLES[self.role.value].work

    @property
    def is_applicant(self) -> bool:
        return self.stage.value == "applicant"

    @property
    def exists(self) -> bool:
        return self.stage.value == "approved"

    @property
    def is_open(self) -> bool:
        return self.exists and self.standing.value.state in ("active", "suspended")

    @property
    def is_active(self) -> bool:
        return not self.restrictions

    @property
    def can_supervise(self) -> bool:
        return self.is_active and self.work == "supervisor" and self.roles_file.allows_delegates

    @property
    def restrictions(self) -> list[str]:
        """Return the story's reasons why the account is not active."""
        if not self.exists:
            return [f"{self} has no account"]
        reasons = [f"{self}'s {kind} is not valid" for kind in sorted(self.invalid_credentials)]
        if self.standing.value != ACTIVE:
            reasons.append(f"an administrator has {self.standing.value.state} {self}")
        return reasons

    def is_barred(self, today: date) -> bool:
        """Return whether the account keeps its addresses from submitting for a pharmacy."""
        if self.standing.value.state != "deactivated":
            return not self.is_active
        return today < self.standing.suspended_until or "sanctioned" in self._assess_credentials(today).values()

    def _assess_credentials(self, today: date) -> dict[str, Validity]:
        required = [
            kind for kind in ROLES[self.role.value].credentials if kind != "csp" or self.roles_file.requires_csp
        ]
        return {kind: self.credentials[kind].value.assess(today) for kind in required}

    def list_credentials(self) -> list[Credential]:
        main_credentials = [number.value for number in self.credentials.values()]
        return main_credentials + [credential for _, credential in self.other_credentials]

    def list_supervisors(self, *states: str) -> list[Account]:
        return [supervisor for supervisor, link in self.links.items() if link.value in states]

    def write_form(self, role: str) -> dict[str, Any]:
        form = {"first_name": self.name, "last_name": "Example", "phone": "860-555-0100"}
        if ROLES[role].work == "officer":
            return form | {"agency_name": AGENCY, "badge_number": "4711"}
        form |= {f"{kind}_number": self.credentials[kind].value.number for kind in ROLES[role].credentials}
        employer = {"employer_name": "Example Clinic", "employer_address": "1 Example Street, Hartford, CT"}
        return (
            form
            | employer
            | {"date_of_birth": date(1985, 5, ord(self.name[0]) - 64), "npi": self.npi, "license_type": role}
        )

    def update(self, today: date) -> None:
        """Apply what follows from the decisions so far, and from today's date."""
        if self.address.value not in self.addresses:
            self.addresses.append(self.address.value)
        if self.standing.value.until <= today:
            self.standing.value = ACTIVE
        if self.inquiry and not self._can_retrieve(self.inquiry, today):
            self.inquiry = None
        if not self.is_open:
            return
        self.invalid_credentials = {
            kind
            for kind, validity in self._assess_credentials(today).items()
            if validity != "valid" and (validity != "unconfirmed" or kind in self.invalid_credentials)
        }

    def _can_retrieve(self, inquiry: Inquiry, today: date) -> bool:
        is_investigating = self.is_open and self.role.value == POLICE and self.has_case.value
        return is_investigating and not exceptions.may_have_expired(inquiry.made_on, today)


@dataclass(eq=False, repr=False)
class Pharmacy:
    name: str
    dea: str
    contact: Imported[str]
    submitters: dict[str, Imported[bool]]
    """The portal is always a submitter too, because the contacts use it."""
    mailboxes: list[str]
    """The addresses that are or ever were its contact."""
    vacated_contact: str | None = None
    """The contact, if an account has moved away from that address while it was the contact."""
    extract_row: Decided[None] = field(default_factory=lambda: Decided(None))

    def __repr__(self) -> str:
        return self.name


class Cast:
    """Ten people, an agency and two pharmacies. Ada and Fay can apply a second time, and Ben and Gus can take a second job."""

    def __init__(self) -> None:
        self.roles_file = RolesFile()
        self.accounts: list[Account] = []
        self.ada = self._add("Ada", PHYSICIAN)
        self.ben = self._add("Ben", DENTIST)
        self.cleo = self._add("Cleo", PHYSICIAN)
        self.dana = self._add("Dana", LICENSED)
        self.eli = self._add("Eli", LICENSED)
        self.fay = self._add("Fay", PHARMACIST)
        self.gus = self._add("Gus", PHARMACIST)
        self.hana = self._add("Hana", POLICE)
        self.ivan = self._add("Ivan", POLICE)
        self.jo = self._add("Jo", EXAMINER)
        self._add("Ada", PHYSICIAN, account_id="Ada-2")
        self._add("Fay", PHARMACIST, account_id="Fay-2")
        # Two licensing boards have given out the same number.
        self.gus.credentials["license"].value.number = self.ben.credentials["license"].value.number
        self._add_second_job(self.ben)
        self._add_second_job(self.gus).credentials["license"].value.number = "12302"  # He omits the leading zero.
        for delegate in (self.dana, self.eli):
            delegate.links = {supervisor: Link("none") for supervisor in (self.ada, self.ben)}
        self.imported = [self.ada, self.ben, self.dana, self.fay, self.gus, self.ivan, self.jo]
        self.roster = LatestRoster(None)
        self.imported_on: date | None = None
        self.is_roster_overdue = False
        """Whether the agency has had its 30 days to send the imported officers' first roster."""
        self._roster_date: date | None = None
        self.pharmacies = {"Fay": _make_pharmacy("Elm", 1, self.fay), "Gus": _make_pharmacy("Oak", 2, self.gus)}
        """The pharmacy at which each pharmacist works."""
        self.complaints: dict[str, bool] = {}
        """Whether each complaint is open, by its reference."""

    def _add(self, name: str, role: str, account_id: str = "") -> Account:
        self.accounts.append(Account(name, account_id or name, role, len(self.accounts) + 1, self.roles_file))
        return self.accounts[-1]

    def _add_second_job(self, first: Account) -> Account:
        account = self._add(first.name, PHARMACIST, account_id=f"{first.name}-2")
        account.is_second_job, account.address = True, Decided(f"{first.name.lower()}.evenings@example.org")
        return account

    def list_own_accounts(self, account: Account) -> list[Account]:
        """Return all registrations of the account's user."""
        return [other for other in self.accounts if other.name == account.name]

    def list_namesakes(self, account: Account) -> list[Account]:
        """Return the same person's other registrations for the same job."""
        same_job = (other for other in self.list_own_accounts(account) if other.is_second_job == account.is_second_job)
        return [other for other in same_job if other is not account]

    def list_holders(self, address: str) -> list[Account | Pharmacy]:
        """Return the accounts and pharmacies that have or had an address."""
        accounts = [account for account in self.accounts if address in account.addresses]
        return [*accounts, *(pharmacy for pharmacy in self.pharmacies.values() if address in pharmacy.mailboxes)]

    def is_on_roster(self, *addresses: str) -> bool:
        return self.roster.value is not None and not self.roster.value.addresses.isdisjoint(addresses)

    def has_left_roster(self, account: Account) -> bool:
        """Return whether an administrator must decide about an officer whom the agency does not list."""
        is_missing = self._is_missing_from_roster(account)
        return account.work == "officer" and account.is_open and is_missing and not account.is_kept_without_roster.value

    def _is_missing_from_roster(self, account: Account) -> bool:
        if self.roster.value is None:
            return self.is_roster_overdue and account in self.imported
        return not self.is_on_roster(*account.addresses)

    def list_missing_approvals(self, account: Account) -> list[str]:
        """Return what a registration or a new role lacks from a supervisor or an agency."""
        supervisors = account.list_supervisors("approved")
        if account.work == "delegate" and not any(supervisor.is_active for supervisor in supervisors):
            return [f"no active supervisor has approved {account}"]
        if account.work == "officer" and not self.is_on_roster(account.address.value):
            return [f"{account}'s address is not on the roster"]
        return []

    def list_obstacles(self, applicant: Account) -> list[str]:
        """Return why a registration cannot be approved."""
        obstacles = self.list_missing_approvals(applicant)
        if applicant.photo_id.value is not None and not applicant.photo_id.value.is_accepted.value:
            obstacles.append(f"{applicant}'s newest photo ID is not accepted")
        if applicant.has_question.value:
            obstacles.append(f"{applicant} has not answered a question")
        return obstacles

    def update(self, today: date) -> None:
        """Apply what follows from the decisions so far, and from today's date."""
        self.imported_on = self.imported_on or today
        self.is_roster_overdue = (today - self.imported_on).days >= 30
        roster_date = self.roster.value and self.roster.value.sent_on
        is_newer_roster, self._roster_date = roster_date != self._roster_date, roster_date
        for account in self.accounts:
            self._follow_move(account)
            account.update(today)
            if is_newer_roster or not self._is_missing_from_roster(account):
                account.is_kept_without_roster.value = False
            if self.has_left_roster(account):  # A confirmation from before this roster is no answer to it.
                account.is_kept_without_roster.no = max(account.is_kept_without_roster.no, self.roster.no)
            if not account.is_open:
                account.change.value = None
            if account.report and not account.has_case.value and account.role.value == POLICE:
                account.report.has_ended = True
            if account.stage.value == "ended":
                for link in account.links.values():
                    link.value = "none"
        for pharmacy in self.pharmacies.values():
            if pharmacy.contact.value not in pharmacy.mailboxes:
                pharmacy.mailboxes.append(pharmacy.contact.value)
            if pharmacy.vacated_contact != pharmacy.contact.value:
                pharmacy.vacated_contact = None

    def end_requests_of_closed_accounts(self) -> None:
        """Rule 23: The nightly job spares supervisors the requests of delegates who have left."""
        for delegate in self.accounts:
            for supervisor in delegate.list_supervisors("asked") if delegate.exists and not delegate.is_open else ():
                delegate.links[supervisor].value = "none"

    def _follow_move(self, account: Account) -> None:
        has_moved = account.addresses and account.address.value != account.addresses[-1]
        for pharmacy in self.pharmacies.values():
            if has_moved and pharmacy.contact.value == account.addresses[-1]:
                pharmacy.vacated_contact = pharmacy.contact.value


def _make_pharmacy(name: str, no: int, pharmacist: Account) -> Pharmacy:
    submitters = {GATEWAY: Imported(False), VENDOR: Imported(False)}
    return Pharmacy(f"{name} Pharmacy", with_check("FE", no), Imported(pharmacist.address.value), submitters, [])
