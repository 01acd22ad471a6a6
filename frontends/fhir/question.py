"""Parse the FHIR request of the operation ``$pdmp-history``: who requests the prescription history of which patient.

The practitioner is the prescriber or pharmacist who is responsible for the request, and a delegate is a staff member who makes it
on their behalf. If several patients match, the client can repeat the request with the user's choice among them.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import date, datetime
from typing import Annotated, Final, Literal

from pydantic import Field, JsonValue, ValidationError
from pydantic_core import to_json

from frontends.fhir.elements import (
    ANIMAL,
    Address,
    Extension,
    Identifier,
    Name,
    Period,
    Resource,
    Text,
    default_if_invalid,
    drop_invalid_items,
)
from frontends.fhir.persons import home_zip, list_search_names, rank_names
from frontends.fhir.users import User, drop_former_suffixes, select_identifiers
from handlers.program.policy import Policy
from messages.errors import Invalid
from messages.files.documents import build_json_error
from messages.history import OTHER_NAMES_MAX, Animal, Criteria, Number, OtherName
from messages.message import Day, Reference

_HUMAN_SPECIES_CODES: Final = frozenset({"01", "337915000"})
"""The human species in the codes of PMIX (the exchange standard between states) and of SNOMED CT."""
_GENDERS: Final[dict[str, Literal["F", "M"]]] = {"female": "F", "male": "M"}
_PRACTITIONER = "authorized-practitioner"
_DELEGATE = "delegate-practitioner"
_SINGLE_PARAMETERS: Final = frozenset({"patient", "animal-owner", _PRACTITIONER, _DELEGATE, "request-id"})
"""The parameters that may occur only once."""
_IDENTIFIERS_MAX: Final = 100
"""Each is looked up. A doctor may have a license and a DEA number in every state."""


class Person(Resource):
    """A Patient, or a RelatedPerson who owns an animal."""

    name: Annotated[tuple[Name, ...], drop_invalid_items(Name, is_required=True)] = Field(min_length=1)
    born_on: Annotated[Day | None, default_if_invalid(Day, None)] = Field(None, alias="birthDate")
    gender: Text = ""
    address: Annotated[tuple[Address, ...], drop_invalid_items(Address)] = ()
    extension: tuple[Extension, ...] = ()

    @property
    def official_name(self) -> Name:
        """Return the name by which the person is known. Earlier names may also be there."""
        return rank_names(self.name, datetime.now(Policy().zone))[0]

    @property
    def is_animal(self) -> bool:
        """Return whether the patient is marked as an animal. The animal extension can also name the human species."""
        animal_extensions = [extension for extension in self.extension if extension.url == ANIMAL]
        species_codes: set[str] = set()
        for extension in animal_extensions:
            for detail in extension.extension:
                if detail.url == "species":
                    species_codes.update(coding.code for coding in detail.concept.coding)
        return bool(animal_extensions) and _HUMAN_SPECIES_CODES.isdisjoint(species_codes)


class Qualification(Resource):
    """A qualification of a Practitioner. Many systems keep licenses here."""

    identifier: Annotated[tuple[Identifier, ...], drop_invalid_items(Identifier)] = ()
    period: Annotated[Period, default_if_invalid(Period, Period())] = Period()


class Practitioner(Resource):
    """A Practitioner."""

    identifier: Annotated[tuple[Identifier, ...], drop_invalid_items(Identifier)] = ()
    name: Annotated[tuple[Name, ...], drop_invalid_items(Name)] = ()
    qualification: Annotated[tuple[Qualification, ...], drop_invalid_items(Qualification)] = ()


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
class FhirRequest:
    """A parsed request for a patient report."""

    patient: Criteria
    """The search criteria. For an animal, they describe its owner."""
    practitioner: Identifier
    """The practitioner's strongest identifier."""
    delegate: Identifier | None
    """The delegate's strongest identifier, if a delegate makes the request."""
    animal: Animal | None = None
    lists_persons: bool = False
    """Whether the client can show a list of possible patients, and send a ``choice``."""
    choice: Choice | None = None
    other_names: tuple[OtherName, ...] = ()
    """Additional names to search, such as a maiden name."""
    users: tuple[User, ...] = ()
    """All identifiers and last names of the practitioner, followed by those of the delegate."""


def parse_request(body: bytes, policy: Policy | None = None) -> FhirRequest:
    """Parse a request body. The date in the program's time zone decides which names and addresses are current.

    Raises:
        Malformed: it is not JSON.
        Invalid: it is not the FHIR resource that this operation needs.
    """
    parameters = _parse_resource(Parameters, body, "Parameters").parameter
    _reject_unsupported(parameters)
    resources = {parameter.name: parameter.resource for parameter in parameters if parameter.name in _SINGLE_PARAMETERS}

    def parse_parameter[R: Resource](model: type[R], name: str) -> R:
        return _parse_resource(model, to_json(resources.get(name) or {}), name)

    patient = parse_parameter(Person, "patient")
    owner = parse_parameter(Person, "animal-owner") if "animal-owner" in resources else None
    local_now = datetime.now((policy or Policy()).zone)
    criteria, other_names, animal = _build_search(patient, owner, local_now)

    practitioner = _identify_user(parse_parameter(Practitioner, _PRACTITIONER), _PRACTITIONER, local_now)
    delegate = None
    if _DELEGATE in resources:
        delegate = _identify_user(parse_parameter(Practitioner, _DELEGATE), _DELEGATE, local_now)
    # ``is_true`` is the parameter's ``valueBoolean``, which may hold any JSON value.
    lists_persons = any(parameter.name == "list-persons" and parameter.is_true is True for parameter in parameters)
    return FhirRequest(
        patient=criteria,
        practitioner=practitioner.identifiers[0],
        delegate=delegate.identifiers[0] if delegate else None,
        animal=animal,
        lists_persons=lists_persons,
        choice=_parse_choice(parameters),
        other_names=other_names,
        users=(practitioner, delegate) if delegate else (practitioner,),
    )


