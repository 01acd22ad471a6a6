"""The rows of the lists ``account``, ``accounts``, ``changes`` and ``reset_link``."""

from datetime import date
from typing import Final, Literal

from messages.history_report import Shown
from messages.lists.registrations import FormWarning, Need
from messages.message import Day, Timestamp
from messages.registration import Applicant

NO_PASSWORD_ON: Final = date(1970, 1, 1)
"""The ``password_expires_on`` of an imported account that has no password yet. It is too old to trigger a reminder."""


class SuspensionCause(Shown):
    """Why an account is suspended: ``administrator``, or a credential as in ``credential:dea`` (rules 20, 21)."""

    cause: str
    since_at: Timestamp
    until_on: Day | None = None


class ListedCredential(Shown):
    """An account's credential. Its status is ``unknown`` until the licensing system reports it (rule 21).

    It is also ``unknown`` after an expiration that no license list has confirmed. ``csp`` is the state's controlled substance
    registration.
    """

    credential: Literal["csp", "dea", "license"]
    number: str
    status: Literal["valid", "lapsed", "unknown"]
    lapses_on: Day | None = None
    is_further: bool = False
    """Whether this is an additional DEA number. Access depends only on the primary one."""
    expires_on: Day | None = None
    """The expiration date as it was reported. ``lapses_on`` is the first day on which the credential is not valid."""
    reported_status: str | None = None
    """The status as it was reported, such as ``active_in_renewal`` or ``revoked``."""
    source: str | None = None
    """Who reported it: ``message``, ``list`` or ``administrator``."""
    listed_on: Day | None = None
    """The date of the license list or of the administrator's entry."""


class AccountChange(Shown):
    """One event in an account's history. Only administrators see who caused it (``by``).

    ``what`` is the type of event, and ``ground`` the category of its reason. For ``profile``, ``reason`` names the
    changed fields.
    """

    what: str
    ground: str
    by: str | None = None
    reason: str | None = None
    at: Timestamp


class ListedChange(Shown):
    """A pending change: a new role, an additional DEA number, a new email address, or a correction (rule 125).

    ``what`` is the type of change, and ``value`` its new value. ``needs`` lists what is still required for approval.

    Only administrators get corrections, ``warnings``, ``started_by``, ``reason`` and ``approver`` (who can approve the
    change). For a new role they also get ``newer_data``: one sentence for each newer value in the account, which an
    approval keeps.
    """

    change_id: str
    account_id: str
    name: str
    what: Literal["role", "dea_number", "address", "numbers"]
    value: str
    asked_at: Timestamp
    form: Applicant | None = None
    needs: tuple[Need, ...]
    warnings: tuple[FormWarning, ...] = ()
    started_by: str | None = None
    approver: Literal["reader", "another", "nobody"] | None = None
    reason: str | None = None
    newer_data: tuple[str, ...] | None = None


class OpenResetLink(Shown):
    """A password reset link that still works (rule 36)."""

    expires_at: Timestamp


class SharedNumber(Shown):
    """An NPI or DEA number that another account has or had, so that it identifies neither (rules 3, 102)."""

    number: str
    other_id: str
    other_name: str
    is_other_open: bool


class AccessConflict(Shown):
    """An open task about an account's access (rule 21). ``other_id`` is the same user's other account, if the task has one."""

    text: str
    section: str
    """The key of the task's section in the list ``today``."""
    other_id: str | None = None
    is_urgent: bool = False
    """Whether a barred person appears to have access. A match by the digits of a number alone is not urgent."""
    sanction: str | None = None
    """``suspended``, ``surrendered`` or ``revoked``, if the task is about a sanction."""
    credential: str | None = None
    number: str | None = None
    """With ``credential``, the item of the account's ``credentials`` that the sanction may concern."""


class OtherAccount(Shown):
    """An open account that appears to belong to a barred user too. ``is_urgent`` means that it has an urgent task (rule 21)."""

    account_id: str
    name: str
    role: str
    state: str
    matching_details: tuple[str, ...]
    is_urgent: bool


class AccountCase(Shown):
    """A law enforcement case that is open, or that an administrator closed (rule 104).

    ``can_be_closed`` means that ``account.case_closed`` is possible. ``is_continued`` means that a colleague has an open case
    with this number.
    """

    case_number: str
    opened_on: Day
    closed_on: Day | None = None
    closed_by: str | None = None
    closing_reason: str | None = None
    can_be_closed: bool
    is_continued: bool


class AcceptedTerms(Shown):
    """A version of the terms of use that the user has accepted."""

    version: str
    accepted_at: Timestamp


class ListedAccount(Shown):
    """An account with its profile, its status and its latest changes, newest first.

    ``in_question`` is a reported change that is pending an administrator's review (rule 22). ``decisions`` lists the
    actions that an administrator can take in this state. ``registered_as`` is the name on the approved form.
    ``has_factor`` means that multi-factor authentication is set up. Administrators get ``last_used_on``, the last day on
    which the user signed in, searched or came from an EHR, unless no use is recorded.

    A single account also has ``requests`` (its pending changes). For administrators, it has ``shared_numbers``,
    ``conflicts``, ``cases``, the registration's ``date_of_birth``, and ``delisted_by``, the agency that no longer lists the user.
    """

    account_id: str
    email: str
    role: str
    first_name: str
    last_name: str
    registered_as: str
    phone: str | None = None
    facility: str | None = None
    job: str | None = None
    employment: str | None = None
    npi: str | None = None
    approved_at: Timestamp
    password_expires_on: Day
    has_factor: bool
    state: Literal["active", "suspended", "revoked", "deactivated"]
    causes: tuple[SuspensionCause, ...]
    decisions: tuple[Literal["suspended", "revoked", "deactivated", "reinstated"], ...]
    in_question: str | None = None
    credentials: tuple[ListedCredential, ...]
    needs_training: bool
    trained_on: Day | None = None
    changes: tuple[AccountChange, ...]
    has_older_changes: bool
    can_add_dea_number: bool | None = None
    requests: tuple[ListedChange, ...] | None = None
    delisted_by: str | None = None
    roster_no: int | None = None
    """With ``delisted_by``, the number of that agency's current roster. Two rosters can have the same date."""
    listed_by: tuple[str, ...] | None = None
    """With ``delisted_by``, the other agencies whose current rosters have the user."""
    shared_numbers: tuple[SharedNumber, ...] | None = None
    conflicts: tuple[AccessConflict, ...] | None = None
    specialty: str | None = None
    ncpdp: str | None = None
    agency_name: str | None = None
    badge_number: str | None = None
    accepted_terms: tuple[AcceptedTerms, ...] | None = None
    """Only a single account has these, oldest first."""
    last_used_on: Day | None = None
    is_limited: bool | None = None
    """Whether the missing training limits the user's access. Absent if no training is missing."""
    date_of_birth: Day | None = None
    cases: tuple[AccountCase, ...] | None = None
    other_accounts: tuple[OtherAccount, ...] | None = None
    """Only administrators get these, with a single account that is barred."""
