"""A simulated dispenser: what it dispensed, what it sent, and what is therefore missing. No rule of the product is used here."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field
from datetime import date, timedelta
from typing import Any

from bench.warnings.notifications.script import OFFICE_HOUR, SETUP_HOUR, Script, to_date, to_timestamp
from bench.warnings.story import dispenser
from tests.helpers.asap_writer import Dispensing, write_transaction

NEW, REVISION, VOID = "00", "01", "02"
WATCHED_PATIENT = ("ROBIN", "EXAMPLE", "1980-01-01")
"""This patient gets the first fill of every dispenser, so that one patient report shows the cautions about all of them."""

_HOLIDAYS = frozenset(
    date.fromisoformat(holiday)
    for holiday in (
        "2025-06-19", "2025-07-04", "2025-09-01", "2025-10-13", "2025-11-11", "2025-11-27", "2025-12-25", "2026-01-01",
        "2026-01-19", "2026-02-12", "2026-02-16", "2026-04-03", "2026-05-25",
    )
)  # fmt: skip
"""Connecticut's state holidays during the year."""
_TRAMADOL = {
    "PAT12": "1 EXAMPLE ST", "PAT14": "HARTFORD", "PAT15": "CT", "PAT16": "06103", "PAT19": "F", "PAT20": "01",
    "DSP04": "0", "DSP06": "0", "DSP07": "01", "DSP08": "00093005801", "DSP09": "9", "DSP10": "3", "DSP11": "01",
    "DSP12": "05", "DSP13": "00", "DSP16": "04", "PRE01": "1234567893", "PRE02": "AS1234563", "PRE05": "PRESCRIBER",
    "PRE06": "SAM",
}  # fmt: skip


def is_holiday(day: int) -> bool:
    return to_date(day) in _HOLIDAYS


def is_business_day(day: int) -> bool:
    return to_date(day).weekday() < 5 and not is_holiday(day)


@dataclass(frozen=True)
class Fill:
    """A prescription that was dispensed."""

    number: int
    filled_day: int
    sold_day: int | None = None
    """The day of the pickup, if the dispenser reports it."""

    @property
    def days(self) -> set[int]:
        """Return the days that its record states."""
        return {self.filled_day} if self.sold_day is None else {self.filled_day, self.sold_day}


@dataclass
class Submission:
    """A file, a single JSON record or a zero report."""

    day: int
    hour: int
    fills: list[Fill] = field(default_factory=list)
    zero_days: range = range(0)
    """The days of a zero report."""
    status: str = NEW
    """The status of all its records (DSP01)."""
    is_single_record: bool = False
    has_invalid_records: bool = False
    damage: Callable[[str], str] | None = None
    """Changes the file so that it fails completely."""
    transaction: str = ""
    """The transaction number, if it is not a new one."""
    dea: str = ""
    """The DEA number in the file, if it is not the one with which the dispenser was registered."""
    may_be_rejected: bool = False

    @property
    def delivers_fills(self) -> bool:
        """Return whether the program has its fills afterward."""
        return self.damage is None and not self.has_invalid_records and self.status != VOID


@dataclass
class Pharmacy:
    """A dispenser with a gateway of its own."""

    number: int
    """Makes its DEA number and name unique."""
    routine: str
    days: range
    """The days on which it is observed. It is registered on the first one."""
    submissions: list[Submission]
    fills: set[Fill]
    """The fills that it should have reported."""
    incident: str = ""
    registration: dict[str, Any] = field(default_factory=dict)
    """Further fields of its registration."""
    closed_days: range = range(0)
    """A temporary closing, which an administrator records beforehand."""
    recovered_day: int | None = None
    """The day on which it has done everything to repair its incident."""
    reversed_fill: Fill | None = None
    """A fill that was exported, but never dispensed. On ``recovered_day``, the contact dismisses it if it is listed."""

    @property
    def dea(self) -> str:
        """Return the DEA number."""
        return dispenser(self.number)["dea"]

    @property
    def name(self) -> str:
        """Return a name that is not part of any other dispenser's name."""
        return f"EXAMPLE PHARMACY {self.number:03}"

    @property
    def sender(self) -> str:
        """Return the broker user of the gateway."""
        return f"gateway{self.number:03}"

    @property
    def email(self) -> str:
        """Return the address of both the contact and the gateway."""
        return f"pharmacy{self.number:03}@example.org"

    def find_missing_fills(self) -> set[Fill]:
        """Return the fills that never reached the program."""
        return self.fills - self._find_delivered_fills()

    def find_days_without_evidence(self) -> set[int]:
        """Return the days of missing fills about which no record and no zero report reached the program."""
        zero_days = {day for submission in self.submissions for day in submission.zero_days}
        return _collect_days(self.find_missing_fills()) - _collect_days(self._find_delivered_fills()) - zero_days

    def _find_delivered_fills(self) -> set[Fill]:
        return {fill for submission in self.submissions if submission.delivers_fills for fill in submission.fills}


