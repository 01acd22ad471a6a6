"""Tell the story of one patient, and play it through the real handlers. Days are counted from today: -5 is five days ago.

CLINICAL_ANSWERS=folder .venv/bin/pytest tests/clinical -k sqlite     # also writes each answer as JSON and as a page
"""

import os
from dataclasses import dataclass, field
from datetime import date, timedelta
from itertools import count
from pathlib import Path

from pydantic_core import to_json

from bench.load import dea_number
from frontends.patient_report.page import answer_page
from handlers.outcomes import Done
from messages.dispensation import DispensationRecordSubmitted
from messages.history import Criteria, Period
from messages.review import ReviewRecorded
from tests.helpers.databases import rows
from tests.helpers.histories import SearchOffice
from tests.helpers.idle import run_until_idle
from tests.helpers.people import PRESCRIBER, open_account
from tests.helpers.records import NOW
from tests.helpers.seeds import SerialNumbers
from workers.projection.projection import TreatmentsProjection

EACH, ML, GRAMS = "01", "02", "03"
PRIVATE_PAY = "01"
_PRESCRIPTIONS = SerialNumbers()
_PHARMACIES = ("Elm Street Pharmacy", "Harbor Drug", "Maple Apothecary", "Riverside Pharmacy", "Summit Drug")
_PRESCRIBERS = ("Birch", "Reed", "Alder", "Linden", "Spruce")


def day(days_from_today):
    return NOW.date() + timedelta(days=days_from_today)


def _as_sent(kind, fields):
    return kind.model_validate_json(to_json(fields))


