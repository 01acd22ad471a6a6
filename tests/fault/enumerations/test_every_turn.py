"""At whichever turn a component is interrupted, it ends, cancels no write, and leaves no task, connection or thread."""

import pytest

from tests.fault.enumerations.harness import run_enumeration

CONSUMERS = ["reader", "standby", "file_consumer"]
SERVICES = ["relay", "mail_sender", "scheduler", "projection", "wake_listener", "wake_signals", "login_check"]
CLIENTS = ["journal_publisher", "client", "postgres_store", "sqlite_store"]


@pytest.mark.parametrize("component", CONSUMERS + SERVICES + CLIENTS)
async def test_a_canceled_component_ends(site, component):
    await run_enumeration(site, "turns", component, "cancel")


async def test_a_stopped_reader_ends(site):
    """It cancels its own tasks, wherever they are."""
    await run_enumeration(site, "turns", "reader", "stop")
