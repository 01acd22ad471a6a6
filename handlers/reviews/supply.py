"""Say what a record has dispensed: which drugs, how much a day, and from which day (rules 88, 93)."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, date, tzinfo
from decimal import Decimal
from functools import lru_cache
from types import MappingProxyType
from typing import Final, Literal

from handlers.drugs.doses import Dose, daily_dose
from handlers.drugs.ingredients import factors
from handlers.drugs.products import completed, is_identified
from handlers.patients.keys import is_animal
from handlers.patients.originals import Original, read_ingredients, read_original
from handlers.reviews.treatments import DAY, plus
from messages.asap.values import canonical_quantity
from messages.history_report import UNKNOWN_DAYS_MAX
from store.contract import Row, as_moment
from store.dispensing.drugs import Drug, Knowledge
from store.dispensing.extracts import real_time_of
from store.dispensing.repeats import RecordVersion
from store.reviews.treatments import PatientRecord, RecordKey

SOLD_DAYS_MAX: Final = 90
"""No pharmacy keeps a filled prescription longer. A later day sold is a mistake."""
REACH_DAYS: Final = 365 + SOLD_DAYS_MAX
"""So many days before a period, the supplies are read that may reach into it."""
_FIRST_DAY, _LAST_DAY = date(1900, 1, 1), date(2999, 12, 31)
"""Other dates count as one of these. The days around a date in the year 1 or 9999 may be outside the calendar."""
_STRICT_DAYS_MAX: Final = 100
"""A longer supply of an opioid or of Schedule II is doubted. 21 CFR 1306.12 allows 90 days, and packs of 100 are common."""
_SCHEDULED_DAYS_MAX: Final = 186
"""A longer supply of another scheduled drug is doubted. Its prescription expires after six months (21 CFR 1306.22)."""
_DOUBTED_DAYS: Final = 30
"""A doubted supply counts for the customary month. Its other days prove nothing."""
_TREATMENT_MARK: Final = "exempt:treatment"
_NO_DOSE: Final = Dose(None, None)
_NEW_RECORD: Final = RecordVersion()
_REVISION_CODES: Final = ("01", "REVISE")
"""DSP01 of a revision, in a file and in JSON."""
_GRAMS: Final = "03"
_SCHEDULES: Final = MappingProxyType({"01": "I", "02": "II", "03": "III", "04": "IV", "05": "V"})

Kind = Literal["ndc", "other_code", "compound", "cannabis"]
_KINDS: Final[dict[str, Kind]] = {
    **dict.fromkeys(("02", "03", "04", "05"), "other_code"), "06": "compound", "07": "cannabis",
}  # fmt: skip
"""What DSP07 says about the product's number."""


