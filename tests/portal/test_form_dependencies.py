"""Each form is refused after a change on which it depends, says what has changed, and takes no notice of other changes."""

from dataclasses import dataclass
from datetime import timedelta

import pytest

from frontends.portal.forms import OUTDATED
from messages.account import (
    AccountChangeWithdrawn,
    AccountCorrected,
    AccountDeactivated,
    AccountDeaNumberRequested,
    AccountEmailChangeStarted,
    AccountFactorAdded,
    AccountFactorRemoved,
    AccountProfileChanged,
    AccountRenewalRecorded,
    AccountRoleRequested,
    AccountSuspended,
    AccountTermsPublished,
)
from messages.approval import (
    ApprovalAdministratorDecided,
    ApprovalAgencyListReceived,
    ApprovalDocumentJudged,
    ApprovalTrainingCompleted,
)
from messages.conduct import ConductNoted, ConductReferred, ConductReported
from messages.delegate import DelegateLinked
from messages.dispensation import DispensationRecordSubmitted
from messages.dispenser import DispenserChanged, DispenserClosed, DispenserExemptionDeclared, DispenserSenderContactSet
from messages.message import is_worth_waiting_for
from messages.patient import PatientAlertPosted
from messages.registration import RegistrationInformationSupplied
from messages.review import ReviewCaseOpened
from messages.ticket import (
    TicketAnswered,
    TicketAssigned,
    TicketClosed,
    TicketEscalated,
    TicketOpened,
    TicketRecategorised,
    TicketReplyReceived,
    TicketResolved,
)
from tests.helpers.authenticator import generate_code
from tests.helpers.databases import change as change_rows
from tests.helpers.records import record
from tests.helpers.sessions import RECOVERY_CODES, SEED
from tests.portal.patients import BORN_ON
from tests.portal.people import ADMIN, ADMINISTRATOR, DELEGATE, OFFICER, made_up
from tests.portal.pharmacies import pharmacy
from tests.portal.registrations import complete_applicant, png, upload

BY = {"administrator": ADMINISTRATOR}


@dataclass
class Scene:
    """The record that a page shows. Its methods are what others do while the page is open."""

    portal: object

    def __getattr__(self, name):
        return getattr(self.portal, name)

    async def open(self, browser, path):
        await browser.open(path.format(**vars(self)))

    async def midnight(self):
        self.clock.later(minutes=2)

    async def publish_terms(self):
        effective_on = self.today + timedelta(days=3)
        await self.does(AccountTermsPublished, **BY, version="B", effective_on=effective_on, text="B")


class Account(Scene):
    async def begin(self):
        self.user = await self.person()
        self.id = self.user.id

    async def suspend(self):
        await self.does(AccountSuspended, **BY, account_id=self.id, ground="other")

    async def rename(self):
        await self.does(AccountCorrected, **BY, account_id=self.id, first_name="Robyn", reason="Misspelled.")

    async def change_job(self):
        await self.does(AccountProfileChanged, account_id=self.id, job="Chief")

    async def renew(self):
        expires_on = self.today + timedelta(days=99)
        await self.does(AccountRenewalRecorded, **BY, account_id=self.id, expires_on=expires_on, reason="Called.")

    async def start_address_change(self):
        await self.does(
            AccountEmailChangeStarted,
            **BY,
            account_id=self.id,
            change_id="A",
            new_email="a@example.org",
            reason="Called.",
        )

    async def correct_numbers(self):
        await self.does(AccountCorrected, **BY, account_id=self.id, csp_number="CSP.1234567", reason="Mistyped.")

    async def request_role(self):
        form = self.user.form
        await self.does(AccountRoleRequested, account_id=self.id, change_id="R", role="Dentist", applicant=form)

    async def add_delegate(self):
        delegate = await self.person(DELEGATE, supervisor=await self.person())
        await self.does(DelegateLinked, by="supervisor", supervisor=self.user.email, delegate=delegate.email)

    async def be_named_by_applicant(self):
        await self.applicant(DELEGATE, supervisor=self.user)


class Suspended(Account):
    async def begin(self):
        await super().begin()
        await self.does(
            AccountSuspended, **BY, account_id=self.id, ground="other", until=self.today + timedelta(days=9)
        )


class Renamed(Account):
    async def begin(self):
        await super().begin()
        await self.does(AccountProfileChanged, account_id=self.id, first_name="Robbie")


