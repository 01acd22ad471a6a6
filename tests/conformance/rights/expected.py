"""Who may send each kind and read each list. The rows follow docs/rules.md and the manual, never a model's `rights`.

A row maps the field with the acting person to the sorts of people who may act in it. `people.py` describes the sorts.
"""

PRESCRIBERS = {"physician", "veterinarian"}  # rule 7: they may have delegates, and a resident may not
CLINICIANS = PRESCRIBERS | {"resident", "pharmacist", "delegate"}  # rules 94, 95
WITH_CASE = {"officer", "examiner"}  # rules 8, 24, 99
LAW_ENFORCEMENT = WITH_CASE | {"officer_without_case", "untrained_officer"}
ACTIVE = CLINICIANS | LAW_ENFORCEMENT | {"unlinked_delegate", "delegate_of_suspended", "registry", "admin"}
DELEGATES = {"delegate", "unlinked_delegate", "delegate_of_suspended"}
SUSPENDED = {"suspended", "suspended_admin"}
CLOSED = {"revoked", "deactivated", "revoked_admin", "moved_admin"}
WITHOUT_ACCOUNT = {"stranger", "applicant", "rejected", "named"}
EVERYBODY = ACTIVE | SUSPENDED | CLOSED | WITHOUT_ACCOUNT

ADMINISTRATORS = {"admin", "named"}  # rules 10, 20
STAFF = ADMINISTRATORS  # rule 73, at a site that lists no support staff
HISTORY_READERS = CLINICIANS | WITH_CASE | {"admin"}  # rules 94–101

SENDER = {}
"""No person acts. Only rule 61 applies."""
BY_ADMINISTRATOR = {"administrator": ADMINISTRATORS}
BY_APPLICANT = {"registration_id": {"applicant"}}
CONTACTS = ACTIVE | WITHOUT_ACCOUNT  # rules 20, 61: the register of dispensers decides for which pharmacies
BY_CONTACT = {"contact": CONTACTS}

