"""Questions and answers in FHIR R4. A library that others maintain checks our resources."""

import json
from datetime import date, datetime, timedelta
from typing import Any

import pytest
import time_machine
from fhir.resources.R4B.parameters import Parameters
from pydantic import BaseModel
from starlette.requests import Request

from frontends.fhir.elements import ANIMAL
from frontends.fhir.question import parse_request
from frontends.fhir.response import build_outcome_response, build_parameters_response
from frontends.http_api.fhir_routes import explain_rejection, on_fhir_error
from handlers.program.policy import Policy
from messages.answer import Answer
from messages.errors import Permanent
from messages.history import Animal, Criteria
from messages.history_report import (
    AnswerOutcome,
    Caution,
    DailyDose,
    Fact,
    HistoryAnswer,
    Indicator,
    ListedPerson,
    Pharmacy,
    ReviewStatus,
    Similar,
)
from tests.fhir.profiles import faults
from tests.helpers.repository import ROOT
from tests.helpers.sample_reports import (
    ALPRAZOLAM,
    BILL,
    OXYCODONE,
    TODAY,
    UNKNOWN,
    UNKNOWN_DRUG,
    assessed,
    changed,
    fill,
    report,
)
from workers.history_client import NotAnswered

SOURCE = "https://pmp.example.org/fhir"
QUESTION = json.loads((ROOT / "examples/fhir_history.json").read_text())
FIFTY = Fact(code="fifty_mme", text="50 MME a day or more.", fills=(1,))


def answered(outcome: AnswerOutcome, **fields: Any) -> dict[str, Any]:
    """Return our answer after the library has checked it."""
    written = build_parameters_response(
        HistoryAnswer(message_id="m", request_id="r", outcome=outcome, **fields), SOURCE
    )
    Parameters.model_validate(written)
    return written


def issues(answer: dict[str, Any]) -> list[tuple[str, str]]:
    """Return severity and type of each issue."""
    found = answer["parameter"][-1]["resource"]["issue"]
    return [(one["severity"], one["code"]) for one in found]


@pytest.mark.long
def test_a_history_has_the_resources_that_the_guide_names() -> None:
    """Refills share a prescription. Every reference leads to a resource of the bundle."""
    danger = Indicator(rule="daily_mme", day=TODAY, last_day=TODAY, value=95, threshold=90, fills=(1, 2))
    refill = fill(1, 2, **OXYCODONE, prescription_number="7", fill_number=1, refills_authorized=1, payment="Medicaid")
    original = fill(2, 30, **OXYCODONE, prescription_number="7", sold_on=TODAY)
    fills = changed(refill, written_on=original.written_on), original, fill(3, 40, **ALPRAZOLAM)
    pharmacies = (Pharmacy(no=1, name="ELM STREET PHARMACY", dea="BE1234563", phone="8605550100", address="1 ELM ST"),)
    made = report(*fills, indicators=(danger,), pharmacies=pharmacies, notices=("Ask the pharmacy.",))
    answer = answered("complete", report=changed(made, cautions=(Caution(code="records_pending", text="Files wait."),)))
    assert issues(answer) == [("warning", "incomplete")] + [("information", "informational")] * 4
    entries = answer["parameter"][0]["resource"]["entry"]
    kinds = [one["resource"]["resourceType"] for one in entries]
    assert {kind: kinds.count(kind) for kind in kinds} == {
        "Patient": 1, "Organization": 1, "Practitioner": 2, "MedicationRequest": 2, "MedicationDispense": 3,
        "DetectedIssue": 1,
    }  # fmt: skip
    addresses = [one["fullUrl"] for one in entries]
    references = {part.partition('"')[0] for part in json.dumps(entries).split('"reference": "')[1:]}
    assert references <= set(addresses)
    assert len(set(addresses)) == len(addresses)
    newest = entries[kinds.index("MedicationDispense")]["resource"]
    values = {one["url"].rpartition("extension-")[2]: [*one.values()][1] for one in newest["extension"]}
    assert (values["rx-fill-number"], values["mme"], values["method-of-payment"]["code"]) == (1, 45, "02")
    assert newest["medicationCodeableConcept"]["text"] == "Oxycodone 10 mg"


