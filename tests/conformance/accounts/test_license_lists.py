"""Rule 21: an expiration date in a license list suspends nobody until a later list confirms it. On both databases."""

from dataclasses import replace
from datetime import date

import pytest

from handlers.accounts.reminders import refresh_credential_warning
from handlers.outcomes import Refuse
from messages.account import AccountDeactivated, AccountReinstated, AccountRenewalRecorded
from messages.credential import CredentialChanged, CredentialRosterReceived, CspHolder
from messages.import_ import ImportedLicense, ImportLicenses
from store.accounts import credentials
from tests.helpers.account_life import account, causes, csp, listed, suspension
from tests.helpers.license_lists import EXPIRES, RENEWED, alerts_on, day, evening
from tests.helpers.people import PRESCRIBER, open_account
from tests.unit.handlers.bench import HandlerBench, example_programme

ADMINISTRATOR = "a@example.org"
NEW_LIST_NEEDED, UNCONFIRMED = 38, 39


@pytest.fixture
async def bench(store):
    for name, role in (("kim", PRESCRIBER), ("lee", PRESCRIBER), ("rph", "Pharmacist")):
        await open_account(store, name, role)
        await store.write(lambda tx, name=name: credentials.set_number(tx, name, "csp", f"CSP.{name}"))
    return HandlerBench(store, example_programme(), now=evening(-100))


def configure(bench, **settings):
    bench.programme = replace(bench.programme, policy=example_programme(**settings).policy)


async def load(bench, dated, *, on=None, names=("kim",), status="active", expires_on=EXPIRES):
    """Import a list that is dated so many days after the expiration, or undated. Return the fields with a warning."""
    bench.now = evening(dated if on is None else on)
    as_of = None if dated is None else evening(dated)
    rows = [ImportedLicense(csp_number=name, status=status, expires_on=expires_on, as_of=as_of) for name in names]
    outcome = await bench.send(ImportLicenses(rows=tuple(rows)))
    return [warning["field"] for warning in outcome.result["warnings"]]


async def state_on(bench, offset, name="kim"):
    await bench.sweep(day(offset), "credential_expiry")
    return (await account(bench, name)).state


async def renew(bench, name="kim", **changed):
    fields = {"administrator": ADMINISTRATOR, "expires_on": RENEWED, "reason": "Called the office."} | changed
    outcome = await bench.send(AccountRenewalRecorded(account_id=name, **fields))
    return outcome.code if isinstance(outcome, Refuse) else outcome.result["state"]


@pytest.mark.parametrize(
    ("dated", "state"), [(None, "active"), (-100, "active"), (0, "active"), (1, "suspended"), (400, "active")]
)
async def test_only_a_list_from_after_the_expiration_suspends(bench, dated, state):
    assert await load(bench, dated, on=5) == ["expires_on"]
    assert (await account(bench, "kim")).state == state
    assert await state_on(bench, 500) == state


@pytest.mark.parametrize(("dated", "state"), [(0, "active"), (1, "suspended")])
async def test_a_roster_message_is_a_list(bench, dated, state):
    bench.now = evening(5)
    in_renewal = CspHolder(csp_number="lee", name="Lee", status="ACTIVE IN RENEWAL", expires_on=EXPIRES)
    holders = (CspHolder(csp_number="kim", name="Kim", expires_on=EXPIRES), in_renewal)
    await bench.send(CredentialRosterReceived(as_of=evening(dated), holders=holders))
    assert (await state_on(bench, 6), await state_on(bench, 7, "lee")) == (state, "active")


