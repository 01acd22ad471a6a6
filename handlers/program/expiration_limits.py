"""Decide how many accounts one license list may change without an operator's confirmation (rule 21)."""

from typing import Final

HELD_ACCOUNTS_MIN: Final = 10
"""Fewer suspensions can exceed the share by chance on a short list, and administrators can repair that many by hand."""
_PLAUSIBLE_SHARE_MAX: Final = 0.2
"""This is four times the share that does not renew in the whole-state benchmark."""


def is_implausible(suspension_count: int, prescriber_count: int, *, held_count: int = 0) -> bool:
    """Return whether so many expirations among so many prescribers need an operator's confirmation.

    ``held_count`` has the accounts that earlier lists have put on hold, so that a short copy of such a list is held too.
    """
    is_large_share = suspension_count > _PLAUSIBLE_SHARE_MAX * prescriber_count
    return is_large_share and suspension_count + held_count >= HELD_ACCOUNTS_MIN
