"""Say what a record has dispensed: which drugs, how much a day, and from which day (rules 88, 93)."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import UTC, date, tzinfo
from decimal import Decimal
from types import MappingProxyType
from typing import Final, Literal

from handlers.drugs.doses import Dose, daily_dose
from handlers.drugs.products import completed, is_identified
from handlers.patients.originals import Original, read_ingredients
from handlers.reviews.treatments import DAY, plus
from messages.asap.values import canonical_quantity
from messages.history_report import UNKNOWN_DAYS_MAX
from store.contract import Row, as_moment
from store.dispensing.drugs import Drug, Knowledge
from store.dispensing.extracts import real_time_of
from store.reviews.treatments import PatientRecord, RecordKey

SOLD_DAYS_MAX: Final = 90
"""No pharmacy keeps a filled prescription longer. A later day sold is a mistake."""
REACH_DAYS: Final = 365 + SOLD_DAYS_MAX
"""So many days before a period, the supplies are read that may reach into it."""
_FIRST_DAY, _LAST_DAY = date(1900, 1, 1), date(2999, 12, 31)
"""Other dates count as one of these. The days around a date in the year 1 or 9999 may be outside the calendar."""
_NO_DOSE: Final = Dose(None, None)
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
        days_early: What was left of the supply before.
        days_cut: The days by which a habit of early refills shortens it (``with_refills``).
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
    ends_on: date = field(init=False)
    """The last day that the supply is known to cover. Without a days' supply, that is its first."""
    _classes: list[str] = field(init=False, repr=False, compare=False)

    def __post_init__(self) -> None:
        days = max(self.days_supply - self.days_cut - 1, 0)
        object.__setattr__(self, "ends_on", self.starts_on + DAY * days)
        object.__setattr__(self, "_classes", [drug.drug_class for drug in self.drugs])

    def placed(self, starts_on: date, days_early: int | None, days_cut: int) -> Supply:
        """Return the supply on other days. This is faster than ``dataclasses.replace``."""
        return Supply(
            self.key, self.prescriber, self.filled_on, starts_on, self.days_supply, self.drugs, self.product, self.kind,
            self.sold_on, self.dose, self.is_unknown, days_early, days_cut,
        )  # fmt: skip

    @property
    def received_on(self) -> date:
        """The day on which the patient got it."""
        return self.sold_on or self.filled_on

    @property
    def may_end_on(self) -> date:
        """The last day on which the patient may still use it."""
        return self.ends_on if self.days_supply else self.starts_on + DAY * (UNKNOWN_DAYS_MAX - 1)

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
            return self.prescriber, self.product or self.key, self.dose if self.kind == "compound" else None
        drug = self.drugs[0]
        ingredient, strength, form = drug.composition
        return self.prescriber, ingredient, drug.amounts or strength, form, drug.release

    @property
    def is_hidden(self) -> bool:
        """Whether only administrators see it (rule 88)."""
        return bool(self.drugs) and not self.is_unknown and all(drug.is_hidden for drug in self.drugs)

    @property
    def is_counted(self) -> bool:
        """Whether its prescriber and its pharmacy count for an indicator: it is monitored, or it may be."""
        return self.is_unknown or self.kind == "cannabis" or (bool(self.drugs) and not self.is_hidden)

    def holds(self, drug_class: str) -> bool:
        """Tell whether anything in it is of this class."""
        return drug_class in self._classes

    def covers(self, day: date) -> bool:
        """Tell whether the patient uses it on this day."""
        return self.starts_on <= day <= self.ends_on


def daily_mme(supply: Supply) -> Decimal | None:
    """Return the morphine milligram equivalents of one day; None if they are unknown, or if it is no opioid."""
    if supply.dose is not None:
        return supply.dose.mme
    return _dose(supply.drugs[0], supply.key[4], "", supply.days_supply).mme if supply.drugs else None


def may_count(record: PatientRecord, day: str, window_days: int) -> bool:
    """Tell whether a record may still count on a day, even if it was sold late and has waited. Only those need their text."""
    days = record.days_supply or UNKNOWN_DAYS_MAX
    return plus(record.filled_on, max(SOLD_DAYS_MAX + days + days // 2, window_days)) >= day


def supply_of(record: PatientRecord, text: str, fields: Original, known: Knowledge, today: date = date.max) -> Supply:
    """Return the supply of a record. ``text`` is the record as it was sent, and ``fields`` reads it."""
    kind = _KINDS.get(fields("DSP07"), "ndc")
    products = record.products if kind in ("ndc", "compound") else ()
    drugs = tuple(completed(known.monitored[ndc]) for ndc in products if ndc in known.monitored)
    is_known = bool(products) and all(ndc in known for ndc in products) and all(map(is_identified, drugs))
    if kind == "compound":
        dose = _dose_of_compound(record, read_ingredients(text), fields("DSP11"), known) if is_known else _NO_DOSE
    else:
        dose = _dose(drugs[0], record.quantity, fields("DSP11"), record.days_supply) if drugs else _NO_DOSE
    filled_on = min(max(date.fromisoformat(record.filled_on), _FIRST_DAY), _LAST_DAY)
    sold_on = day_in(fields("DSP17"))
    if sold_on is not None and not filled_on <= sold_on <= min(today, filled_on + DAY * SOLD_DAYS_MAX):
        sold_on = None
    return Supply(
        record.key, record.prescriber, filled_on, sold_on or filled_on, record.days_supply, drugs, record.product_id,
        kind, sold_on, dose, is_unknown=not is_known and kind != "cannabis",
    )  # fmt: skip


def reported_on(row: Row, zone: tzinfo = UTC) -> date:
    """Return the day on which a record got its present content. Nobody could know of a later sale.

    A revision keeps the day received, so the time of its transaction counts. The oldest revisions have none.
    """
    if row["revision"] == 1:
        return date.fromisoformat(row["received_on"])
    if not row["said_at"]:
        return date.max
    return max(date.fromisoformat(row["received_on"]), as_moment(real_time_of(row["said_at"])).astimezone(zone).date())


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
