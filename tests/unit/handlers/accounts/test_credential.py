"""Credentials suspend and reinstate the accounts that need them (rules 5, 21)."""

import json
from datetime import UTC, date, datetime, timedelta

import pytest

from handlers.accounts.states import compute_lapse_date
from handlers.outcomes import Defer, Done, Outcome, Refuse
from handlers.program.policy import Policy
from messages.credential import CredentialChanged, CredentialRosterReceived, CspHolder
from store.accounts import accounts, credentials, terms
from store.contract import Transaction
from store.registration import registrations
from tests.helpers.account_life import LAPSED, ROBIN, UNREGISTERED, account, causes, csp, listed, open_as
from tests.unit.handlers.bench import NOW, HandlerBench
from tests.unit.handlers.conftest import OpenBench

DAY = timedelta(days=1)


def _code(outcome: Outcome) -> str:
    assert isinstance(outcome, Refuse)
    return outcome.code


def _holder(number: int, **more: object) -> CspHolder:
    return CspHolder.model_validate(
        {"csp_number": f"CSP.{number}", "name": f"Dr. No {number}", "email": f"no{number}@example.org"} | more
    )


def _roster_in_json(cells):
    holder = {"csp_number": "CSP.1", "name": "Dr. No 1"} | cells
    return json.dumps({"as_of": NOW.isoformat(), "holders": [holder]}).encode()


def _roster(*holders: CspHolder, as_of: datetime = NOW) -> CredentialRosterReceived:
    return CredentialRosterReceived(as_of=as_of, holders=holders)


@pytest.mark.long
@pytest.mark.parametrize("status", ["lapsed", "suspended", "surrendered", "revoked"])
async def test_rule_21_an_account_is_suspended_until_its_credential_is_renewed(
    bench: HandlerBench, status: str
) -> None:
    """Each email is sent once, even if a message arrives twice."""
    await open_as(bench, "REG-1", "Dentist", email=ROBIN, numbers={"csp": "CSP.0012345"})
    assert await bench.send(csp("csp 0012345", status=status)) == Done({"accounts_changed": 1})
    assert bench.sent == [("credential.lapsed", ROBIN)]
    assert (b"renew" in bench.written[-1].content) == (status == "lapsed")
    assert (await account(bench)).state == "suspended"
    assert await bench.send(csp("csp 0012345", status=status)) == Done({"accounts_changed": 0})
    assert await bench.send(csp("CSP-0012345")) == Done({"accounts_changed": 1})
    assert bench.sent == [("account.reinstated", ROBIN)]
    assert (await account(bench)).state == "active"


async def test_rule_21_only_credentials_that_the_role_needs_count(bench: HandlerBench) -> None:
    await open_as(bench, "REG-1", "Pharmacist", email=ROBIN, numbers={"csp": "CSP.1", "license": "PCT.1"})
    assert await bench.send(csp(status="lapsed")) == Done({"accounts_changed": 0})
    lapse = CredentialChanged(credential="license", number="PCT.1", status="lapsed")
    assert await bench.send(lapse) == Done({"accounts_changed": 1})


async def test_rule_21_a_renewal_ends_only_its_own_cause(bench: HandlerBench) -> None:
    await open_as(bench, "REG-1", "Dentist", email=ROBIN, numbers={"csp": "CSP.1", "license": "D.1"})
    await bench.send(csp(status="lapsed"))
    await bench.send(CredentialChanged(credential="license", number="D.1", status="revoked"))
    await bench.send(csp())
    assert bench.sent == [("credential.lapsed", ROBIN)]
    assert await causes(bench) == ["credential:license"]
    await bench.send(CredentialChanged(credential="license", number="D.1", status="active"))
    assert (await account(bench)).state == "active"


@pytest.mark.parametrize(("credential", "number"), [("license", "D.1"), ("dea", "AB1234563")])
async def test_rule_21_a_renewal_by_account_reinstates_only_with_a_future_date(bench, credential, number):
    await open_as(bench, "REG-1", "Dentist", email=ROBIN, numbers={credential: number})
    for expires_on, state in ((bench.today, "suspended"), (bench.today + DAY, "active")):
        await bench.send(
            CredentialChanged(account_id="REG-1", credential=credential, status="active", expires_on=expires_on)
        )
        assert (await account(bench)).state == state


