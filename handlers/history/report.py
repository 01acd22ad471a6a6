"""Build the prescription history of a patient for one user (rules 88 to 93, 98)."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import date, datetime
from typing import Final, TypeVar

from handlers.history import cautions, facts
from handlers.history.completeness import Completeness, completeness
from handlers.history.fills import fill_of, is_for_animal
from handlers.history.indicators import assessment_of, indicators_in, report_policy, thresholds_of
from handlers.history.missing_days import find_missing_days
from handlers.history.oversight import posted_alerts, who_looked
from handlers.history.people import (
    identities_of,
    pharmacies_of,
    prescribers_of,
    reported_patient,
    treatment_programmes,
    with_duties,
)
from handlers.history.supplies import Dispensed, Dispensings, dispensed_to, shown_to
from handlers.patients.keys import Person
from handlers.program.policy import Policy
from handlers.reviews.assessment import Assessed, Span, assess
from handlers.reviews.clinical_alerts import mme_on
from handlers.reviews.supply import Supply
from messages.history import Criteria, Period
from messages.history_report import Audience, Caution, HistoryReport, Pharmacy, Prescriber, Rule, Similar, Summary
from store.contract import Row, Transaction

Registrant = TypeVar("Registrant", Prescriber, Pharmacy)

NOTICES: Final = (
    "The program does not warrant these data. Pharmacies report them, and entries can be wrong, late or missing. "
    "Ask the pharmacy about an entry.",
    "You may store this report in the patient's health record. Share it only with those who treat the patient or "
    "coordinate the patient's care. You may discuss it with the patient, but not with the patient's agent or employer. "
    "Do not give the report to the patient, who can request a copy from the program.",
)
"""Rules 91 and 103. Every report carries these texts."""
_PATIENT_NOTICES: Final = (
    NOTICES[0],
    "This is your own copy. If an entry is wrong, ask the pharmacy that reported it to correct it.",
)
"""Rule 104. A patient may do what they like with their copy."""
_INVESTIGATOR_NOTICES: Final = (
    NOTICES[0],
    "Use this report only for its case. Do not hand it over to the patient, and do not put it where others can read it. "
    "Patients get their own copy from the program.",
)
"""Rule 103 lets those who treat a patient discuss the report. That is no advice for an investigation."""
_NOTICES_OF: Final = {
    "patient": _PATIENT_NOTICES,
    "investigator": _INVESTIGATOR_NOTICES,
    "examiner": _INVESTIGATOR_NOTICES,
}
_CLINICAL: Final = frozenset({"treating", "examiner", "administrator"})
"""Who sees amounts of opioids and indicators (rule 98)."""
_RULES: Final[tuple[Rule, ...]] = ("prescribers_and_dispensers", "opioid_with_benzodiazepine", "daily_mme")
_RULES_FOR_ANIMALS: Final = _RULES[:1]
"""The factors of MME and the warning against benzodiazepines are made for people."""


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
    born_on: Collection[str] = ()
    """Birth dates of the people besides that of the criteria. The newest records are searched by them."""
    records: Sequence[Row] | None = None
    """All records of the people, also the newest, if they were read already."""


async def build_report(tx: Transaction, request: ReportRequest, policy: Policy, *, now: datetime) -> HistoryReport:
    """Return the history of a patient, with the fields that this audience may see.

    Raises:
        Refuse: There are more fills than a report can hold.
    """
    period, today = request.period, policy.local_date(now)
    is_clinical, is_patient = request.audience in _CLINICAL, request.audience == "patient"
    read = await _dispensed(tx, request, policy, today)
    known = await completeness(tx, read.complete_to, now)
    read = replace(read, complete_to=known.missing_from)
    supplies = [one.supply for one in (*read.supplies, *(read.earlier or ()))]
    is_animal = any(map(is_for_animal, (*read.supplies[:1], *(read.earlier or ())[:1])))
    missing = cautions.about_missing(read, request.similar) if is_clinical else []
    span, limits = Span(period.from_on, min(period.to_on, today), period.to_on >= today), report_policy(policy)
    rules = _RULES_FOR_ANIMALS if is_animal else _RULES
    assessed = [assess(rule, supplies, span, limits, is_whole=not missing) for rule in rules if is_clinical]
    found = _listed(read, span, assessed)
    found.sort(key=lambda one: one.supply.ends_on < today)  # what the patient still has comes first, then the newest
    report = await _report_of(tx, request, found, policy, now=now, known=known)
    newest = max(found, key=lambda one: one.record.filled_on, default=None)
    similar = request.similar if is_clinical else None
    shown: dict[str, object] = {
        "patient": None if newest is None else reported_patient(newest, report.patients or (), similar, today),
        "patients": None,
    }
    if is_clinical:
        numbers = {one.record.key: no for no, one in enumerate(found, start=1)}
        indicators = tuple(indicators_in(assessed, numbers, limits))
        is_clear = not is_animal and all(one.is_complete for one in assessed)
        doubts = cautions.about_patient(report, assessed, numbers, missing, span, is_animal=is_animal)
        shown |= {
            "thresholds": thresholds_of(limits),
            "indicators": indicators if indicators or is_clear else None,
            "assessments": tuple(map(assessment_of, assessed)),
            "cautions": doubts,
            "notices": _notices(request, doubts),
        }
        if not is_animal:
            amounts = _amounts(request, supplies, assessed, today, is_whole=not missing)
            shown["summary"] = report.summary.model_copy(update=amounts)
            stated = facts.facts_of(found, report.fills, span)
            stated += facts.about_dose(assessed[-1], span, limits.alert_daily_mme)
            if request.audience == "treating":
                stated += await facts.about_animals(tx, _owner(request, found), span)
            shown["facts"] = tuple(stated)
    if is_patient or request.audience == "administrator":
        shown["access"] = await who_looked(tx, request.people, policy, is_for_patient=is_patient)
    if request.audience == "administrator":
        shown["alerts"] = await posted_alerts(tx, request.people, policy)
    return report.model_copy(update=shown)


async def _dispensed(tx: Transaction, request: ReportRequest, policy: Policy, today: date) -> Dispensings:
    """Return the supplies that this audience may see. Investigators get only those of the approved period (rules 97, 98)."""
    is_investigator, is_administrator = request.audience == "investigator", request.audience == "administrator"
    read = await dispensed_to(
        tx,
        request.people,
        born_on={request.criteria.date_of_birth.isoformat(), *request.born_on} if request.criteria else (),
        from_on=request.period.from_on,
        to_on=request.period.to_on,
        policy=policy,
        today=today,
        with_earlier=not is_investigator,
        rows=request.records,
    )
    found = shown_to(read.supplies, is_administrator=is_administrator)
    if is_investigator:
        barred = await treatment_programmes(tx, found)
        found = [one for one in found if one.record.dispenser not in barred]
    earlier = read.earlier and shown_to(read.earlier, is_administrator=is_administrator)
    return Dispensings(found, read.complete_to, earlier)


def _owner(request: ReportRequest, found: Sequence[Dispensed]) -> set[Person]:
    """Return the written forms of the patient. Without a fill in the period, the user has typed the only one."""
    forms = {Person(*dispensed.row[6:12]) for dispensed in found}
    if forms or (asked := request.criteria) is None:
        return forms
    return {Person(asked.last_name, asked.first_name, asked.date_of_birth.isoformat(), "", asked.zip or "")}


def _listed(read: Dispensings, span: Span, assessed: Sequence[Assessed]) -> list[Dispensed]:
    """Return the fills of the period, and earlier ones that reach into it or that an indicator names."""
    named = {cause.key for one in assessed for time in one.times for cause in time.causes}
    return [*read.supplies, *(one for one in read.earlier or () if span.meets(one.supply) or one.supply.key in named)]


async def list_fills(
    tx: Transaction,
    request: ReportRequest,
    found: Sequence[Dispensed],
    policy: Policy,
    *,
    now: datetime,
    complete_to: datetime | None = None,
) -> HistoryReport:
    """Return a report of these fills in this order, whoever the patients are."""
    return await _report_of(tx, request, found, policy, now=now, known=await completeness(tx, complete_to, now))


async def _report_of(
    tx: Transaction,
    request: ReportRequest,
    found: Sequence[Dispensed],
    policy: Policy,
    *,
    now: datetime,
    known: Completeness,
) -> HistoryReport:
    is_clinical, is_patient = request.audience in _CLINICAL, request.audience == "patient"
    identities = identities_of(sorted(found, key=lambda one: one.record.filled_on, reverse=True))
    today = policy.local_date(now)
    prescribers = prescribers_of(found)
    pharmacies = await with_duties(tx, await pharmacies_of(tx, found), policy, today)
    missing_days = await find_missing_days(tx, pharmacies, request.period)
    numbers = {one.record.key: no for no, one in enumerate(found, start=1)}
    fills = tuple(
        fill_of(no, one, identities, prescribers, pharmacies, is_clinical=is_clinical, numbers=numbers)
        for no, one in enumerate(found, start=1)
    )
    doubts = cautions.about_fills(fills, is_pending=known.is_doubtful) + cautions.about_animals(found)
    doubts += cautions.about_switch(policy.first_day, today) + missing_days.cautions
    return HistoryReport(
        report_id=request.report_id,
        made_at=now.astimezone(policy.zone),
        complete_to=known.complete_to.astimezone(policy.zone),
        criteria=request.criteria,
        period=request.period,
        made_for=request.made_for,
        role=request.role,
        on_behalf_of=request.on_behalf_of,
        state=policy.state_name,
        subject=request.subject or None,
        patients=tuple(identities.values()),
        summary=_summary(found),
        cautions=doubts,
        fills=fills,
        prescribers=tuple(_without(one, "dea", "npi") if is_patient else one for one in prescribers.values()),
        pharmacies=tuple(
            _without(one, "reported_to", "resumed_to", *(("dea", "npi", "ncpdp") if is_patient else ()))
            if not is_clinical
            else one
            for one in missing_days.pharmacies.values()
        ),
        notices=_notices(request, doubts),
    )


def _notices(request: ReportRequest, doubts: Sequence[Caution]) -> tuple[str, ...]:
    """Return the texts of a report. They repeat the cautions, because a client of version 0.1.0 does not know that field."""
    return *_NOTICES_OF.get(request.audience, NOTICES), *(one.text for one in doubts)


def _summary(found: Sequence[Dispensed]) -> Summary:
    return Summary(
        prescriptions=len({one.record.key[:2] for one in found}),
        fills=len(found),
        prescribers=len({one.record.prescriber for one in found}),
        pharmacies=len({one.record.dispenser for one in found}),
        private_pay=sum(one.row["payment_type"] == "01" for one in found),
    )


def _amounts(
    request: ReportRequest, supplies: Sequence[Supply], assessed: Sequence[Assessed], today: date, *, is_whole: bool
) -> Mapping[str, object]:
    """Return the clinical part of the summary. A period in the past lacks the fills that may be active today."""
    _, overlap, mme = assessed
    is_current = request.period.to_on >= today
    is_complete = is_whole and is_current and all(one.may_end_on < today for one in mme.unassessed)
    active = mme_on(supplies, today)
    return {
        "active_mme": None if request.audience == "examiner" and not is_current else round(float(active), 1),
        "mme_is_complete": is_complete,
        "overlap_days": None if overlap.result == "cannot_tell" else int(overlap.highest),
    }


def _without(one: Registrant, *names: str) -> Registrant:
    """Return a prescriber or a pharmacy without what this audience may not see."""
    return one.model_copy(update=dict.fromkeys(names))
