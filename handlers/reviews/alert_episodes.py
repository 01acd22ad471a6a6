"""Join the days on which a threshold is reached into episodes, and find the prescribers to alert in each (rule 29).

An episode continues across short gaps. It has one stage, and one more each time the daily MME rises by half.
Each prescriber whose fill counts during a stage gets one alert for that stage.
"""

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import date
from operator import attrgetter
from typing import Literal, NamedTuple

from handlers.program.policy import Policy
from handlers.reviews.clinical_alerts import Level, Rule, calculate_levels, find_counted_period, find_reached_runs
from handlers.reviews.dose_rises import DoseRise, find_dose_rises
from handlers.reviews.supply import Supply
from handlers.reviews.treatments import DAY
from messages.values.alert_gaps import is_short_gap
from store.patients.alert_notices import Risk
from store.reviews.treatments import RecordKey

Origin = Literal["new", "before_upgrade", "imported"]
"""Where a fill came from. Only a new fill causes an email, and imported fills alone cause no alert at all."""
type _Run = Sequence[Level]
"""The levels of consecutive days on which the threshold is reached."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CountedFills:
    """The fills of persons who count together."""

    persons: frozenset[str]
    """The ids of these persons."""
    supplies: Sequence[Supply]
    """Their supplies, as ``adjust_for_refills`` has placed them."""
    origins: Mapping[RecordKey, Origin]
    """The origin of each supply."""
    is_certain: bool
    """Whether neither a probable patient match nor a questionable fill is counted."""


class PrescriberAlert(NamedTuple):
    """An alert for the prescriber of ``supply``, which is that prescriber's first fill to count toward it."""

    rule: Rule
    raised_on: date
    supply: Supply
    risk: Risk
    counted: frozenset[RecordKey]
    """The fills that count on any day of its episode."""


class _Period(NamedTuple):
    first_on: date
    last_on: date


class _Use(NamedTuple):
    """Consecutive days on which a supply counts."""

    first_on: date
    last_on: date
    supply: Supply
    origin: Origin


class _Episode(NamedTuple):
    """The part of an episode that can cause alerts, which leaves out the days that only imported fills cover."""

    period: _Period
    levels: Sequence[Level]
    """The levels at which the threshold is reached, without those of the short gaps."""
    uses: Sequence[_Use]


def find_prescriber_alerts(rule: Rule, fills: CountedFills, policy: Policy, since: date) -> Iterator[PrescriberAlert]:
    """Yield the alerts of one rule. Days before ``since`` are ignored, unless the threshold is still reached then."""
    supplies = fills.supplies
    if rule != "opioid_with_benzodiazepine":
        # Treatment in an opioid treatment program counts only toward an overlap with a benzodiazepine.
        supplies = [supply for supply in supplies if not supply.is_treatment]
    all_levels = list(calculate_levels(rule, supplies, policy))
    runs = [run for run in find_reached_runs(all_levels) if run[-1].last_on >= since]
    if not runs:
        return
    uses = []
    for supply in supplies:
        if days := find_counted_period(rule, supply, policy):
            uses.append(_Use(days[0], days[1], supply, fills.origins[supply.key]))
    for episode_runs in _join_runs(runs):
        if episode := _build_episode(episode_runs, uses):
            if rule == "daily_mme":
                rises = _find_rises(episode, all_levels, uses)
            else:  # The other rules have a single stage, without a dose.
                rises = [DoseRise(episode.period.first_on, mme_tenths=0, lowered_baseline=None)]
            yield from _find_episode_alerts(rule, episode, rises, fills, policy)


def _join_runs(runs: Iterable[_Run]) -> list[list[_Run]]:
    episodes: list[list[_Run]] = []
    last_on = date.min
    for run in runs:
        if not episodes or not is_short_gap(last_on, run[0].first_on):
            episodes.append([])
        episodes[-1].append(run)
        last_on = run[-1].last_on
    return episodes


def _find_rises(episode: _Episode, all_levels: Iterable[Level], all_uses: Iterable[_Use]) -> list[DoseRise]:
    """Return the beginning of each stage. Gaps and imported fills cause no alert, but they do show the earlier dose."""
    first_on, last_on = episode.period
    levels_with_gaps = [level for level in all_levels if first_on <= level.first_on <= last_on]
    alert_days = {level.first_on for level in episode.levels}
    return list(find_dose_rises(levels_with_gaps, alert_days, [use.supply for use in all_uses]))


