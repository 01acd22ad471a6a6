"""Pharmacies that report on time in different ways, and pharmacies whose reporting fails once."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from datetime import date
from enum import Enum
from itertools import count
from random import Random

from bench.warnings.notifications.script import (
    EVENING_HOUR,
    FIRST_DAY,
    NIGHTLY_FILE_HOUR,
    OFFICE_HOUR,
    SETUP_HOUR,
    YEAR,
    Script,
    to_date,
    to_timestamp,
)
from bench.warnings.story import dispenser
from tests.helpers.asap_writer import Dispensing, write_transaction

_HOLIDAYS = frozenset(
    date.fromisoformat(holiday)
    for holiday in (
        "2025-06-19", "2025-07-04", "2025-09-01", "2025-10-13", "2025-11-11", "2025-11-27", "2025-12-25", "2026-01-01",
        "2026-01-19", "2026-02-12", "2026-02-16", "2026-04-03", "2026-05-25",
    )
)  # fmt: skip
"""Connecticut's state holidays during the year. They are written out, so that the truth does not come from the product."""
_NEW, _REVISION, _VOID = "00", "01", "02"
_FILL = {
    "PAT07": "EXAMPLE", "PAT08": "ROBIN", "PAT12": "1 EXAMPLE ST", "PAT14": "HARTFORD", "PAT15": "CT", "PAT16": "06103",
    "PAT18": "19800101", "PAT19": "F", "PAT20": "01", "DSP04": "0", "DSP06": "0", "DSP07": "01", "DSP08": "00093005801",
    "DSP09": "9", "DSP10": "3", "DSP11": "01", "DSP12": "05", "DSP13": "00", "DSP16": "04", "PRE01": "1234567893",
    "PRE02": "AS1234563", "PRE05": "PRESCRIBER", "PRE06": "SAM",
}  # fmt: skip
"""Tramadol for three days. All fills have one patient, because similar patients would keep patient matching busy."""
_PHARMACIES_PER_INCIDENT = 3
_DAYS_BEFORE_INCIDENT, _DAYS_AFTER_INCIDENT = 5, 30
"""A pharmacy with an incident is open only for these days, which keeps the year short. Reminders end well within them."""


class Truth(Enum):
    """What really happened at a pharmacy."""

    COMPLIANT = "It always reported on time."
    UNRESOLVED = "Fills are missing for good, although reporting went on."
    SILENT = "It stopped reporting new fills."
    RESOLVED = "Fills were missing, and it sent them a few days later."


@dataclass
class Pharmacy:
    """A pharmacy with a gateway of its own. Its methods add its submissions to the script."""

    number: int
    """Makes its DEA number and name unique."""
    kind: str
    """The label in the printed figures."""
    truth: Truth
    """What really happened."""
    script: Script
    """The script of the year."""
    days: range = YEAR
    """The days from its registration to its closing."""
    judged_from: int = FIRST_DAY
    """The first day on which its incident has fully happened: reporting has resumed, or the misleading file has arrived."""
    _transactions: count[int] = field(default_factory=lambda: count(1))

    @property
    def dea(self) -> str:
        """Return the DEA number."""
        return dispenser(self.number)["dea"]

    @property
    def sender(self) -> str:
        """Return the broker user of the gateway."""
        return f"gateway{self.number:03}"

    @property
    def email(self) -> str:
        """Return the address of both the contact and the gateway."""
        return f"pharmacy{self.number:03}@example.org"

    def register(self) -> None:
        """Register the pharmacy and its gateway on its first day."""
        registration = {"dispenser_kind": "pharmacy", "submitters": [self.sender], "contact_email": self.email}
        self.script.add_message(self.days[0], SETUP_HOUR, "dispenser.registered", dispenser(self.number) | registration)
        self.script.sender_addresses[self.sender] = self.email

    def close(self) -> None:
        """Close the pharmacy on its last day."""
        fields = {"dispenser": self.dea, "closed_on": to_date(self.days[-1]).isoformat(), "stops_reminders": True}
        self.script.add_message(self.days[-1], EVENING_HOUR, "dispenser.closed", fields)

    def send_fills(self, day: int, hour: int, fill_days: Iterable[int], status: str = _NEW) -> None:
        """Send a file with one record for each of ``fill_days``."""
        self._send(day, hour, self._write_file(day, hour, fill_days, status), is_valid=True)

    def send_nightly(self, fill_days: Iterable[int]) -> None:
        """Send each day's fills during the following night."""
        for day in fill_days:
            self.send_fills(day + 1, NIGHTLY_FILE_HOUR, [day])

    def send_damaged_file(self, fill_day: int, damage: Callable[[str], str]) -> None:
        """Send a day's nightly file in a state in which it fails completely."""
        body = self._write_file(fill_day + 1, NIGHTLY_FILE_HOUR, [fill_day], _NEW)
        self._send(fill_day + 1, NIGHTLY_FILE_HOUR, damage(body), is_valid=False)

    def send_zero_report(self, day: int, hour: int, empty_days: Sequence[int]) -> None:
        """Report that nothing was dispensed on some consecutive days."""
        period = {"from_on": to_date(empty_days[0]).isoformat(), "to_on": to_date(empty_days[-1]).isoformat()}
        self.script.add_message(day, hour, "dispensation.zero_reported", {"dispenser": self.dea} | period, self.sender)

    def _write_file(self, day: int, hour: int, fill_days: Iterable[int], status: str) -> str:
        records = [self._write_record(fill_day, status) for fill_day in fill_days]
        pharmacy = {"PHA03": self.dea, "PHA04": dispenser(self.number)["name"]}
        transaction = str(next(self._transactions))
        return write_transaction("4.2B", transaction, to_timestamp(day, hour), [(pharmacy, records)]).decode()

    def _write_record(self, fill_day: int, status: str) -> Dispensing:
        filled_on = f"{to_date(fill_day):%Y%m%d}"
        fields = {"DSP01": status, "DSP02": filled_on, "DSP03": filled_on, "DSP05": filled_on}
        if status == _REVISION:
            fields["DSP16"] = "01"
        return Dispensing(_FILL | fields)

    def _send(self, day: int, hour: int, body: str, *, is_valid: bool) -> None:
        """Send a file. Like many gateways, this one gives every file the same name."""
        self.script.add(day, hour, "send_file", body=body, file_name="daily.dat", sender=self.sender, is_valid=is_valid)


