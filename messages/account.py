"""Messages about the accounts of approved users: sign-in, passwords, profile changes and suspension (rules 20, 22, 26, 30–38)."""

import json
from typing import Annotated, Literal, override

from pydantic import model_validator

from messages.message import (
    Day,
    Email,
    Items,
    Line,
    LongProse,
    Message,
    Ncpdp,
    OptionalSealed,
    OrBlank,
    PersonName,
    Phone,
    Prose,
    Reference,
    Sealed,
    ShortLine,
    Timestamp,
    codes,
    from_text,
    person,
    publishes,
)
from messages.registration import Form, Supervisors
from messages.results import (
    AcceptedLogin,
    ChangedProfile,
    ConfirmedAddress,
    RefusedLogin,
    StartedCorrection,
    StateOfAccount,
    StoredPassword,
)
from messages.rights import allow
from messages.session import LoginResult, SessionHash

__all__ = [
    "AccountCaseClosed",
    "AccountChangeDecided",
    "AccountChangeWithdrawn",
    "AccountCorrected",
    "AccountDeaNumberRequested",
    "AccountDeactivated",
    "AccountEligibilityKept",
    "AccountEmailChangeConfirmed",
    "AccountEmailChangeRequested",
    "AccountEmailChangeStarted",
    "AccountFactorAdded",
    "AccountFactorRemoved",
    "AccountLoginAttempted",
    "AccountLoginFailed",
    "AccountLoginSucceeded",
    "AccountPasswordReset",
    "AccountPasswordResetRequested",
    "AccountPasswordSet",
    "AccountProfileChanged",
    "AccountReinstated",
    "AccountRenewalRecorded",
    "AccountRevoked",
    "AccountRoleRequested",
    "AccountSuspended",
    "AccountTermsAccepted",
    "AccountTermsPublished",
    "ChangeOfUser",
    "FromAddress",
    "FromAdministrator",
    "FromUser",
    "Ground",
    "RemovableNumber",
]

Ground = Literal["agreement_breach", "policy_breach", "not_cooperating", "credential_lost", "other"]
"""The reason for which an administrator removes a user's access (rule 20)."""


class FromAddress(Message):
    """The base class of messages from someone who is identified only by an email address."""

    about = "address"
    acted_by = person(address="account_holders")
    rights = allow(address="anyone")

    address: Email


class FromUser(Message):
    """The base class of messages from the user of an account."""

    builds_on = "account_id"
    about = "account_id"
    rights = allow(account_id="holder")
    refusals = codes("account_closed", "account_unknown")

    account_id: Reference


class FromAdministrator(Message):
    """The base class of messages from an administrator about an account."""

    builds_on = "account_id"
    about = "account_id"
    rights = allow(administrator="administrator", never_own="account")
    refusals = codes("account_unknown", "not_an_administrator", "own_account")

    account_id: Reference
    administrator: Email


class AccountLoginAttempted(FromAddress):
    """Checks a user's email address and password at sign-in.

    The system verifies the password and counts failed attempts (rules 34–37). To start a session, include ``session``. A user
    whose registration is pending can sign in only with a session (rule 120). ``code`` is the verification code, which is
    required if the account uses multi-factor authentication (rule 122).
    """

    after_failover = "momentary"
    refusals = codes(
        "code_not_readable", "code_required", "code_unusable", "code_wrong", "expired", "factor_required", "locked",
        "not_active", "password_not_readable", "registration_closed", "session_in_use", "session_over", "wrong",
    )  # fmt: skip
    events = publishes("account.locked")
    returns = LoginResult
    refuses_with = RefusedLogin

    password: Sealed
    session: SessionHash | None = None
    code: OptionalSealed = None


class AccountLoginSucceeded(FromAddress):
    """Records a successful sign-in at a portal that verifies passwords itself (rule 34)."""

    after_failover = "momentary"
    refusals = codes(
        "code_not_readable", "code_required", "code_unusable", "code_wrong", "expired", "factor_required", "locked",
        "not_active", "wrong",
    )  # fmt: skip
    events = publishes("account.locked")
    returns = AcceptedLogin
    refuses_with = RefusedLogin

    code: OptionalSealed = None


