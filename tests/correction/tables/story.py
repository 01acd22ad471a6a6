"""One week of a small state, and the ways in which a row of the tables can tell it differently."""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any

from handlers.patients.keys import Person as PatientFacts
from handlers.patients.keys import patient_key
from messages import dispenser as d
from messages.dispensation import DispensationFileSubmitted
from messages.import_ import ImportAccounts, ImportedAccount
from messages.patient import PatientMerged
from messages.review import ReviewRecorded
from tests.correction.site import GATEWAY, InProcessSite
from tests.correction.story import Record
from tests.correction.tables import facts, views
from tests.correction.tables.channels import Channel, send_asap
from tests.correction.tables.facts import AT_THRESHOLD, CLINIC, DISPENSERS, SOLD_PROGRAM
from tests.helpers.asap_writer import write_void
from tests.helpers.drug_table import read_drugs
from tests.helpers.running import load_as_directory
from tests.simulation.stage import DRUGS
from tests.simulation.story.cast import Dispenser, Patient, Person
from tests.simulation.story.joining import form
from tests.simulation.story.script import CHIEF, moment, on


@dataclass(frozen=True, slots=True)
class Variant:
    """How the story is told. The defaults are the usual forms and the usual order."""

    write_record: Callable[[Record], Record] = dict
    """Returns a record as its pharmacy reports it."""
    first_channel: Channel = send_asap
    second_channel: Channel = send_asap
    repeating_channel: Channel | None = None
    """How the first records are sent again after the sale, if at all."""
    write_entry: Callable[[Dispenser], dict[str, Any]] = facts.make_entry
    """Returns a dispenser's registry entry."""
    write_first_entry: Callable[[Dispenser], dict[str, Any]] | None = None
    """Returns the entry with which a dispenser is registered, if an administrator changes it to that of ``write_entry``."""
    searched_name: Patient = AT_THRESHOLD
    """The name under which users look for the merged patient."""
    write_criteria: Callable[[Patient], dict[str, Any]] = views.write_criteria
    reviewed_sex: str = facts.REVIEWED_FIRST.gender
    """The sex in the review that an EHR records."""
    moved: Mapping[str, datetime] = field(default_factory=dict)
    """The steps that happen at another time, by their method's name. Steps of the same minute keep their usual order."""


_Step = Callable[[], Awaitable[None]]


