"""Build the prescription history of a patient for one user (rules 88 to 93, 98)."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from datetime import date, datetime
from types import MappingProxyType
from typing import Final, TypeVar, get_args

from handlers.history.indicators import (
    indicators_of,
    overlap_days,
    report_policy,
    rounded_mme,
    thresholds_of,
)
from handlers.history.oversight import posted_alerts, who_looked
from handlers.history.people import (
    Written,
    identities_of,
    identity_key,
    pharmacies_of,
    prescribers_of,
    reported_patient,
    treatment_programmes,
)
from handlers.history.supplies import Dispensed, dispensed_to
from handlers.policy import Policy
from messages.history import Criteria, Period
from messages.history_report import (
    Audience,
    Class,
    Fill,
    HistoryReport,
    Identity,
    Pharmacy,
    Prescriber,
    Similar,
    Summary,
)
from store.contract import Transaction

Registrant = TypeVar("Registrant", Prescriber, Pharmacy)

NOTICES: Final = (
    "The program does not warrant these data. Pharmacies report them, and entries can be wrong, late or missing. "
    "Ask the pharmacy about an entry.",
    "You may discuss this report with the patient. Do not hand it over, and do not put it where others can read it. "
    "Patients get their own copy from the program.",
)
"""Rules 91 and 103. Every report carries these texts."""
_PATIENT_NOTICES: Final = (
    NOTICES[0],
    "This is your own copy. If an entry is wrong, ask the pharmacy that reported it to correct it.",
)
"""Rule 104. A patient may do what they like with their copy."""
_CLINICAL: Final = frozenset({"treating", "examiner", "administrator"})
"""Who sees amounts of opioids and indicators (rule 98)."""
PAYMENTS: Final = MappingProxyType(
    {
        "01": "Private pay", "02": "Medicaid", "03": "Medicare", "04": "Insurance", "05": "Military or VA",
        "06": "Workers' compensation", "07": "Indian nations",
    }
)  # fmt: skip
_CLASSES: Final[tuple[Class, ...]] = get_args(Class)
_UNITS: Final = MappingProxyType({"01": "each", "02": "mL", "03": "g"})


@dataclass(frozen=True, slots=True, kw_only=True)
class ReportRequest:
    """Say whose fills are asked for, by whom, and for which days.

    ``people`` are patient ids, which the report joins. ``subject`` is a prescriber or pharmacy. Then there are no ``people``.
    """

    report_id: str
    people: Collection[str] = ()
    criteria: Criteria | None = None
    subject: str = ""
    period: Period
    audience: Audience
    made_for: str
    role: str
    on_behalf_of: str | None = None
    similar: tuple[Similar, ...] = ()


async def build_report(tx: Transaction, request: ReportRequest, policy: Policy, *, now: datetime) -> HistoryReport:
    """Return the history of a patient, with the fields that this audience may see.

    Raises:
        Refuse: There are more fills than a report can hold.
    """
    period, today = request.period, policy.local_date(now)
    born_on = {request.criteria.date_of_birth.isoformat()} if request.criteria else ()
    read = await dispensed_to(
        tx, request.people, born_on=born_on, from_on=period.from_on, to_on=period.to_on, policy=policy
    )
    found = list(read.supplies)
    if request.audience == "investigator":
        barred = await treatment_programmes(tx, found)
        found = [one for one in found if one.record.dispenser not in barred]
    found.sort(key=lambda one: one.supply.ends_on < today)  # what the patient still has comes first, then the newest
    report = await list_fills(tx, request, found, policy, now=now)
    is_clinical, is_patient = request.audience in _CLINICAL, request.audience == "patient"
    newest = max(found, key=lambda one: one.record.filled_on, default=None)
    numbers = {one.record.key: no for no, one in enumerate(found, start=1)}
    limits, supplies = report_policy(policy), [one.supply for one in found]
    similar = request.similar if is_clinical else None
    shown: dict[str, object] = {
        "complete_to": (read.complete_to or now).astimezone(policy.zone),
        "patient": None if newest is None else reported_patient(newest, report.patients or (), similar, today),
        "patients": None,
        "summary": _summary(found, today, is_clinical=is_clinical),
    }
    if is_clinical:
        shown["thresholds"] = thresholds_of(limits)
        shown["indicators"] = tuple(indicators_of(supplies, numbers, limits, today))
    if is_patient or request.audience == "administrator":
        shown["access"] = await who_looked(tx, request.people, policy, is_for_patient=is_patient)
    if request.audience == "administrator":
        shown["alerts"] = await posted_alerts(tx, request.people, policy)
    return report.model_copy(update=shown)


async def list_fills(
    tx: Transaction, request: ReportRequest, found: Sequence[Dispensed], policy: Policy, *, now: datetime
) -> HistoryReport:
    """Return a report of these fills in this order, whoever the patients are."""
    is_clinical, is_patient = request.audience in _CLINICAL, request.audience == "patient"
    identities = identities_of(sorted(found, key=lambda one: one.record.filled_on, reverse=True))
    prescribers, pharmacies = prescribers_of(found), await pharmacies_of(tx, found)
    return HistoryReport(
        report_id=request.report_id,
        made_at=now.astimezone(policy.zone),
        complete_to=now.astimezone(policy.zone),
        criteria=request.criteria,
        period=request.period,
        made_for=request.made_for,
        role=request.role,
        on_behalf_of=request.on_behalf_of,
        state=policy.state_name,
        subject=request.subject or None,
        patients=tuple(identities.values()),
        summary=_summary(found, policy.local_date(now), is_clinical=False),
        fills=tuple(
            _fill(no, one, identities, prescribers, pharmacies, is_clinical=is_clinical)
            for no, one in enumerate(found, start=1)
        ),
        prescribers=tuple(_without(one, "dea", "npi") if is_patient else one for one in prescribers.values()),
        pharmacies=tuple(
            _without(one, "reported_to", *(("dea", "npi") if is_patient else ())) if not is_clinical else one
            for one in pharmacies.values()
        ),
        notices=_PATIENT_NOTICES if is_patient else NOTICES,
    )


def _fill(
    no: int,
    one: Dispensed,
    identities: Mapping[Written, Identity],
    prescribers: Mapping[str, Prescriber],
    pharmacies: Mapping[str, Pharmacy],
    *,
    is_clinical: bool,
) -> Fill:
    record, row, value = one.record, one.row, one.original
    name, strength, form = _names(one)
    refills = value("DSP04")
    return Fill(
        no=no,
        identity=identities[identity_key(one)].no,
        prescriber=prescribers[record.prescriber].no,
        pharmacy=pharmacies[record.dispenser].no,
        filled_on=one.supply.filled_on,
        written_on=date.fromisoformat(record.written_on),
        sold_on=_day(value("DSP17")),
        starts_on=one.supply.starts_on,
        ends_on=one.supply.ends_on,
        prescription_number=record.prescription_number,
        fill_number=record.fill_number,
        refills_authorized=int(refills) if refills.isdecimal() else None,
        partial_fill=record.partial_fill,
        quantity=record.quantity,
        unit=_UNITS.get(value("DSP11"), ""),
        days_supply=record.days_supply,
        payment=PAYMENTS.get(row["payment_type"], "Other"),
        marks=tuple(mark.partition(":")[0] for mark in row["marks"].split()),
        drug=name,
        strength=strength,
        form=form,
        schedule=min((drug.schedule for drug in one.drugs if drug.schedule), default=""),
        ndc=row["product_id"],
        drug_class=_class(one),
        mme_per_day=rounded_mme(one.supply) if is_clinical else None,
    )


def _names(one: Dispensed) -> tuple[str, str, str]:
    """Return name, strength and form as a doctor reads them: Methylphenidate ER, 36 mg, tablet."""
    if len(one.record.products) > 1:
        parts = [drug.composition.ingredient or drug.name for drug in one.drugs] or ["unknown drugs"]
        return f"Compound of {' and '.join(dict.fromkeys(parts))}", "", "compound"
    if not one.drugs:
        return f"Drug {one.record.product_id}", "", ""
    drug = one.drugs[0]
    ingredient, strength, form = drug.composition
    if not ingredient:
        return drug.name, strength, form
    name = ingredient[:1].upper() + ingredient[1:]
    return (f"{name} ER", strength, form[3:]) if form.startswith("ER ") else (name, strength, form)


def _class(one: Dispensed) -> Class:
    return next((name for name in _CLASSES if one.supply.holds(name)), "other")


def _day(text: str) -> date | None:
    try:
        return date.fromisoformat(text) if text else None
    except ValueError:
        return None  # the record has a warning


def _summary(found: Sequence[Dispensed], today: date, *, is_clinical: bool) -> Summary:
    active = [one.supply for one in found if one.supply.covers(today) and one.supply.holds("opioid")]
    return Summary(
        prescriptions=len({one.record.key[:2] for one in found}),
        fills=len(found),
        prescribers=len({one.record.prescriber for one in found}),
        pharmacies=len({one.record.dispenser for one in found}),
        private_pay=sum(one.row["payment_type"] == "01" for one in found),
        active_mme=round(sum(rounded_mme(one) or 0 for one in active), 1) if is_clinical else None,
        mme_is_complete=all(rounded_mme(one) is not None for one in active) if is_clinical else None,
        overlap_days=overlap_days([one.supply for one in found], today) if is_clinical else None,
    )


def _without(one: Registrant, *names: str) -> Registrant:
    """Return a prescriber or a pharmacy without what this audience may not see."""
    return one.model_copy(update=dict.fromkeys(names))
