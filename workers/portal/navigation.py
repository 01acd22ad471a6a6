"""Build the navigation menu from the user's permissions (``rights``)."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from messages.session import Right, SignedIn

_LINKS: Final[tuple[tuple[str, str, Right], ...]] = (
    ("Today", "/admin/today", "administer"),
    ("Registrations", "/admin/registrations", "administer"),
    ("Accounts", "/admin/accounts", "administer"),
    ("Account changes", "/admin/changes", "administer"),
    ("Agencies", "/admin/agencies", "administer"),
    ("Terms of use", "/admin/terms", "administer"),
    ("Patient search", "/search", "administer"),
    ("Merge or separate", "/admin/patients", "administer"),
    ("Patient’s copy", "/admin/copy", "administer"),
    ("Alerts about patients", "/alerts/posted", "administer"),
    ("Marijuana cards", "/admin/cards", "administer"),
    ("Pharmacies", "/admin/pharmacies", "administer"),
    ("Who looked", "/admin/searches", "administer"),
    ("Investigators’ requests", "/admin/requests", "administer"),
    ("Reports of misuse", "/admin/conduct", "administer"),
    ("Figures", "/admin/figures", "administer"),
    ("Help desk", "/admin/tickets", "support"),
    ("Search", "/search", "search"),
    ("My requests", "/requests", "search"),
    ("Cases", "/cases", "cases"),
    ("Search", "/search", "cases"),
    ("My requests", "/requests", "cases"),
    ("Reviews", "/reviews", "reviews"),
    ("Alerts", "/alerts", "reviews"),
    ("Delegates", "/delegates", "supervise"),
    ("Supervisors", "/delegates", "delegate"),
    ("Check a card", "/cards", "cards"),
    ("Dispensing reports", "/reports", "pharmacy"),
    ("Report one fill", "/reports/fill", "pharmacy"),
)
"""The label, path and required permission of each link. A user's first link is the home page."""
_GROUPS: Final = {
    "Users": ("Registrations", "Accounts", "Account changes", "Agencies", "Terms of use"),
    "Patients": ("Patient search", "Merge or separate", "Patient’s copy", "Alerts about patients", "Marijuana cards"),
    "Oversight": ("Who looked", "Investigators’ requests", "Reports of misuse", "Figures"),
}
"""The submenus, because an administrator has too many links for one row."""
_GROUP_OF: Final = {label: group for group, labels in _GROUPS.items() for label in labels}


def list_menu_links(user: SignedIn | None) -> list[tuple[str, str]]:
    """Return the label and path of each link in the user's menu."""
    if user is None:
        return []
    links = [(label, path) for label, path, right in _LINKS if right in user.rights]
    is_applicant = user.holder == "applicant"  # The user has no account yet, so the ID is that of a registration.
    if is_applicant and "registration" in user.rights:
        links.insert(0, ("My registration", f"/registrations/{user.id}"))
    if "search" in user.rights and "reviews" not in user.rights:
        links.append(("Alerts I posted", "/alerts/posted"))
    if {"search", "supervise", "cases"} & set(user.rights):
        links.append(("To do", "/to-do"))
    if "tickets" in user.rights:
        links.append(("My tickets", "/tickets"))
    return links


def group_links(links: Sequence[tuple[str, str]]) -> dict[str, list[tuple[str, str]]]:
    """Return the links under the entries of the menu's first row. A link without a group is an entry of its own."""
    entries: dict[str, list[tuple[str, str]]] = {}
    for label, path in links:
        entries.setdefault(_GROUP_OF.get(label, label), []).append((label, path))
    return entries


def current_link(links: Sequence[tuple[str, str]], here: str) -> str:
    """Return the path of the link to highlight: the longest prefix of the current path, or an empty string."""
    return max((path for _, path in links if f"{here}/".startswith(f"{path}/")), key=len, default="")


def get_home_path(user: SignedIn | None) -> str:
    """Return the page on which the user starts."""
    if user is None:
        return "/sign-in"
    return next((path for _, path in list_menu_links(user)), "/account")