def _reject_unsupported(parameters: Sequence[Parameter]) -> None:
    """Reject repeated parameters, and pre-staging, which prepares a report before anybody needs it."""
    single_names = [parameter.name for parameter in parameters if parameter.name in _SINGLE_PARAMETERS]
    if len(set(single_names)) < len(single_names):
        raise Invalid(
            "A parameter is repeated. Send each parameter only once, for a single patient.",
            field="Parameters.parameter",
        )
    if any(parameter.name == "pre-stage-only" and parameter.is_true for parameter in parameters):
        # The history would be released and audited, although nobody is looking at it yet.
        raise Invalid(
            "Pre-staging is not supported. Send the request when the user opens the patient report.",
            field="pre-stage-only",
        )


def _parse_choice(parameters: Sequence[Parameter]) -> Choice | None:
    """Return the user's choice among the possible patients of an earlier request, or None if this is a new request."""
    person_numbers = [parameter.number for parameter in parameters if parameter.name == "person"]
    request_ids = [parameter.text for parameter in parameters if parameter.name == "request-id"]
    if not person_numbers and not request_ids:
        return None
    request_id = request_ids[0] if request_ids else None
    return _parse_resource(Choice, to_json({"request-id": request_id, "person": person_numbers}), "Parameters")


def _build_search(
    patient: Person, owner: Person | None, today: date
) -> tuple[Criteria, tuple[OtherName, ...], Animal | None]:
    """Return the search criteria, additional names to search, and the animal if the patient is one.

    Pharmacies report an animal under its owner, so the animal's own sex and address must not be used.
    """
    first_name = next((name.given[0] for name in rank_names(patient.name, today) if name.given), None)
    if first_name is None:
        raise _invalid_element("patient.name.given")
    person = owner or patient
    is_animal = owner is not None or patient.is_animal
    main_name, *other_names = _require_names(person, "animal-owner" if owner else "patient", first_name, today)
    born_on = _require_birth_date(person, patient, is_animal=is_animal)
    person_is_human = owner is not None or not is_animal
    criteria = Criteria(
        **main_name.model_dump(),
        date_of_birth=born_on,
        gender=_GENDERS.get(person.gender) if person_is_human else None,
        zip=home_zip(person.address, today) if person_is_human else None,
    )
    animal = Animal(name=first_name, date_of_birth=patient.born_on) if is_animal else None
    return criteria, tuple(other_names), animal


def _require_names(person: Person, parameter_name: str, default_first_name: str, today: date) -> list[OtherName]:
    """Return the names to search, the current one first. Reject the request if there are none or too many."""
    names = list_search_names(person.name, today, default_first_name=default_first_name)
    if not names:
        raise _invalid_element(f"{parameter_name}.name.family")
    if len(names) > OTHER_NAMES_MAX + 1:
        raise Invalid(
            f"A search can include up to {OTHER_NAMES_MAX + 1} names. Send fewer names.", field=f"{parameter_name}.name"
        )
    return names


def _require_birth_date(person: Person, patient: Person, *, is_animal: bool) -> date:
    """Return the birth date of the person to search. If an animal's owner has none, the animal's is used."""
    born_on = person.born_on or patient.born_on
    if born_on is not None:
        return born_on
    if is_animal:
        raise Invalid(
            "A date of birth is required. Send birthDate in animal-owner, patient, or both.",
            field="animal-owner.birthDate",
        )
    raise _invalid_element("patient.birthDate")


def _identify_user(person: Practitioner, role: str, today: date) -> User:
    """Return the identifiers and last names by which a practitioner's or delegate's account can be found."""
    last_names = tuple(name.family for name in person.name if name.family)
    supplied = drop_former_suffixes(person.identifier, today, within=Period())
    for qualification in person.qualification:
        supplied += drop_former_suffixes(qualification.identifier, today, within=qualification.period)
    identifiers = select_identifiers(supplied, has_name=bool(last_names))
    if not identifiers:
        text = (
            f"{role} must include an NPI, a DEA number, the account ID, or a state license together with name.family."
        )
        raise Invalid(text, field=f"{role}.identifier")
    if len(identifiers) > _IDENTIFIERS_MAX:
        raise Invalid(
            f"{role} has too many identifiers. Send no more than {_IDENTIFIERS_MAX}.", field=f"{role}.identifier"
        )
    return User(identifiers, last_names)


def _parse_resource[R: Resource](model: type[R], body: bytes, name: str) -> R:
    try:
        return model.model_validate_json(body)
    except ValidationError as error:
        first_error = error.errors(include_input=False, include_url=False, include_context=False)[0]
        if first_error["type"] == "json_invalid":
            raise build_json_error(body) from None
        # The path has names of FHIR elements and positions, and no value.
        raise _invalid_element(".".join([name, *map(str, first_error["loc"])])) from None


def _invalid_element(path: str) -> Invalid:
    return Invalid(f"{path} is missing or is not in the format that this operation requires.", field=path)
