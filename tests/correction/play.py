"""Play one seed on both sites, and compare what their users see."""

import re
from collections import Counter
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

from tests.correction.differences import compare, find_reason
from tests.correction.mistakes import Mistake
from tests.correction.site import InProcessSite, open_site
from tests.correction.story import LAST_DAY, Action, Step, Story, Where
from tests.correction.views import list_views, read_arrivals
from tests.simulation.story.script import ZONE, moment

_REQUIRED_CONTENT = {
    "a daily dose": r"report of .*'mme_per_day'",
    "a warning about the dose": r"report of .*'rule': 'daily_mme', 'result': 'reached'",
    "a warning about an overlap": r"report of .*'rule': 'opioid_with_benzodiazepine', 'result': 'reached'",
    "a warning about many prescribers": r"report of .*'rule': 'prescribers_and_dispensers', 'result': 'reached'",
    "a caution about missing days": r"report of .*'code': 'missing_days'",
    "a caution about a similar patient": r"report of .*'code': 'similar_persons'",
    "a due review": r"reviews_due of .*'due_on'",
    "a missed review": r"prescriptions of .*'no_matching_search'",
    "a clinical alert": r"alerts of .*'raised_on'",
    "an announced alert": r"announced alerts .*daily_mme",
    "an access in a patient's copy": r"accesses in .*'role'",
    "an active account": r"accounts.*'state': 'active'",
    "a pharmacy's missing day": r"missing_days of .*'missing_from'",
    "a pharmacy's open error": r"open_errors of .*'prescription_number'",
    "an administrator's task": r"tasks.*'needs_you': True",
    "an operator alert": r"operator alerts.*'name'",
    "an email": r"emails.*'subject'",
}
"""What the clean site must show in the end. Two empty views would be equal, too."""


@dataclass(slots=True)
class Result:
    problems: list[str] = field(default_factory=list)
    right_differences: Counter[str] = field(default_factory=Counter)


async def play(seed: int, mistakes: Mapping[str, Mistake], clean_url: str, faulty_url: str, folder: Path) -> Result:
    """Play a story on two empty databases."""
    story = Story(seed)
    for name, mistake in mistakes.items():
        story.mistakes.append(name)
        mistake(story)
    clean = await _play_site(story, "clean", clean_url, folder)
    faulty = await _play_site(story, "faulty", faulty_url, folder)

    _excuse_delays(story, clean, faulty)

    result = Result()
    for symptom in story.symptoms:
        differences = compare("", clean[symptom], faulty[symptom])
        if not any(re.fullmatch(symptom.path, difference.path) for difference in differences):
            result.problems.append(
                f"Before its remedy, the mistake '{symptom.mistake}' did not show in {symptom.view}."
            )
    views = list(list_views(story))
    clean_texts = [f"{view} {clean[view]}" for view in views]
    result.problems += [f"The clean site rejects a request: {text}" for text in clean_texts if "{'rejected':" in text]
    for content, pattern in _REQUIRED_CONTENT.items():
        if not any(re.match(pattern, text) for text in clean_texts):
            result.problems.append(f"The story did not produce {content}.")
    for view in views:
        for difference in compare(f"{view}: ", clean[view], faulty[view]):
            if right := find_reason(difference, story.excused):
                result.right_differences[right.name] += 1
            else:
                result.problems.append(str(difference))
    return result


def _excuse_delays(story: Story, clean: Mapping[Any, Any], faulty: Mapping[Any, Any]) -> None:
    """Name the records that a mistake delayed, and the searches that returned a report on only one site."""
    for number, arrived_on in faulty["arrivals"].items():
        if arrived_on > clean["arrivals"].get(number, arrived_on):
            story.excused["late mark"].add(number)
    for searched_at, has_report in faulty["review outcomes"].items():
        if has_report != clean["review outcomes"][searched_at]:
            story.excused["search without a report"].add(searched_at.astimezone(ZONE).isoformat())


async def _play_site(story: Story, where: Where, store_url: str, folder: Path) -> dict[Any, Any]:
    """Return what users saw: the view of each symptom at its time, and every view at the end."""
    views, seen = list_views(story), {}

    async def look(site: InProcessSite, key: object, read: Action) -> None:
        seen[key] = await read(site)

    steps = [step for step in story.steps if step.where in (where, "both")]
    steps += [Step(one.at, partial(look, key=one, read=views[one.view]), where) for one in story.symptoms]
    steps += [
        Step(moment(LAST_DAY, "08:06"), partial(look, key=view, read=read), where) for view, read in views.items()
    ]
    async with open_site(store_url, folder) as site:
        for step in sorted(steps, key=lambda step: step.at):
            site.clock.now = step.at
            await step.action(site)
        seen["arrivals"] = await read_arrivals(site)
        seen["review outcomes"] = site.review_outcomes
    return seen
