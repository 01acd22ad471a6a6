"""One action accepts a registration's documents, approves it, and opens the next one."""

from hashlib import sha256

import pytest

from messages.approval import ApprovalAdministratorDecided, ApprovalDocumentJudged
from messages.credential import CredentialRosterReceived
from messages.registration import RegistrationDocumentReceived
from tests.portal.people import ADMIN, ADMINISTRATOR, DELEGATE
from tests.portal.registrations import complete_applicant, png, put_into_folder, upload

pytestmark = pytest.mark.long

APPROVE = "Accept documents and approve"


@pytest.fixture
async def admin(portal):
    return await portal.browser(await portal.person(ADMIN))


async def review(admin, person, documents=("Notarized identity form", "Photo ID")):
    """Download the documents, and return to the registration."""
    path = f"/admin/registrations/{person.id}"
    for name in documents:
        await (await admin.open(path)).follow(f"Download {name}")
    return await admin.open(path)


def is_offered(admin):
    return any("hidden" not in div.attributes for div in admin.main.all("div") if div.get("id") == "approval")


def states(portal, person):
    """Return the state of the registration, and those of its documents."""
    ((state,),) = portal.counted.rows("SELECT state FROM registrations WHERE registration_id = ?", person.id)
    documents = portal.counted.rows(
        "SELECT state FROM registration_documents WHERE registration_id = ? ORDER BY no", person.id
    )
    return [state, *(document for (document,) in documents)]


async def test_the_queue_goes_on_from_the_approved_registration_and_returns_to_those_passed_over(portal, admin):
    first, second, third = [await complete_applicant(portal) for _ in range(3)]
    await portal.applicant()  # This one has no documents, so it is not in the queue.
    for person, following in ((second, third), (third, first), (first, first)):
        assert is_offered(await review(admin, person))
        await admin.press(APPROVE)
        assert states(portal, person) == ["approved", "accepted", "accepted"]
        assert admin.path == f"/admin/registrations/{following.id}"
        assert f"approved for {person.name}" in admin.text
    assert "No other registrations are ready" in admin.text


@pytest.mark.parametrize("documents", [(), ("Photo ID",)], ids=["none", "one"])
async def test_documents_that_were_not_opened_cannot_be_accepted_together(portal, admin, documents):
    person = await complete_applicant(portal)
    await review(await portal.browser(await portal.person(ADMIN)), person)  # What a colleague saw does not count.
    assert not is_offered(await review(admin, person, documents))
    assert "view or download each document" in (await admin.press(APPROVE)).errors[0]
    assert states(portal, person) == ["administrator", "received", "received"]


async def test_a_document_whose_file_is_lost_does_not_count_as_opened(portal, admin):
    person = await complete_applicant(portal)
    await upload(portal, person, "photo_id", png("lost"), is_in_folder=True)
    put_into_folder(portal, png("lost")).unlink()
    assert not is_offered(await review(admin, person))


async def test_a_document_that_arrives_while_the_page_is_open_is_not_accepted(portal, admin):
    person = await complete_applicant(portal)
    await review(admin, person)
    await upload(portal, person, "photo_id", png("another person"))
    assert "changed after you opened" in (await admin.press(APPROVE)).errors[0]
    assert not is_offered(admin)
    assert "accepted" not in states(portal, person)


async def test_a_colleagues_request_for_a_replacement_is_not_overruled(portal, admin):
    person = await complete_applicant(portal)
    document_id = await upload(portal, person, "photo_id", png("blurred"))
    await review(admin, person)
    await portal.does(
        ApprovalDocumentJudged, registration_id=person.id, document_id=document_id, verdict="deficient",
        deficiencies=["legibility"], administrator=ADMINISTRATOR,
    )  # fmt: skip
    assert (await admin.press(APPROVE)).errors
    assert states(portal, person) == ["documents", "received", "received", "deficient"]


async def test_each_warning_needs_its_own_confirmation(portal, admin):
    person = await complete_applicant(portal)
    await review(admin, person)
    await portal.applicant(npi=person.form["npi"], dea_number=person.form["dea_number"])  # The page has no warning yet.
    assert "changed after you opened" in (await admin.press(APPROVE)).errors[0]
    assert len((await admin.press(APPROVE)).errors) == 2
    assert len((await admin.press(APPROVE, {"I have checked this warning. NPI": True})).errors) == 1
    assert states(portal, person) == ["administrator", "received", "received"]
    await admin.press(APPROVE, {"I have checked this warning. DEA number": True})
    assert states(portal, person) == ["approved", "accepted", "accepted"]


async def test_a_warning_from_the_license_list_must_be_confirmed(portal, admin):
    person = await complete_applicant(portal)
    holder = {"csp_number": person.form["csp_number"], "name": "Somebody Else"}
    await portal.does(CredentialRosterReceived, as_of=portal.clock(), holders=[holder])
    assert (await (await review(admin, person)).press(APPROVE)).error_at("I have checked this warning")
    await admin.press(APPROVE, {"I have checked this warning": True})
    assert states(portal, person) == ["approved", "accepted", "accepted"]


