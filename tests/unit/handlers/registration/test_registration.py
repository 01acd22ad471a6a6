"""Register, verify the address, send documents and withdraw (rules 1–4, 13, 14)."""

from datetime import timedelta
from typing import Any

import pytest
from pydantic import ValidationError

from handlers.outcomes import DONE, Refuse
from handlers.program.roles import Role, standard_roles
from messages.approval import ApprovalAdministratorDecided
from messages.registration import RegistrationEmailVerified, RegistrationVerificationRequested, RegistrationWithdrawn
from notifier.render import build_preview
from store.registration import registrations
from tests.unit.handlers.bench import OPTIONAL, HandlerBench, document_received


async def test_rule_1_a_registration_is_stored_with_the_accepted_terms(bench: HandlerBench) -> None:
    assert await bench.send(bench.registration()) == DONE
    known = await bench.store.read(lambda tx: registrations.get(tx, "REG-1"))
    assert known is not None
    assert (known.state, known.name, known.role) == ("email_verification", "Robin Example", "Pharmacist")
    assert await bench.count("registrations WHERE terms_version = '2026-01' AND terms_agreed_at LIKE '2026-06-15T15%'")


async def test_rule_14_the_applicant_gets_an_email_with_the_next_steps(bench: HandlerBench) -> None:
    """The event contains no person."""
    await bench.send(bench.registration())
    assert bench.sent == [("registration.received", "robin@example.org")]
    assert bench.mails[0].facts["next_steps"] == [
        "Notarized identity verification form: not yet received",
        "Copy of a government-issued photo ID: not yet received",
    ]
    (event,) = bench.events
    assert (event.name, event.facts) == (
        "registration.received", {"registration_id": "REG-1", "role": "Pharmacist"},
    )  # fmt: skip


@pytest.mark.parametrize("name", ["Urgent: sign in at https://evil.test/pmp", "mail me@evil.test"])
async def test_rule_1_an_address_is_no_name(bench: HandlerBench, name: str) -> None:
    with pytest.raises(ValidationError, match="first_name is not a person's name"):
        bench.registration(first_name=name)
    assert await bench.count("registrations") == 0


@pytest.mark.parametrize(
    ("first_name", "last_name", "greeted"),
    [
        ("J.R.", "St.Clair", "J.R. St. Clair"),
        ("Anil A/L", "Raj", "Anil A/L Raj"),
        ("www.evil.test", "evil。test", "www. evil. test evil。 test"),
        ("FNU", "Sukarmi", "Sukarmi"),
    ],
)
async def test_rule_1_any_name_is_accepted_and_none_becomes_a_link(bench, first_name, last_name, greeted):
    await bench.open_account(first_name=first_name, last_name=last_name)
    approval = build_preview(bench.written[-1])
    assert f"Hello {greeted}," in approval.text and f"Name: {greeted}\n" in approval.text
    assert "evil.test" not in approval.text + approval.html


async def test_rule_13_emails_to_an_unverified_address_contain_no_name(bench: HandlerBench) -> None:
    """The address may belong to a stranger."""
    await bench.register()
    bench.now += timedelta(hours=1)
    await bench.send(RegistrationVerificationRequested(registration_id="REG-1"))
    for days in (7, 30):
        await bench.sweep(bench.today + timedelta(days=days), "registration_ageing")
    names = [one.subject for one in bench.written]
    assert len(names) == 4
    assert all("Robin" not in build_preview(mail).text + build_preview(mail).html for mail in bench.written)


@pytest.mark.parametrize("role", ["Physician", "Physician ; Assistant", "Nobody"])
async def test_rule_3_an_unknown_role_is_refused(bench: HandlerBench, role: str) -> None:
    outcome = await bench.send(bench.registration(role=role))
    assert isinstance(outcome, Refuse)
    assert (outcome.code, outcome.field) == ("role_unknown", "role")


