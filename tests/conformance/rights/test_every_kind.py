"""Every kind and every list is tried by every sort of person, through the real handlers."""

from typing import get_args

import pytest

from handlers.registry import handlers, handles
from handlers.rights.check import validate_rights_declaration
from messages.errors import Misconfigured
from messages.list import ListName, ListRequested
from messages.message import Message, kinds, person
from messages.rights import STANDINGS, Standing, allow
from messages.ticket import TicketClosed
from tests.conformance.rights.expected import EVERYBODY, KINDS, LISTS
from tests.conformance.rights.people import SORTS, bring_everybody
from tests.conformance.rights.trying import code_of, message_of
from tests.helpers.histories import a_key

DENIALS = {
    "account_closed", "account_not_active", "account_unknown", "delegate_unknown", "email_unverified", "field_missing",
    "no_active_case", "no_cards", "no_cases", "no_numbers", "no_queries", "no_reviews", "not_a_delegate",
    "not_a_supervisor", "not_an_administrator", "not_linked", "not_pending", "own_fills_only", "registration_unknown",
    "supervisor_missing", "supervisor_unknown", "training_missing",
}  # fmt: skip
"""The codes that say "not you". Any other outcome is about the content, so the person has passed."""
OTHER_DENIALS = {
    "history.report_collected": DENIALS | {"not_approved"},
    "account.login_succeeded": {"not_active", "wrong"},
    "delegate.unlinked": {"account_unknown"},  # its `not_linked` means that there is nothing to end
}


async def differences(store, kind, field, allowed, **given):
    """Return the people who get another verdict than the rules give them, with their codes."""
    codes = {sort: await code_of(store, message_of(kind, field, sort, **given)) for sort in SORTS}
    denials = OTHER_DENIALS.get(kind, DENIALS)
    return {sort: code for sort, code in codes.items() if (code not in denials) != (sort in allowed)}


def test_every_kind_list_and_person_has_its_row():
    advice = "Write its row in tests/conformance/rights/expected.py, from the rules."
    acting = {kind: set(model.acted_by) for kind, model in kinds().items() if model is not ListRequested}
    assert {kind: set(row) for kind, row in KINDS.items()} == acting, advice
    assert set(LISTS) == set(get_args(ListName)), advice
    assert set(SORTS) == EVERYBODY


async def test_rule_20_every_kind_takes_only_the_people_whom_the_rules_allow(store):
    await bring_everybody(store)
    found = {
        (kind, field): await differences(store, kind, field, allowed)
        for kind, row in KINDS.items()
        for field, allowed in row.items()
    }
    assert not {place: wrong for place, wrong in found.items() if wrong}


async def test_every_list_has_only_the_readers_whom_the_rules_allow(store):
    filters = {
        "faults": {"only": "T1"},
        "records": {"only": "AB1234563", "from_on": "2026-06-01", "to_on": "2026-06-30"},
    }
    await bring_everybody(store)
    found = {
        (name, field): await differences(
            store, "list.requested", field, row.get(field, ()), list=name, **filters.get(name, {})
        )
        for name, row in LISTS.items()
        if row is not None
        for field in ListRequested.acted_by
    }
    assert not {place: wrong for place, wrong in found.items() if wrong}


def test_only_public_lists_need_no_reader():
    def needs_reader(name):
        try:
            ListRequested(list=name, answer_key=a_key())
        except ValueError:
            return True
        return False

    assert {name for name in LISTS if not needs_reader(name)} == {name for name, row in LISTS.items() if row is None}


@pytest.mark.parametrize(
    ("rights", "problem"),
    [
        (None, "does not say who may send it"),
        (allow(), "must name the same fields"),
        (allow(actor="king"), "unknown standing: king"),
        (allow(actor="staff", never_own="case"), "needs the field case_id"),
    ],
)
def test_a_kind_without_a_fitting_declaration_does_not_start(monkeypatch, rights, problem):
    monkeypatch.setattr(TicketClosed, "rights", rights)
    with pytest.raises(Misconfigured, match=problem):
        handlers.__wrapped__()


@pytest.mark.parametrize(
    ("standing", "group"),
    [("staff", "administrators"), ("applicant", "applicants"), ("delegate", "account_holders"), ("contact", "anyone")],
)
def test_a_standing_implies_its_group(standing, group):
    class Asked(Message):
        rights = allow(actor=standing)

    assert Asked.acted_by == {"actor": group}


def test_a_group_that_is_named_holds_also_in_subclasses():
    class Asked(Message):
        acted_by = person(actor="supervisors")
        rights = allow(actor="user")

    class AskedByAnyone(Asked):
        rights = allow(actor="anyone")

    assert Asked.acted_by == AskedByAnyone.acted_by == {"actor": "supervisors"}


@pytest.mark.parametrize("standing", get_args(Standing))
def test_every_standing_has_a_check_and_words(monkeypatch, standing):
    monkeypatch.setattr(TicketClosed, "rights", allow(actor=standing))
    validate_rights_declaration(TicketClosed)
    assert STANDINGS[standing]


def test_a_bulk_handler_cannot_skip_the_check():
    with pytest.raises(Misconfigured, match="bulk"):
        handles(TicketClosed, bulk=True)
