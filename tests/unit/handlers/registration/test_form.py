"""Impossible values are refused at their field, and an NPI or personal DEA number stays with one person."""

from datetime import date, timedelta
from email import message_from_bytes, policy

import pytest

from handlers.outcomes import DONE, Done
from messages.account import AccountDeactivated, AccountReinstated, AccountTermsPublished
from messages.answer_sealing import make_key, open_sealed, public_part
from messages.credential import CredentialChanged
from messages.history import AnswerKey
from messages.list import ListedRegistration, ListPage, ListRequested
from messages.registration import Consent, RegistrationFormChecked, RegistrationInformationSupplied
from store.accounts import numbers
from store.registration import registrations
from store.reviews import reviews
from tests.helpers import people
from tests.helpers.histories import SearchOffice
from tests.unit.handlers.bench import decision, document_received
from workers.factory import build_renderer
from workers.settings import load_settings

ADMIN = {"administrator": "a@example.org"}
RESIDENT = "Medical Resident with Prescriptive Authority"
NPI, DEA = "1234567893", "AB1234563"  # the examples of the check digits that CMS and the DEA publish
EVE = {"email": "eve@example.org", "role": "Dentist", "first_name": "Eve", "date_of_birth": date(1990, 2, 2)}
OWN_NUMBERS = {"npi": "1245319599", "dea_number": "BE1234563"}


def faults(outcome):
    return outcome.code, [fault.field.removeprefix("applicant.") for fault in outcome.faults]


async def read_list(bench, name, **fields):
    key = make_key()
    office = SearchOffice(bench.store, bench.programme, bench.now)  # It also reads answers that follow the commit.
    outcome = await office.send(ListRequested(list=name, answer_key=AnswerKey(**public_part(key)), **fields))
    return ListPage.model_validate_json(open_sealed(outcome.result["sealed"], key)).items


async def listed(bench, name) -> ListedRegistration:
    (found,) = await read_list(bench, "registrations", only=name, **ADMIN)
    return found


async def correct(bench, name, **changes):
    form = (await listed(bench, name)).form.model_copy(update=changes)
    return await bench.send(RegistrationInformationSupplied(registration_id=name, applicant=form))


async def close(bench, name):
    assert isinstance(await bench.send(AccountDeactivated(account_id=name, ground="not_eligible", **ADMIN)), Done)


async def found(bench, number):
    """Return the active account that has this number, unless two people claim it."""
    if await bench.store.read(lambda tx: numbers.find_competing_accounts(tx, number)):
        return None
    holders = await bench.store.read(lambda tx: numbers.find_holders(tx, number))
    return next((one.registration_id for one in holders if one.state == "active" and not one.is_replaced), None)


async def test_rule_3_every_impossible_value_is_named_by_every_way_in(bench):
    await bench.register("OTHER", email="other@example.org")
    for field, value in [
        ("dea_number", "none"), ("dea_number", "AB1234564"), ("dea_number", "AB1234563-"*2 + "?"), ("npi", "12"),
        ("npi", "1234567890"), ("npi", "１２３４５６７８９３"), ("ncpdp", "0700005"), ("institution_dea_number", "hello"),
        ("date_of_birth", date(2031, 1, 1)), ("date_of_birth", date(2025, 1, 1)), ("date_of_birth", date(1880, 1, 1)),
        ("phone", "none"), ("license_number", "--"), ("csp_number", "?"),
    ]:  # fmt: skip
        message = bench.registration(**{field: value})
        check = RegistrationFormChecked(email=message.email, role=message.role, applicant=message.applicant)
        for outcome in (
            await bench.send(check),
            await bench.send(message),
            await correct(bench, "OTHER", **{field: value}),
        ):
            assert faults(outcome) == ("form_invalid", [field]), value
    both = await bench.send(bench.registration(phone=None, npi="12"))
    assert faults(both) == ("form_incomplete", ["phone", "npi"])
    assert await bench.count("registrations") == 1


async def test_numbers_are_stored_as_pharmacies_report_them(bench):
    await bench.open_account(role="Dentist", dea_number=" ab 123-4563", npi="123 456 7893")
    assert list(await bench.store.read(lambda tx: reviews.load_prescriber_numbers(tx, "REG-1"))) == [DEA, NPI]