def _find_episode_alerts(
    rule: Rule, episode: _Episode, rises: Sequence[DoseRise], fills: CountedFills, policy: Policy
) -> Iterator[PrescriberAlert]:
    stages = _periods_from([rise.rose_on for rise in rises], episode.period.last_on)
    counted = frozenset(use.supply.key for use in episode.uses)
    for rise, stage_uses in zip(rises, _split_uses(episode.uses, stages), strict=True):
        start_days = sorted(use.first_on for use in stage_uses)
        new_fill_days = sorted(use.first_on for use in stage_uses if use.origin == "new")
        for prescriber_uses in _group_by_prescriber(stage_uses):
            first_use = prescriber_uses[0]
            risk = Risk(
                persons=fills.persons,
                first_on=episode.period.first_on,
                last_on=episode.period.last_on,
                continued_on=_find_latest_day(start_days, prescriber_uses) or first_use.first_on,
                new_fill_on=_find_latest_day(new_fill_days, prescriber_uses),
                mme_tenths=rise.mme_tenths,
                rose_on=rise.rose_on,
                lowered_baseline=rise.lowered_baseline,
                is_certain=fills.is_certain,
                predates_upgrade=first_use.first_on not in new_fill_days,
                window_days=policy.alert_window_days,
            )
            yield PrescriberAlert(rule, first_use.first_on, first_use.supply, risk, counted)


def _build_episode(runs: Sequence[_Run], uses: Iterable[_Use]) -> _Episode | None:
    """Keep each run from the first day on which a fill that was not imported counts. Return None if no day is left.

    The previous system has already announced what imported fills alone caused. The prescribers whose fills began a run are
    kept, even if those fills have ended by then.
    """
    periods = [_Period(run[0].first_on, run[-1].last_on) for run in runs]
    kept_levels = []
    kept_uses = []
    for run, run_uses in zip(runs, _split_uses(uses, periods), strict=True):
        begins_on = min((use.first_on for use in run_uses if use.origin != "imported"), default=None)
        if begins_on is None:
            continue
        # A level begins whenever a fill begins to count, so no level has to be cut.
        kept_levels += [level for level in run if level.first_on >= begins_on]
        for use in run_uses:
            if use.last_on >= begins_on or use.first_on == run[0].first_on:
                kept_uses.append(
                    use._replace(first_on=max(use.first_on, begins_on), last_on=max(use.last_on, begins_on))
                )
    if not kept_levels:
        return None
    return _Episode(_Period(kept_levels[0].first_on, periods[-1].last_on), kept_levels, kept_uses)


def _periods_from(first_days: Sequence[date], last_on: date) -> list[_Period]:
    last_days = [day - DAY for day in first_days[1:]] + [last_on]
    return list(map(_Period, first_days, last_days, strict=False))


def _split_uses(uses: Iterable[_Use], periods: Sequence[_Period]) -> list[list[_Use]]:
    """Return the part of each use that falls into each period. The periods are in order and do not overlap."""
    first_days = [period.first_on for period in periods]
    last_days = [period.last_on for period in periods]
    parts: list[list[_Use]] = [[] for _ in periods]
    for use in uses:
        for index in range(bisect_left(last_days, use.first_on), bisect_right(first_days, use.last_on)):
            first_on = max(use.first_on, first_days[index])
            last_on = min(use.last_on, last_days[index])
            parts[index].append(_Use(first_on, last_on, use.supply, use.origin))
    return parts


def _group_by_prescriber(uses: Iterable[_Use]) -> Iterable[list[_Use]]:
    """Return the uses of each prescriber, the earliest first."""
    by_prescriber: dict[str, list[_Use]] = defaultdict(list)
    for use in sorted(uses, key=attrgetter("first_on")):
        by_prescriber[use.supply.prescriber].append(use)
    return by_prescriber.values()


def _find_latest_day(sorted_days: Sequence[date], uses: Iterable[_Use]) -> date | None:
    """Return the latest of these days that falls into one of the uses."""
    days = []
    for use in uses:
        index = bisect_right(sorted_days, use.last_on) - 1
        if index >= 0 and sorted_days[index] >= use.first_on:
            days.append(sorted_days[index])
    return max(days, default=None)