def resources(answer, kind):
    entries = answer["parameter"][-2]["resource"]["entry"]
    return [one["resource"] for one in entries if one["resource"]["resourceType"] == kind]


def test_rule_93_what_is_unknown_is_a_warning_and_no_status_says_complete():
    """The guide's example of an incomplete answer has these codes."""
    overlap = Indicator(rule="opioid_with_benzodiazepine", day=TODAY, last_day=TODAY, value=11, threshold=1, fills=(1,))
    made = report(
        fill(1, 5, **UNKNOWN, is_compound=True, partial_fill=1, marks=("late",)), cautions=(UNKNOWN_DRUG,),
        assessments=assessed(0, "cannot_tell"), indicators=(overlap,),
    )  # fmt: skip
    answer = answered("complete", report=made)
    first = answer["parameter"][-1]["resource"]["issue"][0]
    assert (first["severity"], first["code"], first["details"]["coding"][0]["code"]) == (
        "warning",
        "incomplete",
        "error",
    )
    assert "MedicationDispense-1" in first["diagnostics"]
    assert '"complete"' not in json.dumps(answer)
    (dispensed,) = resources(answer, "MedicationDispense")
    assert [one["text"] for one in dispensed["note"]] == [
        "Unknown ingredient",
        "Reported late",
        "Partial fill",
        "MME unknown",
    ]
    assert (dispensed["type"]["coding"][0]["code"], [*dispensed["medicationCodeableConcept"]]) == ("FFP", ["text"])
    assert (
        resources(answer, "DetectedIssue")[0]["detail"] == "At least 11 days with both an opioid and a benzodiazepine."
    )


def test_a_similar_person_with_fills_is_never_no_data():
    answer = answered("complete", report=report(), persons=(ListedPerson(**BILL),))
    assert (issues(answer)[0], "no-data" in json.dumps(answer)) == (("warning", "incomplete"), False)


def test_facts_weak_persons_and_the_time_of_completeness_are_no_warnings():
    made = report(fill(1, 5, **OXYCODONE), facts=(FIFTY,))
    weak = Similar(**BILL, likeness="weak", agrees=("birth date",), differs=("first name",))
    made = changed(
        made, complete_to=made.made_at - timedelta(minutes=4), patient=changed(made.patient, similar=(weak,))
    )
    answer = answered("complete", report=made)
    assert set(issues(answer)) == {("information", "informational")}
    written = json.dumps(answer)
    told = (
        "or more. Applies to: Oxycodone 10 mg (MedicationDispense-1)",
        "Different: first name.",
        "2:10 PM",
        '"complete"',
    )
    assert [words for words in told if words not in written] == []
    assert ("BILL" in written, "DetectedIssue" in written) == (False, False)


def test_a_choice_between_equal_names_says_what_differs():
    persons = tuple(
        ListedPerson(**BILL | {"no": no}, is_exact=True, likeness="probable", differs=("identity number",))
        for no in (1, 2)
    )
    assert "differ in ID number" in json.dumps(answered("choose", persons=persons))


@pytest.mark.parametrize("lists_persons", [True, False])
def test_a_namesake_s_address_is_given_only_with_the_list_of_persons(lists_persons):
    persons = (ListedPerson(**BILL, addresses=("12 ELM ST 06103",)),)
    answer = HistoryAnswer(message_id="m", request_id="r", outcome="choose", persons=persons)
    written = json.dumps(build_parameters_response(answer, SOURCE, lists_persons=lists_persons))
    assert ("12 ELM ST 06103" in written) is lists_persons


def test_a_choice_with_one_exact_match_does_not_assume_that_other_names_were_sent():
    persons = tuple(ListedPerson(**BILL | {"no": no}, is_exact=no == 1) for no in (1, 2, 3))
    assert "If you sent several names" in json.dumps(answered("choose", persons=persons))


WRITTEN_ON = TODAY - timedelta(days=40)
UNDATED = {"marks": ("written_on_unknown",)}


