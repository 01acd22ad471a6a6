"""Messages about the access of approved users (rules 20, 22, 26 and 30–38)."""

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
"""The reason why an administrator takes access away (rule 20)."""


class FromAddress(Message):
    """The base class of messages from someone who gives an e-mail address."""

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
    """Someone tries to log in with an e-mail address and a password.

    The workers check the password, count failures and answer (rules 34–37). With ``session``, a session begins, and applicants
    can sign in, too (rule 120). ``code`` is for an account with a second factor (rule 122).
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
    """Someone logged in at a portal that checks passwords itself (rule 34)."""

    refusals = codes(
        "code_not_readable", "code_required", "code_unusable", "code_wrong", "expired", "locked", "not_active", "wrong",
    )  # fmt: skip
    events = publishes("account.locked")
    returns = AcceptedLogin
    refuses_with = RefusedLogin

    code: OptionalSealed = None


class AccountLoginFailed(FromAddress):
    """A login failed at a portal that checks passwords itself (rule 37)."""

    refusals = codes("locked", "wrong")
    events = publishes("account.locked")
    refuses_with = RefusedLogin


class AccountPasswordResetRequested(FromAddress):
    """Someone asks for a link to set a new password (rule 36).

    The answer is the same for known and unknown addresses.
    """

    refusals = codes("too_many_requests")
    events = publishes("account.password_reset_requested")


class AccountPasswordReset(Message):
    """Someone set a new password through a link (rules 36 and 38)."""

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
    """A user set a new password (rules 30, 31 and 38). A wrong ``current_password`` counts as a failed login."""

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
    """A user set up an authenticator app, and proves it with a ``code`` (rule 122).

    The portal makes the ``seed`` (160 random bits in base32) and ten ``recovery_codes`` (each 80 random bits, separated by
    spaces). Replacing a factor needs ``current_password``. All sessions of the account end, except ``session``.
    """

    rights = allow(account_id="active_holder")
    refusals = codes(
        "account_not_active", "code_not_readable", "code_wrong", "current_password_not_readable", "field_missing", "locked",
        "wrong",
        factor_too_weak=("The seed or the recovery codes do not have the required form.", "The text names the form."),
        seed_not_readable=("The seed was encrypted with another key, or for another message.", "Encrypt it again."),
        recovery_codes_not_readable=("The codes were encrypted with another key, or for another message.", "Encrypt them again."),
    )  # fmt: skip
    events = publishes("account.locked")
    refuses_with = RefusedLogin
    sample = json.dumps({"account_id": "REG-1"} | dict.fromkeys(("seed", "code", "recovery_codes"), f"k1.{'A' * 96}"))

    seed: Sealed
    code: Sealed
    recovery_codes: Sealed
    session: SessionHash | None = None
    current_password: OptionalSealed = None


class AccountFactorRemoved(FromAdministrator):
    """An administrator removes the second factor of a user who has lost it (rule 122)."""

    refusals = codes(no_factor=("The account has no second factor.", "There is nothing to do."))
    sample = '{"account_id": "REG-1", "administrator": "admin@example.org", "reason": "Lost phone. We called back."}'

    reason: OrBlank[Prose] = None


class AccountProfileChanged(FromUser):
    """A user reports a new name, phone number, workplace, job, specialty or employment (rule 22).

    Fields without a value stay as they are. A user who reports the end of the employment or role is no longer eligible.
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
    def _reports_something(self) -> AccountProfileChanged:
        given = self.model_dump(exclude_none=True, exclude={"account_id"})
        if not given:
            raise ValueError("reports no change")
        return self


class AccountEligibilityKept(FromAdministrator):
    """An administrator keeps an account whose user reported a change, or is missing from an agency's list (rules 8, 22)."""

    refusals = codes("nothing_to_look_at")


