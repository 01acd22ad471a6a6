"""An imported fill may lack a name, and its patient's report can still be opened from a list (rule 105)."""

import pytest

from tests.helpers.databases import change
from tests.helpers.records import OPIOID, know_drugs
from tests.portal.patients import fills


@pytest.mark.long
@pytest.mark.parametrize("column", ["patient_first_name", "patient_last_name"])
async def test_the_due_review_of_a_patient_with_one_name_can_be_completed(portal, column):
    await know_drugs(portal.store)
    doctor = await portal.person()
    await fills(portal, doctor, "Ana", "Rivera", days_ago=(95,), days_supply=100, product_id=OPIOID)
    await change(portal.store, f"UPDATE dispensations SET {column} = ''")
    await portal.catch_up()
    browser = await (await portal.browser(doctor)).open("/reviews")
    assert f"review complete for {doctor.name}." in (await browser.press("View report")).text