@pytest.mark.parametrize(
    ("older", "newer", "is_shared"),
    [
        ({}, {}, True),
        ({}, {"prescription_number": "0100"}, True),
        ({}, UNDATED | {"written_on": TODAY}, True),
        (UNDATED, UNDATED | {"written_on": TODAY}, True),
        ({}, {"prescriber": 2}, False),
        ({}, {"written_on": TODAY}, False),
        ({}, {"drug": "Morphine"}, False),
        ({}, {"strength": "30 mg"}, False),
    ],
)
def test_fills_under_one_number_share_a_prescription_only_if_it_is_the_same(older, newer, is_shared):
    same = OXYCODONE | {"prescription_number": "100", "prescriber": 1, "written_on": WRITTEN_ON}
    made = report(changed(fill(1, 0, **OXYCODONE), **same | newer), changed(fill(2, 35, **OXYCODONE), **same | older))
    answer = answered("complete", report=made)
    references = {one["authorizingPrescription"][0]["reference"] for one in resources(answer, "MedicationDispense")}
    assert len(references) == len(resources(answer, "MedicationRequest")) == (1 if is_shared else 2)


@pytest.mark.parametrize(("code", "gender"), [("", "unknown"), ("U", "unknown"), ("N", "other")])
def test_a_missing_sex_is_unknown(code, gender):
    made = report(fill(1, 5, **OXYCODONE))
    answer = answered("complete", report=changed(made, patient=changed(made.patient, gender=code)))
    assert resources(answer, "Patient")[0]["gender"] == gender


def test_an_animal_is_its_own_patient():
    made = report(fill(1, 5, **OXYCODONE))
    rex = changed(made.patient, animal_name="REX", identities=(changed(made.patient.identities[0], animal_name="REX"),))
    (patient,) = resources(answered("complete", report=changed(made, patient=rex)), "Patient")
    assert (patient["extension"][0]["url"], patient["name"][0]["given"]) == (ANIMAL, ["REX"])
    assert (patient["gender"], "birthDate" in patient, patient["contact"][0]["name"]["given"]) == (
        "unknown",
        False,
        ["ROBIN"],
    )


@pytest.mark.long
def test_values_that_nobody_reported_are_marked_as_absent():
    made = report(fill(1, 5, **OXYCODONE, marks=("written_on_unknown", "days_supply_unknown")))
    solo = changed(made.patient, identities=(changed(made.patient.identities[0], first_name=""),))
    made = changed(made, patient=solo, prescribers=tuple(changed(one, name="") for one in made.prescribers))
    answer = answered("complete", report=made)
    assert faults(answer) == set()
    assert "authoredOn" not in resources(answer, "MedicationRequest")[0]
    assert "value" not in resources(answer, "MedicationDispense")[0]["daysSupply"]


LEFT_OUT = {
    "the guide echoes no request": "format criteria made_for role on_behalf_of",
    "the source names the program": "state",
    "the front asks only for one patient, as those who treat": "subject patients alerts access page next_page "
    "subject_name case_number approved_period date_of_death fills.prescriber_name",
    "clients count it from the resources": "summary.prescriptions summary.fills summary.prescribers summary.pharmacies "
    "summary.private_pay summary.overlap_days patient.age patient.identities.first_fill_on patient.identities.last_fill_on "
    "fills.ends_on indicators.pharmacies",
    "the identities have it": "patient.last_name patient.first_name patient.middle_name patient.date_of_birth "
    "patient.animal_name patient.zip",
    "the guide has no element, and the NDC tells it": "fills.schedule fills.drug_class fills.has_benzodiazepine",
    "the text has it": "cautions.code facts.code pharmacies.overdue_days pharmacies.missing_periods",
    "it only decides which day the text about a late pharmacy names": "pharmacies.resumed_to",
    "the drug names it, unless it is a mixture": "fills.daily_doses.ingredient",
    "the client knows when it asked": "made_at",
    "numbers only link resources": "patient.identities.no fills.no prescribers.no pharmacies.no",
}


