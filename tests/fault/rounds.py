"""Run ``pmp`` in rounds: each time that a test asks, every periodic task of the process runs once.

Nothing lists the periodic tasks. Any task of ours that pauses in ``wait_for_any`` or ``asyncio.sleep`` takes part.
"""

import asyncio
import os
import signal
import sys
from datetime import datetime, timedelta
from functools import partial, partialmethod
from pathlib import Path

from tests.campaign.clock import shared_offset
from tests.helpers import census
from workers import factory
from workers.infrastructure import service_loop
from workers.scheduler.scheduler import Scheduler
from workers.startup import bulk_work

_NEXT_ROUND = signal.SIGRTMIN + 2
_PACKAGES = ("frontends.", "workers.", "notifier.", "store.")
_PAUSE_SECONDS_MIN = 0.1
"""A shorter pause only lets other work go first, and is part of a round."""
_TURN_SECONDS_MAX = 30
"""A task that has not paused again by then is waiting for something else, such as a message."""

_sleep, _wait_for_any = asyncio.sleep, service_loop.wait_for_any


async def play_rounds(folder, count, step):
    """Move the clock by a step, and wait until all processes have played a round. Do that so many times."""
    clock, pids = shared_offset(folder / "clock"), census.list_processes(folder).values()
    progress = [shared_offset(folder / f"{pid}.round") for pid in pids]
    for _ in range(count):
        clock.value += step.total_seconds()
        for pid in pids:
            os.kill(pid, _NEXT_ROUND)
        async with asyncio.timeout(4 * _TURN_SECONDS_MAX):
            while any(finished.value != clock.value for finished in progress):
                await asyncio.sleep(0.02)


class _Rounds:
    """``clock`` says by how many seconds the time is ahead. ``progress`` is its value in the last finished round."""

    def __init__(self, clock, progress):
        self._clock, self._progress = clock, progress
        self._paused = {}
        """The event for which each paused task waits."""
        self._working = set()
        """The tasks that have paused before, and are expected to pause again."""
        self._all_paused = asyncio.Event()
        self._playing = None

    async def sleep(self, delay, result=None):
        is_ours = sys._getframe(1).f_globals["__name__"].startswith(_PACKAGES)
        await (self.wait_for_any(seconds=delay) if is_ours and delay >= _PAUSE_SECONDS_MIN else _sleep(delay))
        return result

    async def wait_for_any(self, *events, seconds):
        """Pause until the next round. Before the first round, the process starts in real time."""
        task = asyncio.current_task()
        self._end_turn(task)
        self._paused[task] = next_round = asyncio.Event()
        try:
            await _wait_for_any(*events, next_round, seconds=None if self._clock.value else seconds)
        finally:
            del self._paused[task]
            if self._clock.value:  # A pause during the start says nothing about later ones.
                self._working.add(task)
                task.add_done_callback(self._end_turn)

    def begin_round(self):
        self._playing = asyncio.create_task(self._play_round())

    async def _play_round(self):
        self._all_paused.clear()
        self._working.update(self._paused)
        for next_round in self._paused.values():
            next_round.set()
        try:
            await asyncio.wait_for(self._all_paused.wait(), _TURN_SECONDS_MAX)
        except TimeoutError:
            self._working.clear()
        self._progress.value = self._clock.value

    def _end_turn(self, task):
        task.remove_done_callback(self._end_turn)
        self._working.discard(task)
        if not self._working:
            self._all_paused.set()


def main(words):
    """Run the command, and answer requests for a round or a census."""
    folder = Path(os.environ[census.FOLDER])
    clock = shared_offset(folder / "clock")
    rounds = _Rounds(clock, shared_offset(folder / f"{os.getpid()}.round"))
    signal.signal(_NEXT_ROUND, lambda *_: asyncio.get_running_loop().call_soon_threadsafe(rounds.begin_round))

    class Moved(datetime):
        @classmethod
        def now(cls, tz=None):
            return datetime.now(tz) + timedelta(seconds=clock.value)

    factory.datetime, asyncio.sleep = Moved, rounds.sleep
    for name, module in list(sys.modules.items()):
        if name.startswith(_PACKAGES) and vars(module).get("wait_for_any") is _wait_for_any:
            module.wait_for_any = rounds.wait_for_any
    # After a jump of a day, the queues need several rounds to show that no submission is waiting.
    Scheduler.run_due = partialmethod(Scheduler.run_due, waits_for_reports=False)
    # `pmp prove` needs seconds to start, and takes its memory with it when it ends.
    bulk_work.NightlyIntegrityCheck = partial(bulk_work.NightlyIntegrityCheck, command=["true"])
    return census.main(words, module="tests.fault.rounds")


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
