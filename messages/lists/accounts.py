"""The rows of the lists ``account``, ``accounts`` and ``changes``."""

from __future__ import annotations

from datetime import date
from typing import Final, Literal

from messages.history_report import Shown
from messages.lists.registrations import FormWarning, Need
from messages.message import Day, Moment
from messages.registration import Applicant

NO_PASSWORD_ON: Final = date(1970, 1, 1)
"""The ``password_expires_on`` of an imported account until its first password. It is too long ago for any warning."""


class SuspensionCause(Shown):
    """Why an account is suspended: ``administrator``, or a credential as in ``credential:dea`` (rules 20, 21)."""

    cause: str
    since_at: Moment
    until_on: Day | None = None


class ListedCredential(Shown):
    """A credential of an account. It is ``unknown`` while the licensing system has not reported it (rule 21)."""

    credential: Literal["csp", "dea", "license"]
    number: str
    status: Literal["valid", "lapsed", "unknown"]
    lapses_on: Day | None = None
    is_further: bool = False
    """Whether it is a DEA number beside the main one. Access does not depend on it."""


class AccountChange(Shown):
    """What happened to an account. For ``profile``, ``reason`` names the fields. Only administrators see who did it."""

    what: str
    ground: str
    by: str | None = None
    reason: str | None = None
    at: Moment


class ListedChange(Shown):
    """A new role, a further DEA number, a new address or a correction of numbers that waits for a decision (rule 125).

    ``value`` is that role, number, address or correction. ``needs`` says what is missing before the approval. Only administrators
    get corrections, ``warnings``, who started a change and why, and ``approver``: who can approve it. For a new role,
    they also get ``newer_data``: a sentence for each newer value of the account, which an approval keeps.
    """

    change_id: str
    account_id: str
    name: str
    what: Literal["role", "dea_number", "address", "numbers"]
    value: str
    asked_at: Moment
    form: Applicant | None = None
    needs: tuple[Need, ...]
    warnings: tuple[FormWarning, ...] = ()
    started_by: str | None = None
    approver: Literal["reader", "another", "nobody"] | None = None
    reason: str | None = None
    newer_data: tuple[str, ...] | None = None


class SharedNumber(Shown):
    """An NPI or DEA number that another account has or had, so that it identifies neither (rules 3, 102)."""

    number: str
    other_id: str
    other_name: str
    is_other_open: bool


class ListedAccount(Shown):
    """An account with its profile, its standing and its latest changes, the newest first.

    ``in_question`` is a reported change that waits for an administrator (rule 22). ``decisions`` is what the state allows an
    administrator to do. ``registered_as`` is the name on the approved form. ``requests`` comes with a single account, and for
    administrators also ``delisted_by``, the agency whose list lacks the user, and ``shared_numbers``.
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
    approved_at: Moment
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
    shared_numbers: tuple[SharedNumber, ...] | None = None
    specialty: str | None = None