def variants(part, path=""):
    """Yield the name of each field, and the part with another value in that field."""
    others = {
        bool: lambda old: not old,
        str: lambda old: f"{old}x",
        int: lambda old: old + 1,
        float: lambda old: old + 1,
    }
    chosen = {
        "rule": "opioid_with_benzodiazepine",
        "result": "cannot_tell",
        "payment": "Medicare",
        "gender": "F",
        "quantity": "7",
        "origin": "05",
    }
    for name in type(part).model_fields:
        value, full = getattr(part, name), f"{path}{name}"
        if any(full in names.split() for names in LEFT_OUT.values()):
            continue
        assert value not in (None, ()), f"Give {full} a value in this test, or name it in LEFT_OUT."
        if isinstance(value, BaseModel):
            found = variants(value, f"{full}.")
        elif isinstance(value, tuple) and isinstance(value[0], BaseModel):
            found = ((inner, (one, *value[1:])) for inner, one in variants(value[0], f"{full}."))
        elif isinstance(value, tuple | date):
            found = [(full, value - timedelta(days=9) if isinstance(value, date) else ())]
        else:
            found = [(full, chosen.get(name) or others[type(value)](value))]
        yield from ((inner, changed(part, **{name: other})) for inner, other in found)


@pytest.mark.long
def test_each_field_of_a_report_is_translated_or_left_out_by_name():
    """Another value gives another answer, for a person, for an animal, or in the report of an earlier release."""
    whole = fill(
        1,
        5,
        **OXYCODONE,
        sold_on=TODAY,
        refills_authorized=1,
        payment="Medicaid",
        marks=("late", "possible_duplicate"),
        mg_per_day=2,
        days_early=3,
        days_saved=9,
        daily_doses=(DailyDose(ingredient="oxycodone", amount=30, unit="mg"),),
        same_as=2,
        is_device=False,
    )
    contact = {"dea": "BE1234563", "npi": "1234567893"}
    high = Indicator(rule="daily_mme", day=TODAY, last_day=TODAY, value=95, threshold=90, fills=(1,))
    many = changed(high, rule="prescribers_and_dispensers")
    made = report(whole, indicators=(high, many), cautions=(UNKNOWN_DRUG,), notices=("Ask.",), facts=(FIFTY,))
    made = changed(
        made, prescribers=(changed(made.prescribers[0], **contact),),
        pharmacies=(changed(made.pharmacies[0], **contact, ncpdp="0765430"), Pharmacy(no=2, name="OAK")),
    )  # fmt: skip
    identity, similar = (
        changed(made.patient.identities[0], animal_name="REX", zip="06103"),
        Similar(**BILL, animal_name="REX", likeness="probable", agrees=("street",), differs=("phone",)),
    )
    made = changed(made, patient=changed(made.patient, identities=(identity,), similar=(similar,)))

    def written(one):
        people = {
            name: tuple(changed(each, animal_name=None) for each in getattr(one.patient, name))
            for name in ("identities", "similar")
        }
        older = changed(one, fills=tuple(changed(each, daily_doses=None) for each in one.fills))
        forms = one, changed(one, patient=changed(one.patient, **people)), older
        answers = (HistoryAnswer(message_id="m", request_id="r", outcome="complete", report=form) for form in forms)
        return [build_parameters_response(answer, SOURCE, lists_persons=True) for answer in answers]

    assert [name for name, other in variants(made) if written(other) == written(made)] == []


def test_rule_83_a_choice_has_no_drugs_and_no_names() -> None:
    """The client must ask more exactly, or the user asks in the portal."""
    person = ListedPerson(no=1, last_name="EXAMPLE", first_name="ROBIN", date_of_birth=date(1980, 1, 31))
    answer = answered("choose", persons=(person, person))
    assert issues(answer) == [("warning", "multiple-matches")]
    assert "EXAMPLE" not in json.dumps(answer)


def test_answers_without_a_history_have_an_outcome_only() -> None:
    """Its severity says whether something is wrong."""
    assert issues(answered("no-data", text="Nobody found.")) == [("information", "informational")]
    assert issues(answered("error", text="Too many fills.")) == [("error", "exception")]
    assert issues(answered("complete", report=report())) == [("information", "informational")]
    late = build_outcome_response("timeout", "Ask again.")
    Parameters.model_validate(late)
    assert issues(late) == [("error", "timeout")]


