"""Messages about the sessions of portals (rules 120 and 121). The workers store them, so every process of a portal knows them."""

from __future__ import annotations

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

SessionHash = Annotated[
    str, Format(r"^[0-9a-f]{64}$", "must have 64 hexadecimal digits in lower case (0 to 9, a to f)")
]
"""The SHA-256 of a session's secret, in hex. The portal makes the secret from 256 random bits, and only the browser keeps it."""

Right = Literal[
    "registration", "tickets", "pharmacy", "search", "reviews", "supervise", "delegate", "cases", "cards", "support",
    "administer",
]  # fmt: skip
"""What a portal can offer a user. The workers still check each message."""


def session_hash(secret: str) -> str:
    """Return what a portal sends in place of a session's secret."""
    return hashlib.sha256(secret.encode()).hexdigest()


class SignedIn(Result):
    """The user of a session."""

    holder: Literal["account", "applicant", "link"]
    """An approved user, someone whose registration is pending, or someone who opened a one-time link."""
    id: str | None = None
    """The account or registration. The holder of a link has none."""
    name: str | None = None
    address: str
    role: str | None = None
    """The role of the account, or the one that the applicant asked for."""
    history: str = "none"
    """What the role sees of patients: treating, animals, investigator, examiner, administrator, cards or none."""
    rights: tuple[Right, ...] = ()
    """Empty while `factor` is `needed`."""
    is_limited: bool = False
    """Whether the account still needs a training."""
    is_verified: bool = True
    """False for an applicant who has not confirmed the address."""
    needs_admin_account: bool = False
    """Whether the site names this address as an administrator. That gives no rights without an account."""
    terms_to_accept: str | None = None
    """The version of the terms that the user must accept first."""
    password_expires_on: date | None = None
    days_left: int | None = None
    """Days until the password expires."""
    remind: bool = False
    """Whether to remind the user of that."""
    factor: Literal["none", "needed", "enrolled"] = "none"
    """The second factor. If it is `needed`, offer nothing but `account.factor_added`."""
    recovery_codes_left: int | None = None
    seconds_left: int
    """The session ends after this time, unless it is checked again."""


class LoginResult(Result):
    """An accepted login. An applicant gets only `user`."""

    account_id: str | None = None
    role: str | None = None
    password_expires_on: date | None = None
    days_left: int | None = None
    remind: bool = False
    terms_to_accept: str | None = None
    user: SignedIn | None = None
    """Only for a login with `session`."""


class SessionChecked(Message):
    """A portal asks who uses a session, before each page. That counts as activity (rule 120).

    The session of a launch needs its ``request_id``, and no other session takes one (rule 123).
    """

    about = ""
    rights = allow()
    refusals = codes(session_over=("The session is unknown, or it has ended.", "Let the user sign in again."))
    returns = SignedIn
    sample = f'{{"session": "{session_hash("sample")}"}}'

    session: SessionHash
    request_id: Reference | None = None


class SessionEnded(Message):
    """A user signed out. It is accepted even if the session is over (rule 120)."""

    about = ""
    rights = allow()
    sample = SessionChecked.sample

    session: SessionHash


class SessionCodeEntered(Message):
    """A user completes a login that was refused with `code_required`, within ten minutes (rule 122).

    ``session`` is that of the login. ``code`` comes from the authenticator app, or it is a recovery code.
    """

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
    """Someone who cannot sign in asks for a one-time link to their tickets and pharmacy reports (rule 121).

    The answer is the same for known and unknown addresses.
    """

    about = "address"
    rights = allow(address="anyone")
    refusals = codes("too_many_requests")
    sample = '{"address": "robin@example.org"}'

    address: Email


class SessionLinkOpened(Message):
    """Someone opened a one-time link. Its session has only the tickets and pharmacy reports of the address (rule 121)."""

    about = "link_id"
    rights = allow(link_id="anyone")
    refusals = codes("link_not_valid", "session_in_use", "session_over", "token_not_readable")
    returns = SignedIn
    sample = f'{{"link_id": "9b1e", "token": "k1.{"A" * 96}", "session": "{session_hash("sample")}"}}'

    link_id: Reference
    token: Sealed
    session: SessionHash


class UserIdentifier(Part):
    """Name a practitioner by an account's id, an NPI, a DEA number or a state license (rule 94)."""

    system: Literal[
        "urn:pmp:account",
        "http://hl7.org/fhir/sid/us-npi",
        "http://terminology.hl7.org/NamingSystem/usdeanumber",
        "license",
    ]
    value: Reference


class Launched(Result):
    """An accepted launch."""

    user: SignedIn
    """It has no rights, because the session opens only its request."""
    on_behalf_of: str | None = None
    """The supervisor of a delegate."""


class SessionLaunched(Message):
    """A health record system has signed in a user who opens the report from a patient's chart (rule 123).

    The sender has checked that system's ID token, whose ``sub`` is ``subject``. The session opens only the new request
    ``request_id``. A license counts only with one of the ``last_names``.
    """

    about = ""
    rights = allow()
    refusals = codes(
        "account_not_active",
        "session_in_use",
        "session_over",
        launch_used=("The session or the request of this launch was used before.", "Begin a new launch."),
        not_treating=("The user's role treats no patients or animals.", "Use the portal."),
        supervisor_unclear=("The delegate has no active supervisor, or several.", "Use the portal."),
        terms_not_accepted=("The user has not accepted the terms in force.", "Accept them in the portal."),
        user_unclear=("The identifiers fit several accounts.", "Correct them, or call the program office."),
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
