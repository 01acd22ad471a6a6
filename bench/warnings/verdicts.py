"""Compare what a doctor saw and was told with what really happened."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from bench.warnings.story import Story

Shown = Mapping[str, Any]


@dataclass(frozen=True)
class Verdict:
    """``page`` and ``email`` say what was false for an ordinary patient, or missing for one at risk. Empty is right.

    ``is_cautioned``: an ordinary patient has a true caution, or a missing warning has at least a "cannot tell" in its place.
    ``is_doubted``: an ordinary patient's true caution also caused a "cannot tell".
    """

    story: Story
    page: Sequence[str]
    email: Sequence[str]
    is_cautioned: bool = False
    is_doubted: bool = False


def forms_of(story: Story) -> list[list[str]]:
    """Return the names, birth date and town of each written form. A doctor types the first."""
    forms = (record["patient"] for _, record in story.sent)
    return [[form[name] for name in ("first_name", "last_name", "date_of_birth", "city")] for form in forms]


def verdict(story: Story, answers: Sequence[Shown], alerts: set[str], *, is_split: bool) -> Verdict:
    """Judge the answers to a search, which are a report or a list and then a report, and the rules of the emailed alerts."""
    report = answers[-1].get("report")
    email = sorted(story.risks - alerts if story.risks else alerts)
    if report is None:
        return Verdict(story, [f"no report: {answers[-1]['outcome']}"], email)
    results = {assessment["rule"]: assessment["result"] for assessment in report["assessments"]}
    cautions = {caution["code"] for caution in report["cautions"]}
    similar = report["patient"].get("similar", ()) if "similar_persons" in cautions else ()
    is_own = [_is_own(story, person) for person in similar if person.get("likeness") != "weak"]
    own_listed = sum(_is_own(story, person) for person in answers[0]["persons"]) if len(answers) > 1 else 0
    if story.risks:
        missed = [f"{rule} {results[rule]}" for rule in sorted(story.risks) if results[rule] != "reached"]
        if is_split and (any(is_own) or own_listed > 1):
            missed = []
        return Verdict(
            story, missed, email, bool(missed) and all(results[rule] != "not_reached" for rule in story.risks)
        )
    is_self_named = bool(is_own) and all(is_own)
    true = cautions & (story.true_cautions | ({"similar_persons"} if is_self_named else set()))
    doubted = {rule for rule, result in results.items() if result == "cannot_tell"}
    false = [f"{rule} reached" for rule, result in results.items() if result == "reached"] + sorted(cautions - true)
    if not false and not is_self_named:
        false += [f"{rule} cannot_tell" for rule in sorted(doubted - (story.doubts if true else set()))]
    if len(answers) > 1 and own_listed < 2:
        false.append("a list of others")
    numbers = {record["prescription_number"] for _, record in story.sent}
    if any(fill["prescription_number"] not in numbers for fill in report["fills"]):
        false.append("another person's fills")
    return Verdict(story, false, email, bool(true or own_listed > 1) and not false, bool(doubted) and not false)


def _is_own(story: Story, person: Shown) -> bool:
    return [person[name].upper() for name in ("first_name", "last_name", "date_of_birth", "town")] in forms_of(story)
