"""Rule 26: terms that are called published will apply, unless they are canceled in time."""

from datetime import timedelta

import pytest

from frontends.portal.sending import Refused
from messages.account import AccountTermsCanceled
from tests.portal.people import ADMIN


async def publish(portal, browser, version, days):
    answers = {
        "Version name": version,
        "Effective date": portal.today + timedelta(days=days),
        "Terms of use text": version,
    }
    return await (await browser.open("/admin/terms/new")).press("Publish terms", answers | {"I have reviewed": True})


@pytest.mark.parametrize("days", [-1, 0])
async def test_terms_cannot_be_dated_before_the_current_ones(portal, days):
    browser = await portal.browser(await portal.person(ADMIN))
    await publish(portal, browser, "2026-01", 0)
    await publish(portal, browser, "B", days)
    assert any("would never apply" in error for error in browser.errors) == (days < 0)
    assert ("Version B" in (await (await portal.browser()).open("/terms")).text) == (days == 0)


@pytest.mark.parametrize("is_in_time", [True, False])
async def test_terms_can_be_canceled_until_they_take_effect(portal, is_in_time):
    admin = await portal.person(ADMIN, agrees_to="B")
    browser = await portal.browser(admin)
    await publish(portal, browser, "B", 1)
    if is_in_time:
        assert "Canceled" in (await browser.press("Cancel this version")).text
        portal.clock.later(days=1)
    else:
        portal.clock.later(days=1)
        with pytest.raises(Refused, match="not_possible"):
            await portal.does(AccountTermsCanceled, version="B", administrator=admin.email)
    assert ("No terms of use" in (await (await portal.browser()).open("/terms")).text) == is_in_time
