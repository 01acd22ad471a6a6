"""Administrators decide on documents and registrations (rules 4, 6, 14)."""

from datetime import UTC, date, datetime, timedelta

import pytest

from handlers.outcomes import DONE, Refuse
from messages.approval import ApprovalAdministratorDecided
from messages.registration import RegistrationInformationSupplied
from notifier.render import build_preview
from store.accounts import accounts
from store.registration import registrations
from tests.unit.handlers.bench import DOCUMENTS, FORM, HandlerBench, decision, document_judged, document_received


async def _state(bench: HandlerBench) -> str:
    known = await bench.store.read(lambda tx: registrations.get(tx, "REG-1"))
    assert known is not None
    return known.state


async def _verified(bench: HandlerBench) -> None:
    await bench.register()
    assert await bench.send(bench.email_verified()) == DONE


def _question(question: str = "Which practice?") -> ApprovalAdministratorDecided:
    return ApprovalAdministratorDecided(
        registration_id="REG-1", decision="want_information", administrator="a@example.org", question=question
    )


def _rejection(reason: str = "The license has lapsed.") -> ApprovalAdministratorDecided:
    return ApprovalAdministratorDecided(
        registration_id="REG-1", decision="reject", administrator="a@example.org", reason=reason
    )


async def test_rule_6_an_approval_opens_an_account(bench: HandlerBench) -> None:
    """It has the address, role and password of the registration."""
    await bench.open_account()
    account = await bench.store.read(lambda tx: accounts.get(tx, "REG-1"))
    assert account is not None
    assert (account.state, account.email, account.role) == ("active", "robin@example.org", "Pharmacist")
    assert bench.programme.vault.is_hash_of(account.password_hash, "Right-Horse")


async def test_rule_14_the_approval_email_has_a_copy_of_the_form(bench: HandlerBench) -> None:
    """The event contains no person."""
    await bench.open_account(dea_number="AB1234563")
    assert bench.sent == [("registration.approved", "robin@example.org")]
    assert bench.mails[0].facts["particulars"] == [
        ["Name", "Robin Example"], ["Role", "Pharmacist"], ["Email", "robin@example.org"], ["Phone", "860-555-0123"],
        ["Employer", "Example Practice"], ["Employer address", "1 Example Street, Hartford, CT"],
        ["DEA number", "AB1234563"], ["License number", "PCT.0012345"],
    ]  # fmt: skip
    assert "1980" not in bench.written[-1].content.decode()
    assert [(one.name, dict(one.facts)) for one in bench.events] == [
        ("account.approved", {"account_id": "REG-1", "role": "Pharmacist", "access": "full"})
    ]


async def test_rule_14_the_rejection_email_has_the_reason(bench: HandlerBench) -> None:
    """The event does not have it."""
    await _verified(bench)
    assert await bench.send(_rejection()) == DONE
    assert bench.sent == [("registration.rejected", "robin@example.org")]
    assert bench.mails[0].facts["reason"] == "The license has lapsed."
    assert [dict(one.facts) for one in bench.events] == [{"registration_id": "REG-1"}]
    assert await bench.count("accounts") == 0


@pytest.mark.parametrize("administrator", ["robin@example.org", "ROBIN@Example.org"])
async def test_rule_6_nobody_decides_on_their_own_registration(bench: HandlerBench, administrator: str) -> None:
    await bench.register()
    await bench.complete()
    judgement = document_judged("REG-1", "photo_id", administrator=administrator)
    for message in (decision(administrator=administrator), judgement):
        outcome = await bench.send(message)
        assert isinstance(outcome, Refuse)
        assert (outcome.code, outcome.field) == ("own_registration", "administrator")
    assert await _state(bench) == "administrator"


@pytest.mark.parametrize("first", [decision(), _rejection()])
@pytest.mark.parametrize("second", [decision(), _rejection()])
async def test_rule_6_a_registration_is_decided_once(
    bench: HandlerBench, first: ApprovalAdministratorDecided, second: ApprovalAdministratorDecided
) -> None:
    await bench.register()
    await bench.complete()
    await bench.send(first)
    outcome = await bench.send(second)
    assert isinstance(outcome, Refuse)
    assert outcome.code == "not_pending"
    assert bench.sent == []


@pytest.mark.parametrize("administrator", ["nobody@example.org", "pharmacist@example.org", "admin@example.org"])
async def test_rule_6_only_administrators_decide(bench: HandlerBench, administrator: str) -> None:
    """They are the addresses in the settings, and active Admin accounts."""
    await bench.open_account("REG-2", email="pharmacist@example.org")
    await bench.open_account("REG-3", email="admin@example.org", role="Admin")
    await bench.register()
    await bench.complete()
    outcome = await bench.send(decision(administrator=administrator))
    if administrator == "admin@example.org":
        assert outcome == DONE
    else:
        assert isinstance(outcome, Refuse)
        assert (outcome.code, outcome.field) == ("not_an_administrator", "administrator")


@pytest.mark.parametrize("role", ["Pharmacist", "State Police", "Admin"])
async def test_rule_4_an_early_approval_is_refused_with_all_that_is_missing(bench: HandlerBench, role: str) -> None:
    await bench.register(role=role)
    for expected in ["email_unverified"], []:
        outcome = await bench.send(decision())
        assert isinstance(outcome, Refuse)
        missing = {
            "Pharmacist": ["document_missing", "document_missing"], "State Police": ["not_listed"],
            "Admin": ["not_authorised"],
        }  # fmt: skip
        assert outcome.code == "not_ready"
        assert [fault.code for fault in outcome.faults] == [*expected, *missing[role]]
        await bench.send(bench.email_verified())
    assert await bench.count("accounts") == 0


