"""Rule 21: weaker information never ends a sanction, and the order of arrival decides nothing. On both databases."""

from datetime import date
from itertools import permutations

import pytest

from messages.account import AccountRenewalRecorded
from messages.approval import ApprovalFollowedUp, DoneTask
from messages.credential import CredentialChanged
from tests.helpers.account_life import listed, rows_of
from tests.helpers.databases import change, rows
from tests.helpers.license_lists import EXPIRES, RENEWED, evening, licenses, load_list, open_state, send_rows, suspended

ENDED_SANCTIONS = 36
ADMINISTRATOR = "a@example.org"


@pytest.fixture
async def bench(store):
    bench = await open_state(store, ["KIM"])
    bench.now = evening(100)
    return bench


def message(dated, status):
    return CredentialChanged(credential="csp", number="KIM", status=status, as_of=evening(dated))


def row(dated, status="active", expires_on=RENEWED):
    return licenses(["KIM"], dated, status, expires_on)[0]


async def report(bench, *reports):
    """Send each report as a message of its own, and return the status on file."""
    for one in reports:
        await (bench.send(one) if isinstance(one, CredentialChanged) else send_rows(bench, [one]))
    ((status,),) = await rows(bench.store, "SELECT status FROM credentials")
    return status


CASES = [
    ([message(20, "revoked"), row(21)], "revoked"),
    ([message(20, "revoked"), row(26)], "revoked"),
    ([message(20, "revoked"), row(27)], "active"),
    ([message(20, "revoked"), row(21, "lapsed")], "revoked"),
    ([message(20, "revoked"), row(40, "lapsed")], "revoked"),
    ([message(20, "revoked"), message(40, "lapsed")], "revoked"),
    ([message(20, "revoked"), message(21, "active")], "active"),
    ([message(20, "revoked"), row(400)], "revoked"),
    ([row(20, "surrendered"), row(21, "lapsed")], "surrendered"),
    ([row(20, "suspended"), row(21, expires_on=EXPIRES)], "suspended"),
    ([row(20, "suspended"), row(21)], "active"),
    ([row(20, "revoked"), row(20), row(20, "suspended")], "revoked"),
    ([row(20, "lapsed", None), row(20)], "active"),
    ([row(20, "lapsed", None), row(20, "active_in_renewal", EXPIRES)], "active_in_renewal"),
    ([row(20, expires_on=EXPIRES), row(20)], "active"),
    ([row(None, "lapsed", date(2021, 2, 28)), row(None)], "active"),
    ([row(None, "revoked"), row(None)], "revoked"),
    ([row(20), row(400, "lapsed")], "active"),
]


@pytest.mark.long
async def test_every_order_has_the_same_result(bench):
    for reports, status in CASES:
        for ordered in permutations(reports):
            await change(bench.store, "DELETE FROM credentials")
            assert await report(bench, *ordered) == status, ordered
            assert await suspended(bench) == (set() if status.startswith("active") else {"KIM"}), ordered


async def test_a_delayed_sanction_does_not_replace_a_later_message_that_a_list_has_repeated(bench):
    assert await report(bench, message(21, "active"), row(22), message(20, "suspended")) == "active"


async def test_a_list_that_repeats_a_sanction_does_not_shorten_the_week(bench):
    assert await report(bench, message(20, "revoked"), row(21, "revoked"), row(22)) == "revoked"


async def test_a_later_undated_list_can_still_report_a_lapse(bench):
    assert await report(bench, row(None), row(None, "lapsed")) == "lapsed"


async def test_an_inactive_row_does_not_let_an_administrator_undo_a_revocation(bench):
    await report(bench, message(20, "revoked"), row(30, "lapsed"))
    renewal = AccountRenewalRecorded(
        account_id="KIM", administrator=ADMINISTRATOR, expires_on=RENEWED, reason="Called."
    )
    assert (await bench.send(renewal)).code == "credential_revoked"


async def test_the_import_warns_of_each_ignored_row_that_differs(bench):
    async def list_warnings(*batch):
        return [(one["row"], one["field"]) for one in (await send_rows(bench, batch))["warnings"]]

    assert await list_warnings(row(20), row(20, "lapsed")) == [(1, "csp_number")]
    assert await list_warnings(row(19)) == []
    assert await list_warnings(row(19, expires_on=date(2031, 2, 28))) == [(0, "expires_on")]
    await report(bench, message(21, "revoked"))
    assert await list_warnings(row(22)) == await list_warnings(row(19)) == [(0, "status")]


@pytest.mark.parametrize(("statuses", "changes"), [(("lapsed", "active"), 0), (("active", "revoked"), 1)])
async def test_a_number_that_is_repeated_in_another_batch_changes_no_account_each_week(bench, statuses, changes):
    for dated in (20, 27, 34):
        await load_list(bench, [row(dated, status) for status in statuses], on=dated, batch_rows=1)
    assert len(await rows(bench.store, "SELECT name FROM outbox WHERE channel = 'mail'")) == changes
    assert await listed(bench, ENDED_SANCTIONS) == []


@pytest.mark.parametrize("ending", ["done", "message", "time"])
async def test_administrators_see_a_sanction_that_a_list_ends(bench, ending):
    await report(bench, row(18, "lapsed"), row(19), message(20, "suspended"))
    assert await listed(bench, ENDED_SANCTIONS) == []
    await load_list(bench, [row(100), *licenses(["LEE"], 100)], on=100, batch_rows=1)
    assert await suspended(bench) == set()
    await load_list(bench, [row(107)], on=107)
    (task,) = (await rows_of(bench, ENDED_SANCTIONS)).entries
    assert task.sentence() == "KIM: was suspended until a license list showed it as active 7 days ago"
    if ending == "done":
        done = (DoneTask(key=task.task, newest=task.newest),)
        await bench.send(ApprovalFollowedUp(section="ended-sanctions", tasks=done, administrator=ADMINISTRATOR))
    elif ending == "message":
        await bench.send(message(107, "active").model_copy(update={"expires_on": date.max}))
    else:
        bench.now = evening(131)
    assert await listed(bench, ENDED_SANCTIONS) == []
