"""Measure suspensions, emails and the Dashboard for a state's imported accounts, from go-live through two years."""

import argparse
from contextlib import ExitStack
from pathlib import Path

from bench.checkouts import find_python
from bench.warnings.accounts.state import ACCOUNTS_MIN, CHECKOUT, play_state
from bench.warnings.accounts.story import LAST_DAY
from bench.warnings.notifications.measures import print_measures
from bench.warnings.notifications.script import Version, to_date
from tests.helpers.postgres import postgres_server


def main() -> None:
    arguments = _parse_arguments()
    dashboard_seconds = []
    with ExitStack() as stack:
        postgres_url = stack.enter_context(postgres_server(print)).url if arguments.postgres else ""
        version = Version(arguments.other.resolve(), postgres_url=postgres_url)
        for account_count in arguments.accounts:
            dashboard_seconds.append(_run(version, account_count, arguments))
    for account_count, seconds in zip(arguments.accounts[1:], dashboard_seconds[1:], strict=True):
        ratio = seconds / dashboard_seconds[0]
        print(
            f"\nThe Dashboard's time with {account_count:,} accounts, relative to {arguments.accounts[0]:,}: {ratio:.1f}"
        )


def _run(version: Version, account_count: int, arguments: argparse.Namespace) -> float:
    """Play the two years and print the figures. Return the Dashboard's CPU time in seconds."""
    database = arguments.keep / f"{account_count}.db" if arguments.keep else None
    print(f"\n{account_count:,} accounts", flush=True)
    figures = play_state(version, account_count, seed=arguments.seed, keep_as=database)
    print(figures.volume)
    print_measures(figures.measures)
    print(f"\nThe Dashboard takes {figures.dashboard_seconds * 1000:.1f} ms of CPU time.", flush=True)
    if database:
        print(f"{database} has the data as of {to_date(LAST_DAY + 1)}.", flush=True)
    return figures.dashboard_seconds


def _parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m bench.warnings.accounts", description=__doc__)
    parser.add_argument("--accounts", type=int, nargs="+", default=[3000, 30_000], help="play a state of each size")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--other", type=Path, default=CHECKOUT, help="measure this checkout instead")
    storage = parser.add_mutually_exclusive_group()
    storage.add_argument("--postgres", action="store_true", help="run on PostgreSQL")
    storage.add_argument(
        "--keep", type=Path, metavar="FOLDER", help="leave each state's SQLite database in this folder"
    )
    arguments = parser.parse_args()
    find_python(arguments.other)
    if min(arguments.accounts) < ACCOUNTS_MIN:
        parser.error(f"--accounts must be {ACCOUNTS_MIN} or more.")
    if arguments.keep and not arguments.keep.is_dir():
        parser.error(f"--keep: {arguments.keep} is not a folder.")
    return arguments


if __name__ == "__main__":
    main()
