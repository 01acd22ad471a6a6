"""Keep the import path of release 0.1.0. The codes of each kind are in ``messages.problems``."""

from messages.problems import refusals_of

__all__ = ["refusals_of"]