@dataclass(slots=True)
class Telling:
    """The story on one site."""

    site: InProcessSite
    variant: Variant
    _seen: dict[str, Any] = field(default_factory=dict)
    _entries: dict[Dispenser, dict[str, Any]] = field(default_factory=dict)
    """What the administrator has last entered for each dispenser."""

    async def play(self) -> dict[str, Any]:
        """Return what users saw, by the view's name."""
        for at, step in self._plan():
            self.site.clock.now = at
            await step()
        return self._seen

    def _plan(self) -> list[tuple[datetime, _Step]]:
        usual_steps: list[tuple[datetime, _Step]] = [
            (moment(0, "07:00"), self.import_accounts),
            (moment(0, "07:00"), self.load_drugs),
            (moment(0, "07:00"), self.register_retail),
            (moment(0, "07:00"), self.register_others),
            (moment(0, "07:00"), self.mark_programs),
            (moment(0, "07:00"), self.declare_exemptions),
            (moment(0, "07:00"), self.change_entries),
            (moment(0, "10:00"), self.review_new_patients),
            (moment(0, "18:00"), self.send_first_records),
            (moment(0, "19:00"), self.site.project),
            (moment(1, "09:00"), self.merge_patient),
            (moment(1, "18:00"), self.send_second_records),
            (moment(1, "19:00"), self.site.project),
            (moment(2, "00:45"), self.run_background_work),
            (moment(2, "09:00"), self.end_exemptions),
            (moment(2, "09:00"), self.sell_program),
            (moment(2, "12:00"), self.repeat_first_records),
            (moment(2, "18:00"), self.send_and_void_a_file),
            (moment(2, "18:30"), self.void_without_authorization),
            (moment(2, "19:00"), self.site.project),
            (moment(3, "00:45"), self.run_background_work),
            (moment(3, "00:55"), self.run_background_work),
            (moment(6, "06:00"), self.review_merged_patient),
            (moment(6, "08:05"), self.run_background_work),
            (moment(6, "08:06"), self.read_views),
            (moment(6, "18:00"), self.send_mistyped_record),
        ]
        assert self.variant.moved.keys() <= {step.__name__ for _, step in usual_steps}
        steps = [(self.variant.moved.get(step.__name__, usual_at), step) for usual_at, step in usual_steps]
        return sorted(steps, key=lambda timed_step: timed_step[0])

    async def run_background_work(self) -> None:
        await self.site.run_jobs()
        await self.site.project()

    # The office

    async def import_accounts(self) -> None:
        accounts = [_make_account(person) for person in (*views.PEOPLE.prescribers, facts.ADMINISTRATOR)]
        accounts.append(_make_account(facts.RETAIL_PHARMACIST, ncpdp=facts.ncpdp_of(facts.RETAIL)))
        accounts.append(_make_account(facts.INVESTIGATOR, trained_on=on(-399)))
        await self.site.send(ImportAccounts(rows=tuple(accounts)))

    async def load_drugs(self) -> None:
        drugs = list(read_drugs([*DRUGS.read_text("utf-8").splitlines(), facts.METHADONE_ROW], {}))
        await self.site.store.write(lambda tx: load_as_directory(tx, drugs, self.site.clock.now))

    async def register_retail(self) -> None:
        await self._register(facts.RETAIL)

    async def register_others(self) -> None:
        for dispenser in DISPENSERS[1:]:
            await self._register(dispenser)

    async def _register(self, dispenser: Dispenser) -> None:
        write_entry = self.variant.write_first_entry or self.variant.write_entry
        self._entries[dispenser] = write_entry(dispenser)
        await self.site.send(d.DispenserRegistered(**self._entries[dispenser], submitters=(GATEWAY,)))

    async def change_entries(self) -> None:
        for dispenser in DISPENSERS if self.variant.write_first_entry else ():
            await self._change(dispenser, **self.variant.write_entry(dispenser))

    async def mark_programs(self) -> None:
        for program in (facts.PROGRAM, SOLD_PROGRAM):
            await self._change(program, facility="treatment_programme")

    async def sell_program(self) -> None:
        buyer = self.variant.write_entry(facts.BUYER)
        await self._change(SOLD_PROGRAM, **buyer, facility="none", keeps_protection=False)

    async def _change(self, dispenser: Dispenser, **changes: Any) -> None:
        self._entries[dispenser] |= changes
        await self.site.send(
            d.DispenserChanged(**_about(dispenser), **self._entries[dispenser], keeps_exemptions=True)
        )  # Nothing is sold.

    async def declare_exemptions(self) -> None:
        for dispenser, exemption in ((CLINIC, "administered"), (facts.EXEMPT_PROGRAM, "treatment")):
            await self.site.send(d.DispenserExemptionDeclared(**_about(dispenser), exemption=exemption, from_on=on(-1)))

    async def end_exemptions(self) -> None:
        for dispenser in (CLINIC, facts.EXEMPT_PROGRAM):
            await self.site.send(d.DispenserExemptionEnded(**_about(dispenser), ended_on=on(0)))

    async def merge_patient(self) -> None:
        record_by_number = {record["DSP02"]: record for record in self._write(facts.FIRST_RECORDS)}
        kept, merged = (_derive_key(record_by_number[number]) for number in ("AT2", "AT1"))
        await self.site.send(
            PatientMerged(patient_id=kept, same_as=(merged,), administrator=CHIEF, reason="She married.")
        )

    # The prescribers

    async def review_new_patients(self) -> None:
        await self._review(facts.INTERNIST, facts.SEARCHED_FIRST)
        patient_facts = facts.REVIEWED_FIRST.named.facts.model_dump()
        patient_facts |= {"gender": self.variant.reviewed_sex, "zip": facts.HOMES[facts.REVIEWED_FIRST]["PAT16"]}
        review = {"reviewer": facts.INTERNIST.registration_id, "patient": {"facts": patient_facts}}
        await self.site.send(ReviewRecorded.model_validate(review | {"reviewed_at": self.site.clock.now}))

    async def review_merged_patient(self) -> None:
        await self._review(facts.SURGEON, self.variant.searched_name)

    async def _review(self, prescriber: Person, patient: Patient) -> None:
        answer = await views.search(self.site, prescriber, self.variant.write_criteria(patient))
        self.site.review_outcomes[self.site.clock.now] = bool(answer.get("report"))
        self._seen[f"review by {prescriber.registration_id}"] = {
            name: answer.get(name) for name in ("outcome", "review")
        }

    # The pharmacies

    async def send_first_records(self) -> None:
        await self.variant.first_channel(self.site, "FIRST", self._write(facts.FIRST_RECORDS))

    async def send_second_records(self) -> None:
        await self.variant.second_channel(self.site, "SECOND", self._write(facts.SECOND_RECORDS))

    async def repeat_first_records(self) -> None:
        if self.variant.repeating_channel:
            await self.variant.repeating_channel(self.site, "REPEATED", self._write(facts.FIRST_RECORDS))

    async def send_and_void_a_file(self) -> None:
        await send_asap(self.site, "VOIDED", self._write([facts.VOIDED_RECORD]))
        await self._void("VOIDED", self.site.clock.now.replace(minute=10))

    async def void_without_authorization(self) -> None:
        """Let the clinic's former submitter try to void the file that it sent last (rule 61)."""
        await send_asap(self.site, "KEPT", self._write([facts.KEPT_RECORD]))
        await self.site.send(d.DispenserSenderDecided(**_about(CLINIC), sender=GATEWAY, is_allowed=False))
        await self._void("KEPT", self.site.clock.now.replace(minute=40))

    async def _void(self, transaction: str, at: datetime) -> None:
        self.site.clock.now = at
        file = DispensationFileSubmitted(body=write_void("5.0", transaction, at))
        answer = await self.site.try_to_send(file, sender=GATEWAY)
        self._seen[f"void of the file {transaction}"] = {"status": answer.status}

    async def send_mistyped_record(self) -> None:
        """Let a user search before the background job has compared the new record with others (rule 85)."""
        await send_asap(self.site, "MISTYPED", self._write([facts.MISTYPED_RECORD]))
        await self.site.project_without_matching()
        answer = await views.search(self.site, facts.RETAIL_PHARMACIST, self._write_criteria(AT_THRESHOLD))
        self._seen["similar records"] = views.list_similar_records(answer)

    def _write(self, records: Sequence[Record]) -> list[Record]:
        return [self.variant.write_record(record) for record in records]

    # The end

    async def read_views(self) -> None:
        self._seen |= await views.read_all(self.site, self._write_criteria)

    def _write_criteria(self, patient: Patient) -> dict[str, Any]:
        return self.variant.write_criteria(self.variant.searched_name if patient == AT_THRESHOLD else patient)


def _make_account(person: Person, **fields: Any) -> ImportedAccount:
    return ImportedAccount(
        **form(person).model_dump(exclude_none=True), **fields, account_id=person.registration_id, email=person.email,
        role=person.role, state="active", approved_on=on(-400),
    )  # fmt: skip


def _about(dispenser: Dispenser) -> dict[str, str]:
    """Name a dispenser by the number that its entry has in every variant."""
    return {"dispenser": facts.ncpdp_of(dispenser), "administrator": CHIEF}


def _derive_key(record: Record) -> str:
    born_on = AT_THRESHOLD.born_on.isoformat()
    return patient_key(PatientFacts(record["PAT07"], record["PAT08"], born_on, record["PAT19"], record["PAT16"]))
