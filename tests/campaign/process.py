"""One process of the site: the real roles, with a clock that the campaign can move."""

from __future__ import annotations

import os
import sys
from collections.abc import Mapping, Sequence
from datetime import UTC, datetime, timedelta
from multiprocessing.sharedctypes import Synchronized
from pathlib import Path
from typing import Any

from handlers.registry import handlers
from handlers.sweeps import sweeps
from workers import bootstrap, cli, factory
from workers.broker.topology import DEAD, FILES, UNROUTED
from workers.consuming.queue_consumer import QueueConsumer
from workers.runtime import logs
from workers.runtime.process import run
from workers.settings import load_settings

handlers(), sweeps()
_renderer = factory.renderer_of(load_settings())
"""All processes are copies of one that has loaded the modules and the templates. This takes seconds."""
_QUEUES = frozenset({"pmp.ticket", "pmp.dispensation", "pmp.dispenser", FILES, UNROUTED, DEAD})
"""The queues that the rounds use. The connections of all the others would need most of the time."""


def command(argv: Sequence[str], variables: Mapping[str, str], output: Path) -> None:
    """Run the command ``pmp`` once, and write its output into a file."""
    os.environ.update(variables)
    with output.open("wb") as file:
        os.dup2(file.fileno(), 1)
    sys.exit(cli.main(argv))


def main(roles: Sequence[bootstrap.Role], variables: Mapping[str, str], ahead: Synchronized[float], log: Path) -> None:
    """Run the roles until the process ends. ``ahead`` says by how many seconds the clock is wrong."""
    os.environ.update(variables)
    with log.open("ab") as file:
        os.dup2(file.fileno(), 1)
        os.dup2(file.fileno(), 2)

    def now() -> datetime:
        return datetime.now(UTC) + timedelta(seconds=ahead.value)

    def consumers_of(*given: Any) -> list[QueueConsumer]:
        return [one for one in all_consumers_of(*given) if one.queue in _QUEUES]

    all_consumers_of = bootstrap.consumers_of
    changed = {
        "now": now,
        "consumers_of": consumers_of,
        "renderer_of": lambda _settings: _renderer,
        "_checked": lambda renderer: renderer,
    }
    for name, value in changed.items():
        setattr(bootstrap, name, value)
    logs.configure()
    run(bootstrap.run(load_settings(), roles))
