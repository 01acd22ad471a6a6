"""The promises. Each is checked at the end of a story, and yields a symptom and a detail wherever it is broken."""

from collections.abc import AsyncIterator, Callable
from typing import Any

from tests.promises.sight import Sight
from tests.promises.world import World

Breaches = AsyncIterator[tuple[str, Any]]
Promise = Callable[[World, Sight], Breaches]