def _collect_days(fills: Iterable[Fill]) -> set[int]:
    return {day for fill in fills for day in fill.days}


def add_pharmacy(script: Script, pharmacy: Pharmacy) -> None:
    """Add the registration and the submissions of a dispenser to a script."""
    entry = {"dea": pharmacy.dea, "name": pharmacy.name, "dispenser_kind": "pharmacy"} | pharmacy.registration
    contacts = {"submitters": [pharmacy.sender], "contact_email": pharmacy.email}
    script.add_message(pharmacy.days[0], SETUP_HOUR, "dispenser.registered", entry | contacts)
    script.sender_addresses[pharmacy.sender] = pharmacy.email
    if pharmacy.closed_days:
        closing = {"exemption": "temporarily_closed"} | _describe_period(pharmacy, pharmacy.closed_days)
        script.add_message(pharmacy.closed_days[0], SETUP_HOUR, "dispenser.exemption_declared", closing)
    for transaction, submission in enumerate(pharmacy.submissions, start=1):
        _add_submission(script, pharmacy, submission, submission.transaction or str(transaction))
    if pharmacy.reversed_fill and pharmacy.recovered_day is not None:
        dismissal = {"number": str(pharmacy.reversed_fill.number), "contact": pharmacy.email, "sender": pharmacy.sender}
        script.add(pharmacy.recovered_day, OFFICE_HOUR, "dismiss_prescription", **dismissal)


def _add_submission(script: Script, pharmacy: Pharmacy, submission: Submission, transaction: str) -> None:
    day, hour, sender = submission.day, submission.hour, pharmacy.sender
    if submission.zero_days:
        period = _describe_period(pharmacy, submission.zero_days)
        script.add_message(day, hour, "dispensation.zero_reported", period, sender)
    elif submission.is_single_record:
        (fill,) = submission.fills
        script.add_message(day, hour, "dispensation.record_submitted", _write_json_record(pharmacy, fill), sender)
    else:
        records = [_write_asap_record(pharmacy, fill, submission) for fill in submission.fills]
        header = {"PHA03": submission.dea or pharmacy.dea, "PHA04": pharmacy.name}
        body = write_transaction("4.2B", transaction, to_timestamp(day, hour), [(header, records)]).decode()
        refusal = "nothing_stored" if submission.has_invalid_records else ""
        if submission.damage:
            body, refusal = submission.damage(body), "file_failed"
        expected = None if submission.may_be_rejected else refusal
        # Like many gateways, this one gives every file the same name.
        script.add(day, hour, "send_file", body=body, file_name="daily.dat", sender=sender, refusal=expected)


def _describe_period(pharmacy: Pharmacy, days: range) -> dict[str, str]:
    return {"dispenser": pharmacy.dea, "from_on": str(to_date(days[0])), "to_on": str(to_date(days[-1]))}


def name_patient(pharmacy: Pharmacy, fill: Fill) -> tuple[str, str, str]:
    """Return the first name, last name and birth date. A patient for each fill would only keep patient matching busy."""
    if fill.number == 1:
        return WATCHED_PATIENT
    return "CASEY", "SAMPLE", str(date(1940, 1, 1) + timedelta(days=97 * pharmacy.number))


def _write_asap_record(pharmacy: Pharmacy, fill: Fill, submission: Submission) -> Dispensing:
    first_name, last_name, born_on = name_patient(pharmacy, fill)
    filled_on = f"{to_date(fill.filled_day):%Y%m%d}"
    fields = {"PAT07": last_name, "PAT08": first_name, "PAT18": born_on.replace("-", "")}
    fields |= {"DSP01": submission.status, "DSP02": str(fill.number), "DSP03": filled_on, "DSP05": filled_on}
    if fill.sold_day is not None:
        fields["DSP17"] = f"{to_date(fill.sold_day):%Y%m%d}"
    if submission.status == REVISION:
        fields["DSP16"] = "01"
    if submission.has_invalid_records:
        fields["PAT18"] = "19801399"
    return Dispensing(_TRAMADOL | fields)


def _write_json_record(pharmacy: Pharmacy, fill: Fill) -> dict[str, Any]:
    first_name, last_name, born_on = name_patient(pharmacy, fill)
    patient = {"first_name": first_name, "last_name": last_name, "date_of_birth": born_on, "gender": "F"}
    address = {"address": "1 EXAMPLE ST", "city": "HARTFORD", "state": "CT", "zip": "06103"}
    filled_on = str(to_date(fill.filled_day))
    return {
        "dispenser": {"dea": pharmacy.dea}, "patient": patient | address,
        "prescriber": {"dea": "AS1234563", "last_name": "PRESCRIBER", "first_name": "SAM"},
        "prescription_number": str(fill.number), "written_on": filled_on, "filled_on": filled_on, "refills_authorized": 0,
        "fill_number": 0, "product_id": "00093005801", "quantity": "9", "days_supply": 3, "payment_type": "04",
    }  # fmt: skip
