"""Check which messages a broker user may send, and on behalf of which groups of people (rule 61).

Two settings hold the permissions: ``PMP_PUBLISHERS`` lists the kinds for each broker user, and ``PMP_SPEAKS_FOR`` lists
the groups, such as applicants or administrators.

The first setting also becomes the broker's topic permissions, so RabbitMQ stops a forbidden message right away. A
message can still arrive through an older permission or a replay, and is then refused here.

"Added" users were created with ``pmp publishers add``. They are stored in the database instead of the settings, and may
only submit dispensing data.
"""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from fnmatch import fnmatchcase
from functools import lru_cache
from types import MappingProxyType
from typing import Final

from messages.envelope import UNKNOWN_SENDER, Envelope
from messages.errors import Misconfigured, NotAuthorised
from messages.message import GROUPS, Message, kinds

ADDED_NAME: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9_-]{0,63}")
"""The name of an added user. It has no dot, because the user ``a`` owns the queues ``a.…``."""
_ADDED_USER_PREFIX: Final = "dispensation."
_SERVER_ONLY_KIND: Final = "dispensation.uploads_delayed"
"""This kind alerts an operator, which no pharmacy may do."""


def added_kinds() -> tuple[str, ...]:
    """Return the kinds that an added user may send."""
    return tuple(kind for kind in kinds() if _is_allowed_for_added_users(kind))


def _is_allowed_for_added_users(kind: str) -> bool:
    return kind.startswith(_ADDED_USER_PREFIX) and kind != _SERVER_ONLY_KIND


