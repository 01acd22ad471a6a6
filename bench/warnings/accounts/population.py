"""The users of a made-up state. Their behavior is assumed, not observed."""

from dataclasses import dataclass
from datetime import date, timedelta
from random import Random
from typing import Any, Literal

from messages.values.identifiers import dea_is_valid, npi_is_valid
from tests.helpers.people import DELEGATE, PRESCRIBER
from tests.helpers.vendor import account

_FIRST_NAMES = ("Alex", "Dana", "Jamie", "Jordan", "Kim", "Morgan", "Noor", "Robin", "Sam", "Taylor", "Wei")
_LAST_NAMES = (
    "Alder",
    "Birch",
    "Cedar",
    "Elm",
    "Hazel",
    "Juniper",
    "Larch",
    "Maple",
    "Rowan",
    "Spruce",
    "Tupelo",
    "Yew",
)
_NEVER_SIGN_IN = 1 / 3
_EHR_ONLY = 1 / 2
"""The share among the prescribers who sign in once. That is a fifth of all users."""
_LEAVE_IN_A_YEAR = 1 / 10
_SUPERVISORS = 0.325
_CONFIRM_DELEGATES = 0.9
_RENEW = 0.95
_BOARDS = {PRESCRIBER: "MD", "Pharmacist": "PCT", DELEGATE: "RN"}
_BIRTH_DAYS = 45 * 365
_USERS_PER_PHONE = 10


@dataclass
class User:
    """One imported account, and what its user will do."""

    number: int
    role: str
    channel: Literal["portal", "ehr", "none"]
    """How the user works. An EHR user signs in to the portal only once."""
    leaves_after_days: int
    """The number of days after go-live on which the user leaves without notice."""
    changes_password_days_before: int
    """The user acts on a warning that leaves at most this many days. With 0, the user waits until the password has expired."""
    confirms_delegates: bool
    renews_registration: bool
    supervisor: User | None = None
    license_serial: int = 0
    """Each board counts its licensees from 1, and every second one has an account."""

    @property
    def account_id(self) -> str:
        """Return the ID of the account."""
        return f"U{self.number}"

    @property
    def name(self) -> tuple[str, str]:
        """Return the first and last name."""
        return _FIRST_NAMES[self.number % len(_FIRST_NAMES)], _LAST_NAMES[self.number % len(_LAST_NAMES)]

    @property
    def email(self) -> str:
        """Return an address that begins with the last name, so that addresses sort differently from IDs."""
        first_name, last_name = self.name
        return f"{last_name}.{first_name}.{self.number}@example.org".lower()

    @property
    def dea(self) -> str:
        """Return a DEA number with a valid check digit."""
        return next(filter(dea_is_valid, (f"F{self.name[1][0]}{self.number:06}{digit}" for digit in range(10))))

    @property
    def npi(self) -> str:
        """Return an NPI with a valid check digit."""
        return next(filter(npi_is_valid, (f"1{self.number:08}{digit}" for digit in range(10))))

    @property
    def csp(self) -> str:
        """Return the number of the state registration."""
        return f"CSP.{self.number + 1:07}"

    @property
    def license(self) -> str:
        """Return the license number as the board writes it."""
        return f"{_BOARDS[self.role]}.{self.license_serial:07}"

    @property
    def neighboring_license(self) -> str:
        """Return the same board's next number, whose holder has no account."""
        return f"{_BOARDS[self.role]}.{self.license_serial + 1:07}"

    def _type_license(self) -> str:
        """Return the license number as it is on the form. Three in ten users abbreviate it."""
        abbreviations = (
            str(self.license_serial),
            f"{self.license_serial:06}",
            f"{_BOARDS[self.role]} {self.license_serial}",
        )
        habit = Random(f"typing {self.number}").randrange(10)
        return abbreviations[habit] if habit < len(abbreviations) else self.license

    def as_import_row(self) -> dict[str, Any]:
        """Return the account as a row of ``import.accounts``."""
        first_name, last_name = self.name
        fields = {"email": self.email, "first_name": first_name, "last_name": last_name}
        born_on = date(1955, 1, 1) + timedelta(days=Random(self.number).randrange(_BIRTH_DAYS))
        fields |= {"date_of_birth": born_on.isoformat(), "phone": f"860-555-{self.number // _USERS_PER_PHONE:04}"}
        if self.role == PRESCRIBER:
            fields |= {"dea_number": self.dea, "npi": self.npi, "csp_number": self.csp}
        return account(self.account_id, self.role, license_number=self._type_license(), **fields)


def make_users(count: int, chance: Random) -> list[User]:
    """Return prescribers, pharmacists and delegates in the proportion 18 to 4 to 8, in random order."""
    roles = chance.choices((PRESCRIBER, "Pharmacist", DELEGATE), weights=(18, 4, 8), k=count)
    users = [_make_user(number, role, chance) for number, role in enumerate(roles)]
    for role_index, role in enumerate(_BOARDS):
        for position, user in enumerate(user for user in users if user.role == role):
            user.license_serial = 2 * position + 1 + role_index % 2
    prescribers = [user for user in users if user.role == PRESCRIBER]
    supervisors = prescribers[: round(len(prescribers) * _SUPERVISORS)]
    for position, delegate in enumerate(user for user in users if user.role == DELEGATE):
        delegate.supervisor = supervisors[position % len(supervisors)]
    return users


def _make_user(number: int, role: str, chance: Random) -> User:
    channel: Literal["portal", "ehr", "none"] = "portal"
    if chance.random() < _NEVER_SIGN_IN:
        channel = "none"
    elif role == PRESCRIBER and chance.random() < _EHR_ONLY:
        channel = "ehr"
    return User(
        number=number,
        role=role,
        channel=channel,
        leaves_after_days=int(chance.random() * 365 / _LEAVE_IN_A_YEAR),
        changes_password_days_before=chance.choice((0, 0, 1, 3, 9)),
        confirms_delegates=channel == "portal" and chance.random() < _CONFIRM_DELEGATES,
        renews_registration=chance.random() < _RENEW,
    )