class AccountLoginFailed(FromAddress):
    """Records a failed sign-in at a portal that verifies passwords itself (rule 37)."""

    after_failover = "momentary"
    refusals = codes("locked", "wrong")
    events = publishes("account.locked")
    refuses_with = RefusedLogin


class AccountPasswordResetRequested(FromAddress):
    """Emails a password reset link to a user (rule 36).

    The response is the same whether or not the address has an account.
    """

    after_failover = "momentary"
    refusals = codes("too_many_requests")
    events = publishes("account.password_reset_requested")


class AccountPasswordReset(Message):
    """Sets a new password for a user who has clicked a password reset link (rules 36 and 38).

    ``reset_id`` and ``token`` come from the link.
    """

    about = "reset_id"
    acted_by = person(reset_id="account_holders")
    rights = allow(reset_id="anyone")
    refusals = codes(
        "link_not_valid", "password_not_readable", "password_too_common", "password_too_weak", "password_unchanged",
        "token_not_readable",
    )  # fmt: skip
    events = publishes("account.password_set")
    returns = StoredPassword

    reset_id: Reference
    token: Sealed
    password: Sealed


class AccountPasswordSet(FromUser):
    """Changes a user's password. An incorrect ``current_password`` counts as a failed sign-in (rules 30, 31 and 38)."""

    rights = allow(account_id="active_holder")
    refusals = codes(
        "account_closed", "account_not_active", "password_not_readable", "password_too_common", "password_too_weak",
        "password_unchanged", "superseded", "current_password_not_readable", "locked", "wrong",
    )  # fmt: skip
    events = publishes("account.locked", "account.password_set")
    refuses_with = RefusedLogin
    returns = StoredPassword

    password: Sealed
    set_at: Timestamp | None = None
    current_password: OptionalSealed = None


class AccountFactorAdded(FromUser):
    """Enrolls a user's authenticator app for multi-factor authentication (MFA) (rule 122).

    Your application generates the ``seed`` (160 random bits in Base32) and ten ``recovery_codes`` (80 random bits each, in one
    string, separated by spaces). ``code`` is the current code from the user's app. To replace an existing app, also send
    ``current_password``. The user is signed out of every session except the one in ``session``.
    """

    rights = allow(account_id="active_holder")
    refusals = codes(
        "account_not_active",
        "code_not_readable",
        "code_wrong",
        "current_password_not_readable",
        "field_missing",
        "locked",
        "wrong",
        factor_too_weak=(
            "The authenticator app's secret (`seed`) or the recovery codes are not in the required format.",
            "Use the format given in the error message.",
        ),
        seed_not_readable=(
            "The authenticator app's secret (`seed`) was encrypted with the wrong key or for a different message.",
            "Encrypt it again for this message, using the current key from `pmp keys public`. The HTTP API does this for you.",
        ),
        recovery_codes_not_readable=(
            "The recovery codes were encrypted with the wrong key or for a different message.",
            "Encrypt them again for this message, using the current key from `pmp keys public`. The HTTP API does this for you.",
        ),
    )
    events = publishes("account.locked")
    refuses_with = RefusedLogin
    sample = json.dumps({"account_id": "REG-1"} | dict.fromkeys(("seed", "code", "recovery_codes"), f"k1.{'A' * 96}"))

    seed: Sealed
    code: Sealed
    recovery_codes: Sealed
    session: SessionHash | None = None
    current_password: OptionalSealed = None


class AccountFactorRemoved(FromAdministrator):
    """Resets multi-factor authentication (MFA) for a user who has lost their device. Administrators only (rule 122)."""

    refusals = codes(
        no_factor=("Multi-factor authentication (MFA) is not set up for this account.", "No action is needed.")
    )
    sample = '{"account_id": "REG-1", "administrator": "admin@example.org", "reason": "Lost phone. We called back."}'

    reason: OrBlank[Prose] = None

    @property
    @override
    def is_withdrawal(self) -> bool:
        """Return True, because the message only takes access away."""
        return True


