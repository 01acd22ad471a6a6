"""At whichever turn a component is interrupted, it ends, cancels no write, and leaves no task, connection or thread."""

import pytest

from tests.fault.enumerations.harness import run_enumeration

CONSUMERS = ["reader", "slow_reader", "standby", "file_consumer"]
SERVICES = [
    "relay",
    "mail_sender",
    "scheduler",
    "projection",
    "due_work",
    "wake_listener",
    "wake_signals",
    "login_check",
]
CLIENTS = ["journal_publisher", "client", "postgres_store", "sqlite_store"]


@pytest.mark.release
@pytest.mark.parametrize("component", CONSUMERS + SERVICES + CLIENTS)
async def test_a_canceled_component_ends(site, component):
    await run_enumeration(site, "turns", component, "cancel")


@pytest.mark.release
@pytest.mark.parametrize("component", ["reader", "slow_reader"])
async def test_a_stopped_reader_ends(site, component):
    """It cancels its own tasks, wherever they are."""
    await run_enumeration(site, "turns", component, "stop")
