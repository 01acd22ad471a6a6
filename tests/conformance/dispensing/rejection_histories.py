"""Generate patients of whom one record is rejected for a nonclinical reason, and compare their reports (rules 47, 93).

Each patient gets one report while the record is awaited, and another once it has been accepted.
"""

from datetime import date, timedelta
from random import Random
from typing import NamedTuple

from messages.history_report import HistoryReport
from store.dispensing.drugs import Composition, Drug
from tests.helpers.asap_writer import Dispensing
from tests.helpers.histories import SearchOffice
from tests.helpers.people import PRESCRIBER, open_account
from tests.helpers.pharmacy_files import file, hand_in, load_drugs
from tests.helpers.reporting_month import ReportingMonth, fill, june

OXYCODONE, STIMULANT, ALPRAZOLAM, NALOXONE = "99901000101", "99901000201", "99901000301", "99901000501"
TABLE = [
    Drug("999010001", "OPIOID", "II", "opioid", "any_supply", True, Composition("oxycodone", "10 mg", "tablet")),
    Drug("999010002", "STIMULANT", "II", "stimulant", "any_supply", True, Composition("amphetamine", "5 mg", "tablet")),
    Drug("999010003", "BENZO", "IV", "benzodiazepine", "any_supply", True, Composition("alprazolam", "1 mg", "tablet")),
    Drug("999010005", "RESCUE", "", "", "any_supply", False, Composition("naloxone", "4 mg", "spray"), is_hidden=True),
]
TODAY = "today's dose"
_NICKNAMES = {"WILLIAM": "BILL", "ROBERT": "BOB", "ELIZABETH": "LIZ", "MARGARET": "PEGGY"}
_PRESCRIBERS = ("AB1234563", "AS1234563", "BB1234563", "BX1234563", "FE1234563")
_VARIANTS = {
    "nickname": lambda patient: {"PAT08": _NICKNAMES[patient["PAT08"]]},
    "misspelling": lambda patient: {"PAT07": patient["PAT07"][:-1]},
    "double name": lambda patient: {"PAT07": patient["PAT07"] + "-COLE"},
    "swapped names": lambda patient: {"PAT07": patient["PAT08"], "PAT08": patient["PAT07"]},
    "wrong birth year": lambda patient: {"PAT18": str(int(patient["PAT18"]) + 10000)},
    "other address": lambda _: {"PAT12": "9 OTHER ROAD", "PAT14": "NEW HAVEN", "PAT16": "06511"},
    "unknown sex": lambda _: {"PAT19": "U"},
    "twin": lambda _: {"PAT08": "DANA"},
}


class History(NamedTuple):
    """A patient's accepted records, and the one that is rejected at first."""

    patient: dict[str, str]
    stored: list[Dispensing]
    kind: str
    variant: str
    record: Dispensing

    @property
    def rejected(self):
        """A void needs no payment type, so it gets an invalid fill number."""
        return Dispensing(self.record.values | ({"DSP06": "x"} if self.kind == "void" else {"DSP16": ""}), ())


def _invent_fill(chance, number, patient):
    day, days = chance.choice([-500, -200, *range(-60, 9, 3)]), chance.choice([3, 10, 30, 30])
    values = {
        "DSP03": f"{june(day):%Y%m%d}",
        "DSP08": chance.choice([OXYCODONE, OXYCODONE, OXYCODONE, STIMULANT, ALPRAZOLAM, NALOXONE]),
        "DSP09": str(days * chance.choice([1, 2, 4, 8])),
        "DSP10": str(days),
        "PRE01": "",
        "PRE02": chance.choice(_PRESCRIBERS),
    }
    return fill(day, number=number, **patient, **values)


def invent_history(seed):
    chance = Random(seed)
    patient = {
        "PAT07": "".join(chance.choice("BDFGLMNPRSTV") + chance.choice("AEIOU") for _ in range(4)),
        "PAT08": chance.choice(list(_NICKNAMES)),
        "PAT12": f"{seed} EXAMPLE ST",
        "PAT18": f"{date(1930 + seed % 60, 1, 1) + timedelta(days=seed // 60 * 3 + seed % 3):%Y%m%d}",
    }
    first = fill(-10, number=f"{seed}A", DSP03="20260501", DSP08=STIMULANT, **patient)  # So there always is a report.
    stored = [first, *(_invent_fill(chance, f"{seed}B{index}", patient) for index in range(chance.randint(1, 4)))]
    kind = chance.choice(["new", "new", "new", "revision", "void", "repetition"])
    variant = chance.choice([*_VARIANTS, *["same"] * 6]) if kind == "new" else "same"
    if kind == "new":
        record = _invent_fill(chance, f"{seed}C", patient | (_VARIANTS[variant](patient) if variant != "same" else {}))
    else:
        changes = {"revision": {"DSP01": "01", "DSP10": chance.choice(["5", "20", "60"])}, "void": {"DSP01": "02"}}
        record = Dispensing(stored[-1].values | changes.get(kind, {}), ())
    return History(patient, stored, kind, variant, record)


def read_results(report):
    """Return each result's value, and whether it is complete."""
    results = {
        one.rule: ((one.result == "reached", one.highest, one.pharmacies), one.is_complete)
        for one in report.assessments
    }
    return results | {TODAY: ((False, report.summary.active_mme, None), report.summary.mme_is_complete)}


class Outcome(NamedTuple):
    """A patient's two reports."""

    history: History
    awaiting: HistoryReport
    accepted: HistoryReport

    def select(self, condition):
        """Return the results for which ``condition`` holds. It gets the value and the certainty in each report."""
        accepted = read_results(self.accepted)
        return [name for name, result in read_results(self.awaiting).items() if condition(*result, *accepted[name])]

    @property
    def has_caution(self):
        return any(caution.code == "records_rejected" for caution in self.awaiting.cautions)

    @property
    def wrong(self):
        return self.select(lambda value, is_certain, true_value, _: is_certain and value != true_value)

    @property
    def too_certain(self):
        return self.select(lambda _, is_certain, __, stays_certain: is_certain and not stays_certain)

    @property
    def needlessly_uncertain(self):
        return self.select(
            lambda value, is_certain, true_value, becomes_certain: becomes_certain > is_certain and value == true_value
        )


async def play(store, seeds):
    histories = list(map(invent_history, seeds))
    month = await ReportingMonth.begin(store)
    await load_drugs(month, TABLE)
    await month.send_file(9, *(record for history in histories for record in history.stored))
    await month.send_file(10, *(history.rejected for history in histories))
    office = SearchOffice(store, now=month.now + timedelta(hours=1))
    await open_account(store, "ADA", PRESCRIBER, dea="AS1234563")

    async def read_reports():
        await office.read_all()
        reports = []
        for patient in (history.patient for history in histories):
            office.now += timedelta(seconds=21)  # A user may search 30 times in ten minutes.
            born_on = date.fromisoformat(patient["PAT18"]).isoformat()
            answer = await office.ask("ADA", patient["PAT08"], patient["PAT07"], born_on)
            if answer.outcome == "choose":
                own = next(one for one in answer.persons if one.first_name.upper() == patient["PAT08"] and one.is_exact)
                answer = await office.choose("ADA", answer, own.no)
            reports.append(answer.report)
        return reports

    awaiting = await read_reports()
    month.now = office.now
    await hand_in(
        month, file("CORRECTED", *(history.record for history in histories), created_at=month.now - timedelta(hours=5))
    )
    return list(map(Outcome, histories, awaiting, await read_reports(), strict=True))
