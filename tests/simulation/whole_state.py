"""Play a small version of the accounts benchmark, because a month is too short for the events of a state's first two years."""

from contextlib import ExitStack

from bench.warnings.accounts.state import ACCOUNTS_MIN, CHECKOUT, play_state
from bench.warnings.notifications.measures import Measure
from bench.warnings.notifications.script import Version
from frontends.local.private import Say
from tests.helpers.postgres import postgres_server
from tests.simulation.checks import Check


def play_two_years(say: Say, *, postgres: bool) -> list[Check]:
    say(
        f"Last, {ACCOUNTS_MIN} imported accounts go through the eventful days of two years, in a database of their own."
    )
    with ExitStack() as stack:
        return check_two_years(stack.enter_context(postgres_server(say)).url if postgres else "")


def check_two_years(postgres_url: str) -> list[Check]:
    """Compare each measure with its target. Without the address of a PostgreSQL server, the database is SQLite."""
    figures = play_state(Version(CHECKOUT, postgres_url=postgres_url), ACCOUNTS_MIN)
    return [_compare_with_target(measure) for measure in figures.measures]


def _compare_with_target(measure: Measure) -> Check:
    count, total = measure.counts.total(), measure.totals.total()
    wanted = total if measure.target == "all" else int(measure.target.removeprefix("at most "))
    is_met = count <= wanted if measure.target.startswith("at most") else count == wanted
    against = () if is_met else (f"{wanted} wanted, {count} found",)
    return Check("2 years", f"{measure.target}: {measure.title}", total, against)
