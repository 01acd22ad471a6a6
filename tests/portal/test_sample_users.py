"""The sample users of a new private site can open every page that they are offered, and these have something to show."""

import pytest

from frontends.local.sample_files import write_sample_files

pytestmark = pytest.mark.long


async def test_every_link_in_the_navigation_opens(portal):
    seen = {}
    for name, person in (await portal.add_samples()).items():
        browser = await portal.browser(person)
        await browser.open("/")
        links = {link.get("href") for part in browser.page.all("header", "footer") for link in part.all("a")}
        for path in [one for one in links if one.startswith("/")]:
            assert ((await browser.open(path)).status, browser.path) == (200, path), name
            seen[name, path] = browser.text
    assert "juniper" in seen["prescriber", "/reviews"].lower()
    assert ("investigator", "/to-do") in seen
    assert "Jo Hazel" in seen["prescriber", "/delegates"]
    assert "All 6 records were accepted" in seen["pharmacist", "/reports"]
    assert "Dana Maple" in seen["delegate", "/search"]


async def test_the_sample_pharmacist_can_upload_the_quickstarts_file(portal, tmp_path):
    browser = await portal.browser((await portal.add_samples())["pharmacist"])
    write_sample_files(tmp_path, portal.today)
    file = (tmp_path / "pharmacy.dat").read_bytes()
    await browser.open("/reports/new")
    await browser.press("Upload file", {"ASAP file": ("today.dat", file)})
    assert "All 3 records were accepted" in (await browser.open("/reports")).text