async def test_rule_3_a_role_is_stored_as_in_the_table_of_roles(bench: HandlerBench) -> None:
    await bench.register(role="physician  (md/do)")
    known = await bench.store.read(lambda tx: registrations.get(tx, "REG-1"))
    assert known is not None
    assert known.role == "Physician (MD/DO)"


@pytest.mark.parametrize("role", [role for role in standard_roles() if not role.supervisor], ids=lambda role: role.name)
async def test_rule_3_a_refusal_names_every_missing_field(bench: HandlerBench, role: Role) -> None:
    empty: dict[str, Any] = dict.fromkeys(OPTIONAL)
    outcome = await bench.send(bench.registration(role=role.name, **empty))
    assert isinstance(outcome, Refuse)
    assert (outcome.code, outcome.field) == ("form_incomplete", f"applicant.{role.fields[0]}")
    assert [(fault.field, fault.code) for fault in outcome.faults] == [
        (f"applicant.{f}", "missing") for f in role.fields
    ]
    assert await bench.send(bench.registration(role=role.name)) == DONE


async def test_rule_13_the_link_verifies_the_address(bench: HandlerBench) -> None:
    await bench.register()
    assert await bench.send(bench.email_verified()) == DONE
    assert bench.sent == [("registration.documents_wanted", "robin@example.org")]
    assert bench.mails[0].facts["expires_on"] == "2026-07-15"
    assert [event.name for event in bench.events] == ["registration.email_verified"]
    outcome = await bench.send(bench.email_verified())
    assert isinstance(outcome, Refuse)
    assert outcome.code == "already_verified"


async def test_rule_13_a_wrong_secret_does_not_verify_the_address(bench: HandlerBench) -> None:
    await bench.register()
    await bench.register("REG-2", email="sam@example.org")
    for secret in ("x" * 43, bench.links["/verify/REG-2"]):
        outcome = await bench.send(bench.email_verified(secret=secret))
        assert isinstance(outcome, Refuse)
        assert (outcome.code, outcome.field) == ("link_unknown", "token")
    assert await bench.count("registrations WHERE verified_at IS NOT NULL") == 0


async def test_rule_38_a_secret_sealed_for_another_message_is_refused(bench: HandlerBench) -> None:
    await bench.register()
    sealed = bench.seal(bench.links["/verify/REG-1"], "m99")
    outcome = await bench.send(RegistrationEmailVerified(registration_id="REG-1", token=sealed))
    assert isinstance(outcome, Refuse)
    assert (outcome.code, outcome.field) == ("token_not_readable", "token")


@pytest.mark.parametrize(("late", "is_taken"), [(timedelta(seconds=-1), True), (timedelta(), False)])
async def test_rule_13_a_link_works_for_48_hours(bench: HandlerBench, late: timedelta, is_taken: bool) -> None:
    await bench.register()
    bench.now += timedelta(hours=48) + late
    outcome = await bench.send(bench.email_verified())
    assert (outcome == DONE) is is_taken
    assert is_taken or (isinstance(outcome, Refuse) and outcome.code == "link_expired")


async def test_rule_13_only_the_last_link_works(bench: HandlerBench) -> None:
    """A new link can be requested after two minutes."""
    await bench.register()
    former = bench.links["/verify/REG-1"]
    request = RegistrationVerificationRequested(registration_id="REG-1")
    outcome = await bench.send(request)
    assert isinstance(outcome, Refuse)
    assert outcome.code == "too_soon"
    bench.now += timedelta(hours=50)
    assert await bench.send(request) == DONE
    assert bench.sent == [("registration.email_verification", "robin@example.org")]
    assert isinstance(await bench.send(bench.email_verified(secret=former)), Refuse)
    assert await bench.send(bench.email_verified()) == DONE


async def test_rule_4_the_reference_of_a_document_is_stored_once(bench: HandlerBench) -> None:
    """It may arrive before the address is verified."""
    await bench.register()
    assert await bench.send(document_received("REG-1", "photo_id", "DOC-1")) == DONE
    outcome = await bench.send(document_received("REG-1", "identity_form", "DOC-1"))
    assert isinstance(outcome, Refuse)
    assert (outcome.code, outcome.field) == ("document_exists", "document_id")
    await bench.send(bench.email_verified())
    assert bench.mails[0].facts["documents"] == ["Notarized identity verification form: not yet received"]


