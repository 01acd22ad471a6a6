"""The row of the list ``programme``: what a portal must know before anybody has signed in."""

from typing import Literal

from messages.history_report import Shown

# These are the steps that a role can require of an applicant. "agency_list" is being on an agency's staff list, and
# "authorisation" is the program manager's authorization.
Step = Literal["documents", "supervisor", "agency_list", "authorisation", "training"]


class OfferedRole(Shown):
    """A role that users can register for. ``fields`` are its form's required fields, besides the name (rule 3).

    ``steps`` are its requirements besides a verified email address and an administrator's approval (rules 4, 7, 8, 10).
    """

    name: str
    group: str
    fields: tuple[str, ...]
    steps: tuple[Step, ...]


class PasswordRules(Shown):
    """The password policy (rules 30, 32). ``needs`` lists the requirements for display, and ``days`` is the lifetime."""

    length_min: int
    needs: tuple[str, ...]
    days: int


class Office(Shown):
    """The program's name and contact. ``identity_form_url`` is the address of the blank identity form (rule 4)."""

    programme_name: str
    programme_short: str
    name: str
    email: str
    phone: str
    fax: str | None = None
    identity_form_url: str | None = None


class ListedProgramme(Shown):
    """The program's public settings. ``terms_version`` is absent while no terms of use are in effect.

    ``state`` is the postal code of the program's state, such as CT. ``reportable_drugs`` names the drugs that dispensers
    must report.
    """

    office: Office | None = None
    roles: tuple[OfferedRole, ...]
    password: PasswordRules
    terms_version: str | None = None
    time_zone: str
    veterinarian_report_days: int | None = None
    state: str | None = None
    reportable_drugs: str | None = None
