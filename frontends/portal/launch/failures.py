"""Explain why an EHR launch shows no patient report.

No error page may be mistaken for a report that says that the patient has no prescriptions.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

import structlog
from starlette.exceptions import HTTPException

from frontends.portal import wording
from frontends.portal.launch.ehr import EhrFailed
from frontends.portal.sending import Refused
from messages.errors import Invalid, Misconfigured, NotAuthorised, Transient
from workers.infrastructure.logs import list_frames as stack_locations

log = structlog.get_logger("pmp.portal")

NOT_SEARCHED: Final = "No PMP search was performed"
NO_REPORT: Final = "The patient report cannot be displayed"
"""The page title for failures that occur after the search may have run."""

_AGAIN: Final = "Please reopen the report from the patient's chart."
_ASK_IT: Final = "If the problem continues, contact your IT help desk."
_NOT_SET_UP: Final = "This EHR has not been set up for PMP access. Please contact your IT help desk."
_BIRTH_DATE: Final = "The date of birth in the chart is missing, incomplete or invalid. Please correct it in the EHR."
_NAME: Final = "The patient's first or last name is missing or invalid. Please correct the name in the EHR."
_REASONS: Final = {
    "unknown_ehr": (400, _NOT_SET_UP),
    "no_launch": (400, f"The EHR did not specify which patient to search for. {_AGAIN} {_ASK_IT}"),
    "wrong_state": (
        400,
        f"This link has expired or was opened in a different browser, or your browser is blocking cookies. {_AGAIN}",
    ),
    "launch_used": (403, f"This link can be used only once. {_AGAIN}"),
    "session_over": (403, f"This session has ended to protect patient information. {_AGAIN}"),
    "ehr_refused": (502, f"The EHR did not authorize your sign-in. {_AGAIN} {_ASK_IT}"),
    "ehr_failed": (502, f"We could not retrieve the patient's information from the EHR. {_AGAIN} {_ASK_IT}"),
    "no_number": (
        403,
        "Your EHR profile does not include an NPI, DEA number or state license number. Please ask your IT help desk to add one.",
    ),
    "account_not_active": (
        403,
        "No active PMP account matches your NPI, DEA number or state license number. Please register in the PMP "
        "portal. If you already have an account, contact the program office.",
    ),
    "user_unclear": (
        403,
        "The identifiers in your EHR profile match more than one PMP account. Please contact the program office.",
    ),
    "not_treating": (403, "Only users who treat patients can open a PMP report from the EHR."),
    "training_missing": (403, "Patient reports require a training first. Please contact the program office."),
    "terms_not_accepted": (403, f"New terms of use have just taken effect. {_AGAIN}"),
    "supervisor_unclear": (
        403,
        "To open a report from a chart, a delegate must have exactly one approved supervisor. Please use the PMP "
        "portal, where you can view and select your supervisors.",
    ),
    "not_a_birth_date": (422, _BIRTH_DATE),
    "no_name": (422, _NAME),
    "too_old": (503, f"The search timed out because the system was busy. {_AGAIN}"),
    "too_many_launches": (
        429,
        "There have been too many failed requests from your network. Please wait one minute, and then reopen the report "
        f"from the patient's chart. {_ASK_IT}",
    ),
    "unreadable": (422, f"We could not read the patient or user information sent by the EHR. {_ASK_IT}"),
    "bad_form": (400, f"We could not process your form. {_AGAIN}"),
    "away": (503, "The PMP is temporarily unavailable. Please try again in a few minutes."),
    "failed": (500, "An unexpected error occurred. Please try again later, and contact us if the problem continues."),
}
"""The HTTP status and the text for the user, by failure code."""
_CODE_BY_FHIR_FIELD: Final = {
    "patient.birthDate": "not_a_birth_date",
    "animal-owner.birthDate": "not_a_birth_date",
    "patient.name": "no_name",
    "authorized-practitioner.identifier": "no_number",
}


class Failure(Exception):
    """A launch ends without a report. ``detail`` is for the help desk, and never has a token or patient data."""

    def __init__(self, code: str, detail: str = "") -> None:
        super().__init__(code)
        self.code = code
        self.detail = detail
        self.title = NOT_SEARCHED
        # Any other code is a rejection by the back end. ``_convert_to_failure`` fills in its text.
        self.status, self.text = _REASONS.get(code, (403, ""))


@contextmanager
def convert_failures(title: str) -> Iterator[None]:
    """Turn whatever goes wrong in the block into a ``Failure`` with this title."""
    try:
        yield
    except Exception as error:  # noqa: BLE001 - the user gets a page, and the log gets no values
        failure = _convert_to_failure(error)
        # The back end replies "disallowed" if it rejected the search without running it.
        is_refused_search = isinstance(error, Refused) and error.answer.result == {"outcome": "disallowed"}
        failure.title = NOT_SEARCHED if is_refused_search else title
        raise failure from None


def _convert_to_failure(error: Exception) -> Failure:  # noqa: PLR0911 - one for each kind of error
    """Return the failure to show for an exception. Log the exceptions that operators need to see."""
    match error:
        case Failure():
            return error
        case EhrFailed():
            return Failure("ehr_failed", str(error))
        case Invalid():  # A FHIR resource from the EHR failed validation.
            field = error.field or ""  # The path of the first invalid value, such as "patient.birthDate".
            code = next(
                (code for prefix, code in _CODE_BY_FHIR_FIELD.items() if field.startswith(prefix)), "unreadable"
            )
            return Failure(code, f"The field {field} is missing or invalid." if field else "")
        case Refused(answer=answer) if answer.status == "refused":
            failure = Failure(answer.code or "")
            failure.text = failure.text or wording.describe_refusal(answer)
            return failure
        case Refused(answer=answer):  # The workers did not reject the message, but failed to process it.
            return Failure("failed", f"The PMP returned the error {answer.code}.")
        case HTTPException():
            return Failure("session_over" if error.status_code == 404 else "bad_form")
        case Transient() | Misconfigured() | NotAuthorised():  # The portal cannot use RabbitMQ.
            log.warning("workers_not_reached", error=type(error).__name__, reason=str(error))
            return Failure("away")
    log.error("request_failed", error=type(error).__name__, where=stack_locations(error))
    return Failure("failed")
