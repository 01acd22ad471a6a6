"""Whatever happens to the registry, investigators and studies get all of a pharmacy's fills and none of a program's (rule 98).

The story alone says which fills are protected, and which are treatment, without a dose or a review duty (rule 43).
It never asks the system.
"""

from dataclasses import dataclass, field
from datetime import date, timedelta
from itertools import count
from random import Random

import pytest

from bench.load import dea_number
from handlers.outcomes import Done
from messages.dispenser import DispenserExemptionEnded
from messages.history import HistoryReportReopened
from tests.helpers.databases import rows
from tests.helpers.histories import a_key
from tests.helpers.treatment_programs import DOCTOR, DOCTORS_NPI, PROGRAM, WAYS, Registry, quantities
from tests.unit.handlers.bench import HandlerBench

NPIS = ("1234567893", "1111111112", "2222222228")
PATIENTS = ("Robin", "Quentin")
STEPS = 36
STEPS_BETWEEN_CHECKS = 6


@dataclass
class DispenserModel:
    dea: str
    npi: str
    facility: str | None = None
    sign: str = ""
    """Who has said since the last decision that it is a program: ``itself``, the ``registry``, or nobody."""
    is_denied: bool = False
    is_edited: bool = False
    """Whether a message has changed its facility type."""
    has_claimed: bool = False
    is_exempt: bool = False
    has_exempt_days: bool = False
    """Whether its exemption still covers the day of all fills, which is before any sale."""
    fills: set[int] = field(default_factory=set)
    other_sites: set[str] = field(default_factory=set)
    """The unregistered numbers under which fills with its NPI were accepted."""


