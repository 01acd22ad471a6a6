"""Records and files of dispensers, with deadlines, errors and reports (rules 40 to 49)."""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field
from datetime import date, datetime
from itertools import count, groupby, takewhile

from messages.dispenser import DispenserClosed, DispenserExemptionDeclared, DispenserExemptionEnded, DispenserRegistered
from tests.simulation.model.book import REPORTS_TO, Book
from tests.simulation.model.calendar import DAY, HOLIDAYS, business_day_after, is_business_day, local_day
from tests.simulation.sent import Line, SentMessage, Submission

Key = tuple[str, str, date, str]
TOLD_ON = (1, 3, 5)


Days = tuple[date, date]


@dataclass(slots=True)
class Dispenser:
    """A dispenser, and the evidence about each day since its registration."""

    kind: str
    contact: str
    submitters: tuple[str, ...]
    registered_on: date
    closed_weekdays: tuple[str, ...] = ()
    closes_on: date | None = None
    prescriptions: dict[date, set[str]] = field(default_factory=dict)
    """The prescriptions of its accepted records, by the day filled."""
    zeros: list[Days] = field(default_factory=list)
    """Its zero reports, and the days that a veterinarian reports with each submission."""
    exempt: list[tuple[date, date | None]] = field(default_factory=list)
    told: set[tuple[tuple[date, int, int], str | None]] = field(default_factory=set)
    """Each reminder that was sent, with the submitter's address, or with None for the dispenser's own contact."""

    @property
    def covered_to(self) -> date:
        """Return the last day with a record or a zero report."""
        return max([self.registered_on, *self.prescriptions, *(last for _, last in self.zeros)])

    def overdue_days(self, today: date, rejected: Collection[date]) -> list[date]:
        """Return the owed days without evidence whose deadline has passed (rules 41 and 42)."""
        days = sorted(_days_between(self.registered_on + DAY, today - DAY))
        overdue: list[date] = []
        for is_reported, group in groupby(days, key=lambda day: day in rejected or self._is_reported(day)):
            stretch = list(group)
            is_skipped = stretch[-1] < self.covered_to and not any(
                map(self.is_exempt, (stretch[0] - DAY, stretch[-1] + DAY))
            )
            if is_reported or (self.kind == "veterinarian" and len(stretch) < (6 if is_skipped else 7)):
                continue
            if self.kind != "veterinarian":
                stretch = [day for day in stretch if self._is_owed(day) and self.due_on(day) < today]
            overdue += [day for day in stretch if self.closes_on is None or day <= self.closes_on]
        return overdue

    def due_on(self, day: date) -> date:
        """Return the deadline of a day, or of the veterinarian's week that begins with it (rules 40 and 41)."""
        if self.kind == "veterinarian":
            return day + 6 * DAY
        while self._is_closed(day := business_day_after(day)):
            pass
        return day

    def count_business_days(self, due_on: date, today: date) -> int:
        """Count the business days since a deadline, without exempt days."""
        return sum(is_business_day(day) and not self.is_exempt(day) for day in _days_between(due_on + DAY, today))

    def is_exempt(self, day: date) -> bool:
        """Return whether an exemption covers the day (rule 43)."""
        return any(begins <= day and (to is None or day <= to) for begins, to in self.exempt)

    def has_closed(self, today: date) -> bool:
        return self.closes_on is not None and self.closes_on <= today

    def _is_reported(self, day: date) -> bool:
        return (
            day in self.prescriptions or self.is_exempt(day) or any(first <= day <= last for first, last in self.zeros)
        )

    def _is_closed(self, day: date) -> bool:
        return day in HOLIDAYS or f"{day:%A}".lower() in self.closed_weekdays

    def _is_owed(self, day: date) -> bool:
        """Return whether the day is a weekday, or a weekend day that had fills in each week that tells anything."""
        if self._is_closed(day) or day.isoweekday() < 6:
            return not self._is_closed(day)
        earlier = [day - 7 * weeks * DAY for weeks in range(1, 9)]
        counts = [len(self.prescriptions[one]) for one in earlier if one in self.prescriptions]
        if len(counts) < 2 or sum(counts) < 6:
            return False
        known = [
            one for one in earlier if min(self.prescriptions) <= one <= self.covered_to and not self.is_exempt(one)
        ]
        return all(one in self.prescriptions or self._is_missing(one) for one in known)

    def _is_missing(self, day: date) -> bool:
        """Return whether a day is owed, or lies between two owed days without any evidence in between."""
        if day <= self.registered_on or self._is_reported(day):
            return False
        before = takewhile(
            lambda one: one > self.registered_on and not self._is_reported(one), (day - n * DAY for n in count())
        )
        after = takewhile(lambda one: not self._is_reported(one), (day + n * DAY for n in range(7)))
        return any(map(self._is_owed, before)) and any(map(self._is_owed, after))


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
    is_failed_file: bool = True
    awaited: set[tuple[str, date]] | None = None
    """The prescriptions and days of a failed file that have not arrived."""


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
        one = Dispenser(
            message.dispenser_kind, message.contact_email, message.submitters, today, message.closed_weekdays or ()
        )
        known = self.dispensers.get(name)
        if known is not None:
            one.exempt, one.told = known.exempt, known.told
            if not known.has_closed(today):
                one.registered_on, one.closes_on = known.registered_on, known.closes_on
                one.prescriptions, one.zeros = known.prescriptions, known.zeros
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
            case DispenserExemptionEnded():
                ended = message.ended_on
                if not any(to is None or to > ended for _, to in known.exempt):
                    return "refused"
                known.exempt = [(begins, ended if to is None or to > ended else to) for begins, to in known.exempt]
            case DispenserClosed():
                if known.has_closed(local_day(at)):
                    return "refused"
                known.closes_on = message.closed_on
        self._follow_skipped_days(message.dispenser, local_day(at))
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
        """Report a failed file, and follow up on its records that are not stored (rules 46 and 47)."""
        is_asap = bool(handed.lines) or not handed.is_broken
        is_named = is_asap and not self._is_barred(sent.sender, handed.dispenser)
        self._report(sent, "submission.failed", handed.dispenser if is_named else None)
        if awaited := {(line.prescription, line.filled_on) for line in handed.lines if line.key not in self.records}:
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
            self._cover(sent, handed)
            is_contradicted = self._has_fill(handed.dispenser, *handed.zero)
            self._report(
                sent, "submission.status_report" if is_contradicted else "submission.zero_report", handed.dispenser
            )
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
            days = self.dispensers[brought.dispenser].prescriptions
            for line in brought.lines:
                if line.is_good and line.status != "void" and line.filled_on in days:
                    days[line.filled_on].discard(line.prescription)
                    if not days[line.filled_on]:
                        del days[line.filled_on]
            self._follow_skipped_days(brought.dispenser, local_day(sent.at))
        self._report(sent, "submission.status_report")

    def one_record(self, sent: SentMessage) -> str:
        """Handle a single record. It is refused if a check fails (rule 45)."""
        assert sent.handed is not None
        (line,) = sent.handed.lines
        is_barred = self._is_barred(sent.sender, sent.handed.dispenser)
        if is_barred:
            return "refused"
        self.number += 1
        self._take(sent, sent.handed)
        return "done" if line.is_good else "refused"

    def _take(self, sent: SentMessage, handed: Submission) -> None:
        good = [line for line in handed.lines if line.is_good]
        for line in good:
            self._store(line)
        self._correct(good)
        self._keep_errors(sent, [line for line in handed.lines if not line.is_good])
        self._cover(sent, handed)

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

    def _has_fill(self, name: str, first: date, last: date) -> bool:
        """Return whether a dispenser has an active record that it had to report for one of these days (check R36)."""
        lines = (line for state, line in self.records.values() if state != "voided" and line.dispenser == name)
        return any(
            first <= line.filled_on <= last and not self.dispensers[name].is_exempt(line.filled_on) for line in lines
        )

    def _cover(self, sent: SentMessage, handed: Submission) -> None:
        """Note the days of the accepted records and of a zero report (rules 41 and 42)."""
        dispenser = self.dispensers[handed.dispenser]
        lines = [line for line in handed.lines if line.is_good and line.status != "void"]
        previous_on = dispenser.covered_to
        for line in lines:
            dispenser.prescriptions.setdefault(line.filled_on, set()).add(line.prescription)
        if handed.zero is not None:
            dispenser.zeros.append(handed.zero)
        if dispenser.kind == "veterinarian" and (lines or handed.zero):
            made_on = local_day(min(handed.made_at, sent.at))
            dispenser.zeros.append(
                (previous_on if previous_on < made_on <= previous_on + 7 * DAY else made_on, made_on)
            )
        self._follow_skipped_days(handed.dispenser, local_day(sent.at))

    def _list_overdue_days(self, name: str, today: date) -> list[date]:
        """Return a dispenser's overdue days, but for those whose rejected records are followed up."""
        rejected = {one.line.filled_on for one in self.errors if one.line.dispenser == name and not one.is_corrected}
        return self.dispensers[name].overdue_days(today, rejected)

    def _follow_skipped_days(self, name: str, today: date) -> bool:
        """Keep one open error for a dispenser while it has overdue days before its last reported day. Return whether it has."""
        self.unreported = [
            problem for problem in self.unreported if problem.is_failed_file or problem.dispenser != name
        ]
        has_skipped = any(day < self.dispensers[name].covered_to for day in self._list_overdue_days(name, today))
        if has_skipped:
            self.unreported.append(Unreported("", name, today, is_failed_file=False))
        return has_skipped

    def has_low_volume(self, name: str, today: date) -> bool:
        """Return whether an overdue dispenser has reported, but usually has fewer than three fills a day (rule 42)."""
        days = [line.filled_on for state, line in self.records.values() if state == "active" and line.dispenser == name]
        if not days:
            return bool(self.dispensers[name].zeros)
        first_missing_on = min(self._list_overdue_days(name, today)[0], self.dispensers[name].covered_to)
        around_missing_days = [day for day in days if day >= first_missing_on - 56 * DAY]
        newest = [day for day in around_missing_days if day > max(days) - 56 * DAY]
        return all(len(fills) < 3 * len(set(fills)) for fills in (around_missing_days, newest))

    def days_overdue(self, name: str, today: date) -> int:
        """Count the business days since a dispenser's first missed deadline. An exemption pauses the follow-up."""
        dispenser, days = self.dispensers[name], self._list_overdue_days(name, today)
        if not days or dispenser.is_exempt(today):
            return 0
        return max(dispenser.count_business_days(dispenser.due_on(days[0]), today), 1)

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
            if problem.is_failed_file and 1 <= (today - problem.reported_on).days <= 7:
                addresses.update(self._addresses(problem.sender, problem.dispenser))
        for address in addresses:
            self.book.expect(at, "submission.error_reminder", address)

    def overdue(self, at: datetime) -> None:
        """Remind on the first, third and fifth business day, and then after each week with a newly missing day (rule 42)."""
        today = local_day(at)
        for name, known in self.dispensers.items():
            has_skipped = self._follow_skipped_days(name, today)
            steps = [number for number in TOLD_ON if number <= self.days_overdue(name, today)]
            if not steps:
                continue
            due_on = known.due_on(self._list_overdue_days(name, today)[0])
            later_days = sorted(_days_between(due_on + DAY, today))
            step_on = next(day for day in later_days if max(known.count_business_days(due_on, day), 1) >= steps[-1])
            newest = self._list_overdue_days(name, today - (today - step_on).days % 7 * DAY)[-1]
            newest_due_on = newest + 7 * DAY if known.kind == "veterinarian" else known.due_on(newest)
            reminder = (due_on, steps[-1], max((newest_due_on - step_on).days // 7 + 1, 0))
            submitters = [address for sender in known.submitters for address in REPORTS_TO.get(sender, ())]
            for submitter in [None, *(submitters if has_skipped else ())]:
                if (reminder, submitter) not in known.told:
                    known.told.add((reminder, submitter))
                    self.book.expect(at, "submission.overdue", submitter or known.contact)