async def test_rule_26_consent_names_published_terms(bench):
    await bench.send(AccountTermsPublished(version="7", effective_on=bench.today, **ADMIN))
    assert (await bench.send(bench.registration())).code == "terms_not_published"
    for days, code in (2, "in_the_future"), (0, None):
        consent = Consent(terms_version="7", agreed_at=bench.now + timedelta(days=days))
        assert (await bench.send(bench.registration().model_copy(update={"consent": consent}))).code == code


async def test_an_unasked_correction_of_the_name_has_the_documents_checked_again(bench):
    await bench.register()
    await bench.complete()
    read = await listed(bench, "REG-1")
    assert await correct(bench, "REG-1", phone="860-555-0199") == DONE
    assert (await listed(bench, "REG-1")).missing == ()
    assert (await bench.send(decision().model_copy(update={"form_version": read.form_version}))).code == "form_changed"
    assert await correct(bench, "REG-1", last_name="Other") == DONE
    assert faults(await bench.send(decision())) == ("not_ready", ["documents.identity_form", "documents.photo_id"])


async def test_rule_3_nobody_gets_the_number_of_an_open_account(bench):
    await bench.open_account(role="Dentist", npi=NPI, dea_number=DEA)
    copy = bench.registration("EVE", npi="1234-567-893", dea_number=DEA.lower(), **EVE)
    assert faults(await bench.send(copy)) == ("number_in_use", ["dea_number", "npi"])
    await bench.register("EVE", **EVE, **OWN_NUMBERS)
    assert faults(await correct(bench, "EVE", npi=NPI)) == ("number_in_use", ["npi"])
    await bench.complete("EVE")
    await bench.send(decision("EVE"))
    moved = CredentialChanged(credential="dea", status="active", account_id="EVE", number=DEA)
    assert (await bench.send(moved)).code == "number_in_use"
    assert await found(bench, DEA) == "REG-1"


async def test_of_two_pending_forms_with_one_number_only_one_is_approved(bench):
    await bench.register("EVE", npi=NPI, dea_number="BE1234563", **EVE)
    await bench.register(role="Dentist", npi=NPI)
    await bench.complete("EVE")
    await bench.complete()
    (warning,) = (await listed(bench, "REG-1")).warnings
    assert (warning.field, warning.code, warning.other_id) == ("npi", "open_registration", "EVE")
    assert (await read_list(bench, "registration", applicant="EVE"))[0].warnings is None
    assert isinstance(await bench.send(decision()), Done)
    refused = await bench.send(decision("EVE").model_copy(update={"numbers_confirmed": True}))
    assert (refused.code, refused.field) == ("number_in_use", "applicant.npi")


@pytest.mark.long
@pytest.mark.parametrize("form", [
    lambda suffix: {"role": RESIDENT, "institution_dea_number": DEA, "institution_dea_suffix": suffix},
    lambda suffix: {"role": "Veterinarian", "dea_number": DEA, "institution_dea_suffix": suffix},
    lambda suffix: {"role": "Veterinarian", "dea_number": f"{DEA}-{suffix}"},
])  # fmt: skip
async def test_a_hospitals_number_is_personal_only_with_its_suffix(bench, form):
    for name in "AB":
        await bench.open_account(name, email=f"{name}@x.example.org", **form(f"{name}12"))
        await bench.open_account(f"{name}0", email=f"{name}0@x.example.org", role=RESIDENT, institution_dea_number=DEA)
    assert {*await bench.store.read(lambda tx: reviews.load_prescriber_numbers(tx, "A"))} & {DEA, f"{DEA}-A12"} == {
        f"{DEA}-A12"
    }
    assert (await bench.send(bench.registration(**form("a12")))).code == "number_in_use"


async def test_the_same_person_registers_again_after_a_closed_account(bench):
    await bench.open_account(role="Dentist", npi=NPI, dea_number=DEA)
    await close(bench, "REG-1")
    await bench.open_account("AGAIN", role="Dentist", email="new@example.org", npi=NPI, dea_number=DEA)
    assert await found(bench, NPI) == "AGAIN"
    assert (await bench.send(AccountReinstated(account_id="REG-1", **ADMIN))).code == "number_in_use"


