"""Turn a dispensation record into a supply: its drugs, its daily dose and the days that it covers (rules 88, 93).

Opioid doses are compared in morphine milligram equivalents (MME). The daily MME is strength x quantity / days' supply x the
CDC's factor for the opioid. For example, 60 tablets of oxycodone 10 mg for 30 days are 20 mg per day. The factor is 1.5, so
the dose is 30 MME per day. If they are filled on March 1 and picked up on March 3, they cover March 3 through April 1.
``refills.py`` may then move those days, if an earlier supply is still running.

A days' supply is questionable ("doubted" in field names) if it is implausibly long, such as 300 days of an opioid. Such
a supply counts for 30 days.

This code runs for every fill of a patient, so keys are unpacked instead of converted to ``FillKey``.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, date, tzinfo
from decimal import Decimal
from functools import lru_cache
from types import MappingProxyType
from typing import Final, Literal

from handlers.dispensing.checks.record_dates import read_record_day
from handlers.drugs.derived_fields import complete_drug, is_identified, is_methadone, is_treatment_medicine
from handlers.drugs.doses import Dose, daily_dose
from handlers.drugs.ingredients import load_mme_factors
from handlers.drugs.plausibility import (
    Portion,
    QuantityDoubt,
    find_quantity_doubt,
    is_supply_too_long,
    list_compound_opioids,
)
from handlers.patients.keys import is_animal
from handlers.patients.originals import Original, read_ingredients, read_original
from handlers.reviews.treatments import DAY, add_days
from messages.history_report import UNKNOWN_DAYS_MAX
from store.contract import Row, parse_timestamp
from store.dispensing.drugs import Drug, DrugLookup
from store.dispensing.extracts import restore_real_time
from store.dispensing.repeats import RecordVersion
from store.dispensing.treatment_statuses import TREATMENT_MARK
from store.reviews.treatments import PatientRecord, RecordKey

SOLD_DAYS_MAX: Final = 90
"""No pharmacy holds a filled prescription for longer than this. A later date sold is a mistake."""
LOOKBACK_DAYS: Final = 365 + SOLD_DAYS_MAX
"""A supply that was filled up to this many days before a period may reach into it, so it must be read too."""
_FIRST_DAY: Final = date(1900, 1, 1)
_LAST_DAY: Final = date(2999, 12, 31)
"""Fill dates are clamped to this range, because date arithmetic near the year 1 or 9999 can overflow."""
_DOUBTED_DAYS: Final = 30
"""A questionable supply counts for the customary month. Its other days prove nothing."""
_STATUS_FIELD: Final = "DSP01"
_PRODUCT_TYPE_FIELD: Final = "DSP07"
_UNIT_FIELD: Final = "DSP11"
_DATE_SOLD_FIELD: Final = "DSP17"
_NO_DOSE: Final = Dose(mme=None, buprenorphine_mg=None)
_NEW_RECORD: Final = RecordVersion()
_REVISION_CODES: Final = ("01", "REVISE")
"""DSP01 of a revision, in a file and in JSON."""
_SCHEDULES: Final = MappingProxyType({"01": "I", "02": "II", "03": "III", "04": "IV", "05": "V"})

# This says how a fill identifies its product: by National Drug Code (NDC), by another code, as a compound, or as cannabis.
Kind = Literal["ndc", "other_code", "compound", "cannabis"]
_KINDS: Final[dict[str, Kind]] = {
    "02": "other_code",
    "03": "other_code",
    "04": "other_code",
    "05": "other_code",
    "06": "compound",
    "07": "cannabis",
}
"""The type of product ID for each code in DSP07. Any other code means a National Drug Code (NDC)."""


@dataclass(frozen=True, slots=True)
class Supply:
    """One fill, together with its daily dose and the days on which the patient uses it."""

    key: RecordKey
    """The values that identify the record (rule 48), in the order of ``FillKey``."""
    prescriber: str
    filled_on: date
    starts_on: date
    """The first day of use. For an early refill, it can be later than the day received."""
    days_supply: int
    """The days' supply that the pharmacy reported; 0 if it is unknown."""
    drugs: tuple[Drug, ...]
    """The monitored drug, or each monitored ingredient of a compound."""
    product: str = ""
    """The product ID, or the IDs of a compound's ingredients separated by spaces."""
    kind: Kind = "ndc"
    """The type of the product ID."""
    sold_on: date | None = None
    """The day on which the patient picked it up, if that is known and plausible."""
    dose: Dose | None = None
    """The daily dose. If it is None, the dose is calculated from the first drug and the quantity."""
    is_unknown: bool = False
    """Whether the drug, or an ingredient of a compound, is unknown. It may then be of any class."""
    days_early: int | None = None
    """The days that were left of the previous supply, counted from the day it was received. None if this one is not early."""
    days_cut: int = 0
    """The days by which it is shortened, because of habitual early refills or because a higher dose follows it.

    It is negative for a higher dose that is lengthened to cover the rest of the supply that it ends.
    """
    days_saved: int | None = None
    """The days that were left of all earlier supplies together."""
    is_from_program: bool = False
    """Whether an opioid treatment program dispensed it to treat addiction (rule 43)."""
    same_as: RecordKey | None = None
    """The key of another record that may report the same fill."""
    is_repeat: bool = False
    """Whether that other record counts for both. This one then counts only on its ``own_days``, if it has any."""
    own_days: tuple[date, date] | None = None
    """For a repeat, the first and last day of the period that no other supply of the medicine covers."""
    paced_days: int = 0
    """For a questionable supply, its estimated duration: the days since the previous questionable supply."""
    version: RecordVersion = _NEW_RECORD
    """When the record was last reported, and whether it was reported as a revision."""
    is_superseded: bool = False
    """Whether ``same_as`` is a revision of this record with another quantity. This one then counts on no day."""
    quantity_doubt: QuantityDoubt | None = None
    """It is set if the dose is unknown because the quantity is implausible."""
    days: int = field(init=False)
    """The days' supply that is believed: the reported one, or 30 if that is questionable."""
    ends_on: date = field(init=False)
    """The last day that the supply is known to cover. Without a days' supply, that is its first day."""
    _classes: list[str] = field(init=False, repr=False, compare=False)

    def __post_init__(self) -> None:
        days = self.days_supply
        if is_supply_too_long(self.drugs, days):
            days = _DOUBTED_DAYS
        object.__setattr__(self, "days", days)
        object.__setattr__(self, "ends_on", self.starts_on + DAY * max(days - self.days_cut - 1, 0))
        object.__setattr__(self, "_classes", [drug.drug_class for drug in self.drugs])

    def placed(self, starts_on: date, days_early: int | None, days_cut: int, days_saved: int | None = None) -> Supply:
        """Return a copy of the supply that is used on other days. This is faster than ``dataclasses.replace``.

        The copy has the defaults for ``is_repeat``, ``own_days`` and ``is_superseded``, which ``as_dispensed`` relies on.
        """
        # The arguments are in field order and positional, because this runs for every refill and keywords are slower.
        return Supply(
            self.key,
            self.prescriber,
            self.filled_on,
            starts_on,
            self.days_supply,
            self.drugs,
            self.product,
            self.kind,
            self.sold_on,
            self.dose,
            self.is_unknown,
            days_early,
            days_cut,
            days_saved,
            self.is_from_program,
            self.same_as,
            paced_days=self.paced_days,
            version=self.version,
            quantity_doubt=self.quantity_doubt,
        )

    def as_dispensed(self) -> Supply:
        """Return the supply on its original days, without any adjustment for refills or repeats."""
        if self.starts_on == self.received_on and not (self.days_cut or self.days_saved or self.same_as):
            return self
        return replace(self.placed(self.received_on, days_early=None, days_cut=0), same_as=None)

    @property
    def received_on(self) -> date:
        """The day on which the patient got it."""
        return self.sold_on or self.filled_on

    @property
    def may_end_on(self) -> date:
        """The last day on which the patient may still use it."""
        if self.has_days:
            return self.ends_on
        longest_days = self.days_supply or UNKNOWN_DAYS_MAX
        return self.starts_on + DAY * (longest_days - 1)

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
    def is_treatment(self) -> bool:
        """Whether it is methadone or buprenorphine from an opioid treatment program."""
        return self.is_from_program and is_treatment_medicine(self.drugs)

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
        _dispenser, _number, _filled_on, _fill_number, quantity, _partial_fill = self.key
        return round(float(amounts[0].mg) * float(quantity) / self.days_supply, 6)

    @property
    def has_strength(self) -> bool:
        """Whether the ingredient and strength are known, so that a refill is recognized under another product ID."""
        if self.kind != "ndc" or not self.drugs:
            return False
        return bool(self.drugs[0].composition.ingredient and self.drugs[0].composition.strength)

    @property
    def same_drug(self) -> tuple[object, ...]:
        """The values that an ordinary refill shares with this supply: prescriber, ingredient, strength, form and release."""
        if not self.has_strength:
            return self.prescriber, *self.medicine_key
        drug = self.drugs[0]
        ingredient, strength, form = drug.composition
        return self.prescriber, ingredient, drug.amounts or strength, form, drug.release, self.is_from_program

    @property
    def strength_key(self) -> tuple[object, ...]:
        """The values of ``same_drug`` without the prescriber."""
        return self.same_drug[1:]

    @property
    def ingredient_key(self) -> object:
        """The ingredient, or else what identifies the product if its strength is unknown."""
        return self.medicine_key[0]

    @property
    def medicine_key(self) -> tuple[object, ...]:
        """The values that any fill must share with this supply to continue it: ingredient, form and release.

        A treatment program's supplies are kept separate. Otherwise the shifted days of other fills would reveal them to
        investigators (rule 98).
        """
        if not self.has_strength:
            compound_dose = self.dose if self.kind == "compound" else None
            return self.product or self.key, compound_dose, self.is_from_program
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
        """Whether its prescriber and its pharmacy count toward the multiple-provider threshold: it is or may be monitored."""
        has_monitored_drug = any(not (drug.is_hidden or drug.is_device) for drug in self.drugs)
        return self.is_unknown or self.kind == "cannabis" or has_monitored_drug

    def holds(self, drug_class: str) -> bool:
        """Return whether it contains a drug of this class, such as ``opioid``."""
        return drug_class in self._classes

    def covers(self, day: date) -> bool:
        """Return whether the patient uses it on this day."""
        period = self.counted_on
        if period is None:
            return False
        first_on, last_on = period
        return first_on <= day <= last_on


