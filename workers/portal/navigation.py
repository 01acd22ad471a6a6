"""The links at the top of each page, by the rights of the session."""

from __future__ import annotations

from typing import Final

from messages.session import Right, SignedIn

_LINKS: Final[tuple[tuple[str, str, Right], ...]] = (
    ("Today", "/admin/today", "administer"),
    ("Registrations", "/admin/registrations", "administer"),
    ("Accounts", "/admin/accounts", "administer"),
    ("History requests", "/admin/requests", "administer"),
    ("Help desk", "/admin/tickets", "support"),
    ("Misuse", "/admin/conduct", "administer"),
    ("Alerts", "/alerts/posted", "administer"),
    ("Agencies", "/admin/agencies", "administer"),
    ("Terms", "/admin/terms", "administer"),
    ("Patients", "/search", "administer"),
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
    ("Pharmacy reports", "/reports", "pharmacy"),
)
"""Label, path and the right that it needs. A user's first link is the start page."""


def links_of(user: SignedIn | None) -> list[tuple[str, str]]:
    """Return the label and path of each page for the user's work."""
    if user is None:
        return []
    links = [(label, path) for label, path, right in _LINKS if right in user.rights]
    if user.holder == "applicant" and "registration" in user.rights:
        links.insert(0, ("My registration", f"/registrations/{user.id}"))
    if "search" in user.rights and "reviews" not in user.rights:
        links.append(("Alerts I posted", "/alerts/posted"))
    if "search" in user.rights or "supervise" in user.rights:
        links.append(("To do", "/to-do"))
    if "tickets" in user.rights:
        links.append(("My tickets", "/tickets"))
    return links


def home_of(user: SignedIn | None) -> str:
    """Return the page on which the user starts."""
    return "/sign-in" if user is None else next((path for _, path in links_of(user)), "/account")
