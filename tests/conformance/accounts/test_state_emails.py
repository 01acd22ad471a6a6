"""An email about an account says what still blocks the user, and what to do next (rules 20, 21 and 130)."""

from datetime import date

import pytest

from messages.account import AccountDeactivated, AccountReinstated
from messages.credential import CredentialChanged
from store.accounts import credentials
from tests.helpers.account_life import suspension
from tests.helpers.databases import change
from tests.helpers.inboxes import ADMINISTRATOR, Inboxes
from tests.helpers.people import open_account

USER = "dr@example.org"
NUMBERS = {"csp": "CSP.1", "dea": "AS1234563"}
REINSTATED = AccountReinstated(account_id="dr", administrator=ADMINISTRATOR)
SUSPENDED = suspension("dr", until=date(2026, 6, 19))
PROMISES = ("You will be able to sign in", "will be reinstated", "can now sign in")


@pytest.fixture
async def site(store):
    await open_account(store, "dr", dea=NUMBERS["dea"])
    await store.write(lambda tx: credentials.set_number(tx, "dr", "csp", NUMBERS["csp"]))
    return Inboxes.of(store)


def status(kind, value, **fields):
    return CredentialChanged(credential=kind, number=NUMBERS[kind], status=value, **fields)


def read(site):
    """Return the user's only email as one text."""
    (email,) = site.to(USER)
    return f"{email.subject} {email.text}"


def list_promises(site):
    return [promise for promise in PROMISES if site.told_of(promise)]


@pytest.mark.parametrize(("message", "promise"), [(SUSPENDED, PROMISES[0]), (status("dea", "lapsed"), PROMISES[1])])
async def test_the_end_of_the_only_cause_is_promised(site, message, promise):
    await site.do(message)
    assert list_promises(site) == [promise]


async def test_a_temporary_suspension_promises_no_access_while_a_credential_has_lapsed(site):
    await site.do(status("dea", "lapsed"))
    await site.do(SUSPENDED)
    assert "June 19" in read(site) and "DEA registration" in read(site)
    assert not list_promises(site)
    await site.next_morning(days=4, job="suspensions_ended")
    assert "Still suspended: renew your DEA registration" in read(site)
    await site.do(status("dea", "active"))
    assert list_promises(site) == ["can now sign in"]


async def test_a_renewal_promises_nothing_during_an_administrators_suspension(site):
    await site.do(SUSPENDED)
    await site.do(status("dea", "lapsed"))
    assert "An administrator has suspended your account until Friday, June 19" in read(site)
    assert not list_promises(site)
    await site.do(status("dea", "active"))
    assert "still suspended until" in read(site)
    assert list_promises(site) == [PROMISES[0]]


async def test_two_credentials_that_expire_together_must_both_be_renewed(site):
    await site.do(*(status(kind, "active", expires_on=date(2026, 6, 17)) for kind in NUMBERS))
    await site.next_morning(days=2, job="credential_expiry")
    assert site.to(USER) and not list_promises(site)
    await site.do(status("csp", "active", expires_on=date(2028, 6, 17)))
    assert "Still suspended: renew your DEA registration" in read(site)
    assert list_promises(site) == ["will be reinstated"]


async def test_a_closed_account_that_is_reinstated_learns_of_a_credential_that_lapsed_meanwhile(site):
    await site.do(AccountDeactivated(account_id="dr", administrator=ADMINISTRATOR, ground="on_request"))
    await site.do(status("dea", "lapsed"), status("csp", "revoked"))
    assert not site.emails
    await site.do(REINSTATED)
    assert "DEA registration" in read(site) and "controlled substance registration" in read(site)
    assert not list_promises(site)


async def test_two_causes_that_end_before_any_email_is_sent_cause_none(site):
    await site.do(SUSPENDED, status("dea", "lapsed"), REINSTATED, status("dea", "active"))
    assert not site.emails


async def test_a_user_whose_suspension_had_no_email_learns_that_both_causes_have_ended(site):
    for kind in NUMBERS:
        await site.bench.send(status(kind, "lapsed"))
    await change(site.bench.store, "UPDATE outbox SET name = 'none', state = 'sent' WHERE name = 'credential.lapsed'")
    await site.do(*(status(kind, "active") for kind in NUMBERS))
    assert "can now sign in" in read(site)


async def test_a_reinstated_user_without_a_password_is_invited_once(site):
    await change(site.bench.store, "UPDATE accounts SET password_hash = ''")
    for invitations in ([USER], []):
        await site.do(status("dea", "lapsed"))
        await site.do(status("dea", "active"))
        assert site.told_of("Your account has been transferred") == invitations
        assert len(site.told_of("/forgot-password")) == len(site.emails) > 0
        assert not list_promises(site)


@pytest.mark.parametrize(("expires_on", "page"), [("2026-06-15", "/forgot-password"), ("2026-06-16", "/sign-in")])
async def test_a_reinstated_user_whose_password_has_expired_is_told_to_reset_it(site, expires_on, page):
    await site.do(SUSPENDED)
    await change(site.bench.store, f"UPDATE accounts SET password_expires_on = '{expires_on}'")
    await site.do(REINSTATED)
    assert page in read(site)
