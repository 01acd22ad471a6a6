"""Simulate a pharmacy that knows what it has dispensed, and reports it with the habits of its software.

This module has none of the program's rules. It compares what the pharmacy means with the replies, emails and patient reports.
"""

import json
import random
from base64 import b64encode
from collections import Counter
from dataclasses import dataclass, replace
from datetime import date, timedelta, timezone
from itertools import chain, count

from bench.load import dea_number
from messages.dispensation import (
    DispensationFileSubmitted,
    DispensationFileUploaded,
    DispensationRecordsSubmitted,
    DispensationRecordSubmitted,
)
from notifier.render import build_preview
from tests.helpers.asap_writer import write_void
from tests.helpers.histories import SearchOffice
from tests.helpers.people import open_account
from tests.helpers.pharmacy_files import dispensing, file, json_record, register

HABITS = (
    "new_before_void", "corrects_as_new", "revises_at_pickup", "revises_keys", "pads_numbers", "resends_days",
    "resends_month", "voids_files", "is_in_the_west", "uses_the_form", "uses_json", "repeats_three_days",
)  # fmt: skip
_CODES = {"new": "00", "revise": "01", "void": "02"}
_RESULT_CHECKS = {"R32", "R33", "R34"}
_SYLLABLES = ("Bal", "Cor", "Dun", "Fen", "Gil", "Har", "Kes", "Lom", "Nor", "Pem", "Ros", "Tam", "Wex")
_STEPS = 7
_WHOLE_FILE = ""


@dataclass(frozen=True)
class Fill:
    """What a clinician should see. ``patient`` is 0 or 1."""

    number: int
    patient: int
    filled_on: date
    quantity: int = 30
    days_supply: int = 10

    @property
    def key(self):
        return self.filled_on, self.quantity