async def test_a_current_list_suspends_only_those_who_did_not_renew_and_tells_them(bench):
    await load(bench, -100, names=("kim", "lee", "rph"))
    assert await state_on(bench, 1) == "active"
    assert await load(bench, 2, names=("lee",), expires_on=RENEWED) == []
    assert (bench.sent, await state_on(bench, 3)) == ([], "active")  # A list that lacks a row says nothing about it.
    await load(bench, 3, names=("kim", "rph"))
    assert bench.sent == [("credential.lapsed", "kim@example.org")]
    assert (bench.mails[0].facts["lapsed_on"], bench.mails[0].facts["listed_on"]) == ("2027-03-01", "2027-03-03")
    await load(bench, 4)
    assert bench.sent == []
    await load(bench, -1, on=5, expires_on=RENEWED)
    assert await causes(bench, "kim") == ["credential:csp"]
    await load(bench, 6, expires_on=RENEWED)
    assert bench.sent == [("account.reinstated", "kim@example.org")]


@pytest.mark.parametrize(("begins", "sent"), [(3, []), (2, [("credential.lapsed", "kim@example.org")])])
async def test_an_import_sends_emails_only_from_go_live_on(bench, begins, sent):
    configure(bench, begins_on=day(begins))
    await load(bench, None, on=2, status="revoked")
    assert (await causes(bench, "kim"), bench.sent) == (["credential:csp"], sent)


async def test_a_revocation_that_is_too_old_to_apply_is_reported(bench):
    await load(bench, -10)
    assert await load(bench, None, on=-5, status="revoked") == ["status"]
    assert await causes(bench, "kim") == []


async def test_a_registration_in_renewal_is_valid_until_a_list_says_otherwise(bench):
    await load(bench, 1)
    await load(bench, 2, on=3, status="active_in_renewal")
    assert (await state_on(bench, 4), await alerts_on(bench, 10)) == ("active", [])
    assert await alerts_on(bench, 33) == [("licenses_unconfirmed", "now")]
    await load(bench, 40)
    assert await causes(bench, "kim") == ["credential:csp"]


async def test_a_message_suspends_on_its_date_without_a_list(bench):
    await load(bench, -30)
    await bench.send(csp("kim", expires_on=EXPIRES))
    assert (await alerts_on(bench, -1), await state_on(bench, -1), await state_on(bench, 0)) == (
        [],
        "active",
        "suspended",
    )


async def test_a_site_that_gets_every_renewal_as_a_message_needs_no_new_list(bench):
    configure(bench, renewals_by_message=True)
    await load(bench, None, on=-100)
    assert (await alerts_on(bench, 40), await listed(bench, UNCONFIRMED)) == ([], [])
    assert (await state_on(bench, 0), await state_on(bench, 1)) == ("active", "suspended")


async def test_reopening_an_account_does_not_suspend_it_for_an_unconfirmed_expiration(bench):
    await load(bench, -100, on=5)
    await bench.send(AccountDeactivated(account_id="kim", administrator=ADMINISTRATOR, ground="on_request"))
    assert (await bench.send(AccountReinstated(account_id="kim", administrator=ADMINISTRATOR))).result == {
        "state": "active"
    }


async def test_a_warning_gives_the_date_of_the_newest_list(bench):
    await load(bench, -100)
    warnings = [mail for offset in range(-32, 2) for mail in await bench.sweep(day(offset), "credential_expiry")]
    assert [mail.facts["days_left"] for mail in warnings] == [30, 14, 7, 1]
    assert {(mail.facts["expires_on"], mail.facts["listed_on"]) for mail in warnings} == {("2027-02-28", "2026-11-20")}
    await load(bench, -29)
    queued = warnings[0].facts
    refreshed = await bench.store.read(lambda tx: refresh_credential_warning(tx, "kim", "csp", queued, day(-29)))
    assert (refreshed["days_left"], refreshed["listed_on"]) == (29, "2027-01-30")


