"""The row of the list ``programme``: what a portal must know before anybody has signed in."""

from __future__ import annotations

from typing import Literal

from messages.history_report import Shown

Step = Literal["documents", "supervisor", "agency_list", "authorisation", "training"]


class OfferedRole(Shown):
    """A role for which one can register. ``fields`` are the required fields of its form, besides the name (rule 3).

    ``steps`` are what it needs besides a confirmed address and an administrator's approval (rules 4, 7, 8, 10).
    """

    name: str
    group: str
    fields: tuple[str, ...]
    steps: tuple[Step, ...]


class PasswordRules(Shown):
    """What a password must contain, in words for the user, and for how many days it works (rules 30, 32)."""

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
    """The program as its settings describe it. ``terms_version`` is missing while no terms are in force.

    ``state`` is the postal code of the program's state, such as CT.
    """

    office: Office | None = None
    roles: tuple[OfferedRole, ...]
    password: PasswordRules
    terms_version: str | None = None
    time_zone: str
    veterinarian_report_days: int | None = None
    state: str | None = None