KINDS = {
    # Rules 20, 22, 26
    "account.case_closed": BY_ADMINISTRATOR,
    "account.deactivated": BY_ADMINISTRATOR,
    "account.eligibility_kept": BY_ADMINISTRATOR,
    "account.factor_removed": BY_ADMINISTRATOR,
    "account.reinstated": BY_ADMINISTRATOR,
    "account.renewal_recorded": BY_ADMINISTRATOR,
    "account.revoked": BY_ADMINISTRATOR,
    "account.suspended": BY_ADMINISTRATOR,
    "account.terms_canceled": BY_ADMINISTRATOR,
    "account.terms_published": BY_ADMINISTRATOR,
    "account.profile_changed": {"account_id": ACTIVE | SUSPENDED},
    "account.terms_accepted": {"account_id": ACTIVE | SUSPENDED},
    # Rule 125
    "account.change_decided": BY_ADMINISTRATOR,
    "account.change_withdrawn": {"account_id": ACTIVE | SUSPENDED},
    "account.corrected": BY_ADMINISTRATOR,
    "account.dea_number_requested": {"account_id": ACTIVE},
    "account.email_change_started": BY_ADMINISTRATOR,
    "account.role_requested": {"account_id": ACTIVE},
    # The manual's Changing Password begins with a login.
    "account.email_change_requested": {"account_id": ACTIVE},
    "account.factor_added": {"account_id": ACTIVE},
    "account.password_set": {"account_id": ACTIVE},
    # Rules 34–37: anyone may try, and the password or the link decides.
    "account.email_change_confirmed": {"change_id": EVERYBODY},
    "account.login_attempted": {"address": EVERYBODY},
    "account.login_failed": {"address": EVERYBODY},
    "account.login_succeeded": {"address": ACTIVE},
    "account.password_reset": {"reset_id": EVERYBODY},
    "account.password_reset_requested": {"address": EVERYBODY},
    # Rules 4, 6–10
    "approval.admin_authorised": {"programme_manager": ADMINISTRATORS},
    "approval.administrator_decided": BY_ADMINISTRATOR,
    "approval.agency_list_received": BY_ADMINISTRATOR,
    "approval.document_judged": BY_ADMINISTRATOR,
    "approval.supervisor_decided": {"supervisor": PRESCRIBERS},
    "approval.followed_up": BY_ADMINISTRATOR,
    "approval.training_completed": BY_ADMINISTRATOR,
    # Rule 101
    "card.checked": {"requester": {"registry"}},
    "card.list_loaded": BY_ADMINISTRATOR,
    "card.roster_received": SENDER,
    "card.unlisted_ended": BY_ADMINISTRATOR,
    # Rules 25, 64
    "conduct.noted": {"actor": ADMINISTRATORS},
    "conduct.outcome_recorded": {"actor": ADMINISTRATORS},
    "conduct.referred": {"actor": ADMINISTRATORS},
    "conduct.reported": {"reporter_email": EVERYBODY},
    # Rules 5, 21
    "credential.changed": SENDER,
    "credential.roster_received": SENDER,
    # Rules 7, 23. A suspended user may still end a link.
    "delegate.confirmed": {"supervisor": PRESCRIBERS},
    "delegate.decided": {"supervisor": PRESCRIBERS},
    "delegate.linked": {"delegate": DELEGATES, "supervisor": PRESCRIBERS},
    "delegate.unlinked": {"delegate": ACTIVE | SUSPENDED, "supervisor": ACTIVE | SUSPENDED},
    # Rules 40–49, 61
    "dispensation.file_submitted": SENDER,
    "dispensation.file_uploaded": BY_CONTACT,
    "dispensation.list_requested": SENDER,
    "dispensation.record_submitted": SENDER,
    "dispensation.records_submitted": SENDER,
    "dispensation.uploads_delayed": SENDER,
    "dispensation.zero_reported": BY_CONTACT,
    "dispenser.changed": BY_ADMINISTRATOR,
    "dispenser.closed": BY_ADMINISTRATOR,
    "dispenser.error_dismissed": BY_CONTACT,
    "dispenser.errors_closed": BY_ADMINISTRATOR,
    "dispenser.exemption_declared": BY_ADMINISTRATOR,
    "dispenser.exemption_ended": BY_ADMINISTRATOR,
    "dispenser.registered": BY_ADMINISTRATOR,
    "dispenser.sender_contact_set": BY_ADMINISTRATOR,
    "dispenser.sender_decided": BY_ADMINISTRATOR,
    # Rules 94–104, 112, 114. The actor's own request is meant.
    "history.activity_requested": {"requester": {"physician", "veterinarian", "admin", "officer"}},
    "history.copy_requested": {"requester": {"admin"}},
    "history.patient_audited": {"requester": {"admin"}},
    "history.person_chosen": {"requester": HISTORY_READERS},
    "history.report_collected": {"requester": {"officer"}},
    "history.report_reopened": {"requester": HISTORY_READERS},
    "history.request_decided": BY_ADMINISTRATOR,
    "history.requested": {"requester": HISTORY_READERS},
    "history.requests_listed": {"requester": ACTIVE},
    "history.user_audited": {"requester": {"admin"}},
    # Rule 130
    "import.accounts": SENDER,
    "import.delegates": SENDER,
    "import.dispensers": SENDER,
    "import.comparison": SENDER,
    "import.fills": SENDER,
    "import.withdrawal": SENDER,
    "import.fills_finished": SENDER,
    "import.invitations": SENDER,
    "import.licenses": SENDER,
    "import.licenses_finished": SENDER,
    "import.reviews": SENDER,
    "import.started": SENDER,
    "mail.address_restored": {"actor": ADMINISTRATORS},
    "mail.bounced": SENDER,
    # Rules 28, 117–119
    "patient.alert_posted": {"author": ACTIVE},
    "patient.alert_withdrawn": {"author": ACTIVE, "administrator": ADMINISTRATORS},
    "patient.merge_declined": BY_ADMINISTRATOR,
    "patient.merge_undone": BY_ADMINISTRATOR,
    "patient.mix_reopened": BY_ADMINISTRATOR,
    "patient.merged": BY_ADMINISTRATOR,
    "patient.mix_reported": {"requester": ACTIVE},
    "patient.proposals_listed": BY_ADMINISTRATOR,
    "patient.rejoined": BY_ADMINISTRATOR,
    "patient.split": BY_ADMINISTRATOR,
    "patient.told_apart": BY_ADMINISTRATOR,
    # Rules 1, 2, 4, 13
    "list.document_requested": {"registration_id": ACTIVE | WITHOUT_ACCOUNT}
    | BY_ADMINISTRATOR,  # as the list "registration"
    "registration.document_received": BY_APPLICANT | BY_ADMINISTRATOR,  # the manual allows a fax
    "registration.email_verified": BY_APPLICANT,
    "registration.file_uploaded": SENDER,
    "registration.files_checked": SENDER,
    "registration.form_checked": {"email": EVERYBODY},
    "registration.information_supplied": BY_APPLICANT,
    "registration.submitted": {"email": EVERYBODY},
    "registration.verification_requested": BY_APPLICANT,
    "registration.withdrawn": BY_APPLICANT,
    # Rules 24, 51, 56
    "review.case_closed": {"account_id": ACTIVE},
    "review.case_opened": {"account_id": LAW_ENFORCEMENT},
    "review.recorded": {"reviewer": CLINICIANS},
    "review.requested": {"requester": CLINICIANS | WITH_CASE},
    # Rules 120–122: the secret of the session or of the link decides.
    "session.checked": SENDER,
    "session.code_entered": SENDER,
    "session.ended": SENDER,
    "session.launched": SENDER,
    "session.link_opened": {"link_id": EVERYBODY},
    "session.link_requested": {"address": EVERYBODY},
    # Rules 70, 73, 75
    "ticket.answered": {"actor": STAFF},
    "ticket.assigned": {"actor": STAFF},
    "ticket.closed": {"actor": STAFF},
    "ticket.escalated": {"actor": STAFF},
    "ticket.opened": {"requester_email": EVERYBODY},
    "ticket.recategorised": {"actor": STAFF},
    "ticket.reopened": {"actor": STAFF},
    "ticket.reply_received": {"requester_email": EVERYBODY},
    "ticket.resolved": {"actor": STAFF},
}