async def test_rule_21_four_warnings_come_before_the_suspension(bench: HandlerBench) -> None:
    await open_as(bench, "REG-1", "Dentist", email=ROBIN, numbers={"csp": "CSP.1"})
    end = date(2026, 11, 3)
    await bench.send(csp(expires_on=end))
    warnings = {}
    for number in range(-40, 10):
        day = end + number * DAY
        await bench.sweep(day, "credential_expiry")
        if bench.mails:
            warnings[number] = [(one.name, one.facts.get("days_left")) for one in bench.mails]
    assert warnings == {
        **{-left: [("credential.expiring", left)] for left in (30, 14, 7, 1)},
        0: [("credential.lapsed", None)],
    }
    bench.now = datetime(2026, 11, 20, 15, 0, tzinfo=UTC)
    assert await bench.send(csp(expires_on=date(2028, 11, 3))) == Done({"accounts_changed": 1})


@pytest.mark.long
@pytest.mark.parametrize(
    ("ran", "runs", "warnings"), [(31, 27, [27]), (31, 6, [6]), (30, 16, []), (8, 1, [1]), (2, 0, [])]
)
async def test_rule_21_a_missed_warning_is_sent_once_after_a_downtime(
    bench: HandlerBench, ran: int, runs: int, warnings: list[int]
) -> None:
    """``ran`` and ``runs`` are days before the credential expires."""
    await open_as(bench, "REG-1", "Dentist", email=ROBIN, numbers={"csp": "CSP.1"})
    end = date(2026, 11, 3)
    await bench.send(csp(expires_on=end))
    warned = []
    for left in (ran, runs, runs - 1):
        day = end - left * DAY
        mails = await bench.sweep(day, "credential_expiry")
        warned.append([one.facts["days_left"] for one in mails if one.name == "credential.expiring"])
        await bench.change(f"INSERT INTO sweep_runs VALUES ('credential_expiry', '{day}', '{day}', 'one', 0)")
    assert warned[1:] == [warnings, []]


async def test_rule_21_a_renewal_stops_the_warnings(bench: HandlerBench) -> None:
    await open_as(bench, "REG-1", "Dentist", email=ROBIN, numbers={"csp": "CSP.1"})
    await bench.send(csp(expires_on=date(2026, 7, 15)))
    assert len(await bench.sweep(date(2026, 6, 15), "credential_expiry")) == 1
    await bench.send(csp(expires_on=date(2027, 7, 15)))
    for number in range(1, 60):
        assert await bench.sweep(date(2026, 6, 15) + number * DAY, "credential_expiry") == []
    assert len(await bench.sweep(date(2027, 7, 14), "credential_expiry")) == 1


async def test_rule_21_the_sweep_finds_credentials_that_expired_earlier(bench: HandlerBench) -> None:
    """They expired during a downtime, or before the account was opened."""
    await bench.send(csp("CSP.2", status="lapsed"))
    await open_as(bench, "REG-1", "Dentist", email=ROBIN, numbers={"csp": "CSP.1"})
    await open_as(bench, "REG-2", "Dentist", email="sam@example.org", numbers={"csp": "CSP.2"})
    await bench.send(csp(expires_on=date(2026, 7, 1)))
    await bench.sweep(date(2026, 12, 1), "credential_expiry")
    assert sorted(bench.sent) == [("credential.lapsed", ROBIN), ("credential.lapsed", "sam@example.org")]


async def test_rule_21_the_programme_can_change_the_days_of_the_warnings(bench_of: OpenBench) -> None:
    bench = await bench_of(credential_warning_days=(60,))
    await open_as(bench, "REG-1", "Dentist", email=ROBIN, numbers={"csp": "CSP.1"})
    await bench.send(csp(expires_on=date(2026, 9, 1)))
    days = [date(2026, 6, 20) + number * DAY for number in range(72)]
    assert [day for day in days if await bench.sweep(day, "credential_expiry")] == [date(2026, 7, 3)]


async def test_rule_21_an_older_report_changes_nothing(bench: HandlerBench) -> None:
    await open_as(bench, "REG-1", "Dentist", email=ROBIN, numbers={"csp": "CSP.1"})
    await bench.send(csp())
    late = CredentialChanged(credential="csp", number="CSP.1", status="lapsed", as_of=NOW - timedelta(hours=1))
    assert _code(await bench.send(late)) == "superseded"
    assert (await account(bench)).state == "active"


