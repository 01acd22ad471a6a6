"""Make up a pharmacy with a contact who has no account, and its files."""

from dataclasses import dataclass
from datetime import datetime

from frontends.local.portal_user import PORTAL_USER
from messages.dispenser import DispenserRegistered
from tests.helpers.pharmacy_files import dispensing, file
from tests.portal.patients import BORN_ON
from tests.portal.people import made_up


@dataclass
class Pharmacy:
    dea: str
    name: str
    email: str
    now: datetime
    """In the program's time zone, as files have it."""

    def record(self, number, status="00", **fields):
        return dispensing(number, status, **dict.fromkeys(("DSP03", "DSP05"), f"{self.now:%Y%m%d}") | fields)

    def file(self, transaction, *records):
        """Return the name and content of a file."""
        numbers = {"PHA01": "", "PHA02": "", "PHA03": self.dea}
        return f"report-{transaction}.dat", file(transaction, *records, created_at=self.now, **numbers)


async def pharmacy(site, submitters=("portal", PORTAL_USER), email="", kind="pharmacy"):
    person = made_up(email=email)
    one = Pharmacy(
        person.form["dea_number"],
        f"{person.form['last_name']} Pharmacy",
        person.email,
        site.site.clock().astimezone(site.site.settings.zone),
    )
    await site.does(
        DispenserRegistered, dea=one.dea, name=one.name, dispenser_kind=kind, contact_email=one.email,
        submitters=submitters,
    )  # fmt: skip
    return one


def dogs_tramadol(vet, today):
    """Return the answers to the form for one fill."""
    return {
        "Patient type": "Animal", "Animal's name": "Rex", "Owner's first name": "Jo", "Owner's last name": "Larch",
        "Owner's date of birth": BORN_ON, "Owner's sex": "Female", "Street address": "1 Elm Street", "City": "Hartford",
        "ZIP code": "06103", "Prescription number": "V-17", "Date written": today, "Date filled": today,
        "NDC": "0093-0058-01", "Quantity": "30", "Unit": "Each", "Days' supply": "10", "Payment type": "Private pay",
        "Prescriber's first name": vet.form["first_name"], "Prescriber's last name": vet.form["last_name"],
        "DEA number": vet.form["dea_number"],
    }  # fmt: skip


def reported(answers):
    """Return the answers that identify a fill with these answers."""
    return {f"Reported {label.lower()}": answers[label] for label in ("Prescription number", "Date filled", "Quantity")}


async def upload(browser, file):
    await browser.open("/reports/new")
    return await browser.press("Upload file", {"ASAP file": file})
