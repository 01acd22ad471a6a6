"""Run or interrupt the projection of treatments, and read its result."""

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from datetime import timedelta
from typing import Any

from handlers.patients.keys import Person, patient_key
from store.contract import Store, Transaction
from store.reviews import projection_progress
from tests.helpers.databases import FaultyStore, rows
from tests.helpers.records import NOW, PROGRAMME
from workers.projection.projection import TreatmentsProjection

ROBIN = patient_key(Person("EXAMPLE", "ROBIN", "1980-01-01", "F", "06103"))
KIM = patient_key(Person("EXAMPLE", "KIM", "1980-01-01", "F", "06103"))


def projection(store: Store | FaultyStore, machine: str = "one", *, seconds: float = 0) -> TreatmentsProjection:
    """A process that makes the projection, so many seconds after NOW."""
    return TreatmentsProjection(store, PROGRAMME, lambda: NOW + timedelta(seconds=seconds), machine)


async def project(one: TreatmentsProjection) -> None:
    """It takes turns until it is done."""
    async with asyncio.timeout(30):
        while not await one.is_done():
            await one.run_once()


async def treatments_of(store: Store) -> list[tuple[Any, ...]]:
    """Patient, prescriber, beginning and number of records of each treatment."""
    return await rows(
        store,
        "SELECT patient_id, prescriber, began_on, records FROM treatments ORDER BY patient_id, prescriber, began_on",
    )


def expected(*found: tuple[str, str, int]) -> list[tuple[Any, ...]]:
    """The same, of the one prescriber."""
    return sorted((patient, "AS1234563", began_on, records) for patient, began_on, records in found)


@dataclass(slots=True)
class Sleeper(FaultyStore):
    """A process that falls asleep once, when it has read a page and written nothing of it; meanwhile something happens."""

    meanwhile: Callable[[], Awaitable[None]] | None = None

    async def read[T](self, unit: Callable[[Transaction], Awaitable[T]]) -> T:
        """Read, then sleep."""
        found = await self.store.read(unit)
        if isinstance(found, projection_progress.Page) and self.meanwhile is not None:
            meanwhile, self.meanwhile = self.meanwhile, None
            await meanwhile()
        return found
