"""Event loop: what a process runs on, and how little its start weighs on it."""

import asyncio
import gc
import sys
from collections.abc import Iterator

import pytest

from workers.infrastructure.process import find_loop_factory, run, tune_interpreter


@pytest.fixture
def collector() -> Iterator[None]:
    """The collector is afterwards as it was."""
    before, seconds = gc.get_threshold(), sys.getswitchinterval()
    yield
    gc.unfreeze()
    gc.set_threshold(*before)
    sys.setswitchinterval(seconds)


def test_a_process_runs_on_the_quick_loop_where_it_is_installed() -> None:
    """The main coroutine is run to its end."""
    seen = []

    async def main() -> None:
        seen.append(type(asyncio.get_running_loop()).__module__)

    run(main())
    assert seen == ["uvloop"]


def test_a_process_runs_without_the_quick_loop_too(monkeypatch: pytest.MonkeyPatch) -> None:
    """The extra is an extra."""
    monkeypatch.setitem(sys.modules, "uvloop", None)
    assert find_loop_factory() is None


@pytest.mark.long
@pytest.mark.usefixtures("collector")
def test_the_collector_leaves_alone_what_start_up_made() -> None:
    tune_interpreter()
    assert gc.get_freeze_count() > 1000
