"""Play a month of a small state, and compare it with a slow model of the rules: `make simulate`."""

import asyncio
import logging
from dataclasses import replace
from pathlib import Path
from typing import Annotated

from cyclopts import Parameter, validators

from frontends.cli.app import EXIT_FAILURE, EXIT_OK, AsJson, WrongUse, load_environment_settings
from frontends.cli.output import print_json, print_line, progress_bar
from frontends.command_support.files import raise_os_errors_as_malformed
from frontends.command_support.terminal import print_stderr
from tests.simulation import run as simulation
from tests.simulation.command import run
from tests.simulation.judge import FULL_DAYS
from tests.simulation.place import emptied
from tests.simulation.show import report, show
from tests.simulation.whole_state import play_two_years
from workers.infrastructure import logs

_SEED = 20_251_028
_LOG = "simulation.log"


async def simulate(
    *,
    days: Annotated[int, Parameter(help="How many days.", validator=validators.Number(gte=1, lte=62))] = 31,
    seed: Annotated[int, Parameter(help="Another number gives other people and events.")] = _SEED,
    folder: Annotated[Path, Parameter(help="For the emails, the log and the database. It is emptied first.")] = Path(
        ".local/simulation"
    ),
    postgres: Annotated[bool, Parameter(help="Use PostgreSQL instead of SQLite.", negative=())] = False,
    drill: Annotated[bool, Parameter(help="Also lose the database and recover it.", negative=())] = False,
    json: AsJson = False,
) -> int:
    """Play a month of a small state with a real RabbitMQ, and compare the result with a simple model of the rules.

    The database, the emails, the log and the broker's files are also searched for patient data and secrets. The exit code is 1
    if anything differs.

    After a full month, a few hundred imported accounts go through the events of a state's first two years.

    With --postgres the data is in a new PostgreSQL database, which is deleted at the end. The server is the one in
    PMP_TEST_POSTGRES_URL, one in Docker, or a private one.

    With --drill the database is backed up on one of the last days. One more day with histories and merges follows the month. Then
    the backup is restored, `pmp recover` runs, and each table is compared with the lost one.
    """
    settings = load_environment_settings()
    with raise_os_errors_as_malformed(folder, "written"):
        if folder.exists() and not (folder / _LOG).is_file() and (not folder.is_dir() or any(folder.iterdir())):
            raise WrongUse(f"--folder is emptied first, but {folder} has files of something else: name another folder.")
        emptied(folder)
    with (folder / _LOG).open("w", encoding="utf-8", buffering=1) as log:
        logs.configure(logging.INFO, to=log)
        with progress_bar("The days pass", quiet=json):
            result = await simulation.simulate(
                settings, print_stderr, log=folder / _LOG, days=days, seed=seed, postgres=postgres, drill=drill
            )
            if days >= FULL_DAYS:
                two_years = await asyncio.to_thread(play_two_years, print_stderr, postgres=postgres)
                result = replace(result, checks=(*result.checks, *two_years))
    if json:
        print_json(report(result))
    else:
        show(print_line, result)
    return EXIT_OK if result.is_clean else EXIT_FAILURE


if __name__ == "__main__":
    run(simulate, "make simulate")
