"""The pages about the service, the menu, the announcement, and documents beside a registration."""

import pytest

from frontends.portal.navigation import current_link
from frontends.servers.portal import portal_settings
from messages.errors import Misconfigured
from notifier.styles import theme
from tests.helpers.site import SEALING_KEY
from tests.portal.in_process import portal_in
from tests.portal.patients import asking
from tests.portal.people import ADMIN
from tests.portal.registrations import png
from workers.settings import load_settings

pytestmark = pytest.mark.long


def marked(browser, attribute):
    (menu,) = [nav for nav in browser.page.all("nav") if nav.get("aria-label") == "Main"]
    return [node.text for node in menu.all("a", "summary", "details") if attribute in node.attributes]


async def test_visitors_learn_whose_service_it_is_even_while_the_workers_are_away(tmp_path):
    announcement = 'Down on <b>Sunday</b> & "Monday"'
    async with portal_in(tmp_path, programme_name="Elm State PMP", portal_announcement=announcement) as portal:
        portal.broker.is_away = True
        browser = await (await portal.browser()).open("/")
        assert (browser.path, "Elm State PMP" in browser.text) == ("/", True)
        for link in "Privacy", "Accessibility", "Sign in":
            await (await browser.open("/")).follow(link)
            assert (browser.status, browser.title) == (200, link)
        for path in "/", "/sign-in", "/no-such-page":
            assert announcement in (await browser.open(path)).page.all("header")[0].text


async def test_the_header_shows_the_logo_only_if_there_is_one(tmp_path, portal):
    logo = tmp_path / "seal.png"
    logo.write_bytes(png("seal"))
    without_logo = await (await portal.browser()).open("/")
    assert not without_logo.page.all("img")
    assert (await without_logo.open("/logo")).status == 404
    (tmp_path / "other").mkdir()
    async with portal_in(tmp_path / "other", portal_logo=logo) as other:
        browser = await (await other.browser()).open("/")
        (image,) = browser.page.all("header")[0].all("img")
        response = (await browser.open(image.get("src"))).response
        assert (response.headers["content-type"], response.content) == ("image/png", png("seal"))


@pytest.mark.parametrize(
    "content", [None, b"", b"%PDF-1.7", png("seal") + bytes(100_000)], ids=["missing", "empty", "pdf", "large"]
)
def test_an_unusable_logo_is_refused(tmp_path, content):
    logo = tmp_path / "seal.png"
    if content is not None:
        logo.write_bytes(content)
    with pytest.raises(Misconfigured, match="PMP_PORTAL_LOGO"):
        portal_settings(load_settings(sealing_keys={"k1": SEALING_KEY}, portal_logo=logo))


def test_a_long_announcement_is_refused():
    with pytest.raises(Misconfigured, match="PMP_PORTAL_ANNOUNCEMENT"):
        load_settings(portal_announcement="x" * 301)


async def test_the_menu_opens_the_group_of_the_page(portal):
    browser = await (await portal.browser(await portal.person(ADMIN))).open("/")
    assert (marked(browser, "aria-current"), marked(browser, "open")) == (["Dashboard"], [])
    await browser.open("/admin/agencies/new")
    assert marked(browser, "aria-current") == ["Users", "Agencies"]
    assert [text.split()[0] for text in marked(browser, "open")] == ["Users"]


@pytest.mark.parametrize(
    ("here", "current"), [("/reports/new", "/reports"), ("/reports/fill", "/reports/fill"), ("/reports-old", "")]
)
def test_only_the_closest_link_is_current(here, current):
    assert current_link([("Reports", "/reports"), ("One fill", "/reports/fill")], here) == current


@pytest.mark.core
async def test_documents_stand_beside_the_form_and_a_verdict_stays_at_its_document(portal):
    person, admin = await portal.applicant(), await portal.browser(await portal.person(ADMIN))
    here = f"/admin/registrations/{person.id}"
    await admin.open(here)
    for name, content in ("Notarized", b"%PDF-1.7 a form %%EOF"), ("Photo ID", b"\xff\xd8\xff<script>"):
        await admin.press("Add document", {"Document type": name, "File": ("scan.html", content)})
    assert "object-src 'self'" in admin.response.headers["content-security-policy"]
    assert "frame-ancestors 'none'" in admin.response.headers["content-security-policy"]
    previews = {
        "application/pdf": admin.main.all("object")[0].get("data"),
        "image/jpeg": admin.main.all("img")[0].get("src"),
    }

    await admin.press("Accept Photo ID")
    (card,) = [card for card in admin.main.all("section") if card.get("id") == admin.response.url.fragment]
    assert card.text.startswith("Photo ID Accepted")
    assert {form.get("action") for form in admin.main.all("form")} == {here}

    applicant = await portal.browser(person)
    for media_type, address in previews.items():
        headers = (await admin.open(address)).response.headers
        assert (headers["content-type"], headers["x-content-type-options"]) == (media_type, "nosniff")
        assert headers["content-disposition"].startswith("inline")
        assert {"default-src 'none'", "frame-ancestors 'self'"} <= set(headers["content-security-policy"].split("; "))
        assert (await applicant.open(address)).status == 403


async def test_a_role_is_named_so_that_it_needs_no_heading(portal):
    person = await portal.person("Local")
    browser = await (await portal.browser(person)).open(f"/registrations/{person.id}")
    for text in browser.text, (await portal.mail(person.email, "registration.approved")).text:
        assert text.count("Local") == " ".join(text.split()).count("Local Law Enforcement Officer") > 0


async def test_the_style_sheet_has_the_theme(portal):
    assert (await (await portal.browser()).open("/static/portal.css")).response.text.startswith(theme())


async def test_a_site_sets_its_own_search_limit(tmp_path):
    async with portal_in(tmp_path, programme={"history_searches_max": 2}) as portal:
        browser = await portal.browser(await portal.person())
        for _ in range(2):
            await (await browser.open("/search")).press("Search", asking("Sam", "Nobody"))
            assert browser.title == "No matching patient"
        await (await browser.open("/search")).press("Search", asking("Sam", "Nobody"))
        assert "2 in 10 minutes" in browser.errors[0]