async def test_a_double_click_approves_one_registration(portal, admin):
    first, second = await complete_applicant(portal), await complete_applicant(portal)
    await review(admin, second)
    click = (await review(admin, first)).filled(APPROVE)
    for _ in range(2):
        assert not (await admin.send(click)).errors
    assert [states(portal, person)[0] for person in (first, second)] == ["approved", "administrator"]
    assert admin.path == f"/admin/registrations/{second.id}"


async def test_it_is_not_offered_while_something_else_is_missing(portal, admin):
    person = await complete_applicant(portal, role=DELEGATE, supervisor=await portal.person())
    await review(admin, person)
    assert "A supervisor must approve" in admin.text
    assert APPROVE not in admin.text


@pytest.mark.parametrize(
    ("decision", "cause"),
    [
        ({"decision": "reject", "reason": "Not eligible."}, "has rejected it in the meantime"),
        ({"decision": "want_information", "question": "Where do you work?"}, "has not answered"),
    ],
)
async def test_an_approval_after_a_colleagues_decision_says_what_happened(portal, admin, decision, cause):
    person = await complete_applicant(portal)
    await review(admin, person)
    await portal.does(ApprovalAdministratorDecided, registration_id=person.id, administrator=ADMINISTRATOR, **decision)
    (error,) = (await admin.press(APPROVE)).errors
    assert cause in error
    assert states(portal, person)[1:] == ["received", "received"]


@pytest.mark.parametrize(("ending", "is_shown"), [(b"\n%%EOF\n", True), (b"", False)], ids=["whole", "cut off"])
async def test_a_pdf_that_is_cut_off_does_not_count_as_displayed(portal, admin, ending, is_shown):
    person = await complete_applicant(portal)
    await upload(portal, person, "identity_form", b"%PDF-1.7 a signed form" + ending)
    await review(admin, person, ["Photo ID"])
    preview = await admin.client.get(admin.main.all("object")[0].get("data"), headers={"sec-fetch-dest": "object"})
    assert preview.is_success is is_shown
    await admin.press(APPROVE)
    assert (states(portal, person)[0] == "approved") is is_shown


async def test_an_applicant_with_another_active_account_can_be_approved(portal, admin):
    person = await complete_applicant(portal)
    await portal.person("Pharmacist", last_name=person.form["last_name"])
    assert is_offered(await review(admin, person))
    assert "The active account of" in admin.text
    await admin.press(APPROVE, {"I have checked this warning": True})
    assert states(portal, person) == ["approved", "accepted", "accepted"]


async def test_an_applicant_with_an_active_accounts_npi_cannot_be_approved(portal, admin):
    person = await complete_applicant(portal)
    await portal.person(last_name=person.form["last_name"], npi=person.form["npi"])
    assert not is_offered(await review(admin, person))


@pytest.mark.parametrize("location", ["https://old.example.org/<b>7</b>", "portal:7"])
async def test_another_portals_document_shows_its_location_and_is_previewed_once_it_is_copied(portal, admin, location):
    person, content = await portal.applicant(), png("elsewhere")
    await portal.does(
        RegistrationDocumentReceived, registration_id=person.id, document_id="D-1", document="photo_id",
        media_type="image/png", size_bytes=len(content), sha256=sha256(content).hexdigest(), location=location,
        received_at=portal.clock(),
    )  # fmt: skip
    path = f"/admin/registrations/{person.id}"
    assert location in (await admin.open(path)).text
    assert admin.main.all("img", "object") == []
    assert not [link for link in admin.main.all("a") if location in link.get("href")]
    assert "Download" not in admin.text
    assert location in (await admin.open(f"{path}/documents/D-1")).text
    own_page = await (await portal.browser(person)).open(f"/registrations/{person.id}/documents/D-1")
    assert (own_page.title, location in own_page.text) == ("Document unavailable", False)

    put_into_folder(portal, content)
    assert len((await admin.open(path)).main.all("img")) == 1
    assert (await admin.follow("Download Photo ID")).response.content == content
    await upload(portal, person, "photo_id", png("replacement"))
    assert location in (await admin.open(path)).text


async def test_a_damaged_document_has_a_warning_instead_of_a_preview(portal, admin):
    person = await portal.applicant()
    await upload(portal, person, "identity_form", png("form"))
    await upload(portal, person, "photo_id", png("damaged"), is_in_folder=True)
    path = f"/admin/registrations/{person.id}"
    assert "missing or damaged" not in (await admin.open(path)).text
    put_into_folder(portal, png("damaged")).write_bytes(png("other"))
    assert "missing or damaged" in (await admin.open(path)).text
    assert (len(admin.main.all("img")), "Another system" in admin.text) == (1, False)
