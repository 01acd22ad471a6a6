"""Define the rarely used fields of a JSON dispensation record, and the annotation that links a field to its ASAP field."""

from dataclasses import dataclass
from decimal import Decimal
from typing import Annotated

from pydantic import BeforeValidator, Field, StringConstraints

from messages.message import Day, OrBlank, Part
from messages.values.formats import Format

Code = Annotated[
    str,
    Format(
        r"^[0-9]{2}$",
        "must be a two-digit code, like 01 (`pmp kinds show` lists the codes)",
        tolerated=r"^[ \xa0]{0,20}[0-9]{0,2}[ \xa0]{0,20}$",
    ),
]
"""A two-digit code from one of ASAP's code lists."""
Text = Annotated[
    str,
    StringConstraints(max_length=200),
    Format(
        r"^[^\x00-\x1f\x7f]+$",
        "must be one line, without tabs or other control characters",
        tolerated=r"^[^\x00-\x1f\x7f]*$",
    ),
]
Sig = Annotated[
    str,
    StringConstraints(max_length=2000),
    Format(
        r"^[^\x00-\x1f\x7f]+$",
        "must be one line, without tabs or other control characters",
        tolerated=r"^[^\x00-\x1f\x7f]*$",
    ),
]
"""The directions for use, as written on the prescription."""
Time = Annotated[str, Format(r"^([01][0-9]|2[0-3]):[0-5][0-9]:[0-5][0-9]Z$", "must be a time in UTC like 14:30:00Z")]
"""A time of day in UTC, in the format of ASAP 5.0 (TM)."""
WHOLE = BeforeValidator(lambda value: int(value) if isinstance(value, float) and value.is_integer() else value)
"""Accepts 30.0 as the integer 30, as JSON Schema does."""
Amount = Annotated[Decimal, Field(ge=0, max_digits=11, strict=False)]
AnyQuantity = Annotated[Decimal, Field(max_digits=11, strict=False)]
Quantity = Annotated[Decimal, Field(gt=0, max_digits=11, strict=False)]


@dataclass(frozen=True, slots=True)
class Asap:
    """An annotation that names the ASAP field of a JSON field.

    For a nested model that is used in several places, it lists the ASAP fields of all that model's fields, in order.
    """

    names: str


class DispenserDetails(Part):
    """The dispenser's address and type."""

    address: Annotated[Text | None, Asap("PHA05")] = None
    address_2: Annotated[Text | None, Asap("PHA06")] = None
    city: Annotated[Text | None, Asap("PHA07")] = None
    state: Annotated[Text | None, Asap("PHA08")] = None
    zip: Annotated[Text | None, Asap("PHA09")] = None
    phone: Annotated[Text | None, Asap("PHA10")] = None
    contact_name: Annotated[Text | None, Asap("PHA11")] = None
    chain_site_id: Annotated[Text | None, Asap("PHA12")] = None
    permit_number: Annotated[Text | None, Asap("PHA13")] = None
    type: Annotated[Code | None, Asap("PHA14")] = None
    mail_order: Annotated[Code | None, Asap("PHA15")] = None


class Alias(Part):
    """Another name of the patient."""

    last_name: Annotated[Text | None, Asap("PAT24")] = None
    first_name: Annotated[Text | None, Asap("PAT25")] = None


class AdditionalId(Part):
    """A second identifier of the patient."""

    jurisdiction: Annotated[Text | None, Asap("PAT04")] = None
    qualifier: Annotated[Code | None, Asap("PAT05")] = None
    id: Annotated[Text | None, Asap("PAT06")] = None


class PatientDetails(Part):
    """Additional information about the patient or the animal."""

    alias: Alias | None = None
    additional_id: AdditionalId | None = None
    race: Annotated[Code | None, Asap("PAT26")] = None
    ethnicity: Annotated[Code | None, Asap("PAT27")] = None
    animal_species: Annotated[Code | None, Asap("PAT28")] = None
    animal_location: Annotated[Code | None, Asap("PAT29")] = None


class PrescriberDetails(Part):
    """The prescriber's address."""

    address: Annotated[Text | None, Asap("PRE11")] = None
    address_2: Annotated[Text | None, Asap("PRE12")] = None
    city: Annotated[Text | None, Asap("PRE13")] = None
    state: Annotated[Text | None, Asap("PRE14")] = None
    zip: Annotated[Text | None, Asap("PRE15")] = None


