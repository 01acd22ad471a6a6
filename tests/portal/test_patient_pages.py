"""Administrators merge and separate patients, make a patient's copy, and load cards (rules 101, 104, 117 to 119)."""

import re
from datetime import timedelta
from hashlib import sha256

import pytest

from frontends.portal.pages.administrators import cards
from messages.dispensation import DispensationRecordSubmitted
from messages.history import HistoryReportCollected, HistoryRequestDecided, HistoryRequested
from messages.review import ReviewCaseOpened
from store.patients import proposals
from tests.helpers.records import record
from tests.portal.patients import BORN_ON, asking, fills
from tests.portal.people import ADMIN, OFFICER
from workers.projection.projection import TreatmentsProjection

pytestmark = pytest.mark.long

WHY = {"Reason for your decision": "The pharmacy <b>said</b> so."}
MIXES, PAIRS = "Possible patient mix-ups", "Possible patient matches"


async def administrator(portal):
    return await portal.browser(await portal.person(ADMIN))


async def compare_patients(portal):
    projection = TreatmentsProjection(portal.store, portal.processor.programme, portal.clock, "test")
    while await projection.run_once():
        pass


async def today(admin):
    return (await admin.open("/admin/today")).text


def named(first_name):
    return {"First name": first_name, "Last name": "Quill", "Date of birth": BORN_ON}


async def test_a_match_whose_record_is_voided_leaves_the_dashboard_and_says_why(portal):
    admin = await administrator(portal)
    mistyped = record("2", filled_on=portal.today, patient={"last_name": "EXAMPEL"})
    for body in (record("1", filled_on=portal.today), mistyped):
        await portal.does(DispensationRecordSubmitted, **body)
    await compare_patients(portal)
    assert PAIRS in await today(admin)
    await portal.does(DispensationRecordSubmitted, **mistyped, status="void")
    await compare_patients(portal)
    assert PAIRS not in await today(admin)
    assert "Match 1 Records corrected" in (await admin.open("/admin/patients/decided")).text
    assert "were corrected or voided" in (await admin.follow("Match 1")).text


async def test_a_proposal_is_compared_merged_found_again_and_undone(portal):
    doctor, person = await portal.person(), await portal.person(ADMIN)
    admin, colleague = await portal.browser(person), await administrator(portal)
    await fills(portal, doctor, "Robert", "Quill", patient={"gender": "M", "middle_name": "LEE"})
    await fills(portal, doctor, "Bob", "Quill", patient={"gender": "M"})
    await compare_patients(portal)
    await (await admin.open("/admin/today")).follow("Review 1 possible patient match (1 new)")
    assert "Quill" not in admin.text
    await admin.follow("Match 1")
    assert "Last name Quill Quill Same" in admin.text
    assert re.search("First name (Robert Bob|Bob Robert) Similar", admin.text)
    assert re.search("Middle name (Lee Not reported|Not reported Lee) Unknown", admin.text)
    looks = portal.counted.rows("SELECT on_behalf, record FROM audit WHERE act = 'patient.proposals_listed'")
    assert looks == [(person.email, "1")]
    [ids] = portal.counted.rows("SELECT patient_id, other_id FROM patient_proposals")
    assert [patient_id in admin.response.text for patient_id in ids] == [False, False]

    await colleague.open(admin.path)
    assert (await admin.press("Keep separate")).errors == ["Enter the reason for your decision."]
    declining = admin.filled("Keep separate", WHY)
    for _ in range(2):
        assert not (await admin.send(declining)).errors
    assert "was not saved" in (await colleague.press("Merge records", {"Reason": "I guess."})).errors[0]
    assert "Kept separate" in colleague.text
    assert PAIRS not in await today(colleague)
    await admin.press("Merge records", WHY)
    assert "Match 1 Merged" in admin.text
    assert "<b>said</b>" in admin.text

    assert "Match 1 Merged" in (await admin.open("/admin/patients/decided")).text
    assert "No possible matches or mix-ups" in (await admin.press("Search", named("Kim"))).text
    for first_name in ("Bob", "Robert"):
        assert "Match 1 Merged" in (await admin.press("Search", named(first_name))).text
    await (await admin.follow("Match 1")).press("Undo merge", WHY)
    assert "Kept separate" in admin.text
    for unknown in ("0", "2", "x", "9" * 30):
        assert (await admin.open(f"/admin/patients/{unknown}")).status == 404
    assert (await (await portal.browser(doctor)).open("/admin/patients/1")).status == 403