async def test_rule_62_documents_are_never_deleted(bench: HandlerBench) -> None:
    await bench.register()
    await bench.complete()
    await bench.send(document_received("REG-1", "photo_id", "DOC-2"))
    await bench.send(
        ApprovalAdministratorDecided(
            registration_id="REG-1", decision="reject", administrator="a@example.org", reason="No."
        )
    )
    assert await bench.count("registration_documents") == 3


@pytest.mark.parametrize("email", ["robin@example.org", "Robin@Example.ORG"])
async def test_rule_2_an_address_with_an_open_registration_cannot_register_again(
    bench: HandlerBench, email: str
) -> None:
    await bench.send(bench.registration())
    outcome = await bench.send(bench.registration("REG-2", email=email))
    assert isinstance(outcome, Refuse)
    assert (outcome.code, outcome.field) == ("address_in_use", "email")
    assert await bench.count("registrations") == 1
    assert bench.sent == []


async def test_rule_2_the_address_of_an_account_cannot_register_again(bench: HandlerBench) -> None:
    await bench.open_account()
    outcome = await bench.send(bench.registration("REG-2", email="ROBIN@example.org"))
    assert isinstance(outcome, Refuse)
    assert outcome.code == "address_in_use"


@pytest.mark.parametrize(("state", "is_held"), [("suspended", True), ("revoked", False), ("deactivated", False)])
async def test_rule_2_the_address_of_a_closed_account_can_register_again(
    bench: HandlerBench, state: str, is_held: bool
) -> None:
    """A suspended account is not closed."""
    await bench.open_account()
    await bench.change(f"UPDATE accounts SET state = '{state}'")
    outcome = await bench.send(bench.registration("REG-2"))
    assert isinstance(outcome, Refuse) is is_held


@pytest.mark.parametrize("way", ["withdrawn", "rejected"])
async def test_rule_2_the_address_of_a_closed_registration_can_register_again(bench: HandlerBench, way: str) -> None:
    await bench.register()
    await bench.send(bench.email_verified())
    if way == "withdrawn":
        await bench.send(RegistrationWithdrawn(registration_id="REG-1"))
    else:
        await bench.send(
            ApprovalAdministratorDecided(
                registration_id="REG-1", decision="reject", administrator="a@example.org", reason="Not a pharmacist."
            )
        )
    assert await bench.send(bench.registration("REG-2")) == DONE


async def test_an_id_belongs_to_one_registration(bench: HandlerBench) -> None:
    await bench.send(bench.registration())
    outcome = await bench.send(bench.registration("REG-1", email="other@example.org"))
    assert isinstance(outcome, Refuse)
    assert (outcome.code, outcome.field) == ("registration_exists", "registration_id")


async def test_rule_38_only_the_hash_of_the_password_is_stored(bench: HandlerBench) -> None:
    message = bench.registration()
    await bench.send(message)
    known = await bench.store.read(lambda tx: registrations.get(tx, "REG-1"))
    assert known is not None
    assert known.password_hash.startswith("$argon2id$")
    assert bench.programme.vault.is_hash_of(known.password_hash, "Right-Horse")


async def test_rule_30_a_weak_password_is_refused(bench: HandlerBench) -> None:
    message = bench.registration().model_copy(update={"password": bench.seal("short-X")})
    outcome = await bench.send(message)
    assert isinstance(outcome, Refuse)
    assert (outcome.code, outcome.field) == ("password_too_weak", "password")


async def test_a_withdrawal_causes_an_event_and_no_email(bench: HandlerBench) -> None:
    await bench.send(bench.registration())
    assert await bench.send(RegistrationWithdrawn(registration_id="REG-1")) == DONE
    assert bench.sent == []
    assert [event.name for event in bench.events] == ["registration.withdrawn"]