OWN_ROWS = {"reader": ACTIVE}
OWN_PHARMACIES = OWN_ROWS | {"address": CONTACTS}
OWN_APPLICATION = ACTIVE | {"applicant", "rejected"}

LISTS = {
    "account": OWN_ROWS,
    "accounts": BY_ADMINISTRATOR,
    "agencies": BY_ADMINISTRATOR,
    "alerts": {"reader": CLINICIANS},
    "card_list": BY_ADMINISTRATOR,
    "cases": OWN_ROWS,
    "changes": BY_ADMINISTRATOR,
    "conduct_cases": BY_ADMINISTRATOR,
    "decided_proposals": BY_ADMINISTRATOR,
    "delegates": OWN_ROWS,
    "dispensers": BY_ADMINISTRATOR,
    "drugs": OWN_PHARMACIES,
    "duplicate_patients": BY_ADMINISTRATOR,
    "ended_links": OWN_ROWS,
    "faults": OWN_PHARMACIES,
    "figures": BY_ADMINISTRATOR,
    "missing_days": OWN_PHARMACIES,
    "mixed_patients": BY_ADMINISTRATOR,
    "open_errors": OWN_PHARMACIES,
    "open_tickets": BY_ADMINISTRATOR | {"staff": STAFF},
    "own_alerts": OWN_ROWS,
    "pharmacies": OWN_PHARMACIES,
    "records": OWN_PHARMACIES,
    "posted_alerts": BY_ADMINISTRATOR,
    "programme": None,
    "registration": {"applicant": OWN_APPLICATION | {"stranger", "named"}},  # an unknown id gets an empty list
    "registrations": BY_ADMINISTRATOR,
    "reviews_due": {"reader": CLINICIANS},
    "senders": BY_ADMINISTRATOR,
    "submissions": OWN_PHARMACIES,
    "reset_link": None,
    "terms": None,
    "today": BY_ADMINISTRATOR,
    "tickets": {
        "reader": ACTIVE,
        "applicant": OWN_APPLICATION,
        "address": EVERYBODY,
    },  # rule 73: also who is locked out
    "uncorrected_files": BY_ADMINISTRATOR,
}
"""The readers of each list of `list.requested`. Nobody may read it in a field that its row leaves out. None: it is public."""
