"""What a request must say, and who may ask (rules 80, 94–101). Each refusal names the field and never a value."""

import json
from datetime import date, timedelta
from typing import Any

import pytest
from pydantic import ValidationError

from handlers.history.searches._advice import extract_warning
from messages.history import AnswerKey, HistoryPersonChosen, Period
from store.history import releases, requests
from tests.helpers.histories import SearchOffice
from tests.helpers.people import DELEGATE, OFFICER, PRESCRIBER, open_account
from tests.helpers.records import NOW
from tests.unit.handlers.bench import HandlerBench

ROBIN = ("Robin", "Example", "1980-01-31")
TODAY = NOW.date()


@pytest.fixture
async def office(bench: HandlerBench) -> SearchOffice:
    """One account of each kind."""
    for name, role in (
        ("ADA", PRESCRIBER), ("LEE", DELEGATE), ("OFF", OFFICER), ("EXAMINER", "Medical Examiner"), ("JO", "Admin"),
        ("CARDS", "Medical Marijuana Registry"), ("VET", "Veterinarian"),
    ):  # fmt: skip
        await open_account(bench.store, name, role, dea="AS1234563" if name == "ADA" else "")
    return SearchOffice(bench.store)


@pytest.mark.parametrize(
    ("person", "fields", "refused"),
    [
        (("Test", "UNKNOWN", "1980-01-31"), {}, ("no_name", "patient.last_name")),
        (("--", "Example", "1980-01-31"), {}, ("no_name", "patient.first_name")),
        (("Robin", "Example", "1903-01-31"), {}, ("not_a_birth_date", "patient.date_of_birth")),
        (("Robin", "Example", "2027-01-31"), {}, ("not_a_birth_date", "patient.date_of_birth")),
        (ROBIN, {"period": Period(from_on=date(2020, 1, 1), to_on=TODAY)}, ("period_not_possible", "period")),
        (ROBIN, {"period": Period(from_on=TODAY, to_on=date(2027, 1, 1))}, ("period_not_possible", "period.to_on")),
        (ROBIN, {"date_of_death": TODAY + timedelta(days=1)}, ("period_not_possible", "date_of_death")),
        (ROBIN, {"date_of_death": date(1980, 1, 30)}, ("period_not_possible", "date_of_death")),
        (ROBIN, {"is_current_patient": False}, ("field_missing", "is_current_patient")),
        (ROBIN, {"envelope": {"reply_to": ""}}, ("no_reply_to", "reply_to")),
        (ROBIN, {"envelope": {"sent_at": NOW - timedelta(seconds=31)}}, ("too_old", None)),
        (ROBIN, {"answer_key": AnswerKey(kty="EC", crv="P-256", x="A" * 43, y="A" * 43)}, ("not_valid", "answer_key")),
    ],
)
async def test_bad_input_is_refused_with_its_field(
    office: SearchOffice, person: tuple[str, str, str], fields: dict[str, Any], refused: tuple[str, str | None]
) -> None:
    """Nothing is searched, and the refusal is stored without the patient (rule 80)."""
    refusal = await office.refused("ADA", *person, **fields)
    assert (refusal.code, refusal.field) == refused
    assert not {"Robin", "Example", "1980-01-31"} & set(refusal.text.split())
    assert (await office.count("history_requests"), await office.count("refused_queries")) == (0, 1)


@pytest.mark.parametrize(
    ("requester", "fields", "refused"),
    [
        ("LEE", {}, "supervisor_missing"),
        ("LEE", {"on_behalf_of": "ADA"}, "not_linked"),
        ("OFF", {}, "field_missing"),
        ("OFF", {"case_number": "C-1"}, "training_missing"),
        ("EXAMINER", {"case_number": "C-1"}, "field_missing"),
        ("JO", {}, "field_missing"),
        ("CARDS", {}, "no_queries"),
        ("NOBODY", {}, "account_not_active"),
    ],
)
async def test_rule_94_each_role_has_its_own_conditions(
    office: SearchOffice, requester: str, fields: dict[str, Any], refused: str
) -> None:
    """The table of roles says what each must give."""
    assert (await office.refused(requester, *ROBIN, **fields)).code == refused


async def test_a_private_key_is_refused() -> None:
    """The message is not read any further."""
    with pytest.raises(ValidationError, match="private key"):
        AnswerKey.model_validate({"kty": "EC", "crv": "P-256", "x": "A" * 43, "y": "A" * 43, "d": "A" * 43})


async def test_a_repeated_request_gets_the_same_report(office: SearchOffice) -> None:
    """A portal that got no answer asks again with the same request_id. Another question needs another id."""
    await office.fills(*ROBIN)
    first = await office.ask("ADA", *ROBIN, request_id="P-1")
    again = await office.ask("ADA", *ROBIN, request_id="P-1")
    assert again == first.model_copy(update={"message_id": again.message_id})
    assert await office.count("history_requests") == 1
    assert (await office.refused("ADA", "Kim", "Example", "1980-01-31", request_id="P-1")).code == "request_exists"