class AccountCaseClosed(FromAdministrator):
    """Closes the law enforcement case of a closed account, or of one that an administrator has suspended (rule 104).

    Patients' copies then list the accesses for the case, unless a colleague has an open case with the same number. Only
    administrators see the ``reason``. An active user closes a case with ``review.case_closed``.
    """

    refusals = codes(
        "case_not_open",
        user_keeps_case=(
            "The account is neither closed nor suspended by an administrator.",
            "Ask the user to close the case.",
        ),
    )
    sample = (
        '{"account_id": "REG-1", "administrator": "admin@example.org", "case_number": "2026-0417", '
        '"reason": "The agency confirmed that the investigation has ended."}'
    )

    case_number: ShortLine
    reason: Annotated[Prose, from_text(str.strip)]

    @property
    @override
    def is_withdrawal(self) -> bool:
        """Return True, because the message only takes access away."""
        return True


class AccountProfileChanged(FromUser):
    """Updates a user's name, phone number, workplace, pharmacy, job, specialty or employment status (rule 22).

    Omitted fields are left unchanged. Users who report that they have left their job or role are no longer eligible for access.
    """

    refusals = codes("account_closed")
    events = publishes("account.eligibility_in_question", "account.profile_changed")
    returns = ChangedProfile

    first_name: OrBlank[PersonName] = None
    last_name: OrBlank[PersonName] = None
    facility: OrBlank[Line] = None
    job: OrBlank[Line] = None
    employment: Literal["employed", "self_employed", "on_leave", "ended", "retired"] | None = None
    role: Literal["kept", "given_up"] | None = None
    phone: OrBlank[Phone] = None
    specialty: OrBlank[Line] = None
    ncpdp: OrBlank[Ncpdp] = None
    """The NCPDP number of the pharmacy where the user now works (rule 115)."""

    @model_validator(mode="after")
    def _require_a_change(self) -> AccountProfileChanged:
        changes = self.model_dump(exclude_none=True, exclude={"account_id"})
        if not changes:
            raise ValueError("must contain at least one change")
        return self


class AccountEligibilityKept(FromAdministrator):
    """Records an administrator's confirmation that a user is still eligible for access (rules 8, 22).

    This completes the eligibility review that begins when a user reports a change or is dropped from an agency's roster.
    """

    refusals = codes("nothing_to_look_at")


class AccountRenewalRecorded(FromAdministrator):
    """Records that a user has renewed their state controlled substance registration, before a license list shows it (rule 21).

    ``expires_on`` is the last valid day, and ``reason`` says how the administrator verified the renewal. This ends only a
    suspension for the expiration of that registration. A list with a later date takes precedence.
    """

    refusals = codes(
        "not_possible",
        "not_valid",
        "number_unknown",
        "superseded",
        credential_revoked=(
            "The licensing office has suspended or revoked the registration, or its holder has surrendered it.",
            "Ask the licensing office to report the registration as active.",
        ),
    )
    events = publishes("account.reinstated", "credential.changed")
    returns = StateOfAccount

    expires_on: Day
    reason: Prose


class AccountEmailChangeRequested(FromUser):
    """Submits a user's request to change the email address on their account (rule 22).

    The new address takes effect when the user opens the link that is sent to it.
    """

    rights = allow(account_id="active_holder")
    refusals = codes(
        "account_closed", "account_not_active", "address_in_use", "address_unchanged", "current_password_not_readable",
        "locked", "wrong",
    )  # fmt: skip
    events = publishes("account.locked")
    refuses_with = RefusedLogin

    new_email: Email
    current_password: OptionalSealed = None


class AccountEmailChangeConfirmed(Message):
    """Confirms a user's new email address after the user clicks the link that was sent to it (rules 22, 38 and 125).

    ``change_id`` and ``token`` come from the link.
    """

    about = "change_id"
    acted_by = person(change_id="account_holders")
    rights = allow(change_id="anyone")
    refusals = codes(
        "account_closed", "account_not_active", "address_in_use", "address_unchanged", "link_not_valid", "token_not_readable"
    )  # fmt: skip
    events = publishes("account.email_changed")
    returns = ConfirmedAddress

    change_id: Reference
    token: Sealed