def _is_methadone(drugs: Sequence[Drug]) -> bool:
    opioids = [drug for drug in drugs if drug.drug_class == "opioid"]
    return bool(opioids) and all(map(is_methadone, opioids))


def daily_mme(supply: Supply) -> Decimal | None:
    """Return the morphine milligram equivalents of one day; None if they are unknown, or if it is not an opioid."""
    if supply.dose is not None:
        mme = supply.dose.mme
        if mme and supply.paced_days:  # Spread the total over the estimated days instead of the stated days.
            return mme * supply.days_supply / supply.paced_days
        return mme
    if not supply.drugs:
        return None
    _dispenser, _number, _filled_on, _fill_number, quantity, _partial_fill = supply.key
    return _calculate_opioid_dose(supply.drugs[0], quantity, "", supply.days_supply).mme


def may_count(record: PatientRecord, day: str, window_days: int) -> bool:
    """Return whether a record may still count on a day. Only such records need their original text to be loaded.

    This allows for a late pickup, and for a refill that was deferred by up to half of its days.
    """
    days = record.days_supply or UNKNOWN_DAYS_MAX
    longest_reach = SOLD_DAYS_MAX + days + days // 2
    return add_days(record.filled_on, max(longest_reach, window_days)) >= day


def build_supply(
    record: PatientRecord,
    text: str,
    fields: Original,
    drug_table: DrugLookup,
    today: date = date.max,
    flags: str = "",
    *,
    reported_at: str = "",
    revision: int = 1,
) -> Supply:
    """Build the supply of a record.

    Args:
        record: The stored record.
        text: The record as the pharmacy sent it.
        fields: A function that returns a field of that text by its ASAP code.
        drug_table: The drug table's entries for the record's products.
        today: The latest plausible date sold.
        flags: The flags that the program has set on the record.
        reported_at: The time of the transaction that last reported the record.
        revision: The record's version number, starting at 1.
    """
    kind = _KINDS.get(fields(_PRODUCT_TYPE_FIELD), "ndc")
    ndcs = record.products if kind in ("ndc", "compound") else ()
    drugs = tuple(complete_drug(drug_table.monitored[ndc]) for ndc in ndcs if ndc in drug_table.monitored)
    # The drug table also contains unmonitored products. A drug is identified if its class, such as opioid, is known.
    is_known = bool(ndcs) and all(ndc in drug_table for ndc in ndcs) and all(map(is_identified, drugs))

    unit = fields(_UNIT_FIELD)
    if kind == "compound":
        opioids = list_compound_opioids(record.key, unit, ndcs, read_ingredients(text), drug_table.monitored)
        dose, quantity_doubt = _assess_compound(opioids, record.days_supply, is_known=is_known)
    else:
        dose, quantity_doubt = _assess_product(drugs, record.quantity, unit, record.days_supply)
    is_from_program = TREATMENT_MARK in flags
    if is_from_program and _is_methadone(drugs):
        dose = _convert_to_treatment_dose(dose)

    filled_on = min(max(date.fromisoformat(record.filled_on), _FIRST_DAY), _LAST_DAY)
    sold_on = _read_date_sold(fields, filled_on, today)
    is_revision = fields(_STATUS_FIELD) in _REVISION_CODES
    return Supply(
        key=record.key,
        prescriber=record.prescriber,
        filled_on=filled_on,
        starts_on=sold_on or filled_on,
        days_supply=record.days_supply,
        drugs=drugs,
        product=record.product_id,
        kind=kind,
        sold_on=sold_on,
        dose=dose,
        is_unknown=not is_known and kind != "cannabis",
        is_from_program=is_from_program,
        version=RecordVersion(reported_at, is_revision=is_revision, is_first=revision == 1),
        quantity_doubt=quantity_doubt,
    )


