"""Keep the import path of release 0.1.0. The codes are in ``messages.problems``."""

from messages.problems import Problem, problems

__all__ = ["Problem", "problems"]
