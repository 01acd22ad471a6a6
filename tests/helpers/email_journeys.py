"""Sequences of messages and scheduled jobs that together send every type of email."""

from collections.abc import Awaitable, Callable
from dataclasses import replace
from datetime import UTC, date, datetime, timedelta

from handlers.context import Context
from handlers.dispensing.feedback.delayed_files import notify_of_delay
from handlers.ordering.discard_emails import email_administrators
from handlers.outcomes import Done
from handlers.program.policy import Policy
from handlers.program.publishers import Publishers
from messages.account import (
    AccountChangeDecided,
    AccountCorrected,
    AccountDeactivated,
    AccountEmailChangeConfirmed,
    AccountEmailChangeRequested,
    AccountEmailChangeStarted,
    AccountFactorRemoved,
    AccountPasswordResetRequested,
    AccountPasswordSet,
    AccountReinstated,
    AccountRevoked,
    AccountRoleRequested,
    AccountTermsPublished,
)
from messages.approval import ApprovalAdministratorDecided, ApprovalSupervisorDecided, ApprovalTrainingCompleted
from messages.credential import CredentialRosterReceived, CspHolder
from messages.delegate import DelegateDecided, DelegateLinked
from messages.dispensation import DispensationFileSubmitted, DispensationFileUploaded
from messages.dispenser import DispenserSenderContactSet
from messages.envelope import ASAP, Envelope
from messages.history import HistoryRequestDecided
from messages.import_ import ImportAccounts, ImportInvitations
from messages.registration import RegistrationInformationSupplied, RegistrationVerificationRequested
from messages.session import SessionLinkRequested
from messages.ticket import TicketOpened
from store.accounts import delegates
from store.contract import format_db_timestamp
from store.history import requests
from store.history.requests import Request
from store.registration import registrations
from tests.helpers import people
from tests.helpers.account_life import csp, fail, log_in, open_as, secret_link, suspension
from tests.helpers.asap_writer import write_zero_report
from tests.helpers.help_desk import conduct_acts, opened, reported, ticket_acts
from tests.helpers.pharmacy_files import dispensing, file, hand_in, register
from tests.helpers.prescribing import dispense, prescriber
from tests.helpers.records import bring, know_drugs, record
from tests.helpers.repository import ROOT
from tests.helpers.running import runs_well
from tests.helpers.sessions import RECOVERY_CODES, factor_added, sign_in
from tests.unit.handlers.bench import DOCUMENTS, HandlerBench, document_judged, document_received
from workers.projection.projection import TreatmentsProjection

CREATED = datetime(2026, 6, 15, 10, 0, tzinfo=UTC)
PHARMACY = {"PHA01": "1234567893", "PHA02": "0700006", "PHA03": "AB1234563", "PHA04": "EXAMPLE PHARMACY"}


async def _decisions(bench: HandlerBench) -> None:
    await bench.open_account()
    await bench.register("REG-2", email="sam@example.org")
    assert isinstance(await bench.send(bench.email_verified("REG-2")), Done)
    rejection = ApprovalAdministratorDecided(
        registration_id="REG-2", decision="reject", administrator="a@example.org", reason="Not a pharmacist.\nSorry."
    )
    assert isinstance(await bench.send(rejection), Done)


async def _registrations(bench: HandlerBench) -> None:
    await bench.register()
    bench.now += timedelta(hours=1)
    assert isinstance(await bench.send(RegistrationVerificationRequested(registration_id="REG-1")), Done)
    await bench.sweep(bench.today + timedelta(days=7), "registration_ageing")
    await bench.sweep(bench.today + timedelta(days=30), "registration_ageing")
    await bench.register("REG-2", email="sam@example.org")
    await bench.complete("REG-2")
    question = ApprovalAdministratorDecided(
        registration_id="REG-2", decision="want_information", administrator="a@example.org", question="Which\npractice?"
    )
    assert isinstance(await bench.send(question), Done)
    await bench.open_account("REG-3", email="jo@police.example.org", role="Local")
    training = ApprovalTrainingCompleted(registration_id="REG-3", trained_on=bench.today, administrator="a@example.org")
    assert isinstance(await bench.send(training), Done)


