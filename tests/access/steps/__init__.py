"""All steps, and the message types that need none."""

from tests.access.steps import (
    administration,
    changes,
    delays,
    delegates,
    extracts,
    help_desk,
    licensing,
    officers,
    pharmacies,
    registrations,
    sign_in,
)
from tests.access.steps.step import Step

_MODULES = (
    delays, administration, licensing, registrations, sign_in, changes, delegates, officers, pharmacies, extracts,
    help_desk,
)  # fmt: skip
STEPS = [value for module in _MODULES for value in vars(module).values() if isinstance(value, Step)]

FAMILIES = ("account", "approval", "credential", "delegate", "dispenser", "import", "registration", "review", "session")
"""Each message type of these families needs a step, or else a reason below."""

_KINDS_BY_REASON = {
    "It is a sign-in or a request, and decides nothing. The probes make such requests.": (
        "account.login_attempted account.login_failed account.login_succeeded registration.form_checked "
        "review.requested session.checked session.code_entered session.ended session.launched session.link_opened "
        "session.link_requested"
    ),
    "The terms of use do not restrict any request that the probes make.": (
        "account.terms_accepted account.terms_canceled account.terms_published"
    ),
    "It is about a file, which decides nothing until a document refers to it.": (
        "registration.file_uploaded registration.files_checked"
    ),
    "It applies only to an account that has no access.": "account.case_closed",
    "The stories' administrators come from the settings, and have no accounts.": "approval.admin_authorised",
    "The step `verify_access` sends it only if there is a task.": "approval.followed_up",
    "It changes what a pharmacy owes or where its reports go, but not who may submit.": (
        "dispenser.closed dispenser.error_dismissed dispenser.errors_closed dispenser.exemption_declared "
        "dispenser.exemption_ended dispenser.sender_contact_set"
    ),
    "It is about fills or reviews, which the correction test covers.": (
        "import.comparison import.fills import.fills_finished import.reviews import.withdrawal review.recorded"
    ),
    "It only writes to the audit trail or sends emails.": "import.invitations import.started",
}
REASONS = {kind: reason for reason, kinds in _KINDS_BY_REASON.items() for kind in kinds.split()}