class AccountEmailChangeRequested(FromUser):
    """A user asks to change the account's e-mail address (rule 22).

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
    """A user confirmed a new e-mail address through a link (rules 22, 38 and 125)."""

    about = "change_id"
    acted_by = person(change_id="account_holders")
    rights = allow(change_id="anyone")
    refusals = codes("account_closed", "address_in_use", "address_unchanged", "link_not_valid", "token_not_readable")
    events = publishes("account.email_changed")
    returns = ConfirmedAddress

    change_id: Reference
    token: Sealed


class AccountEmailChangeStarted(FromAdministrator):
    """An administrator starts a change of address for a user who cannot sign in (rule 125).

    It takes effect when the link to the new address is opened, and a second administrator has approved it.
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
    """The base class of a user's requests. One replaces an open request about the same matter."""

    rights = allow(account_id="active_holder")
    refusals = codes("account_not_active", "change_exists", "form_invalid", "number_in_use", "too_many_requests")

    change_id: Reference


class AccountRoleRequested(ChangeOfUser):
    """A user asks for another role, and keeps the present one until the decision (rule 125).

    ``applicant`` is the form of the new role, with the name and birth date of the approved form.
    """

    refusals = codes(
        "form_incomplete", "no_supervisors", "not_a_supervisor", "role_unknown", "supervisor_missing", "supervisor_unknown",
        role_not_offered=(
            "The account has this role, or one of the two is an administrator's.",
            "An administrator's account needs a registration of its own.",
        ),
    )  # fmt: skip
    sample = (
        '{"account_id": "REG-1", "change_id": "C-1", "role": "State Police", "applicant": {"first_name": "Robin", '
        '"last_name": "Example", "phone": "860-555-0123", "agency_name": "Troop A", "badge_number": "4711"}}'
    )

    role: ShortLine
    applicant: Form
    supervisors: Supervisors = ()


class AccountDeaNumberRequested(ChangeOfUser):
    """A user asks to add a DEA number to those that the account has (rules 21 and 125)."""

    refusals = codes(
        number_not_needed=(
            "The account has this number, or its role does not prescribe.",
            "Check the number, or ask for another role.",
        ),
    )  # fmt: skip
    sample = '{"account_id": "REG-1", "change_id": "C-2", "dea_number": "BE1234563"}'

    dea_number: ShortLine


class AccountChangeWithdrawn(FromUser):
    """A user withdraws a request, or stops a change of address that an administrator started (rule 125)."""

    refusals = codes("nothing_asked")
    sample = '{"account_id": "REG-1", "change_id": "C-1"}'

    change_id: Reference


class AccountChangeDecided(FromAdministrator):
    """An administrator approves or rejects a new role, DEA number or address, or a correction of numbers (rule 125).

    ``numbers_confirmed`` says that an NPI or DEA number of a closed account under another name is this user's (rule 3).
    """

    refusals = codes(
        "account_closed", "address_in_use", "address_unchanged", "form_incomplete", "not_ready", "nothing_asked",
        "number_in_use", "number_unknown", "numbers_not_confirmed",
        same_administrator=(
            "This change needs two administrators, and one person could be behind both of these.",
            "Let another administrator approve it, or name both in PMP_ADMINISTRATORS.",
        ),
    )  # fmt: skip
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
    def _says_why(self) -> AccountChangeDecided:
        if self.decision == "reject" and self.reason is None:
            raise ValueError("a rejection needs a reason (field reason)")
        return self


RemovableNumber = Literal["institution_dea_number", "institution_dea_suffix", "npi"]
"""The numbers that a correction can take off a form. That of a credential can only be replaced."""


class AccountCorrected(FromAdministrator):
    """An administrator corrects a user's name or numbers, and the user gets the reason (rule 125).

    If it changes a number, the whole correction waits for ``account.change_decided`` from a second administrator, and replaces
    one that waits already. Fields without a value stay as they are.
    ``removed`` names numbers to take off the form, and ``removed_dea_numbers``
    further DEA numbers. ``numbers_confirmed`` says that numbers which a closed account had are this user's (rule 3).
    """

    refusals = codes(
        "change_exists", "form_incomplete", "form_invalid", "number_in_use", "number_unknown", "numbers_not_confirmed",
        nothing_changed=("The account has these values already.", "There is nothing to do."),
    )  # fmt: skip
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

    The suspension ends at the start of the date ``until``. Without a date it lasts until an administrator ends it.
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
    """An administrator gives access back to an account (rule 20)."""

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
