"""Every link that the list ``delegates`` shows can be decided, confirmed and ended (rules 7, 23)."""

from datetime import timedelta

import pytest

from handlers.outcomes import DONE
from messages.answer_sealing import make_key, open_sealed, public_part
from messages.approval import ApprovalSupervisorDecided
from messages.delegate import DelegateConfirmed, DelegateDecided, DelegateLinked, DelegateUnlinked
from messages.list import ListPage, ListRequested
from tests.helpers.databases import change
from tests.unit.handlers.bench import HandlerBench, decision, example_programme

DELEGATE = "Prescriber Delegate – Licensed"
SAM, ALEX, ROBIN = "sam@example.org", "alex@example.org", "robin@example.org"
STANDINGS = {
    "applicant": "applicant",
    "active": "active",
    "suspended": "suspended",
    "revoked": "closed",
    "deactivated": "closed",
}


@pytest.fixture
def bench(store):
    return HandlerBench(store, example_programme())


async def listed(bench, reader="SAM", name="delegates"):
    key = make_key()
    outcome = await bench.send(
        ListRequested.model_validate({"list": name, "reader": reader, "answer_key": public_part(key)})
    )
    return ListPage.model_validate_json(open_sealed(outcome.result["sealed"], key)).items


async def robin_asks_sam(bench, state):
    await bench.open_account("SAM", email=SAM, role="Dentist")
    if state == "applicant":
        await bench.register(role=DELEGATE, supervisors=(SAM,))
        await bench.complete()
        return
    await bench.open_account("ALEX", email=ALEX, role="Dentist")
    await bench.open_account("REG-1", email=ROBIN, role=DELEGATE, supervisors=(ALEX,))
    await bench.send(DelegateLinked(delegate=ROBIN, supervisor=SAM, by="delegate"))
    await change(bench.store, f"UPDATE accounts SET state = '{state}' WHERE account_id = 'REG-1'")


@pytest.mark.long
@pytest.mark.parametrize("state", STANDINGS)
async def test_a_listed_link_is_approved_confirmed_and_ended(bench, state):
    await robin_asks_sam(bench, state)
    (row,) = await listed(bench)
    assert (row.state, row.delegate_standing, row.roster_due_on) == ("asked", STANDINGS[state], None)
    assert await bench.send(DelegateDecided(delegate=row.delegate.email, supervisor=SAM, decision="approve")) == DONE
    assert bench.sent == ([("delegate.link_decided", ROBIN)] if state == "active" else [])
    bench.now += timedelta(days=2)
    assert await bench.send(DelegateConfirmed(supervisor=SAM, delegates=(row.delegate.email,))) == DONE
    due_on = None if STANDINGS[state] == "closed" else bench.today + timedelta(days=180)
    assert [one.roster_due_on for one in await listed(bench)] == [due_on]
    assert await bench.send(DelegateUnlinked(delegate=row.delegate.email, supervisor=SAM, by="supervisor")) == DONE
    told = {"applicant": "registration.supervisors_refused", "closed": None}.get(
        STANDINGS[state], "delegate.link_decided"
    )
    assert bench.sent == ([(told, ROBIN)] if told else [])
    assert await listed(bench) == ()
    assert [one.state for one in await listed(bench, name="ended_links")] == ["ended"]


@pytest.mark.long
@pytest.mark.parametrize("state", STANDINGS)
async def test_a_listed_request_is_refused(bench, state):
    await robin_asks_sam(bench, state)
    assert await bench.send(DelegateDecided(delegate=ROBIN, supervisor=SAM, decision="refuse")) == DONE
    assert [one.state for one in await listed(bench, name="ended_links")] == ["refused"]


async def test_an_approval_that_was_taken_back_no_longer_opens_the_account(bench):
    await robin_asks_sam(bench, "applicant")
    await bench.send(ApprovalSupervisorDecided(registration_id="REG-1", supervisor=SAM, decision="approve"))
    assert await bench.send(DelegateConfirmed(supervisor=SAM, delegates=())) == DONE  # as portals of 0.2.0 send it
    await bench.send(DelegateUnlinked(delegate=ROBIN, supervisor=SAM, by="supervisor"))
    assert [one.code for one in (await bench.send(decision())).faults] == ["supervisor_missing"]


async def test_a_delegate_ends_the_link_to_a_closed_supervisor(bench):
    await robin_asks_sam(bench, "active")
    await change(bench.store, "UPDATE accounts SET state = 'revoked' WHERE account_id = 'ALEX'")
    rows = await listed(bench, "REG-1")
    assert [(one.supervisor.id, one.supervisor_standing) for one in rows] == [("SAM", "active"), ("ALEX", "closed")]
    assert await bench.send(DelegateUnlinked(delegate=ROBIN, supervisor=ALEX, by="delegate")) == DONE
    assert [one.supervisor.id for one in await listed(bench, "REG-1")] == ["SAM"]


@pytest.mark.long
@pytest.mark.parametrize(("linked_id", "left"), [("OLD", ["NEW"]), ("NEW", ["OLD"]), (None, [])])
async def test_two_links_with_one_address_are_told_apart_by_id(bench, linked_id, left):
    await bench.open_account("SAM", email=SAM, role="Dentist")
    await bench.open_account("OLD", email=ROBIN, role=DELEGATE, supervisors=(SAM,))
    await change(bench.store, "UPDATE accounts SET state = 'deactivated' WHERE account_id = 'OLD'")
    await bench.open_account("NEW", email=ROBIN, role=DELEGATE, supervisors=(SAM,))
    await bench.send(DelegateUnlinked(delegate=ROBIN, supervisor=SAM, by="supervisor", linked_id=linked_id))
    assert [one.delegate.id for one in await listed(bench)] == left
