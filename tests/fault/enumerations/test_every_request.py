"""Whichever request breaks, a message takes effect once, and its reply, events, emails and change records arrive.

``CASES=all`` breaks all requests instead of a fixed share.
"""

import pytest

from tests.fault.enumerations.harness import run_enumeration


@pytest.mark.release_except("pharmacy_file", "ticket")
@pytest.mark.parametrize("message", ["registration", "approval", "pharmacy_file", "ticket", "audit"])
async def test_a_message_takes_effect_once(site, message):
    await run_enumeration(site, "messages", message)