async def _public_registrations(bench: HandlerBench) -> None:
    """A delegate mistypes the supervisor, and registers twice."""
    for name in ("REG-1", "REG-2"):
        message = bench.registration(name, role="Prescriber Delegate - Licensed", supervisors=("sam@example.org",))
        assert isinstance(await bench.send(message.model_copy(update={"hides_accounts": True})), Done)
    assert isinstance(await bench.send(bench.email_verified()), Done)


async def _delegates(bench: HandlerBench) -> None:
    role, sam, alex, pat = "Prescriber Delegate - Licensed", "sam@example.org", "alex@example.org", "pat@example.org"
    await bench.open_account("SAM", email=sam, role="Dentist")
    await bench.open_account("ALEX", email=alex, role="Podiatrist")
    await bench.open_account(role=role, supervisors=(sam,))
    assert isinstance(
        await bench.send(DelegateLinked(delegate="robin@example.org", supervisor=alex, by="delegate")), Done
    )
    refusal = DelegateDecided(delegate="robin@example.org", supervisor=alex, decision="refuse", reason="No.\nSorry.")
    assert isinstance(await bench.send(refusal), Done)
    await bench.register("REG-2", email=pat, role=role, supervisors=(sam,))
    assert isinstance(await bench.send(bench.email_verified("REG-2")), Done)
    message = ApprovalSupervisorDecided(registration_id="REG-2", supervisor=sam, decision="refuse")
    assert isinstance(await bench.send(message), Done)
    for document in DOCUMENTS:
        assert isinstance(await bench.send(document_received("REG-2", document)), Done)
        assert isinstance(await bench.send(document_judged("REG-2", document)), Done)
    another = RegistrationInformationSupplied(registration_id="REG-2", supervisors=(alex,))
    assert isinstance(await bench.send(another), Done)
    assert await bench.sweep(bench.today + timedelta(days=180), "delegate_roster")
    for message in (
        DelegateLinked(delegate="robin@example.org", supervisor=alex, by="delegate"),
        suspension("ALEX"),
    ):
        assert isinstance(await bench.send(message), Done)
    assert await bench.sweep(bench.today + timedelta(days=1), "registration_ageing")


async def _passwords(bench: HandlerBench) -> None:
    await bench.open_account()
    assert await bench.sweep(date(2026, 9, 12))
    assert await bench.sweep(date(2026, 9, 13))
    message = AccountPasswordSet(account_id="REG-1", password=bench.seal("Other-Horse"))
    assert isinstance(await bench.send(message), Done)


async def _tickets(bench: HandlerBench) -> None:
    for name, now in (("T-1", bench.now), ("T-2", datetime(2026, 6, 14, 15, 0, tzinfo=UTC))):
        bench.now = now
        message = TicketOpened(
            ticket_id=name, category="high", requester_name="Bo Lee", requester_email="bo@example.org",
            subject="A question", description="It does not open.",
        )  # fmt: skip
        assert isinstance(await bench.send(message), Done)


async def _help_desk(bench: HandlerBench) -> None:
    assert isinstance(await bench.send(opened(category="critical")), Done)
    for minutes in (24, 31):
        bench.now += timedelta(minutes=minutes)
        assert await bench.sweep(CREATED.date(), "ticket_targets")
    for act in (
        "answered",
        "reply_received",
        "recategorised",
        "escalated",
        "resolved",
        "reply_received",
        "resolved",
        "closed",
        "reopened",
    ):
        assert isinstance(await bench.send(ticket_acts()[act]), Done)
    for message in (reported(), conduct_acts()["referred"]):
        assert isinstance(await bench.send(message), Done)


async def _unattended_desk(bench: HandlerBench) -> None:
    bench.programme = replace(bench.programme, administrators=(), support_staff=("support@example.org",))
    for message in (opened(), reported()):
        assert isinstance(await bench.send(message), Done)
    assert await bench.sweep(bench.today, "administrators_digest")


async def _files(bench: HandlerBench) -> None:
    for path in sorted((ROOT / "tests" / "samples" / "asap").iterdir()):
        for sender, file_name in (("gateway", path.name[:40]), ("unknown", "")):
            message = DispensationFileSubmitted(body=path.read_bytes(), file_name=file_name)
            await bench.send(message, sender=sender, file_name=file_name)
            assert bench.sent or not bench.events or sender == "unknown"
    day = CREATED.date()
    zero = write_zero_report("4.2B", "Z1", CREATED, PHARMACY, begins_on=day, ends_on=day)
    assert isinstance(await bench.send(DispensationFileSubmitted(body=zero), sender="gateway"), Done)