YEAR_2024 = {"period": Period(from_on=date(2024, 1, 1), to_on=date(2024, 12, 31))}


@pytest.mark.parametrize(("period", "other_period"), [({}, YEAR_2024), (YEAR_2024, {})])
async def test_a_request_is_repeated_only_with_its_period_even_after_midnight(office, period, other_period):
    await office.fills(*ROBIN)
    first = await office.ask("ADA", *ROBIN, request_id="P-1", **period)
    office.now += timedelta(days=1)
    assert (await office.ask("ADA", *ROBIN, request_id="P-1", **period)).report == first.report
    assert (await office.refused("ADA", *ROBIN, request_id="P-1", **other_period)).code == "request_exists"


async def test_rule_83_a_choice_is_from_the_list_and_in_time(office: SearchOffice) -> None:
    """Only what was shown can be chosen, once, and for a quarter of an hour."""
    await office.fills("Robyn", "Example", "1980-01-31")
    answer = await office.ask("ADA", *ROBIN)
    assert answer.outcome == "choose"
    for person, requester, later, refused in (
        (2, "ADA", 0, "not_listed"), (1, "VET", 0, "request_unknown"), (1, "ADA", 16, "list_expired"),
    ):  # fmt: skip
        office.now = NOW + timedelta(minutes=later)
        with pytest.raises(AssertionError, match=refused):
            await office.open(HistoryPersonChosen, requester=requester, request_id=answer.request_id, persons=(person,))


async def test_rule_85_the_thirty_first_search_in_ten_minutes_is_refused(office: SearchOffice) -> None:
    """Ten minutes later the user may search again."""
    for _ in range(30):
        await office.ask("ADA", *ROBIN)
    assert (await office.refused("ADA", *ROBIN)).code == "too_many"
    office.now += timedelta(minutes=11)
    assert (await office.ask("ADA", *ROBIN)).outcome == "no-data"


async def test_a_veterinarian_finds_animals_only(office: SearchOffice) -> None:
    """An animal stands under its owner's last name. Its owner is not found, and a physician is only offered the animal."""
    await office.fills("Rex", "Example", "2019-01-01", patient={"species": "02"})
    await office.fills("Robin", "Example", "1980-01-31")
    assert (await office.ask("VET", "Rex", "Example", "2019-01-01")).outcome == "complete"
    assert (await office.ask("VET", *ROBIN)).outcome == "no-data"
    (offered,) = (await office.ask("ADA", "Rex", "Example", "2019-01-01")).persons
    assert (offered.first_name, offered.animal_name, offered.is_exact) == ("REX", "", False)


async def test_rule_87_no_data_repeats_the_criteria(office: SearchOffice) -> None:
    answer = await office.ask("ADA", "Noel", "Na", "1980-01-31", zip="06103")
    assert (answer.outcome, answer.criteria.last_name, answer.criteria.zip) == ("no-data", "Na", "06103")
    assert "different spelling" in answer.text


async def test_rule_84_the_list_and_the_choice_are_stored(office: SearchOffice) -> None:
    await office.fills("Robert", "Example", "1980-01-31")
    await office.fills("Roberta", "Example", "1980-01-31")
    listed = await office.ask("ADA", "Bob", "Example", "1980-01-31")
    await office.choose("ADA", listed, 2)
    stored = await office.store.read(lambda tx: requests.get(tx, listed.request_id))
    (_, first), (chosen, second) = json.loads(stored.persons)
    assert {json.loads(one)["first_name"] for one in (first, second)} == {"ROBERT", "ROBERTA"}
    assert await office.store.read(lambda tx: releases.patients(tx, listed.request_id)) == [chosen]


async def test_rule_86_a_search_neither_creates_nor_merges_patients(office: SearchOffice) -> None:
    """Not even if the user chooses two persons as one."""
    await office.fills("Robert", "Example", "1980-01-31")
    await office.fills("Roberta", "Example", "1980-01-31")
    await office.ask("ADA", "Sam", "Newman", "1966-06-06")
    await office.choose("ADA", await office.ask("ADA", "Bob", "Example", "1980-01-31"), 1, 2)
    await office.read_all()
    assert (await office.count("patient_identities"), await office.count("patient_aliases")) == (2, 0)


@pytest.mark.parametrize(
    ("stored_text", "is_warning"),
    [
        ("Choose the persons whom you mean. You may choose several.", False),
        ("No fills were found for this person. Another spelling of the name may find the patient.", False),
        (
            "No fills were found for this animal. Only animals were searched. Try the owner's names and birth date.",
            False,
        ),
        ("These are the ten most similar persons. Add a ZIP code to find the right one.", True),
    ],
)
def test_a_routine_reply_of_an_earlier_release_is_not_shown_as_a_warning(stored_text, is_warning):
    assert extract_warning(stored_text) == (stored_text if is_warning else None)