@dataclass
class Clinic:
    """One patient, with prescribers of their own. The first prescriber is the one who asks and reviews."""

    office: SearchOffice
    title: str
    no: int
    """Stories share a store. This number keeps their people apart."""
    patient: dict = field(init=False)
    last_answer: dict = field(init=False)
    """What the pharmacy was told about the last fill."""
    _accounts: set = field(default_factory=set)
    _answers: count = field(default_factory=lambda: count(1))

    def __post_init__(self):
        born_on = date(1935, 1, 1) + timedelta(days=97 * self.no % 29_050)  # After 80 years, the dates start over.
        self.patient = {
            "last_name": "Example", "first_name": "Robin", "date_of_birth": born_on.isoformat(), "gender": "F",
            "address": f"{self.no} Example St", "city": "Hartford", "state": "CT", "zip": "06103",
        }  # fmt: skip
        syllables = ("Bal", "Cor", "Dun", "Fen", "Gil", "Har", "Kes", "Lom", "Nor", "Pem", "Ros", "Tam", "Wex")
        self.patient["last_name"] = syllables[self.no % 13] + syllables[self.no // 13 % 13].lower() + "by"

    def meet(self, first_name, last_name, **facts):
        """Name the patient, where the name matters."""
        self.patient |= {"first_name": first_name, "last_name": last_name} | facts

    async def fill(self, ndc, quantity, days, on, *, pharmacy=0, prescriber=0, patient=None, sold=None, **fields):
        """Report a fill, and return its prescription number. ``patient`` has what this pharmacy writes differently."""
        record = {
            "dispenser": {"dea": dea_number(pharmacy), "name": _PHARMACIES[pharmacy]},
            "patient": self.patient | (patient or {}),
            "prescriber": {"dea": self._dea(prescriber), "last_name": _PRESCRIBERS[prescriber], "first_name": "Kim"},
            "prescription_number": str(next(_PRESCRIPTIONS)), "written_on": day(on), "filled_on": day(on),
            "sold_on": None if sold is None else day(sold), "refills_authorized": 0, "fill_number": 0, "product_id": ndc,
            "quantity": str(quantity), "days_supply": days, "dosage_units": EACH, "payment_type": "04",
        } | fields  # fmt: skip
        outcome = await self.office.send(_as_sent(DispensationRecordSubmitted, record))
        assert isinstance(outcome, Done), outcome
        self.last_answer = outcome.result
        return record["prescription_number"]

    async def compound(self, quantity, unit, days, on, *ingredients):
        """Report a compound. Each ingredient is an NDC, a quantity, its unit, and more fields."""
        parts = [
            {"number": no, "product_id": ndc, "quantity": str(amount), "dosage_units": its_unit} | dict(*more)
            for no, (ndc, amount, its_unit, *more) in enumerate(ingredients, 1)
        ]
        await self.fill("99999999999", quantity, days, on, dosage_units=unit, product_qualifier="06", ingredients=parts)

    async def ask(self, *, last_days=None, role=PRESCRIBER, **typed):
        """Ask for the patient by names and birth date. ``typed`` has what the user types besides, or differently."""
        await self.office.read_all()
        typed = {name: self.patient[name] for name in ("first_name", "last_name", "date_of_birth")} | typed
        criteria = _as_sent(Criteria, typed)
        period = None if last_days is None else Period(from_on=day(1 - last_days), to_on=day(0))
        born_on = typed.pop("date_of_birth")
        return self._kept(
            await self.office.ask(await self._account(role), born_on=born_on, period=period, **typed), criteria
        )

    async def report(self, **how):
        """Ask, and return the report, which must come at once."""
        answer = await self.ask(**how)
        assert answer.outcome == "complete", answer
        return answer.report

    async def choose(self, answer, *persons, role=PRESCRIBER):
        """Choose listed persons, or add similar ones. Return the report."""
        chosen = await self.office.choose(await self._account(role), answer, *(one.no for one in persons))
        return self._kept(chosen, chosen.report.criteria).report

    async def review(self, on):
        """Record that the prescriber looked at the history."""
        facts = {name: self.patient[name] for name in ("first_name", "last_name", "date_of_birth", "gender", "zip")}
        review = {
            "reviewer": await self._account(),
            "patient": {"facts": facts},
            "reviewed_at": NOW + timedelta(days=on),
        }
        assert isinstance(await self.office.send(_as_sent(ReviewRecorded, review)), Done)

    async def reviews_due(self):
        """Return the days on which the prescriber's next reviews are due."""
        await self.office.read_all()
        due = f"SELECT due_on FROM treatments WHERE prescriber = '{self._dea(0)}' AND due_on IS NOT NULL"
        return {(date.fromisoformat(one) - day(0)).days for (one,) in await rows(self.office.store, due)}

    async def alerts(self):
        """Return the rules of the alerts that are emailed to the prescriber."""
        await self.office.read_all()
        raised = f"SELECT rule FROM clinical_alerts WHERE prescriber = '{self._dea(0)}'"
        return {rule for (rule,) in await rows(self.office.store, raised)}

    async def alerted(self):
        """Return each alert as its rule, the prescriber's number, and whether it says "if these are one person"."""
        projection = TreatmentsProjection(self.office.store, self.office.programme, lambda: self.office.now, "one")
        await run_until_idle(projection)  # when idle, it links other spellings
        numbers = {self._dea(number): number for number in range(len(_PRESCRIBERS))}
        raised = await rows(self.office.store, "SELECT rule, prescriber, is_doubtful FROM clinical_alerts")
        return sorted((rule, numbers[dea], bool(is_doubtful)) for rule, dea, is_doubtful in raised if dea in numbers)

    def _dea(self, prescriber):
        return dea_number(10 * self.no + prescriber)

    async def _account(self, role=PRESCRIBER):
        name = f"{role[0]}{self.no}"
        if name not in self._accounts:
            self._accounts.add(name)
            await open_account(self.office.store, name, role, dea=self._dea(0 if role == PRESCRIBER else 9))
        return name

    def _kept(self, answer, criteria):
        if folder := os.environ.get("CLINICAL_ANSWERS"):
            path = Path(folder, f"{self.title}-{next(self._answers)}")
            path.parent.mkdir(parents=True, exist_ok=True)
            path.with_suffix(".json").write_text(answer.model_dump_json(indent=1, exclude_none=True))
            path.with_suffix(".html").write_text(answer_page(answer, criteria, "Kim Birch"))
        return answer
