"""The people, pharmacies and drugs of every story. There are so few that namesakes and changed numbers are common."""

from datetime import date
from typing import NamedTuple

from store.dispensing.drugs import Composition, Drug
from tests.helpers.people import own_numbers

NEW_LAST_NAME = "WHITCOMBE"
PHARMACIST, DELEGATE, ADMINISTRATOR = "Phil", "Del", "Jo"
RESIDENT, SUFFIX = "Rita", "R12"
PRESCRIBERS = {"Ada": "Lindqvist", "Benjamin": "Moreau", RESIDENT: "Castellano"}
"""The last name on each prescriber's registration, by first name."""
PHARMACIES = {"Elm": "0700004", "Oak": "1234563"}
"""Each pharmacy's NCPDP number."""
STRANGER = "Yusuf"
"""This patient has nothing to do with the story's other patients."""


class Name(NamedTuple):
    """What a user types to find a patient."""

    first_name: str
    last_name: str
    date_of_birth: date


class Patient(NamedTuple):
    name: Name
    nickname: str
    middle_name: str
    sex: str
    id_number: str
    phone: str
    home: tuple[str, str]
    """The street and the ZIP code."""
    new_home: tuple[str, str]

    def spell(self, spelling: str = "") -> Name:
        """Return the name as somebody might write it."""
        name = self.name
        return {
            "": name,
            "typo": name._replace(last_name=misspell(name.last_name)),
            "nickname": name._replace(first_name=self.nickname),
            "married": name._replace(last_name=NEW_LAST_NAME),
            "double": name._replace(last_name=f"{name.last_name}-{NEW_LAST_NAME}"),
            "birth date": name._replace(date_of_birth=name.date_of_birth.replace(day=name.date_of_birth.day - 1)),
        }[spelling]


_KATHERINE = Name("KATHERINE", "FENNELLY", date(1961, 4, 9))
PATIENTS = {
    "Katherine": Patient(
        _KATHERINE, "KATHY", "ANN", "F", "048371926", "8605550111", ("12 ELM ST", "06103"), ("105 PARK AVE", "06765")
    ),
    "namesake": Patient(
        _KATHERINE, "KATHY", "LOUISE", "F", "913570284", "8605550122", ("77 HARBOR RD", "06360"), ("6 HILL RD", "06766")
    ),
    "twin": Patient(
        _KATHERINE._replace(first_name="KATHLEEN"), "KATHY", "MARIE", "F", "725908143", "8605550111",
        ("12 ELM ST", "06103"), ("18 BAY RD", "06768"),
    ),
    "William": Patient(
        Name("WILLIAM", "OKAFOR", date(1975, 11, 23)), "BILL", "JOHN", "M", "572046813", "2035550133",
        ("5 MILL LN", "06511"), ("40 RIVER DR", "06767"),
    ),
    STRANGER: Patient(
        Name("YUSUF", "ZIELINSKI", date(1990, 2, 17)), "JOEY", "", "M", "660192735", "2035550144",
        ("9 OAK CT", "06810"), ("31 LAKE ST", "06790"),
    ),
}  # fmt: skip

DRUGS = {
    name: Drug(f"99901{number:04}", name.upper(), schedule, kind, "over_48_hours", False, composition=composition)
    for number, (name, schedule, kind, composition) in enumerate(
        [
            ("oxycodone 10", "II", "opioid", Composition("oxycodone", "10 mg", "tablet")),
            ("oxycodone 30", "II", "opioid", Composition("oxycodone", "30 mg", "tablet")),
            ("morphine", "II", "opioid", Composition("morphine", "30 mg", "ER tablet")),
            ("alprazolam", "IV", "benzodiazepine", Composition("alprazolam", "1 mg", "tablet")),
            ("pregabalin", "V", "", Composition("pregabalin", "75 mg", "capsule")),
            ("gabapentin", "", "", Composition("gabapentin", "300 mg", "capsule")),
        ],
        start=1,
    )
}
MME_PER_MG = {"oxycodone": 1.5, "morphine": 1.0}


def misspell(last_name: str) -> str:
    return last_name[:-2] + last_name[-1]


def dea_of(holder: str) -> str:
    return own_numbers(holder)["dea_number"]


def npi_of(holder: str) -> str:
    return own_numbers(holder)["npi"]


def write_entry(pharmacy: str) -> dict[str, str]:
    """Return a pharmacy's first entry in the registry."""
    return {
        "dea": dea_of(pharmacy), "npi": npi_of(pharmacy), "name": f"{pharmacy.upper()} PHARMACY",
        "dispenser_kind": "pharmacy", "contact_email": email_of(pharmacy),
    }  # fmt: skip


def email_of(name: str) -> str:
    return f"{name.lower()}@example.org"
