"""Every message type says what it decides, so that no retry or replay of a new one can undo later work."""

import pytest

from handlers.ordering.declarations import decides, declared
from handlers.registry import handlers
from messages.errors import Misconfigured
from messages.ticket import TicketResolved

EXEMPT_KINDS = {
    "It only requests data.": (
        "card.checked", "dispensation.list_requested", "history.activity_requested", "history.copy_requested",
        "history.patient_audited", "history.person_chosen", "history.report_collected", "history.report_reopened",
        "history.requested", "history.requests_listed", "history.user_audited", "import.comparison", "list.requested",
        "list.document_requested", "patient.proposals_listed", "registration.files_checked", "registration.form_checked",
        "review.requested", "session.checked",
    ),
    "It belongs to one sign-in or one emailed link, and is checked against the account as it is now.": (
        "account.login_attempted", "account.login_failed", "account.login_succeeded",
        "account.password_reset_requested", "registration.email_verified", "registration.verification_requested",
        "session.code_entered", "session.ended", "session.launched", "session.link_opened", "session.link_requested",
    ),
    "It only adds something.": (
        "account.terms_accepted", "account.terms_published", "approval.admin_authorised", "approval.training_completed",
        "conduct.noted", "conduct.referred", "conduct.reported", "delegate.confirmed", "dispensation.uploads_delayed",
        "import.accounts", "import.reviews", "import.started", "patient.alert_posted", "patient.mix_reported",
        "registration.document_received", "registration.submitted", "review.recorded", "ticket.answered", "ticket.opened",
        "registration.file_uploaded", "ticket.reply_received",
    ),
    "It closes something that nobody can reopen.": (
        "conduct.outcome_recorded", "dispenser.error_dismissed", "dispenser.errors_closed", "patient.alert_withdrawn",
        "account.terms_canceled", "registration.withdrawn",
    ),
    "Its handler has a precedence of its own (rules 21, 49, 101 and 130).": (
        "card.list_loaded", "card.roster_received", "card.unlisted_ended",
        "credential.roster_received", "dispensation.file_submitted", "dispensation.file_uploaded",
        "dispensation.record_submitted", "dispensation.records_submitted", "dispensation.zero_reported", "import.fills",
        "import.fills_finished", "import.licenses", "import.licenses_finished", "import.withdrawal",
    ),
}  # fmt: skip
"""The message types that need no comparison with later decisions, by the reason."""


def test_every_message_type_declares_its_decisions_or_has_one_reason_not_to():
    kinds = sorted(handlers())
    exempt = [kind for group in EXEMPT_KINDS.values() for kind in group]
    advice = "Write a function with @decides in handlers/ordering/, or list the type in EXEMPT_KINDS in this file."
    assert sorted([*declared, *exempt]) == kinds, advice


def test_a_second_declaration_is_rejected():
    handlers()
    with pytest.raises(Misconfigured, match=r"ticket\.resolved"):
        decides(TicketResolved)(lambda _: None)
