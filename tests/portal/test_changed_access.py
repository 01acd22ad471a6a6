"""Pages show what applies to a user now, which may differ from the user's role and registration form."""

import pytest

from messages.credential import CredentialChanged
from tests.helpers.people import link, own_numbers
from tests.portal.patients import asking
from tests.portal.people import ADMIN, DELEGATE

pytestmark = pytest.mark.long


async def test_a_delegates_search_follows_the_supervisor(portal):
    veterinarian, physician = await portal.person("Veterinarian"), await portal.person()
    delegate = await portal.person(DELEGATE, supervisor=veterinarian)
    browser = await portal.browser(delegate)
    assert "Owner's last name" in (await browser.open("/search")).text

    await link(portal.store, delegate.id, physician.id)
    for supervisor, is_for_animals in ((veterinarian, True), (physician, False)):
        assert "Owner's last name" not in (await browser.open("/search")).text
        await browser.press("Search", asking("Maria", "Quillfeather") | {"Supervisor": supervisor.name})
        assert ("Only animal records" in browser.text, "PMP review" in browser.text) == (
            is_for_animals,
            not is_for_animals,
        )


async def test_a_wrong_number_from_the_licensing_system_can_be_corrected(portal):
    doctor, wrong_number = await portal.person(), own_numbers("wrong")["dea_number"]
    await portal.does(CredentialChanged, account_id=doctor.id, credential="dea", number=wrong_number, status="active")
    browser = await portal.browser(await portal.person(ADMIN))
    await browser.open(f"/admin/accounts/{doctor.id}/numbers")
    assert {wrong_number, doctor.form["license_number"]} <= {field.get("value") for field in browser.main.all("input")}
    await browser.press("Submit for approval", {"DEA number": doctor.form["dea_number"], "Reason": "A wrong report."})
    assert f"(was {wrong_number})" in browser.text
