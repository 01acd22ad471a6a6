"""Build the FHIR R4 Bundle with the prescription history of a patient report, following HL7's implementation guide for PDMPs.

A fill is one dispensation of a prescription, and becomes a MedicationDispense. An indicator is a risk threshold that
the patient reached, and becomes a DetectedIssue.

In FHIR, a key with a leading underscore carries the extensions of the element of that name.
"""

import re
from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import date
from functools import cached_property
from typing import Final
from uuid import NAMESPACE_URL, uuid5

from pydantic import JsonValue

from frontends.fhir.elements import ANIMAL
from frontends.patient_report.assessments import describe_provider_threshold
from frontends.patient_report.fills import describe_daily_dose, drug_name, has_unknown_mme, remarks
from frontends.patient_report.gaps import has_mme
from frontends.patient_report.wording import count, format_number
from handlers.history.contents.fills import PAYMENTS
from messages.history_report import (
    Fill,
    HistoryReport,
    Identity,
    Indicator,
    ListedPerson,
    Pharmacy,
    Prescriber,
    Similar,
)
from messages.values.date_display import format_date
from messages.values.identifier_systems import DEA, NPI
from messages.values.identifiers import npi_is_valid
from store.fill_rows import normalize_prescription_number

type Json = dict[str, JsonValue]

PDMP_DEFINITIONS: Final = "http://hl7.org/fhir/us/pdmp/StructureDefinition/pdmp-"
PMIX_CODES: Final = "http://terminology.hl7.org/CodeSystem/PMIX"
_ABSENT: Final = "http://hl7.org/fhir/StructureDefinition/data-absent-reason"
_NCPDP: Final = "http://terminology.hl7.org/CodeSystem/NCPDPProviderIdentificationNumber"
_US_CORE: Final = "http://hl7.org/fhir/us/core/StructureDefinition/us-core-"
_PROFILES: Final = {
    "Bundle": f"{PDMP_DEFINITIONS}bundle-history-result",
    "Patient": f"{PDMP_DEFINITIONS}patient",
    "Organization": f"{PDMP_DEFINITIONS}organization-pharmacy",
    "MedicationDispense": f"{PDMP_DEFINITIONS}medicationdispense",
    "Practitioner": f"{_US_CORE}practitioner",
    "MedicationRequest": f"{_US_CORE}medicationrequest",
}
_ALERTS: Final = {
    "prescribers_and_dispensers": ("03", "Multiple prescribers and pharmacies"),
    "opioid_with_benzodiazepine": ("04", "Opioid and benzodiazepine overlap"),
    "daily_mme": ("05", "Daily morphine milligram equivalents (MME)"),
}
"""For each indicator: its PMIX alert code and its label."""
_NDC: Final = re.compile(r"(?!99999)[0-9]{11}")
"""Pharmacies give compounds numbers of their own, which begin with 99999."""
_ORIGINS: Final = frozenset({"01", "02", "03", "04", "05", "06", "99"})
"""The codes for how a prescription was transmitted (field DSP12 of the ASAP format) that PMIX has too."""
_STATE_AND_ZIP: Final = re.compile(r"(?P<state>[A-Za-z]{2})(?: (?P<zip>[0-9-]{5,10}))?|(?P<only_zip>[0-9-]{5,10})")
_GENDERS: Final = {"F": "female", "M": "male", "U": "unknown", "": "unknown"}
_PAYMENT_CODES: Final = {text: code for code, text in PAYMENTS.items()}
_OTHER_PAYMENT: Final = "99"


def describe_patient(person: Identity | ListedPerson | Similar, gender: str) -> Json:
    """Return the elements that describe a patient. Sex and birth date in an animal's record may be those of its owner."""
    name = _name(person.last_name, person.first_name, person.middle_name)
    if "given" not in name:
        name |= {"given": [None], "_given": [_unknown_value()]}
    if person.animal_name is None:
        return {"name": [name], "gender": _GENDERS.get(gender, "other"), "birthDate": str(person.date_of_birth)}
    species: Json = {"coding": [build_coding(f"{PMIX_CODES}SpeciesTypeCode", "02", "Veterinary Patient")]}
    return {
        "extension": [{"url": ANIMAL, "extension": [{"url": "species", "valueCodeableConcept": species}]}],
        "name": [_name(person.last_name, person.animal_name or "Unnamed animal")],
        "gender": "unknown",
        "_birthDate": _unknown_value(),
        "contact": [{"relationship": [{"text": "owner"}], "name": name}],
    }


def _name(family: str, *given_names: str) -> Json:
    name: Json = {"family": family} if family else {"_family": _unknown_value()}
    return name | omit_empty(given=[given_name for given_name in given_names if given_name])


