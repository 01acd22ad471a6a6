"""Messages about portal sessions (rules 120 and 121). The workers store sessions, so all of a portal's processes share them."""

import hashlib
from datetime import date
from typing import Annotated, Literal

from messages.message import Email, Items, Message, Part, Reference, Result, Sealed, ShortLine, codes, publishes
from messages.results import DisallowedQuery, RefusedLogin
from messages.rights import allow
from messages.values.formats import Format

__all__ = [
    "Launched",
    "LoginResult",
    "Right",
    "SessionChecked",
    "SessionCodeEntered",
    "SessionEnded",
    "SessionHash",
    "SessionLaunched",
    "SessionLinkOpened",
    "SessionLinkRequested",
    "SignedIn",
    "UserIdentifier",
    "session_hash",
]

SessionHash = Annotated[str, Format(r"^[0-9a-f]{64}$", "must be 64 lowercase hexadecimal digits (0 to 9, a to f)")]
"""The SHA-256 of a session's secret, in hex. The portal makes the secret from 256 random bits, and only the browser keeps it."""

Right = Literal[
    "registration", "tickets", "pharmacy", "search", "reviews", "supervise", "delegate", "cases", "cards", "support",
    "administer",
]  # fmt: skip
"""A permission, which tells the portal what to offer a user. The workers still authorize each message."""


def session_hash(secret: str) -> str:
    """Return what a portal sends in place of a session's secret."""
    return hashlib.sha256(secret.encode()).hexdigest()


class SignedIn(Result):
    """The user of a session."""

    holder: Literal["account", "applicant", "link"]
    """An approved user, someone whose registration is pending, or someone who opened a one-time link."""
    id: str | None = None
    """The account or registration ID. A user of a one-time link has none."""
    name: str | None = None
    address: str
    """The user's email address."""
    role: str | None = None
    """The account's role, or the role that the applicant requested."""
    history: str = "none"
    """The role's access to patient data: treating, animals, investigator, examiner, administrator, cards or none.

    A delegate has only what the supervisors have.
    """
    rights: tuple[Right, ...] = ()
    """The user's permissions. Empty while `factor` is `needed`."""
    grounds: tuple[str, ...] | None = None
    """Opaque texts for what a delegate's or investigator's reports rest on. If one disappears, discard the cached reports."""
    is_limited: bool = False
    """Whether the user must still complete training."""
    has_prescriber_number: bool | None = None
    """Whether a user with the permission `search` has a DEA number or NPI, which their own prescribing history requires."""
    is_npi_missing: bool | None = None
    """True for a prescriber whose due reviews and clinical alerts may be incomplete until the account has an NPI."""
    is_verified: bool = True
    """False for an applicant who has not confirmed the address."""
    needs_admin_account: bool = False
    """Whether the site's settings list this address as an administrator. That grants nothing without an account."""
    terms_to_accept: str | None = None
    """The version of the terms that the user must accept first."""
    password_expires_on: date | None = None
    days_left: int | None = None
    """Days until the password expires."""
    remind: bool = False
    """Whether to remind the user that the password expires soon."""
    factor: Literal["none", "needed", "enrolled"] = "none"
    """The state of multi-factor authentication. If it is `needed`, offer nothing but `account.factor_added`."""
    recovery_codes_left: int | None = None
    seconds_left: int
    """The session ends after this time, unless it is checked again."""


class LoginResult(Result):
    """A successful sign-in. An applicant gets only `user`."""

    account_id: str | None = None
    role: str | None = None
    password_expires_on: date | None = None
    days_left: int | None = None
    remind: bool = False
    terms_to_accept: str | None = None
    user: SignedIn | None = None
    """Only for a login with `session`."""


class SessionChecked(Message):
    """Validates a session, returns its user and resets the idle timeout. Send it before serving each page (rule 120).

    ``request_id`` is required for a session launched from an EHR, and is not allowed for any other session (rule 123).
    """

    after_failover = "momentary"
    # An empty ``about`` means that no record is audited. ``allow()`` without arguments means that the message names no acting
    # user, so only the broker user needs permission.
    about = ""
    rights = allow()
    refusals = codes(session_over=("The session is invalid or has expired.", "Ask the user to sign in again."))
    returns = SignedIn
    sample = f'{{"session": "{session_hash("sample")}"}}'

    session: SessionHash
    request_id: Reference | None = None