class Story:
    def __init__(self, registry, seed):
        self.registry = registry
        self.random = Random(seed)
        self.deas = map(dea_number, count(1))
        self.sites = [DispenserModel(next(self.deas), npi) for npi in NPIS]
        self.patients = {}
        self.numbers = {}
        self.of_sold_programs = set()
        self.hidden_numbers = set()
        self.saved_reports = []
        self.treatment_types = {}
        self.treatment_numbers = set()
        """The numbers under which the registry has had a program, unless that was taken back."""
        self.claimed_fills = set()
        """The fills whose own fields, or an exemption, may make them treatment for as long as they are hidden."""

    @property
    def visible(self):
        fills = {quantity for quantity, number in self.numbers.items() if number not in self.hidden_numbers}
        return fills.difference(self.of_sold_programs, *(site.fills for site in self.sites if site.sign))

    async def begin(self):
        for site in self.sites:
            site.facility = self.random.choice((PROGRAM, None, None))
            site.sign = "registry" if site.facility else ""
            await self.registry.import_entry(site.dea, npi=site.npi, facility=site.facility, submitters=("portal",))
            await self.fill(site)
            self.note_signs(site)

    async def step(self):
        actions = (
            self.fill, self.fill, self.fill, self.mark_as_program, self.omit_facility, self.decide, self.decide,
            self.import_wrong_file, self.exempt, self.backdate_exemption, self.sell, self.report_from_second_site,
            self.import_as_program, self.give_type,
        )  # fmt: skip
        site = self.random.choice(self.sites)
        await self.random.choice(actions)(site)
        self.note_signs(site)

    def note_signs(self, site):
        if site.facility == PROGRAM:
            self.treatment_numbers.add(site.dea)
        elif not site.sign:
            self.treatment_numbers.discard(site.dea)
        if site.has_claimed and not (site.sign or site.is_denied):
            site.sign = "itself"
        if site.sign:
            self.hidden_numbers |= site.other_sites

    async def fill(self, site):
        quantity = len(self.patients) + 1
        fields = {"PHA14": self.random.choice(("", "", "01", "05")), "DSP24": self.random.choice(("", "", "02", "03"))}
        patient = self.patients[quantity] = self.random.choice(PATIENTS)
        way = self.random.choice(WAYS)
        outcome = await self.registry.fill(site.dea, quantity, way, npi=site.npi, patient=patient, **fields)
        assert isinstance(outcome, Done), outcome
        site.fills.add(quantity)
        self.numbers[quantity] = site.dea
        self.treatment_types[quantity] = fields["DSP24"]
        site.has_claimed |= fields["PHA14"] == "05" or fields["DSP24"] == "02"
        site.has_claimed |= site.has_exempt_days and not fields["DSP24"]
        if site.is_exempt or fields["DSP24"] == "02" or way == "import":
            self.claimed_fills.add(quantity)

    def choose_decision(self, facility):
        """Return whether the message says that the dispenser is not a program, and its fields."""
        is_answer = facility not in (None, PROGRAM) and self.random.random() < 0.7
        return is_answer, {"facility": facility, "keeps_protection": False if is_answer else None}

    async def send_facility(self, site, facility):
        is_answer, fields = self.choose_decision(facility)
        if self.random.random() < 0.5:
            await self.registry.change(site.dea, npi=site.npi, **fields)
        else:
            assert isinstance(await self.registry.register(site.dea, npi=site.npi, **fields), Done)
        self.note_facility(site, facility or site.facility, is_answer=is_answer)

    def note_facility(self, site, facility, *, is_answer):
        if facility == PROGRAM:
            site.sign = "registry"
        elif is_answer and site.sign:
            site.is_denied = True
            site.sign = ""
        stored = None if facility == "none" else facility
        site.is_edited |= stored != site.facility
        site.facility = stored

    async def mark_as_program(self, site):
        await self.send_facility(site, PROGRAM)

    async def omit_facility(self, site):
        await self.send_facility(site, None)

    async def decide(self, site):
        await self.send_facility(site, self.random.choice(("none", "institutional")) if site.sign else "none")

    async def give_type(self, site):
        await self.send_facility(site, "institutional")

    async def import_wrong_file(self, site):
        facility = self.random.choice((None, "licensed_facility"))
        await self.registry.import_entry(site.dea, facility=facility, closed_weekdays=("sunday",))
        if facility and not (site.sign or site.is_denied or site.is_edited):
            site.facility = facility

    async def import_as_program(self, site):
        await self.registry.import_entry(site.dea, facility=PROGRAM)
        if site.sign or not site.is_denied:
            site.sign = "registry"
            site.facility = site.facility if site.is_edited else PROGRAM

    async def exempt(self, site):
        await self.registry.exempt(site.dea)
        site.is_exempt = site.has_exempt_days = True
        self.claimed_fills |= site.fills
        site.sign = "registry"

    async def backdate_exemption(self, site):
        await self.registry.send(DispenserExemptionEnded(dispenser=site.dea, ended_on=date(2025, 12, 31)))
        site.has_exempt_days = False
        await self.registry.read_all()
        for job in ("exemption_marks", "treatment_marks"):  # The first requests a check, which the second makes.
            await HandlerBench(self.registry.store, self.registry.programme).sweep(date(2026, 6, 15), job)

    async def sell(self, site):
        facility = self.random.choice((site.facility, None, "none"))
        is_answer, fields = self.choose_decision(facility)
        if site.sign and is_answer:
            self.of_sold_programs |= site.fills
        elif site.sign:
            self.of_sold_programs |= {quantity for quantity in site.fills if self.numbers[quantity] == site.dea}
        seller, site.dea = site.dea, next(self.deas)
        await self.registry.change(seller, dea=site.dea, npi=site.npi, **fields)
        self.note_facility(site, facility, is_answer=is_answer)
        if not (is_answer or site.sign):  # The seller's claims and the decision about them do not concern the buyer.
            site.is_denied = site.has_claimed = False

    async def report_from_second_site(self, site):
        number, quantity = next(self.deas), len(self.patients) + 1
        await self.registry.fill(number, quantity, self.random.choice(("file", "record")), npi=site.npi)
        if not site.sign:  # Otherwise the fill is rejected.
            self.patients[quantity] = PATIENTS[0]
            self.numbers[quantity] = number
            site.other_sites.add(number)

    async def check(self):
        registry, visible = self.registry, self.visible
        registry.now += timedelta(days=1)  # A user has only so many searches a day.
        for patient in PATIENTS:
            await self.check_patient(patient)
        for number in (DOCTOR, DOCTORS_NPI):
            answer = await registry.investigate(prescriber=number)
            assert quantities(answer.report) == visible
            self.saved_reports.append(answer)
        for site in self.sites:
            if answer := await registry.investigate(pharmacy=self.random.choice((site.dea, site.npi))):
                assert not site.sign
                assert quantities(answer.report) == site.fills & visible
            else:
                assert site.sign
        assert {int(float(row.quantity)) for row in await registry.study()} == visible
        for answer in self.saved_reports[-8:]:
            request = HistoryReportReopened(
                requester="KIM", reason="For the case file", request_id=answer.request_id, answer_key=a_key()
            )
            assert isinstance(await registry.send(request), Done) is (quantities(answer.report) <= visible)

    async def check_patient(self, patient):
        fills = {quantity for quantity, name in self.patients.items() if name == patient}
        answer = await self.registry.investigate_patient(patient)
        assert quantities(answer.report) == fills & self.visible
        assert (answer.report is None) is fills.isdisjoint(self.visible)
        if answer.report:
            self.saved_reports.append(answer)
        report = await self.registry.ask_as_clinician(patient)
        assert quantities(report) == fills
        labeled = {int(fill.quantity) for fill in (report.fills if report else ()) if "treatment_program" in fill.marks}
        assert labeled.isdisjoint(self.visible)

    async def check_doses_and_duties(self):
        await self.registry.settle()
        doses = {}
        for patient in PATIENTS:
            doses |= await self.registry.read_doses(patient)
        duties = dict(await rows(self.registry.store, "SELECT quantity, has_duty FROM patient_records"))
        for quantity, number in self.numbers.items():
            counts = doses[quantity] > 0
            assert duties[str(quantity)] == counts
            if self.treatment_types.get(quantity) == "03" or quantity in self.visible:
                assert counts
            elif number in self.treatment_numbers:
                assert not counts
            else:
                assert counts or quantity in self.claimed_fills

    async def check_tasks(self):
        assert await self.registry.tasks() == self.hidden_numbers | {
            site.dea for site in self.sites if site.sign and site.facility != PROGRAM
        }


@pytest.mark.long
@pytest.mark.parametrize("seed", range(6))
async def test_every_report_and_the_study_follow_the_story(store, seed):
    story = Story(await Registry.begin(store), seed)
    await story.begin()
    for step in range(1, STEPS + 1):
        await story.step()
        if step % STEPS_BETWEEN_CHECKS == 0:
            await story.check()
            await story.check_tasks()
            await story.check_doses_and_duties()
