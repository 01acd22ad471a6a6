"""Links in emails, and a form while RabbitMQ is away. `test_links_in_emails.py` tries the links of all notices."""

from urllib.parse import urlsplit

from playwright.async_api import expect

from messages.ticket import TicketOpened, TicketResolved
from tests.helpers.tcp_proxy import TcpProxy
from tests.portal.chromium import check, fill, press
from tests.portal.people import ADMINISTRATOR


async def test_story_11_a_link_leads_through_sign_in_to_its_page_and_is_closed_to_others(site):
    user, other = await site.person(), await site.person()
    await site.does(
        TicketOpened, ticket_id=user.id, category="low", requester_name=user.name, requester_email=user.email,
        subject="The printer cuts off my report", description="The last column is missing.",
    )  # fmt: skip
    link = await site.link(user.email, "ticket.opened")
    await site.does(TicketResolved, ticket_id=user.id, actor=ADMINISTRATOR, resolution="Print it sideways.")

    page = await site.browser()
    await page.goto(link)
    await fill(page, {"Email address": user.email, "Password": user.password})
    await press(page, "Sign in")
    await expect(page.locator("main")).to_contain_text("Print it sideways.")

    page = await site.browser(other)
    assert (await page.goto(link)).status == 404
    await expect(page.locator("main")).not_to_contain_text("printer")


async def test_story_11_without_rabbitmq_a_form_says_so_and_keeps_its_text(site):
    user, login = await site.person(), site.env["PORTAL_AMQP_URL"]
    broker, text = urlsplit(login), "The last column is missing when I print."
    async with TcpProxy(broker.hostname, broker.port) as line:
        _, url = await site.another_portal(
            PMP_PORTAL_URL=site.url, PMP_AMQP_URL=login.replace(f":{broker.port}", f":{line.port}")
        )
        page = await site.browser(user)
        await page.goto(f"{url}/help")
        await fill(page, {"Subject": "Printing", "What happened?": text, "Priority": "Low"})
        line.is_away = True
        line.cut_all()
        await press(page, "Submit ticket")
        await expect(page.locator("main")).to_contain_text("temporarily unavailable")
        assert text in [await one.input_value() for one in await page.get_by_role("textbox").all()]
        await check(page)
        line.is_away = False
        await press(page, "Try again")
        await expect(page.locator("main")).to_contain_text("Your ticket has been submitted")
        await expect(page.locator("main")).to_contain_text(text)
