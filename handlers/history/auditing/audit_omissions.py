"""State what a search audit does not show. Every audit carries these sentences (rule 124)."""

from collections.abc import Mapping
from types import MappingProxyType
from typing import Final, Literal

Exemption = Literal["own_requests", "user_audit", "export", "failed_message", "card"]

EXEMPTIONS: Final[Mapping[Exemption, str]] = MappingProxyType({
    "own_requests": "A user’s look at their own or their delegates’ request history is not listed. The searches themselves are.",
    "user_audit": "An audit of a user shows the patients in that user’s searches. It is listed once, under the administrator "
        "who ran it, and not for each of those patients.",
    "export": "Exports, backups and direct access to the database are not listed. The audit trail records each export.",
    "failed_message": "An operator’s look at the content of a failed message is recorded only in the audit trail.",
    "card": "Checks of a medical marijuana card show no patient record, and are recorded only in the audit trail.",
})  # fmt: skip
"""The ways to see patient data that are not recorded as a view of each patient."""

_ALWAYS: Final = (
    *EXEMPTIONS.values(),
    "Before version 0.11.0 was installed, these were not recorded: views of possible patient matches, of similar patients in a "
    "report and of other users’ requests, operators’ views of patient alerts, and the operator who searched under a user’s name.",
    "Searches in a previous system or in other states are not included.",
)
USER_AUDIT_OMISSIONS: Final = (
    "Denied searches are logged without patient information.",
    "The possible matches in a search’s results are named only if the user selected them.",
    *_ALWAYS,
)
PATIENT_AUDIT_OMISSIONS: Final = (
    "Denied searches are logged without patient information, so they appear only in a user search audit.",
    "A search that used a different name or date of birth and found no match cannot be linked to this patient.",
    "An administrator’s repeated views of one user’s request in the same hour are listed once.",
    *_ALWAYS,
)
