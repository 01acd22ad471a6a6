"""Compare the Dashboard's CPU time with another version's, before and after a license list with 100 new sanctions."""

import argparse
import os
import tempfile
from concurrent.futures import ProcessPoolExecutor
from contextlib import ExitStack
from functools import partial
from operator import truediv
from pathlib import Path
from random import Random
from select import PIPE_BUF
from statistics import median

from bench.checkouts import find_python
from bench.warnings.accounts.bans import add_bans
from bench.warnings.accounts.population import make_users
from bench.warnings.accounts.state import CHECKOUT
from bench.warnings.accounts.story import LAST_DAY, Story, import_state
from bench.warnings.notifications.script import Script, Version, to_timestamp
from tests.helpers.postgres import postgres_server

_SANCTIONS = 100


def _measure(version: Version, account_count: int, own_pipe: str, other_pipe: str) -> dict[str, list[float]]:
    """Return each turn's seconds at each moment. The site has a year's bans and little other work, so their cost stands out."""
    chance, script, day = Random(1), Script(), LAST_DAY + 1
    story = Story(make_users(account_count, chance), script, quota=account_count)
    import_state(story)
    add_bans(script, story.users, chance)
    turns = {"own_pipe": own_pipe, "other_pipe": other_pipe, "begins": own_pipe < other_pipe}
    time_at = partial(script.add, day, action="time_dashboard_in_turns", **turns)
    steps = {"On an ordinary morning": time_at(9)}
    sanction = {"status": "revoked", "as_of": to_timestamp(day, 0).isoformat()}
    sanctioned = chance.sample(story.prescribers, _SANCTIONS)
    rows = [sanction | {"csp_number": user.csp, "name": " ".join(user.name)} for user in sanctioned]
    script.add_message(day, 10, "import.licenses", {"rows": rows})
    steps["Right after the list"] = time_at(10)
    script.add(day, 11, "run_job", name="license_lists")
    if version.code == CHECKOUT:
        script.add(day, 12, "run_job", name="access_check")
    steps["After the scheduled jobs"] = time_at(13)
    try:
        transcript = version.play(script, player=Path(__file__).with_name("player.py"))
    finally:
        Path(other_pipe).write_bytes(b"." * PIPE_BUF)  # Each byte is a turn, so nobody waits for a player that failed.
    return {moment: transcript.results[step] for moment, step in steps.items()}


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m bench.warnings.accounts.dashboard", description=__doc__)
    parser.add_argument("other", type=Path, help="the checkout of release 0.11.0")
    parser.add_argument("--accounts", type=int, default=30_000)
    parser.add_argument("--postgres", action="store_true", help="run on PostgreSQL")
    arguments = parser.parse_args()
    find_python(arguments.other)
    with ExitStack() as stack:
        url = stack.enter_context(postgres_server(print)).url if arguments.postgres else ""
        folder = stack.enter_context(tempfile.TemporaryDirectory())
        pipes = [f"{folder}/ours", f"{folder}/theirs"]
        for pipe in pipes:
            os.mkfifo(pipe)
            stack.callback(os.close, os.open(pipe, os.O_RDWR))  # An open pipe keeps its bytes, and blocks no writer.
        versions = [Version(code, postgres_url=url) for code in (CHECKOUT, arguments.other.resolve())]
        with ProcessPoolExecutor(2) as pool:
            ours, theirs = pool.map(_measure, versions, [arguments.accounts] * 2, pipes, reversed(pipes))
    for moment, seconds in ours.items():
        ratio = median(map(truediv, seconds, theirs[moment], strict=True))
        print(f"{moment}: {median(seconds) * 1000:.1f} ms, or {ratio:.2f} times the other version's")


if __name__ == "__main__":
    main()
