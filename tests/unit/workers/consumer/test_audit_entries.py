"""The audit entry of each kind names the acting person and the record (rule 60)."""

import json
from pathlib import Path

import pytest

from messages.codec import Limits, decode
from messages.envelope import Envelope
from messages.message import Message, kinds
from tests.helpers.declared import place_of
from workers.consumer.audit_entry import build_audit_entry

SAMPLES = Path(__file__).parents[4] / "messages" / "samples"
ENTRIES = {
    "account.deactivated": ("administrators@example.org", "REG-2026-000123"),
    "account.eligibility_kept": ("administrators@example.org", "REG-2026-000123"),
    "account.email_change_confirmed": ("5f0c6a1d2b3e4f5061728394", "5f0c6a1d2b3e4f5061728394"),
    "account.email_change_requested": ("REG-2026-000123", "REG-2026-000123"),
    "account.login_attempted": ("robin@example.org", "robin@example.org"),
    "account.login_failed": ("robin@example.org", "robin@example.org"),
    "account.login_succeeded": ("robin@example.org", "robin@example.org"),
    "account.password_reset": ("5f0c6a1d2b3e4f5061728394", "5f0c6a1d2b3e4f5061728394"),
    "account.password_reset_requested": ("robin@example.org", "robin@example.org"),
    "account.password_set": ("REG-2026-000123", "REG-2026-000123"),
    "account.profile_changed": ("REG-2026-000123", "REG-2026-000123"),
    "account.reinstated": ("administrators@example.org", "REG-2026-000123"),
    "account.revoked": ("administrators@example.org", "REG-2026-000123"),
    "account.suspended": ("administrators@example.org", "REG-2026-000123"),
    "account.terms_accepted": ("REG-2026-000123", "REG-2026-000123"),
    "account.terms_canceled": ("administrators@example.org", "2027-01"),
    "account.terms_published": ("administrators@example.org", "2027-01"),
    "approval.admin_authorised": ("manager@example.org", "REG-2026-000125"),
    "approval.administrator_decided": ("administrators@example.org", "REG-2026-000123"),
    "approval.agency_list_received": ("administrators@example.org", "Example Police"),
    "approval.document_judged": ("administrators@example.org", "REG-2026-000123"),
    "approval.supervisor_decided": ("sam@example.org", "REG-2026-000126"),
    "approval.training_completed": ("administrators@example.org", "REG-2026-000124"),
    "card.checked": ("REG-9", "R-501"),
    "card.roster_received": ("", "m1"),
    "conduct.noted": ("administrators@example.org", "C-81"),
    "conduct.outcome_recorded": ("administrators@example.org", "C-81"),
    "conduct.referred": ("administrators@example.org", "C-81"),
    "conduct.reported": ("bo@example.org", "C-81"),
    "credential.changed": ("", "REG-2026-000123"),
    "credential.roster_received": ("", "m1"),
    "delegate.confirmed": ("sam@example.org", "sam@example.org"),
    "delegate.decided": ("sam@example.org", "robin@example.org"),
    "delegate.linked": ("robin@example.org", "robin@example.org"),
    "delegate.unlinked": ("sam@example.org", "robin@example.org"),
    "dispensation.file_submitted": ("", "m1"),
    "dispensation.list_requested": ("", "open_errors"),
    "dispensation.record_submitted": ("", "AB1234563"),
    "dispensation.records_submitted": ("", "20261124-0001"),
    "dispensation.uploads_delayed": ("", "sftp-1"),
    "dispenser.closed": ("", "AB1234563"),
    "dispenser.exemption_declared": ("", "AB1234563"),
    "dispenser.exemption_ended": ("", "AB1234563"),
    "dispenser.registered": ("", "AB1234563"),
    "history.activity_requested": ("ADMIN-1", "P-88125"),
    "history.copy_requested": ("ADMIN-1", "P-88126"),
    "history.person_chosen": ("REG-2", "P-88121"),
    "history.report_collected": ("REG-7", "P-88121"),
    "history.report_reopened": ("REG-2", "P-88121"),
    "history.request_decided": ("administrators@example.org", "P-88121"),
    "history.requested": ("REG-2", "P-88121"),
    "history.requests_listed": ("REG-2", "m1"),
    "list.document_requested": ("REG-2026-000123", "REG-2026-000123"),
    "list.requested": ("REG-1", "reviews_due"),
    "mail.address_restored": ("administrators@example.org", "robin@example.org"),
    "mail.bounced": ("", "robin@example.org"),
    "patient.alert_posted": ("REG-1", "ALERT-1"),
    "patient.alert_withdrawn": ("REG-1", "ALERT-1"),
    "patient.merge_declined": ("admin@example.org", "12"),
    "patient.merge_undone": ("admin@example.org", "12"),
    "patient.mix_reopened": ("admin@example.org", "12"),
    "patient.mix_reported": ("REG-1", "P-88121"),
    "patient.proposals_listed": ("admin@example.org", "m1"),
    "patient.merged": ("admin@example.org", "0123456789abcdef0123456789abcdef"),
    "patient.rejoined": ("admin@example.org", "0123456789abcdef0123456789abcdef"),
    "patient.split": ("admin@example.org", "0123456789abcdef0123456789abcdef"),
    "patient.told_apart": ("admin@example.org", "0123456789abcdef0123456789abcdef"),
    "registration.document_received": ("REG-2026-000123", "REG-2026-000123"),
    "registration.email_verified": ("REG-2026-000123", "REG-2026-000123"),
    "registration.file_uploaded": ("", "14bcd090baf31edba64e9cbd8cdfc15f943344aa72cb3675ad8e91bfcbce03ad"),
    "registration.files_checked": ("", "m1"),
    "registration.form_checked": ("robin@example.org", "m1"),
    "registration.information_supplied": ("REG-2026-000123", "REG-2026-000123"),
    "registration.submitted": ("robin@example.org", "REG-2026-000123"),
    "registration.verification_requested": ("REG-2026-000123", "REG-2026-000123"),
    "registration.withdrawn": ("REG-2026-000123", "REG-2026-000123"),
    "review.case_closed": ("REG-1", "REG-1"),
    "review.case_opened": ("REG-1", "REG-1"),
    "review.recorded": ("REG-1", "a177c0a20150a811ff5a5316374fe94a"),
    "review.requested": ("REG-1", "0123456789abcdef0123456789abcdef"),
    "ticket.answered": ("administrators@example.org", "T-4711"),
    "ticket.assigned": ("administrators@example.org", "T-4711"),
    "ticket.closed": ("administrators@example.org", "T-4711"),
    "ticket.escalated": ("administrators@example.org", "T-4711"),
    "ticket.opened": ("bo@example.org", "T-4711"),
    "ticket.recategorised": ("administrators@example.org", "T-4711"),
    "ticket.reopened": ("administrators@example.org", "T-4711"),
    "ticket.reply_received": ("", "T-4711"),
    "ticket.resolved": ("administrators@example.org", "T-4711"),
}
"""Kind → the person and the record in the entry of its sample. A new kind needs no line."""


