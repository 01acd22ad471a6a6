"""Rules 4 and 7: what was verified for one name and birth date does not hold for another."""

from datetime import date

import pytest

from messages.approval import ApprovalAdministratorDecided, ApprovalDocumentJudged, ApprovalSupervisorDecided
from messages.list import ListRequested
from messages.registration import RegistrationDocumentReceived
from tests.portal.people import ADMIN, ADMINISTRATOR, DELEGATE


@pytest.mark.parametrize("has_question", [False, True])
@pytest.mark.parametrize(
    ("answers", "old_value"),
    [
        ({"First name": "Quentin"}, "Robin"),
        ({"Date of birth": date(1981, 1, 31)}, "January 31, 1980"),
        ({"First name": "ROBIN"}, ""),
    ],
)
async def test_a_new_name_or_birth_date_is_verified_again(portal, has_question, answers, old_value):
    doctor = await portal.person()
    applicant = await portal.applicant(DELEGATE, supervisor=doctor)
    about, by = {"registration_id": applicant.id}, {"administrator": ADMINISTRATOR}
    await portal.mail(doctor.email, "supervisor_asked")
    for document in ("identity_form", "photo_id"):
        await portal.does(
            RegistrationDocumentReceived, **about, document_id=document, document=document, media_type="application/pdf",
            size_bytes=1, sha256="0" * 64, location=document, received_at=portal.clock(),
        )  # fmt: skip
        await portal.does(ApprovalDocumentJudged, **about, **by, document_id=document, verdict="accepted")
    await portal.does(ApprovalSupervisorDecided, **about, supervisor=doctor.email, decision="approve")
    if has_question:
        await portal.does(
            ApprovalAdministratorDecided, **about, **by, decision="want_information", question="Your phone?"
        )

    browser = await (await portal.browser(applicant)).open(f"/registrations/{applicant.id}/details")
    assert not (await browser.press("Save changes", answers)).errors
    (listed,) = (await portal.does(ListRequested, list="registrations", only=applicant.id, **by)).result["items"]
    states = [item["state"] for item in (*listed["documents"], *listed["supervisors"])]
    assert states == (["received", "received", "asked"] if old_value else ["accepted", "accepted", "approved"])
    admin = await (await portal.browser(await portal.person(ADMIN))).open(f"/admin/registrations/{applicant.id}")
    assert admin.text.count("after it was verified") == bool(old_value)
    if old_value:
        assert f"It was “{old_value}”" in admin.text
        supervisor = await (await portal.browser(doctor)).open(await portal.link(doctor.email, "supervisor_asked"))
        await supervisor.press("Submit decision", {"Does this person": "Yes"})
        assert "A supervisor must approve" not in (await admin.open(admin.path)).text
