"""Measure one or two versions in alternating rounds, and make rows of the medians."""

from collections.abc import Awaitable, Callable, Sequence
from statistics import median
from typing import Literal, NamedTuple

from bench.figures import Row, Size
from bench.installation import Template, templates
from bench.stage import Stage


class Reading(NamedTuple):
    """One value of a round. Versions are compared by ratio or by difference; faults are added up over the rounds."""

    name: str
    value: float
    kind: Literal["ratio", "difference", "total"] = "ratio"


def in_turn[Case](cases: Sequence[Case], round_no: int) -> Sequence[Case]:
    """Return the cases in an order that alternates, so that a machine that slows down favors none of them."""
    return cases[::-1] if round_no % 2 else cases


async def compare[Version](
    title: str,
    versions: Sequence[Version],
    rounds: int,
    measure: Callable[[Version, int], Awaitable[Sequence[Reading]]],
) -> list[Row]:
    """Measure this version and, if there is a second, the other one. Print each round as it ends."""
    taken: list[list[Sequence[Reading]]] = [[] for _ in versions]
    turns = list(zip(("this version", "the other version"), versions, taken, strict=False))
    for round_no in range(rounds):
        for label, version, results in turns:
            results.append(await measure(version, round_no))
            print(f"{title}, round {round_no + 1}, {label}:")
            for reading in results[-1]:
                print(f"    {reading.name:<58} {_number(reading.value):>14}", flush=True)
        turns.reverse()  # so that a machine that slows down favors neither
    by_name = zip(*(zip(*results, strict=True) for results in taken), strict=True)
    return [(f"{title}: all rounds", "", ""), *(_row(*readings) for readings in by_name)]


async def compare_on_each_store(
    stage: Stage,
    size: Size,
    workload: str,
    measure: Callable[[Template, int], Awaitable[Sequence[Reading]]],
    people: int = 0,
) -> list[Row]:
    """Compare the versions on each engine, in stores that begin with so many people."""
    found = []
    for engine in size.engines:
        async with templates(stage, engine, people) as versions:
            found += await compare(f"{engine}, {workload}", versions, size.rounds, measure)
    return found


def _row(ours: Sequence[Reading], others: Sequence[Reading] = ()) -> Row:
    name, _, kind = ours[0]

    def summary(readings: Sequence[Reading]) -> str:
        values = [reading.value for reading in readings]
        return str(sum(values)) if kind == "total" else _number(median(values))

    if not others:
        return f"  {name}", summary(ours), ""
    comparison = f"the other version: {summary(others)}"
    pairs = [(our.value, other.value) for our, other in zip(ours, others, strict=True)]
    if kind == "ratio":
        ratios = [our / other for our, other in pairs]
        comparison += f"; this ÷ other {median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})"
    elif kind == "difference":
        comparison += f"; this - other {median(our - other for our, other in pairs):+z.0f}"
    return f"  {name}", summary(ours), comparison


def _number(value: float) -> str:
    return f"{value:,.0f}" if isinstance(value, int) or value >= 100 else f"{value:.2f}"