@pytest.mark.parametrize("fills", [None, (), (fill(1, 5, **OXYCODONE),)], ids=["nobody", "no fills", "fills"])
def test_rule_105_a_search_that_may_be_no_review_has_one_warning_that_leaves_the_history_complete(fills):
    review = ReviewStatus(is_complete=False, reason="npi_missing", text="This is no review.")
    if fills is None:
        answer = answered("no-data", text=f"Nobody found. {review.text}", review=review)
    else:
        answer = answered("complete", report=report(*fills, notices=(review.text, "A notice.")), review=review)
    assert [issue for issue in issues(answer) if issue[0] == "warning"] == [("warning", "business-rule")]
    assert json.dumps(answer).count(review.text) == 1
    assert ('"complete"' if fills else '"no-data"') in json.dumps(answer)


async def test_a_refusal_is_an_outcome_or_an_error_of_the_request() -> None:
    """A user without the right gets an answer. A client without the right, or with a wrong patient, gets an error."""
    disallowed = Answer(
        status="refused", message_id="m", kind="", code="no_queries", text="No.", result={"outcome": "disallowed"}
    )
    assert issues(explain_rejection(NotAnswered(disallowed))) == [("error", "forbidden")]
    assert issues(explain_rejection(NotAnswered(Answer(status="failed", message_id="m", kind="")))) == [
        ("error", "exception")
    ]
    nobody = disallowed.model_copy(update={"code": "no_name", "field": "patient.last_name"})
    client = Answer(status="refused", message_id="m", kind="", code="not_authorised", text="No.")
    for answer, status, code in ((nobody, 400, b"invalid"), (client, 403, b"forbidden")):
        with pytest.raises(NotAnswered) as refused:
            explain_rejection(NotAnswered(answer))
        reply = await on_fhir_error(Request({"type": "http", "query_string": b""}), refused.value)
        assert (reply.status_code, code in bytes(reply.body)) == (status, True)


def question(name: str, /, **elements: Any) -> bytes:
    """Return the example question with other elements in one of its resources, or with a further resource."""
    changed = json.loads(json.dumps(QUESTION))
    known = {one["name"]: one for one in changed["parameter"]}
    if name not in known:
        changed["parameter"].append({"name": name, "resource": elements})
    else:
        known[name]["resource"] |= elements
    return json.dumps(changed).encode()


def test_a_question_names_patient_practitioner_and_delegate() -> None:
    """Gender and ZIP code narrow the search. An earlier name does not count. For an animal the owner's name counts."""
    names = [{"use": "old", "family": "Former"}, {"use": "official", "family": "Example", "given": ["Robin", "A"]}]
    body = question("patient", name=names, gender="female", address=[{"postalCode": "06103"}])
    assert parse_request(body).patient == Criteria(
        last_name="Example",
        first_name="Robin",
        middle_name="A",
        date_of_birth=date(1975, 4, 28),
        gender="F",
        zip="06103",
    )
    delegate = question("delegate-practitioner", identifier=[{"system": "urn:pmp:account", "value": "REG-2"}])
    found = parse_request(delegate)
    assert (found.practitioner.value, found.delegate and found.delegate.value) == ("1234567893", "REG-2")
    assert parse_request(question("animal-owner", name=[{"family": "Owner"}])).patient.last_name == "Owner"


@pytest.mark.parametrize(
    ("zone", "now"), [("America/New_York", "2026-06-15T23:30-04:00"), ("Pacific/Guam", "2026-06-15T00:30+10:00")]
)
@pytest.mark.parametrize(
    ("period", "is_current"),
    [
        ({"start": "2026-06-15", "end": "2026-06-15"}, True),
        ({"end": "2026-06-14"}, False),
        ({"start": "2026-06-16"}, False),
        ({"start": "2026-06-14T14:20:00Z", "end": "2026-06-16T03:20:00Z"}, True),
        ({"start": "2026-06-16T04:00:00Z"}, False),
        ({"start": "0001-01-01T00:00:00+14:00", "end": "2026"}, True),
    ],
)
def test_an_address_is_current_on_the_programs_day(zone, now, period, is_current):
    body = question("patient", address=[{"postalCode": "06103", "period": period}])
    with time_machine.travel(datetime.fromisoformat(now).timestamp()):
        assert parse_request(body, Policy(time_zone=zone)).patient.zip == ("06103" if is_current else None)


