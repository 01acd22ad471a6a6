"""Steps for tests of merged patients. All people are made up."""

from dataclasses import replace
from datetime import date, timedelta

from handlers.program.policy import Policy
from messages.history import HistoryCopyRequested, HistoryPatientAudited, Period
from store.statements import migrations, split_script
from tests.helpers.databases import change, rows
from tests.helpers.histories import OFFICE
from tests.helpers.idle import run_until_idle
from tests.helpers.seeds import SerialNumbers
from workers.projection.projection import TreatmentsProjection

BORN_ON = "1961-04-09"
DECISION = {"administrator": "a@example.org", "reason": "The pharmacies were asked."}
LICENSE = {"id_qualifier": "06", "id_jurisdiction": "CT", "id": "048371926"}
ELSEWHERE = {"address": "77 HARBOR RD", "zip": "06360"}
_NUMBERS = SerialNumbers()


async def settle(office, *, is_on=True, **settings):
    """Run the projection until it is idle, and return the number of keys that are merged into another."""
    office.programme = replace(OFFICE, policy=Policy(merge_same_patients=is_on, **settings))
    projection = TreatmentsProjection(office.store, office.programme, lambda: office.now, "one")
    await run_until_idle(projection)
    return len(await rows(office.store, "SELECT patient_key FROM patient_aliases"))


async def repeat_migration(office, number, *, skipped_statements):
    """Run a migration again, without its first statements, which change the schema."""
    engine = "postgres" if "Postgres" in type(office.store).__name__ else "sqlite"
    script = next(script for name, script in migrations(engine) if name.startswith(number))
    for statement in [*split_script(script)][skipped_statements:]:
        await change(office.store, statement)


def _describe(last_name):
    return {"first_name": "Nora", "last_name": last_name, "date_of_birth": date.fromisoformat(BORN_ON)}


async def request_copy(office, last_name, **details):
    """Return the own copy of a patient named Nora, as the administrator JO gets it."""
    return await office.open(
        HistoryCopyRequested,
        requester="JO",
        request_id=f"P-COPY-{next(_NUMBERS)}",
        identity_document={"kind": "passport", "sha256": "0" * 64},
        patient=_describe(last_name) | details,
    )


def describe_audit(office):
    period = Period(from_on=office.now.date() - timedelta(days=200), to_on=office.now.date())
    return {"requester": "JO", "reason": "A wrong merge.", "period": period}


async def audit_patient(office, last_name):
    return (await office.open(HistoryPatientAudited, patient=_describe(last_name), **describe_audit(office))).audit
