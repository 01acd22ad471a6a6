"""The states of a registration: what is missing, and which steps are possible (rules 4–13)."""

from dataclasses import replace
from itertools import permutations, product
from typing import Literal, get_args

import pytest

from handlers.program.policy import Policy
from handlers.program.roles import Role, standard_roles
from handlers.registration.states import (
    PENDING_STATES,
    STEP_VERDICTS,
    RegistrationProgress,
    classify_lateness,
    compute_pending_state,
    list_applicant_tasks,
    list_unmet_requirements,
)
from store.registration.documents import Document
from store.registration.registrations import Closed

EVERYTHING = Role(
    name="Everything", profile="everything", group="Healthcare Professional", fields=(), credentials=frozenset(),
    documents=True, supervisor=True, agency_list=True, training=True, authorised=True, queries="yes",
)  # fmt: skip
"""A role that needs everything."""


def _document(state: Literal["received", "accepted", "deficient"], *lacks: str) -> Document:
    return Document("DOC-1", state, lacks)


ACCEPTED = {"identity_form": _document("accepted"), "photo_id": _document("accepted")}
FACTS: dict[str, object] = {
    "is_verified": True, "documents": ACCEPTED, "is_supervisor_approved": True, "is_listed": True, "is_authorised": True,
}  # fmt: skip
STATES = ("email_verification", "documents", "supervisor", "agency_list", "authorisation")
"""The state in which each of these facts is missing."""
COMPLETE = RegistrationProgress(True, ACCEPTED, True, True, True)


def test_facts_can_arrive_in_any_order() -> None:
    """The state is always that of the first missing fact."""
    for order in permutations(FACTS):
        facts = RegistrationProgress()
        for done, name in enumerate(order, 1):
            facts = replace(facts, **{name: FACTS[name]})  # type: ignore[arg-type]
            left = [state for fact, state in zip(FACTS, STATES, strict=True) if fact not in order[:done]]
            assert compute_pending_state(facts, EVERYTHING) == (left[0] if left else "administrator")


@pytest.mark.parametrize("name", [role.name for role in standard_roles()])
def test_a_role_needs_only_what_the_table_of_roles_says(name: str) -> None:
    role = standard_roles().named(name)
    needed = {"email_verification"}
    needed |= {"documents"} if role.documents else set()
    needed |= {"supervisor"} if role.supervisor else set()
    needed |= {"agency_list"} if role.agency_list else set()
    needed |= {"authorisation"} if role.authorised else set()
    for flags in product([False, True], repeat=4):
        facts = RegistrationProgress(flags[0], {}, *flags[1:])
        assert {one.state for one in list_unmet_requirements(facts, role)} <= needed
    assert {one.state for one in list_unmet_requirements(RegistrationProgress(), role)} == needed
    assert list_unmet_requirements(COMPLETE, role) == ()


@pytest.mark.parametrize("facts", [RegistrationProgress(is_verified=True), COMPLETE])
def test_rule_6_a_question_pauses_a_registration_in_any_state(facts: RegistrationProgress) -> None:
    assert compute_pending_state(replace(facts, has_open_question=True), EVERYTHING) == "information"
    assert compute_pending_state(facts, EVERYTHING) in ("documents", "administrator")


@pytest.mark.parametrize(
    ("photo_id", "state", "code"),
    [
        (None, "documents", "document_missing"),
        (_document("deficient", "signature"), "documents", "document_deficient"),
        (_document("received"), "administrator", "document_not_accepted"),
        (_document("accepted"), "administrator", None),
    ],
)
def test_rule_4_both_documents_must_be_accepted(photo_id: Document | None, state: str, code: str | None) -> None:
    """The applicant must send a missing or deficient document. The administrator must check one that arrived."""
    documents = {"identity_form": _document("accepted")} | ({} if photo_id is None else {"photo_id": photo_id})
    facts = replace(COMPLETE, documents=documents)
    assert compute_pending_state(facts, EVERYTHING) == state
    found = [(one.code, one.field) for one in list_unmet_requirements(facts, EVERYTHING)]
    assert found == ([(code, "documents.photo_id")] if code else [])


def test_rule_12_an_applicant_is_not_reminded_of_work_of_the_programme() -> None:
    documents = {**ACCEPTED, "photo_id": _document("received")}
    facts = replace(COMPLETE, documents=documents, is_authorised=False, is_listed=False)
    assert [one.code for one in list_unmet_requirements(facts, EVERYTHING)] == [
        "not_listed",
        "not_authorised",
        "document_not_accepted",
    ]
    (wanted,) = list_applicant_tasks(facts, EVERYTHING)
    assert "your agency's highest-ranking official" in wanted


def test_a_closed_registration_allows_no_step_that_changes_the_decision() -> None:
    """The table has every state for every step."""
    assert all(set(row) == PENDING_STATES | set(get_args(Closed)) for row in STEP_VERDICTS.values())
    for step, row in STEP_VERDICTS.items():
        for closed in get_args(Closed):
            is_possible = closed == "approved" and step in ("supervisor_decided", "training_completed")
            assert row[closed] == ("possible" if is_possible else "not_pending")


def test_rule_13_administrators_cannot_decide_before_the_address_is_verified() -> None:
    steps = ("document_judged", "want_information", "reject", "approve")
    assert {STEP_VERDICTS[step]["email_verification"] for step in steps} == {"not_ready"}


@pytest.mark.parametrize(
    ("days", "word"), [(0, "in_time"), (14, "in_time"), (15, "late"), (21, "late"), (22, "overdue"), (400, "overdue")]
)
def test_rule_11_a_decision_is_late_after_two_weeks_and_overdue_after_three(days: int, word: str) -> None:
    assert classify_lateness(days, Policy()) == word
