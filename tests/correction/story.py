"""Two weeks of a small state, made from a seed, and the means by which a mistake changes them.

A *record* is a dictionary of ASAP fields, including those of its pharmacy and of its one ingredient, if it is a compound.
"""

import random
from collections import defaultdict
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from functools import partial
from itertools import count, groupby
from pathlib import Path
from typing import Any, Literal, NamedTuple

from frontends.cli.importing import commands
from frontends.cli.importing.run import Options
from messages import import_ as i
from messages.answer import status_of
from messages.dispensation import DispensationFileSubmitted, DispensationZeroReported
from messages.dispenser import DispenserRegistered, DispenserSenderContactSet
from messages.history import HistoryPersonChosen, HistoryRequested
from messages.message import Message
from tests.correction.site import GATEWAY, InProcessSite, StepFailed
from tests.helpers.asap_writer import Dispensing, write_transaction
from tests.helpers.vendor import spreadsheet
from tests.simulation.sent import Line
from tests.simulation.stage import load_drugs
from tests.simulation.story.cast import (
    ADMIN,
    LICENSED,
    PHARMACIST,
    PHYSICIAN,
    Cast,
    Dispenser,
    Patient,
    Person,
    with_npi,
)
from tests.simulation.story.filing import BAD_NDC, asap_values
from tests.simulation.story.joining import form
from tests.simulation.story.script import ZONE, moment, on

LAST_DAY = 13
"""The sites are compared on this Monday, after the weekly jobs have run."""
MISTAKE_DAYS = range(3)
LAST_REMEDY_DAY = 9
"""This is late enough for an uncorrected error or a missing day to have become an administrator's task."""
OPEN_DAYS = tuple(day for day in range(LAST_DAY) if on(day).isoweekday() <= 5)

TRAMADOL, OXYCODONE, OXYMORPHONE = "00093005801", "00406051201", "63481062370"
LORAZEPAM, AMPHETAMINE = "00228207810", "99901000100"

Record = dict[str, str]
Action = Callable[[InProcessSite], Awaitable[Any]]
Where = Literal["clean", "faulty", "both"]


@dataclass(slots=True, eq=False)
class Step:
    at: datetime
    action: Action
    where: Where


class Symptom(NamedTuple):
    """At the time ``at``, the sites must differ in a ``view``, at a path that matches the regular expression ``path``."""

    mistake: str
    at: datetime
    view: str
    path: str


@dataclass(slots=True)
class File:
    """An ASAP file. As an action, it submits itself, and checks that so many records are ``rejected``."""

    control_number: str
    created_at: datetime
    records: list[Record]
    rejected: int = 0

    def write(self) -> bytes:
        blocks = [
            (pharmacy, [Dispensing(record, [record] if "CDI01" in record else ()) for record in records])
            for pharmacy, records in groupby(self.records, _pharmacy_fields)
        ]
        return write_transaction("5.0", self.control_number, self.created_at, blocks)

    async def __call__(self, site: InProcessSite) -> Any:
        status = status_of(len(self.records), self.rejected)
        return await site.send(DispensationFileSubmitted(body=self.write()), sender=GATEWAY, status=status)


class Fill(NamedTuple):
    patient: Patient
    prescriber: Person
    pharmacy: Dispenser
    day: int
    record: Record


class _Course(NamedTuple):
    """Monthly fills of one drug. The one in the story's first days has so many ``earlier_fills``."""

    ndc: str
    units_a_day: int
    earlier_fills: int


_TREATMENTS = (
    (_Course(OXYMORPHONE, 4, 3),),  # 120 MME a day
    (_Course(OXYCODONE, 3, 1), _Course(LORAZEPAM, 2, 3)),
    (_Course(TRAMADOL, 2, 0), _Course(OXYCODONE, 1, 1), _Course(AMPHETAMINE, 1, 2)),  # three prescribers
    (_Course(OXYMORPHONE, 2, 4),),  # 60 MME a day, so that one wrong value can raise an alert
    (_Course(OXYCODONE, 4, 0),),  # a new patient
)


