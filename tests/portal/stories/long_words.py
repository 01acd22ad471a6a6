"""What users type never widens a list."""

from messages.ticket import TicketOpened
from tests.portal.chromium import check
from tests.portal.people import ADMIN


async def test_a_long_word_does_not_widen_the_lists_of_tickets(site):
    user = await site.person()
    await site.does(
        TicketOpened, ticket_id=f"long-{user.id}", category="low", requester_name=user.name, requester_email=user.email,
        subject="W" * 100, description="It does not open.",
    )  # fmt: skip
    for person, path in ((user, "/tickets"), (await site.person(ADMIN), "/admin/tickets")):
        page = await site.browser(person)
        await page.goto(path)
        assert "W" * 100 in await page.locator("main").inner_text()
        await check(page)
