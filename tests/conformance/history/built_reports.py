"""Build a patient report directly from the store, without a request."""

from datetime import date
from typing import Any

from handlers.history.contents.report import ReportRequest, build_report
from handlers.patients.keys import Person, patient_key
from messages.history import Criteria, Period
from messages.history_report import Audience, HistoryReport
from store.contract import Store
from tests.helpers.records import NOW, PROGRAMME, record
from workers.projection.projection import TreatmentsProjection

ROBIN = patient_key(Person("EXAMPLE", "ROBIN", "1980-01-01", "F", ""))


def of(day: int, number: str, **fields: Any) -> dict[str, Any]:
    """A record of a day in June."""
    return record(number, filled_on=date(2026, 6, day), **fields)


async def report(
    store: Store, audience: Audience = "treating", *people: str, from_on: str = "2025-06-16", to_on: str = "2026-06-15"
) -> HistoryReport:
    """Return Robin's report of today."""
    request = ReportRequest(
        report_id="H2026-000001",
        people=set(people or [ROBIN]),
        criteria=Criteria(last_name="Example", first_name="Robin", date_of_birth=date(1980, 1, 1)),
        period=Period(from_on=date.fromisoformat(from_on), to_on=date.fromisoformat(to_on)),
        audience=audience,
        made_for="Ada Sample",
        role="prescriber",
    )
    return await store.read(lambda tx: build_report(tx, request, PROGRAMME.policy, now=NOW))


async def projected(store: Store) -> None:
    """Let the projection read everything."""
    projection = TreatmentsProjection(store, PROGRAMME, lambda: NOW, "one")
    while not await projection.is_done():
        await projection.run_once()