def test_an_address_that_was_entered_this_evening_is_current():
    body = question("patient", address=[{"postalCode": "06103", "period": {"start": "2026-06-16T03:20:00Z"}}])
    with time_machine.travel(datetime.fromisoformat("2026-06-15T23:30-04:00").timestamp()):
        assert parse_request(body).patient.zip == "06103"


@pytest.mark.parametrize(("count", "joined_count"), [(10, 10), (11, 10), (21, 0)])
def test_joined_first_names_give_way_to_the_names_that_were_sent(count, joined_count):
    names = [{"family": f"Alder{letter}", "given": ["Ann", "Marie"]} for letter in "abcdefghijklmnopqrstuv"]
    asked = parse_request(question("patient", name=names[:count]))
    first_names = [name.first_name for name in (asked.patient, *asked.other_names)]
    assert (first_names.count("Ann"), first_names.count("Ann Marie")) == (count, joined_count)
    with pytest.raises(Permanent, match="21 names"):
        parse_request(question("patient", name=names))


def test_an_animal_is_searched_under_its_owner():
    """As in the guide's third example, the animal has no birth date. Its sex must not exclude the owner's record."""
    asked = json.loads(question("animal-owner", name=[{"family": "Cedar", "given": ["Toni"]}], birthDate="1975-06-01"))
    rex = {"name": [{"family": "Cedar", "given": ["Rex"]}], "gender": "male", "extension": [{"url": ANIMAL}]}
    next(one for one in asked["parameter"] if one["name"] == "patient")["resource"] = rex
    found = parse_request(json.dumps(asked).encode())
    owner = Criteria(last_name="Cedar", first_name="Toni", date_of_birth=date(1975, 6, 1))
    assert (found.patient, found.animal) == (owner, Animal(name="Rex"))
    alone = parse_request(question("patient", **rex))
    assert (alone.patient.first_name, alone.patient.gender, alone.animal.name) == ("Rex", None, "Rex")
    human = [{"url": "species", "valueCodeableConcept": {"coding": [{"code": "01"}]}}]
    assert parse_request(question("patient", extension=[{"url": ANIMAL, "extension": human}])).animal is None


def with_parameter(**parameter: Any) -> bytes:
    """Return the example question with a further parameter."""
    return json.dumps(QUESTION | {"parameter": [*QUESTION["parameter"], parameter]}).encode()


BAD = [
    (with_parameter(name="pre-stage-only", valueBoolean=True), "pre-stage-only"),
    (with_parameter(name="patient", resource={}), "Parameters.parameter"),
    (with_parameter(name="person", valuePositiveInt=1), "Parameters.request-id"),
    (with_parameter(name="request-id", valueString="r"), "Parameters.person"),
    (b"{", "body"),
    (b"[" * 100_000, "body"),
    (b'{"resourceType": "Patient"}', "Parameters.resourceType"),
    (b'{"resourceType": "Parameters"}', "patient.name"),
    (question("patient", birthDate="1980-01"), "patient.birthDate"),
    (question("patient", birthDate=19800101), "patient.birthDate"),
    (question("patient", name=[{"family": "Secretive"}]), "patient.name.given"),
    (question("patient", name=[{"family": "Secretive" * 50, "given": ["A"]}]), "patient.name.0.family"),
    (question("authorized-practitioner", identifier=[]), "authorized-practitioner.identifier"),
    (
        question(
            "authorized-practitioner", identifier=[{"system": "http://hl7.org/fhir/sid/us-npi", "value": "Se cret"}]
        ),
        "authorized-practitioner.identifier",
    ),
]


@pytest.mark.parametrize(("body", "field"), BAD, ids=range(len(BAD)))
def test_a_wrong_question_names_the_element_without_its_value(body: bytes, field: str) -> None:
    """The developer of the client finds the mistake."""
    with pytest.raises(Permanent) as refused:
        parse_request(body)
    assert refused.value.field == field
    assert not {"Secretive", "Se cret", "1980"} & {*refused.value.text.split()}