class Publishers:
    """The kinds that each broker user may send, and the groups of people for whom it may send them.

    Args:
        allowed: broker user → kinds, by name, or as ``registration.*``, or ``*``, which leaves out ``import.*``.
        speaks_for: broker user → groups. An empty list means nobody.

    Raises:
        Misconfigured: a pattern names no kind, or the groups of a user are missing.
    """

    def __init__(
        self,
        allowed: Mapping[str, Collection[str]],
        speaks_for: Mapping[str, Collection[str]] | None = None,
    ) -> None:
        _validate_patterns(allowed)
        self._allowed = MappingProxyType(dict(allowed))
        self._speaks_for = MappingProxyType({user: frozenset(groups) for user, groups in (speaks_for or {}).items()})
        # The result is cached because it is needed for every message.
        self._is_configured_kind_cached = lru_cache(maxsize=1000)(self._is_configured_kind)
        self._added: set[str] = set()
        missing = [user for user in allowed if user not in self._speaks_for and self._needs_groups(user)]
        if missing:
            raise Misconfigured(
                f"PMP_SPEAKS_FOR does not specify on whose behalf these broker users can act: {', '.join(missing)}. "
                f'Example: PMP_SPEAKS_FOR={{"{missing[0]}": ["applicants", "account_holders"]}}. '
                f"The groups are {', '.join(GROUPS)}; [] means no one."
            )

    def __iter__(self) -> Iterator[str]:
        return iter(self._allowed)

    def __bool__(self) -> bool:
        return bool(self._allowed)

    def __contains__(self, user: object) -> bool:
        """Return whether the table has this broker user, or it is known to be added."""
        return user in self._allowed or user in self._added

    def may_be_added(self, users: Iterable[str]) -> set[str]:
        """Return the broker users that are not in the settings but could be added ones, so the database must be asked."""
        return {user for user in users if user not in self._allowed and ADDED_NAME.fullmatch(user)}

    def learn(self, asked: set[str], added: set[str]) -> None:
        """Update the cache of added users: ``asked`` were looked up in the database, and ``added`` were found there."""
        self._added = (self._added - asked) | added

    def kinds_of(self, user: str) -> tuple[str, ...]:
        """Return the kinds that a broker user may send for at least one group."""
        return tuple(
            kind
            for kind, model in kinds().items()
            if self._may_send(user, kind)
            and any(self._may_speak_for(user, group) for group in _list_acting_groups(model))
        )

    def check(self, envelope: Envelope) -> None:
        """Check that the sender may send this kind. The body is not read.

        Raises:
            NotAuthorised: the sender is unknown, or may not send this kind.
        """
        if envelope.sender == UNKNOWN_SENDER:
            raise NotAuthorised(
                "The user_id property is missing. Set it to your broker user name (rule 61).", field="user_id"
            )
        if not self._may_send(envelope.sender, envelope.kind):
            if envelope.sender in self._added:
                raise NotAuthorised(
                    f"This sender is authorized to send only {_ADDED_USER_PREFIX}*, except {_SERVER_ONLY_KIND} (rule 61).",
                    field="type",
                )
            raise NotAuthorised(
                "This sender is not authorized to send this message type (rule 61). "
                f"The PMP_PUBLISHERS setting lists what the broker user {envelope.sender} can send.",
                field="type",
            )

    def check_person(self, sender: str, message: Message) -> None:
        """Check that the sender may speak for the person who acts in this message.

        Raises:
            NotAuthorised: the sender may not speak for that person's group.
        """
        field = message.acting  # the name of the field that identifies the acting person, if there is one
        if not field:
            return
        # ``acted_by`` maps each such field to the group of people that it identifies.
        group = message.acted_by[field]
        if not self._may_speak_for(sender, group):
            raise NotAuthorised(
                f"This sender is not authorized to act on behalf of {group.replace('_', ' ')} (rule 61). "
                f"The PMP_SPEAKS_FOR setting lists on whose behalf the broker user {sender} can act.",
                field=field,
            )

    def _may_send(self, user: str, kind: str) -> bool:
        return _is_allowed_for_added_users(kind) if user in self._added else self._is_configured_kind_cached(user, kind)

    def _may_speak_for(self, user: str, group: str) -> bool:
        return group == "anyone" or group in self._speaks_for.get(user, ())

    def _needs_groups(self, user: str) -> bool:
        """Return whether the user may send any kind that is sent on behalf of a person."""
        return any(
            self._may_send(user, kind) and _list_acting_groups(model) - {"anyone"} for kind, model in kinds().items()
        )

    def _is_configured_kind(self, user: str, kind: str) -> bool:
        return any(_pattern_matches(pattern, kind) for pattern in self._allowed.get(user, ()))


def _validate_patterns(allowed: Mapping[str, Collection[str]]) -> None:
    """Reject the placeholder for unknown senders as a user name, and any pattern that matches no kind."""
    for user, patterns in allowed.items():
        if user == UNKNOWN_SENDER:
            raise Misconfigured(f"PMP_PUBLISHERS: {user} is not a broker user, so RabbitMQ does not authenticate it.")
        for pattern in patterns:
            if not any(_pattern_matches(pattern, kind) for kind in kinds()):
                raise Misconfigured(f"PMP_PUBLISHERS: no message type matches {pattern} (publisher {user}).")


def _list_acting_groups(model: type[Message]) -> set[str]:
    """Return the groups on whose behalf a kind is sent. A sender needs permission for at least one of them."""
    # ``acted_by`` maps the fields that identify a person to their groups. With ``sender_may_act``, the person is optional.
    return {"anyone"} if model.sender_may_act or not model.acted_by else set(model.acted_by.values())


def _pattern_matches(pattern: str, kind: str) -> bool:
    """Return whether a pattern includes a kind. An import creates approved accounts, so its family must be spelled out."""
    return fnmatchcase(kind, pattern) and (pattern.startswith("import.") or not kind.startswith("import."))


def build_full_permissions(user: str) -> dict[str, dict[str, tuple[str, ...]]]:
    """Return the settings that let one broker user send everything for everybody."""
    return {"publishers": {user: ("*", "import.*")}, "speaks_for": {user: GROUPS}}
