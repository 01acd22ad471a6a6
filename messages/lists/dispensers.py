"""The rows of the lists ``dispensers``, ``uncorrected_files`` and ``senders``."""

from typing import Literal

from messages.history_report import Shown
from messages.message import Day, Timestamp


class ListedExemption(Shown):
    """An exemption (rule 43). Without ``to_on`` it lasts until it is ended."""

    exemption: str
    from_on: Day
    to_on: Day | None = None


class ErrorClosing(Shown):
    """Open errors that were closed without a correction (rule 47). ``administrator`` may also be a pharmacy's contact."""

    errors: int
    administrator: str
    reason: str
    closed_at: Timestamp


class ListedContactChange(Shown):
    """A change of a dispenser's contacts (rule 61). ``changed_by`` is the administrator, or else the broker user."""

    added: tuple[str, ...]
    removed: tuple[str, ...]
    changed_by: str
    changed_at: Timestamp


ContactProblem = Literal[
    "suspended", "revoked", "deactivated", "deactivated_and_barred", "moved", "former_holder_barred"
]
"""The state of the account with a contact's address, or that the account has moved away, or has done so and is barred."""


class ContactInQuestion(Shown):
    """A contact who has lost access or changed address, until ``dispenser.changed`` replaces or confirms it (rule 61)."""

    address: str
    problem: ContactProblem


class ListedGap(Shown):
    """Overdue days that a dispenser skipped (rule 42). ``file`` and ``number`` identify them in ``dispenser.errors_closed``."""

    missing_from: Day
    missing_to: Day
    file: int
    number: str


class ListedDays(Shown):
    """Consecutive missing days, including the first and the last."""

    from_on: Day
    to_on: Day


class ZeroReportDays(Shown):
    """A dispenser's missing days through yesterday (rule 42).

    A zero report can have the ``coverable`` ones in its ``missing_periods``. The ``held`` ones have rejected, waiting or
    awaited records. ``overdue_to`` is the last missing day whose deadline has passed. The fills of later days may still come.
    """

    coverable: tuple[ListedDays, ...]
    held: tuple[ListedDays, ...]
    overdue_to: Day | None = None


class ListedDispenser(Shown):
    """A registered dispenser. ``number`` identifies it in messages. The first of ``contacts`` is its ``contact_email``.

    It owes no submission through ``covered_to``, except for its ``gaps``. While it is overdue, it has ``days_overdue``,
    in business days. Unless only its gaps are overdue, it also has ``missing_from``, from which day on it has reported nothing.
    The latest ``closings`` (of errors), ``contact_changes``, ``zero_report_days``
    and ``daily_fills`` (its usual number on a day that has any) are included with ``only``. So are ``contacts_in_question``,
    and ``may_be_treatment_program``, which is true while its fills are hidden from law enforcement only until an
    administrator decides (rule 98), and ``last_filled_on``, the date filled of its latest fill. ``postponed_days`` are missing,
    but not overdue yet, because a submission that we have failed to process may report them.
    """

    number: str
    name: str
    dispenser_kind: str
    facility: str | None = None
    dea: str | None = None
    npi: str | None = None
    ncpdp: str | None = None
    former_numbers: tuple[str, ...] = ()
    contacts: tuple[str, ...]
    contact_phone: str | None = None
    submitters: tuple[str, ...]
    last_report_on: Day | None = None
    covered_to: Day
    missing_from: Day | None = None
    days_overdue: int | None = None
    open_errors: int
    exemptions: tuple[ListedExemption, ...]
    closed_on: Day | None = None
    stops_reminders: bool
    closings: tuple[ErrorClosing, ...] = ()
    contact_changes: tuple[ListedContactChange, ...] = ()
    gaps: tuple[ListedGap, ...] = ()
    closed_weekdays: tuple[str, ...] = ()
    daily_fills: int | None = None
    zero_report_days: ZeroReportDays | None = None
    may_be_treatment_program: bool | None = None
    contacts_in_question: tuple[ContactInQuestion, ...] | None = None
    last_filled_on: Day | None = None
    postponed_days: tuple[ListedDays, ...] | None = None


class UncorrectedFile(Shown):
    """The open errors of one pharmacy in one file (rule 47).

    ``file`` is the file's ID. ``number`` is the pharmacy's identifier, or empty if that was itself invalid. ``dispenser``
    and ``name`` are present if the pharmacy is registered. ``problem`` is ``records``, ``failed_file`` or
    ``missing_days``, and only the last has ``gaps``.
    """

    file: int
    file_name: str
    transaction: str
    sender: str
    number: str
    dispenser: str | None = None
    name: str | None = None
    errors: int
    checks: tuple[str, ...]
    reported_on: Day
    problem: str = "records"
    gaps: tuple[ListedGap, ...] = ()


class ListedSender(Shown):
    """A broker user that sends records. ``contact_email`` gets the reports that would reach nobody else (rule 47)."""

    sender: str
    contact_email: str | None = None