async def test_mixed_up_patients_are_told_apart_and_joined_again(portal):
    doctor, admin = await portal.person(), await administrator(portal)
    for zip_code in ("06103", "06106", "06510"):
        await fills(portal, doctor, "Toby", "Quill", patient={"zip": zip_code})
    user = await (await (await portal.browser(doctor)).open("/search")).press("Search", asking("Toby", "Quill"))
    await (await user.follow("Report a patient mix-up")).press("Submit", {"What did you notice?": "Not all are his."})
    await compare_patients(portal)
    await (await admin.open("/admin/today")).follow("Possible mix-up 1")
    assert "Not all are his." in admin.text
    assert "Different: ZIP code" in admin.text
    assert not re.search("[0-9a-f]{32}", admin.text)
    await admin.press("Keep as one patient", WHY)
    assert "Confirmed as one patient" in admin.text
    await admin.press("Separate records", WHY)
    assert "Mix-up 1 Separated" in admin.text

    await admin.press("Merge selected records", WHY | {"Records that belong": ["Record 1"]})
    assert admin.error_at("Records that belong")
    await admin.press("Merge selected records", {"Records that belong": ["Record 1", "Record 2"]})
    assert "Re-merge records" not in admin.text
    await (await admin.follow("match 2")).press("Undo merge", WHY)
    await (await admin.open("/admin/patients/1")).press("Re-merge records", WHY)
    assert "Confirmed as one patient" in admin.text
    assert MIXES not in await today(admin)


async def test_a_report_of_mixed_up_fills_leads_to_its_user_and_can_be_reopened(portal):
    doctor, admin = await portal.person(), await administrator(portal)
    _, wrong_fill = await fills(portal, doctor, "Toby", "Quill", days_ago=(5, 40))
    user = await (await (await portal.browser(doctor)).open("/search")).press("Search", asking("Toby", "Quill"))
    await (await user.follow("Report a patient mix-up")).press("Submit", {"What did you notice?": "Not fill 2."})
    assert "not be notified of the outcome" in user.text
    await (await admin.open("/admin/patients/1")).follow(doctor.name)
    assert admin.path == f"/admin/accounts/{doctor.id}"
    await (await admin.open("/admin/patients/1")).follow("View the patient report")
    assert "Elm Street Pharmacy" in (await admin.press("View saved report", {"Reason": "Mixed up?"})).text

    await (await admin.open("/admin/patients/1")).press("Keep as one patient", WHY)
    await admin.press("Reopen for review", WHY)
    assert "Pending review" in admin.text
    assert MIXES in await today(admin)
    assert "Close as corrected" not in (await admin.open("/admin/patients/1")).text
    await portal.does(DispensationRecordSubmitted, **wrong_fill | {"status": "void"})
    await (await admin.open("/admin/patients/1")).press("Close as corrected", WHY)
    assert MIXES not in await today(admin)

    await (await user.follow("Report a patient mix-up")).press("Submit", {"What did you notice?": "Nor fill 1."})
    assert re.search(r"Pending review.*Not fill 2\.\s+Nor fill 1", (await admin.open("/admin/patients/1")).text)


