"""One process of the site: the real roles, with a clock that the campaign can move."""

import os
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from frontends import cli
from frontends.servers.web import web_services
from handlers.registry import handlers
from handlers.sweeps import sweeps
from tests.campaign.clock import use_shared_clock
from workers import bootstrap, factory
from workers.broker.topology import DEAD, UNROUTED
from workers.consumer.queue_consumer import QueueConsumer
from workers.infrastructure import logs
from workers.infrastructure.process import run
from workers.settings import load_settings
from workers.startup.consumers import ConsumerBuilder

handlers(), sweeps()
_renderer = factory.build_renderer(load_settings())
"""All processes are copies of one that has loaded the modules and the templates. This takes seconds."""
_QUEUES = frozenset({"pmp.ticket", "pmp.dispensation", "pmp.dispenser", "pmp.account", "pmp.delegate", UNROUTED, DEAD})
"""The queues that the rounds use. The connections of all the others would need most of the time."""


def command(argv: Sequence[str], variables: Mapping[str, str], output: Path) -> None:
    """Run the command ``pmp`` once, and write its output into a file."""
    os.environ.update(variables)
    with output.open("wb") as file:
        os.dup2(file.fileno(), 1)
    sys.exit(cli.main(argv))


def main(roles: Sequence[bootstrap.Role], variables: Mapping[str, str], log: Path) -> None:
    """Run the roles until the process ends."""
    os.environ.update(variables)
    with log.open("ab") as file:
        os.dup2(file.fileno(), 1)
        os.dup2(file.fileno(), 2)

    def interactive(*given: Any) -> list[QueueConsumer]:
        return [consumer for consumer in all_interactive(*given) if consumer.queue in _QUEUES]

    all_interactive, ConsumerBuilder.interactive = ConsumerBuilder.interactive, interactive
    bootstrap.build_checked_renderer = lambda _settings: _renderer
    use_shared_clock()
    logs.configure()
    run(
        bootstrap.run(
            load_settings(),
            roles,
            web_services=web_services,
            bulk_command=(sys.executable, "-m", "tests.campaign.clock"),
        )
    )