class AccountEmailChangeStarted(FromAdministrator):
    """Lets an administrator change the email address of a user who cannot sign in (rule 125).

    The change takes effect after the user clicks the link sent to the new address and a second administrator approves it with
    ``account.change_decided``.
    """

    refusals = codes("account_closed", "address_in_use", "address_unchanged", "change_exists")
    sample = (
        '{"account_id": "REG-1", "administrator": "admin@example.org", "change_id": "C-3", '
        '"new_email": "robin@clinic.example.org", "reason": "She left her employer. We called back."}'
    )

    change_id: Reference
    new_email: Email
    reason: Prose


class ChangeOfUser(FromUser):
    """The base class of a user's change requests. A new request replaces a pending one for the same change."""

    rights = allow(account_id="active_holder")
    refusals = codes("account_not_active", "change_exists", "form_invalid", "number_in_use", "too_many_requests")

    change_id: Reference


class AccountRoleRequested(ChangeOfUser):
    """Submits a user's request for a different role. The current role applies until the request is approved (rule 125).

    ``applicant`` is the registration form for the new role, with the same name and date of birth as the approved form.
    """

    refusals = codes(
        "form_incomplete",
        "no_supervisors",
        "not_a_supervisor",
        "role_unknown",
        "supervisor_missing",
        "supervisor_unknown",
        role_not_offered=(
            "The account already has this role, or the current or requested role is an administrator role.",
            "An administrator account requires a separate registration.",
        ),
    )
    sample = (
        '{"account_id": "REG-1", "change_id": "C-1", "role": "State Police", "applicant": {"first_name": "Robin", '
        '"last_name": "Example", "phone": "860-555-0123", "agency_name": "Troop A", "badge_number": "4711"}}'
    )

    role: ShortLine
    applicant: Form
    supervisors: Supervisors = ()


class AccountDeaNumberRequested(ChangeOfUser):
    """Submits a user's request to add a DEA number to their account (rules 21 and 125)."""

    refusals = codes(
        number_not_needed=(
            "The DEA number is already on the account, or the user's role cannot prescribe.",
            "Check the number, or request a different role.",
        ),
    )
    sample = '{"account_id": "REG-1", "change_id": "C-2", "dea_number": "BE1234563"}'

    dea_number: ShortLine


class AccountChangeWithdrawn(FromUser):
    """Cancels a pending account change at the user's request (rule 125).

    This can be a change that the user requested, or an email address change that an administrator started.
    """

    refusals = codes("nothing_asked")
    sample = '{"account_id": "REG-1", "change_id": "C-1"}'

    change_id: Reference


class AccountChangeDecided(FromAdministrator):
    """Records an administrator's decision on a new role, DEA number or email address, or on a correction (rule 125).

    Set ``numbers_confirmed`` to true to confirm that an NPI or DEA number belongs to this user, even though it appears on a
    closed account under a different name (rule 3).
    """

    refusals = codes(
        "account_closed",
        "address_in_use",
        "address_unchanged",
        "form_incomplete",
        "not_ready",
        "nothing_asked",
        "number_in_use",
        "number_unknown",
        "numbers_not_confirmed",
        "superseded",
        same_administrator=(
            "The change must be approved by a second administrator who is independent of the one who started it.",
            "Ask another administrator to approve it, or list both administrators in the PMP_ADMINISTRATORS setting.",
        ),
    )
    events = publishes(
        "account.email_changed",
        "account.profile_changed",
        "account.reinstated",
        "account.suspended",
        role_changed={"account_id": "text", "role": "text"},
    )
    sample = '{"account_id": "REG-1", "administrator": "admin@example.org", "change_id": "C-1", "decision": "approve"}'

    change_id: Reference
    decision: Literal["approve", "reject"]
    reason: OrBlank[Prose] = None
    numbers_confirmed: bool | None = None

    @model_validator(mode="after")
    def _require_rejection_reason(self) -> AccountChangeDecided:
        if self.decision == "reject" and self.reason is None:
            raise ValueError("a rejection requires a reason (field reason)")
        return self


RemovableNumber = Literal["institution_dea_number", "institution_dea_suffix", "npi"]
"""The identifiers that a correction can remove from a form. A credential's number can only be replaced."""