class SessionEnded(Message):
    """Signs a user out. The message is accepted even if the session has already ended (rule 120)."""

    after_failover = "momentary"
    about = ""
    rights = allow()
    sample = SessionChecked.sample

    session: SessionHash


class SessionCodeEntered(Message):
    """Submits the verification code for a sign-in that returned ``code_required`` in the last ten minutes (rule 122).

    Use the same ``session`` value as in the sign-in attempt. ``code`` is a code from the authenticator app or a recovery code.
    """

    after_failover = "momentary"
    about = ""
    rights = allow()
    refusals = codes("code_not_readable", "code_unusable", "code_wrong", "locked", "session_over")
    events = publishes("account.locked")
    returns = LoginResult
    refuses_with = RefusedLogin
    sample = f'{{"session": "{session_hash("sample")}", "code": "k1.{"A" * 96}"}}'

    session: SessionHash
    code: Sealed


class SessionLinkRequested(Message):
    """Emails a one-time link for viewing help desk tickets and pharmacy submissions without a password (rule 121).

    The response is the same whether or not the address is known.
    """

    after_failover = "momentary"
    about = "address"
    rights = allow(address="anyone")
    refusals = codes("too_many_requests")
    sample = '{"address": "robin@example.org"}'

    address: Email


class SessionLinkOpened(Message):
    """Starts a session from a one-time link, limited to the recipient's tickets and pharmacy submissions (rule 121)."""

    after_failover = "momentary"
    about = "link_id"
    rights = allow(link_id="anyone")
    refusals = codes("link_not_valid", "session_in_use", "session_over", "token_not_readable")
    returns = SignedIn
    sample = f'{{"link_id": "9b1e", "token": "k1.{"A" * 96}", "session": "{session_hash("sample")}"}}'

    link_id: Reference
    token: Sealed
    session: SessionHash


class UserIdentifier(Part):
    """A practitioner's account ID, NPI, DEA number or state license (rule 94)."""

    system: Literal[
        "urn:pmp:account",
        "http://hl7.org/fhir/sid/us-npi",
        "http://terminology.hl7.org/NamingSystem/usdeanumber",
        "license",
    ]
    value: Reference


class Launched(Result):
    """A successful EHR launch."""

    user: SignedIn
    """The user, who has no permissions, because the session can open only its own request."""
    on_behalf_of: str | None = None
    """The supervisor of a delegate."""


class SessionLaunched(Message):
    """Starts a session for a user who opens a patient report from the patient's chart in an EHR (rule 123).

    Verify the EHR's ID token before you send this message, and set ``subject`` to its ``sub`` claim. The session is limited to
    one new patient search, identified by ``request_id``. To identify the user by license number, also send ``last_names``.

    If the reply's user has ``terms_to_accept``, the search is rejected until you send ``account.terms_accepted``.
    """

    after_failover = "momentary"
    about = ""
    rights = allow()
    refusals = codes(
        "account_not_active",
        "session_in_use",
        "session_over",
        "training_missing",
        launch_used=(
            "The session or request for this EHR launch has already been used.",
            "Start a new launch from the EHR.",
        ),
        not_treating=(
            "Only users whose role involves treating patients can search from an EHR.",
            "Ask the user to search in the PMP portal instead of the EHR.",
        ),
        supervisor_unclear=(
            "The delegate has no active supervisor, or has more than one.",
            "Ask the user to search in the PMP portal instead of the EHR.",
        ),
        user_unclear=(
            "The user identifiers from the EHR match more than one account.",
            "Correct the identifiers, or call the program office.",
        ),
    )
    returns = Launched
    refuses_with = DisallowedQuery
    sample = (
        f'{{"session": "{session_hash("sample")}", "request_id": "launch-4711", "ehr": "mercy", "subject": "u-17", '
        '"identifiers": [{"system": "http://hl7.org/fhir/sid/us-npi", "value": "1234567893"}], "last_names": ["Birch"]}'
    )

    session: SessionHash
    request_id: Reference
    ehr: Reference
    subject: Annotated[str, Format(r"^[ -~]{1,255}$", "must have 1 to 255 printable ASCII characters")]
    identifiers: Annotated[tuple[UserIdentifier, ...], Items(100, least=1)]
    last_names: Annotated[tuple[ShortLine, ...], Items(100)] = ()
