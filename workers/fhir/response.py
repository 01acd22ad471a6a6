"""Write a history as FHIR R4 resources, as the guide of HL7 for these programmes describes them."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import date
from functools import cached_property
from typing import Final
from uuid import NAMESPACE_URL, uuid5

from pydantic import JsonValue

from handlers.history.fills import PAYMENTS
from messages.history_report import (
    Caution,
    Fact,
    Fill,
    HistoryAnswer,
    HistoryReport,
    Identity,
    Indicator,
    ListedPerson,
    Pharmacy,
    Prescriber,
    Similar,
)
from messages.values.identifier_systems import DEA, NPI
from messages.values.identifiers import npi_is_valid
from messages.values.sentences import joined
from workers.fhir.elements import ANIMAL
from workers.patient_report.assessments import cannot_tell, not_reached
from workers.patient_report.fills import daily_dose, drug_name, group_by_product, has_unknown_mme, remarks
from workers.patient_report.gaps import cautions_of, has_mme, included, is_weak, late_pharmacies, notices_of, similar_to
from workers.patient_report.wording import comparison, count, number

Json = dict[str, JsonValue]

_EXTENSION: Final = "http://hl7.org/fhir/us/pdmp/StructureDefinition/pdmp-"
_CODES: Final = "http://terminology.hl7.org/CodeSystem/PMIX"
_ABSENT: Final = "http://hl7.org/fhir/StructureDefinition/data-absent-reason"
_NCPDP: Final = "http://terminology.hl7.org/CodeSystem/NCPDPProviderIdentificationNumber"
_US_CORE: Final = "http://hl7.org/fhir/us/core/StructureDefinition/us-core-"
_PROFILES: Final = {
    "Bundle": f"{_EXTENSION}bundle-history-result",
    "Patient": f"{_EXTENSION}patient",
    "Organization": f"{_EXTENSION}organization-pharmacy",
    "MedicationDispense": f"{_EXTENSION}medicationdispense",
    "Practitioner": f"{_US_CORE}practitioner",
    "MedicationRequest": f"{_US_CORE}medicationrequest",
}
_ONE_STATE: Final = "Other states were not searched."
_ISSUES: Final = {
    "complete": ("information", "informational", "complete"),
    "choose": ("warning", "multiple-matches", "deferred"),
    "no-data": ("information", "informational", "no-data"),
    "disallowed": ("error", "forbidden", "disallowed"),
    "deferred": ("information", "informational", "deferred"),
    "error": ("error", "exception", "error"),
    "remark": ("information", "informational", ""),
    "incomplete": ("warning", "incomplete", "error"),
    "timeout": ("error", "timeout", "error"),
    "throttled": ("error", "throttled", "error"),
}
"""For each outcome the severity, the type of the issue, and the status that other programmes use (PMIX)."""
_ALERTS: Final = {
    "prescribers_and_dispensers": ("03", "Several prescribers and pharmacies"),
    "opioid_with_benzodiazepine": ("04", "Opioid and benzodiazepine at the same time"),
    "daily_mme": ("05", "Morphine equivalents a day"),
}
_NDC: Final = re.compile(r"(?!99999)[0-9]{11}")
"""Pharmacies give compounds numbers of their own, which begin with 99999."""
_ORIGINS: Final = frozenset({"01", "02", "03", "04", "05", "06", "99"})
"""The codes of ASAP's DSP12 that PMIX has too."""
_REGION: Final = re.compile(r"(?P<state>[A-Za-z]{2})(?: (?P<zip>[0-9-]{5,10}))?|(?P<only_zip>[0-9-]{5,10})")
_GENDERS: Final = {"F": "female", "M": "male", "U": "unknown"}
_PAYMENT_CODES: Final = {text: code for code, text in PAYMENTS.items()}


def issue(outcome: str, text: str) -> Json:
    """Return one issue of an OperationOutcome."""
    severity, code, status = _ISSUES[outcome]
    details: Json = {"coding": [_coding(f"{_CODES}StatusCode", status)]} if status else {}
    return _of(severity=severity, code=code, details=details, diagnostics=_plain(text))


def outcome_only(outcome: str, text: str) -> Json:
    """Return an answer without any history."""
    return {"resourceType": "Parameters", "parameter": [_outcome([issue(outcome, text)])]}