async def test_rule_4_each_document_must_be_accepted(bench: HandlerBench) -> None:
    await _verified(bench)
    for document in DOCUMENTS:
        await bench.send(document_received("REG-1", document))
    assert await _state(bench) == "administrator"
    outcome = await bench.send(decision())
    assert isinstance(outcome, Refuse)
    assert [(fault.code, fault.field) for fault in outcome.faults] == [
        ("document_not_accepted", "documents.identity_form"), ("document_not_accepted", "documents.photo_id"),
    ]  # fmt: skip
    for document in DOCUMENTS:
        await bench.send(document_judged("REG-1", document))
    assert await bench.send(decision()) == DONE


async def test_rule_14_the_applicant_replaces_a_deficient_document(bench: HandlerBench) -> None:
    """The email says what is wrong. The thirty days begin again."""
    await bench.register()
    await bench.complete()
    bench.now += timedelta(days=10)
    assert await bench.send(document_judged("REG-1", "identity_form", "signature", "completeness")) == DONE
    assert bench.sent == [("registration.documents_wanted", "robin@example.org")]
    assert bench.mails[0].facts["documents"] == [
        "Notarized identity verification form: a signature or the notary's seal is missing, the document is incomplete"
    ]
    assert bench.mails[0].facts["expires_on"] == "2026-07-25"
    assert await _state(bench) == "documents"
    await bench.send(document_received("REG-1", "identity_form", "second"))
    await bench.send(document_judged("REG-1", "second"))
    assert await bench.send(decision()) == DONE


@pytest.mark.parametrize("document", DOCUMENTS)
async def test_rule_14_only_a_wanted_identity_form_needs_a_notary(bench: HandlerBench, document) -> None:
    await bench.register()
    await bench.complete()
    await bench.send(document_judged("REG-1", document, "legibility"))
    email = build_preview(bench.written[-1])
    assert ["a notary" in part for part in (email.text, email.html)] == [document == "identity_form"] * 2


async def test_rule_4_an_unknown_document_cannot_be_judged(bench: HandlerBench) -> None:
    await _verified(bench)
    outcome = await bench.send(document_judged("REG-1", "photo_id"))
    assert isinstance(outcome, Refuse)
    assert (outcome.code, outcome.field) == ("document_unknown", "document_id")


async def test_rule_6_a_question_pauses_a_registration_until_the_answer(bench: HandlerBench) -> None:
    await bench.register()
    await bench.complete()
    assert await bench.send(_question()) == DONE
    assert bench.sent == [("registration.information_wanted", "robin@example.org")]
    assert bench.mails[0].facts["question"] == "Which practice?"
    assert await _state(bench) == "information"
    outcome = await bench.send(decision())
    assert isinstance(outcome, Refuse)
    assert [fault.code for fault in outcome.faults] == ["information_wanted"]
    assert await bench.send(_question("And since when?")) == DONE
    assert bench.sent == [("registration.information_wanted", "robin@example.org")]
    answer = RegistrationInformationSupplied(registration_id="REG-1", answer="The one in Hartford.")
    assert await bench.send(answer) == DONE
    assert await _state(bench) == "administrator"
    assert await bench.count("registration_questions WHERE answer = 'The one in Hartford.'") == 2
    assert await bench.send(decision()) == DONE


async def test_rule_6_an_answer_may_correct_the_form(bench: HandlerBench) -> None:
    """An answer without a question, or without a required field, is refused."""
    await bench.register()
    await bench.complete()
    corrected = FORM.model_copy(update={"employer_name": "Other Practice"})
    answer = RegistrationInformationSupplied(registration_id="REG-1", applicant=corrected)
    unasked = await bench.send(answer.model_copy(update={"answer": "See the form."}))
    assert isinstance(unasked, Refuse)
    assert unasked.code == "nothing_wanted"
    await bench.send(_question())
    shorter = answer.model_copy(update={"applicant": FORM.model_copy(update={"phone": None})})
    outcome = await bench.send(shorter)
    assert isinstance(outcome, Refuse)
    assert [fault.field for fault in outcome.faults] == ["applicant.phone"]
    assert await bench.send(answer) == DONE
    await bench.send(decision())
    assert ["Employer", "Other Practice"] in list(_particulars(bench))


def _particulars(bench: HandlerBench) -> list[object]:
    particulars = bench.mails[0].facts["particulars"]
    assert isinstance(particulars, list)
    return list(particulars)


@pytest.mark.parametrize(
    ("approved_at", "set_on", "expires_on"),
    [
        (datetime(2026, 8, 11, 3, 59, 59, tzinfo=UTC), date(2026, 8, 10), date(2026, 11, 8)),
        (datetime(2026, 8, 11, 4, 0, tzinfo=UTC), date(2026, 8, 11), date(2026, 11, 9)),
        (datetime(2027, 12, 16, 4, 59, 59, tzinfo=UTC), date(2027, 12, 15), date(2028, 3, 14)),
    ],
)
async def test_rule_32_the_days_of_the_password_begin_with_the_approval(
    bench: HandlerBench, approved_at: datetime, set_on: date, expires_on: date
) -> None:
    bench.now = approved_at
    await bench.open_account()
    account = await bench.store.read(lambda tx: accounts.get(tx, "REG-1"))
    assert account is not None
    assert (account.password_set_on, account.password_expires_on) == (set_on, expires_on)
