"""Play a pharmacy's submissions day by day through June 2026, and read what administrators and prescribers see."""

import json
from collections.abc import Mapping
from datetime import UTC, date, datetime, timedelta
from typing import Any, Self

from handlers.outcomes import Done
from messages.answer_sealing import make_key, open_sealed, public_part
from messages.dispensation import DispensationRecordSubmitted, DispensationZeroReported
from messages.history_report import HistoryReport
from messages.list import ListPage, ListRequested
from store.contract import Store
from tests.helpers.asap_writer import Dispensing
from tests.helpers.histories import SearchOffice
from tests.helpers.people import PRESCRIBER, open_account
from tests.helpers.pharmacy_files import dispensing, file, hand_in, json_record, register
from tests.helpers.seeds import SerialNumbers
from tests.unit.handlers.bench import HandlerBench, example_programme

DEA = "AB1234563"
CONTACT = "pharmacy@example.org"
ADMINISTRATOR = "a@example.org"
_NUMBERS = SerialNumbers()


def june(day: int) -> date:
    """Return a day of June 2026. Numbers above 30 continue into the following months."""
    return date(2026, 6, 1) + timedelta(days=day - 1)


def fill(day: int, *, number: str = "", status: str = "00", **fields: str) -> Dispensing:
    """Return a record that was filled on a day of June. By default, each day has its own prescription number."""
    dates = {"DSP03": "20260529", "DSP05": f"{june(day):%Y%m%d}"}
    return dispensing(number or f"RX{day}", status, **(dates | fields))


class ReportingMonth(HandlerBench):
    """A bench with one registered pharmacy. Days are days of June."""

    @classmethod
    async def begin(cls, store: Store, **particulars: Any) -> Self:
        """Register the pharmacy on Monday, June 1."""
        month = cls(store, example_programme())
        month.go_to(1)
        await register(month, **particulars)
        return month

    def go_to(self, day: int) -> None:
        """Set the clock to the late morning of a day."""
        self.now = datetime(2026, 6, 1, 15, tzinfo=UTC) + timedelta(days=day - 1)

    async def send_file(
        self, day: int, *records: Dispensing, made_on: int | None = None, sender: str = "gateway", **pharmacy: str
    ) -> None:
        """Submit a file under a new transaction number."""
        self.go_to(made_on or day)
        body = file(f"T{next(_NUMBERS)}", *records, created_at=self.now - timedelta(hours=5), **pharmacy)
        self.go_to(day)
        assert (await hand_in(self, body, sender=sender))["verdict"] != "failed"

    async def send_record(self, day: int, *, filled_on: int, number: str = "", status: str = "new") -> None:
        """Submit a single JSON record."""
        self.go_to(day)
        record = json_record(
            number or f"RX{filled_on}", written_on="2026-05-29", filled_on=june(filled_on).isoformat(), status=status
        )
        assert isinstance(await self.send(DispensationRecordSubmitted.model_validate_json(json.dumps(record))), Done)

    async def send_zero_report(self, day: int, first_day: int, last_day: int) -> None:
        """Submit a zero report for a period."""
        self.go_to(day)
        message = DispensationZeroReported(dispenser=DEA, from_on=june(first_day), to_on=june(last_day))
        assert isinstance(await self.send(message), Done)

    async def remind(self, day: int) -> list[Mapping[str, Any]]:
        """Send a day's reminders of open errors, and return their template variables."""
        return [mail.facts for mail in await self.sweep(june(day), "error_reminders")]

    async def remind_of_days(self, day: int) -> list[str]:
        """Send a day's reminders of missing days, and return the periods that the pharmacy's contact is reminded of."""
        mails = await self.sweep(june(day), "overdue_dispensers")
        return [period for mail in mails if mail.destination == CONTACT for period in mail.facts["missing_periods"]]

    async def tasks(self, day: int) -> list[str]:
        """Return the rows about submissions in the administrators' email of a day."""
        if not await self.sweep(june(day), "administrators_digest"):
            return []
        return [row for title, rows in self.digest.items() if "submissions" in title.lower() for row in rows]

    async def listed_errors(self, day: int) -> list[str]:
        """Return the open errors in the administrators' email of a day."""
        if not await self.sweep(june(day), "administrators_digest"):
            return []
        sections = [
            rows for title, rows in self.digest.items() if title.startswith("Submissions with uncorrected errors")
        ]
        return sections[0] if sections else []

    async def read_list(self, name: str, **fields: Any) -> Any:
        """Return the items of a list, as the portal reads it."""
        key = make_key()
        message = ListRequested.model_validate({"list": name, "answer_key": public_part(key)} | fields)
        outcome = await SearchOffice(self.store, self.programme, self.now).send(message)
        assert isinstance(outcome, Done), outcome
        return ListPage.model_validate_json(open_sealed(str(outcome.result["sealed"]), key)).items

    async def open_errors(self) -> Any:
        """Return the administrators' list of open errors."""
        return list(await self.read_list("uncorrected_files", administrator=ADMINISTRATOR))

    async def late_pharmacies(self) -> list[str]:
        """Return the numbers in the administrators' list of late pharmacies."""
        return [item.number for item in await self.read_list("dispensers", administrator=ADMINISTRATOR, state="late")]

    async def missing_days(self) -> list[tuple[date, date | None]]:
        """Return the periods that the pharmacy owes. One without a last day means that it is overdue."""
        return [(item.missing_from, item.missing_to) for item in await self.read_list("missing_days", address=CONTACT)]

    async def cautions(self) -> list[str]:
        """Return the cautions about missing days in the report of the pharmacy's patient."""
        return [caution.text for caution in (await self.patient_report()).cautions if caution.code == "missing_days"]

    async def patient_report(self, **request: Any) -> HistoryReport:
        """Return the report that a prescriber gets for the pharmacy's patient."""
        office = SearchOffice(self.store, now=self.now)
        if not await office.count("accounts"):
            await open_account(self.store, "ADA", PRESCRIBER, dea="AS1234563")
        await office.read_all()
        return (await office.ask("ADA", "Robin", "Example", "1980-01-01", **request)).report
