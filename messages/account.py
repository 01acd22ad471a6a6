"""Messages about the accounts of approved users: sign-in, passwords, profile changes and suspension (rules 20, 22, 26, 30–38).

A ``Sealed`` field is encrypted with the workers' public key. ``OrBlank`` makes a field optional and treats "" as missing.

Class attributes describe each message type (see ``Message``). ``rights`` is the role that the acting user must have;
``about`` is the field that identifies the audited record; ``builds_on`` is the field whose record must already exist;
``refusals`` lists the handler's error codes; ``events`` lists the events that it publishes; ``returns`` is the type of
the reply's result.

``acted_by`` maps each field that can identify the acting user to that user's group, such as ``account_holders``.
``refuses_with`` is the type of the result that some rejections carry.

``never_own`` keeps an administrator from deciding on their own account. A keyword of ``codes`` defines a new error code as
``(cause, remedy)``, and one of ``publishes`` defines a new event with the types of its fields. ``sample`` is a valid body for
the documentation.

Rule numbers refer to docs/rules.md.
"""

from __future__ import annotations

import json
from typing import Annotated, Literal

from pydantic import model_validator

from messages.message import (
    Day,
    Email,
    Items,
    Line,
    LongProse,
    Message,
    Moment,
    OptionalSealed,
    OrBlank,
    PersonName,
    Phone,
    Prose,
    Reference,
    Sealed,
    ShortLine,
    codes,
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
    """Someone tries to sign in with an email address and a password.

    The workers check the password, count failures and reply (rules 34–37). If ``session`` is set, a session begins, and
    applicants can sign in too (rule 120). ``code`` is required for an account with multi-factor authentication (rule
    122).
    """

    refusals = codes(
        "code_not_readable", "code_required", "code_unusable", "code_wrong", "expired", "locked", "not_active",
        "password_not_readable", "session_in_use", "session_over", "wrong",
    )  # fmt: skip
    events = publishes("account.locked")
    returns = LoginResult
    refuses_with = RefusedLogin

    password: Sealed
    session: SessionHash | None = None
    code: OptionalSealed = None


class AccountLoginSucceeded(FromAddress):
    """Someone signed in at a portal that checks passwords itself (rule 34)."""

    refusals = codes(
        "code_not_readable", "code_required", "code_unusable", "code_wrong", "expired", "locked", "not_active", "wrong",
    )  # fmt: skip
    events = publishes("account.locked")
    returns = AcceptedLogin
    refuses_with = RefusedLogin

    code: OptionalSealed = None


class AccountLoginFailed(FromAddress):
    """A sign-in failed at a portal that checks passwords itself (rule 37)."""

    refusals = codes("locked", "wrong")
    events = publishes("account.locked")
    refuses_with = RefusedLogin


class AccountPasswordResetRequested(FromAddress):
    """Someone requests a password reset link (rule 36).

    The reply is the same whether or not the address has an account.
    """

    refusals = codes("too_many_requests")
    events = publishes("account.password_reset_requested")


class AccountPasswordReset(Message):
    """Someone sets a new password through a reset link (rules 36 and 38).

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
    """A user sets a new password (rules 30, 31 and 38). A wrong ``current_password`` counts as a failed sign-in."""

    rights = allow(account_id="active_holder")
    refusals = codes(
        "account_closed", "account_not_active", "password_not_readable", "password_too_common", "password_too_weak",
        "password_unchanged", "superseded", "current_password_not_readable", "locked", "wrong",
    )  # fmt: skip
    events = publishes("account.locked", "account.password_set")
    refuses_with = RefusedLogin
    returns = StoredPassword

    password: Sealed
    set_at: Moment | None = None
    current_password: OptionalSealed = None


class AccountFactorAdded(FromUser):
    """A user enrolls an authenticator app for multi-factor authentication, and confirms it with a ``code`` (rule 122).

    The portal generates the ``seed`` (160 random bits in base32) and ten ``recovery_codes`` (80 random bits each,
    separated by spaces). Replacing an existing app requires ``current_password``. All of the account's sessions end,
    except ``session``.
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
            "The seed or the recovery codes are not in the required format.",
            "Use the format given in the error message.",
        ),
        seed_not_readable=(
            "The seed was encrypted with a different key, or for a different message.",
            "Encrypt it again.",
        ),
        recovery_codes_not_readable=(
            "The codes were encrypted with a different key, or for a different message.",
            "Encrypt them again.",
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
    """An administrator resets multi-factor authentication for a user who has lost the device (rule 122)."""

    refusals = codes(
        no_factor=("Multi-factor authentication (MFA) is not set up for this account.", "No action is needed.")
    )
    sample = '{"account_id": "REG-1", "administrator": "admin@example.org", "reason": "Lost phone. We called back."}'

    reason: OrBlank[Prose] = None


class AccountProfileChanged(FromUser):
    """A user reports a new name, phone number, workplace, job, specialty or employment status (rule 22).

    Omitted fields are left unchanged. A user who reports that the employment or the role has ended is no longer eligible.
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

    @model_validator(mode="after")
    def _require_a_change(self) -> AccountProfileChanged:
        changes = self.model_dump(exclude_none=True, exclude={"account_id"})
        if not changes:
            raise ValueError("must contain at least one change")
        return self


class AccountEligibilityKept(FromAdministrator):
    """An administrator confirms that a user is still eligible (rules 8, 22).

    This resolves the review that begins when the user reports a change, or is missing from an agency's list.
    """

    refusals = codes("nothing_to_look_at")


class AccountEmailChangeRequested(FromUser):
    """A user requests a new email address for the account (rule 22).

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
    """A user confirms a new email address through a link (rules 22, 38 and 125).

    ``change_id`` and ``token`` come from the link.
    """

    about = "change_id"
    acted_by = person(change_id="account_holders")
    rights = allow(change_id="anyone")
    refusals = codes("account_closed", "address_in_use", "address_unchanged", "link_not_valid", "token_not_readable")
    events = publishes("account.email_changed")
    returns = ConfirmedAddress

    change_id: Reference
    token: Sealed


class AccountEmailChangeStarted(FromAdministrator):
    """An administrator starts an email address change for a user who cannot sign in (rule 125).

    It takes effect once the link sent to the new address is opened and a second administrator has approved it.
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
    """A user requests another role, and keeps the current one until the decision (rule 125).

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
    """A user requests that a DEA number be added to the account (rules 21 and 125)."""

    refusals = codes(
        number_not_needed=(
            "The account already has this number, or its role does not prescribe.",
            "Check the number, or request a different role.",
        ),
    )
    sample = '{"account_id": "REG-1", "change_id": "C-2", "dea_number": "BE1234563"}'

    dea_number: ShortLine


class AccountChangeWithdrawn(FromUser):
    """A user withdraws a change request, or cancels an email change that an administrator started (rule 125)."""

    refusals = codes("nothing_asked")
    sample = '{"account_id": "REG-1", "change_id": "C-1"}'

    change_id: Reference


class AccountChangeDecided(FromAdministrator):
    """An administrator approves or rejects a new role, DEA number or email address, or a correction (rule 125).

    Set ``numbers_confirmed`` to confirm that an NPI or DEA number belongs to this user, although a closed account had it
    under another name (rule 3).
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
        same_administrator=(
            "This change requires two independent administrators, and one person could control both of these accounts.",
            "Ask another administrator to approve it, or list both in PMP_ADMINISTRATORS.",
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
    """An administrator corrects a user's name or identifiers, and the user is told the reason (rule 125).

    If an identifier changes, the whole correction is pending until a second administrator sends
    ``account.change_decided``. It replaces any correction that is already pending. Omitted fields are left unchanged.

    ``removed`` lists identifiers to remove from the form, and ``removed_dea_numbers`` additional DEA numbers to remove.
    Set ``numbers_confirmed`` to confirm that identifiers which a closed account had belong to this user (rule 3).
    ``csp_number`` is the state's controlled substance registration.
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
    """An administrator suspends an account (rule 20).

    The suspension ends at the start of the date ``until``. Without that date, it lasts until an administrator ends it.
    ``ground`` is the category of the reason.
    """

    refusals = codes("not_possible", "until_is_past")
    events = publishes("account.suspended")
    returns = StateOfAccount

    ground: Ground
    reason: OrBlank[Prose] = None
    until: Day | None = None


class AccountRevoked(FromAdministrator):
    """An administrator revokes an account (rule 20)."""

    refusals = codes("not_possible")
    events = publishes("account.revoked")
    returns = StateOfAccount

    ground: Ground
    reason: OrBlank[Prose] = None


class AccountDeactivated(FromAdministrator):
    """An administrator deactivates an account that is no longer needed (rule 20)."""

    refusals = codes("not_possible")
    events = publishes("account.deactivated")
    returns = StateOfAccount

    ground: Literal["on_request", "left_profession", "not_eligible", "other"]
    reason: OrBlank[Prose] = None


class AccountReinstated(FromAdministrator):
    """An administrator restores an account's access (rule 20)."""

    refusals = codes("address_in_use", "credential_lapsed", "not_possible", "number_in_use")
    events = publishes("account.reinstated")
    returns = StateOfAccount

    reason: OrBlank[Prose] = None


class AccountTermsPublished(Message):
    """An administrator publishes new terms of use, which take effect on a date (rule 26). ``text`` is what users read."""

    about = "version"
    rights = allow(administrator="administrator")
    refusals = codes("not_an_administrator", "version_exists")
    events = publishes("account.terms_published")

    version: ShortLine
    effective_on: Day
    administrator: Email
    text: LongProse | None = None


class AccountTermsAccepted(FromUser):
    """A user accepted a version of the terms of use (rule 26)."""

    refusals = codes("terms_unknown")

    version: ShortLine
    accepted_at: Moment