class SharedNumber(Account):
    """A closed account has the user's NPI, as only an import can leave it."""

    async def begin(self):
        self.other = await self.person()
        await self.does(AccountDeactivated, **BY, account_id=self.other.id, ground="other")
        await super().begin()
        numbers = f"'{self.other.form['npi']}', '{self.user.form['npi']}'"
        await change_rows(self.store, f"UPDATE registrations SET applicant = replace(applicant, {numbers})")

    async def confirm(self):
        await self.does(AccountCorrected, **BY, account_id=self.id, numbers_confirmed=True, reason="Checked.")


class WithMfa(Account):
    async def begin(self):
        await super().begin()
        code = generate_code(SEED, self.clock())
        await self.does(
            AccountFactorAdded, account_id=self.id, seed=SEED, code=code, recovery_codes=" ".join(RECOVERY_CODES)
        )

    async def reset_mfa(self):
        await self.does(AccountFactorRemoved, **BY, account_id=self.id, reason="Called.")


class Alert(Account):
    async def begin(self):
        await super().begin()
        await self.post("A")

    async def post(self, alert_id="B"):
        facts = {"first_name": "Jo", "last_name": "Larch", "date_of_birth": BORN_ON, "gender": "F", "zip": "06103"}
        await self.does(
            PatientAlertPosted,
            alert_id=alert_id,
            author=self.id,
            patient={"facts": facts},
            concern="misuse",
            text="Lost.",
        )


class Supervisor(Account):
    async def begin(self):
        await super().begin()
        await self.add_delegate()
        self.asking = await self.applicant(DELEGATE, supervisor=self.user)

    async def rename_applicant(self):
        form = self.asking.form | {"first_name": "Quentin"}
        await self.does(RegistrationInformationSupplied, registration_id=self.asking.id, applicant=form)


class DeaRequest(Account):
    async def begin(self):
        await super().begin()
        self.number = made_up(last_name=self.user.form["last_name"]).form["dea_number"]
        await self.does(AccountDeaNumberRequested, account_id=self.id, change_id="D", dea_number=self.number)

    async def withdraw(self):
        await self.does(AccountChangeWithdrawn, account_id=self.id, change_id="D")

    async def give_number_to_another(self):
        await self.applicant(dea_number=self.number)


class Officer(Account):
    async def begin(self):
        self.user = await self.person(OFFICER)
        self.id = self.user.id

    async def open_case(self):
        await self.does(ReviewCaseOpened, account_id=self.id, case_number="C-1")

    async def send_roster(self):
        self.member = made_up(OFFICER, agency_name=self.user.form["agency_name"])
        await self.does(
            ApprovalAgencyListReceived, **BY, agency=self.user.form["agency_name"], official_name="Lee Chief",
            official_title="Chief", sent_on=self.today, persons=[{"name": self.member.name, "email": self.member.email}],
        )  # fmt: skip

    async def register_member(self):
        await self.applicant(OFFICER, email=self.member.email, **self.member.form)


class Untrained(Officer):
    async def begin(self):
        self.user = await self.person(OFFICER, is_trained=False)
        self.id = self.user.id

    async def train(self):
        await self.does(ApprovalTrainingCompleted, **BY, registration_id=self.id, trained_on=self.today)


class FormerOfficer(Officer):
    async def begin(self):
        await super().begin()
        await self.open_case()
        await self.does(AccountDeactivated, **BY, account_id=self.id, ground="other")

    async def open(self, browser, path):
        await super().open(browser, path)
        await browser.press("Close case C-1")


class Dropped(Officer):
    async def begin(self):
        await super().begin()
        await self.send_roster()


class Registration(Scene):
    async def begin(self):
        self.user = await complete_applicant(self.portal)
        self.id = self.user.id

    async def ask(self):
        await self.does(
            ApprovalAdministratorDecided, **BY, registration_id=self.id, decision="want_information", question="Why?"
        )

    async def rename(self):
        await self.does(
            RegistrationInformationSupplied,
            registration_id=self.id,
            applicant=self.user.form | {"first_name": "Quentin"},
        )

    async def upload(self, document="other"):
        return await upload(self.portal, self.user, document, png(document))

    async def reject(self):
        await self.does(
            ApprovalAdministratorDecided, **BY, registration_id=self.id, decision="reject", reason="Unknown."
        )

    async def replace_form(self):
        await self.upload("identity_form")

    async def accept_id(self):
        await self.does(
            ApprovalDocumentJudged,
            **BY,
            registration_id=self.id,
            document_id=await self.upload("photo_id"),
            verdict="accepted",
        )


