"""Run the worker's role in one process, and measure its latencies.

SIGTERM ends the process. BENCH_PROFILE names a file for cProfile.
"""

from __future__ import annotations

import cProfile
import os

from bench.clock import Latencies
from workers import bootstrap
from workers.runtime import logs
from workers.runtime.process import run, tune_interpreter
from workers.settings import load_settings


def main() -> None:
    logs.configure()
    latencies = Latencies.from_environment()
    work = bootstrap.run(load_settings(), ["worker"], on_ready=tune_interpreter)
    if path := os.environ.get("BENCH_PROFILE"):
        profile = cProfile.Profile()
        profile.runcall(run, work)
        profile.dump_stats(path)
    else:
        run(work)
    latencies.write()


if __name__ == "__main__":
    main()
