"""Rule 21: a credential's status keeps its precedence, however late it is handled. On both databases."""

from dataclasses import replace
from datetime import date, timedelta

import pytest

from handlers.outcomes import Defer, Done
from handlers.registry import handlers
from messages.account import AccountRenewalRecorded
from messages.credential import CredentialChanged
from messages.envelope import Envelope
from messages.import_ import ImportLicenses
from store.messaging import inbox
from tests.helpers.account_life import causes
from tests.helpers.contexts import handler_context
from tests.helpers.databases import rows
from tests.helpers.license_lists import RENEWED, evening, licenses, open_state, suspended
from tests.unit.handlers.bench import decision

LATER = timedelta(days=9)
RENEWAL = AccountRenewalRecorded(account_id="KIM", administrator="a@example.org", expires_on=RENEWED, reason="Called.")


@pytest.fixture
async def bench(store):
    bench = await open_state(store, ["KIM"])
    bench.now = evening(0)
    return bench


def csp(status, **fields):
    return CredentialChanged(credential="csp", status=status, **{"number": "CSP.KIM"} | fields)


def license_list(dated, status):
    return ImportLicenses(rows=tuple(licenses(["KIM"], dated, status)))


async def overtake(bench, delayed, later, *, pause=LATER):
    """Receive one message, and handle it only after a later one. Return its outcome."""
    envelope, received_at = Envelope("delayed", delayed.kind, "portal", b""), bench.now
    (seq,) = (await bench.store.write(lambda tx: inbox.claim_all(tx, [envelope], received_at))).values()
    bench.now += pause
    assert isinstance(await bench.send(later), Done)

    async def handle(tx):
        context = handler_context(tx, envelope, delayed, bench.programme, seq=seq, now=bench.now + LATER)
        return await handlers()[delayed.kind].handle_all([replace(context, received_at=received_at)])

    return (await bench.store.write(handle))[0]


@pytest.mark.parametrize(
    ("delayed", "later", "is_suspended"),
    [
        (csp("active"), csp("revoked"), True),
        (csp("active", account_id="KIM"), csp("revoked"), True),
        (csp("active", as_of=evening(300)), csp("revoked"), True),
        (csp("active", as_of=evening(-1)), csp("revoked", as_of=evening(-1)), True),
        (csp("revoked"), csp("active"), False),
        (csp("lapsed"), RENEWAL, False),
        (RENEWAL, csp("lapsed"), True),
        (RENEWAL, license_list(9, "lapsed"), True),
    ],
)
async def test_a_delayed_status_is_superseded(bench, delayed, later, is_suspended):
    refusal = await overtake(bench, delayed, later)
    ((later_seq,),) = await rows(bench.store, "SELECT max(seq) FROM inbox")
    assert (refusal.code, refusal.superseded_by) == ("superseded", later_seq)
    assert bool(await suspended(bench)) == is_suspended


async def test_statuses_that_arrived_together_keep_their_order(bench):
    assert (await overtake(bench, csp("active"), csp("revoked"), pause=timedelta())).code == "superseded"


@pytest.mark.parametrize(
    ("delayed", "later", "is_suspended"),
    [
        (csp("revoked"), csp("lapsed"), True),
        (csp("revoked"), RENEWAL, True),
        (csp("revoked"), csp("active", number="OTHER"), True),
        (csp("active").model_copy(update={"expires_on": date.max}), license_list(-1, "lapsed"), False),
        (RENEWAL, license_list(-1, "lapsed"), False),
        (license_list(None, "active"), license_list(None, "lapsed"), True),
        (license_list(10, "active"), license_list(9, "revoked"), True),
    ],
)
async def test_other_delayed_reports_are_judged_as_of_their_receipt(bench, delayed, later, is_suspended):
    assert isinstance(await overtake(bench, delayed, later), Done)
    assert bool(await suspended(bench)) == is_suspended


@pytest.mark.parametrize(
    ("sanction", "listed_status", "is_suspended"),
    [
        (license_list(1, "revoked"), "active", False),
        (license_list(1, "revoked"), "lapsed", True),
        (license_list(3, "revoked"), "active", True),
        (csp("revoked", as_of=evening(1)), "active", True),
    ],
)
async def test_a_list_that_gave_way_to_a_renewal_still_counts_against_an_older_list(
    bench, sanction, listed_status, is_suspended
):
    bench.now = evening(4)
    for message in (RENEWAL, license_list(2, listed_status), sanction):
        assert isinstance(await bench.send(message), Done)
    assert bool(await suspended(bench)) == is_suspended


@pytest.mark.parametrize("sanction", [license_list(1, "revoked"), csp("revoked", as_of=evening(1))])
@pytest.mark.parametrize(
    ("reports", "is_suspended"),
    [
        ([license_list(9, "lapsed"), RENEWAL], True),
        ([csp("lapsed", as_of=evening(9)), RENEWAL, RENEWAL], True),
        ([license_list(9, "active"), RENEWAL], False),
        ([license_list(9, "lapsed"), RENEWAL, license_list(10, "active")], False),
        ([csp("active", as_of=evening(2)), license_list(9, "lapsed"), RENEWAL], False),
    ],
)
async def test_a_recorded_renewal_does_not_hide_a_late_sanction(bench, sanction, reports, is_suspended):
    bench.now = evening(12)
    for message in (*reports, sanction):
        await bench.send(message)
    assert bool(await suspended(bench)) == is_suspended
    bench.now += LATER
    await bench.send(license_list(20, "active"))
    assert not await suspended(bench)


@pytest.mark.long
@pytest.mark.parametrize(
    ("kind", "number"), [("csp", "12345"), ("csp", None), ("dea", "AB1234563"), ("license", "PCT.0012345")]
)
async def test_an_applicants_sanction_counts_however_long_approval_takes(bench, kind, number):
    await bench.register(role="Dentist")
    await bench.complete()
    sanction = CredentialChanged(credential=kind, status="revoked", account_id="REG-1", number=number)
    assert await bench.send(sanction) == Done({"accounts_changed": 0})
    bench.now += LATER
    await bench.send(decision())
    assert await causes(bench) == [f"credential:{kind}"]


@pytest.mark.parametrize(("status", "number"), [("revoked", "CSP.KIM"), ("active", None)])
async def test_other_statuses_of_an_applicant_wait_for_the_account(bench, status, number):
    await bench.register(role="Dentist")
    assert isinstance(await bench.send(csp(status, account_id="REG-1", number=number)), Defer)
    assert await suspended(bench) == set()