def _unknown_value() -> Json:
    """Return FHIR's placeholder for a required value that nobody reported."""
    return {"extension": [{"url": _ABSENT, "valueCode": "unknown"}]}


@dataclass(frozen=True)
class BundleBuilder:
    """Builds the Bundle of one report. Resources refer to each other by URNs that are derived from their numbers."""

    report: HistoryReport
    source: str

    def bundle(self) -> Json:
        """Return the Bundle with all resources of the report."""
        report = self.report
        identities = report.patient.identities if report.patient else ()
        entries = [self._patient(identity) for identity in identities]
        entries += [self._pharmacy(pharmacy) for pharmacy in report.pharmacies]
        entries += [self._prescriber(prescriber) for prescriber in report.prescribers]
        entries += [self._prescription(fill) for fill in report.fills if self._prescriptions[fill.no] is fill]
        entries += [self._dispense(fill) for fill in report.fills]
        for position, indicator in enumerate(report.indicators or (), start=1):
            entries.append(self._indicator(position, indicator))
        return {"resourceType": "Bundle", "meta": self._meta("Bundle"), "type": "collection", "entry": [*entries]}

    @cached_property
    def _prescriptions(self) -> dict[int, Fill]:
        """Return for each fill's number the fill that stands for its prescription."""
        return {
            fill.no: _choose_prescription(fill, fills) for fills in _group_alike(self.report.fills) for fill in fills
        }

    def _resource_url(self, resource_type: str, resource_number: int) -> str:
        return uuid5(NAMESPACE_URL, f"{self.source}/{self.report.report_id}/{resource_type}/{resource_number}").urn

    def _reference(self, resource_type: str, resource_number: int) -> Json:
        return {"reference": self._resource_url(resource_type, resource_number)}

    def _meta(self, resource_type: str) -> Json:
        return omit_empty(source=self.source, profile=[_PROFILES[resource_type]] if resource_type in _PROFILES else [])

    def _identifiers(self, provider: Pharmacy | Prescriber) -> list[Json]:
        """Return the identifiers. US Core requires at least one, and forbids an NPI with a wrong check digit."""
        numbers = {NPI: provider.npi if npi_is_valid(provider.npi or "") else None, DEA: provider.dea}
        if isinstance(provider, Pharmacy):
            numbers[_NCPDP] = provider.ncpdp
        if not any(numbers.values()):
            numbers[self.source] = f"{self.report.report_id}-{type(provider).__name__.lower()}-{provider.no}"
        return [{"system": system, "value": value} for system, value in numbers.items() if value]

    def _contact(self, provider: Pharmacy | Prescriber) -> Json:
        return {
            "identifier": [*self._identifiers(provider)],
            "telecom": [{"system": "phone", "value": provider.phone}] if provider.phone else [],
            "address": [_parse_address(provider.address)] if provider.address else [],
        }

    def _entry(self, resource_type: str, resource_number: int, **elements: JsonValue) -> Json:
        head: Json = {
            "resourceType": resource_type,
            "id": f"{resource_type}-{resource_number}",
            "meta": self._meta(resource_type),
        }
        return {
            "fullUrl": self._resource_url(resource_type, resource_number),
            "resource": head | omit_empty(**elements),
        }

    def _patient(self, identity: Identity) -> Json:
        patient = self.report.patient
        assert patient is not None, "the identity is one of this patient"
        address = omit_empty(postalCode=identity.zip)
        if identity.zip == patient.zip[:5]:  # The report has only the patient's newest full address.
            address |= omit_empty(
                line=[patient.street] if patient.street else [], city=patient.town, state=patient.state
            )
        return self._entry(
            "Patient",
            identity.no,
            identifier=[{"system": self.source, "value": f"{self.report.report_id}-{identity.no}"}],
            **describe_patient(identity, patient.gender),
            address=[address] if address else [],
        )

    def _pharmacy(self, pharmacy: Pharmacy) -> Json:
        return self._entry("Organization", pharmacy.no, active=True, name=pharmacy.name, **self._contact(pharmacy))

    def _prescriber(self, prescriber: Prescriber) -> Json:
        name = omit_empty(text=prescriber.name) | _name(
            prescriber.last_name, prescriber.first_name, prescriber.middle_name
        )
        return self._entry("Practitioner", prescriber.no, name=[name], **self._contact(prescriber))

    def _prescription(self, fill: Fill) -> Json:
        refills = fill.refills_authorized
        return self._entry(
            "MedicationRequest",
            fill.no,
            status="unknown",
            intent="order",
            medicationCodeableConcept=_drug(fill),
            subject=self._reference("Patient", fill.identity),
            authoredOn=_format_date(_get_date_written(fill)),
            requester=self._reference("Practitioner", fill.prescriber),
            dispenseRequest={} if refills is None else {"numberOfRepeatsAllowed": refills},
        )

    def _dispense(self, fill: Fill) -> Json:
        """Return the MedicationDispense of a fill."""
        # All fills of a prescription share one MedicationRequest, which has the number of one of them.
        prescription_fill = self._prescriptions[fill.no]
        rx_identifier: Json = {"value": fill.prescription_number}
        prescription = self._reference("MedicationRequest", prescription_fill.no) | {"identifier": rx_identifier}
        days: Json = (
            {"_value": _unknown_value()} if "days_supply_unknown" in fill.marks else {"value": fill.days_supply}
        )
        notes = self._list_notes(fill)
        sold_on = fill.sold_on
        if sold_on and sold_on < fill.filled_on:  # FHIR forbids this order, and either date may be the wrong one.
            notes.append(f"reported as sold on {format_date(sold_on)}, which is before the fill date")
            sold_on = None
        return self._entry(
            "MedicationDispense",
            fill.no,
            extension=[*_fill_extensions(fill)],
            identifier=[rx_identifier],
            status="completed",
            medicationCodeableConcept=_drug(fill),
            subject=self._reference("Patient", fill.identity),
            performer=[{"actor": self._dispensing_pharmacy(fill)}],
            authorizingPrescription=[prescription],
            quantity={"value": float(fill.quantity), "unit": fill.unit or "units"},
            daysSupply=days | {"unit": "days"},
            whenPrepared=str(fill.filled_on),
            whenHandedOver=_format_date(sold_on),
            _whenHandedOver=None if sold_on else _unknown_value(),
            type=_partial_fill_type(fill),
            note=[{"text": normalize_spaces(text[0].upper() + text[1:])} for text in notes],
        )

    def _dispensing_pharmacy(self, fill: Fill) -> Json:
        """Return a reference to the pharmacy of a fill, with its name and its first identifier."""
        pharmacy = next(pharmacy for pharmacy in self.report.pharmacies if pharmacy.no == fill.pharmacy)
        reference = self._reference("Organization", fill.pharmacy) | omit_empty(display=pharmacy.name)
        reference["identifier"] = self._identifiers(pharmacy)[0]
        return reference

    def _list_notes(self, fill: Fill) -> list[str]:
        """Return what is unusual about a fill, and its daily dose."""
        # ``remarks`` yields the notes that the portal shows in the fill's row.
        notes = list(remarks(fill, self.report))
        # ``daily_doses`` has the daily amount of each ingredient. The note reads, for example, "40 mg/day".
        if fill.daily_doses and fill.mme_per_day:
            notes.append(describe_daily_dose([fill]))
        if has_mme(self.report) and has_unknown_mme(fill):
            notes.append("MME may be higher" if fill.mme_per_day else "MME unknown")
        return notes

    def _indicator(self, position: int, indicator: Indicator) -> Json:
        code, text = _ALERTS[indicator.rule]
        return self._entry(
            "DetectedIssue",
            position,
            status="final",
            code={"coding": [build_coding(f"{PMIX_CODES}PatientAlertCatCode", code)], "text": text},
            # An indicator concerns the whole patient, so it refers to the first of the patient's identities.
            patient=self._reference("Patient", 1),
            identifiedPeriod=build_period(indicator.day, indicator.last_day),
            implicated=[self._reference("MedicationDispense", fill_no) for fill_no in indicator.fills],
            detail=normalize_spaces(self._describe_indicator(indicator)),
        )

    def _describe_indicator(self, indicator: Indicator) -> str:
        """Describe an indicator. If some fills could not be assessed, its value is only a lower bound."""
        report = self.report
        assessments = report.assessments or ()
        is_exact = any(assessment.rule == indicator.rule and assessment.is_complete for assessment in assessments)
        if indicator.rule == "daily_mme":
            when = "today" if indicator.last_day >= report.made_on else "at its peak"
            text = (
                f"{format_number(indicator.value)} MME/day {when}. "
                f"The threshold is {format_number(indicator.threshold)} MME/day."
            )
        elif indicator.rule == "prescribers_and_dispensers":
            listed_pharmacies = {fill.pharmacy for fill in report.fills if fill.no in indicator.fills}
            pharmacies = indicator.pharmacies or len(listed_pharmacies)  # An older saved report has no count.
            text = f"{count(int(indicator.value), 'prescriber')} and {count(pharmacies, 'pharmacy', 'pharmacies')}"
            if limits := report.thresholds:
                text += f" within {limits.window_days} days. The threshold is {describe_provider_threshold(limits)}."
        else:
            text = f"{count(int(indicator.value), 'day')} with both an opioid and a benzodiazepine."
        return text if is_exact else f"At least {text}"


