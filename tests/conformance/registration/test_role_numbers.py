"""What becomes of the DEA number on a request for a new role (rules 3 and 125)."""

from dataclasses import replace

import pytest

from store.accounts import change_requests, prescriber_numbers
from tests.conformance.accounts.change_requests import approve, ask, correct, office
from tests.helpers.databases import rows
from tests.helpers.people import PRESCRIBER, own_numbers

__all__ = ["office"]

HOSPITAL = "AH4444446"
FORM = own_numbers("graduate") | {"csp_number": "CSP.1"}


async def find_hospital_holders(office):
    return await office.store.read(lambda tx: prescriber_numbers.find_dea_holders(tx, [HOSPITAL]))


@pytest.mark.parametrize(("suffix", "code"), [(None, "form_invalid"), ("R12", None)])
async def test_a_graduate_keeps_the_hospitals_number_only_with_a_suffix(office, suffix, code):
    await correct(office, "resident", institution_dea_number=HOSPITAL, institution_dea_suffix="R12")
    form = FORM | {"dea_number": HOSPITAL.lower(), "institution_dea_suffix": suffix}
    reply = await ask(office, "resident", PRESCRIBER, **form)
    await approve(office, "resident")
    assert await find_hospital_holders(office) == {}
    assert reply.code == code


async def test_a_graduate_whose_own_number_is_on_file_as_the_hospitals_is_told_the_way_out(office):
    number = FORM["dea_number"]
    await correct(office, "resident", institution_dea_number=number)
    (fault,) = (await ask(office, "resident", PRESCRIBER, **FORM)).faults
    assert "correct your account" in fault.text
    await correct(office, "resident", dea_number=number)
    await ask(office, "resident", PRESCRIBER, **FORM)
    assert (await approve(office, "resident")).code is None
    assert await office.store.read(lambda tx: prescriber_numbers.find_dea_holders(tx, [number])) == {number: "resident"}


async def test_a_pending_request_for_the_hospitals_number_cannot_be_approved(office):
    await correct(office, "resident", institution_dea_number=HOSPITAL)
    await ask(office, "resident", PRESCRIBER, **FORM)
    request = await office.store.read(lambda tx: change_requests.get(tx, "C-1"))
    unchecked = replace(request, change_id="C-2", form=request.form.model_copy(update={"dea_number": HOSPITAL}))

    async def store_as_earlier_release(tx):
        await change_requests.end(tx, request, "replaced", now=office.now)
        await change_requests.insert(tx, unchecked)

    await office.store.write(store_as_earlier_release)
    assert (await approve(office, "resident", "C-2")).code == "not_ready"
    assert await find_hospital_holders(office) == {}


async def test_the_history_names_a_dea_number_once_when_a_new_role_adds_it(office):
    for change_id, role in (("C-1", "Dentist"), ("C-2", "Podiatrist")):
        await ask(office, "physician", role, change_id, **FORM)
        await approve(office, "physician", change_id)
    history = await rows(office.store, "SELECT reason FROM account_history WHERE what = 'change_approved' ORDER BY no")
    assert [FORM["dea_number"] in reason for (reason,) in history] == [True, False]
