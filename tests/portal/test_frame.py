"""What all pages share: sessions, tokens, forms, limits and error pages."""

from datetime import date

import pytest

from frontends.portal import routing
from frontends.portal.acting import NotAllowed, add_acting_user
from frontends.portal.fields import Choice, Date, File, Password, Text
from frontends.portal.forms import Form
from frontends.portal.rendering import templates
from messages.account import AccountSuspended, AccountTermsPublished
from messages.delegate import DelegateUnlinked
from messages.list import ListRequested
from messages.session import SignedIn
from messages.ticket import TicketAnswered, TicketOpened
from tests.portal.in_process import portal_in
from tests.portal.people import ADMIN, ADMINISTRATOR, DELEGATE, OFFICER

ANSWERS = {
    "Your name": "Bo Lee",
    "Address": "bo@example.org",
    "Urgency": "Low",
    "What happened": "It <b>does</b> not open.",
}


async def example(visit):
    form = Form(
        visit, Text("requester_name", "Your name"), Text("requester_email", "Address"),
        Choice("category", "Urgency", options={"low": "Low", "high": "High"}), Text("description", "What happened", rows=4),
        Date("since", "Since", is_optional=True, is_sent=False), Password("pin", "PIN", is_optional=True, is_sent=False),
        File("picture", "Picture", bytes_max=2048, is_optional=True), button="Send",
    )  # fmt: skip
    if await form.send(TicketOpened, ticket_id=visit.new_id(), subject="Example"):
        return visit.redirect("/example", "We have your ticket.")
    return visit.render("form.html", "Example", form=form)


@pytest.fixture
def _example_pages(monkeypatch):
    monkeypatch.setattr(routing, "_registered", routing.all_pages())
    routing.page("/example", "anyone", file_bytes_max=lambda _: 2048)(example)
    routing.page("/private", "account")(example)
    routing.page("/staff", "administer")(example)


@pytest.fixture
async def portal(_example_pages, tmp_path):
    publishers = {"portal": (*routing.sent_kinds(), "ticket.opened"), "test": ("*",)}
    async with portal_in(tmp_path, publishers=publishers, portal_forms_per_minute=5) as made:
        yield made


async def test_errors_stand_at_their_fields_and_the_text_stays(portal):
    browser = await (await portal.browser()).open("/example")
    await browser.press("Send", ANSWERS | {"Your name": "", "Since": ("2", "30", "2026"), "PIN": "hush-hush"})
    assert (browser.status, len(browser.errors)) == (422, 2)
    assert browser.error_at("Your name") == "Enter your name."
    assert "valid date" in browser.error_at("Since")
    assert browser.value("What happened") == ANSWERS["What happened"]
    assert "<b>" not in browser.response.text
    assert "hush-hush" not in browser.response.text
    await browser.press("Send", {"Your name": "Bo", "Address": "bo.example.org", "Since": date(2026, 2, 28)})
    assert browser.errors == [browser.error_at("Address")] == ["Enter a valid email address, such as name@example.org."]
    await browser.press("Send", {"Address": "bo@example.org"})
    assert "We have your ticket." in browser.text
    assert "We have your ticket." not in (await browser.open("/example")).text


async def test_a_double_click_acts_once(portal):
    browser = await (await portal.browser()).open("/example")
    click = browser.filled("Send", ANSWERS)
    for _ in range(2):
        assert "We have your ticket." in (await browser.send(click)).text
    assert len(portal.counted.tickets()) == 1


async def test_a_double_click_with_a_password_is_one_message_and_gives_one_new_cookie(portal):
    doctor = await portal.person()
    browser = await (await portal.browser()).open("/sign-in?next=/private")
    click = browser.filled("Sign in", {"Email address": doctor.email, "Password": doctor.password})
    requests = [browser.client.build_request(**click) for _ in range(2)]
    first, second = [await browser.client.send(request, follow_redirects=False) for request in requests]
    assert first.headers["location"] == second.headers["location"] == "/private"
    assert first.headers["set-cookie"] == second.headers["set-cookie"]
    cookie, *attributes = first.headers["set-cookie"].split("; ")
    assert cookie.startswith("__Host-")
    assert cookie != requests[0].headers["cookie"]
    assert {"HttpOnly", "Secure", "SameSite=lax", "Path=/"} == set(attributes)
    assert portal.counted.number("SELECT count(*) FROM inbox WHERE kind = 'account.login_attempted'") == 1


@pytest.mark.long
@pytest.mark.parametrize("wanted", ["//example.com", "/\\example.com", "https://example.com", "/\t/example.com"])
async def test_after_the_sign_in_only_a_local_page_follows(portal, wanted):
    doctor, browser = await portal.person(), await portal.browser()
    await browser.open(browser.client.base_url.copy_with(path="/sign-in", params={"next": wanted}))
    click = browser.filled("Sign in", {"Email address": doctor.email, "Password": doctor.password})
    assert (await browser.client.request(**click, follow_redirects=False)).headers["location"] == "/"


