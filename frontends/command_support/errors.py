"""The error for a command that was called with invalid options."""

from messages.errors import PmpError


class WrongUse(PmpError):
    """The options do not go together. Nothing was done."""
