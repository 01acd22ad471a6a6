"""People apply for an account, and administrators decide (rules 1 to 13)."""

from datetime import timedelta
from hashlib import sha256

from messages.approval import ApprovalAdministratorDecided, ApprovalDocumentJudged
from messages.envelope import Envelope
from messages.registration import (
    RegistrationDocumentReceived,
    RegistrationEmailVerified,
    RegistrationInformationSupplied,
    RegistrationSubmitted,
    RegistrationVerificationRequested,
    RegistrationWithdrawn,
)
from tests.access.cast import Account, Password, PhotoId
from tests.access.credentials import MainNumber
from tests.access.steps.step import is_applicant, step
from tests.access.story import Story
from tests.access.values import Decided
from tests.simulation.story.script import CHIEF

TERMS_VERSION = "2025-01"


def _can_apply_again(story: Story, account: Account) -> bool:
    earlier = story.cast.list_namesakes(account)
    return account.stage.value == "unknown" and bool(earlier) and not earlier[0].is_open


@step(
    RegistrationSubmitted, RegistrationVerificationRequested, RegistrationEmailVerified, when=_can_apply_again, weight=3
)
async def apply_again(story: Story, account: Account) -> None:
    (earlier,) = story.cast.list_namesakes(account)
    account.address, account.addresses = Decided(earlier.address.value), []
    account.credentials = {kind: MainNumber(number.value) for kind, number in earlier.credentials.items()}
    account.npi = earlier.npi
    await apply(story, account, loses_first_link=True)


def _can_take_second_job(story: Story, account: Account) -> bool:
    return account.is_second_job and account.stage.value == "unknown"


@step(RegistrationSubmitted, ApprovalAdministratorDecided, when=_can_take_second_job, weight=12)
async def take_second_job(story: Story, account: Account) -> None:
    await apply(story, account)
    await approve.play(story, account)


async def apply(story: Story, account: Account, *, loses_first_link: bool = False) -> None:
    """Register, verify the address, and have the documents accepted."""
    site, account.applied_on = story.site, story.site.today
    registration = {"registration_id": account.account_id}
    password = Password(f"Made-up{story.new_number()}!", site.today)
    supervisors = list(account.links)[:1]
    message = site.write(
        RegistrationSubmitted, **registration, email=account.address.value, password=password.text,
        role=account.role.value, applicant=account.write_form(account.role.value),
        consent={"terms_version": TERMS_VERSION, "agreed_at": site.clock.now},
        supervisors=tuple(supervisor.address.value for supervisor in supervisors),
    )  # fmt: skip
    decisions = {account.stage: "applicant", account.password: password}
    decisions |= {account.links[supervisor]: "asked" for supervisor in supervisors}
    await story.send(f"{account} applies as {account.role.value}.", message, decisions, is_prompt=True)
    if loses_first_link:
        site.clock.now += timedelta(minutes=site.programme.policy.verification_pause_minutes)
        await story.read_replies()
        await story.send("", site.write(RegistrationVerificationRequested, **registration), is_prompt=True)
    _, token = await site.wait_for_link(account.address.value, "verify")
    await story.send("", site.write(RegistrationEmailVerified, **registration, token=token), is_prompt=True)
    if account.work != "officer":
        for document in ("identity_form", "photo_id"):
            await story.send("", _write_document(story, account, document, document), is_prompt=True)
            await story.send("", _write_verdict(story, account, document, is_accepted=True), is_prompt=True)
        account.photo_id.value = PhotoId("photo_id", Decided(True))


def _write_document(story: Story, account: Account, document: str, document_id: str) -> Envelope:
    return story.site.write(
        RegistrationDocumentReceived, registration_id=account.account_id, document_id=document_id, document=document,
        media_type="application/pdf", size_bytes=48_213, sha256=sha256(document_id.encode()).hexdigest(),
        location=f"{account}/{document_id}.pdf", received_at=story.site.clock.now,
    )  # fmt: skip


def _write_verdict(story: Story, account: Account, document_id: str, *, is_accepted: bool) -> Envelope:
    verdict = {"verdict": "accepted"} if is_accepted else {"verdict": "deficient", "deficiencies": ("legibility",)}
    fields = {"registration_id": account.account_id, "administrator": CHIEF, "document_id": document_id}
    return story.site.write(ApprovalDocumentJudged, **fields, **verdict)


def _needs_documents(story: Story, account: Account) -> bool:
    return account.is_applicant and account.photo_id.value is not None


@step(RegistrationDocumentReceived, when=_needs_documents)
async def send_photo_id(story: Story, account: Account) -> None:
    photo_id = PhotoId(f"photo-{story.new_number()}", Decided(False))
    message = _write_document(story, account, "photo_id", photo_id.document_id)
    await story.send(f"{account} sends {photo_id.document_id}.", message, {account.photo_id: photo_id})


@step(ApprovalDocumentJudged, when=_needs_documents, weight=2)
async def judge_photo_id(story: Story, account: Account) -> None:
    photo_id, is_accepted = account.photo_id.value, story.choose(True, True, False)
    await story.send(
        f"An administrator {'accepts' if is_accepted else 'rejects'} {account}'s {photo_id.document_id}.",
        _write_verdict(story, account, photo_id.document_id, is_accepted=is_accepted),
        {photo_id.is_accepted: is_accepted},
    )


def _write_decision(story: Story, account: Account, decision: str, **fields: str) -> Envelope:
    fields |= {"registration_id": account.account_id, "administrator": CHIEF}
    return story.site.write(ApprovalAdministratorDecided, decision=decision, **fields)


def _is_ready(story: Story, account: Account) -> bool:
    return account.is_applicant and not story.cast.list_obstacles(account)


@step(ApprovalAdministratorDecided, when=_is_ready, weight=5)
async def approve(story: Story, account: Account) -> None:
    def start_password() -> None:
        account.password.value = account.password.value._replace(set_on=story.site.today)

    message = _write_decision(story, account, "approve")
    decisions = {account.stage: "approved", account.has_question: False}
    await story.send(f"An administrator approves {account}.", message, decisions, then=start_password)


@step(ApprovalAdministratorDecided, when=lambda _, account: account.is_applicant and not account.has_question.value)
async def question_or_reject(story: Story, account: Account) -> None:
    if story.choose(True, True, False):
        message = _write_decision(story, account, "want_information", question="Where do you work?")
        await story.send(f"An administrator asks {account} a question.", message, {account.has_question: True})
    else:
        message = _write_decision(story, account, "reject", reason="We could not verify the form.")
        await story.send(f"An administrator rejects {account}.", message, {account.stage: "ended"})


@step(
    RegistrationInformationSupplied,
    when=lambda _, account: account.is_applicant and account.has_question.value,
    weight=5,
)
async def answer(story: Story, account: Account) -> None:
    message = story.site.write(RegistrationInformationSupplied, registration_id=account.account_id, answer="Here.")
    await story.send(f"{account} answers the question.", message, {account.has_question: False})


@step(
    RegistrationWithdrawn,
    when=lambda story, account: is_applicant(story, account) and story.cast.list_obstacles(account),
)
async def give_up(story: Story, account: Account) -> None:
    message = story.site.write(RegistrationWithdrawn, registration_id=account.account_id)
    await story.send(f"{account} withdraws the registration.", message, {account.stage: "ended"})
