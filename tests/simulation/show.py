"""Tell what the month came to: for people on one screen of 100 columns, and as JSON with every day."""

from collections import Counter
from collections.abc import Iterator
from datetime import date

from frontends.local.private import Say
from tests.simulation.checks import Check
from tests.simulation.judge import mails_of, written
from tests.simulation.run import Result

OUTCOMES = ("done", "refused", "waiting", "dead")
GROUPS = {
    "notices ": "emails: the right ones, on the right day, to the right people",
    "administrators' list": "the administrators' daily email: headings and numbers of lines",
    "recovered ": "rows that are the same after the recovery",
}
"""Checks with these beginnings are shown as one line."""
SHOWN_DIFFERENCES = 20


def report(result: Result) -> dict[str, object]:
    """Return everything for programs."""
    by_notice: dict[str, Counter[date]] = {}
    for (day, notice, _), number in written(result.tables).items():
        by_notice.setdefault(notice, Counter())[day] += number
    by_kind: dict[str, Counter[str]] = {}
    for row in result.tables["inbox"]:
        by_kind.setdefault(row["kind"], Counter())[row["state"]] += 1
    return {
        "clean": result.is_clean,
        "notices": {
            notice: {"total": days.total(), "by_day": {f"{day}": number for day, number in sorted(days.items())}}
            for notice, days in sorted(by_notice.items())
        },
        "messages": {kind: dict(outcomes) for kind, outcomes in sorted(by_kind.items())},
        "checks": [
            {"rule": one.rule, "what": one.what, "counted": one.counted, "holds": one.holds, "against": one.against}
            for one in result.checks
        ],
    }


def show(say: Say, result: Result) -> None:
    """Say what came in and went out, whether it is as the rules say, and what to try next."""
    _families(say, result)
    say("")
    say(f"{'Compared with a simple model of the rules':<76} {'compared':>10}  result")
    for check in _grouped(result.checks):
        verdict = "equal" if check.holds else f"{len(check.against)} DIFFER"
        say(f"  {check.rule:<8} {check.what[:64]:<65} {check.counted:>10,}  {verdict}")
    for check in result.checks:
        if not check.holds:
            say("")
            say(f"{check.rule}, {check.what}:")
            for line in check.against[:SHOWN_DIFFERENCES]:
                say(f"  {line}")
            if len(check.against) > SHOWN_DIFFERENCES:
                say(f"  and {len(check.against) - SHOWN_DIFFERENCES} more")
    say("")
    good = sum(check.holds for check in result.checks)
    is_so = "is" if result.is_clean else "is NOT"
    say(f"Result: the month {is_so} as the rules say. {good} of {len(result.checks)} checks agree.")
    say("")
    say("What to try next")
    say('  make simulate ARGS="--seed 7 --days 10"    other people, and a shorter time')
    say("  make simulate ARGS=--json                  every email by day, and every check")
    say("  make up                                    the system itself, until you press Ctrl-C")


def _families(say: Say, result: Result) -> None:
    messages = Counter((row["kind"].partition(".")[0], row["state"]) for row in result.tables["inbox"])
    mails = Counter(row["name"].partition(".")[0] for row in mails_of(result.tables))
    say("")
    say(f"{'Messages and emails by family':<32}" + "".join(f"{one:>10}" for one in (*OUTCOMES, "emails")))
    for family in sorted({family for family, _ in messages} | mails.keys()):
        numbers = (*(messages[family, one] for one in OUTCOMES), mails[family])
        say(f"  {family:<30}" + "".join(f"{number or '':>10}" for number in numbers))
    say("  refused: the sender was told why · waiting: something is missing · dead: an operator decides")


def _grouped(checks: tuple[Check, ...]) -> Iterator[Check]:
    """Join the checks of a group to one."""
    for beginning, what in GROUPS.items():
        group = [one for one in checks if one.what.startswith(beginning)]
        if group:
            yield Check(
                "", what, sum(one.counted for one in group), tuple(line for one in group for line in one.against)
            )
    yield from (one for one in checks if not one.what.startswith(tuple(GROUPS)))
