"""Change the pharmacy registry, report methadone in every way, and read what each audience gets (rule 98)."""

import json
from datetime import date, timedelta
from functools import partial
from typing import Any, Self

from handlers.measures.quarters import DateRange
from handlers.measures.study import Study, StudyReader
from handlers.measures.study_codes import StudyKey
from handlers.measures.study_rows import StudyRow
from handlers.outcomes import DONE, Done, Refuse
from messages.answer_sealing import make_key, open_sealed, public_part
from messages.dispensation import DispensationFileSubmitted, DispensationRecordSubmitted
from messages.dispenser import DispenserChanged, DispenserExemptionDeclared, DispenserRegistered
from messages.history import HistoryActivityRequested, HistoryReportCollected, HistoryRequestDecided
from messages.history_report import HistoryAnswer, HistoryReport
from messages.import_ import ImportDispensers, ImportedDispenser, ImportFills
from messages.list import ListPage, ListRequested
from messages.review import ReviewCaseOpened
from store.contract import Store, Transaction
from store.dispensing import drugs, program_numbers
from store.registration import agencies
from store.statements import migrations, split_script
from tests.conformance.measures import quarter
from tests.helpers.databases import change
from tests.helpers.drug_table import put_drugs
from tests.helpers.histories import SearchOffice, a_key
from tests.helpers.people import OFFICER, PRESCRIBER, open_account
from tests.helpers.pharmacy_files import dispensing, file, json_record
from tests.helpers.records import NOW
from tests.helpers.seeds import SerialNumbers
from tests.unit.handlers.bench import HandlerBench

PROGRAM = "treatment_programme"
DOCTOR, DOCTORS_NPI = "AS1234563", "1245319599"
ENTRY = {"name": "Maple Clinic", "dispenser_kind": "pharmacy", "contact_email": "maple@example.org"}
WAYS = ("file", "record", "import")
"""The ways in which a fill can arrive."""
_YEAR = {"from_on": date(2025, 7, 1), "to_on": date(2026, 6, 14)}
_NUMBERS = SerialNumbers()


def quantities(report: HistoryReport | None) -> set[int]:
    """Return the quantities in a report. Each fill has its own, because a study has no prescription numbers."""
    return {int(fill.quantity) for fill in report.fills} if report else set()