def as_parameters(answer: HistoryAnswer, source: str, *, lists_persons: bool = False, link: str = "") -> Json:
    """Return the answer to a question. ``source`` is the address of this server.

    ``lists_persons`` adds possible and similar persons in parameters that the guide does not have. ``link`` is the page on
    which the user chooses a person.
    """
    report = answer.report
    parameters = _without_history(answer, link) if report is None else _with_history(report, answer.persons, source)
    if lists_persons and (persons := answer.persons if report is None else similar_to(report, answer.persons)):
        parameters = [{"name": "request-id", "valueString": answer.request_id}, *map(_listed, persons), *parameters]
    return {"resourceType": "Parameters", "parameter": [*parameters]}


def _without_history(answer: HistoryAnswer, link: str) -> list[Json]:
    """Say why there is none. Drugs of several persons must not be shown (rule 83)."""
    pending = [issue("incomplete", answer.text or "")] if answer.complete_to else []
    if pending and answer.outcome == "no-data":
        return [_outcome([*pending, issue("remark", _ONE_STATE)])]
    if answer.outcome != "choose":
        text = answer.text or "There is no history."
        return [_outcome([issue(answer.outcome, f"{text} {_ONE_STATE}" if answer.outcome == "no-data" else text)])]
    exact = [one for one in answer.persons if one.is_exact]
    facts = {
        "animal_name": "the animal's name",
        "middle_name": "the middle name",
        "gender": "gender",
        "town": "the ZIP code",
    }
    apart = [name for field, name in facts.items() if len({getattr(one, field) for one in exact}) > 1]
    advice = f"They differ, so send {' and '.join(apart)}." if apart else "They have the same name and birth date."
    differing = [*dict.fromkeys(fact for one in exact if one.likeness for fact in one.differs or ())]
    if differing and not apart:
        advice += f" Their records differ in {joined(differing)}."
    if not exact:
        advice = "None fits exactly. Check name and birth date, and leave out a ZIP code that may be new."
    text = f"It is not certain which patient is meant (possible: {len(answer.persons)}). {advice}"
    if link:
        text += " Or let the user open the link, sign in and choose."
    else:
        text += " Or send list-persons to get the possible persons, and let the user choose."
    outcome = _outcome([issue("choose", f"{text} {_ONE_STATE}"), *pending])
    return [{"name": "pdmp-history-link", "valueUrl": link}, outcome] if link else [outcome]


def _with_history(report: HistoryReport, listed: Sequence[ListedPerson], source: str) -> list[Json]:
    """Return data and outcome. Beside a warning, no issue has the status "complete" or "no-data"."""
    period = report.period
    warnings = [issue("incomplete", text) for text in _warnings(report, listed)]
    late = [
        issue("incomplete", f"{one.pharmacy.name} has not yet reported its fills after {one.pharmacy.reported_to}.")
        for one in late_pharmacies(report)
    ]
    status = "remark" if warnings or late else "complete"
    told = [issue("remark", text) for text in _remarks(report, listed)]
    told += [issue(status, text) for text in (*_findings(report), *notices_of(report))]
    scope = f"{included(report)} {_ONE_STATE}"
    if not report.fills:
        nothing = f"No fills from {period.from_on} to {period.to_on} were found. {scope}"
        return [_outcome([*warnings, issue("remark" if warnings else "no-data", nothing), *told])]
    data: Json = {
        "extension": [
            {"url": f"{_EXTENSION}activity-period-extension", "valuePeriod": _period(period.from_on, period.to_on)}
        ],
        "name": "pdmp-history-data",
        "resource": _History(report, source).bundle(),
    }
    return [data, _outcome([*warnings, *told, issue("remark", scope), *late])]


def _outcome(issues: list[Json]) -> Json:
    return {"name": "outcome", "resource": {"resourceType": "OperationOutcome", "issue": [*issues]}}


def _warnings(report: HistoryReport, listed: Sequence[ListedPerson]) -> Iterator[str]:
    for caution in cautions_of(report, listed):
        label = "Not assessed" if caution.code in ("unknown_drug", "unknown_dose") else "Concerns"
        yield _with_fills(caution, label, report)
    if open_questions := cannot_tell(report):
        yield f"Cannot tell: {' '.join(open_questions)}"


