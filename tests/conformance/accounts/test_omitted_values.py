"""Rule 21: a value that a license list omits grants nothing. On both databases."""

from itertools import permutations

import pytest

from messages.account import AccountRenewalRecorded
from messages.credential import CredentialChanged, CredentialRosterReceived, CspHolder
from tests.helpers.account_life import listed
from tests.helpers.databases import change, rows
from tests.helpers.license_lists import (
    EXPIRES,
    RENEWED,
    day,
    evening,
    licenses,
    load_list,
    open_state,
    send_rows,
    suspended,
)

TO_VERIFY = 37
NEVER = "9999-12-31"
AFTER_EXPIRES, AFTER_RENEWED = "2027-03-01", "2029-03-01"


@pytest.fixture
async def bench(store):
    bench = await open_state(store, ["KIM"])
    bench.now = evening(100)
    return bench


def row(dated, status="active", expires_on=None):
    return licenses(["KIM"], dated, status, expires_on)[0]


def message(dated, status, expires_on=None):
    return CredentialChanged(credential="csp", number="KIM", status=status, as_of=evening(dated), expires_on=expires_on)


def roster(dated, **cells):
    return CredentialRosterReceived(as_of=evening(dated), holders=(CspHolder(csp_number="KIM", name="Kim", **cells),))


async def report(bench, *reports):
    """Send each report by itself. Return whether the account is active, and the first day without the registration."""
    for one in reports:
        await (send_rows(bench, [one]) if hasattr(one, "csp_number") else bench.send(one))
    ((lapses_on,),) = await rows(bench.store, "SELECT lapses_on FROM credentials")
    return not await suspended(bench), lapses_on


async def test_a_list_without_dates_reinstates_nobody_and_its_correction_counts(store):
    names = [f"D{number}" for number in range(4)]
    bench = await open_state(store, names)
    await load_list(bench, licenses(names, 3, expires_on=EXPIRES), on=3)
    bench.now = evening(10)
    result = await send_rows(bench, licenses([*names, "NEW"], 10, expires_on=None))
    assert await suspended(bench) == set(names)
    assert [(one["row"], one["field"]) for one in result["warnings"]] == [(index, "expires_on") for index in range(4)]
    await load_list(bench, licenses(names[1:], 9), on=10)
    assert await suspended(bench) == {"D0"}


@pytest.mark.parametrize(
    ("reports", "expected"),
    [
        ([row(-5, expires_on=EXPIRES), row(10)], (True, AFTER_EXPIRES)),
        ([row(-5, expires_on=EXPIRES), row(10), row(10, expires_on=EXPIRES)], (False, AFTER_EXPIRES)),
        ([row(3, expires_on=RENEWED), roster(10, status="active")], (True, AFTER_RENEWED)),
        ([message(-5, "active", day(1)), row(10)], (False, AFTER_EXPIRES)),
        ([row(3, "lapsed", EXPIRES), row(10)], (False, "2027-02-28")),
        ([row(-5, expires_on=EXPIRES), row(3, "lapsed"), row(4, "lapsed"), row(10)], (False, "2027-03-03")),
        ([row(1, expires_on=RENEWED), row(3, "lapsed"), row(10)], (True, AFTER_RENEWED)),
        ([row(1, expires_on=RENEWED), message(3, "suspended"), row(20)], (True, AFTER_RENEWED)),
        ([row(1, expires_on=RENEWED), message(3, "suspended"), row(5)], (False, "2027-03-03")),
        ([row(-5, expires_on=EXPIRES), row(3, "revoked"), row(10)], (False, "2027-03-03")),
        ([row(3, expires_on=EXPIRES), row(10, "active_in_renewal")], (True, NEVER)),
        ([row(1), row(3, "lapsed"), row(10)], (True, NEVER)),
        ([row(3, "revoked"), row(10)], (True, NEVER)),
        ([row(10), row(10, expires_on=EXPIRES)], (False, AFTER_EXPIRES)),
    ],
)
async def test_an_active_row_without_a_date_keeps_the_stored_one(bench, reports, expected):
    assert await report(bench, *reports) == expected


async def test_a_row_with_a_date_beats_one_without_in_the_same_batch(bench):
    await send_rows(bench, [row(10, expires_on=RENEWED), row(10)])
    assert await report(bench) == (True, AFTER_RENEWED)


async def test_a_row_without_a_date_keeps_a_recorded_renewal(bench):
    renewal = AccountRenewalRecorded(
        account_id="KIM", administrator="a@example.org", expires_on=RENEWED, reason="Called."
    )
    await report(bench, row(3, expires_on=EXPIRES), renewal)
    bench.now = evening(110)
    assert await report(bench, row(110)) == (True, AFTER_RENEWED)


async def test_lists_without_dates_end_no_reminder_and_cause_no_task(bench):
    await report(bench, message(1, "active", day(130)))
    await send_rows(bench, licenses(["LEE"], 99))
    assert len(await listed(bench, TO_VERIFY)) == 1
    await send_rows(bench, [row(99)])
    assert await listed(bench, TO_VERIFY) == []
    assert [mail.name for mail in await bench.sweep(day(100), "credential_expiry")] == ["credential.expiring"]


@pytest.mark.parametrize(
    ("reports", "is_active"),
    [
        ([row(3, "revoked"), roster(20, expires_on=RENEWED)], False),
        ([message(3, "revoked"), roster(20, expires_on=RENEWED), roster(27)], False),
        ([row(3, "revoked"), roster(20, status="active", expires_on=RENEWED)], True),
        ([row(3, "lapsed"), roster(20, expires_on=RENEWED)], True),
        ([row(3, "lapsed"), row(20)], True),
        ([row(3, "revoked"), row(20)], True),
        ([message(18, "revoked"), row(20)], False),
    ],
)
async def test_omitted_values_have_the_same_result_in_every_order(bench, reports, is_active):
    for ordered in permutations(reports):
        await change(bench.store, "DELETE FROM credentials")
        assert (await report(bench, row(1, expires_on=RENEWED), *ordered))[0] == is_active, ordered


async def test_a_partly_read_row_without_a_status_ends_no_sanction(bench, monkeypatch):
    await report(bench, row(3, "revoked"))
    body = roster(20, npi="1234567893").model_dump_json().replace('"1234567893"', "7").encode()
    monkeypatch.setattr("tests.unit.handlers.bench.encode", lambda _: (body, "application/json"))
    result = (await bench.send(roster(20))).result
    assert (result["wrong"], len(result["warnings"]), await suspended(bench)) == (["holders.0.npi"], 1, {"KIM"})


async def test_a_message_without_a_date_cannot_erase_one(bench):
    assert await report(bench, message(1, "active"), message(2, "active", RENEWED)) == (True, str(RENEWED))
    refusal = await bench.send(message(3, "active"))
    assert (refusal.code, refusal.field, await report(bench)) == ("field_missing", "expires_on", (True, str(RENEWED)))
    assert (await bench.send(message(1, "active"))).code == "superseded"
    assert await report(bench, message(3, "active", NEVER)) == (True, NEVER)
    assert (await bench.send(message(4, "active"))).status == "accepted"
