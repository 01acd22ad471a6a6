"""A comparison of the system with the model, and the rule that it belongs to."""

from collections.abc import Mapping
from dataclasses import dataclass
from types import MappingProxyType

RULES: Mapping[str, str] = MappingProxyType({
    "registration.received": "rule 14", "registration.email_verification": "rule 13",
    "registration.documents_wanted": "rule 4",
    "registration.information_wanted": "rule 6", "registration.supervisor_asked": "rule 7",
    "registration.waits_for_supervisor": "rule 7", "registration.supervisors_refused": "rule 7",
    "registration.approved": "rule 14",
    "registration.rejected": "rule 14", "registration.reminder": "rule 12", "registration.expired": "rule 12",
    "registration.full_access": "rule 8", "account.password_expiring": "rule 33", "account.password_expired": "rule 35",
    "account.password_changed": "rule 32", "account.password_reset": "rule 36", "account.locked": "rule 37",
    "account.terms_updated": "rule 26", "account.email_change_confirm": "rule 22", "account.email_changed": "rule 22",
    "credential.expiring": "rule 21", "credential.lapsed": "rule 21", "submission.overdue": "rule 42",
    "submission.failed": "rule 46",
    "submission.status_report": "rule 47", "submission.zero_report": "rule 42", "submission.error_reminder": "rule 47",
    "review.due_digest": "rule 55", "review.alert_digest": "rule 29",
    "registration.invited": "rule 5", "conduct.referred": "rule 64", "administrators.digest": "rule 11",
})  # fmt: skip
_OF_FAMILY = MappingProxyType({"account": "rule 20", "delegate": "rule 23", "ticket": "rule 74", "conduct": "rule 25"})


def rule_of(notice: str) -> str:
    """Return the rule that asks for a notice."""
    return RULES.get(notice) or _OF_FAMILY.get(notice.partition(".")[0], "–")


@dataclass(frozen=True, slots=True)
class Check:
    """One comparison: how much was compared, and every difference."""

    rule: str
    what: str
    counted: int
    against: tuple[str, ...] = ()

    @property
    def holds(self) -> bool:
        return not self.against


def compared(rule: str, what: str, wanted: Mapping[str, object], found: Mapping[str, object]) -> Check:
    """Compare the expected value of each name with the value found."""
    against = [
        f"{name}: {wanted.get(name, 'nothing')} wanted, {found.get(name, 'nothing')} found"
        for name in sorted(wanted.keys() | found.keys())
        if wanted.get(name) != found.get(name)
    ]
    return Check(rule, what, len(wanted), tuple(against))