def _remarks(report: HistoryReport, listed: Sequence[ListedPerson]) -> Iterator[str]:
    """Yield what is no warning: the plain facts, and that there are weakly similar persons, who are not named unasked."""
    yield from (_with_fills(fact, "Concerns", report) for fact in report.facts or ())
    for person in filter(is_weak, similar_to(report, listed)):
        yield f"A similar record is probably another person's, and is not included. {comparison(person)}".rstrip()


def _with_fills(statement: Caution | Fact, label: str, report: HistoryReport) -> str:
    named = []
    for fills in group_by_product(fill for fill in report.fills if fill.no in statement.fills):
        references = ", ".join(f"MedicationDispense-{fill.no}" for fill in fills)
        named.append(f"{drug_name(fills[0])} ({references})")
    return f"{statement.text} {label}: {', '.join(named)}." if named else statement.text


def _findings(report: HistoryReport) -> Iterator[str]:
    if report.fills and (mme := report.summary.active_mme):
        yield f"Active today: {'' if report.summary.mme_is_complete else 'at least '}{number(mme)} MME a day."
    if report.fills and (sentences := not_reached(report)):
        yield f"Below threshold in these fills: {' '.join(sentences)}"


def _listed(one: ListedPerson | Similar) -> Json:
    patient = _of(resourceType="Patient", **_person(one, one.gender), address=[{"city": one.town}] if one.town else [])
    parts: list[JsonValue] = [{"name": "no", "valuePositiveInt": one.no}, {"name": "patient", "resource": patient}]
    parts += [{"name": "likeness", "valueCode": one.likeness}] if one.likeness else []
    parts += [{"name": "agrees", "valueString": fact} for fact in one.agrees or ()]
    parts += [{"name": "differs", "valueString": fact} for fact in one.differs or ()]
    return {"name": "person", "part": parts}


def _person(one: Identity | ListedPerson | Similar, gender: str) -> Json:
    """Return the elements that describe a patient. Sex and birth date in an animal's record may be those of its owner."""
    name = _name(one.last_name, one.first_name, one.middle_name)
    if "given" not in name:
        name |= {"given": [None], "_given": [_unknown()]}
    if one.animal_name is None:
        return {"name": [name], "gender": _GENDERS.get(gender, "other"), "birthDate": str(one.date_of_birth)}
    species: Json = {"coding": [_coding(f"{_CODES}SpeciesTypeCode", "02", "Veterinary Patient")]}
    return {
        "extension": [{"url": ANIMAL, "extension": [{"url": "species", "valueCodeableConcept": species}]}],
        "name": [_name(one.last_name, one.animal_name or "Unnamed animal")],
        "gender": "unknown",
        "_birthDate": _unknown(),
        "contact": [{"relationship": [{"text": "owner"}], "name": name}],
    }


def _name(family: str, *given: str) -> Json:
    name: Json = {"family": family} if family else {"_family": _unknown()}
    return name | _of(given=[part for part in given if part])


def _unknown() -> Json:
    """Return what stands for a required value that nobody reported."""
    return {"extension": [{"url": _ABSENT, "valueCode": "unknown"}]}