def _assess_product(drugs: Sequence[Drug], quantity: str, unit: str, days: int) -> tuple[Dose, QuantityDoubt | None]:
    """Return the daily dose of a single product, and why its quantity is implausible if it is."""
    if not drugs:
        return _NO_DOSE, None
    dose = _calculate_opioid_dose(drugs[0], quantity, unit, days)
    if dose.mme:
        return dose, None
    return dose, find_quantity_doubt((Portion(drugs[0], quantity, unit),), days, is_compound=False)


def _assess_compound(opioids: tuple[Portion, ...], days: int, *, is_known: bool) -> tuple[Dose, QuantityDoubt | None]:
    """Return the same for a compound. It has a dose only if all its ingredients are known."""
    dose = _calculate_compound_dose(opioids, days) if is_known else _NO_DOSE
    return dose, None if dose.mme else find_quantity_doubt(opioids, days, is_compound=True)


def _convert_to_treatment_dose(methadone_dose: Dose) -> Dose:
    """Return a dose of methadone in milligrams, as for buprenorphine. The CDC's factors do not apply to addiction treatment."""
    # Dividing the MME by the factor gives the milligrams back. The field for milligrams is named after buprenorphine.
    methadone_mg = methadone_dose.mme and methadone_dose.mme / load_mme_factors()["methadone"]
    return Dose(mme=Decimal(0), buprenorphine_mg=methadone_mg)