class Ingredient(Part):
    """One ingredient of a compound (ASAP CDI). ``number`` is its position, starting at 1."""

    number: Annotated[int, Field(ge=0, le=99), WHOLE, Asap("CDI01")]
    product_qualifier: Annotated[Code, Asap("CDI02")] = "01"
    product_id: Annotated[Text, Asap("CDI03")]
    quantity: Annotated[AnyQuantity, Asap("CDI04")]
    dosage_units: Annotated[Code | None, Asap("CDI05")] = None
    schedule: Annotated[Code | None, Asap("CDI06")] = None


class Pharmacist(Part):
    """The pharmacist who filled the prescription."""

    npi: Annotated[Text | None, Asap("DSP14")] = None
    license_number: Annotated[Text | None, Asap("DSP15")] = None
    last_name: Annotated[Text | None, Asap("DSP35")] = None
    first_name: Annotated[Text | None, Asap("DSP36")] = None


class RxNorm(Part):
    """The product's RxNorm code."""

    qualifier: Annotated[Text | None, Asap("DSP18")] = None
    code: Annotated[Text | None, Asap("DSP19")] = None


class ElectronicPrescription(Part):
    """The identifiers of the electronic prescription."""

    reference_number: Annotated[Text | None, Asap("DSP20")] = None
    order_number: Annotated[Text | None, Asap("DSP21")] = None


class Remaining(Part):
    """The quantity that remains on the prescription."""

    quantity: Annotated[Amount | None, Asap("DSP29")] = None
    dosage_units: Annotated[Code | None, Asap("DSP30")] = None


class AdditionalPayment(Part):
    """A second method of payment."""

    type: Annotated[Code | None, Asap("DSP32")] = None
    discount_card: Annotated[Code | None, Asap("DSP33")] = None


class Details(Part):
    """Additional information about the dispensation: pharmacist, times, electronic prescription and payment."""

    pharmacist: Pharmacist | None = None
    written_time: Annotated[Time | None, Asap("DSP26")] = None
    filled_time: Annotated[Time | None, Asap("DSP27")] = None
    sold_time: Annotated[Time | None, Asap("DSP28")] = None
    rxnorm: RxNorm | None = None
    electronic_prescription: ElectronicPrescription | None = None
    quantity_prescribed: Annotated[Amount | None, Asap("DSP22")] = None
    sig: Annotated[Sig | None, Asap("DSP23")] = None
    remaining: Remaining | None = None
    discount_card: Annotated[Code | None, Asap("DSP31")] = None
    additional_payment: AdditionalPayment | None = None
    schedule: Annotated[Code | None, Asap("DSP34")] = None


class Carrier(Part):
    """The person who picked up or dropped off the prescription."""

    id_jurisdiction: Text | None = None
    id_qualifier: Code | None = None
    id: Text | None = None
    relationship: Code | None = None
    last_name: Text | None = None
    first_name: Text | None = None
    date_of_birth: OrBlank[Day] = None
    address: Text | None = None
    address_2: Text | None = None
    city: Text | None = None
    state: Text | None = None
    zip: Text | None = None
    phone: Text | None = None


_PICKED_UP = Asap("AIR03 AIR04 AIR05 AIR06 AIR07 AIR08 AIR12 AIR13 AIR14 AIR15 AIR16 AIR17 AIR18")
_DROPPED_OFF = Asap("AIR20 AIR21 AIR22 AIR23 AIR24 AIR25 AIR26 AIR27 AIR28 AIR29 AIR30 AIR31 AIR32")


class Additional(Part):
    """The prescription form's serial number, and who dropped off and picked up the prescription (ASAP AIR)."""

    serial_jurisdiction: Annotated[Text | None, Asap("AIR01")] = None
    serial_number: Annotated[Text | None, Asap("AIR02")] = None
    picked_up_by: Annotated[Carrier | None, _PICKED_UP] = None
    delivery: Annotated[Code | None, Asap("AIR19")] = None
    dropped_off_by: Annotated[Carrier | None, _DROPPED_OFF] = None
