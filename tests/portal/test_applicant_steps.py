"""An applicant's pages list the steps that really remain."""

import pytest

from messages.account import AccountReinstated, AccountSuspended
from messages.approval import ApprovalDocumentJudged, ApprovalSupervisorDecided
from tests.portal.people import ADMINISTRATOR, DELEGATE
from tests.portal.registrations import png, upload


@pytest.mark.parametrize(
    ("decision", "status"),
    [
        ("refuse", "Supervisor needed"),
        ("approve", "Approved"),
        ("none yet", "Pending"),
    ],
)
async def test_a_supervisors_approval_is_pending_only_while_somebody_is_asked(portal, decision, status):
    doctor = await portal.person()
    assistant = await portal.applicant(DELEGATE, supervisor=doctor)
    if decision in ("approve", "refuse"):
        await portal.does(
            ApprovalSupervisorDecided, registration_id=assistant.id, supervisor=doctor.email, decision=decision
        )
    page = await (await portal.browser(assistant)).open(f"/registrations/{assistant.id}")
    assert f"Supervisor approval {status}" in page.text


@pytest.mark.parametrize("status", ["Pending", "Approved"])
async def test_a_suspended_supervisor_does_not_count_until_she_is_reinstated(portal, status):
    doctor = await portal.person()
    assistant = await portal.applicant(DELEGATE, supervisor=doctor)
    if status == "Approved":
        await portal.does(
            ApprovalSupervisorDecided, registration_id=assistant.id, supervisor=doctor.email, decision="approve"
        )
    decision = {"account_id": doctor.id, "administrator": ADMINISTRATOR, "reason": "A complaint."}
    await portal.does(AccountSuspended, **decision, ground="other")
    browser = await (await portal.browser(assistant)).open(f"/registrations/{assistant.id}")
    assert "Supervisor approval Supervisor needed" in browser.text
    assert f"{doctor.email} Account not active" in (await browser.follow("Add a supervisor")).text
    await portal.does(AccountReinstated, **decision)
    assert f"Supervisor approval {status}" in (await browser.open(f"/registrations/{assistant.id}")).text
    assert f"{doctor.email} {status}" in (await browser.follow("View or add supervisors")).text


async def test_no_supervisor_is_asked_before_the_address_is_confirmed(portal):
    assistant = await portal.applicant(DELEGATE, supervisor=await portal.person(), is_verified=False)
    page = await (await portal.browser(assistant)).open(f"/registrations/{assistant.id}")
    assert "Supervisor approval Not requested yet" in page.text


@pytest.mark.parametrize(
    ("document", "deficiency", "steps"),
    [
        ("photo_id", "legibility", ["government-issued"]),
        ("identity_form", "legibility", ["the signed identity form"]),
        ("identity_form", "signature", ["front of a notary", "the signed identity form"]),
    ],
)
async def test_the_upload_page_lists_only_the_steps_for_the_document_to_replace(portal, document, deficiency, steps):
    person = await portal.applicant()
    ids = {name: await upload(portal, person, name, png(name)) for name in ("identity_form", "photo_id")}
    browser, path = await portal.browser(person), f"/registrations/{person.id}/documents"
    assert "We have received both" in (await browser.open(path)).text
    await portal.does(
        ApprovalDocumentJudged, registration_id=person.id, administrator=ADMINISTRATOR, document_id=ids[document],
        verdict="deficient", deficiencies=[deficiency],
    )  # fmt: skip
    text = (await browser.open(path)).text
    assert [
        step for step in ("front of a notary", "the signed identity form", "government-issued") if step in text
    ] == steps
