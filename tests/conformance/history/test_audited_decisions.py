"""An audit lists each step of an investigator's request at its own time (rule 124)."""

from datetime import timedelta

import pytest

from handlers.history.auditing import audits
from messages.history import HistoryActivityRequested, HistoryPatientAudited, HistoryRequestDecided, HistoryUserAudited
from tests.conformance.history.namesakes import DORA, ELM, PERIOD, STORE, Office
from tests.helpers.databases import change
from tests.helpers.histories import a_key

ADMINISTRATOR = "a@example.org"
SUBJECTS = {"patient": (HistoryPatientAudited, {"patient": DORA}), "user": (HistoryUserAudited, {"account_id": "KIM"})}


@pytest.fixture
async def office(store):
    office = await Office.open_for_dora(store)
    await office.add(ELM)
    return office


async def deny(office, request_id="I", **fields):
    office.now += timedelta(days=1)
    fields |= {"administrator": ADMINISTRATOR, "decision": "deny", "reason": "The wrong case."}
    await office.send(HistoryRequestDecided(request_id=request_id, **fields))


async def audit(office, subject, **period):
    """Return the entries of all pages, oldest first."""
    model, fields = SUBJECTS[subject]
    fields = fields | {"period": PERIOD | {"to_on": office.now.date()} | period, "reason": "A referral."}
    entries, cursor = [], None
    while True:
        page = (await office.open(model, requester="JO", before=cursor, **fields)).audit
        entries += [entry for entry in page.searches if entry.act != "patient_audit"]
        if not (cursor := page.next):
            return entries[::-1]


def list_steps(entries):
    return [(entry.view or entry.act, entry.requester) for entry in entries]


@pytest.mark.parametrize("subject", SUBJECTS)
async def test_a_take_back_follows_the_approval_and_the_retrieval(office, subject, monkeypatch):
    await office.approve()
    await office.retrieve()
    await deny(office, takes_back=True)
    steps = [("search", "KIM"), ("approval", ADMINISTRATOR), ("released", "KIM"), ("take_back", "KIM")]
    request, *_, take_back = entries = await audit(office, subject)
    assert list_steps(entries) == steps
    assert (request.needs_approval, request.outcome) == (True, "denied")
    assert (take_back.at, take_back.reason, take_back.case_number) == (office.now, "The wrong case.", "C-1")

    today = office.now.date()
    assert list_steps(await audit(office, subject, from_on=today)) == steps[3:]
    assert list_steps(await audit(office, subject, to_on=today - timedelta(days=1))) == steps[:3]
    monkeypatch.setattr(audits, "_PAGE", 1)
    assert list_steps(await audit(office, subject)) == steps


@pytest.mark.parametrize("subject", SUBJECTS)
async def test_a_denial_has_its_own_entry(office, subject):
    assert list_steps(await audit(office, subject)) == [("search", "KIM")]
    await deny(office)
    assert list_steps(await audit(office, subject)) == [("search", "KIM"), ("denial", ADMINISTRATOR)]


async def test_an_approval_from_before_its_view_was_recorded_is_listed(office):
    await office.approve()
    await change(office.store, "DELETE FROM patient_views")
    assert list_steps(await audit(office, "patient")) == [("search", "KIM"), ("approval", ADMINISTRATOR)]


@pytest.mark.parametrize("subject", SUBJECTS)
async def test_the_decisions_on_an_activity_report_are_listed(office, subject):
    request = {"request_id": "P", "case_number": "C-1", "pharmacy": STORE, "period": PERIOD}
    await office.send(HistoryActivityRequested(requester="KIM", **request, answer_key=a_key()))
    await office.approve("P")
    await office.retrieve("P")
    await deny(office, "P", takes_back=True)
    steps = list_steps(entry for entry in await audit(office, subject) if entry.subject)
    assert steps[-3:] == [("approval", ADMINISTRATOR), ("released", "KIM"), ("take_back", "KIM")]
