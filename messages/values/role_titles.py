"""Provide display titles for the roles whose names make sense only under a group heading. Messages and settings use the names."""

from typing import Final

_TITLES: Final = {
    "Local": "Local Law Enforcement Officer",
    "Parole": "Parole Officer",
    "DEA": "DEA Agent",
    "FBI": "FBI Agent",
}


def role_title(name: str) -> str:
    """Return what pages and emails call a role."""
    return _TITLES.get(name, name)