@dataclass(slots=True)
class Story:
    """The steps of both sites. A mistake takes people from the ``free_`` lists, so that no other mistake uses them."""

    seed: int
    chance: random.Random = field(init=False)
    cast: Cast = field(init=False)
    prescribers: list[Person] = field(init=False)
    delegate: Person = field(init=False)
    pharmacist: Person = field(init=False)
    """Reads the patient reports that are compared. A prescriber's search would be a review, and so change the site."""
    administrator: Person = field(init=False)
    """Requests the patients' own copies."""
    pharmacies: list[Dispenser] = field(init=False)
    negligent_pharmacy: Dispenser = field(init=False)
    """On both sites, it skips a day and never corrects a rejected record."""
    patients: list[Patient] = field(default_factory=list)
    """The names that are searched for when the sites are compared."""
    fills: list[Fill] = field(default_factory=list)
    extract: list[Fill] = field(default_factory=list)
    """The earlier fills that come from the previous system."""
    import_step: Step = field(init=False)
    files: dict[Where, dict[tuple[str, int], Step]] = field(default_factory=lambda: {"clean": {}, "faulty": {}})
    """Each site's own step for the daily file of a pharmacy, by DEA number and day."""
    searches: list[tuple[Person, Step]] = field(default_factory=list)
    free_fills: list[Fill] = field(default_factory=list)
    free_pharmacies: list[Dispenser] = field(init=False)
    free_accounts: list[Person] = field(init=False)
    steps: list[Step] = field(default_factory=list)
    mistakes: list[str] = field(default_factory=list)
    symptoms: list[Symptom] = field(default_factory=list)
    excused: dict[str, set[str]] = field(default_factory=lambda: defaultdict(set))
    """The subjects to which a right difference applies, by the name of that difference."""
    _numbers: Any = field(default_factory=lambda: count(1))

    def __post_init__(self) -> None:
        self.chance = random.Random(self.seed)
        self.cast = Cast(self.chance)
        self.prescribers = [self.cast.person(PHYSICIAN) for _ in range(4)]
        self.delegate = self.cast.person(LICENSED, self.prescribers[0])
        self.pharmacist = self.cast.person(PHARMACIST)
        self.administrator = self.cast.person(ADMIN)
        self.free_accounts = self.chance.sample([*self.prescribers, self.delegate], 5)
        self.pharmacies = self.cast.dispensers[:5]
        self.free_pharmacies, self.negligent_pharmacy = self.pharmacies[2:4], self.pharmacies[4]
        self._open_the_site()
        self._treat_patients()
        self._report_fills()
        for day in (*OPEN_DAYS, OPEN_DAYS[-1] + 1, LAST_DAY):
            self.do(day, "08:05", InProcessSite.run_jobs)
        for day in (-1, *OPEN_DAYS):
            self.do(day, "09:30", InProcessSite.project)
            self.do(day, "20:00", InProcessSite.project)

    # What a mistake uses to change the story.

    def do(self, day: int, hour: str, action: Action | Message, where: Where = "both") -> Step:
        """Add a step. A message must be accepted. Steps of the same minute happen in the order in which they were added."""
        step = Step(
            moment(day, hour), (lambda site: site.send(action)) if isinstance(action, Message) else action, where
        )
        self.steps.append(step)
        return step

    def new_file(self, day: int, hour: str, records: Sequence[Record], where: Where, rejected: int = 0) -> Step:
        """Add a step that creates and submits a file."""
        file = File(f"T{next(self._numbers)}", moment(day, hour).astimezone(ZONE), list(records), rejected)
        return self.do(day, hour, file, where)

    def choose_remedy_day(self, mistake_day: int) -> int:
        """Return the day on which a mistake is corrected. Apply the remedy between noon and 6:00 PM."""
        return self.chance.choice([day for day in OPEN_DAYS if mistake_day < day <= LAST_REMEDY_DAY])

    def expect_symptom(self, remedy_day: int, view: str, path: str) -> None:
        """Require that users see the current mistake on the morning of its remedy."""
        self.symptoms.append(Symptom(self.mistakes[-1], moment(remedy_day, "11:00"), view, path))

    def make_fill(self, patient: Patient, prescriber: Person, pharmacy: Dispenser, day: int, **drug: Any) -> Fill:
        """Return a fill that nobody reports yet. ``drug`` has ``ndc``, ``days`` and ``quantity``."""
        written_on = on(day - self.chance.choice((0, 0, 1)))
        line = Line(pharmacy.dea, f"RX{next(self._numbers)}", "", prescriber.dea, written_on, on(day), **drug)
        home = [one.last_name for one in self.cast.patients].index(patient.last_name)
        record = asap_values(line, patient) | {
            "PHA01": npi_of(pharmacy), "PHA03": pharmacy.dea, "PHA04": pharmacy.name, "PAT01": "CT", "PAT02": "06",
            "PAT03": f"{310_000_007 + 7919 * home}", "PAT09": "MORGAN", "PAT12": f"{11 + 7 * home} EXAMPLE ST",
            "PAT17": f"86055501{home:02}", "DSP04": "1", **prescriber_fields(prescriber),
        }  # fmt: skip
        return Fill(patient, prescriber, pharmacy, day, record)

    def make_record(
        self, patient: Patient, home: Record, prescriber: Person, pharmacy: Dispenser, day: int, **drug: Any
    ) -> Record:
        """Return a record of a patient who is not in the cast. ``home`` has the ID number, middle name, address and phone."""
        person = {
            "PAT07": patient.last_name, "PAT08": patient.first_name, "PAT18": f"{patient.born_on:%Y%m%d}", "PAT19": patient.gender
        }  # fmt: skip
        return self.make_fill(self.patients[0], prescriber, pharmacy, day, **drug).record | person | home

    def review(self, prescriber: Person, patient: Patient, day: int, faulty_spelling: Patient | None = None) -> None:
        """Let a prescriber or a delegate search for a patient. Each search has its own second, by which a log names it."""
        is_delegated = prescriber in self.delegate.supervisors and self.chance.random() < 0.5
        user = self.delegate if is_delegated else prescriber
        fields = {"on_behalf_of": prescriber.registration_id} if is_delegated else {}

        async def review(site: InProcessSite, spelling: Patient) -> None:
            answer = await search(site, user, spelling, **fields)
            if "rejected" in answer:
                raise StepFailed(f"A search of {user.registration_id} on day {day} was rejected: {answer}")
            site.review_outcomes[site.clock.now] = bool(answer.get("report"))

        delay = timedelta(seconds=len(self.searches))
        for where, spelling in (("clean", patient), ("faulty", faulty_spelling or patient)):
            step = self.do(day, "10:00", partial(review, spelling=spelling), where)
            step.at += delay
            self.searches += [(user, step), (prescriber, step)]

    # The clean story.

    def _open_the_site(self) -> None:
        self.do(-1, "07:00", lambda site: load_drugs(site.store, site.clock.now))
        accounts = [
            i.ImportedAccount(
                **form(person).model_dump(exclude_none=True), account_id=person.registration_id, email=person.email,
                role=person.role, state="active", approved_on=on(-400),
            )
            for person in (*self.prescribers, self.delegate, self.pharmacist, self.administrator)
        ]  # fmt: skip
        self.do(-1, "07:00", i.ImportAccounts(rows=tuple(accounts)))
        link = i.ImportedLink(
            delegate_id=self.delegate.registration_id, supervisor_id=self.prescribers[0].registration_id, linked_on=on(-30)
        )  # fmt: skip
        self.do(-1, "07:00", i.ImportDelegates(rows=(link,)))
        for pharmacy in self.pharmacies:
            self.do(-1, "07:00", DispenserRegistered(**registry_entry(pharmacy), submitters=(GATEWAY,)))
        self.do(-1, "07:00", DispenserSenderContactSet(sender=GATEWAY, contact_email="files@gateway.example.org"))
        # A message from an unknown sender becomes a dead letter, so both sites have an operator alert.
        stray = DispensationZeroReported(dispenser=self.pharmacies[0].dea, from_on=on(-2), to_on=on(-2))
        self.do(-1, "07:00", lambda site: site.send(stray, sender="stranger", status="failed"))

    def _treat_patients(self) -> None:
        """Give each treatment to two patients of the first two pharmacies, and one treatment to each other pharmacy."""
        patients = self.chance.sample(self.cast.patients, 2 * len(_TREATMENTS) + 3)
        for number, courses in enumerate(2 * _TREATMENTS):
            is_reviewed = number >= len(_TREATMENTS)
            fills = self._treat(patients.pop(), courses, self.pharmacies[:2], is_reviewed=is_reviewed)
            self.free_fills.append(self.chance.choice(fills))
        self.chance.shuffle(self.free_fills)
        for pharmacy in self.pharmacies[2:]:
            patient = patients.pop()
            fills = self._treat(
                patient, self.chance.choice(_TREATMENTS), [pharmacy], is_reviewed=self.chance.random() < 0.5
            )
            # The pharmacy has a file on each day on which a mistake may happen, and in the second week.
            for day in (*MISTAKE_DAYS, self.chance.choice(OPEN_DAYS[4:])):
                drug = {"ndc": self.chance.choice((OXYCODONE, LORAZEPAM)), "days": 5, "quantity": "10"}
                self.fills.append(self.make_fill(patient, fills[0].prescriber, pharmacy, day, **drug))
        # One pharmacy misspells a first name, so both sites have a possible patient match.
        misspelled = replace(patient, first_name=patient.first_name[:-1])
        drug = {"ndc": TRAMADOL, "days": 10, "quantity": "20"}
        self.fills.append(self.make_fill(misspelled, self.prescribers[1], self.pharmacies[0], 6, **drug))

    def _treat(
        self, patient: Patient, courses: Sequence[_Course], pharmacies: Sequence[Dispenser], *, is_reviewed: bool
    ) -> list[Fill]:
        """Add a patient's fills and reviews. Return the fills of the story's first days."""
        self.patients.append(patient)
        self.excused["alert that was raised late"].add(patient.last_name)  # Any of these fills may get a wrong value.
        is_imported = len(self.patients) % 2 == 0
        prescribers, first_pharmacy = self.chance.sample(self.prescribers, len(courses)), self.chance.randrange(2)
        current_fills = []
        for number, (course, prescriber) in enumerate(zip(courses, prescribers, strict=True)):
            pharmacy = pharmacies[(first_pharmacy + number) % len(pharmacies)]
            drug = {"ndc": course.ndc, "days": 30, "quantity": str(30 * course.units_a_day)}
            day = self.chance.choice(MISTAKE_DAYS)
            current_fills.append(self.make_fill(patient, prescriber, pharmacy, day, **drug))
            if is_reviewed:
                self.review(prescriber, patient, self.chance.choice((day - 1, day - 1, day, 7)))
            for _ in range(course.earlier_fills):
                day -= self.chance.randint(27, 32)
                (self.extract if is_imported else self.fills).append(
                    self.make_fill(patient, prescriber, pharmacy, day, **drug)
                )
        self.fills += current_fills
        return current_fills

    def _report_fills(self) -> None:
        self.import_step = self.do(-1, "08:00", import_fills([as_row(fill) for fill in self.extract]))
        for pharmacy in self.pharmacies:
            fills = [fill for fill in self.fills if fill.pharmacy == pharmacy]
            if earlier_records := [fill.record for fill in fills if fill.day < 0]:
                self.new_file(-1, "09:00", earlier_records, "both")
            for day in OPEN_DAYS:
                self._report_day(pharmacy, day, [fill.record for fill in fills if fill.day == day])

    def _report_day(self, pharmacy: Dispenser, day: int, records: list[Record]) -> None:
        rejected = 0
        if pharmacy == self.negligent_pharmacy and day == 1:
            return
        if pharmacy == self.negligent_pharmacy and day == 0:
            records, rejected = [*records, records[0] | {"DSP02": "RX0", "DSP08": BAD_NDC}], 1
        records = records or [{"PHA03": pharmacy.dea, "PAT07": "REPORT", "PAT08": "ZERO", "DSP05": f"{on(day):%Y%m%d}"}]
        step = self.files["clean"][pharmacy.dea, day] = self.new_file(day, "18:40", records, "clean", rejected)
        copy = replace(step.action, records=list(records))
        self.files["faulty"][pharmacy.dea, day] = self.do(day, "18:40", copy, "faulty")