def _group_alike(fills: Iterable[Fill]) -> Iterable[list[Fill]]:
    """Group the fills that only the date written can tell apart. A dispenser may use one number for several prescriptions."""
    groups: dict[tuple[object, ...], list[Fill]] = defaultdict(list)
    for fill in fills:
        number = normalize_prescription_number(fill.prescription_number)
        groups[fill.pharmacy, number, fill.prescriber, fill.drug, fill.strength].append(fill)
    return groups.values()


def _choose_prescription(fill: Fill, alike: Sequence[Fill]) -> Fill:
    """Return the oldest fill of a fill's prescription. ``alike`` is the fill's group, newest first.

    A fill without a date written belongs to the latest prescription that had been written by then, if there is one.
    """
    written_on = _get_date_written(fill)
    if written_on is None:
        earlier = [other for other in alike if _get_date_written(other) and other.written_on <= fill.filled_on]
        written_on = max((other.written_on for other in earlier), default=None)
    return next(other for other in reversed(alike) if _get_date_written(other) == written_on)


def _get_date_written(fill: Fill) -> date | None:
    return None if "written_on_unknown" in fill.marks else fill.written_on


def _fill_extensions(fill: Fill) -> list[Json]:
    """Return the extensions of the HL7 guide for which a fill has values."""
    payment = build_coding(f"{PMIX_CODES}MethodofPayment", _PAYMENT_CODES.get(fill.payment, _OTHER_PAYMENT))
    origin = build_coding(f"{PMIX_CODES}TransmissionFormRxOriginCodeType", fill.origin)
    return [
        # The first fill has the number 0, but the type of this extension begins with 1.
        *_extension("rx-fill-number", valuePositiveInt=fill.fill_number or None),
        *_extension("rx-transmission-method", valueCoding=origin if fill.origin in _ORIGINS else None),
        *_extension("mme", valueDecimal=fill.mme_per_day or None),
        *_extension("method-of-payment", valueCoding=payment if fill.payment else None),
    ]


