"""Define the form fields for one fill (a dispensed prescription).

Fields are named as in ASAP, the pharmacy reporting standard: PAT for the patient, DSP for the dispensing and PRE for
the prescriber. Option values are ASAP's codes.
"""

from collections.abc import Collection, Mapping
from dataclasses import replace
from typing import Final

from frontends.portal.fields import Choice, Date, Field, Group, Text
from frontends.portal.us_states import US_STATES
from messages.asap.fields import ANIMAL
from messages.form_file import KEY_FIELDS

REPORTED: Final = "reported_"
"""Begins the name of each field that identifies the fill to correct or withdraw."""
ABROAD: Final = "abroad"
"""The choice in the list of states for an address outside the US. It is not reported as a state."""

_PAYMENTS: Final = {
    "01": "Private pay (cash, check or card)",
    "02": "Medicaid",
    "03": "Medicare",
    "04": "Commercial insurance",
    "05": "Military or VA",
    "06": "Workers' compensation",
    "07": "Indian Nations",
    "99": "Other",
}
_PRESCRIPTION: Final = Group(
    "Prescription",
    Text(
        "DSP02",
        "Prescription number",
        hint="If you do not use Rx numbers, assign a unique number to each prescription.",
        is_short=True,
    ),
    Date("DSP03", "Date written", hint=""),
    Date("DSP05", "Date filled", hint=""),
    Date("DSP17", "Date picked up", hint="Enter only if later than the date filled.", is_optional=True),
    Text("DSP04", "Refills authorized", hint="Enter 0 if there are no refills.", is_short=True),
    Text(
        "DSP06", "Fill number", hint="Enter 0 for the original fill, 1 for the first refill, and so on.", is_short=True
    ),
    Text(
        "DSP13",
        "Partial fill number",
        hint="For partial fills only. Enter 1 for the first partial fill, 2 for the second, and so on.",
        is_optional=True,
        is_short=True,
    ),
)
_DRUG: Final = Group(
    "Drug",
    Text(
        "DSP08",
        "NDC",
        hint="The National Drug Code from the package label, including hyphens, such as 0093-0058-01.",
        is_short=True,
    ),
    Text("DSP09", "Quantity", is_short=True),
    Choice("DSP11", "Unit", options={"01": "Each (tablets, capsules, patches)", "02": "Milliliters", "03": "Grams"}),
    Text(
        "DSP10", "Days' supply", hint="The number of days the quantity will last when taken as directed.", is_short=True
    ),
    Choice("DSP16", "Payment type", options=_PAYMENTS),
)
PRESCRIBER: Final = Group(
    "Prescriber",
    Text("PRE06", "Prescriber's first name"),
    Text("PRE05", "Prescriber's last name"),
    Text(
        "PRE02",
        "DEA number",
        hint="Leave blank only if the drug is not a controlled substance.",
        is_optional=True,
        is_short=True,
    ),
    Text("PRE01", "NPI", is_optional=True, is_short=True),
    Text(
        "PRE04",
        "State license number",
        hint="For veterinarians who do not have a DEA number.",
        is_optional=True,
        is_short=True,
    ),
)
PATIENT_CHANGE: Final = Choice(
    "patient_change",
    "Reason for the change",
    options={
        "misspelled": "Same patient, but the record has a misspelling or other mistake",
        "other_patient": "Different patient: the prescription was reported for the wrong one",
    },
    hints={
        "misspelled": "Patient information that you leave blank stays the same.",
        "other_patient": "The fill moves to the other patient’s history. Enter all of that patient’s information.",
    },
    is_optional=True,
)
REPLACED_PATIENT: Final = Group(
    "If you are changing the patient of a rejected record", replace(PATIENT_CHANGE, hints={}), is_folded=True
)
_CORRECTION_HINTS: Final = {
    "DSP02": "",
    "DSP17": "To remove a pickup date, enter the date filled.",
    "DSP13": "To remove a partial fill number, enter 0.",
    "PRE02": "To change the prescriber, enter both the name and the DEA number.",
}
_RARE_PRESCRIPTION_FIELDS: Final = ("DSP17", "DSP13")
_RARE_PRESCRIBER_FIELDS: Final = ("PRE01", "PRE04")
_KEY_FIELDS: Final = [field for field in (*_PRESCRIPTION.fields, *_DRUG.fields) if field.name in KEY_FIELDS]


