"""Read a question in FHIR: who asks for which patient."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Final, Literal, TypeVar

from pydantic import BaseModel, ConfigDict, Field, JsonValue, ValidationError
from pydantic_core import to_json

from messages.errors import Invalid, Malformed
from messages.history import Animal, Criteria, Number
from messages.message import Day, Reference, ShortLine

NPI: Final = "http://hl7.org/fhir/sid/us-npi"
DEA: Final = "http://terminology.hl7.org/NamingSystem/usdeanumber"
ACCOUNT: Final = "urn:pmp:account"
"""The system of account ids. Delegates without a licence have no other number."""
ANIMAL: Final = "http://hl7.org/fhir/StructureDefinition/patient-animal"
_HUMAN: Final = frozenset({"01", "337915000"})
"""The species in the codes of PMIX and of SNOMED CT."""
_NUMBER: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9._:-]{0,55}")
_GENDERS: Final[dict[str, Literal["F", "M"]]] = {"female": "F", "male": "M"}
R = TypeVar("R", bound="Resource")


class Resource(BaseModel):
    """The base class of all parts that we read. Other elements do not matter here."""

    model_config = ConfigDict(extra="ignore", frozen=True, strict=True)


class Name(Resource):
    """A HumanName."""

    use: str = ""
    family: ShortLine
    given: tuple[ShortLine, ...] = ()


class Address(Resource):
    """An Address."""

    zip: ShortLine | None = Field(None, alias="postalCode")


class Coding(Resource):
    """A Coding."""

    code: str = ""


class Concept(Resource):
    """A CodeableConcept."""

    coding: tuple[Coding, ...] = ()


class Extension(Resource):
    """An Extension, or a part of one."""

    url: str = ""
    concept: Concept = Field(Concept(), alias="valueCodeableConcept")
    extension: tuple[Extension, ...] = ()


class Person(Resource):
    """A Patient, or a RelatedPerson who owns an animal."""

    name: tuple[Name, ...] = Field(min_length=1)
    born_on: Day | None = Field(None, alias="birthDate")
    gender: str = ""
    address: tuple[Address, ...] = ()
    extension: tuple[Extension, ...] = ()

    @property
    def official_name(self) -> Name:
        """Return the name by which the person is known. Earlier names may also be there."""
        return next((one for one in self.name if one.use == "official"), self.name[0])

    @property
    def is_animal(self) -> bool:
        """Return whether it is marked as an animal. The extension can also name the human species."""
        marks = [one for one in self.extension if one.url == ANIMAL]
        species = [part.concept for one in marks for part in one.extension if part.url == "species"]
        return bool(marks) and _HUMAN.isdisjoint(one.code for concept in species for one in concept.coding)


Owner = Patient = Person
"""The names of release 0.1.0."""


class Identifier(Resource):
    """An Identifier."""

    system: str = ""
    value: str = ""


class Practitioner(Resource):
    """A Practitioner."""

    identifier: tuple[Identifier, ...] = ()


class Parameter(Resource):
    """One parameter of an operation. Only some have a resource that we read."""

    name: str
    resource: JsonValue = None
    is_true: JsonValue = Field(None, alias="valueBoolean")
    text: JsonValue = Field(None, alias="valueString")
    number: JsonValue = Field(None, alias="valuePositiveInt")


class Choice(Resource):
    """Persons whom the user chose from the answer to an earlier request."""

    request_id: Reference = Field(alias="request-id")
    persons: tuple[Number, ...] = Field(min_length=1, max_length=10, alias="person")


class Parameters(Resource):
    """The body of a request."""

    kind: Literal["Parameters"] = Field(alias="resourceType")
    parameter: tuple[Parameter, ...] = ()


@dataclass(frozen=True, slots=True)
class Question:
    """Name the patient, the practitioner, and the delegate who asks for the practitioner.

    With ``animal``, ``patient`` is its owner. ``lists_persons``: the client can show possible persons, and send a ``choice``.
    """

    patient: Criteria
    practitioner: Identifier
    delegate: Identifier | None
    animal: Animal | None = None
    lists_persons: bool = False
    choice: Choice | None = None


def read_question(body: bytes) -> Question:
    """Return the question in a body.

    Raises:
        Malformed: it is not JSON.
        Invalid: it is not the FHIR resource that this operation needs.
    """
    parameters = _read(Parameters, body, "Parameters").parameter
    chosen = [one.number for one in parameters if one.name == "person"]
    resources = {one.name: one.resource for one in parameters if one.name != "person"}
    if len(resources) + len(chosen) < len(parameters):
        raise Invalid("Give each parameter once. A question is about one patient.", field="Parameters.parameter")
    if any(one.name == "pre-stage-only" and one.is_true for one in parameters):
        # The history would be released and recorded, although nobody looks at it yet.
        raise Invalid("Pre-staging is not supported. Ask when the user needs the history.", field="pre-stage-only")

    def resource(kind: type[R], name: str) -> R:
        return _read(kind, to_json(resources.get(name) or {}), name)

    patient = resource(Person, "patient")
    owner = resource(Person, "animal-owner") if "animal-owner" in resources else None
    criteria, animal = _wanted(patient, owner)
    request_id = next((one.text for one in parameters if one.name == "request-id"), None)
    choice = to_json({"request-id": request_id, "person": chosen})
    practitioner, delegate = "authorized-practitioner", "delegate-practitioner"
    return Question(
        criteria,
        _number(resource(Practitioner, practitioner), practitioner),
        _number(resource(Practitioner, delegate), delegate) if delegate in resources else None,
        animal,
        any(one.name == "list-persons" and one.is_true is True for one in parameters),
        _read(Choice, choice, "Parameters") if chosen or "request-id" in resources else None,
    )


def _wanted(patient: Person, owner: Person | None) -> tuple[Criteria, Animal | None]:
    """Return whom to search. Pharmacies report an animal under its owner, so its own sex and address must not count."""
    if not patient.official_name.given:
        raise _invalid("patient.name.given")
    called, is_animal = patient.official_name.given[0], owner is not None or patient.is_animal
    person = owner or (Person(name=(Name(family=patient.official_name.family),)) if is_animal else patient)
    name, born_on = person.official_name, person.born_on or patient.born_on
    if born_on is None and is_animal:
        raise Invalid("Give the birthDate of animal-owner, of patient, or of both.", field="animal-owner.birthDate")
    if born_on is None:
        raise _invalid("patient.birthDate")
    criteria = Criteria(
        last_name=name.family,
        first_name=name.given[0] if name.given else called,
        middle_name=name.given[1] if len(name.given) > 1 else None,
        date_of_birth=born_on,
        gender=_GENDERS.get(person.gender),
        zip=next((one.zip for one in person.address if one.zip), None),
    )
    return criteria, Animal(name=called, date_of_birth=patient.born_on) if is_animal else None


def _number(person: Practitioner, name: str) -> Identifier:
    """Return the number by which we know a person."""
    for system in (ACCOUNT, NPI, DEA):
        for one in person.identifier:
            if one.system == system and _NUMBER.fullmatch(one.value):
                return one
    raise Invalid(f"{name} needs an NPI or a DEA number as its identifier.", field=f"{name}.identifier")


def _read(kind: type[R], body: bytes, name: str) -> R:
    try:
        return kind.model_validate_json(body)
    except ValidationError as error:
        fault = error.errors(include_input=False, include_url=False, include_context=False)[0]
        if fault["type"] == "json_invalid":
            raise Malformed("The body is not JSON.", field="body", code="not_json") from None
        # The path has names of FHIR elements and positions, and no value.
        raise _invalid(".".join([name, *map(str, fault["loc"])])) from None


def _invalid(path: str) -> Invalid:
    return Invalid(f"{path} is missing, or it has not the form that this operation needs.", field=path)
