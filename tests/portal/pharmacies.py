"""Make up a pharmacy with a contact who has no account, and its files."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

from messages.dispenser import DispenserRegistered
from tests.helpers.pharmacy_files import dispensing, file
from tests.portal.people import made_up
from workers.local.portal_user import PORTAL_USER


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


async def pharmacy(site, submitters=("portal", PORTAL_USER), email=""):
    person = made_up(email=email)
    one = Pharmacy(
        person.form["dea_number"],
        f"{person.form['last_name']} Pharmacy",
        person.email,
        site.site.clock().astimezone(site.site.settings.zone),
    )
    await site.does(
        DispenserRegistered, dea=one.dea, name=one.name, dispenser_kind="pharmacy", contact_email=one.email,
        submitters=submitters,
    )  # fmt: skip
    return one