class Registry(SearchOffice):
    """The prescriber ADA treats all patients, and the trooper KIM has an open case."""

    @classmethod
    async def begin(cls, store: Store) -> Self:
        """Load the drugs, and open the accounts and the case."""
        await quarter.open_office(store)
        await open_account(store, "ADA", PRESCRIBER, last_name="Prescriber", dea=DOCTOR, npi=DOCTORS_NPI)
        await open_account(store, "JO", "Admin")
        await open_account(store, "KIM", OFFICER)
        training = partial(agencies.record_training, registration_id="KIM", trained_on=NOW.date(), by="a", now=NOW)
        await store.write(training)
        registry = cls(store)
        await registry.send(ReviewCaseOpened(account_id="KIM", case_number="C-1"))
        return registry

    async def register(self, dea: str | None, **fields: Any) -> Done | Refuse:
        """Add an entry, or replace it."""
        return await self.send(DispenserRegistered(**ENTRY, dea=dea, submitters=("portal",), **fields))

    async def change(self, number: str, **fields: Any) -> str:
        """Change an entry, and return the reply's warning."""
        outcome = await self.send(DispenserChanged(**ENTRY | {"dispenser": number, "dea": number} | fields))
        assert isinstance(outcome, Done), outcome
        return str((outcome.result or {}).get("warning", ""))

    async def deny(self, number: str, facility: str = "none", **fields: Any) -> str:
        """Decide that a dispenser is not a program, and return the reply's warning."""
        return await self.change(number, facility=facility, keeps_protection=False, **fields)

    async def import_entry(self, dea: str, **fields: Any) -> Done | Refuse:
        """Import one row of a registry."""
        return await self.send(ImportDispensers(rows=(ImportedDispenser(**ENTRY, dea=dea, **fields),)))

    async def exempt(self, dea: str) -> None:
        """Give a dispenser the exemption of a treatment program."""
        exemption = DispenserExemptionDeclared(dispenser=dea, exemption="treatment", from_on=date(2026, 1, 1))
        assert await self.send(exemption) == DONE

    async def fill(
        self, dea: str, quantity: int, way: str = "file", *, npi: str = "", patient: str = "Robin", **fields: str
    ) -> Done | Refuse:
        """Report methadone. A JSON record takes only PHA02, PHA14 and DSP24 from the ASAP ``fields``."""
        number, ncpdp, dispenser_type = f"RX{quantity}", fields.pop("PHA02", ""), fields.pop("PHA14", "")
        if way == "record":
            record = json_record(number, product_id=quarter.METHADONE, quantity=str(quantity))
            record["dispenser"] = {"dea": dea, "npi": npi or None, "ncpdp": ncpdp or None}
            record["dispenser"]["details"] = {"type": dispenser_type or None}
            record["patient"]["first_name"] = patient
            record["prescriber"] |= {"dea": DOCTOR, "npi": DOCTORS_NPI}
            record["treatment_type"] = fields.get("DSP24")
            return await self.send(DispensationRecordSubmitted.model_validate_json(json.dumps(record)))
        fields = {"PAT08": patient, "DSP08": quarter.METHADONE, "DSP09": str(quantity)} | fields
        fill = dispensing(number, PRE01=DOCTORS_NPI, PRE02=DOCTOR, **fields)
        pharmacy = {"PHA01": npi, "PHA02": ncpdp, "PHA03": dea, "PHA14": dispenser_type}
        body = file(f"T{next(_NUMBERS)}", fill, version="5.0", **pharmacy)
        if way == "file":
            return await self.send(DispensationFileSubmitted(body=body, file_name="example.dat"))
        segments = [segment.strip() for segment in body.decode().split("~")]
        row = "~".join(segment for segment in segments if segment[:3] in ("PHA", "PAT", "DSP", "PRE"))
        return await self.send(ImportFills(version="5.0", separator="*", terminator="~", rows=(row,)))

    async def load_drug(self, drug: drugs.Drug) -> None:
        """Add a product to the drug table."""
        await self.store.write(partial(put_drugs, drugs=[drug], now=self.now))

    async def update_marks(self) -> None:
        """Run the job that updates the marks of stored records."""
        await HandlerBench(self.store, self.programme).sweep(
            self.programme.policy.local_date(self.now), "exemption_marks"
        )

    async def settle(self) -> None:
        """Finish the background work that a change of the registry causes."""
        await self.read_all()
        await self.update_marks()
        if await self.store.read(program_numbers.load_pending_checks):  # The first run has requested them.
            await self.update_marks()
        await self.read_all()

    async def upgrade(self) -> None:
        """Forget what release 0.9.0 did not store, and run the migrations that follow it."""
        await change(self.store, "DROP TABLE program_numbers")
        await change(self.store, "ALTER TABLE dispensers DROP COLUMN has_type_none")
        for name, script in migrations("postgres" if "Postgres" in type(self.store).__name__ else "sqlite"):
            for statement in split_script(script) if name.startswith(("0530", "0531", "0822")) else ():
                await change(self.store, statement)

    async def count_alert_emails(self) -> int:
        """Go on to the next morning, and return how many emails about clinical alerts are sent then."""
        self.now += timedelta(days=1)
        return len(await HandlerBench(self.store, self.programme).sweep(self.now.date(), "clinical_alerts"))

    async def read_doses(self, patient: str = "Robin") -> dict[int, float]:
        """Return the daily MME of each fill in a clinician's report, by its quantity."""
        report = await self.ask_as_clinician(patient)
        return {int(fill.quantity): fill.mme_per_day or 0 for fill in (report.fills if report else ())}

    async def ask_as_clinician(self, patient: str = "Robin") -> HistoryReport | None:
        """Return a prescriber's report."""
        await self.read_all()
        return (await self.ask("ADA", patient, "Example", "1980-01-01")).report

    async def investigate_patient(self, patient: str = "Robin") -> HistoryAnswer:
        """Request, approve and collect a report on a patient."""
        request_id = f"I-{next(_NUMBERS)}"
        await self.defer("KIM", patient, "Example", "1980-01-01", case_number="C-1", request_id=request_id)
        return await self._collect(request_id)

    async def investigate(self, **subject: str) -> HistoryAnswer | None:
        """Do the same for a prescriber or pharmacy. Return None if it is rejected as a treatment program."""
        request_id = f"I-{next(_NUMBERS)}"
        fields = {"requester": "KIM", "request_id": request_id, "case_number": "C-1", "period": _YEAR}
        outcome = await self.send(HistoryActivityRequested.model_validate(fields | subject | {"answer_key": a_key()}))
        if isinstance(outcome, Refuse):
            assert outcome.code == "treatment_program", outcome
            return None
        return await self._collect(request_id)

    async def _collect(self, request_id: str) -> HistoryAnswer:
        await self.read_all()
        approval = HistoryRequestDecided(request_id=request_id, administrator="a@example.org", decision="approve")
        assert await self.send(approval) == DONE
        return await self.open(HistoryReportCollected, requester="KIM", request_id=request_id)

    async def disclosed(self) -> set[int]:
        """Return the quantities that an investigator gets of all fills."""
        answer = await self.investigate(prescriber=DOCTOR)
        assert answer is not None
        return quantities(answer.report)

    async def study(self) -> list[StudyRow]:
        """Return the rows of a default study."""
        await self.read_all()
        study = Study(DateRange(date(2026, 6, 1), date(2026, 6, 14)), StudyKey(bytes(32)), False, ("CT",))
        reader = StudyReader(study, self.programme.policy, self.now)

        async def read(tx: Transaction) -> list[StudyRow]:
            return [row async for page in reader.read_pages(tx) for row in page.rows]

        return await self.store.read(read)

    async def tasks(self, title: str = "Possible opioid treatment programs") -> set[str]:
        """Return the numbers in the Dashboard's sections whose titles begin like this."""
        return set(await self.read_tasks(title))

    async def read_tasks(self, title: str = "Possible opioid treatment programs") -> dict[str, str]:
        """Return the text of each such task, by its number."""
        key = make_key()
        request = {"list": "today", "administrator": "a@example.org", "answer_key": public_part(key)}
        outcome = await self.send(ListRequested.model_validate(request))
        assert isinstance(outcome, Done), outcome
        sections = ListPage.model_validate_json(open_sealed(str(outcome.result["sealed"]), key)).items
        tasks = [section for section in sections if section.title.startswith(title) and section.needs_you]
        return {row.reference: row.text for section in tasks for row in section.rows}