async def test_the_alert_comes_before_the_warnings_grows_urgent_and_ends(bench):
    await load(bench, -100, names=("kim", "lee", "rph"))
    assert (await alerts_on(bench, -66), await listed(bench, NEW_LIST_NEEDED)) == ([], [])
    for offset in (-65, -44, 1, 30):
        assert await alerts_on(bench, offset) == [("licenses_stale", "today")]
        assert (len(await listed(bench, NEW_LIST_NEEDED)), await listed(bench, UNCONFIRMED)) == (1, [])
    assert await alerts_on(bench, 31) == [("licenses_unconfirmed", "now")]
    assert await listed(bench, UNCONFIRMED) == [f"{name}: expired February 28, 2027" for name in ("kim", "lee")]
    await load(bench, 31)
    assert await listed(bench, UNCONFIRMED) == ["lee: expired February 28, 2027"]
    await renew(bench, "lee")
    assert (await alerts_on(bench, 31), await listed(bench, NEW_LIST_NEEDED), await listed(bench, UNCONFIRMED)) == (
        [],
        [],
        [],
    )


async def test_the_30_days_count_from_go_live(bench):
    configure(bench, begins_on=day(100))
    await load(bench, None, on=90)
    assert await alerts_on(bench, 129) == [("licenses_stale", "today")]
    assert await alerts_on(bench, 130) == [("licenses_unconfirmed", "now")]


async def test_a_weekly_load_raises_no_alert(bench):
    for offset in range(-50, 50, 7):
        await load(bench, offset - 1, on=offset)
        await load(bench, offset - 1, on=offset, names=("lee",), status="active_in_renewal")
        assert await alerts_on(bench, offset + 7) == []


@pytest.mark.parametrize("status", ["active", "lapsed"])
async def test_a_recorded_renewal_reinstates_and_yields_only_to_a_later_list(bench, status):
    await load(bench, 1, on=3, status=status)
    assert (await renew(bench), bench.sent) == ("active", [("account.reinstated", "kim@example.org")])
    for dated in (None, 1, 3):
        await load(bench, dated, on=4, status=status)
        assert await state_on(bench, 5) == "active"
    await load(bench, 4, status=status)
    assert await causes(bench, "kim") == ["credential:csp"]


@pytest.mark.parametrize("status", ["revoked", "suspended", "surrendered"])
async def test_a_recorded_renewal_never_overrides_a_sanction(bench, status):
    await load(bench, 1, on=3)
    await renew(bench)
    await load(bench, 2, on=4, status=status)  # This list is older than the entry.
    assert (await renew(bench), await causes(bench, "kim")) == ("credential_revoked", ["credential:csp"])


async def test_a_recorded_renewal_ends_no_other_suspension(bench):
    await load(bench, 1)
    await bench.send(suspension("kim"))
    await bench.send(CredentialChanged(credential="license", status="lapsed", account_id="kim", number="L.1"))
    assert (await renew(bench), bench.sent) == ("suspended", [("credential.lapsed", "kim@example.org")])
    assert sorted(await causes(bench, "kim")) == ["administrator", "credential:license"]


async def test_a_renewal_that_cannot_be_right_is_rejected(bench):
    await load(bench, 1)
    await open_account(bench.store, "boss", "Admin")
    assert await renew(bench, "boss", administrator="boss@example.org") == "own_account"
    assert await renew(bench, "boss") == "number_unknown"
    assert await renew(bench, expires_on=EXPIRES) == await renew(bench, expires_on=date(2039, 2, 28)) == "not_valid"
    await bench.send(AccountDeactivated(account_id="kim", administrator=ADMINISTRATOR, ground="on_request"))
    assert await renew(bench) == "not_possible"


@pytest.mark.parametrize(("days", "outcome"), [(-1, "not_valid"), (0, "active"), (1, "active")])
async def test_a_renewal_cannot_shorten_a_registration(bench, days, outcome):
    await load(bench, -100)
    assert await renew(bench, expires_on=day(days)) == outcome


async def test_a_renewal_with_a_mistyped_year_can_be_corrected(bench):
    await load(bench, 1)
    assert await renew(bench, expires_on=day(1100)) == await renew(bench, expires_on=day(370)) == "active"