async def test_rule_21_a_report_can_name_the_account(bench: HandlerBench) -> None:
    await open_as(bench, "REG-1", "Dentist", email=ROBIN)
    by_id = CredentialChanged(credential="csp", account_id="REG-1", status="lapsed")
    assert _code(await bench.send(by_id)) == "number_unknown"
    first = CredentialChanged(credential="csp", account_id="REG-1", number="CSP.7", status="active")
    assert await bench.send(first) == Done({"accounts_changed": 0})
    assert await bench.send(by_id) == Done({"accounts_changed": 1})
    other = CredentialChanged(credential="csp", account_id="REG-1", number="CSP.8", status="active")
    assert await bench.send(other) == Done({"accounts_changed": 1})
    unknown = await bench.send(CredentialChanged(credential="csp", account_id="REG-9", number="X.1", status="active"))
    assert isinstance(unknown, Defer)


async def test_rule_21_a_wrong_dea_number_is_refused(bench: HandlerBench) -> None:
    good = CredentialChanged(credential="dea", number="AB1234563", status="active")
    assert isinstance(await bench.send(good), Done)
    outcome = await bench.send(CredentialChanged(credential="dea", number="AB1234564", status="active"))
    assert isinstance(outcome, Refuse)
    assert (outcome.code, outcome.field) == ("not_a_dea_number", "number")


async def test_rule_21_a_new_account_is_suspended_if_its_credential_has_expired(bench: HandlerBench) -> None:
    await bench.send(csp("CSP 77", status="lapsed"))
    await bench.open_account(role="Dentist", csp_number="CSP 77", dea_number="AB1234563", npi="1234567893")
    assert ("credential.lapsed", ROBIN) in bench.sent
    assert (await account(bench)).state == "suspended"
    await bench.send(csp("CSP 77"))
    assert (await account(bench)).state == "active"


async def test_rule_21_a_new_account_gets_the_numbers_on_the_form(bench: HandlerBench) -> None:
    await bench.open_account()
    await bench.change("DELETE FROM accounts")
    await bench.change("DELETE FROM terms_acceptances")
    await bench.change("DELETE FROM held_credentials")
    form = '{"first_name": "R", "last_name": "E", "csp_number": "csp 1", "dea_number": "AB1234563", "employer_name": "Elm"}'
    await bench.change(f"UPDATE registrations SET applicant = '{form}'")

    async def unit(tx: Transaction) -> list[object]:
        registration = await registrations.get(tx, "REG-1")
        assert registration is not None
        await accounts.open_account(tx, registration, password_set_on=NOW.date(), expires_on=NOW.date(), now=NOW)
        kinds: tuple[credentials.Kind, ...] = ("csp", "dea", "license")
        held = [await credentials.get_number(tx, "REG-1", kind) for kind in kinds]
        return [*held, await terms.accepted_at(tx, "REG-1", "2026-01")]

    assert await bench.store.write(unit) == ["CSP1", "AB1234563", None, NOW]
    assert await bench.count("accounts WHERE facility = 'Elm'") == 1


async def test_rule_5_a_roster_suspends_accounts_and_lists_unregistered_holders(bench: HandlerBench) -> None:
    """The answer names holders with a wrong NPI."""
    await open_as(bench, "REG-1", "Dentist", email=ROBIN, numbers={"csp": "CSP.1"})
    wrong = _holder(4, npi="1234567890")
    roster = _roster(
        _holder(1, status="lapsed"), _holder(2, npi="1234567893"), _holder(3, status="revoked"), wrong, _holder(5)
    )
    assert await bench.send(roster) == Done({"news": 5, "accounts_changed": 1, "wrong": ["holders.3.npi"]})
    assert bench.sent == [("credential.lapsed", ROBIN)]
    assert await listed(bench, UNREGISTERED) == ["CSP2: Dr. No 2", "CSP4: Dr. No 4", "CSP5: Dr. No 5"]
    assert await listed(bench, LAPSED) == ["REG-1: state controlled substance registration is no longer active"]
    bench.now = NOW + 2 * DAY
    assert await listed(bench, LAPSED) == []


