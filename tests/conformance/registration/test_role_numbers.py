"""What becomes of the DEA number on a request for a new role (rules 3 and 125)."""

from dataclasses import replace

import pytest

from messages.credential import CredentialChanged
from store.accounts import change_requests, credentials, prescriber_numbers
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


async def load_main_number(office):
    return await office.store.read(lambda tx: credentials.get_number(tx, "resident", "dea"))


async def find_suffix_holders(office, *suffixes):
    numbers = [f"{HOSPITAL}-{suffix}" for suffix in suffixes]
    return await office.store.read(lambda tx: prescriber_numbers.find_dea_holders(tx, numbers))


@pytest.mark.parametrize("form", [{"institution_dea_number": HOSPITAL}, {"dea_number": f"{HOSPITAL}-012"}])
async def test_the_status_of_a_hospitals_number_gives_it_to_no_resident(office, form):
    await correct(office, "resident", **form)
    before = await load_main_number(office)
    reply = await office.send(
        CredentialChanged(credential="dea", number=HOSPITAL, account_id="resident", status="active")
    )
    assert (reply.code, await load_main_number(office), await find_hospital_holders(office)) == (None, before, {})


async def give_suffix_in_both_fields(office):
    await correct(
        office, "resident", dea_number=HOSPITAL, institution_dea_number=HOSPITAL, institution_dea_suffix="012"
    )
    assert await load_main_number(office) == f"{HOSPITAL}012"


async def test_a_graduates_own_number_becomes_the_main_one(office):
    await give_suffix_in_both_fields(office)
    await ask(office, "resident", PRESCRIBER, **FORM)
    await approve(office, "resident")
    assert await load_main_number(office) == FORM["dea_number"]
    assert await find_suffix_holders(office, "012") == {f"{HOSPITAL}-012": "resident"}
    await correct(office, "resident", removed=("institution_dea_suffix",))
    assert (await load_main_number(office), await find_suffix_holders(office, "012")) == (FORM["dea_number"], {})


async def test_a_corrected_suffix_also_changes_the_dea_number_that_contains_it(office):
    await give_suffix_in_both_fields(office)
    refusal = await correct(office, "resident", removed=("institution_dea_suffix",))
    assert (refusal.code, refusal.field) == ("form_invalid", "dea_number")
    await correct(office, "resident", institution_dea_suffix="021")
    assert await load_main_number(office) == f"{HOSPITAL}021"
    assert await find_suffix_holders(office, "012", "021") == {f"{HOSPITAL}-021": "resident"}