async def test_the_number_of_another_persons_closed_account_needs_a_confirmation(bench):
    await bench.open_account(role="Dentist", npi=NPI, dea_number=DEA)
    await close(bench, "REG-1")
    await bench.register("EVE", npi=NPI, dea_number="BE1234563", **EVE)
    await bench.complete("EVE")
    assert [one.code for one in (await listed(bench, "EVE")).warnings] == ["closed_account"]
    assert (await bench.send(decision("EVE"))).code == "numbers_not_confirmed"
    assert isinstance(await bench.send(decision("EVE").model_copy(update={"numbers_confirmed": True})), Done)
    assert await found(bench, NPI) == "EVE"


@pytest.mark.parametrize(("closed", "then"), [("EVE", "ADA"), ("ADA", None)])
async def test_a_stored_pair_is_reported_and_its_number_finds_nobody(bench, closed, then):
    for name in "ADA", "EVE":
        await people.open_account(bench.store, name, npi=NPI, dea=DEA)
    assert [await found(bench, NPI), await found(bench, DEA)] == [None, None]
    await bench.sweep(bench.today, "administrators_digest")
    assert bench.digest["Accounts that share an NPI or DEA number (2)"] == [
        "ADA: shares a number with EVE (status: active)",
        "EVE: shares a number with ADA (status: active)",
    ]
    await close(bench, closed)
    assert await found(bench, NPI) == then


async def test_a_stored_form_with_impossible_values_opens_with_warnings(bench):
    await people.apply(bench.store, "OLD", "Dentist", npi="12", dea_number="hello")
    assert (await bench.store.read(lambda tx: registrations.get(tx, "OLD"))).applicant.npi == "12"
    assert [(one.field, one.code) for one in (await listed(bench, "OLD")).warnings] == [
        ("dea_number", "not_valid"), ("npi", "not_valid"),
    ]  # fmt: skip


async def test_administrators_find_registrations_in_any_state(bench):
    await bench.open_account(role="Dentist", npi=NPI)
    await bench.register("EVE", **EVE, **OWN_NUMBERS)
    for asked, names in [
        ({}, []), ({"state": "pending"}, ["EVE"]), ({"state": "approved"}, ["REG-1"]), ({"state": "all"}, ["EVE", "REG-1"]),
        ({"search": "eve  EXAM"}, ["EVE"]), ({"search": "Example, Robin"}, ["REG-1"]), ({"search": NPI}, ["REG-1"]),
        ({"search": "robin@", "state": "pending"}, []), ({"search": "%"}, []), ({"only": "REG-1"}, ["REG-1"]),
    ]:  # fmt: skip
        assert [one.registration_id for one in await read_list(bench, "registrations", **asked, **ADMIN)] == names, (
            asked
        )


async def test_a_faxed_document_names_the_administrator(bench):
    await bench.register()
    fax = document_received("REG-1", "photo_id")
    for sender, code in (
        ("x@example.org", "not_an_administrator"),
        ("robin@example.org", "own_registration"),
        ("a@example.org", None),
    ):
        assert (await bench.send(fax.model_copy(update={"administrator": sender}))).code == code
    assert (await listed(bench, "REG-1")).documents[0].added_by == "a@example.org"
    assert (await read_list(bench, "registration", applicant="REG-1"))[0].documents[0].added_by is None


async def test_anyone_reads_the_programme(bench):
    (programme,) = await read_list(bench, "programme")
    steps = {role.name: role.steps for role in programme.roles}
    assert (len(steps), steps["Dentist"], steps["FBI"]) == (30, ("documents",), ("agency_list", "training"))
    assert (programme.password.length_min, len(programme.password.needs), programme.terms_version) == (8, 4, None)


async def test_the_request_for_documents_names_the_blank_form_and_the_fax_number(bench):
    url = "https://example.org/form.pdf"
    bench._renderer = build_renderer(load_settings(contact_fax="860-555-0199", identity_form_url=url))
    await bench.register()
    await bench.send(bench.email_verified())
    mail = message_from_bytes(bench.written[-1].content, policy=policy.default)
    for part in "plain", "html":
        text = mail.get_body(part).get_content()
        assert url in text
        assert "860-555-0199" in text