class Pharmacy:
    """One pharmacy with two patients. ``findings`` has all that went wrong, and ``tally`` what was checked."""

    def __init__(self, bench, seed):
        self.bench, self.seed, self.chance = bench, seed, random.Random(seed)
        self.habits = {habit for habit in HABITS if self.chance.random() < 0.45}
        self.dea, self.contact = dea_number(seed), f"pharmacy{seed}@example.org"
        self.sender = f"pharmacy{seed}"
        self.fills = {}
        self.findings, self.tally, self.diary = [], Counter(), []
        self._files, self._voided = [], set()
        self._recent = []
        """The records of the last three submissions, as they were sent."""
        self._unsaved = []
        """The new records that were sent as corrections and got a warning, each with its prescription number."""
        self._width = 0
        self._first_widths = {}
        self._told = set()
        """The prescriptions that are wrong in patient reports, and about which the pharmacy was warned."""
        self._unclear = set()
        self._sold, self._shown_sold = {}, {}
        self._numbers, self._transactions = count(7001), count(1)

    async def play(self):
        await register(
            self.bench,
            dea=self.dea,
            npi=None,
            ncpdp=None,
            contact_email=self.contact,
            submitters=(self.sender, "portal"),
        )
        await open_account(self.bench.store, f"doctor{self.seed}", dea=dea_number(100_000 + self.seed))
        await self._dispense()
        choices = {
            self._dispense: None, self._correct: None, self._return_to_stock: None, self._pick_up: "revises_at_pickup",
            self._change_vendor: "pads_numbers", self._resend_day: "resends_days", self._resend_month: "resends_month",
            self._void_file: "voids_files", self._repair_file: "voids_files", self._revise_and_return: None,
        }  # fmt: skip
        actions = [self._correct, *(action for action, habit in choices.items() if habit in {None, *self.habits})]
        for _ in range(_STEPS):
            self.bench.now += timedelta(minutes=self.chance.choice((5, 50, 240)))
            await (self.chance.choice(actions) if self.fills else self._dispense)()
        await self._repeat_records()

    async def _repeat_records(self):
        """Send the latest records again under new numbers, first file by file and then together."""
        before = await self._read_reports()
        latest = self._recent[-self.chance.randint(2, 3) :]
        for files in (latest, [list(chain(*latest))]):
            for dispensings in filter(None, files):
                self.bench.now += timedelta(minutes=5)
                await self.bench.send(_as_message(self._write(dispensings)[1]), sender=self.sender)
            after = await self._read_reports()
            # Warning R33 says to send a change again, so a repetition may repair a fill whose pharmacy was warned.
            for number in self._told:
                if after.get(number) == ([(self.fills[number], True)] if number in self.fills else None):
                    before[number] = after.get(number)
            if after != {number: shown for number, shown in before.items() if shown}:
                self._complain(f"repeating {len(latest)} submissions in {len(files)} files changed {before} to {after}")

    def _new_fills(self):
        numbers = [next(self._numbers) for _ in range(2)]
        return {no: Fill(no, self.chance.randrange(2), self.bench.today - timedelta(days=1)) for no in numbers}

    def _any_fill(self):
        return self.fills[self.chance.choice(sorted(self.fills))]

    async def _dispense(self):
        fills = self._new_fills()
        await self._report([("new", fill) for fill in fills.values()], fills, ways=["file"])

    async def _correct(self):
        old = self._any_fill()
        changes = (
            {"patient": 1 - old.patient}, {"patient": 1 - old.patient}, {"days_supply": old.days_supply + 5},
            {"quantity": old.quantity - 2}, {"filled_on": old.filled_on - timedelta(days=1)},
        )  # fmt: skip
        new = replace(old, **self.chance.choice(changes))
        replacement = [("void", old), ("new", new)]
        styles = [replacement[::-1] if "new_before_void" in self.habits else replacement]
        if "corrects_as_new" in self.habits:
            styles.append([("new", new)])
        if "revises_keys" in self.habits or new.key == old.key:
            styles.append([("revise", new)])
        records = self.chance.choice(styles)
        if records == [("new", new)] and self._first_widths[new.number] != self._width:
            self._unclear.add(new.number)  # Under another spelling, and without a void, it may be another prescription.
        await self._report(records, {new.number: new})

    async def _pick_up(self):
        fill = self._any_fill()
        self._sold[fill.number] = self.bench.today
        await self._report([("revise", fill)], {fill.number: fill}, DSP17=f"{self.bench.today:%Y%m%d}")

    async def _return_to_stock(self):
        fill = self._any_fill()
        await self._report([("void", fill)], {fill.number: None})

    async def _revise_and_return(self):
        old = self._any_fill()
        fill = replace(old, patient=1 - old.patient)
        await self._report([("revise", fill)], {fill.number: fill}, ways=["file"])
        self.bench.now += timedelta(minutes=5)
        await self._report([("void", fill)], {fill.number: None}, ways=["file"])

    async def _change_vendor(self):
        self._width = 7 - self._width
        self._recent = []
        await self._resend_month()

    async def _resend_month(self):
        await self._report([("new", fill) for fill in self.fills.values()], dict(self.fills), ways=["file"])

    async def _resend_day(self):
        """Send an earlier file unchanged. The pharmacy's own records stay as they are."""
        _, body, meant, _ = self.chance.choice(self._files)
        await self._check("resent", [_as_message(body)], meant, is_repeat=True)
        await self._check("resent", [_as_message(body)], meant, is_repeat=True)
        if self.bench.mails:
            self._complain("the same warning was emailed twice")

    async def _void_file(self):
        """Void a file of new records, and submit those that still hold again."""
        candidates = [entry for entry in self._files if entry[-1]]
        transaction, _, meant, _ = self.chance.choice(candidates)
        void = _as_message(write_void("4.2B", transaction, self._header_time()))
        kept = {number: self.fills.pop(number) for number in meant if number in self.fills}
        await self._check(f"void of {transaction}", [void], dict.fromkeys(meant), is_repeat=transaction in self._voided)
        self._voided.add(transaction)
        self._recent = []
        if kept:
            self.bench.now += timedelta(minutes=5)
            await self._report([("new", fill) for fill in kept.values()], kept, ways=["file"])

    async def _repair_file(self):
        """Send a broken file, void it, and send the repaired file with its header unchanged."""
        fills = self._new_fills()
        transaction, body = self._write(self._as_asap([("new", fill) for fill in fills.values()], {}))
        await self.bench.send(_as_message(body.replace(b"PHA*", b"XYZ*")), sender=self.sender)
        self.bench.now += timedelta(minutes=5)
        await self.bench.send(_as_message(write_void("4.2B", transaction, self._header_time())), sender=self.sender)
        self.bench.now += timedelta(minutes=5)
        self._remember(fills)
        await self._check("repaired", [_as_message(body)], fills)

    def _remember(self, meant):
        self.fills = {number: fill for number, fill in (self.fills | meant).items() if fill}
        self._first_widths = dict.fromkeys(meant, self._width) | self._first_widths

    async def _report(self, records, meant, ways=None, **fields):
        self._remember(meant)
        statuses = [status for status, _ in records]
        if ways is None:
            ways = ["file", "file"]
            ways += ["list", "single"] if "uses_json" in self.habits else []
            ways += ["form"] if "uses_the_form" in self.habits and statuses != ["new", "void"] else []
        way = self.chance.choice(ways)
        dispensings = self._as_asap(records, fields)
        repeated = list(chain(*self._recent[-2:])) if way == "file" and "repeats_three_days" in self.habits else []
        self._recent = [*self._recent[-2:], dispensings] if way in ("file", "list") else []
        transaction, body = self._write(repeated + dispensings)
        as_json = [self._as_json(status, fill) for status, fill in records]
        if way == "file":
            self._files.append((transaction, body, meant, set(statuses) == {"new"} and not repeated))
            messages = [_as_message(body)]
        elif way == "form":
            upload = {"contact": self.contact, "content": b64encode(body).decode(), "is_from_form": True}
            messages = [DispensationFileUploaded.model_validate_json(json.dumps(upload))]
        elif way == "list":
            submission = {"transaction": transaction, "records": as_json}
            messages = [DispensationRecordsSubmitted.model_validate_json(json.dumps(submission))]
        else:
            messages = [DispensationRecordSubmitted.model_validate_json(json.dumps(record)) for record in as_json]
        # Without a revision or void, a file that repeats an unsaved record deserves that record's warning again.
        deserved = {number for sent, number in self._unsaved if sent in repeated and set(statuses) == {"new"}}
        await self._check(f"{way} {transaction}, width {self._width}: {records}", messages, meant, deserved=deserved)
        if statuses == ["new"]:
            self._unsaved += [(dispensings[0], number) for number in self._told & meant.keys()]

    def _header_time(self):
        """Return the time on the pharmacy's wall clock. The program's zone is four hours behind UTC."""
        return self.bench.now.astimezone(timezone(timedelta(hours=-7 if "is_in_the_west" in self.habits else -4)))

    def _patient(self, index):
        no = 2 * self.seed + index
        last_name = _SYLLABLES[no % 13] + _SYLLABLES[no // 13 % 13].lower() + "by"
        return ("Robin", "Dana")[index], last_name, date(1935, 1, 1) + timedelta(days=409 * no % 25_000)

    def _as_asap(self, records, fields):
        dispensings = []
        for status, fill in records:
            first_name, last_name, born_on = self._patient(fill.patient)
            values = {
                "PAT07": last_name, "PAT08": first_name, "PAT18": f"{born_on:%Y%m%d}", "DSP03": "20260601",
                "DSP05": f"{fill.filled_on:%Y%m%d}", "DSP09": str(fill.quantity), "DSP10": str(fill.days_supply),
            }  # fmt: skip
            dispensings.append(dispensing(str(fill.number).zfill(self._width), _CODES[status], **values, **fields))
        return dispensings

    def _write(self, dispensings):
        transaction = f"T{self.seed}-{next(self._transactions)}"
        pharmacy = {"PHA01": "", "PHA02": "", "PHA03": self.dea}
        return transaction, file(transaction, *dispensings, created_at=self._header_time(), **pharmacy)

    def _as_json(self, status, fill):
        first_name, last_name, born_on = self._patient(fill.patient)
        record = json_record(
            str(fill.number).zfill(self._width), status=status, dispenser={"dea": self.dea}, written_on="2026-06-01",
            filled_on=str(fill.filled_on), quantity=str(fill.quantity), days_supply=fill.days_supply,
        )  # fmt: skip
        record["patient"] |= {"first_name": first_name, "last_name": last_name, "date_of_birth": str(born_on)}
        return record

    async def _check(self, title, messages, meant, *, is_repeat=False, deserved=frozenset()):
        """Send the messages of one action, and compare the result with what was meant."""
        warned, last_warned = set(), set()
        for message in messages:
            is_form = isinstance(message, DispensationFileUploaded)
            result = (await self.bench.send(message, sender="portal" if is_form else self.sender)).result
            last_warned = _list_warned(result, meant)
            warned |= last_warned
            if result["verdict"] == "failed":  # A form is rejected if its new record is stored already.
                last_warned = set()
            elif not isinstance(message, DispensationRecordSubmitted):
                self._check_email(last_warned, is_repeat=is_repeat)
        shown = await self._read_reports()
        self.diary.append(f"{self.bench.now:%d %H:%M} {title} -> warned of {sorted(warned, key=str)}")
        for number, fill in meant.items():
            self._judge(
                number,
                fill,
                shown.get(number, []),
                bool(warned & {number, _WHOLE_FILE}),
                number in last_warned - deserved,
            )
        if _WHOLE_FILE in warned and not self._told & meant.keys():
            self._complain("a needless warning about the whole file")

    def _judge(self, number, fill, shown, was_warned, is_warned_now):
        self.tally["checked"] += 1
        counted = [entry for entry, is_counted in shown if is_counted]
        if {entry for entry, _ in shown} == {fill} - {None} and len(counted) <= 1:
            self._told.discard(number)
            lacks_date_sold = number in self._sold and self._shown_sold.get(number) != self._sold[number]
            if is_warned_now and not lacks_date_sold:
                self._complain(f"a needless warning about {number}")
        elif was_warned or number in self._told:
            self._told.add(number)
            self.tally["warned"] += 1
        elif number in self._unclear:
            self.tally["unclear"] += 1
        else:
            self._complain(f"no warning, although {fill or number} is shown as {shown}")

    def _check_email(self, warned, *, is_repeat):
        if not self.bench.mails:
            if not is_repeat:
                self._complain("no email")
            return
        email = build_preview(self.bench.written[-1])
        if any(self._patient(index)[1].casefold() in email.text.casefold() for index in range(2)):
            self._complain("the email names a patient")
        if warned and ("accepted" in email.subject or not all(str(number) in email.text for number in warned)):
            self._complain(f"the email hides a warning: {email.subject}")
        if is_repeat and not warned:
            self._complain("a repeated file got an email without a warning")

    async def _read_reports(self):
        """Return the entries of each prescription in the two patients' reports, and whether they count."""
        office = SearchOffice(self.bench.store, self.bench.programme, self.bench.now)
        shown = {}
        for index in range(2):
            first_name, last_name, born_on = self._patient(index)
            answer = await office.ask(f"doctor{self.seed}", first_name, last_name, str(born_on))
            for entry in answer.report.fills if answer.report else ():
                fill = Fill(
                    int(entry.prescription_number), index, entry.filled_on, int(entry.quantity), entry.days_supply
                )
                self._shown_sold[fill.number] = entry.sold_on
                shown.setdefault(fill.number, []).append((fill, "repeat" not in entry.marks))
        return shown

    def _complain(self, text):
        self.findings.append("\n    ".join([f"Pharmacy {self.seed}: {text}", *self.diary]))


def _as_message(body):
    return DispensationFileSubmitted(body=body, file_name="example.dat")


def _list_warned(result, meant):
    """Return the prescriptions that a reply says are not in effect as they were sent."""
    if "faults" not in result:  # The reply is about a single record.
        return (
            set(meant) if any(warning["check"] in _RESULT_CHECKS for warning in result.get("warnings", ())) else set()
        )
    faults = [fault for fault in result["faults"] if fault["check"] in _RESULT_CHECKS or fault["severity"] != "warning"]
    return {int(fault["prescription"]) if fault["prescription"] else _WHOLE_FILE for fault in faults}
