"""Play the demo: `make demo`."""

from __future__ import annotations

from tests.simulation.command import run
from tests.simulation.demo.play import run_demo
from workers.cli.app import load_environment_settings
from workers.cli.output import print_line


async def demo() -> int:
    """Play one day of a small state with real worker processes, and show that nothing was lost or happened twice."""
    return await run_demo(print_line, load_environment_settings())


if __name__ == "__main__":
    run(demo, "make demo")