@dataclass(frozen=True, slots=True)
class Supply:
    """One dispensed supply. ``key`` identifies the record (rule 48). The patient uses it from ``starts_on``.

    Args:
        drugs: The monitored drug, or each monitored ingredient of a compound.
        sold_on: The day sold, if it is known and can be true.
        dose: The amounts of a day. Without it, they follow from the first drug and the quantity.
        is_unknown: Whether the drug, or a part of a compound, is not known. It may be of any class.
        days_early: What was left of the supply before, as that was dispensed.
        days_cut: The days by which a habit of early refills, or a higher dose after it, shortens it (``with_refills``).
        days_saved: What was left of all supplies before.
        is_from_program: Whether an opioid treatment program dispensed it against addiction (rule 43).
        same_as: Another record that may be the same fill.
        is_repeat: Whether that other record counts for both. This one then counts only on its ``own_days``, if it has any.
        paced_days: For a doubted supply, the days for which the doubted one before it has lasted.
        version: When the record was last reported, and whether as a revision.
        is_superseded: Whether ``same_as`` is a revision of it with another quantity. It then counts on no day.
    """

    key: RecordKey
    prescriber: str
    filled_on: date
    starts_on: date
    days_supply: int
    drugs: tuple[Drug, ...]
    product: str = ""
    kind: Kind = "ndc"
    sold_on: date | None = None
    dose: Dose | None = None
    is_unknown: bool = False
    days_early: int | None = None
    days_cut: int = 0
    days_saved: int | None = None
    is_from_program: bool = False
    same_as: RecordKey | None = None
    is_repeat: bool = False
    own_days: tuple[date, date] | None = None
    paced_days: int = 0
    version: RecordVersion = _NEW_RECORD
    is_superseded: bool = False
    days: int = field(init=False)
    """The days' supply, as far as it is believed."""
    ends_on: date = field(init=False)
    """The last day that the supply is known to cover. Without a days' supply, that is its first."""
    _classes: list[str] = field(init=False, repr=False, compare=False)

    def __post_init__(self) -> None:
        days = self.days_supply
        if days > _STRICT_DAYS_MAX and any(_is_too_long(drug, days) for drug in self.drugs):
            days = _DOUBTED_DAYS
        object.__setattr__(self, "days", days)
        object.__setattr__(self, "ends_on", self.starts_on + DAY * max(days - self.days_cut - 1, 0))
        object.__setattr__(self, "_classes", [drug.drug_class for drug in self.drugs])

    def placed(self, starts_on: date, days_early: int | None, days_cut: int, days_saved: int | None = None) -> Supply:
        """Return the supply on other days. This is faster than ``dataclasses.replace``."""
        return Supply(
            self.key, self.prescriber, self.filled_on, starts_on, self.days_supply, self.drugs, self.product, self.kind,
            self.sold_on, self.dose, self.is_unknown, days_early, days_cut, days_saved, self.is_from_program, self.same_as,
            paced_days=self.paced_days, version=self.version,
        )  # fmt: skip

    def as_dispensed(self) -> Supply:
        """Return the supply without what ``with_refills`` has found out."""
        if self.starts_on == self.received_on and not (self.days_cut or self.days_saved or self.same_as):
            return self
        return replace(self.placed(self.received_on, None, 0), same_as=None)

    @property
    def received_on(self) -> date:
        """The day on which the patient got it."""
        return self.sold_on or self.filled_on

    @property
    def may_end_on(self) -> date:
        """The last day on which the patient may still use it."""
        return self.ends_on if self.has_days else self.starts_on + DAY * ((self.days_supply or UNKNOWN_DAYS_MAX) - 1)

    @property
    def is_doubted(self) -> bool:
        """Whether its days' supply is too long to be true. The daily dose may then be higher."""
        return self.days != self.days_supply

    @property
    def has_days(self) -> bool:
        """Whether its days' supply is known and can be true."""
        return 0 < self.days == self.days_supply

    @property
    def counted_on(self) -> tuple[date, date] | None:
        """The first and the last day on which it counts as used."""
        return self.own_days if self.is_repeat else (self.starts_on, self.ends_on)

    @property
    def is_clinic_methadone(self) -> bool:
        """Whether it is methadone from an opioid treatment program, which has no MME."""
        return self.is_from_program and _is_methadone(self.drugs)

    @property
    def daily_mg(self) -> float:
        """The first ingredient's amount for a day, to compare two supplies of one medicine; 0 if it is unknown."""
        amounts = self.drugs[0].amounts if self.kind == "ndc" and self.drugs else None
        if not (amounts and self.days_supply):
            return 0
        return round(float(amounts[0].mg) * float(self.key[4]) / self.days_supply, 6)

    @property
    def has_strength(self) -> bool:
        """Whether it is known what one unit has, so that a refill is recognized under another product number."""
        if self.kind != "ndc" or not self.drugs:
            return False
        return bool(self.drugs[0].composition.ingredient and self.drugs[0].composition.strength)

    @property
    def same_drug(self) -> tuple[object, ...]:
        """What a refill has in common with the supply before: prescriber, ingredient, strength, form and release."""
        if not self.has_strength:
            return self.prescriber, *self.same_medicine
        drug = self.drugs[0]
        ingredient, strength, form = drug.composition
        return self.prescriber, ingredient, drug.amounts or strength, form, drug.release, self.is_from_program

    @property
    def same_medicine(self) -> tuple[object, ...]:
        """What a handover has in common with the supply before: ingredient, form and release.

        A treatment program's supplies are apart, or the days of other fills would tell investigators of them (rule 98).
        """
        if not self.has_strength:
            return self.product or self.key, self.dose if self.kind == "compound" else None, self.is_from_program
        drug = self.drugs[0]
        return drug.composition.ingredient, drug.composition.form, drug.release, self.is_from_program

    @property
    def is_hidden(self) -> bool:
        """Whether only administrators see it (rule 88)."""
        return bool(self.drugs) and not self.is_unknown and all(drug.is_hidden for drug in self.drugs)

    @property
    def is_device(self) -> bool:
        """Whether it is a diabetes supply."""
        return bool(self.drugs) and not self.is_unknown and all(drug.is_device for drug in self.drugs)

    @property
    def is_counted(self) -> bool:
        """Whether its prescriber and its pharmacy count for an indicator: it is a monitored drug, or it may be."""
        is_of_concern = any(not (drug.is_hidden or drug.is_device) for drug in self.drugs)
        return self.is_unknown or self.kind == "cannabis" or is_of_concern

    def holds(self, drug_class: str) -> bool:
        """Tell whether anything in it is of this class."""
        return drug_class in self._classes

    def covers(self, day: date) -> bool:
        """Tell whether the patient uses it on this day."""
        return (days := self.counted_on) is not None and days[0] <= day <= days[1]


