"""Build the navigation menu from the user's permissions (``rights``)."""

from collections.abc import Sequence
from typing import Final

from messages.session import Right, SignedIn

_LINKS: Final[tuple[tuple[str, str, Right], ...]] = (
    ("Dashboard", "/admin/today", "administer"),
    ("Registrations", "/admin/registrations", "administer"),
    ("Accounts", "/admin/accounts", "administer"),
    ("Account changes", "/admin/changes", "administer"),
    ("Agencies", "/admin/agencies", "administer"),
    ("Terms of use", "/admin/terms", "administer"),
    ("Patient search", "/search", "administer"),
    ("Patient matching", "/admin/patients", "administer"),
    ("Patient record requests", "/admin/copy", "administer"),
    ("Patient alerts", "/alerts/posted", "administer"),
    ("Medical marijuana cards", "/admin/cards", "administer"),
    ("Pharmacies", "/admin/pharmacies", "administer"),
    ("Search audit", "/admin/searches", "administer"),
    ("Law enforcement requests", "/admin/requests", "administer"),
    ("Complaints", "/admin/conduct", "administer"),
    ("Statistics", "/admin/figures", "administer"),
    ("Help desk", "/admin/tickets", "support"),
    ("Patient search", "/search", "search"),
    ("Schedule", "/schedule", "search"),
    ("Request history", "/requests", "search"),
    ("Cases", "/cases", "cases"),
    ("Patient search", "/search", "cases"),
    ("Request history", "/requests", "cases"),
    ("Reviews due", "/reviews", "reviews"),
    ("Clinical alerts", "/alerts", "reviews"),
    ("Delegates", "/delegates", "supervise"),
    ("Supervisors", "/delegates", "delegate"),
    ("Verify a card", "/cards", "cards"),
    ("Submissions", "/reports", "pharmacy"),
    ("Enter a prescription", "/reports/fill", "pharmacy"),
)
"""The label, path and required permission of each link. A user's first link is the home page."""
_REPORT_PATHS: Final = ("/search", "/activity", "/cases/activity", "/admin/copy", "/admin/searches")
"""These pages, and those below them, need a role that has patient reports."""
_GROUPS: Final = {
    "Users": ("Registrations", "Accounts", "Account changes", "Agencies", "Terms of use"),
    "Patients": (
        "Patient search",
        "Patient matching",
        "Patient record requests",
        "Patient alerts",
        "Medical marijuana cards",
    ),
    "Oversight": ("Search audit", "Law enforcement requests", "Complaints", "Statistics"),
}
"""The submenus, because an administrator has too many links for one row."""
_GROUP_OF: Final = {label: group for group, labels in _GROUPS.items() for label in labels}


def lacks_reports_for(user: SignedIn, path: str) -> bool:
    """Return whether the workers would refuse this page's reports. Repeated refusals open a misconduct case (rule 116)."""
    if "search" in user.rights or not path.startswith(_REPORT_PATHS):
        return False
    # Law enforcement can prepare its cases before the training, and the search tells it what is missing.
    return user.history in ("cards", "none") or (user.is_limited and "cases" not in user.rights)


def list_menu_links(user: SignedIn | None) -> list[tuple[str, str]]:
    """Return the label and path of each link in the user's menu."""
    if user is None:
        return []
    links = [
        (label, path) for label, path, right in _LINKS if right in user.rights and not lacks_reports_for(user, path)
    ]
    is_applicant = user.holder == "applicant"  # The user has no account yet, so the ID is that of a registration.
    if is_applicant and "registration" in user.rights:
        links.insert(0, ("My registration", f"/registrations/{user.id}"))
    # Users with the permission "reviews" have the link "Clinical alerts" instead.
    if "search" in user.rights and "reviews" not in user.rights:
        links.append(("Patient alerts", "/alerts/posted"))
    if user.is_limited or {"search", "supervise", "cases"} & set(user.rights):
        links.append(("Tasks", "/to-do"))
    if "tickets" in user.rights:
        links.append(("My tickets", "/tickets"))
    return links


def group_links(links: Sequence[tuple[str, str]]) -> dict[str, list[tuple[str, str]]]:
    """Return the links under the entries of the menu's first row. A link without a group is an entry of its own."""
    # Other users share some labels with administrators, but their links fit into one row.
    group_of = _GROUP_OF if any(path == "/admin/today" for _, path in links) else {}
    entries: dict[str, list[tuple[str, str]]] = {}
    for label, path in links:
        entries.setdefault(group_of.get(label, label), []).append((label, path))
    return entries


def current_link(links: Sequence[tuple[str, str]], here: str) -> str:
    """Return the path of the link to highlight: the longest prefix of the current path, or an empty string."""
    return max((path for _, path in links if f"{here}/".startswith(f"{path}/")), key=len, default="")


def get_home_path(user: SignedIn | None) -> str:
    """Return the page on which the user starts."""
    if user is None:
        return "/sign-in"
    return next((path for _, path in list_menu_links(user)), "/account")