def build_reported_key_group(legend: str) -> Group:
    """Return the questions that identify a fill that was reported before."""
    fields: list[Field] = []
    for field in _KEY_FIELDS:
        label = f"Reported {field.label.lower()}"
        # The hint of the prescription number (DSP02) applies only to a new fill.
        hint = "" if field.name == "DSP02" else field.hint
        fields.append(replace(field, name=REPORTED + field.name, label=label, hint=hint))
    return Group(legend, *fields)


def build_fill_groups(typed: Mapping[str, str]) -> tuple[Group, ...]:
    """Return the questions about a fill. The answers so far decide the labels, and which questions are required.

    In the browser, ``static/fill.js`` follows these answers as they change.
    """
    # ``typed`` has the text that the user has entered in each field.
    species = typed.get("PAT20")
    state = typed.get("PAT15")
    return (
        _build_patient_group(is_animal=species == ANIMAL, is_abroad=state == ABROAD),
        *_fold_fields(_PRESCRIPTION, _RARE_PRESCRIPTION_FIELDS, "Add a later pickup date or a partial fill"),
        _DRUG,
        *_fold_fields(PRESCRIBER, _RARE_PRESCRIBER_FIELDS, "Add an NPI or a state license number"),
    )


def build_correction_groups(typed: Mapping[str, str]) -> list[Group]:
    """Return the same questions as optional ones. Only another patient must be entered completely."""
    patient, *_ = build_fill_groups(typed)
    if typed.get(PATIENT_CHANGE.name) != "other_patient":
        patient = _make_optional(patient)
    patient_change = Group(
        "If you are changing the patient’s name, date of birth or species", PATIENT_CHANGE, is_folded=True
    )
    return [patient, patient_change, *map(_make_optional, (_PRESCRIPTION, _DRUG, PRESCRIBER))]


def _make_optional(group: Group) -> Group:
    fields = [
        replace(field, is_optional=True, hint=_CORRECTION_HINTS.get(field.name, field.hint)) for field in group.fields
    ]
    return Group(group.legend, *fields)


def _build_patient_group(*, is_animal: bool, is_abroad: bool) -> Group:
    person_fields: list[Field] = [
        Text("PAT08", "First name", hint="If the person has only one name, enter FNU (first name unknown)."),
        Text("PAT07", "Last name"),
        Date("PAT18", "Date of birth"),
        Choice("PAT19", "Sex", options={"F": "Female", "M": "Male", "U": "Unknown or other"}),
    ]
    if is_animal:
        person_fields = [replace(field, label=f"Owner's {field.label.lower()}") for field in person_fields]
    return Group(
        "Patient",
        Choice(
            "PAT20",
            "Patient type",
            options={"01": "Human", ANIMAL: "Animal"},
            hints={ANIMAL: "The owner's information is also required."},
            errors={"missing": "Select the patient type: human or animal."},
        ),
        Text("PAT23", "Animal's name", is_optional=not is_animal),
        *person_fields,
        Text("PAT12", "Street address"),
        Text("PAT14", "City"),
        Choice("PAT15", "State", options=US_STATES | {ABROAD: "Outside the US"}),
        Text("PAT16", "ZIP code", is_optional=is_abroad, is_short=True),
        Text("PAT22", "Country", hint="Required only for addresses outside the US.", is_optional=not is_abroad),
    )


def _fold_fields(group: Group, rare_names: Collection[str], legend: str) -> tuple[Group, Group]:
    """Split a group into its usual questions, and a folded group with those that rarely apply."""
    usual_fields = [field for field in group.fields if field.name not in rare_names]
    rare_fields = [field for field in group.fields if field.name in rare_names]
    return Group(group.legend, *usual_fields), Group(legend, *rare_fields, is_folded=True)
