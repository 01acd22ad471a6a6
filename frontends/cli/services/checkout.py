"""`pmp demo` and `pmp simulate`: other names for `make demo` and `make simulate`. Their code is only in a checkout."""

import sys
from collections.abc import Awaitable, Callable
from importlib import import_module
from pathlib import Path
from typing import Annotated, cast

from cyclopts import Parameter, validators

from frontends.cli.app import AsJson
from messages.errors import Misconfigured

ROOT = Path(__file__).resolve().parents[3]


async def demo() -> int:
    """Simulate one day in a small state, like `make demo`. Requires a source checkout."""
    return await _import_make_target("tests.simulation.demo.__main__", "demo")()


async def simulate(
    *,
    days: Annotated[
        int, Parameter(help="The number of days to simulate.", validator=validators.Number(gte=1, lte=62))
    ] = 31,
    seed: Annotated[
        int, Parameter(help="The random seed. A different seed generates different people and events.")
    ] = 20_251_028,
    folder: Annotated[
        Path, Parameter(help="The folder for the emails, log and database. Its existing contents are deleted.")
    ] = Path(".local/simulation"),
    postgres: Annotated[bool, Parameter(help="Use PostgreSQL instead of SQLite.", negative=())] = False,
    drill: Annotated[bool, Parameter(help="Also simulate losing and recovering the database.", negative=())] = False,
    json: AsJson = False,
) -> int:
    """Simulate a month in a small state, like `make simulate`. Requires a source checkout.

    Exit code 1: the result differs from a reference model of the rules.
    """
    run_simulation = _import_make_target("tests.simulation.__main__", "simulate")
    return await run_simulation(days=days, seed=seed, folder=folder, postgres=postgres, drill=drill, json=json)


def _import_make_target(module: str, name: str) -> Callable[..., Awaitable[int]]:
    """Return the function behind a target of the Makefile.

    Raises:
        Misconfigured: this is an installed package, or a library is missing.
    """
    if not (ROOT / "tests" / "simulation").is_dir():
        raise Misconfigured(
            f"`pmp {name}` is not part of the installed package. Clone the repository, and run `make {name}` "
            "there. To start a local site instead, run `pmp up`."
        )
    if str(ROOT) not in sys.path:
        sys.path.insert(0, str(ROOT))
    try:
        return cast("Callable[..., Awaitable[int]]", getattr(import_module(module), name))
    except ModuleNotFoundError as error:
        raise Misconfigured(f"`pmp {name}` requires {error.name}. Run `make {name}` in {ROOT} to install it.") from None
