"""Describe one fill as a report shows it (rule 88)."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import date
from functools import lru_cache
from types import MappingProxyType
from typing import Final, get_args

from handlers.drugs.doses import UNIT_NAMES, daily_amounts, unit_of
from handlers.history.indicators import rounded_mme
from handlers.history.people import Written, identity_key
from handlers.history.supplies import Dispensed
from handlers.patients.namesakes import animal_in
from handlers.reviews.supply import day_in, stated_schedules
from messages.asap.values import iso_date
from messages.history_report import Class, DailyDose, Fill, Identity, Pharmacy, Prescriber
from store.dispensing.drugs import Drug
from store.dispensing.extracts import IMPORTED
from store.reviews.treatments import RETURNED, RecordKey

PAYMENTS: Final = MappingProxyType(
    {
        "01": "Private pay", "02": "Medicaid", "03": "Medicare", "04": "Insurance", "05": "Military or VA",
        "06": "Workers' compensation", "07": "Indian nations",
    }
)  # fmt: skip
_CLASSES: Final[tuple[Class, ...]] = get_args(Class)


def fill_of(
    no: int,
    one: Dispensed,
    identities: Mapping[Written, Identity],
    prescribers: Mapping[str, Prescriber],
    pharmacies: Mapping[str, Pharmacy],
    *,
    is_clinical: bool,
    numbers: Mapping[RecordKey, int] = MappingProxyType({}),
) -> Fill:
    """Return a fill. Only a clinical reader gets its daily amounts, and how early it was (rule 98).

    ``numbers`` has the ``no`` of each fill in the report.
    """
    record, row, value, supply = one.record, one.row, one.original, one.supply
    name, strength, form = _names(one)
    refills, unit = value("DSP04"), value("DSP11")
    product = one.drugs[0] if one.drugs and supply.kind == "ndc" else None
    mg_per_day = supply.dose.buprenorphine_mg if is_clinical and supply.dose else None
    mme_per_day = rounded_mme(supply) if is_clinical else None
    return Fill(
        no=no,
        identity=identities[identity_key(one)].no,
        prescriber=prescribers[record.prescriber].no,
        pharmacy=pharmacies[record.dispenser].no,
        filled_on=date.fromisoformat(record.filled_on),
        written_on=date.fromisoformat(record.written_on),
        sold_on=day_in(value("DSP17")),
        starts_on=supply.starts_on,
        ends_on=supply.ends_on,
        prescription_number=record.prescription_number,
        fill_number=record.fill_number,
        refills_authorized=int(refills) if refills.isdecimal() else None,
        partial_fill=record.partial_fill,
        quantity=record.quantity,
        unit=UNIT_NAMES.get(unit) or (unit_of(product) if product else ""),
        days_supply=record.days_supply,
        payment=PAYMENTS.get(row["payment_type"], "Other"),
        marks=_marks(one),
        drug=name,
        strength=strength,
        form=form,
        schedule=_schedule(one),
        ndc=row["product_id"],
        drug_class=next((name for name in _CLASSES if supply.holds(name)), "other"),
        mme_per_day=None if mme_per_day is None or is_for_animal(one) else mme_per_day,
        mg_per_day=None if mg_per_day is None else round(float(mg_per_day), 2),
        origin=value("DSP12"),
        route=product.route if product else "",
        days_early=supply.days_early if is_clinical else None,
        days_saved=supply.days_saved if is_clinical else None,
        daily_doses=_daily_doses(product, record.quantity, unit, record.days_supply)
        if is_clinical and product
        else None,
        is_device=supply.is_device or None,
        same_as=numbers.get(supply.same_as) if supply.same_as else None,
        is_compound=supply.kind == "compound",
        is_sedative=any(drug.is_sedative for drug in one.drugs),
        is_unknown=supply.is_unknown,
    )


@lru_cache(maxsize=4096)  # refills repeat their dose
def _daily_doses(product: Drug, quantity: str, quantity_unit: str, days: int) -> tuple[DailyDose, ...] | None:
    amounts = daily_amounts(product, quantity, quantity_unit, days)
    doses = (DailyDose(ingredient=name, amount=round(float(amount), 3), unit=unit) for name, amount, unit in amounts)
    return tuple(doses) or None


def _marks(one: Dispensed) -> tuple[str, ...]:
    """Return the stored marks. A fill also names the values that it lacks or that are in doubt."""
    marks = [mark.partition(":")[0] for mark in one.row["marks"].split() if mark != RETURNED]
    if IMPORTED in marks and not iso_date(one.original("DSP03")):
        marks.append("written_on_unknown")
    if not one.record.days_supply:
        marks.append("days_supply_unknown")
    if one.supply.is_doubted:
        marks.append("days_supply_doubted")
    if one.supply.same_as:
        marks.append("possible_duplicate")
    if one.supply.is_repeat:
        marks.append("repeat")
    if one.supply.is_superseded:
        marks.append("superseded")
    if one.supply.is_clinic_methadone:
        marks.append("treatment_program")
    return tuple(marks)


def is_for_animal(one: Dispensed) -> bool:
    """Tell whether a fill is an animal's. Its name says so too, because the species is optional."""
    return animal_in(one.row["species"], one.original) is not None


def _names(one: Dispensed) -> tuple[str, str, str]:
    """Return name, strength and form as a doctor reads them: Methylphenidate ER, 36 mg, tablet."""
    kind, number = one.supply.kind, one.record.product_id
    if kind == "cannabis":
        return "Cannabis", "", ""
    if kind == "compound":
        parts = [drug.composition.ingredient or drug.name for drug in one.drugs]
        parts += ["unknown drugs"] if one.supply.is_unknown else []
        parts = parts or [one.known.unmonitored[ndc] for ndc in one.record.products]
        return f"Compound of {' and '.join(dict.fromkeys(parts))}", "", "compound"
    if one.supply.is_unknown:
        return f"Unknown drug {f'({one.drugs[0].name})' if one.drugs else number}".strip(), "", ""
    if not one.drugs:
        return one.known.unmonitored[number] or f"Drug {number}", "", ""
    drug = one.drugs[0]
    ingredient, strength, form = drug.composition
    if not ingredient:
        return drug.name, strength, form
    name = ingredient[:1].upper() + ingredient[1:]
    return (f"{name} ER", strength, form[3:]) if form.startswith("ER ") else (name, strength, form)


def _schedule(one: Dispensed) -> str:
    """Return the strictest schedule. For what the drug table does not know, the record's own word counts."""
    schedules = {drug.schedule for drug in one.drugs if drug.schedule}
    if one.supply.is_unknown or one.supply.kind == "cannabis":
        schedules |= stated_schedules(one.record, one.row["original"], one.original, one.known)
    return min(schedules, default="")
