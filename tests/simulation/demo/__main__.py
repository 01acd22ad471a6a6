"""Play the demo: `make demo`."""

from frontends.cli.app import load_environment_settings
from frontends.cli.output import print_line
from tests.simulation.command import run
from tests.simulation.demo.play import run_demo


async def demo() -> int:
    """Simulate a day of registrations, dispensations and tickets with real workers, and then send the reminder emails."""
    return await run_demo(print_line, load_environment_settings())


if __name__ == "__main__":
    run(demo, "make demo")
