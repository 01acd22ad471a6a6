"""Two persons have one patient key. A plain model says which records belong to whom."""

from collections import defaultdict
from dataclasses import dataclass, field, replace
from datetime import UTC, date, datetime, time, timedelta
from typing import Any, cast

from handlers.outcomes import Done, Outcome
from handlers.patients.keys import Person, hash_id_suffix, patient_key
from messages.patient import NamedPatient, PatientMerged, PatientRejoined, PatientSplit, PatientToldApart
from messages.review import ReviewRecorded
from store.contract import Store
from tests.helpers.databases import change, rows
from tests.helpers.people import open_account
from tests.helpers.records import PROGRAMME, bring, know_drugs, record
from tests.unit.handlers.bench import NOW, HandlerBench
from workers.projection.projection import TreatmentsProjection

NAMES, ZIPS = ("ROBIN", "KIM"), ("06103", "06511", "06902")
FIRST = date(2026, 3, 2)
A = "a@example.org"
MADE = {
    "treatments": "patient_id, prescriber, began_on, records, reviewed_on, due_on",
    "missed_reviews": "patient_id, written_on, prescriber",
    "clinical_alerts": "patient_id, rule, raised_on, prescriber",
}


def key(name: str) -> str:
    """Return the patient key for a first name."""
    return patient_key(Person("EXAMPLE", name, "1980-01-01", "F", ""))


def one_of(name: str, zip_code: str) -> str:
    """Return the id of the person with this ZIP code."""
    return key(name) + hash_id_suffix(key(name), zip_code)


