"""An administrator makes a wrong decision about a pharmacy, and reverses it (rules 42, 43 and 61).

It is the negligent pharmacy, so its follow-ups must be back afterward.
"""

from dataclasses import replace
from functools import partial

from messages import dispenser as d
from messages.message import Message
from tests.correction.site import GATEWAY
from tests.correction.story import Story, registry_entry
from tests.simulation.story.script import CHIEF, moment, on

_DAYS = range(4)
"""The decision comes before or after the day that the pharmacy skips."""


def _about_pharmacy(story: Story) -> dict[str, str]:
    return {"dispenser": story.negligent_pharmacy.dea, "administrator": CHIEF}


def _decide_and_reverse(story: Story, day: int, decision: Message, reversal: Message, field: str) -> int:
    """Return the day of the reversal. Until then, ``field`` is wrong in the pharmacy's row of the registry."""
    remedy_day = story.choose_remedy_day(day)
    story.do(day, "12:00", decision, "faulty")
    story.expect_symptom(remedy_day, "dispensers", rf"\[{story.negligent_pharmacy.dea}\]\.{field}.*")
    story.do(remedy_day, "12:00", reversal, "faulty")
    return remedy_day


def _restore_entry(story: Story, **fields: object) -> Message:
    return d.DispenserChanged(**_about_pharmacy(story), **registry_entry(story.negligent_pharmacy), **fields)


def _close(story: Story) -> None:
    """The administrator selects "Undo closure", or moves the closing date into the future and then cancels the closing."""
    close = partial(d.DispenserClosed, **_about_pharmacy(story))
    closing = close(closed_on=on(0), stops_reminders=story.chance.random() < 0.5)
    if story.chance.random() < 0.5:
        undo = _restore_entry(story, reopens=True, was_mistake=True)
        _decide_and_reverse(story, story.chance.choice(_DAYS), closing, undo, "closed_on")
        return
    remedy_day = _decide_and_reverse(story, story.chance.choice(_DAYS), closing, close(closed_on=on(30)), "closed_on")
    story.do(remedy_day, "12:00", _restore_entry(story, reopens=True), "faulty")


def _exempt(story: Story, exemption: str) -> None:
    day = story.chance.choice(_DAYS)
    declared = d.DispenserExemptionDeclared(**_about_pharmacy(story), exemption=exemption, from_on=on(0), to_on=on(30))
    _decide_and_reverse(
        story, day, declared, d.DispenserExemptionEnded(**_about_pharmacy(story), ended_on=on(-1)), "exemptions"
    )


def _record_nothing_to_report(story: Story) -> None:
    """The pharmacy's next fill ends the exemption. The administrator takes back the rest, which has the skipped day."""
    declared = d.DispenserExemptionDeclared(**_about_pharmacy(story), exemption="nothing_to_report", from_on=on(1))
    _decide_and_reverse(
        story, 1, declared, d.DispenserExemptionEnded(**_about_pharmacy(story), ended_on=on(0)), "exemptions"
    )


def _record_closed_weekday(story: Story) -> None:
    """It is the weekday that the pharmacy skips."""
    wrong = _restore_entry(story, closed_weekdays=(d.WEEKDAYS[on(1).weekday()],))
    right = _restore_entry(story, closed_weekdays=(), was_mistake=True)
    _decide_and_reverse(story, story.chance.choice(_DAYS), wrong, right, "closed_weekdays")


def _record_wrong_kind(story: Story) -> None:
    wrong = _restore_entry(story).model_copy(update={"dispenser_kind": "veterinarian"})
    _decide_and_reverse(story, story.chance.choice(_DAYS), wrong, _restore_entry(story), "dispenser_kind")


def _remove_submitter(story: Story) -> None:
    """Afterward, the submitter sends the rejected files and zero reports again.

    It is removed after the day of the pharmacy's invalid record, whose week of reminders would otherwise begin later.
    """
    decide = partial(d.DispenserSenderDecided, **_about_pharmacy(story), sender=GATEWAY)
    day = story.chance.choice(_DAYS[1:])
    remedy_day = _decide_and_reverse(story, day, decide(is_allowed=False), decide(is_allowed=True), "submitters")
    for (dea, _), step in story.files["faulty"].items():
        if dea == story.negligent_pharmacy.dea and moment(day, "12:00") < step.at < moment(remedy_day, "12:00"):
            story.do(remedy_day, "14:00", step.action, "faulty")
            step.action = replace(step.action, rejected=len(step.action.records))


MISTAKES = {
    "pharmacy closed": _close,
    "pharmacy closed for a time": partial(_exempt, exemption="temporarily_closed"),
    "pharmacy exempted": partial(_exempt, exemption="inpatient"),
    "pharmacy said to have nothing to report": _record_nothing_to_report,
    "closed weekday": _record_closed_weekday,
    "pharmacy registered as a veterinarian": _record_wrong_kind,
    "submitter removed": _remove_submitter,
}