async def test_every_proposal_is_on_one_page_and_old_ones_stay_on_today(portal):
    async def propose(tx):
        long_ago = portal.clock() - timedelta(days=9)
        for no in range(1, 28):
            await proposals.propose_match(tx, f"{no:032}", f"{no:a>32}", ["same street"], now=long_ago, bits=no % 5)
        await proposals.propose_match(tx, "b" * 32, "", ["two persons in one report: request P-1"], now=long_ago)

    await portal.store.write(propose)
    admin = await (await (await administrator(portal)).open("/admin/today")).follow(
        "Review 27 possible patient matches"
    )
    listed = re.findall(r"(?:Mix-up|Match) (\d+)", admin.text)
    listed += re.findall(r"(?:Mix-up|Match) (\d+)", (await admin.press("Next page")).text)[1:]
    assert list(map(int, listed)) == [28, *sorted(range(1, 28), key=lambda no: (no % 5, no), reverse=True)]
    assert "nothing to compare" in (await admin.open("/admin/patients/1")).text
    assert "Separate records" not in (await admin.open("/admin/patients/28")).text
    await admin.press("Keep as one patient", WHY)
    assert MIXES not in await today(admin)


async def test_rule_104_the_copy_names_a_prescriber_and_no_open_investigation(portal, tmp_path):
    doctor, officer, person = await portal.person(), await portal.person(OFFICER), await portal.person(ADMIN)
    await fills(portal, doctor, "Toby", "Quill", days_ago=(20,))
    patient = {"first_name": "Toby", "last_name": "Quill", "date_of_birth": BORN_ON}
    await portal.does(HistoryRequested, request_id="R-1", requester=doctor.id, is_current_patient=True, patient=patient)
    await portal.does(ReviewCaseOpened, account_id=officer.id, case_number="26-1")
    await portal.does(HistoryRequested, request_id="R-2", requester=officer.id, case_number="26-1", patient=patient)
    await portal.does(HistoryRequestDecided, request_id="R-2", administrator=person.email, decision="approve")
    await portal.does(HistoryReportCollected, request_id="R-2", requester=officer.id)

    admin = await (await portal.browser(person)).open("/admin/copy")
    await admin.press("Create report", named("Toby") | {"Type of ID": "Passport"})
    assert (bool(admin.error_at("Scan or photo")), admin.value("Last name")) == (True, "Quill")
    scan = {"Type of ID": "Passport", "Scan or photo": ("id.heic", b"a picture of the passport")}
    await admin.press("Create report", scan | {"First name": "Kim", "Last name": "Nobody"})
    assert admin.title == "No report was created"
    await (await admin.follow("Edit your search")).press(
        "Create report", scan | {"First name": "Toby", "Last name": "Quil"}
    )
    await admin.press("View report", {"Patient": ["Toby Quill"]})
    assert all(words in admin.text for words in ("patient's copy", "New patient record request"))
    assert f"by {person.name}" in admin.text
    assert portal.counted.rows("SELECT marks FROM dispensations") == [("late",)]
    assert not re.search(f"reported late|New search|for {person.name}", admin.text, re.IGNORECASE)
    assert doctor.name in admin.text.partition("Access history")[2]
    assert officer.form["last_name"] not in admin.text
    await (await (await admin.open("/requests")).follow("Toby Quil,")).follow("Search again")
    assert (admin.path, admin.value("Last name")) == ("/admin/copy", "Quil")
    stored = portal.counted.rows("SELECT DISTINCT identity_document FROM history_requests WHERE audience = 'patient'")
    assert stored == [(f"passport {sha256(b'a picture of the passport').hexdigest()}",)]
    assert not [file for file in tmp_path.rglob("*") if file.is_file() and b"a picture of" in file.read_bytes()]


async def test_rule_85_a_split_history_links_to_its_match_before_an_approval_and_beside_a_copy(portal):
    doctor, officer, admin = await portal.person(), await portal.person(OFFICER), await administrator(portal)
    for first_name in ("William", "Bill"):
        await fills(portal, doctor, first_name, "Quill")
    patient = {"first_name": "William", "last_name": "Quill", "date_of_birth": BORN_ON}
    await portal.does(ReviewCaseOpened, account_id=officer.id, case_number="26-1")
    await portal.does(HistoryRequested, request_id="R-1", requester=officer.id, case_number="26-1", patient=patient)
    await (await admin.open("/admin/requests/R-1")).follow("Compare the records")
    assert (admin.path, "Bill" in admin.text) == ("/admin/patients/1", True)

    scan = {"Type of ID": "Passport", "Scan or photo": ("id.heic", b"a picture of the passport")}
    await (await admin.open("/admin/copy")).press("Create report", named("William") | scan)
    assert ("patient's copy" in admin.text, "Bill" in admin.text) == (True, False)
    assert (await admin.follow("Compare the records")).path == "/admin/patients/1"


