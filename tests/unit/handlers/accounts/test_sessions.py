"""Sessions begin with a login or a link, and end with time or with the user's access."""

from datetime import timedelta

import pytest

from handlers.outcomes import DONE, Done
from messages.account import (
    AccountDeactivated,
    AccountEmailChangeConfirmed,
    AccountEmailChangeRequested,
    AccountPasswordResetRequested,
    AccountPasswordSet,
    AccountReinstated,
    AccountRevoked,
)
from messages.approval import ApprovalAdministratorDecided
from messages.session import SessionEnded, SessionLinkOpened, SessionLinkRequested, session_hash
from tests.helpers.account_life import ROBIN, csp, forget_traces, log_in, open_as, reset, secret_link, suspension
from tests.helpers.sessions import sign_in, who
from tests.unit.handlers.bench import PASSWORD

BY = {"account_id": "REG-1", "administrator": "a@example.org"}


async def move(bench):
    await bench.send(AccountEmailChangeRequested(account_id="REG-1", new_email="lee@example.org"))
    link, token = secret_link(bench)
    return await bench.send(AccountEmailChangeConfirmed(change_id=link, token=bench.seal(token)))


async def enter(bench, link, token, browser="one"):
    return await bench.send(SessionLinkOpened(link_id=link, token=bench.seal(token), session=session_hash(browser)))


async def link_for(bench, address):
    assert await bench.send(SessionLinkRequested(address=address)) == DONE
    return secret_link(bench)


@pytest.mark.long
@pytest.mark.parametrize(
    ("role", "rights"),
    [
        ("Dentist", {"tickets", "search", "reviews", "supervise"}),
        ("Pharmacist", {"tickets", "search"}),
        ("Prescriber Delegate - Licensed", {"tickets", "search", "reviews", "delegate"}),
        ("Local", {"tickets", "cases"}),
        ("Admin", {"tickets", "support", "administer"}),
    ],
)
async def test_a_session_names_its_user_and_rights(bench, role, rights):
    await open_as(bench, "REG-1", role, email=ROBIN)
    login = await sign_in(bench, address=ROBIN.upper())
    user = await who(bench)
    assert login.result["user"] == user.as_json()
    assert (user.holder, user.id, user.name, user.address) == ("account", "REG-1", "Robin Example", ROBIN)
    assert (set(user.rights), user.is_limited, user.days_left) == (rights, role == "Local", 90)
    assert await who(bench, "another") is None


async def test_rule_120_a_session_ends_after_15_idle_minutes_or_12_hours(bench):
    await bench.open_account()
    began = bench.now
    await sign_in(bench, "idle")
    await sign_in(bench, "busy")
    bench.now += timedelta(minutes=14)
    assert (await who(bench, "busy")).seconds_left == 900
    bench.now += timedelta(minutes=1)
    assert await who(bench, "idle") is None
    while bench.now < began + timedelta(hours=12):
        assert await who(bench, "busy")
        bench.now += timedelta(minutes=5)
    assert await who(bench, "busy") is None
    await forget_traces(bench, bench.today + timedelta(days=1))
    assert await bench.count("sessions") == 0


@pytest.mark.long
@pytest.mark.parametrize(
    "change",
    [
        lambda bench: bench.send(suspension()),
        lambda bench: bench.send(csp(status="lapsed")),
        lambda bench: bench.send(AccountRevoked(ground="other", **BY)),
        lambda bench: bench.send(AccountDeactivated(ground="other", **BY)),
        lambda bench: bench.send(AccountPasswordSet(account_id="REG-1", password=bench.seal("Other-Horse"))),
        reset,
        move,
    ],
)
async def test_a_change_of_access_ends_the_sessions_of_this_user_for_good(bench, change):
    await open_as(bench, "REG-1", "Dentist", email=ROBIN, numbers={"csp": "CSP.1"})
    await open_as(bench, "REG-2", "Admin", email="sam@example.org")
    for browser, address in (("one", ROBIN), ("two", ROBIN), ("sam", "sam@example.org")):
        await sign_in(bench, browser, address=address)
    assert isinstance(await change(bench), Done)
    assert await bench.count("sessions") == 1
    await bench.send(AccountReinstated(**BY))
    assert [bool(await who(bench, one)) for one in ("one", "two", "sam")] == [False, False, True]


async def test_signing_out_ends_one_session_and_a_hash_is_never_shared(bench):
    await bench.open_account()
    await sign_in(bench)
    await sign_in(bench, "two")
    assert (await sign_in(bench, "two")).code == "session_in_use"
    assert [await bench.send(SessionEnded(session=session_hash("one"))) for _ in range(2)] == [DONE, DONE]
    assert [bool(await who(bench, one)) for one in ("one", "two")] == [False, True]


