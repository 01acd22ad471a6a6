"""Load the user roles from ``roles.toml``: their required fields, conditions for approval, and permissions (rules 3–10).

The file has two tables. ``profile`` defines sets of values, and ``role`` maps each role's name to its profile, so that
similar roles share one. A site can override values and add roles in a file of its own.
"""

from __future__ import annotations

import re
import tomllib
from collections.abc import Iterator, Mapping
from functools import cache
from importlib import resources
from pathlib import Path
from typing import Any, Literal

from pydantic import BaseModel, ConfigDict, ValidationError, field_validator

from messages.errors import Malformed, Misconfigured
from messages.files.documents import parse_toml
from messages.registration import Applicant
from messages.values.typed import normalize_identifier

Credential = Literal["csp", "dea", "license"]
"""A state controlled substance registration (CSP), a federal one (DEA), or a professional license."""
History = Literal["treating", "animals", "investigator", "examiner", "administrator", "cards", "none"]
"""Which kind of patient report a role may see (rules 94–101)."""
_DASHES = re.compile(r"\s*[-‐‑‒–—―]\s*")


class Role(BaseModel):
    """One role: the required fields of its form, the conditions for approval, and its rights."""

    model_config = ConfigDict(frozen=True, extra="forbid")

    name: str
    profile: str
    group: Literal["Healthcare Professional", "Law Enforcement", "Other", "System Admin"]
    fields: tuple[str, ...]
    credentials: frozenset[Credential]  # the account is suspended when one of these expires (rule 21)
    documents: bool = False  # approval needs a notarized identity form and a photo ID (rule 4)
    supervisor: bool = False  # a supervisor must approve before an administrator does (rule 7)
    agency_list: bool = False  # the applicant must be on their law enforcement agency's list (rule 8)
    training: bool = False  # full access needs in-person training (rules 8, 9)
    authorised: bool = False  # the program manager must authorize the applicant (rule 10)
    queries: Literal["yes", "for_supervisor", "with_case", "registry", "no"]  # whether and how it may look up patients
    history: History = "none"
    delegates: bool = False  # users with this role may supervise delegates (rule 7)

    @field_validator("fields")
    @classmethod
    def _are_fields_of_the_form(cls, fields: tuple[str, ...]) -> tuple[str, ...]:
        if unknown := set(fields) - set(Applicant.model_fields):
            raise ValueError(f"the form has no field {', '.join(sorted(unknown))}")
        return fields

    @property
    def is_delegate(self) -> bool:
        """Return whether this role only acts for others (rule 7)."""
        return self.queries == "for_supervisor"

    @property
    def is_admin(self) -> bool:
        """Return whether users with this role are administrators (rules 6, 10)."""
        return self.group == "System Admin"

    @property
    def has_dea_number(self) -> bool:
        """Return whether users with this role prescribe under a DEA number: their own, or an institution's."""
        return not {"dea_number", "institution_dea_number"}.isdisjoint(self.fields)

    def missing(self, applicant: Applicant) -> tuple[str, ...]:
        """Return the required fields that are empty in the form (rule 3)."""
        return tuple(name for name in self.fields if getattr(applicant, name) is None)


class Roles:
    """The program's roles. A name is found with a hyphen or a dash, in upper or lower case."""

    def __init__(self, roles: Mapping[str, Role]) -> None:
        self._by_key = {_normalize_name(name): role for name, role in roles.items()}

    def __iter__(self) -> Iterator[Role]:
        return iter(self._by_key.values())

    def find(self, name: str) -> Role | None:
        """Return the role of this name, or None."""
        return self._by_key.get(_normalize_name(name))

    def needing(self, credential: str) -> tuple[str, ...]:
        """Return the names of the roles whose access depends on a kind of credential."""
        return tuple(role.name for role in self if credential in role.credentials)

    def needing_agency_list(self) -> tuple[str, ...]:
        """Return the names of the roles whose users must be on their agency's list (rule 8)."""
        return tuple(role.name for role in self if role.agency_list)

    def find_ignoring_punctuation(self, name: str) -> Role | None:
        """Return the role of this name, or else the only one that differs from it in punctuation alone."""
        if role := self.find(name):
            return role
        letters = normalize_identifier(name)
        matches = [role for role in self if normalize_identifier(role.name) == letters]
        return matches[0] if len(matches) == 1 else None

    def named(self, name: str) -> Role:
        """Return the role of an account or registration.

        Raises:
            Misconfigured: the site's file does not contain a role that is in use.
        """
        role = self.find(name)
        if role is None:
            raise Misconfigured("A role that is in use is no longer in the role table (PMP_ROLES_FILE).")
        return role


def _normalize_name(name: str) -> str:
    """Return a role's name in lowercase, with single spaces and with every dash written as a hyphen."""
    return _DASHES.sub("-", " ".join(name.split())).casefold()


@cache
def standard_roles() -> Roles:
    """Return the standard roles."""
    return _build_roles(tomllib.loads(resources.files("handlers.program").joinpath("roles.toml").read_text("utf-8")))


def load_roles(file: Path | None) -> Roles:
    """Return the standard roles with a site's changes.

    Raises:
        Misconfigured: the file cannot be read, or an entry is wrong.
    """
    if file is None:
        return standard_roles()
    standard = tomllib.loads(resources.files("handlers.program").joinpath("roles.toml").read_text("utf-8"))
    try:
        overrides = parse_toml(file.read_bytes())
    except OSError as error:
        raise Misconfigured(f"The role table cannot be read: {error.strerror}.") from None
    except Malformed as error:
        raise Misconfigured(f"The role table cannot be read. {error.text}") from None
    profiles = dict(standard["profile"])
    for name, profile in overrides.get("profile", {}).items():
        profiles[name] = {**profiles.get(name, {}), **profile}
    return _build_roles({"profile": profiles, "role": {**standard["role"], **overrides.get("role", {})}})


def _build_roles(table: Mapping[str, Any]) -> Roles:
    roles_by_name = {}
    for name, profile in table["role"].items():
        if profile not in table["profile"]:
            raise Misconfigured(f"The role {name} has a profile that is not defined in the role table.")
        try:
            roles_by_name[name] = Role(name=name, profile=profile, **table["profile"][profile])
        except ValidationError as error:
            location = ".".join(str(segment) for segment in error.errors()[0]["loc"])
            raise Misconfigured(f"The profile {profile} in the role table is invalid at {location}.") from None
    return Roles(roles_by_name)
