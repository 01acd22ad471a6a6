"""Make up patients with fills, and the answers that find them."""

from datetime import date, timedelta

from messages.dispensation import DispensationRecordSubmitted
from messages.dispenser import DispenserRegistered
from tests.helpers.records import record
from tests.helpers.seeds import chance
from tests.portal.people import made_up

BORN_ON = date(1971, 3, 9)


def new_last_name():
    return made_up().form["last_name"]


async def fills(site, doctor, first_name, last_name, days_ago=(5,), *, patient=None, **fields):
    """Report a fill of 30 days for each of these days, and return the records. The drug is one of the examples."""
    facts = {"first_name": first_name.upper(), "last_name": last_name.upper(), "date_of_birth": BORN_ON.isoformat()}
    prescriber = {
        "dea": doctor.form["dea_number"],
        "last_name": doctor.form["last_name"].upper(),
        "first_name": "ROBIN",
    }
    pharmacy = {"dea": made_up().form["dea_number"]}
    await site.does(
        DispenserRegistered, **pharmacy, name="Elm Street Pharmacy", dispenser_kind="pharmacy",
        submitters=[site.site.publisher.user], contact_email="elm@example.org",
    )  # fmt: skip
    bodies = []
    for days in days_ago:
        body = record(
            str(chance.randrange(10**9)), filled_on=site.today - timedelta(days=days), patient=facts | (patient or {}),
            dispenser=pharmacy, **{"product_id": "00406051201", "prescriber": prescriber} | fields,
        )  # fmt: skip
        await site.does(DispensationRecordSubmitted, **body)
        bodies.append(body)
    return bodies


def asking(first_name, last_name):
    """Return the answers to the search form."""
    return {
        "First name": first_name,
        "Last name": last_name,
        "Date of birth": BORN_ON,
        "This is a current patient": True,
    }