@dataclass(frozen=True)
class _History:
    """Write one report. Resources refer to each other by addresses that are made from their numbers."""

    report: HistoryReport
    source: str

    def bundle(self) -> Json:
        report, patient = self.report, self.report.patient
        entries = [
            *(self._patient(one) for one in (patient.identities if patient else ())),
            *(self._pharmacy(one) for one in report.pharmacies),
            *(self._prescriber(one) for one in report.prescribers),
            *(self._prescription(one) for one in self._prescriptions.values()),
            *(self._dispensed(one) for one in report.fills),
            *(self._indicator(no, one) for no, one in enumerate(report.indicators or (), start=1)),
        ]
        return {"resourceType": "Bundle", "meta": self._meta("Bundle"), "type": "collection", "entry": [*entries]}

    @cached_property
    def _prescriptions(self) -> dict[tuple[int, str], Fill]:
        """Return one fill of each prescription."""
        return {(one.pharmacy, one.prescription_number): one for one in self.report.fills}

    def _address(self, kind: str, no: int) -> str:
        return uuid5(NAMESPACE_URL, f"{self.source}/{self.report.report_id}/{kind}/{no}").urn

    def _link(self, kind: str, no: int) -> Json:
        return {"reference": self._address(kind, no)}

    def _meta(self, kind: str) -> Json:
        return _of(source=self.source, profile=[_PROFILES[kind]] if kind in _PROFILES else [])

    def _identifiers(self, one: Pharmacy | Prescriber) -> list[Json]:
        """Return the numbers. US Core requires one, and forbids an NPI with a wrong check digit."""
        numbers = {NPI: one.npi if npi_is_valid(one.npi or "") else None, DEA: one.dea}
        if isinstance(one, Pharmacy):
            numbers[_NCPDP] = one.ncpdp
        if not any(numbers.values()):
            numbers[self.source] = f"{self.report.report_id}-{type(one).__name__.lower()}-{one.no}"
        return [{"system": system, "value": value} for system, value in numbers.items() if value]

    def _contact(self, one: Pharmacy | Prescriber) -> Json:
        return {
            "identifier": [*self._identifiers(one)],
            "telecom": [{"system": "phone", "value": one.phone}] if one.phone else [],
            "address": [_postal(one.address)] if one.address else [],
        }

    def _entry(self, kind: str, no: int, **elements: JsonValue) -> Json:
        head: Json = {"resourceType": kind, "id": f"{kind}-{no}", "meta": self._meta(kind)}
        return {"fullUrl": self._address(kind, no), "resource": head | _of(**elements)}

    def _patient(self, one: Identity) -> Json:
        newest = self.report.patient
        assert newest is not None, "the identity is one of this patient"
        address = _of(postalCode=one.zip)
        if one.zip == newest.zip[:5]:
            address |= _of(line=[newest.street] if newest.street else [], city=newest.town, state=newest.state)
        return self._entry(
            "Patient", one.no,
            identifier=[{"system": self.source, "value": f"{self.report.report_id}-{one.no}"}],
            **_person(one, newest.gender),
            address=[address] if address else [],
        )  # fmt: skip

    def _pharmacy(self, one: Pharmacy) -> Json:
        return self._entry("Organization", one.no, active=True, name=one.name, **self._contact(one))

    def _prescriber(self, one: Prescriber) -> Json:
        name = _of(text=one.name) | _name(one.last_name, one.first_name, one.middle_name)
        return self._entry("Practitioner", one.no, name=[name], **self._contact(one))

    def _prescription(self, one: Fill) -> Json:
        refills = one.refills_authorized
        written_on = None if "written_on_unknown" in one.marks else one.written_on
        return self._entry(
            "MedicationRequest", one.no, status="unknown", intent="order", medicationCodeableConcept=_drug(one),
            subject=self._link("Patient", one.identity), authoredOn=_day(written_on),
            requester=self._link("Practitioner", one.prescriber),
            dispenseRequest={} if refills is None else {"numberOfRepeatsAllowed": refills},
        )  # fmt: skip

    def _dispensed(self, one: Fill) -> Json:
        pharmacy = next(known for known in self.report.pharmacies if known.no == one.pharmacy)
        actor = self._link("Organization", one.pharmacy) | _of(display=pharmacy.name)
        actor["identifier"] = self._identifiers(pharmacy)[0]
        prescription = self._prescriptions[one.pharmacy, one.prescription_number]
        number: Json = {"value": one.prescription_number}
        part = _coding("http://terminology.hl7.org/CodeSystem/v3-ActCode", "RFP" if one.fill_number else "FFP")
        notes = [
            *remarks(one, self.report),
            *([daily_dose([one])] if one.daily_doses and one.mme_per_day else []),
        ]
        if has_mme(self.report) and has_unknown_mme(one):
            notes.append("MME may be higher" if one.mme_per_day else "MME unknown")
        payment = _coding(f"{_CODES}MethodofPayment", _PAYMENT_CODES.get(one.payment, "99"))
        origin = _coding(f"{_CODES}TransmissionFormRxOriginCodeType", one.origin)
        days: Json = {"_value": _unknown()} if "days_supply_unknown" in one.marks else {"value": one.days_supply}
        sold_on = one.sold_on
        if sold_on and sold_on < one.filled_on:  # FHIR forbids this order, and either date may be the wrong one
            notes.append(f"reported as sold on {sold_on}, before it was filled")
            sold_on = None
        return self._entry(
            "MedicationDispense", one.no,
            extension=[
                # The first fill has the number 0, but the type of this extension begins with 1.
                *_extension("rx-fill-number", valuePositiveInt=one.fill_number or None),
                *_extension("rx-transmission-method", valueCoding=origin if one.origin in _ORIGINS else None),
                *_extension("mme", valueDecimal=one.mme_per_day or None),
                *_extension("method-of-payment", valueCoding=payment if one.payment else None),
            ],
            identifier=[number], status="completed", medicationCodeableConcept=_drug(one),
            subject=self._link("Patient", one.identity), performer=[{"actor": actor}],
            authorizingPrescription=[self._link("MedicationRequest", prescription.no) | {"identifier": number}],
            quantity={"value": float(one.quantity), "unit": one.unit or "units"},
            daysSupply=days | {"unit": "days"},
            whenPrepared=str(one.filled_on), whenHandedOver=_day(sold_on), _whenHandedOver=None if sold_on else _unknown(),
            type={"coding": [part], "text": f"Partial fill {one.partial_fill}"} if one.partial_fill else None,
            note=[{"text": _plain(text[0].upper() + text[1:])} for text in notes],
        )  # fmt: skip

    def _indicator(self, no: int, one: Indicator) -> Json:
        code, text = _ALERTS[one.rule]
        return self._entry(
            "DetectedIssue", no, status="final",
            code={"coding": [_coding(f"{_CODES}PatientAlertCatCode", code)], "text": text},
            patient=self._link("Patient", 1), identifiedPeriod=_period(one.day, one.last_day),
            implicated=[self._link("MedicationDispense", fill) for fill in one.fills],
            detail=_plain(self._detail(one)),
        )  # fmt: skip

    def _detail(self, one: Indicator) -> str:
        is_exact = any(known.rule == one.rule and known.is_complete for known in self.report.assessments or ())
        text = f"{count(int(one.value), 'day')} with an opioid and a benzodiazepine."
        if one.rule == "daily_mme":
            when = "today" if one.last_day >= self.report.made_on else "at the peak"
            text = f"{number(one.value)} MME a day {when}. The threshold is {number(one.threshold)} MME a day."
        elif one.rule == "prescribers_and_dispensers":
            pharmacies = len({fill.pharmacy for fill in self.report.fills if fill.no in one.fills})
            text = f"{count(int(one.value), 'prescriber')} and {count(pharmacies, 'pharmacy', 'pharmacies')}"
            if limits := self.report.thresholds:
                text += (
                    f" within {limits.window_days} days. The threshold is {limits.prescribers} and {limits.pharmacies}."
                )
        return text if is_exact else f"At least {text}"


