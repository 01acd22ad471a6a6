"""Only someone who knows the password learns that a registration is closed (rules 36, 37)."""

import pytest

from handlers.outcomes import Done
from tests.helpers.databases import change
from tests.helpers.sessions import sign_in, who


async def close_registration(bench, state="rejected"):
    await bench.register("OLD")
    await bench.send(bench.email_verified("OLD"))
    await change(bench.store, f"UPDATE registrations SET state = '{state}', decided_at = submitted_at")


@pytest.mark.parametrize(
    ("state", "words"), [("rejected", "see the email"), ("withdrawn", "withdrawn"), ("expired", "expired")]
)
async def test_the_correct_password_gets_the_cause_but_no_session_or_lock(bench, state, words):
    await close_registration(bench, state)
    for _ in range(5):
        refusal = await sign_in(bench)
        assert (refusal.code, words in refusal.text) == ("registration_closed", True)
    assert await bench.count("sessions") == 0
    assert (await sign_in(bench, browser=None)).code == "wrong"


async def test_a_wrong_password_is_treated_like_an_unknown_address(bench):
    await close_registration(bench)
    for _ in range(5):
        unknown = await sign_in(bench, address="nobody@example.org")
        assert await sign_in(bench, password="Wrong-Horse") == unknown
        assert not bench.mails
    assert (unknown.code, (await sign_in(bench)).code) == ("locked", "locked")


async def test_a_new_registration_takes_precedence(bench):
    await close_registration(bench)
    await bench.register("NEW")
    assert isinstance(await sign_in(bench), Done)
    assert (await who(bench)).id == "NEW"


async def test_a_later_account_takes_precedence_even_when_it_is_closed(bench):
    await close_registration(bench)
    await bench.open_account()
    assert isinstance(await sign_in(bench), Done)
    await change(bench.store, "UPDATE accounts SET state = 'deactivated'")
    assert (await sign_in(bench, "two")).code == "not_active"