async def test_an_applicant_signs_in_only_with_a_session_and_resets_the_password(bench):
    await bench.register()
    await bench.complete("REG-1")
    assert await log_in(bench) == {"login": "wrong"}
    assert (await sign_in(bench)).result.keys() == {"user"}
    user = await who(bench)
    assert (user.holder, user.id, user.rights) == ("applicant", "REG-1", ("registration", "tickets"))
    assert (await reset(bench, PASSWORD)).code == "password_unchanged"
    assert isinstance(await reset(bench), Done)
    assert await who(bench) is None
    assert (await sign_in(bench)).code == "wrong"
    assert isinstance(await sign_in(bench, password="Other-Horse"), Done)
    approval = ApprovalAdministratorDecided(registration_id="REG-1", decision="approve", administrator="a@example.org")
    assert isinstance(await bench.send(approval), Done)
    assert await bench.count("sessions") == 0
    assert (await log_in(bench, "Other-Horse"))["login"] == "granted"


async def test_registering_with_an_administrators_address_gives_nothing(bench):
    await bench.register(email="a@example.org")
    await sign_in(bench, address="a@example.org")
    user = await who(bench)
    assert (user.rights, user.is_verified) == (("registration",), False)
    await bench.send(AccountPasswordResetRequested(address="a@example.org"))
    assert bench.mails[0].facts["name"] == "applicant"


@pytest.mark.parametrize(
    "change",
    [
        lambda bench, **given: AccountPasswordSet(account_id="REG-1", password=bench.seal("Other-Horse"), **given),
        lambda bench, **given: AccountEmailChangeRequested(account_id="REG-1", new_email="lee@example.org", **given),
    ],
)
async def test_a_wrong_current_password_counts_as_a_failed_login(bench, change):
    await bench.open_account()
    codes = [(await bench.send(change(bench, current_password=bench.seal("No-Horse")))).code for _ in range(4)]
    assert (codes, bench.sent) == (["wrong", "wrong", "wrong", "locked"], [("account.locked", ROBIN)])
    assert (await bench.send(change(bench, current_password=bench.seal(PASSWORD)))).code == "locked"
    assert (await sign_in(bench)).code == "locked"
    bench.now += timedelta(minutes=10)
    assert isinstance(await bench.send(change(bench, current_password=bench.seal(PASSWORD))), Done)


async def test_the_new_password_is_no_way_to_guess_the_current_one(bench):
    await bench.open_account()
    for current, code in (("No-Horse", "wrong"), (PASSWORD, "password_unchanged")):
        guess = AccountPasswordSet(
            account_id="REG-1", password=bench.seal(PASSWORD), current_password=bench.seal(current)
        )
        assert (await bench.send(guess)).code == code


async def test_rule_121_a_link_works_once_and_opens_only_tickets(bench):
    await open_as(bench, "REG-1", "Admin", email="files@example.org")
    link, token = await link_for(bench, "Files@example.org")
    assert (await enter(bench, link, token + "x")).code == "link_not_valid"
    assert isinstance(await enter(bench, link, token), Done)
    user = await who(bench)
    assert (user.holder, user.id, user.address, user.rights) == ("link", None, "files@example.org", ("tickets",))
    assert (await enter(bench, link, token, "two")).code == "link_not_valid"


@pytest.mark.parametrize(
    ("address", "rights", "needs_account"),
    [("files@example.org", ("tickets", "pharmacy"), False), ("a@example.org", ("tickets",), True)],
)
async def test_a_link_serves_contacts_but_never_administers(bench, address, rights, needs_account):
    await enter(bench, *await link_for(bench, address))
    user = await who(bench)
    assert (user.rights, user.needs_admin_account) == (rights, needs_account)


async def test_links_have_the_limits_of_resets(bench):
    first, second = await link_for(bench, "a@example.org"), await link_for(bench, "a@example.org")
    assert (await enter(bench, *first)).code == "link_not_valid"
    bench.now += timedelta(minutes=20)
    assert (await enter(bench, *second)).code == "link_not_valid"
    stranger = SessionLinkRequested(address="nobody@example.org")
    assert [(await bench.send(stranger), bench.sent) for _ in range(3)] == [(DONE, [])] * 3
    assert (await bench.send(stranger)).code == "too_many_requests"
    await forget_traces(bench, bench.today + timedelta(days=8))
    assert await bench.count("entry_links") == 0
