"""Messages about reviews of patients' records, and about law enforcement cases (rules 24 and 51–56)."""

from typing import override

from messages.message import Message, OrBlank, Reference, ShortLine, Timestamp, codes, person, publishes
from messages.patient import NamedPatient
from messages.results import DisallowedQuery, OnePatient
from messages.rights import allow

__all__ = ["AboutCase", "ReviewCaseClosed", "ReviewCaseOpened", "ReviewRecorded", "ReviewRequested"]


class AboutCase(Message):
    """The base class of messages about a case of law enforcement."""

    about = "account_id"
    acted_by = person(account_id="account_holders")

    account_id: Reference
    case_number: ShortLine


class ReviewRecorded(Message):
    """Records that a prescriber or delegate has reviewed a patient's prescription history (rules 51 and 56).

    A delegate's review is credited to the supervisor in ``on_behalf_of``.
    """

    after_failover = "addition"
    about = "patient"
    rights = allow(reviewer="reviewer")
    refusals = codes(
        "account_not_active", "in_the_future", "no_fills_yet", "no_reviews", "not_a_delegate", "not_linked",
        "supervisor_missing", "told_apart", "training_missing",
    )  # fmt: skip
    returns = OnePatient

    reviewer: Reference
    patient: NamedPatient
    reviewed_at: Timestamp
    on_behalf_of: Reference | None = None


class ReviewRequested(Message):
    """Checks whether a user is authorized to view a patient's prescription history, and logs the request (rule 24).

    This message does not return the history. To get a patient report, use ``history.requested``.
    """

    after_failover = "addition"
    about = "patient"
    rights = allow(requester="record_reader", is_query=True)
    refusals = codes(
        "account_not_active", "no_active_case", "no_queries", "not_a_delegate", "not_linked", "supervisor_missing",
        "told_apart", "too_old", "training_missing", "eligibility_unconfirmed",
    )  # fmt: skip
    events = publishes("conduct.reported")
    returns = OnePatient
    refuses_with = DisallowedQuery

    requester: Reference
    patient: NamedPatient
    on_behalf_of: Reference | None = None
    case_number: OrBlank[ShortLine] = None


class ReviewCaseOpened(AboutCase):
    """Records that a law enforcement user has opened a case (rule 24)."""

    rights = allow(account_id="investigator")
    refusals = codes("account_not_active", "case_open", "no_cases", "supervisor_missing")


class ReviewCaseClosed(AboutCase):
    """Records that a law enforcement user has closed a case (rule 24)."""

    rights = allow(account_id="user")
    refusals = codes("account_not_active", "case_not_open")

    @property
    @override
    def is_withdrawal(self) -> bool:
        """Return True, because the message only takes access away."""
        return True