def _is_business_day(day: int) -> bool:
    return to_date(day).weekday() < 5 and to_date(day) not in _HOLIDAYS


def _find_business_day_after(day: int, business_days: int = 1) -> int:
    while business_days:
        day += 1
        business_days -= _is_business_day(day)
    return day


def _cut_off(body: str) -> str:
    return body[: body.index("PRE*")]


def _replace_with_error_page(_: str) -> str:
    return "<html><body>The export failed.</body></html>"


# Compliant pharmacies


def _report_nightly_with_corrections(pharmacy: Pharmacy, chance: Random) -> None:
    """Open every day. Sometimes an old fill is voided or revised, or a file fails and is sent again that day."""
    for day in YEAR[:-1]:
        if chance.random() < 0.03:
            pharmacy.send_damaged_file(day, _cut_off)
            pharmacy.send_fills(day + 1, OFFICE_HOUR, [day])
        else:
            pharmacy.send_nightly([day])
        if day - 20 in YEAR and chance.random() < 0.05:
            pharmacy.send_fills(day, OFFICE_HOUR, [day - 20], chance.choice((_REVISION, _VOID)))


def _report_at_the_deadline(pharmacy: Pharmacy, _: Random) -> None:
    """Open every day, and report late in the evening of the next business day."""
    unreported_days = []
    for day in YEAR:
        if unreported_days and _is_business_day(day):
            pharmacy.send_fills(day, EVENING_HOUR, unreported_days)
            unreported_days = []
        unreported_days.append(day)


def _report_on_business_evenings(pharmacy: Pharmacy, _: Random) -> None:
    """Open on business days only, and report at closing time."""
    for day in filter(_is_business_day, YEAR):
        pharmacy.send_fills(day, EVENING_HOUR, [day])


def _report_business_days_at_the_deadline(pharmacy: Pharmacy, _: Random) -> None:
    """Open on business days only, and report each one in the evening of the next."""
    pharmacy.send_zero_report(FIRST_DAY, EVENING_HOUR, [FIRST_DAY])
    for day in filter(_is_business_day, YEAR[:-1]):
        pharmacy.send_fills(_find_business_day_after(day), EVENING_HOUR, [day])


def _report_few_fills(pharmacy: Pharmacy, chance: Random) -> None:
    """Dispense on one day in four. On the next business day, send a file or a zero report for each day."""
    for day in YEAR[:-1]:
        deadline = _find_business_day_after(day)
        if chance.random() < 0.25:
            pharmacy.send_fills(deadline, OFFICE_HOUR, [day])
        else:
            pharmacy.send_zero_report(deadline, OFFICE_HOUR, [day])


_ROUTINES = {
    "nightly, with voids, revisions and resent files": _report_nightly_with_corrections,
    "open daily, reports at the deadline": _report_at_the_deadline,
    "closed on weekends and holidays, reports the same day": _report_on_business_evenings,
    "closed on weekends and holidays, reports at the deadline": _report_business_days_at_the_deadline,
    "few fills, many zero reports": _report_few_fills,
}