@pytest.mark.parametrize(
    ("cells", "wrong"),
    [
        ({"npi": "1234567893 ", "email": "", "status": " REVOKED", "expires_on": "1/31/2030"}, []),
        ({"npi": 1234567893, "name": "", "expires_on": "", "csp_number": " csp.1"}, ["name", "npi"]),
        (
            {"npi": "N/A", "email": "none", "name": "Dr.\nNo", "expires_on": "n/a"},
            ["name", "email", "expires_on", "npi"],
        ),
    ],
)
async def test_rule_21_no_other_cell_discards_a_revocation(bench, monkeypatch, cells, wrong):
    await open_as(bench, "REG-1", "Dentist", email=ROBIN, numbers={"csp": "CSP.1"})
    body = _roster_in_json({"status": "revoked"} | cells)
    monkeypatch.setattr(
        "tests.unit.handlers.bench.encode", lambda _: (body, "application/json")
    )  # as its sender wrote it
    outcome = await bench.send(_roster(_holder(1)))
    assert outcome == Done({"news": 1, "accounts_changed": 1, "wrong": [f"holders.0.{name}" for name in wrong]})


@pytest.mark.parametrize("cells", [{"status": None}, {"status": "active", "expires_on": "n/a"}])
def test_rule_21_an_unreadable_status_or_end_never_counts_as_valid(cells):
    with pytest.raises(ValueError, match=r"holders\.0\.(status|expires_on)"):
        CredentialRosterReceived.model_validate_json(_roster_in_json(cells))


async def test_rule_5_a_repeated_or_older_roster_changes_nothing(bench: HandlerBench) -> None:
    await bench.send(_roster(_holder(1, status="revoked"), _holder(1), _holder(2)))
    assert await bench.count("credentials") == 2
    older = _roster(_holder(2, status="lapsed"), as_of=NOW - DAY)
    assert await bench.send(older) == Done({"news": 0, "accounts_changed": 0, "wrong": []})
    assert await listed(bench, UNREGISTERED) == ["CSP2: Dr. No 2"]


async def test_rule_5_holders_with_an_account_or_registration_are_not_listed(bench: HandlerBench) -> None:
    """They are found by number or by address."""
    await bench.send(_roster(*(_holder(number) for number in range(5))))
    await open_as(bench, "REG-1", "Dentist", email="other@example.org", numbers={"csp": "CSP.1"})
    await open_as(bench, "REG-2", "Dentist", email="no2@example.org")
    await bench.send(bench.registration("REG-3", email="NO3@example.org"))
    assert await listed(bench, UNREGISTERED) == ["CSP0: Dr. No 0", "CSP4: Dr. No 4"]


async def test_rule_5_invitations_are_off_by_default(bench: HandlerBench) -> None:
    await bench.send(_roster(_holder(1)))
    assert await bench.sweep(date(2026, 6, 16), "unregistered_prescribers") == []


async def test_rule_5_a_holder_gets_three_invitations_a_month_apart(bench_of: OpenBench) -> None:
    bench = await bench_of(invite_unregistered=True)
    await bench.send(_roster(_holder(1), _holder(2, email=None), _holder(3)))
    days = [date(2026, 6, 16) + number * DAY for number in (*range(70), 90, 400)]
    warnings = [day for day in days if await bench.sweep(day, "unregistered_prescribers")]
    assert warnings == [date(2026, 6, 16), date(2026, 7, 16), date(2026, 8, 15)]
    assert await bench.count("outbox WHERE name = 'registration.invited' AND destination = 'no1@example.org'") == 3
    assert await bench.count("outbox WHERE name = 'registration.invited'") == 6


@pytest.mark.parametrize(
    ("status", "expires_on", "first_day_without"),
    [
        ("active", None, date.max),
        ("active", date(2027, 1, 1), date(2027, 1, 1)),
        ("lapsed", None, date(2026, 6, 15)),
        ("revoked", date(2027, 1, 1), date(2026, 6, 15)),
        ("lapsed", date(2026, 6, 1), date(2026, 6, 1)),
    ],
)
def test_rule_21_a_credential_ends_on_its_expiry_or_on_the_day_of_the_report(
    status: str, expires_on: date | None, first_day_without: date
) -> None:
    assert compute_lapse_date(status, expires_on, Policy().local_date(NOW)) == first_day_without