class Asked(Registration):
    async def begin(self):
        await super().begin()
        await self.ask()


class Unverified(Registration):
    async def begin(self):
        self.user = await self.applicant(is_verified=False)
        self.id = self.user.id


class DelegateApplicant(Registration):
    async def begin(self):
        self.user = await self.applicant(DELEGATE, supervisor=await self.person())
        self.id = self.user.id


class Authorization(Registration):
    async def begin(self):
        self.user = await self.applicant(ADMIN)
        self.id = self.user.id


class Ticket(Scene):
    async def begin(self):
        self.user = await self.person()
        answer = await self.does(
            TicketOpened, ticket_id="T", requester_name="Robin", requester_email=self.user.email, category="medium",
            subject="Printing", description="It does not print.",
        )  # fmt: skip
        self.id, self.by = answer.result["number"], {"ticket_id": "T", "actor": ADMINISTRATOR}

    async def answer(self):
        await self.does(TicketAnswered, **self.by, answer="Try again.")

    async def reply(self):
        await self.does(TicketReplyReceived, ticket_id="T", requester_email=self.user.email, reply="Still broken.")

    async def assign(self):
        await self.does(TicketAssigned, **self.by, assignee=ADMINISTRATOR)

    async def escalate(self):
        await self.does(TicketEscalated, **self.by, target="vendor", reason="A bug.")

    async def prioritize(self):
        await self.does(TicketRecategorised, **self.by, category="high", reason="Urgent.")

    async def resolve(self):
        await self.does(TicketResolved, **self.by, resolution="Fixed.")

    async def close(self):
        await self.does(TicketClosed, **self.by, reason="Duplicate.")


class Resolved(Ticket):
    async def begin(self):
        await super().begin()
        await self.resolve()


class Complaint(Scene):
    async def begin(self):
        answer = await self.does(ConductReported, case_id="C", what="policy_violation", text="It was shared.")
        self.id = answer.result["reference"]

    async def note(self):
        await self.does(ConductNoted, actor=ADMINISTRATOR, case_id="C", note="Called.")

    async def refer(self):
        await self.does(
            ConductReferred, actor=ADMINISTRATOR, case_id="C", agency="Board", agency_email="board@example.org"
        )


class Pharmacy(Scene):
    async def begin(self):
        self.id = (await pharmacy(self.portal, submitters=["test", "portal"])).dea
        await self.does(DispenserSenderContactSet, **BY, sender="portal", contact_email="first@example.org")

    async def report(self):
        await self.does(DispensationRecordSubmitted, **record("1", filled_on=self.today, dispenser={"dea": self.id}))

    async def rename(self):
        await self.does(
            DispenserChanged,
            **BY,
            dispenser=self.id,
            name="Buyer Drugs",
            dispenser_kind="pharmacy",
            dea=self.id,
            contact_email="buyer@example.org",
        )

    async def exempt(self):
        await self.does(
            DispenserExemptionDeclared,
            **BY,
            dispenser=self.id,
            exemption="inpatient",
            from_on=self.today,
        )

    async def close(self):
        await self.does(DispenserClosed, **BY, dispenser=self.id, closed_on=self.today + timedelta(days=9))

    async def change_contact(self):
        await self.does(DispenserSenderContactSet, **BY, sender="portal", contact_email="second@example.org")


class OwnPharmacy(Pharmacy):
    async def begin(self):
        self.user = await self.person("Pharmacist")
        self.id = (await pharmacy(self.portal, submitters=["test", "portal"], email=self.user.email)).dea
        self.clock.later(days=14)