@pytest.mark.parametrize("kind", kinds())
def test_rule_60_each_kind_names_its_person_and_its_record(kind: str) -> None:
    """A kind that is not in the table fails until its model, or a base class, has decided both."""
    file = SAMPLES / f"{kind}.json"
    body = file.read_bytes() if file.exists() else b"{}"
    envelope = Envelope("m1", kind, "portal", body, content_type=kinds()[kind].content_type)
    entry = build_audit_entry(envelope, decode(envelope, Limits()), "done")
    assert (entry.actor, entry.on_behalf, entry.record) == ("portal", *(ENTRIES.get(kind) or _decided(kind, body)))


def _decided(kind, body):
    """Return the values of the sample in the fields that the model names."""
    model, sample = kinds()[kind], json.loads(body)
    own = {name for one in model.__mro__ if one is not Message for name in vars(one)}
    assert {"about", "acted_by"} <= own, (
        f'Set `about` and `rights` on {place_of(kind)}; `about = ""` and `rights = allow()` mean none.'
    )
    named = {*model.acted_by, model.about} - {""}
    assert named <= model.model_fields.keys(), f"`about` and `acted_by` of {place_of(kind)} must name its fields."
    acting = sample.get("by") if len(model.acted_by) > 1 else None
    people = [sample[name] for name in ([acting] if acting else model.acted_by) if sample.get(name)]
    return next(iter(people), ""), str(sample.get(model.about) or "m1")
