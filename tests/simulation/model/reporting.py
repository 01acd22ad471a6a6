"""Records and files of dispensers, with deadlines, errors and reports (rules 40 to 49)."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from datetime import date, datetime

from messages.dispenser import DispenserClosed, DispenserExemptionDeclared, DispenserExemptionEnded, DispenserRegistered
from tests.simulation.model.book import REPORTS_TO, Book
from tests.simulation.model.calendar import DAY, business_day_after, is_business_day, local_day
from tests.simulation.sent import Line, SentMessage, Submission

Key = tuple[str, str, date, str]
TOLD_ON = (1, 3, 5)


Days = tuple[date, date]


@dataclass(slots=True)
class Dispenser:
    """A dispenser, and the days that it has reported: all up to one day, and those in zero reports."""

    kind: str
    contact: str
    submitters: tuple[str, ...]
    covered_to: date
    closes_on: date | None = None
    zeros: list[Days] = field(default_factory=list)
    exempt: list[tuple[date, date | None]] = field(default_factory=list)
    told: set[tuple[date, int]] = field(default_factory=set)

    def reached(self, today: date) -> date:
        """Return the last day without a gap before it. An exemption that is over fills its days (rule 42)."""
        over = [(begins, to) for begins, to in self.exempt if to is not None and to < today]
        if self.kind != "veterinarian":
            return walked(self.covered_to, [*self.zeros, *over])
        last = self.covered_to
        while ends := [to for begins, to in over if begins <= last + 7 * DAY and to > last]:  # Rule 41: within its week
            last = max(ends)
        return last

    def due_on(self, today: date) -> date:
        """Return the last day to report in time what is missing (rules 40 to 42)."""
        reached = self.reached(today)
        return reached + 7 * DAY if self.kind == "veterinarian" else business_day_after(reached + DAY)

    def days_overdue(self, today: date) -> int:
        """Count the business days since the deadline, without exempt days."""
        if self.is_exempt(today) or (self.closes_on is not None and self.reached(today) >= self.closes_on):
            return 0
        day, number = self.due_on(today), 0
        while day < today:
            day += DAY
            number += is_business_day(day) and not self.is_exempt(day)
        return number

    def is_exempt(self, day: date) -> bool:
        """Return whether an exemption covers the day (rule 43)."""
        return any(begins <= day and (to is None or day <= to) for begins, to in self.exempt)

    def owed_days(self, days: set[date]) -> set[date]:
        """Return those days that need a submission: business days, or for a veterinarian whole weeks (rules 41 and 42)."""
        days = {day for day in days if not self.is_excused(day)}
        if self.kind == "veterinarian":
            return days if len(days) >= 7 else set()
        return set(filter(is_business_day, days))

    def is_excused(self, day: date) -> bool:
        """Return whether a zero report, an exemption or the closing covers the day."""
        is_after_closing = self.closes_on is not None and day > self.closes_on
        return is_after_closing or self.is_exempt(day) or any(first <= day <= last for first, last in self.zeros)

    def is_any_overdue(self, owed: set[date], today: date) -> bool:
        """Return whether the deadline of the first of these owed days has passed."""
        if not owed:
            return False
        return today > (min(owed) + 6 * DAY if self.kind == "veterinarian" else business_day_after(min(owed)))

    def has_closed(self, today: date) -> bool:
        return self.closes_on is not None and self.closes_on <= today


def walked(day: date, spans: Sequence[Days]) -> date:
    """Go from day to day over reported days, and over closed days before them (rule 42)."""
    while True:
        ahead = day + DAY
        while not (covered := any(begins <= ahead <= ends for begins, ends in spans)) and not is_business_day(ahead):
            ahead += DAY
        if not covered:
            return day
        day = ahead


@dataclass(slots=True)
class OpenError:
    """A record with an error, until it is corrected (rule 47)."""

    sender: str
    submission: int
    line: Line
    reported_on: date
    is_corrected: bool = False


@dataclass(slots=True)
class Unreported:
    """A failed file or skipped overdue days, until the missing content arrives (rules 42 and 47)."""

    sender: str
    dispenser: str
    reported_on: date
    days: set[date] | None = None
    """The days that are still missing, or None for a failed file."""
    awaited: set[tuple[str, date]] | None = None
    """The prescriptions and days of a failed file that have not arrived. None if the story never sends them again."""


def _days_between(first: date, last: date) -> set[date]:
    return {first + DAY * number for number in range((last - first).days + 1)}


@dataclass(slots=True)
class Reporting:
    book: Book
    dispensers: dict[str, Dispenser] = field(default_factory=dict)
    records: dict[Key, tuple[str, Line]] = field(default_factory=dict)
    """What stands under each identity (rule 48): active or voided, and what it says."""
    no_duty: set[Key] = field(default_factory=set)
    """Records that raise no duty: of an exempt dispenser (rule 43), of an animal (rule 56)."""
    transactions: dict[tuple[str, str], Submission] = field(default_factory=dict)
    used: set[tuple[str, str]] = field(default_factory=set)
    """Transaction numbers under which something took effect (F11)."""
    voided: set[tuple[str, str]] = field(default_factory=set)
    """Transactions that their senders withdrew as a whole."""
    errors: list[OpenError] = field(default_factory=list)
    unreported: list[Unreported] = field(default_factory=list)
    number: int = 0

    def registered(self, at: datetime, message: DispenserRegistered) -> str:
        """Start the duty to report, or change the details (rules 40 to 42)."""
        name, today = message.dea or message.npi or message.ncpdp or "", local_day(at)
        one = Dispenser(message.dispenser_kind, message.contact_email, message.submitters, today)
        known = self.dispensers.get(name)
        if known is not None:
            one.exempt, one.told = known.exempt, known.told
            if not known.has_closed(today):
                one.covered_to, one.zeros, one.closes_on = known.covered_to, known.zeros, known.closes_on
        self.dispensers[name] = one
        return "done"

    def changed(
        self, at: datetime, message: DispenserExemptionDeclared | DispenserExemptionEnded | DispenserClosed
    ) -> str:
        """Start or end an exemption, or close the dispenser (rules 42 and 43)."""
        known = self.dispensers.get(message.dispenser)
        if known is None:
            return "waiting"
        match message:
            case DispenserExemptionDeclared():
                known.exempt.append((message.from_on, message.to_on))
                self._fill_gaps(message.dispenser, _days_between(message.from_on, message.to_on or local_day(at)))
            case DispenserExemptionEnded():
                ended = message.ended_on
                if not any(to is None or to > ended for _, to in known.exempt):
                    return "refused"
                known.exempt = [(begins, ended if to is None or to > ended else to) for begins, to in known.exempt]
            case DispenserClosed():
                if known.has_closed(local_day(at)):
                    return "refused"
                known.closes_on = message.closed_on
        return "done"

    def submitted(self, sent: SentMessage) -> str:
        """Handle a file or a list of records, and report to its sender (rules 46 to 49)."""
        handed = sent.handed
        assert handed is not None
        self.number += 1
        place = (sent.sender, handed.transaction)
        if handed.is_broken:
            self._fail(sent, handed)
            return "refused"
        if place in self.used and not handed.voids_transaction:
            # F11: sent again it changes nothing, and the report was told; another one under its number is told of.
            first = self.transactions[place]
            if (handed.lines, handed.zero) != (first.lines, first.zero):
                self._fail(sent, handed)
                return "refused"
            return "done"
        if handed.voids_transaction:
            self._void_transaction(sent, place)
            return "done"
        return self._take_effect(sent, handed, place)

    def _fail(self, sent: SentMessage, handed: Submission) -> None:
        """Report a failed file, and follow up on it (rules 46 and 47)."""
        self._report(sent, "submission.failed")
        awaited = {(line.prescription, line.filled_on) for line in handed.lines} or None
        self.unreported.append(Unreported(sent.sender, handed.dispenser, local_day(sent.at), awaited=awaited))

    def _take_effect(self, sent: SentMessage, handed: Submission, place: tuple[str, str]) -> str:
        if self._is_barred(
            sent.sender, handed.dispenser
        ):  # Rule 61: it may come again, and nothing of it waits for a correction
            self._report(sent, "submission.status_report", handed.dispenser)
            return "refused"
        self.transactions[place] = handed
        if handed.zero is not None:
            self.used.add(place)
            known = self.dispensers[handed.dispenser]
            if known.kind == "veterinarian":
                self._cover(sent, handed)
            else:
                known.zeros.append(handed.zero)
                self._fill_gaps(handed.dispenser, _days_between(*handed.zero))
            self._report(sent, "submission.zero_report", handed.dispenser)
            return "done"
        self._take(sent, handed)
        self._report(sent, "submission.status_report", handed.dispenser)
        if not any(line.is_good for line in handed.lines):
            return "refused"
        self.used.add(place)
        return "done"

    def _void_transaction(self, sent: SentMessage, place: tuple[str, str]) -> None:
        """Withdraw the records of a transaction, and its errors. A repetition changes nothing (rule 49)."""
        if place in self.voided:
            return
        brought = self.transactions.get(place)
        if brought is not None:
            self.voided.add(place)
            self._void(line for line in brought.lines if line.is_good and line.status != "void")
            self._correct(line for line in brought.lines if not line.is_good)
        self._report(sent, "submission.status_report")

    def one_record(self, sent: SentMessage) -> str:
        """Handle a single record. It is refused if a check fails (rule 45)."""
        assert sent.handed is not None
        (line,) = sent.handed.lines
        if not line.is_good or self._is_barred(sent.sender, sent.handed.dispenser):
            return "refused"
        self._store(line)
        self._cover(sent, sent.handed)
        self._correct([line])
        return "done"

    def _take(self, sent: SentMessage, handed: Submission) -> None:
        good = [line for line in handed.lines if line.is_good]
        for line in good:
            self._store(line)
        self._cover(sent, handed)
        self._correct(good)
        self._keep_errors(sent, [line for line in handed.lines if not line.is_good])

    def _is_barred(self, sender: str, dispenser: str) -> bool:
        """Return whether the dispenser is not registered for this sender (rule 61)."""
        return sender not in self.dispensers[dispenser].submitters

    def _store(self, line: Line) -> None:
        """Store, repeat, revise or void a record (rules 48 and 49)."""
        state, _ = self.records.get(line.key, ("", line))
        known = self.dispensers[line.dispenser]
        if known.kind == "veterinarian" or known.is_exempt(line.filled_on):
            self.no_duty.add(line.key)
        if line.status == "void":
            self.records[line.key] = ("voided", line)
        elif line.status == "revise" or state != "active":
            self.records[line.key] = ("active", line)

    def _void(self, lines: Iterable[Line]) -> None:
        for line in lines:
            self.records[line.key] = ("voided", line)

    def _cover(self, sent: SentMessage, handed: Submission) -> None:
        """Move the last reported day, and note the overdue days that the submission skips (rules 41 and 42)."""
        dispenser = self.dispensers[handed.dispenser]
        made_on = local_day(min(handed.made_at, sent.at))
        implied_to = made_on if dispenser.kind == "veterinarian" else made_on - DAY
        days = {line.filled_on for line in handed.lines if line.is_good and line.status == "new"}
        if handed.zero is not None:
            days = _days_between(*handed.zero)
        self._fill_gaps(handed.dispenser, days)

        new_days = {day for day in days if day > dispenser.covered_to}
        if not new_days:
            is_routine = bool(handed.transaction or days)
            if is_routine and (dispenser.due_on(made_on) >= made_on or dispenser.is_exempt(made_on)):
                dispenser.covered_to = max(dispenser.covered_to, implied_to)
            return
        skipped = dispenser.owed_days(_days_between(dispenser.covered_to + DAY, min(new_days) - DAY))
        if dispenser.is_any_overdue(skipped, made_on):
            self.unreported.append(Unreported(sent.sender, handed.dispenser, local_day(sent.at), skipped))
        dispenser.covered_to = max(new_days)
        if not dispenser.is_any_overdue(dispenser.owed_days(_days_between(max(new_days) + DAY, made_on)), made_on):
            dispenser.covered_to = max(dispenser.covered_to, implied_to)

    def _fill_gaps(self, dispenser: str, days: set[date]) -> None:
        """Remove reported days from the dispenser's gaps, from the first to the last inside each gap (rule 42)."""
        for problem in self.unreported:
            if problem.dispenser == dispenser and problem.days and (inside := problem.days & days):
                problem.days -= _days_between(min(inside), max(inside))
        self.unreported = [problem for problem in self.unreported if problem.days != set()]

    def _correct(self, good: Iterable[Line]) -> None:
        """Correct errors with a good record of the same dispenser, prescription and day (rule 47)."""
        sent = {(line.dispenser, line.prescription, line.filled_on) for line in good}
        for error in self.errors:
            line = error.line
            if (line.dispenser, line.prescription, line.filled_on) in sent and error.submission != self.number:
                error.is_corrected = True
        for problem in self.unreported:
            if problem.awaited:
                problem.awaited -= {(number, day) for dispenser, number, day in sent if dispenser == problem.dispenser}
        self.unreported = [problem for problem in self.unreported if problem.awaited != set()]

    def _keep_errors(self, sent: SentMessage, lines: Iterable[Line]) -> None:
        """Keep errors. A repeated one moves to this submission, but keeps its first day (rule 47)."""
        for line in list(lines):
            reminded_on = local_day(sent.at)
            for error in self.errors:
                if error.submission != self.number and not error.is_corrected and error.line.key[:3] == line.key[:3]:
                    error.is_corrected, reminded_on = True, min(reminded_on, error.reported_on)
            self.errors.append(OpenError(sent.sender, self.number, line, reminded_on))

    def _report(self, sent: SentMessage, notice: str, dispenser: str | None = None) -> None:
        for address in self._addresses(sent.sender, dispenser):
            self.book.expect(sent.at, notice, address)

    def _addresses(self, sender: str, dispenser: str | None) -> Sequence[str]:
        """Rule 47: the sender's address, else the dispenser's. A file that names no dispenser is its sender's only one's."""
        if sender in REPORTS_TO:
            return REPORTS_TO[sender]
        if dispenser is not None:
            return () if self._is_barred(sender, dispenser) else (self.dispensers[dispenser].contact,)
        own = (one for one in self.dispensers.values() if sender in one.submitters and one.closes_on is None)
        contacts = {one.contact for one in own}
        return tuple(contacts) if len(contacts) == 1 else ()

    def current_records(self) -> list[Line]:
        """Return every record that can raise a review duty."""
        return [line for key, (state, line) in self.records.items() if state == "active" and key not in self.no_duty]

    def remind(self, at: datetime) -> None:
        """Rule 47, rule 61: errors not corrected, every day for seven days, of those its sender may mend.

        One email an address.
        """
        today = local_day(at)
        waiting = {
            (error.sender, error.line.dispenser)
            for error in self.errors
            if not error.is_corrected
            and 1 <= (today - error.reported_on).days <= 7
            and not self._is_barred(error.sender, error.line.dispenser)
        }
        addresses = {address for one in waiting for address in self._addresses(*one)}
        for problem in self.unreported:
            if 1 <= (today - problem.reported_on).days <= 7:
                addresses.update(self._addresses(problem.sender, problem.dispenser))
                if problem.days is not None:
                    addresses.add(self.dispensers[problem.dispenser].contact)
        for address in addresses:
            self.book.expect(at, "submission.error_reminder", address)

    def overdue(self, at: datetime) -> None:
        """Remind on the first, third and fifth business day; after a gap only the last one (rule 42)."""
        today = local_day(at)
        if not is_business_day(today):
            return
        for known in self.dispensers.values():
            days, due_on = known.days_overdue(today), known.due_on(today)
            reached = [number for number in TOLD_ON if number <= days]
            if reached and (due_on, reached[-1]) not in known.told:
                known.told.add((due_on, reached[-1]))
                self.book.expect(at, "submission.overdue", known.contact)
