"""Compare the logins of `pmp publishers add` with RabbitMQ's users, as after a new broker has imported old definitions.

Either side may be the older one. The database knows every password that it has replaced, so RabbitMQ is behind exactly
if it has one of those. A password that the database has never seen is newer, or was set by hand.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass
from typing import Literal

from store.contract import Transaction
from store.dispensing import publishers
from store.dispensing.publishers import PasswordHash
from workers.broker.findings import Finding, finding
from workers.broker.users import BrokerUser

Cause = Literal["missing", "lost", "outdated", "removed", "unpermitted", "newer", "unrecorded", "unknown"]
"""How a login differs. `pmp publishers sync` has a sentence for each.

- ``missing``, ``outdated``: RabbitMQ lacks the user, or has a replaced password. The database has the right one.
- ``lost``: either of those, but the database has no current password.
- ``newer``: RabbitMQ has a password that the database has never seen. With ``unrecorded``, the database has no current one.
- ``unpermitted``: the user lacks its permissions.
- ``removed``: RabbitMQ still has a login that is no longer active. With ``unknown``, the database has never issued it.
"""
_CHECKS: Mapping[str, tuple[Cause, ...]] = {
    "logins.missing": ("missing", "lost", "unpermitted"),
    "logins.outdated": ("outdated",),
    "logins.removed": ("removed",),
    "logins.unrecorded": ("newer", "unrecorded"),
}


@dataclass(frozen=True, slots=True)
class Difference:
    """A login on which the database and RabbitMQ disagree."""

    name: str
    cause: Cause
    password: PasswordHash | None = None
    """The right password, if one side lacks it."""


async def compare_logins(
    tx: Transaction, broker_users: Mapping[str, BrokerUser], configured: Collection[str]
) -> list[Difference]:
    """Return the differences by name. The users in ``configured`` belong to the settings, and are left out."""
    active_names = await publishers.list_active(tx)
    differences = []
    for name in sorted({*active_names, *broker_users} - {*configured}):
        passwords = await publishers.load_passwords(tx, name)
        user = broker_users.get(name)
        state = await publishers.load_state(tx, name)
        if state == "active":
            differences += _compare_active_login(name, passwords, user)
        elif user and (state == "removed" or _was_issued_by_us(user, passwords)):
            differences.append(Difference(name, "removed"))
        elif user and user.is_pharmacy_sender:
            differences.append(Difference(name, "unknown"))
    return differences


def _was_issued_by_us(user: BrokerUser, passwords: publishers.Passwords) -> bool:
    """Return whether the database knows the user's password. The login was then active once, whatever its state is now."""
    return user.password in passwords.replaced or user.password == passwords.current


def _compare_active_login(name: str, passwords: publishers.Passwords, user: BrokerUser | None) -> list[Difference]:
    current = passwords.current
    if user is None:
        return [Difference(name, "missing" if current else "lost", current)]
    if user.password in passwords.replaced:
        return [Difference(name, "outdated" if current else "lost", current)]
    differences = []
    if user.password != current:
        differences.append(Difference(name, "newer" if current else "unrecorded", user.password))
    if not user.has_permissions:
        differences.append(Difference(name, "unpermitted"))
    return differences


def build_findings(differences: Collection[Difference]) -> list[Finding]:
    """Return the findings of `pmp doctor` for the differences that can lock a pharmacy out, or let the wrong people in."""
    findings = []
    for check, causes in _CHECKS.items():
        if names := [difference.name for difference in differences if difference.cause in causes]:
            findings.append(finding(check, "logins", names=", ".join(names)))
    return findings