class AccountCorrected(FromAdministrator):
    """Corrects a user's name or identifiers. Administrators only (rule 125).

    The user is notified of the reason. Omitted fields are left unchanged. If an identifier changes, the entire correction is
    pending until a second administrator sends ``account.change_decided``. A new correction replaces any pending one.

    ``removed`` lists the identifiers to remove, and ``removed_dea_numbers`` lists the additional DEA numbers to remove. Set
    ``numbers_confirmed`` to true to confirm that the identifiers belong to this user, even though they appear on a closed
    account (rule 3).
    """

    refusals = codes(
        "change_exists",
        "form_incomplete",
        "form_invalid",
        "number_in_use",
        "number_unknown",
        "numbers_not_confirmed",
        nothing_changed=("The account already has these values.", "No action is needed."),
    )
    events = publishes("account.profile_changed", "account.reinstated", "account.suspended")
    returns = StartedCorrection
    sample = '{"account_id": "REG-1", "administrator": "admin@example.org", "npi": "1234567893", "reason": "A typo."}'

    reason: Prose
    first_name: OrBlank[PersonName] = None
    last_name: OrBlank[PersonName] = None
    license_number: OrBlank[ShortLine] = None
    dea_number: OrBlank[ShortLine] = None
    institution_dea_number: OrBlank[ShortLine] = None
    institution_dea_suffix: OrBlank[ShortLine] = None
    npi: OrBlank[ShortLine] = None
    csp_number: OrBlank[ShortLine] = None
    removed: Annotated[tuple[RemovableNumber, ...], Items(3)] = ()
    removed_dea_numbers: Annotated[tuple[ShortLine, ...], Items(20)] = ()
    numbers_confirmed: bool | None = None


class AccountSuspended(FromAdministrator):
    """Suspends a user account. Administrators only (rule 20).

    The suspension ends at the start of the day given in ``until``. If you omit ``until``, the account stays suspended until an
    administrator reinstates it.
    """

    refusals = codes("not_possible", "until_is_past")
    events = publishes("account.suspended")
    returns = StateOfAccount

    ground: Ground
    reason: OrBlank[Prose] = None
    until: Day | None = None

    @property
    @override
    def is_withdrawal(self) -> bool:
        """Return True, because the message only takes access away."""
        return True


class AccountRevoked(FromAdministrator):
    """Revokes a user's access. Administrators only (rule 20)."""

    refusals = codes("not_possible")
    events = publishes("account.revoked")
    returns = StateOfAccount

    ground: Ground
    reason: OrBlank[Prose] = None

    @property
    @override
    def is_withdrawal(self) -> bool:
        """Return True, because the message only takes access away."""
        return True


class AccountDeactivated(FromAdministrator):
    """Deactivates a user account that is no longer needed. Administrators only (rule 20)."""

    refusals = codes("not_possible")
    events = publishes("account.deactivated")
    returns = StateOfAccount

    ground: Literal["on_request", "left_profession", "not_eligible", "other"]
    reason: OrBlank[Prose] = None

    @property
    @override
    def is_withdrawal(self) -> bool:
        """Return True, because the message only takes access away."""
        return True


class AccountReinstated(FromAdministrator):
    """Restores a user's access to their account. Administrators only (rule 20)."""

    refusals = codes("address_in_use", "credential_lapsed", "not_possible", "number_in_use")
    events = publishes("account.reinstated")
    returns = StateOfAccount

    reason: OrBlank[Prose] = None


class AccountTermsPublished(Message):
    """Publishes a new version of the terms of use, with its effective date and the text that users will see (rule 26)."""

    about = "version"
    rights = allow(administrator="administrator")
    refusals = codes("not_an_administrator", "not_valid", "version_exists")
    events = publishes("account.terms_published")

    version: ShortLine
    effective_on: Day
    administrator: Email
    text: LongProse | None = None


class AccountTermsCanceled(Message):
    """Cancels a version of the terms of use that has not taken effect yet (rule 26)."""

    about = "version"
    rights = allow(administrator="administrator")
    refusals = codes("not_an_administrator", "not_possible", "terms_unknown")

    version: ShortLine
    administrator: Email


class AccountTermsAccepted(FromUser):
    """Records that a user has accepted a version of the terms of use (rule 26)."""

    refusals = codes("terms_unknown")

    version: ShortLine
    accepted_at: Timestamp
