"""The rows of the lists ``pharmacies``, ``drugs``, ``faults`` and ``records``, and the fill of a row in ``submissions``."""

from datetime import datetime
from typing import Literal

from messages.history_report import Shown
from messages.lists.dispensers import ZeroReportDays
from messages.message import Day, Timestamp
from messages.results import RecordKey


class OwnPharmacy(Shown):
    """A dispenser for which the reader is a contact.

    ``allows_sender`` says whether the requesting sender may report for it (rule 61). Only a veterinarian has
    ``report_days`` (rule 41). ``reported_to`` is absent before the first submission, and ``due_on`` while none is owed
    (rules 42, 43). If it skipped days after ``reported_to``, ``resumed_to`` is the last day that it has reported since.
    ``zero_report_days`` is included with ``only``. ``held_submissions`` has the times at which we received the reader's 20
    newest submissions, for any pharmacy, that we have not yet been able to process.
    """

    dispenser: str
    name: str
    allows_sender: bool
    report_days: int | None = None
    reported_to: Day | None = None
    due_on: Day | None = None
    zero_report_days: ZeroReportDays | None = None
    resumed_to: Day | None = None
    held_submissions: tuple[datetime, ...] | None = None


class OwnFill(Shown):
    """The key of a stored record (rule 48), which is needed to correct or void it. It identifies no patient or drug."""

    dispenser: str
    prescription_number: str
    filled_on: Day
    fill_number: int
    quantity: str
    partial_fill: int
    is_active: bool


class ListedDrug(Shown):
    """A monitored drug."""

    ndc: str
    name: str


class ListedFault(Shown):
    """A validation error or warning of a submission, with the fields of a ReportedFault (rule 47).

    To get the ones that follow it, send its ``cursor`` as ``after``.
    """

    check: str
    check_id: str | None = None
    severity: Literal["file", "error", "warning"]
    segment: str | None = None
    line: int
    field: str | None = None
    pharmacy: str | None = None
    prescription: str | None = None
    fill_date: str | None = None
    key: RecordKey | None = None
    message: str
    for_vendor: str
    is_closed: bool = False
    cursor: str


class ListedRecord(Shown):
    """The key of a stored record, and its present state (rules 48, 49). It identifies no patient or drug.

    ``dispenser`` is the number under which it is stored, which may be a former one. The other fields describe the submission
    that last changed it, which a duplicate does not. Only that submission's sender gets its ``message_id``, and only the sender
    and the pharmacy's contacts get its ``transaction`` number. An imported record has none, nor have most single ones.
    """

    dispenser: str
    prescription_number: str
    filled_on: Day
    fill_number: int
    quantity: str
    partial_fill: int
    key: RecordKey
    state: Literal["active", "voided"]
    is_revised: bool
    """Whether its values come from a revision."""
    received_at: Timestamp | None = None
    transaction: str | None = None
    message_id: str | None = None