ACCOUNT, REGISTRATION, TICKET = "/admin/accounts/{id}/", "/admin/registrations/{id}", "/admin/tickets/{id}"
PHARMACY, COMPLAINT, SENDER = "/admin/pharmacies/{id}/", "/admin/conduct/{id}", "/admin/pharmacies/senders/portal"
FORMS = [
    # The page and its button, a change that refuses the form, the refusal's words for it, and an unrelated change.
    (Officer, ACCOUNT + "suspend", "Suspend account", "suspend", "the account’s status", "open_case"),
    (Account, ACCOUNT + "deactivate", "Deactivate account", "suspend", "the account’s status", "change_job"),
    (Account, ACCOUNT + "revoke", "Revoke access", "suspend", "the account’s status", "change_job"),
    (Suspended, ACCOUNT + "reinstate", "Reinstate account", "suspend", "the account’s status", "rename"),
    (Account, ACCOUNT + "name", "Edit name", "rename", "First name:", "change_job"),
    (Account, ACCOUNT + "address", "Change email address", "start_address_change", "the requested email", "change_job"),
    (Account, ACCOUNT + "renewal", "Record renewal", "renew", "controlled substance registration.", "change_job"),
    (Account, ACCOUNT + "numbers", "Submit for approval", "correct_numbers", "the pending correction", "change_job"),
    (Renamed, ACCOUNT + "confirm-name", "Confirm new name", "rename", "First name:", "change_job"),
    (SharedNumber, ACCOUNT + "confirm-numbers", "Confirm credential", "confirm", "accounts share", "renew"),
    (WithMfa, ACCOUNT + "remove-factor", "Reset MFA", "reset_mfa", "the user’s MFA", "change_job"),
    (Untrained, ACCOUNT + "training", "Record training", "train", "the training date", "rename"),
    (FormerOfficer, "/admin/accounts/{id}", "Close case", None, "", "rename"),
    (Account, "/admin/searches/by/{id}", "Run audit", None, "", "rename"),
    (Alert, "/alerts/posted/A", "Withdraw alert", None, "", "post"),
    (Dropped, ACCOUNT + "keep", "Confirm eligibility", "send_roster", "the agency’s roster", "rename"),
    (Dropped, "/admin/agencies/1/list", "Save roster", "send_roster", "Roster members:", "register_member"),
    (DeaRequest, "/admin/changes/{id}", "Approve", "give_number_to_another", "the request.", "request_role"),
    (DeaRequest, "/admin/changes/{id}", "Reject change", None, "", "request_role"),
    (DeaRequest, "/account/changes", "Withdraw request", None, "", "change_job"),
    (Account, "/account/details", "Save changes", "rename", "First name:", "renew"),
    (Account, "/account/role/details?role=Dentist", "Submit request", None, "", "change_job"),
    (Supervisor, "/delegates", "Confirm delegates", "add_delegate", "your delegates", "be_named_by_applicant"),
    (Supervisor, "/delegates/requests/{asking.id}", "Submit decision", "rename_applicant", "the request.", "add_delegate"),
    (Registration, REGISTRATION, "Accept documents", "replace_form", "the documents", "publish_terms"),
    (Registration, REGISTRATION, "Accept Notarized", "replace_form", "the document.", "accept_id"),
    (Registration, REGISTRATION, "Request replacement", "rename", "the applicant’s information", "accept_id"),
    (Registration, REGISTRATION, "Send question", "ask", "the questions and answers", "upload"),
    (Registration, REGISTRATION, "Reject registration", "upload", "the documents", "publish_terms"),
    (Authorization, REGISTRATION, "Authorize as", "rename", "the applicant’s information", "upload"),
    (Asked, "/registrations/{id}/question", "Submit response", "ask", "our questions", "upload"),
    (Registration, "/registrations/{id}/details", "Save changes", "ask", "our questions", "accept_id"),
    (Registration, "/registrations/{id}/withdraw", "Withdraw my", None, "", "accept_id"),
    (Unverified, "/registrations/{id}", "Send me a new link", None, "", "rename"),
    (DelegateApplicant, "/registrations/{id}/supervisors", "Request approval", None, "", "rename"),
    (Resolved, TICKET, "Send response", "close", "the status", "answer"),
    (Ticket, TICKET, "Send response", None, "", "assign"),
    (Resolved, TICKET, "Reopen ticket", "reply", "the status", "answer"),
    (Ticket, TICKET, "Resolve ticket", "reply", "the requester’s replies", "assign"),
    (Resolved, TICKET, "Close ticket", "reply", "the requester’s replies", "answer"),
    (Ticket, TICKET, "Escalate ticket", "escalate", "the escalation", "answer"),
    (Ticket, TICKET, "Save priority", "prioritize", "the priority", "answer"),
    (Ticket, TICKET, "Assign ticket", "assign", "the assignee", "answer"),
    (Ticket, "/tickets/{id}", "Send reply", None, "", "answer"),
    (Complaint, COMPLAINT, "Save note", None, "", "note"),
    (Complaint, COMPLAINT, "Send referral", "refer", "the referrals", "note"),
    (Complaint, COMPLAINT, "Close complaint", "note", "the notes and referrals", "publish_terms"),
    (Pharmacy, PHARMACY + "change", "Save changes", "rename", "Name:", "report"),
    (Pharmacy, PHARMACY + "exempt", "Save exemption", "exempt", "the exemptions", "midnight"),
    (Pharmacy, PHARMACY + "end-exemption", "End exemption", "exempt", "the exemptions", "midnight"),
    (Pharmacy, PHARMACY + "close", "Close pharmacy", "close", "The current value is shown", "report"),
    (Pharmacy, PHARMACY + "senders", "Authorize submitter", None, "", "rename"),
    (Pharmacy, PHARMACY + "senders", "Remove", None, "", "rename"),
    (Pharmacy, "/admin/pharmacies/new", "Add pharmacy", None, "", "change_contact"),
    (OwnPharmacy, "/reports/fill", "Submit prescription", None, "", "exempt"),
    (OwnPharmacy, "/reports/zero/{id}", "Submit zero report", None, "", "change_contact"),
    (Pharmacy, SENDER, "Save contact", "change_contact", "The current value is shown", "report"),
    (Pharmacy, SENDER, "Remove contact", "change_contact", "the contact", "report"),
    (Complaint, "/admin/terms/new", "Publish terms", "publish_terms", "the latest version", "midnight"),
]  # fmt: skip