async def test_an_ordinary_search_is_never_shown_as_a_copy(portal):
    person = await portal.person(ADMIN)
    await fills(portal, await portal.person(), "Toby", "Quill")
    patient = {"first_name": "Toby", "last_name": "Quil", "date_of_birth": BORN_ON}
    await portal.does(HistoryRequested, request_id="R-1", requester=person.id, reason="A complaint.", patient=patient)
    admin = await (await portal.browser(person)).open("/admin/copy/R-1")
    assert (admin.path, "released to the patient" in admin.text) == ("/requests/R-1", False)
    await admin.send(admin.filled("View report", {"Patient": ["Toby Quill"]}) | {"url": "/admin/copy/R-1"})
    assert portal.counted.number("SELECT count(*) FROM history_releases") == 0


async def test_a_list_of_cards_is_loaded_and_ends_none_unnoticed(portal, monkeypatch):
    monkeypatch.setattr(cards, "CARDS_PER_MESSAGE", 2)
    admin = await (await administrator(portal)).open("/admin/cards")
    assert "until a list has been uploaded" in admin.text

    async def load(*last_days, **answers):
        portal.clock.later(minutes=2)
        rows = "".join(f"Lou Roe,MM-{no},1/31/1980,{day}\n" for no, day in enumerate(last_days))
        file = ("cards.csv", f"Name,Card number,DOB,Expires\n{rows}".encode())
        await admin.press("Upload list", answers | {"Cardholder file": file})
        return admin.error_at("Cardholder file")

    future, past = portal.today + timedelta(days=9), portal.today - timedelta(days=1)
    assert "Line 3, Expires" in await load(future, "soon")
    assert "until a list has been uploaded" in admin.text
    assert not await load(future, future, future)
    assert re.search(
        "3 valid, 0 expired or revoked. The .* not imported: Name.* File cards.csv Uploaded .* Cards imported 3",
        admin.text,
    )
    assert "I have checked" not in admin.text
    assert "No cards were imported. This list would deactivate or change the date of birth on 2 of 2" in await load(
        past, past, past
    )
    assert "Only the first 2 cards" in await load(future, future, past)
    assert "only partially imported" in admin.text
    assert not await load(future, future, past, **{"I have checked": True})
    assert (
        "3 cards: 2 valid, 1 expired or revoked. This list deactivated 1 card that had previously been valid"
        in admin.text
    )
    await load(future)
    assert "is missing 1 active card" in admin.text
    assert (await admin.press("Deactivate cards not in file")).error_at("I have confirmed that the file")
    await admin.press("Deactivate cards not in file", {"I have confirmed that the file": True})
    assert "You deactivated 1 card" in admin.text
    assert "Deactivate cards not in file" not in admin.text


async def test_an_older_form_does_not_undo_a_repeated_merge(portal):
    doctor, admin, colleague = await portal.person(), await administrator(portal), await administrator(portal)
    for first_name in ("Robert", "Bob"):
        await fills(portal, doctor, first_name, "Quill", patient={"gender": "M"})
    await compare_patients(portal)
    await (await admin.open("/admin/patients/1")).press("Merge records", WHY)
    portal.clock.later(seconds=5)
    await (await colleague.open("/admin/patients/1")).press("Undo merge", WHY)
    await colleague.press("Merge records", WHY)
    await admin.press("Undo merge", WHY)
    assert "What has changed: the decision about these records." in admin.text
    await fills(portal, doctor, "Bob", "Quill", patient={"gender": "M"})
    assert "has been undone" in (await admin.press("Undo merge")).text