def _partial_fill_type(fill: Fill) -> Json | None:
    """Return the dispense type of a partial fill, or None for a complete one."""
    if not fill.partial_fill:
        return None
    code = "RFP" if fill.fill_number else "FFP"  # "Refill, part fill" or "first fill, part fill".
    coding = build_coding("http://terminology.hl7.org/CodeSystem/v3-ActCode", code)
    return {"coding": [coding], "text": f"Partial fill {fill.partial_fill}"}


def _drug(fill: Fill) -> Json:
    """Name a drug. A compound has no NDC, and that of an ingredient would name another product."""
    reported = build_coding("http://hl7.org/fhir/sid/ndc", fill.ndc) | {"userSelected": True}
    return omit_empty(
        coding=[reported] if not fill.is_compound and _NDC.fullmatch(fill.ndc) else [],
        text=normalize_spaces(drug_name(fill)),
    )


def normalize_spaces(text: str) -> str:
    """Replace no-break spaces with ordinary ones."""
    return text.replace("\u00a0", " ")


def _parse_address(full_address: str) -> Json:
    """Split an address such as "1 Elm St, Avon, CT 06001". Without a state or ZIP code, the town cannot be identified."""
    *lines, last_line = full_address.split(", ")
    if not (region := _STATE_AND_ZIP.fullmatch(last_line)):
        return {"text": full_address}
    town = lines.pop() if lines and not any(map(str.isdigit, lines[-1])) else ""
    street: list[JsonValue] = [", ".join(lines)] if lines else []
    return omit_empty(
        text=full_address, line=street, city=town, state=region["state"], postalCode=region["zip"] or region["only_zip"]
    )


def _extension(name: str, **value: JsonValue) -> list[Json]:
    return [{"url": f"{PDMP_DEFINITIONS}extension-{name}", **value}] if omit_empty(**value) else []


def build_coding(system: str, code: str, display: str = "") -> Json:
    """Return a Coding."""
    return omit_empty(system=system, code=code, display=display)


def build_period(first: date, last: date) -> Json:
    """Return a Period."""
    return {"start": str(first), "end": str(last)}


def _format_date(day: date | None) -> str | None:
    return None if day is None else str(day)


def omit_empty(**elements: JsonValue) -> Json:
    """Return the elements that have a value. FHIR allows no empty ones."""
    return {name: value for name, value in elements.items() if value not in (None, "", [], {})}