async def submit_after(portal, scene, path, button, change, answers=None):
    """Open the page, let the change happen, and submit the form as it was shown."""
    if change == "midnight":
        now = portal.clock().astimezone(portal.site.settings.zone)
        portal.clock.ahead += now.replace(hour=23, minute=59) - now
    scene = scene(portal)
    await scene.begin()
    browser = await portal.browser(await portal.person(ADMIN) if path.startswith("/admin") else scene.user)
    await scene.open(browser, path)
    await getattr(scene, change)()
    portal.broker.kinds.clear()
    return await browser.press(button, answers)


@pytest.mark.parametrize(("scene", "path", "button", "change", "words"), [row[:5] for row in FORMS if row[3]])
async def test_a_change_on_which_a_form_depends_refuses_it(portal, scene, path, button, change, words):
    browser = await submit_after(portal, scene, path, button, change)
    (summary,) = (box.text for box in browser.main.all("div") if box.get("class") == "summary")
    assert OUTDATED in summary and words in summary
    assert not any(map(is_worth_waiting_for, portal.broker.kinds))


@pytest.mark.parametrize(("scene", "path", "button", "change"), [(*row[:3], row[5]) for row in FORMS])
async def test_an_unrelated_change_refuses_no_form(portal, scene, path, button, change):
    browser = await submit_after(portal, scene, path, button, change)
    assert browser.status in (200, 422)  # An empty form has errors of its own.
    assert OUTDATED not in browser.errors
    assert "Your entry" not in browser.text


async def test_a_colleague_who_saves_the_same_value_refuses_nothing(portal):
    scene = Account(portal)
    await scene.begin()
    browser = await (await portal.browser(scene.user)).open("/account/details")
    await scene.rename()
    assert "has been updated" in (await browser.press("Save changes", {"First name": "Robyn"})).text


@pytest.mark.parametrize(
    ("scene", "path", "change", "button", "label"),
    [
        (Account, "/account/details", "rename", "Save changes", "First name"),  # The colleague's value takes its box.
        (Registration, REGISTRATION, "reject", "Send question", "Your question"),  # The page no longer shows the form.
        (DeaRequest, "/admin/changes/{id}", "withdraw", "Reject change", "Reason"),  # The page redirects.
    ],
)
async def test_text_that_its_form_cannot_show_any_more_is_shown_as_an_entry(portal, scene, path, change, button, label):
    browser = await submit_after(portal, scene, path, button, change, {label: "Mine"})
    assert (browser.status, browser.value("Your entry")) == (422, "Mine")


async def test_the_second_click_on_a_form_that_is_gone_reports_no_lost_text(portal):
    scene = DeaRequest(portal)
    await scene.begin()
    browser = await (await portal.browser(await portal.person(ADMIN))).open(f"/admin/changes/{scene.id}")
    click = browser.filled("Reject change", {"Reason": "Not yours."})
    for _ in range(2):
        assert "Your entry" not in (await browser.send(click)).text
