"""The sender of all emails in these tests."""

import pytest

from notifier.address import Sender
from notifier.render import Renderer
from tests.helpers.people import SENDER, example_renderer


@pytest.fixture(scope="session")
def sender() -> Sender:
    return SENDER


@pytest.fixture(scope="session")
def renderer(sender: Sender) -> Renderer:
    return example_renderer()