@dataclass
class StoreAndModel:
    """A store that gets messages, and a model that gets the same ones."""

    store: Store
    bench: HandlerBench
    projection: TreatmentsProjection
    records: dict[str, tuple[str, str, int]] = field(default_factory=dict)
    """Number → first name, ZIP code, day."""
    reviews: list[tuple[str, str | None, int]] = field(default_factory=list)
    """First name, ZIP code (None: the key alone was named), day."""
    apart: set[str] = field(default_factory=set)
    aliases: dict[str, str] = field(default_factory=dict)
    left: dict[str, list[str]] = field(default_factory=lambda: defaultdict(list))
    """The patients to whom each id belonged before its merges."""

    async def fill(self, number: str, name: str, zip_code: str, day: int, *, status: str = "new") -> None:
        """Store a new record, or change one."""
        filled_on = FIRST + timedelta(days=int(number))
        patient = {"first_name": name, "zip": zip_code}
        await bring(
            self.store,
            record(
                number,
                filled_on=filled_on,
                patient=patient,
                status=status,
                written_on=(FIRST + timedelta(days=day)).isoformat(),
            ),
        )
        self.records[number] = (name, zip_code, day)

    async def void(self, number: str) -> None:
        """Void a record."""
        name, zip_code, _ = self.records.pop(number)
        filled_on = FIRST + timedelta(days=int(number))
        await bring(
            self.store,
            record(number, filled_on=filled_on, status="void", patient={"first_name": name, "zip": zip_code}),
        )

    async def review(self, day: int, *, name: str, zip_code: str = "", patient_id: str = "") -> Outcome:
        """Store a review. It names a person, a key or the id of one person."""
        facts = {"last_name": "Example", "first_name": name, "date_of_birth": "1980-01-01", "gender": "F"}
        named = {"patient_id": patient_id} if patient_id else {"facts": facts | {"zip": zip_code}}
        at = datetime.combine(FIRST + timedelta(days=day), time(17), UTC)
        outcome = await self.bench.send(
            ReviewRecorded(reviewer="DR-1", patient=NamedPatient.model_validate(named, strict=False), reviewed_at=at)
        )
        if isinstance(outcome, Done):
            is_key_alone = len(patient_id) == 32
            found = zip_code or next((z for z in ZIPS if one_of(name, z) == patient_id), None)
            self.reviews.append((name, None if is_key_alone else found, day))
        return outcome

    async def separate(self, name: str) -> Outcome:
        """Separate the persons of a key, as an administrator."""
        outcome = await self.bench.send(PatientToldApart(patient_id=key(name), administrator=A, reason="Two persons."))
        if isinstance(outcome, Done):
            self.apart.add(name)
        return outcome

    async def rejoin(self, name: str) -> Outcome:
        """Undo the separation, as an administrator."""
        outcome = await self.bench.send(PatientRejoined(patient_id=key(name), administrator=A, reason="One person."))
        if isinstance(outcome, Done):
            self.apart.remove(name)
        return outcome

    async def merge(self, into: str, one: str) -> Outcome:
        """Merge two ids into one patient, as an administrator."""
        outcome = await self.bench.send(
            PatientMerged(patient_id=into, same_as=(one,), administrator=A, reason="Moved.")
        )
        if isinstance(outcome, Done):
            survivor, was = self.patient_of(into), self.patient_of(one)
            if survivor != was:
                for other in [was, *(key for key, patient in self.aliases.items() if patient == was)]:
                    self.aliases[other] = survivor
                    self.left[other].append(was)
        return outcome

    async def split(self, patient: str, one: str) -> Outcome:
        """Undo a merge, as an administrator."""
        outcome = await self.bench.send(PatientSplit(patient_id=patient, split_off=one, administrator=A, reason="No."))
        if isinstance(outcome, Done):
            for other, before in self.left.items():
                if one in before:  # it takes along what it had
                    del before[before.index(one) :]
                    self.aliases[other] = one
            del self.aliases[one]
        return outcome

    def patient_of(self, one: str) -> str:
        """Return the patient to whom an id belongs."""
        return self.aliases.get(one, one)

    def patient_of_person(self, name: str, zip_code: str) -> str:
        """Return the patient to whom a name and a ZIP code belong now."""
        return self.patient_of(one_of(name, zip_code) if name in self.apart else key(name))

    def missed(self) -> list[tuple[str, str, str]]:
        """Return the prescriptions without a review on the day written or the day before, by the model."""
        return sorted(
            {
                (patient, (FIRST + timedelta(days=day)).isoformat(), "AS1234563")
                for name, zip_code, day in self.records.values()
                for patient in [self.patient_of_person(name, zip_code)]
                if not any(
                    day - 1 <= made <= day and patient in self._reviewed(who, where)
                    for who, where, made in self.reviews
                )
            }
        )

    def _reviewed(self, name: str, zip_code: str | None) -> set[str]:
        if zip_code is None:
            return {self.patient_of_person(name, one) for one in ZIPS}
        return {self.patient_of_person(name, zip_code)}

    async def project(self) -> None:
        """Run the projection until it is done."""
        while not await self.projection.is_done():
            await self.projection.run_once()

    async def tables(self) -> dict[str, list[tuple[Any, ...]]]:
        """Return the tables of the projection."""
        return {
            table: await rows(self.store, f"SELECT {columns} FROM {table} ORDER BY {columns}")
            for table, columns in MADE.items()
        }

    async def rebuilt(self) -> dict[str, list[tuple[Any, ...]]]:
        """Compute the tables again from all records, and return them."""
        for table in (*MADE, "patient_records"):
            await change(self.store, f"DELETE FROM {table}")
        await self.projection.begin_again()
        await self.project()
        return await self.tables()


async def open_both(store: Store) -> StoreAndModel:
    """Return a place with a prescriber, drugs and a threshold, but without records."""
    await know_drugs(store)
    await open_account(store, "DR-1", dea="AS1234563")
    policy = PROGRAMME.policy.model_copy(update={"alert_daily_mme": 30})
    programme = replace(PROGRAMME, policy=policy)
    return StoreAndModel(
        store, HandlerBench(cast("Any", store), programme), TreatmentsProjection(store, programme, lambda: NOW, "one")
    )