def _is_too_long(drug: Drug, days: int) -> bool:
    """Tell whether nobody gets this drug for so many days at once. A depot injection or an implant may last for months."""
    if drug.route == "injection":
        return False
    if drug.schedule == "II" or drug.drug_class == "opioid":
        return days > _STRICT_DAYS_MAX
    return bool(drug.schedule) and days > _SCHEDULED_DAYS_MAX


def _is_methadone(drugs: Sequence[Drug]) -> bool:
    opioids = [drug for drug in drugs if drug.drug_class == "opioid"]
    return bool(opioids) and all("methadone" in (drug.composition.ingredient or drug.name).lower() for drug in opioids)


def daily_mme(supply: Supply) -> Decimal | None:
    """Return the morphine milligram equivalents of one day; None if they are unknown, or if it is no opioid."""
    if supply.dose is not None:
        mme = supply.dose.mme
        return mme * supply.days_supply / supply.paced_days if mme and supply.paced_days else mme
    return _dose(supply.drugs[0], supply.key[4], "", supply.days_supply).mme if supply.drugs else None


def may_count(record: PatientRecord, day: str, window_days: int) -> bool:
    """Tell whether a record may still count on a day, even if it was sold late and has waited. Only those need their text."""
    days = record.days_supply or UNKNOWN_DAYS_MAX
    return plus(record.filled_on, max(SOLD_DAYS_MAX + days + days // 2, window_days)) >= day


def supply_of(
    record: PatientRecord,
    text: str,
    fields: Original,
    known: Knowledge,
    today: date = date.max,
    marks: str = "",
    *,
    said_at: str = "",
    revision: int = 1,
) -> Supply:
    """Return the supply of a record. ``text`` is the record as it was sent, and ``fields`` reads it.

    ``marks``, ``said_at`` and ``revision`` are the stored record's columns.
    """
    kind = _KINDS.get(fields("DSP07"), "ndc")
    products = record.products if kind in ("ndc", "compound") else ()
    drugs = tuple(completed(known.monitored[ndc]) for ndc in products if ndc in known.monitored)
    is_known = bool(products) and all(ndc in known for ndc in products) and all(map(is_identified, drugs))
    if kind == "compound":
        dose = _dose_of_compound(record, read_ingredients(text), fields("DSP11"), known) if is_known else _NO_DOSE
    else:
        dose = _dose(drugs[0], record.quantity, fields("DSP11"), record.days_supply) if drugs else _NO_DOSE
    is_from_program = _TREATMENT_MARK in marks
    if is_from_program and _is_methadone(drugs):  # the CDC's factors are not for doses against addiction
        dose = Dose(Decimal(0), dose.mme and dose.mme / factors()["methadone"])
    filled_on = min(max(date.fromisoformat(record.filled_on), _FIRST_DAY), _LAST_DAY)
    sold_on = day_in(fields("DSP17"))
    if sold_on is not None and not filled_on <= sold_on <= min(today, filled_on + DAY * SOLD_DAYS_MAX):
        sold_on = None
    version = RecordVersion(said_at, is_revision=fields("DSP01") in _REVISION_CODES, is_first=revision == 1)
    return Supply(
        record.key, record.prescriber, filled_on, sold_on or filled_on, record.days_supply, drugs, record.product_id,
        kind, sold_on, dose, is_unknown=not is_known and kind != "cannabis", is_from_program=is_from_program,
        version=version,
    )  # fmt: skip


def supply_for_alerts(
    record: PatientRecord, row: Row, known: Knowledge, zone: tzinfo, *, said_at: str = ""
) -> Supply | None:
    """Return the supply of a record if e-mailed alerts count it. ``row`` is the record as it was sent.

    They ignore animals and exempt records (rule 43), except a treatment program's methadone.
    ``said_at`` is the time of the record's transaction, which tells a revision from the record that it supersedes.
    """
    if not record.has_duty and (_TREATMENT_MARK not in row["marks"] or is_animal(row["species"])):
        return None
    text = row["original"]
    supply = supply_of(
        record,
        text,
        read_original(text),
        known,
        reported_on(row, zone),
        row["marks"],
        said_at=said_at,
        revision=row["revision"],
    )
    return supply if record.has_duty or supply.is_clinic_methadone else None


def reported_on(row: Row, zone: tzinfo = UTC) -> date:
    """Return the day on which a record got its present content. Nobody could know of a later sale.

    A revision keeps the day received, so the time of its transaction counts. The oldest revisions have none.
    """
    if row["revision"] == 1:
        return date.fromisoformat(row["received_on"])
    if not row["said_at"]:
        return date.max
    return max(date.fromisoformat(row["received_on"]), as_moment(real_time_of(row["said_at"])).astimezone(zone).date())


@lru_cache(maxsize=4096)  # Refills repeat their dose, and each recount reads them again.
def _dose(drug: Drug, quantity: str, unit: str, days: int) -> Dose:
    return daily_dose(drug, quantity, unit, days) if drug.drug_class == "opioid" else _NO_DOSE


def _dose_of_compound(record: PatientRecord, ingredients: Sequence[Original], unit: str, known: Knowledge) -> Dose:
    """Add up the opioids that went into a compound, if their quantities are certain.

    They are not for a cream, which is not swallowed; for a partial fill, whose ingredients may be those of the whole; and if an
    ingredient has no unit or repeats the quantity of the mixture.
    """
    if unit == _GRAMS or record.partial_fill or len(ingredients) != len(record.products):
        return _NO_DOSE
    doses = []
    for ndc, ingredient in zip(record.products, ingredients, strict=True):
        if ndc in known.monitored and (drug := completed(known.monitored[ndc])).drug_class == "opioid":
            quantity = canonical_quantity(ingredient("CDI04"))
            if drug.route != "oral" or not ingredient("CDI05") or quantity in ("", record.quantity):
                return _NO_DOSE
            doses.append(daily_dose(drug, quantity, ingredient("CDI05"), record.days_supply))
    amounts = [dose.mme for dose in doses if dose.mme is not None]
    return Dose(sum(amounts, Decimal(0)), None) if amounts and len(amounts) == len(doses) else _NO_DOSE


def stated_schedules(record: PatientRecord, text: str, fields: Original, known: Knowledge) -> set[str]:
    """Return the schedules that a record itself gives for what the drug table does not know (DSP34, CDI06)."""
    codes = {fields("DSP34")}
    for ndc, ingredient in zip(record.products, read_ingredients(text), strict=False):
        if ndc not in known:
            codes.add(ingredient("CDI06"))
    return {_SCHEDULES[code] for code in codes if code in _SCHEDULES}


def day_in(text: str) -> date | None:
    """Return the day in a field of a record, if it has one."""
    try:
        return date.fromisoformat(text) if text else None
    except ValueError:
        return None  # the record has a warning