# Incidents. Each begins with the fills of ``first_day``, which is a business day.


def _fail_file(pharmacy: Pharmacy, first_day: int, damage: Callable[[str], str]) -> None:
    pharmacy.send_damaged_file(first_day, damage)
    pharmacy.send_nightly(pharmacy.days[pharmacy.days.index(first_day) + 1 : -1])
    pharmacy.judged_from = first_day + 2


def _send_cut_off_file(pharmacy: Pharmacy, first_day: int, _: Random) -> None:
    _fail_file(pharmacy, first_day, _cut_off)


def _send_unreadable_file(pharmacy: Pharmacy, first_day: int, _: Random) -> None:
    _fail_file(pharmacy, first_day, _replace_with_error_page)


def _resend_failed_file(pharmacy: Pharmacy, first_day: int, _: Random) -> None:
    _fail_file(pharmacy, first_day, _cut_off)
    pharmacy.send_fills(first_day + 3, OFFICE_HOUR, [first_day])
    pharmacy.judged_from = first_day + 4


def _skip_period(pharmacy: Pharmacy, first_day: int, chance: Random) -> None:
    """Send nothing until the first day is overdue, and then resume with the newest day only."""
    resumed_day = _find_business_day_after(first_day, chance.randint(2, 8))
    pharmacy.send_nightly(range(resumed_day, pharmacy.days[-1]))
    pharmacy.judged_from = resumed_day + 1


def _send_skipped_period_late(pharmacy: Pharmacy, first_day: int, chance: Random) -> None:
    _skip_period(pharmacy, first_day, chance)
    resumed_day = pharmacy.judged_from - 1
    pharmacy.send_fills(resumed_day + 3, OFFICE_HOUR, range(first_day, resumed_day))
    pharmacy.judged_from = resumed_day + 4


def _change_old_fill_while_silent(pharmacy: Pharmacy, first_day: int, status: str) -> None:
    pharmacy.judged_from = first_day + 12
    pharmacy.send_fills(pharmacy.judged_from, NIGHTLY_FILE_HOUR, [first_day - 2], status)


def _void_while_silent(pharmacy: Pharmacy, first_day: int, _: Random) -> None:
    _change_old_fill_while_silent(pharmacy, first_day, _VOID)


def _revise_while_silent(pharmacy: Pharmacy, first_day: int, _: Random) -> None:
    _change_old_fill_while_silent(pharmacy, first_day, _REVISION)


def _send_old_fill_while_silent(pharmacy: Pharmacy, first_day: int, _: Random) -> None:
    pharmacy.judged_from = first_day + 12
    pharmacy.send_fills(pharmacy.judged_from, NIGHTLY_FILE_HOUR, [first_day - 60])


_INCIDENTS = (
    ("a file is cut off", Truth.UNRESOLVED, _send_cut_off_file),
    ("a file names no pharmacy", Truth.UNRESOLVED, _send_unreadable_file),
    ("reporting resumes, but skips the overdue days", Truth.UNRESOLVED, _skip_period),
    ("voids an old fill", Truth.SILENT, _void_while_silent),
    ("revises an old fill", Truth.SILENT, _revise_while_silent),
    ("sends an old fill", Truth.SILENT, _send_old_fill_while_silent),
    ("a failed file is sent again", Truth.RESOLVED, _resend_failed_file),
    ("the skipped days are sent late", Truth.RESOLVED, _send_skipped_period_late),
)


def write_pharmacy_year(chance: Random) -> tuple[Script, list[Pharmacy]]:
    """Return the script of the year, and what really happened in it."""
    script = Script()
    pharmacies = []
    for kind, report in _ROUTINES.items():
        pharmacy = Pharmacy(len(pharmacies), kind, Truth.COMPLIANT, script)
        pharmacy.register()
        report(pharmacy, chance)
        pharmacies.append(pharmacy)
    for kind, truth, add_incident in _INCIDENTS * _PHARMACIES_PER_INCIDENT:
        first_day = _find_business_day_after(chance.randint(FIRST_DAY + 10, -_DAYS_AFTER_INCIDENT - 10))
        days = range(first_day - _DAYS_BEFORE_INCIDENT, first_day + _DAYS_AFTER_INCIDENT)
        pharmacy = Pharmacy(len(pharmacies), kind, truth, script, days)
        pharmacy.register()
        pharmacy.send_nightly(range(days[0], first_day))
        add_incident(pharmacy, first_day, chance)
        pharmacy.close()
        pharmacies.append(pharmacy)
    script.add_daily_jobs("dispensing", "operations")
    for day in YEAR:
        script.add(day, OFFICE_HOUR - 1, "read_list", request={"list": "dispensers", "state": "late"})
    return script, pharmacies
