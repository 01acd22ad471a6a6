"""An administrator marks a pharmacy as an opioid treatment program, and takes that back (rules 43 and 98)."""

from datetime import date
from functools import partial

from messages.dispenser import DispenserChanged, DispenserExemptionDeclared, DispenserRegistered
from store.dispensing.drugs import Composition, Drug
from tests.correction.site import GATEWAY, InProcessSite
from tests.correction.story import Story, registry_entry
from tests.correction.views import report_of
from tests.helpers.drug_table import put_drugs
from tests.simulation.story.cast import Patient
from tests.simulation.story.script import CHIEF, on

_METHADONE = Drug(
    "99901077801", "EXAMPLE METHADONE", "II", "opioid", "any_supply", True, Composition("methadone", "10 mg", "tablet")
)
_PATIENTS = {
    -1: (
        Patient("FARROWDALE", "LESLIE", date(1966, 3, 21), "F"),
        {"PAT03": "684031275", "PAT09": "JOY", "PAT12": "8 QUARRY LN", "PAT17": "8605550931"},
    ),
    1: (
        Patient("OKONKWELL", "DEVON", date(1984, 9, 2), "M"),
        {"PAT03": "795142386", "PAT09": "RAY", "PAT12": "31 FERRY RD", "PAT17": "8605550947"},
    ),
}
"""By the day of their methadone for pain: one before the mistake, and one while it lasts."""


async def _load_methadone(site: InProcessSite) -> None:
    await site.store.write(partial(put_drugs, drugs=[_METHADONE], now=site.clock.now))


def _mark_as_program(story: Story) -> None:
    """The pharmacy is not among those of the other mistakes, and owes no report after its second fill."""
    pharmacy = story.cast.dispensers[len(story.pharmacies)]
    entry = registry_entry(pharmacy)
    story.do(-1, "07:00", _load_methadone)
    story.do(-1, "07:00", DispenserRegistered(**entry, submitters=(GATEWAY,)))
    story.do(
        2,
        "07:00",
        DispenserExemptionDeclared(dispenser=pharmacy.dea, exemption="temporarily_closed", from_on=on(2), to_on=on(30)),
    )
    for day, (patient, home) in _PATIENTS.items():
        drug = {"ndc": _METHADONE.ndc, "days": 30, "quantity": "90"}  # 141 MME a day
        record = story.make_record(patient, home, story.prescribers[2], pharmacy, day, **drug)
        story.new_file(day, "09:10", [record], "both")
        story.patients.append(patient)

    change = partial(DispenserChanged, **entry, dispenser=pharmacy.dea, administrator=CHIEF)
    story.do(0, "12:00", change(facility="treatment_programme"), "faulty")
    remedy_day = story.choose_remedy_day(1)
    for patient, _ in _PATIENTS.values():
        story.expect_symptom(remedy_day, report_of(patient), r"\.report\.fills\[\w+\]\.mme_per_day")
    story.do(remedy_day, "12:00", change(facility="none", keeps_protection=False), "faulty")


MISTAKES = {"pharmacy marked as a treatment program": _mark_as_program}