def _read_date_sold(fields: Original, filled_on: date, today: date) -> date | None:
    """Return the date sold, unless it is missing, in the future, before the date filled or implausibly long after it."""
    sold_on = read_record_day(fields, _DATE_SOLD_FIELD)
    if sold_on is None:
        return None
    latest_sold_on = min(today, filled_on + DAY * SOLD_DAYS_MAX)
    return sold_on if filled_on <= sold_on <= latest_sold_on else None


def build_alert_supply(
    record: PatientRecord, row: Row, drug_table: DrugLookup, zone: tzinfo, *, reported_at: str = ""
) -> Supply | None:
    """Return the supply of a record if emailed alerts count it. ``row`` has the record's original text and its flags.

    Alerts ignore animals and exempt records (rule 43), except a treatment program's.
    ``reported_at`` is the time of the record's transaction, which distinguishes a revision from the record that it supersedes.
    """
    is_exempt_or_animal = not record.has_duty
    if is_exempt_or_animal and (TREATMENT_MARK not in row["marks"] or is_animal(row["species"])):
        return None
    text = row["original"]
    return build_supply(
        record,
        text,
        read_original(text),
        drug_table,
        find_report_date(row, zone),
        row["marks"],
        reported_at=reported_at,
        revision=row["revision"],
    )


def find_report_date(row: Row, zone: tzinfo = UTC) -> date:
    """Return the day on which a record got its present content. Nobody could know of a later sale.

    A revision keeps the day received, so the time of its transaction counts. The oldest revisions have none.
    """
    if row["revision"] == 1:
        return date.fromisoformat(row["received_on"])
    # The column has the time of the transaction that last reported the record.
    if not row["said_at"]:
        return date.max
    received_on = date.fromisoformat(row["received_on"])
    # The time of an imported record is stored shifted into the past, which ``restore_real_time`` undoes.
    revised_at = parse_timestamp(restore_real_time(row["said_at"]))
    return max(received_on, revised_at.astimezone(zone).date())


@lru_cache(maxsize=4096)  # Refills repeat their dose, and each recount reads them again.
def _calculate_opioid_dose(drug: Drug, quantity: str, unit: str, days: int) -> Dose:
    return daily_dose(drug, quantity, unit, days) if drug.drug_class == "opioid" else _NO_DOSE


def _calculate_compound_dose(opioids: Sequence[Portion], days: int) -> Dose:
    doses = [daily_dose(*opioid, days) for opioid in opioids]
    amounts = [dose.mme for dose in doses if dose.mme is not None]
    if not amounts or len(amounts) != len(doses):
        return _NO_DOSE
    return Dose(mme=sum(amounts, Decimal(0)))


def read_reported_schedules(record: PatientRecord, text: str, fields: Original, drug_table: DrugLookup) -> set[str]:
    """Return the schedules that the pharmacy reported for products that the drug table lacks (DSP34, CDI06)."""
    codes = {fields("DSP34")}
    for ndc, ingredient in zip(record.products, read_ingredients(text), strict=False):
        if ndc not in drug_table:
            codes.add(ingredient("CDI06"))
    return {_SCHEDULES[code] for code in codes if code in _SCHEDULES}


def parse_day(text: str) -> date | None:
    """Return the day in a field of a record, if it has one."""
    try:
        return date.fromisoformat(text) if text else None
    except ValueError:
        return None  # Validation has already given the record a warning.