async def _administration(bench: HandlerBench) -> None:
    await bench.change(
        "INSERT INTO outbox (channel, name, destination, facts, state, attempts, created_at, due_at) VALUES "
        f"('mail', 'ticket.opened', 'bo@example.org', '{{}}', 'held', 1, '{format_db_timestamp(bench.now)}', "
        f"'{format_db_timestamp(bench.now)}')"
    )
    assert await bench.sweep(date(2026, 6, 16), "administrators_digest")


async def _account_life(bench: HandlerBench) -> None:
    await bench.open_account()
    terms = AccountTermsPublished(version="2", effective_on=date(2026, 6, 1), administrator="a@example.org")
    assert isinstance(await bench.send(terms), Done)
    assert await log_in(bench)
    assert [await fail(bench) for _ in range(4)]
    assert isinstance(await bench.send(AccountPasswordResetRequested(address="robin@example.org")), Done)
    move = AccountEmailChangeRequested(account_id="REG-1", new_email="lee@example.org")
    assert isinstance(await bench.send(move), Done)
    change_id, secret = secret_link(bench)
    confirmed = AccountEmailChangeConfirmed(change_id=change_id, token=bench.seal(secret))
    assert isinstance(await bench.send(confirmed), Done)


async def _sessions(bench: HandlerBench) -> None:
    await bench.open_account()
    assert isinstance(await bench.send(SessionLinkRequested(address="a@example.org")), Done)
    assert isinstance(await bench.send(factor_added(bench)), Done)
    assert isinstance(await sign_in(bench, code=RECOVERY_CODES[0]), Done)
    assert isinstance(await bench.send(AccountFactorRemoved(account_id="REG-1", administrator="a@example.org")), Done)


async def _access(bench: HandlerBench) -> None:
    await open_as(bench, "SUP", "Dentist", email="sam@example.org", numbers={"csp": "CSP.1"})
    await open_as(bench, "DEL", "Prescriber Delegate – Licensed", email="di@example.org")
    await bench.store.write(lambda tx: delegates.request_link(tx, "DEL", "SUP", now=bench.now))
    await bench.store.write(lambda tx: delegates.decide(tx, "DEL", "SUP", "approved", now=bench.now))
    by = {"account_id": "SUP", "administrator": "a@example.org"}
    for message in (
        suspension("SUP", until=date(2026, 7, 1)),
        AccountReinstated(reason="All is well.", **by),
        csp(status="lapsed"),
        csp(expires_on=date(2026, 7, 15)),
        AccountRevoked(ground="other", **by),
        AccountDeactivated(account_id="DEL", administrator="a@example.org", ground="on_request"),
    ):
        assert isinstance(await bench.send(message), Done)
        assert bench.sent


async def _credentials(bench: HandlerBench) -> None:
    await open_as(bench, "REG-1", "Dentist", email="robin@example.org", numbers={"csp": "CSP.1"})
    holder = CspHolder(csp_number="CSP.2", name="Dr. Sam Sample", email="sam@example.org")
    for message in (csp(expires_on=date(2026, 7, 15)), CredentialRosterReceived(as_of=bench.now, holders=(holder,))):
        assert isinstance(await bench.send(message), Done)
    bench.programme = replace(bench.programme, policy=Policy(invite_unregistered=True))
    assert await bench.sweep(date(2026, 6, 15), "credential_expiry")
    assert await bench.sweep(date(2026, 6, 15), "unregistered_prescribers")


async def _reviews(bench: HandlerBench) -> None:
    bench.programme = replace(bench.programme, policy=Policy(alert_daily_mme=10))
    await know_drugs(bench.store)
    await people.open_account(bench.store, "DR-1", dea="AS1234563")
    await bring(bench.store, *(record(f"{n}", filled_on=date(2026, 5, 1 + n), days_supply=90) for n in (0, 1)))
    projection = TreatmentsProjection(bench.store, bench.programme, lambda: CREATED, "one")
    while not await projection.is_done():
        await projection.run_once()
    assert await bench.sweep(date(2026, 7, 30), "review_due")
    assert await bench.sweep(date(2026, 6, 16), "clinical_alerts")


async def _quarter(bench: HandlerBench) -> None:
    bench.programme = replace(bench.programme, policy=Policy(figures_email=True))
    await dispense(bench.store, await prescriber(bench.store, "DR-1", 3, specialty="Urology"))
    assert await bench.sweep(date(2026, 10, 15), "prescriber_figures")


