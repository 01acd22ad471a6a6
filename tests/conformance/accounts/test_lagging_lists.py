"""Rule 21: a license list neither undoes a fresh renewal nor hides a sanction. On both databases."""

from datetime import date

import pytest

from messages.approval import ApprovalFollowedUp, DoneTask
from messages.credential import CredentialChanged, CredentialRosterReceived
from messages.import_ import ImportLicensesFinished, RejectedLicense
from tests.helpers.account_life import listed, rows_of
from tests.helpers.license_lists import EXPIRES, RENEWED, evening, licenses, load_list, open_state, suspended

TO_VERIFY = 37


@pytest.fixture
async def bench(store):
    bench = await open_state(store, ["KIM", "LEE"])
    await load_list(bench, licenses(["KIM", "LEE"], -10, expires_on=EXPIRES), on=-10)
    return bench


@pytest.mark.parametrize("renewed_until", [RENEWED, None])
@pytest.mark.parametrize(
    ("dated", "status", "expires_on", "is_suspended"),
    [
        (2, "active", EXPIRES, False),
        (6, "lapsed", EXPIRES, False),
        (7, "active", EXPIRES, True),
        (2, "revoked", EXPIRES, True),
        (2, "lapsed", RENEWED, True),
        (2, "lapsed", None, True),
    ],
)
async def test_for_a_week_a_list_may_still_show_the_earlier_term(
    bench, renewed_until, dated, status, expires_on, is_suspended
):
    bench.now = evening(0)
    for until in (date.max, renewed_until):  # A renewal can omit its date only if none is on file.
        await bench.send(CredentialChanged(credential="csp", number="KIM", status="active", expires_on=until))
    await load_list(bench, licenses(["KIM"], dated, status, expires_on), on=dated)
    assert await suspended(bench) == ({"KIM"} if is_suspended else set())


async def test_a_list_from_before_the_expiration_does_not_bring_back_the_old_date(bench):
    bench.now = evening(-2)
    await bench.send(CredentialChanged(credential="csp", number="KIM", status="active", expires_on=RENEWED))
    for dated in (-1, 2):
        await load_list(bench, licenses(["KIM"], dated, expires_on=EXPIRES), on=dated)
    assert await suspended(bench) == set()


async def reject(bench, **status_by_number):
    rows = tuple(RejectedLicense(csp_number=number, status=status) for number, status in status_by_number.items())
    await bench.send(ImportLicensesFinished(rejected=rows))


async def test_a_rejected_status_is_a_task_until_another_row_is_stored(bench):
    await reject(bench, KIM="PERMANENTLY REVOKED", LEE=None, NOBODY="PENDING")
    assert await listed(bench, TO_VERIFY) == [
        "KIM: has the unknown status “PERMANENTLY REVOKED” on a license list",
        "LEE: has no status on a license list",
    ]
    assert await suspended(bench) == set()
    await load_list(bench, [*licenses(["KIM"], -9, "revoked"), *licenses(["LEE"], -9)], on=-9)
    assert await listed(bench, TO_VERIFY) == []


async def test_a_check_of_one_status_does_not_hide_another(bench):
    await reject(bench, KIM="PENDING")
    (entry,) = (await rows_of(bench, TO_VERIFY)).entries
    done = (DoneTask(key=entry.task, newest=entry.newest),)
    await bench.send(ApprovalFollowedUp(section="unverified-registrations", tasks=done, administrator="a@example.org"))
    await reject(bench, KIM="PENDING")
    assert await listed(bench, TO_VERIFY) == []
    await reject(bench, KIM="VOLUNTARY SURRENDERED")
    assert len(await listed(bench, TO_VERIFY)) == 1


async def send_roster(bench, *statuses, on):
    bench.now = evening(on)
    holders = tuple(
        {"csp_number": number, "name": "Pat Willow", "status": status, "expires_on": RENEWED}
        for number, status in statuses
    )
    return (await bench.send(CredentialRosterReceived(as_of=bench.now, holders=holders))).result


@pytest.mark.parametrize(
    "status", ["PERMANENTLY REVOKED", "", "active\x00", "X" * 500], ids=lambda text: repr(text[:20])
)
async def test_a_rosters_unknown_status_is_a_task_and_holds_up_no_other_row(bench, status):
    result = await send_roster(bench, ("KIM", status), ("KIM", "active"), ("LEE", "revoked"), ("NOBODY", status), on=-9)
    assert list(result["wrong"]) == ["holders.0.status", "holders.3.status"]
    assert [entry.reference for entry in (await rows_of(bench, TO_VERIFY)).entries] == ["KIM"]
    assert await suspended(bench) == {"LEE"}
    await send_roster(bench, ("KIM", "active"), on=-2)
    assert await listed(bench, TO_VERIFY) == []


@pytest.mark.parametrize(("status", "reply"), [("PENDING", "partly_accepted"), ("active", "accepted")])
async def test_a_rosters_sender_learns_that_a_holder_was_skipped(bench, status, reply):
    holder = {"csp_number": "KIM", "name": "Pat Willow", "status": status, "expires_on": RENEWED}
    assert (await bench.send(CredentialRosterReceived(as_of=bench.now, holders=(holder,)))).status == reply


@pytest.mark.parametrize("status", ["PENDING", ""])
async def test_a_rosters_unknown_status_reinstates_nobody(bench, status):
    await send_roster(bench, ("KIM", "lapsed"), on=-9)
    result = await send_roster(bench, ("KIM", status), on=-2)
    assert (result["news"], await suspended(bench)) == (0, {"KIM"})
