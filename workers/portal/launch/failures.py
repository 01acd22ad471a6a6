"""Explain why an EHR launch shows no patient report.

A launch opens the portal from a patient's chart in an electronic health record system (EHR). No error page may be
mistaken for a report that says that the patient has no prescriptions. The "workers" are the back end.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

import structlog
from starlette.exceptions import HTTPException

from messages.errors import Invalid, Misconfigured, NotAuthorised, Transient
from workers.infrastructure.logs import list_frames as stack_locations
from workers.portal import wording
from workers.portal.launch.ehr import EhrFailed
from workers.portal.sending import Refused

log = structlog.get_logger("pmp.portal")

NOT_SEARCHED: Final = "Nothing was searched"
NO_REPORT: Final = "The report cannot be shown"
"""The page title for failures that occur after the search may have run."""

_AGAIN: Final = "Open the report again from the patient's chart."
_ASK_IT: Final = "If it happens again, tell your IT help desk."
_NOT_SET_UP: Final = "This health record system is not set up for the program. Tell your IT help desk."
_BIRTH_DATE: Final = "The chart has no complete and possible date of birth. Correct it there."
_NAME: Final = "The chart has no first and last name that we can search for. Correct the name there."
_REASONS: Final = {
    "unknown_ehr": (400, _NOT_SET_UP),
    "no_launch": (400, f"The health record system did not say which chart is open. {_AGAIN} {_ASK_IT}"),
    "wrong_state": (
        400,
        f"This address is too old, is from another browser, or your browser blocks our cookie. {_AGAIN}",
    ),
    "launch_used": (403, f"This address works only once. {_AGAIN}"),
    "session_over": (403, f"This page has closed, to protect the patient's information. {_AGAIN}"),
    "ehr_refused": (502, f"The health record system did not sign you in. {_AGAIN} {_ASK_IT}"),
    "ehr_failed": (502, f"We could not get the chart from the health record system. {_AGAIN} {_ASK_IT}"),
    "no_number": (
        403,
        "The health record system has no NPI, DEA number or state license for you. Ask your IT help desk to add one.",
    ),
    "account_not_active": (
        403,
        "No active account has your NPI, DEA number or state license. "
        "Register in the portal. If you have an account, contact the program office.",
    ),
    "user_unclear": (
        403,
        "Your numbers in the health record system fit more than one account. Contact the program office.",
    ),
    "not_treating": (403, "Only users who treat patients can open a report from a chart."),
    "terms_not_accepted": (
        403,
        f"You have not accepted the current terms of use. Sign in to the portal and accept them. {_AGAIN}",
    ),
    "supervisor_unclear": (
        403,
        "From a chart, a delegate needs exactly one supervisor who has approved them. "
        "In the portal you can see and choose yours.",
    ),
    "not_a_birth_date": (422, _BIRTH_DATE),
    "no_name": (422, _NAME),
    "too_old": (503, f"Our system was too busy. {_AGAIN}"),
    "too_many_launches": (429, f"Too many failed requests came from your network. Wait a minute. {_AGAIN} {_ASK_IT}"),
    "unreadable": (422, f"We could not read the patient or the user in the health record system. {_ASK_IT}"),
    "bad_form": (400, f"We could not read your form. {_AGAIN}"),
    "away": (503, "We cannot reach our system right now. Try again in a few minutes."),
    "failed": (500, "Something went wrong on our side. Try again later. If it happens again, contact us."),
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
        self.status, self.text = _REASONS.get(code, (403, ""))


@contextmanager
def convert_failures(title: str) -> Iterator[None]:
    """Turn whatever goes wrong in the block into a ``Failure`` with this title."""
    try:
        yield
    except Exception as error:  # noqa: BLE001 - the user gets a page, and the log gets no values
        failure = _convert_to_failure(error)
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
            field = error.field or ""
            code = next(
                (code for prefix, code in _CODE_BY_FHIR_FIELD.items() if field.startswith(prefix)), "unreadable"
            )
            return Failure(code, f"Check {field}." if field else "")
        case Refused(answer=answer) if answer.status == "refused":
            failure = Failure(answer.code or "")
            failure.text = failure.text or wording.describe_refusal(answer)
            return failure
        case Refused(answer=answer):  # The workers did not reject the message, but failed to process it.
            return Failure("failed", f"The workers answered {answer.code}.")
        case HTTPException():
            return Failure("session_over" if error.status_code == 404 else "bad_form")
        case Transient() | Misconfigured() | NotAuthorised():  # The portal cannot use RabbitMQ.
            log.warning("workers_not_reached", error=type(error).__name__, reason=str(error))
            return Failure("away")
    log.error("request_failed", error=type(error).__name__, where=stack_locations(error))
    return Failure("failed")