async def test_a_form_needs_the_token_of_this_browser(portal):
    one, other = [await (await portal.browser()).open("/example") for _ in range(2)]
    assert (await other.send(one.filled("Send", ANSWERS))).status == 400
    assert (await one.send(one.filled("Send", ANSWERS) | {"headers": {"sec-fetch-site": "cross-site"}})).status == 403
    assert portal.counted.tickets() == []


@pytest.mark.long
@pytest.mark.parametrize("path", ["/example", "/private"])
async def test_without_rabbitmq_a_form_says_so_and_keeps_its_text(portal, path):
    browser = await (await portal.browser(await portal.person() if path == "/private" else None)).open(path)
    portal.broker.is_away = True
    await browser.press("Send", ANSWERS | {"PIN": "hush-hush"})
    assert browser.status == 503
    assert ANSWERS["What happened"] in browser.text
    assert "hush-hush" not in browser.response.text
    portal.broker.is_away = False
    await browser.press("Try again" if path == "/private" else "Send")
    assert portal.counted.rows("SELECT description FROM tickets") == [(ANSWERS["What happened"],)]


async def test_a_large_file_is_refused_before_it_is_read(portal):
    browser = await (await portal.browser()).open("/example")
    whole = browser.client.build_request(**browser.filled("Send", ANSWERS | {"Picture": ("a.png", b"x" * 2**22)}))
    body, read = whole.read(), []

    async def parts():
        for start in range(0, len(body), 2**16):
            read.append(start)
            yield body[start : start + 2**16]

    await browser.send({"method": "POST", "url": "/example", "content": parts(), "headers": whole.headers})
    assert "maximum size is 2 KB" in browser.error_at("Picture")
    assert browser.value("What happened") == ANSWERS["What happened"]
    assert max(read) < 2**20


async def test_one_network_address_sends_only_so_many_forms(portal):
    browser = await (await portal.browser()).open("/example")
    assert [(await browser.press("Send", ANSWERS)).status for _ in range(6)] == [200] * 5 + [429]
    assert ANSWERS["What happened"] in browser.text


async def test_each_request_asks_who_is_signed_in(portal):
    doctor = await portal.person()
    browser = await portal.browser(doctor)
    assert [(await browser.open(path)).status for path in ("/private", "/staff", "/nothing")] == [200, 403, 404]
    await portal.does(
        AccountSuspended, account_id=doctor.id, administrator=ADMINISTRATOR, ground="other", reason="A test."
    )
    await browser.open("/private")
    assert (browser.path, browser.response.url.params["next"]) == ("/sign-in", "/private")


async def test_new_terms_come_before_other_pages(portal):
    browser = await portal.browser(await portal.person())
    await portal.does(
        AccountTermsPublished, version="2", effective_on=portal.today, administrator=ADMINISTRATOR, text="New."
    )
    assert (await browser.client.get("/private", follow_redirects=False)).headers[
        "location"
    ] == "/terms/2?next=/private"


def user(holder="account", **more):
    return SignedIn(holder=holder, **{"id": "me", "address": "me@example.org", "seconds_left": 1} | more)


def test_the_session_names_who_acts_whatever_the_fields_say():
    forged = {"list": "tickets", "reader": "other", "administrator": ADMINISTRATOR}
    assert add_acting_user(ListRequested, forged, user(), is_staff=True) == {"list": "tickets", "reader": "me"}
    staff = add_acting_user(ListRequested, forged, user(rights=("administer",)), is_staff=True)
    assert staff == {"list": "tickets", "administrator": "me@example.org"}
    link = add_acting_user(
        DelegateUnlinked, {"delegate": "other", "by": "delegate"}, user(), is_staff=False, acting="supervisor"
    )
    assert (link["by"], link["delegate"]) == ("supervisor", "other")


@pytest.mark.parametrize("nobody", [None, user(), user("link", id=None, address=ADMINISTRATOR, rights=("tickets",))])
def test_only_staff_act_as_staff(nobody):
    with pytest.raises(NotAllowed):
        add_acting_user(TicketAnswered, {"actor": ADMINISTRATOR}, nobody, is_staff=True)


def test_the_portal_cannot_claim_a_login():
    assert "account.login_attempted" in routing.sent_kinds()
    assert not {"account.login_succeeded", "account.login_failed"} & set(routing.sent_kinds())


@pytest.mark.long
def test_every_template_compiles():
    assert all(templates().get_template(name) for name in templates().list_templates())


@pytest.mark.long
@pytest.mark.parametrize(("role", "home"), [(ADMIN, "/admin/today"), (OFFICER, "/cases"), (DELEGATE, "/search")])
async def test_users_start_where_their_work_begins(portal, role, home):
    person = await portal.person(role, supervisor=await portal.person() if role == DELEGATE else None)
    assert (await (await portal.browser(person)).client.get("/", follow_redirects=False)).headers["location"] == home
