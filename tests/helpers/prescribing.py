"""Give prescribers accounts and fills in the third quarter of 2026."""

from datetime import UTC, date, datetime

from tests.helpers import people
from tests.helpers.records import PROGRAMME, bring, know_drugs, record
from workers.projection.projection import TreatmentsProjection

MAILING_AT = datetime(2026, 10, 15, 15, tzinfo=UTC)
_NAMES = (
    "ALDER",
    "BEECH",
    "CEDAR",
    "DOGWOOD",
    "ELM",
    "FIR",
    "GINKGO",
    "HAZEL",
    "IRONWOOD",
    "JUNIPER",
    "LARCH",
    "MAPLE",
)


def fills_by(dea, patients, *, last_name="PRESCRIBER", months=(7, 8, 9), year=2026, **fields):
    """Return a fill for each of so many patients, in turns in these months: 60 tablets of 10 mg in 20 days, so 45 MME a day."""
    return [
        record(
            f"{dea}{year}{months[0]}N{place}",
            filled_on=date(year, months[place % len(months)], 1),
            patient={"last_name": name, "date_of_birth": f"19{50 + place}-01-01"},
            prescriber={"dea": dea, "last_name": last_name, "first_name": "SAM"},
            **{"days_supply": 20} | fields,
        )
        for place, name in enumerate(_NAMES[:patients])
    ]


async def dispense(store, fills, now=MAILING_AT):
    """Store the fills with their drugs, and sort them by patient."""
    await know_drugs(store)
    await bring(store, *fills, now=now)
    projection = TreatmentsProjection(store, PROGRAMME, lambda: now, "one")
    while not await projection.is_done():
        await projection.run_once()


async def prescriber(store, name, patients, role=people.PRESCRIBER, *, specialty="", **fields):
    """Open an account with a DEA number of its own, and return its fills."""
    dea = people.own_numbers(name)["dea_number"]
    await people.open_account(store, name, role, last_name="Prescriber", dea=dea, specialty=specialty)
    return fills_by(dea, patients, **fields)
