"""Errands send the message types that the model does not know. They take place on the day after the modeled month.

An errand is a function with ``@errand`` in any module of this package. It fails if one of its messages is not accepted.
"""

import importlib
import pkgutil
from collections.abc import Awaitable, Callable

from handlers.registry import handlers
from tests.helpers.every_row import Tables
from tests.simulation.checks import Check
from tests.simulation.office import ErrandOffice, StepFailed

Errand = Callable[[ErrandOffice], Awaitable[None]]

_ERRANDS: list[Errand] = []
_ALWAYS_REJECTED = frozenset({"account.login_failed"})
"""The failure is counted, and the reply is that of a failed sign-in."""


def errand(function: Errand) -> Errand:
    _ERRANDS.append(function)
    return function


async def run_errands(office: ErrandOffice) -> Check:
    for module in pkgutil.iter_modules(__path__, f"{__name__}."):
        importlib.import_module(module.name)
    failures = []
    for function in _ERRANDS:
        try:
            await function(office)
        except StepFailed as failure:
            failures.append(f"{function.__name__}: {failure}")
    return Check("story", "errands that ended as the story says", len(_ERRANDS), tuple(failures))


def check_coverage(tables: Tables) -> Check:
    """Check that a message of every type that can change data was accepted."""
    kinds = {kind for kind, handler in handlers().items() if not handler.reply.is_read_only}
    covered = {row["kind"] for row in tables["inbox"] if row["state"] == "done" or row["kind"] in _ALWAYS_REJECTED}
    missing = [f"{kind}: add an errand, as docs/adding-a-message.md describes" for kind in sorted(kinds - covered)]
    return Check("story", "message types that change data, and were accepted", len(kinds), tuple(missing))
