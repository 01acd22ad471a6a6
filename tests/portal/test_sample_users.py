"""The sample users of a new private site can open every page that they are offered, and these have something to show."""

from tests.portal.people import Person
from workers.local import sample_site
from workers.local.example_drugs import start_with_examples


async def test_every_link_in_the_navigation_opens(portal, tmp_path):
    programme, publisher = portal.processor.programme, portal.site.publisher
    await start_with_examples(portal.store, programme.policy.ndc_digits, portal.clock())
    await sample_site.add_sample_users(portal.store, programme, portal.clock(), tmp_path / "logins")
    await sample_site.send_sample_fills(publisher, (publisher.user,), portal.today)
    await portal.catch_up()
    seen = {}
    for name, password in (await sample_site.sample_logins(portal.store, tmp_path / "logins")).items():
        browser = await portal.browser(Person("", sample_site.address_of(name), "", {}, password))
        await browser.open("/")
        links = {link.get("href") for part in browser.page.all("header", "footer") for link in part.all("a")}
        for path in [one for one in links if one.startswith("/")]:
            assert ((await browser.open(path)).status, browser.path) == (200, path), name
            seen[name, path] = browser.text
    assert "juniper" in seen["prescriber", "/reviews"].lower()
    assert "Jo Hazel" in seen["prescriber", "/delegates"]
    assert "All 8 records are accepted" in seen["pharmacist", "/reports"]
    assert "Dana Maple" in seen["delegate", "/search"]