def _drug(one: Fill) -> Json:
    """Name a drug. A compound has no NDC, and that of an ingredient would name another product."""
    reported = _coding("http://hl7.org/fhir/sid/ndc", one.ndc) | {"userSelected": True}
    return _of(
        coding=[reported] if not one.is_compound and _NDC.fullmatch(one.ndc) else [], text=_plain(drug_name(one))
    )


def _plain(text: str) -> str:
    return text.replace("\u00a0", " ")


def _postal(written: str) -> Json:
    """Return an address that ``written_address`` joined. Without its state or ZIP code, nothing tells town from street."""
    *lines, last = written.split(", ")
    if not (region := _REGION.fullmatch(last)):
        return {"text": written}
    town = lines.pop() if lines and not any(map(str.isdigit, lines[-1])) else ""
    street: list[JsonValue] = [", ".join(lines)] if lines else []
    return _of(
        text=written, line=street, city=town, state=region["state"], postalCode=region["zip"] or region["only_zip"]
    )


def _extension(name: str, **value: JsonValue) -> list[Json]:
    return [{"url": f"{_EXTENSION}extension-{name}", **value}] if _of(**value) else []


def _coding(system: str, code: str, display: str = "") -> Json:
    return _of(system=system, code=code, display=display)


def _period(first: date, last: date) -> Json:
    return {"start": str(first), "end": str(last)}


def _day(day: date | None) -> str | None:
    return None if day is None else str(day)


def _of(**elements: JsonValue) -> Json:
    """Return the elements that have a value. FHIR allows no empty ones."""
    return {name: value for name, value in elements.items() if value not in (None, "", [], {})}
