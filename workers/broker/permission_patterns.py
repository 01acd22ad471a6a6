"""Build the regular expressions of a publisher's permissions, so that they fit RabbitMQ's limit on their length.

A pattern that cannot be both exact and short enough errs on the safe side. It may allow more message types, because the workers
check the exact list. It never allows more queues, because only RabbitMQ protects those.
"""

import re
from collections import defaultdict
from collections.abc import Collection, Iterable
from typing import Final, NamedTuple

from messages.message import kinds as all_kinds
from workers.broker.topology import INBOUND

_PATTERN_BYTES_MAX: Final = 1024
"""RabbitMQ rejects a longer pattern since versions 4.2.8 and 4.3.2."""
_QUEUE_PATTERN_BYTES_MAX: Final = _PATTERN_BYTES_MAX - len(f"^{re.escape(INBOUND)}$|")
"""A permission joins the pattern of the queues to that of an exchange, and this exchange has the longest name."""
_QUEUE_NAME_BYTES_MAX: Final = 255
"""This is AMQP's limit."""


class PermissionPattern(NamedTuple):
    """A regular expression for RabbitMQ."""

    text: str
    warning: str = ""
    """What the operator must know if the pattern is not exact."""


def build_kind_pattern(user: str, kinds: Iterable[str]) -> PermissionPattern:
    """Return the pattern for the routing keys that a user may publish."""
    allowed = sorted(set(kinds))
    text = _match_any(map(re.escape, allowed))
    if len(text.encode()) > _PATTERN_BYTES_MAX:
        text = _shorten_kind_pattern(allowed)
    extra_kinds = [kind for kind in all_kinds() if kind not in allowed and re.search(text, kind)]
    if not extra_kinds:
        return PermissionPattern(text)
    return PermissionPattern(
        text,
        f"The exact list of message types for {user} exceeds RabbitMQ's limit of {_PATTERN_BYTES_MAX:,} bytes. "
        f"RabbitMQ will also accept these types from that user, but the workers reject them: {', '.join(extra_kinds)}.",
    )


def _shorten_kind_pattern(allowed: Collection[str]) -> str:
    """Group the types by family, and shorten only as many groups as necessary.

    A group first lists the allowed types. If that is too long, it excludes the family's other types instead, which still stops
    every forbidden type of this release. As a last resort, it allows the whole family.
    """
    allowed_names = _group_by_family(allowed)
    forbidden_names = _group_by_family(kind for kind in all_kinds() if kind not in allowed)
    groups = {family: rf"{family}\.({'|'.join(names)})" for family, names in allowed_names.items()}
    whole_families = {family: rf"{family}\..+" for family in groups}
    exclusions = {family: rf"{family}\.(?!({'|'.join(names)})$).+" for family, names in forbidden_names.items()}

    for replacements in (whole_families | exclusions, whole_families):
        savings = {family: len(group) - len(replacements[family]) for family, group in groups.items()}
        for family in sorted(savings, key=savings.__getitem__, reverse=True):
            is_too_long = len(_match_any(groups.values()).encode()) > _PATTERN_BYTES_MAX
            if is_too_long and savings[family] > 0:
                groups[family] = replacements[family]
    return _match_any(groups.values())


def _group_by_family(kinds: Iterable[str]) -> dict[str, list[str]]:
    """Return the rest of each type's name by its family. Both are escaped for a pattern."""
    names_by_family = defaultdict(list)
    for kind in kinds:
        family, _, name = kind.partition(".")
        names_by_family[re.escape(family)].append(re.escape(name))
    return names_by_family


def _match_any(patterns: Iterable[str]) -> str:
    return f"^({'|'.join(patterns)})$"


def build_queue_pattern(user: str, users: Iterable[str]) -> PermissionPattern:
    """Return the pattern for a user's own queues, such as ``portal`` and ``portal.replies``.

    It excludes the names of the workers, of RabbitMQ, and of a user with a longer name, such as ``portal.east``. If there are
    too many such users to list, it excludes the beginnings of their names.
    """
    if len(user.encode()) > _QUEUE_NAME_BYTES_MAX:
        return PermissionPattern("^$", f"The name {user} is too long for AMQP, so this user can have no queues.")
    suffixes = {other.removeprefix(user) for other in users if other.startswith(f"{user}.")}
    text = _match_own_queues(user, suffixes, ending=r"(\.|$)")
    if len(text.encode()) <= _QUEUE_PATTERN_BYTES_MAX:
        return PermissionPattern(text)

    # This ends at the latest when only the dot is left, because escaping at most doubles the length of the user's name.
    while len(text.encode()) > _QUEUE_PATTERN_BYTES_MAX:
        length = max(map(len, suffixes)) - 1
        suffixes = {suffix[:length] for suffix in suffixes}
        text = _match_own_queues(user, suffixes, ending="")
    beginnings = ", ".join(user + suffix for suffix in sorted(suffixes))
    return PermissionPattern(
        text,
        f"The list of users whose names begin with {user} exceeds RabbitMQ's limit of {_PATTERN_BYTES_MAX:,} bytes. "
        f"To protect their queues, {user} cannot use any queue whose name begins with one of these: {beginnings}",
    )


def _match_own_queues(user: str, excluded_suffixes: Collection[str], *, ending: str) -> str:
    alternatives = "|".join(map(re.escape, sorted(excluded_suffixes)))
    exclusion = f"(?!({alternatives}){ending})" if excluded_suffixes else ""
    return rf"^(?!pmp\.|amq\.){re.escape(user)}{exclusion}(\.|$)"