def npi_of(pharmacy: Dispenser) -> str:
    return with_npi(int(pharmacy.dea[2:8]))


def registry_entry(pharmacy: Dispenser) -> dict[str, Any]:
    return {
        "dea": pharmacy.dea, "npi": npi_of(pharmacy), "name": pharmacy.name, "dispenser_kind": pharmacy.kind,
        "contact_email": pharmacy.contact,
    }  # fmt: skip


def prescriber_fields(prescriber: Person) -> Record:
    names = {"PRE05": prescriber.last_name.upper(), "PRE06": prescriber.first_name.upper()}
    return {"PRE01": prescriber.npi, "PRE02": prescriber.dea, **names}


def _pharmacy_fields(record: Record) -> Record:
    return {name: value for name, value in record.items() if name.startswith("PHA")}


async def search(site: InProcessSite, user: Person, patient: Patient, **fields: str) -> dict[str, Any]:
    """Request a patient report. From a list of people, choose those who have the patient's name and date of birth."""
    criteria = {"last_name": patient.last_name, "first_name": patient.first_name, "date_of_birth": patient.born_on}
    request = {"requester": user.registration_id, "request_id": site.new_request_id()}
    answer = await site.ask(HistoryRequested, **request, **fields, patient=criteria, is_current_patient=True)
    numbers = tuple(
        person["no"]
        for person in answer.get("persons", ())
        if person["is_exact"] or all(person[name] == str(value) for name, value in criteria.items())
    )
    if answer.get("outcome") == "choose" and numbers:
        return await site.ask(HistoryPersonChosen, **request, persons=numbers) | {"chosen_from": answer["persons"]}
    return answer


