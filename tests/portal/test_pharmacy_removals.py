"""Omitted values of a registry message stay, so the pharmacy form must say which ones an administrator has emptied."""

import pytest

from tests.helpers.databases import rows

pytestmark = pytest.mark.long

ENTRY = {"Name": "Elm Animal Clinic", "Type": "Veterinarian", "Email address": "vet@example.org"}
VALUES = {"DEA number": "AB1234563", "NPI": "1234567893", "NCPDP number": "0700004", "Phone number": "860-555-0199"}


@pytest.mark.parametrize("label", VALUES)
async def test_an_emptied_field_removes_only_its_value(portal, label):
    browser = await portal.browser(await portal.person("Admin"))
    await (await browser.open("/admin/pharmacies/new")).press("Add pharmacy", ENTRY | VALUES)
    await browser.follow("Edit details")
    await browser.press("Save changes", {label: ""})
    assert "Your changes have been saved" in browser.text
    stored = await rows(portal.store, "SELECT dea, npi, ncpdp, contact_phone FROM dispensers")
    assert stored == [tuple((VALUES | {label: ""}).values())]