async def _deadlines(bench: HandlerBench) -> None:
    await register(bench)
    await hand_in(bench, file("T1", dispensing("1", DSP09="none")))
    assert await bench.sweep(date(2026, 6, 16), "error_reminders")
    assert await bench.sweep(date(2026, 6, 18), "overdue_dispensers")


async def _delayed_file(bench: HandlerBench) -> None:
    programme = replace(bench.programme, publishers=Publishers({"gateway": ("dispensation.*",)}))
    envelope = Envelope("m1", DispensationFileSubmitted.kind, "gateway", file("T1", dispensing()), ASAP)

    async def fail_file(tx):
        context = Context(tx=tx, programme=programme, now=bench.now, seq=1)
        await notify_of_delay(context, envelope, code="ends_the_process", received_at=bench.now)
        await email_administrators(context, ["Call the data submitter gateway."])
        return context.outgoing

    bench._note(await bench.store.write(fail_file))


async def _system(bench: HandlerBench) -> None:
    """No worker runs. Then one does."""
    bench.programme = replace(bench.programme, operators_on_call=("ops@example.org",))
    assert await bench.sweep(bench.today, "operators_on_call")
    await bench.store.write(lambda tx: runs_well(tx, bench.now))
    assert await bench.sweep(bench.today, "operators_on_call")
    assert await bench.sweep(bench.today, "operators_on_call") == []


async def _histories(bench: HandlerBench) -> None:
    await people.open_account(bench.store, "KIM", people.OFFICER)
    request = Request(
        request_id="P-1", requester_id="KIM", audience="investigator", state="received",
        criteria='{"first_name": "Alex", "last_name": "Example", "date_of_birth": "1980-01-31"}',
        from_on=CREATED.date(), to_on=CREATED.date(), asked_at=CREATED,
    )  # fmt: skip
    await bench.store.write(lambda tx: requests.insert(tx, request, seq=1))
    decision = HistoryRequestDecided(request_id="P-1", administrator="a@example.org", decision="deny")
    assert isinstance(await bench.send(decision), Done)


async def _invitations(bench: HandlerBench) -> None:
    assert isinstance(await bench.send(ImportAccounts.model_validate_json(ImportAccounts.sample)), Done)
    assert isinstance(await bench.send(ImportInvitations(per_day=1)), Done)


async def _new_contact(bench: HandlerBench) -> None:
    assert isinstance(await register(bench, further_contacts=("jo@example.org",)), Done)
    content = file("FORM", dispensing("1"))
    from_form = DispensationFileUploaded(contact="jo@example.org", content=content, is_from_form=True)
    assert isinstance(await bench.send(from_form, sender="gateway"), Done)
    assert isinstance(await register(bench, further_contacts=("jo@example.org", "kim@example.org")), Done)
    for address in ("files@example.org", None):
        assert isinstance(await bench.send(DispenserSenderContactSet(sender="gateway", contact_email=address)), Done)


async def _career(bench: HandlerBench) -> None:
    await bench.open_account()
    about, by = {"account_id": "REG-1"}, {"administrator": "a@example.org", "reason": "As asked.\nBy phone."}
    form = (await bench.store.read(lambda tx: registrations.get(tx, "REG-1"))).applicant
    form = form.model_copy(update={"agency_name": "Troop A", "badge_number": "7"})
    for message in (
        AccountRoleRequested(**about, change_id="C-1", role="Local", applicant=form),
        AccountChangeDecided(**about, **by, change_id="C-1", decision="reject"),
        AccountCorrected(**about, **by, last_name="Okafor"),
        AccountEmailChangeStarted(**about, **by, change_id="C-2", new_email="lee@example.org"),
    ):
        assert isinstance(await bench.send(message), Done)


JOURNEYS: list[Callable[[HandlerBench], Awaitable[None]]] = [
    _decisions,
    _registrations,
    _public_registrations,
    _delegates,
    _passwords,
    _tickets,
    _help_desk,
    _unattended_desk,
    _files,
    _new_contact,
    _administration,
    _account_life,
    _career,
    _sessions,
    _invitations,
    _access,
    _credentials,
    _reviews,
    _quarter,
    _deadlines,
    _delayed_file,
    _system,
    _histories,
]