_COLUMNS = {
    "dispenser.dea": "PHA03", "dispenser.name": "PHA04", "prescription_number": "DSP02", "written_on": "DSP03",
    "filled_on": "DSP05", "refills_authorized": "DSP04", "fill_number": "DSP06", "product_id": "DSP08", "quantity": "DSP09",
    "days_supply": "DSP10", "dosage_units": "DSP11", "patient.last_name": "PAT07", "patient.first_name": "PAT08",
    "patient.middle_name": "PAT09", "patient.address": "PAT12", "patient.city": "PAT14", "patient.zip": "PAT16",
    "patient.date_of_birth": "PAT18", "patient.gender": "PAT19", "prescriber.npi": "PRE01", "prescriber.dea": "PRE02",
    "prescriber.last_name": "PRE05", "prescriber.first_name": "PRE06",
}  # fmt: skip


def as_row(fill: Fill) -> dict[str, str]:
    """Return a fill as a row of an extract."""
    return {column: fill.record[name] for column, name in _COLUMNS.items()}


def import_fills(rows: Sequence[dict[str, str]], **flags: Any) -> Action:
    """Return an action that imports the rows of an extract."""
    return lambda site: import_files(site, spreadsheet(site.folder / "fills.csv", rows), **flags)


async def import_files(site: InProcessSite, *files: Path, **flags: Any) -> None:
    """Run `pmp import fills`. The operator confirms the number of fills to void, if asked to."""
    extracted_at = f"{site.clock.now.astimezone(ZONE):%Y-%m-%dT%H:%M}"
    all_flags = flags | {"options": Options(why="The migration", json=True), "extracted_at": extracted_at}
    output = await site.run_import(commands.fills, *files, **all_flags)
    if output["exit_code"] and "complete_for" in flags:
        output = await site.run_import(
            commands.fills, *files, **all_flags, confirm_withdrawal=output["snapshot"]["lacking"]
        )
    if output["exit_code"]:
        raise StepFailed(f"The import at {extracted_at} failed: {output}")
