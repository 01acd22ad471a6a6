"""A file does not arrive as it should. The remedies are in docs/publishing/pharmacy-files.md."""

from dataclasses import replace
from functools import partial

from messages.dispensation import DispensationFileSubmitted, DispensationZeroReported
from tests.correction.site import GATEWAY
from tests.correction.story import LAST_REMEDY_DAY, MISTAKE_DAYS, Fill, Step, Story
from tests.correction.views import report_of
from tests.helpers.asap_writer import write_void
from tests.simulation.story.script import moment, on


def _choose_file(story: Story) -> tuple[Step, Fill, int]:
    """Return the faulty site's step for a daily file, the file's last fill, and the day of the remedy."""
    pharmacy, day = story.free_pharmacies.pop(), story.chance.choice(MISTAKE_DAYS)
    fills = [fill for fill in story.fills if (fill.pharmacy, fill.day) == (pharmacy, day)]
    return story.files["faulty"][pharmacy.dea, day], fills[-1], story.choose_remedy_day(day)


def _expect_wrong_fill(story: Story, fill: Fill, remedy_day: int) -> None:
    story.expect_symptom(remedy_day, report_of(fill.patient), rf"\.outcome|\.report\.fills\[{fill.record['DSP02']}\].*")


def _submit(body: bytes, status: str):
    return lambda site: site.send(DispensationFileSubmitted(body=body), sender=GATEWAY, status=status)


def _lose(story: Story) -> None:
    """The pharmacy exports the day again."""
    step, fill, remedy_day = _choose_file(story)
    story.steps.remove(step)
    _expect_wrong_fill(story, fill, remedy_day)
    story.new_file(remedy_day, "14:00", step.action.records, "faulty")


def _lose_and_report_nothing(story: Story) -> None:
    """The pharmacy answers for its missing days with one zero report, and only then finds the lost file."""
    step, fill, _ = _choose_file(story)
    story.steps.remove(step)
    report = DispensationZeroReported(dispenser=fill.pharmacy.dea, from_on=on(0), to_on=on(3), is_from_form=True)
    story.do(LAST_REMEDY_DAY - 1, "12:00", lambda site: site.send(report, sender=GATEWAY), "faulty")
    _expect_wrong_fill(story, fill, LAST_REMEDY_DAY)
    story.new_file(LAST_REMEDY_DAY, "14:00", step.action.records, "faulty")


def _truncate(story: Story, *, is_exported_again: bool) -> None:
    """The pharmacy resends the whole file."""
    step, fill, remedy_day = _choose_file(story)
    file, body = step.action, step.action.write()
    step.action = _submit(body[: story.chance.randrange(body.index(b"IS*"), body.index(b"TT*"))], "refused")
    _expect_wrong_fill(story, fill, remedy_day)
    if is_exported_again:
        story.new_file(remedy_day, "14:00", file.records, "faulty")
    else:
        story.do(remedy_day, "14:00", file, "faulty")


def _send_twice(story: Story, *, is_exported_again: bool) -> None:
    """This needs no remedy, and must not undo a revision that the pharmacy has sent in between."""
    step, fill, repeat_day = _choose_file(story)
    story.new_file(fill.day + 1, "12:00", [fill.record | {"DSP01": "01", "DSP10": "4"}], "both")
    if is_exported_again:
        story.new_file(repeat_day, "14:00", step.action.records, "faulty")
    else:
        story.do(repeat_day, "14:00", step.action, "faulty")


def _delay(story: Story, *, change: dict[str, str] | None) -> None:
    """A file arrives after later ones, which may ``change`` one of its records. This needs no remedy."""
    step, fill, arrival_day = _choose_file(story)
    step.at = moment(arrival_day, "14:00")
    if change:
        story.new_file(fill.day + 1, "12:00", [fill.record | change], "both")
    else:
        _expect_wrong_fill(story, fill, arrival_day)


def _delay_past_a_rejected_revision(story: Story) -> None:
    """The revision's error stays open, although the older version of its record arrives afterward."""
    step, fill, arrival_day = _choose_file(story)
    step.at = moment(arrival_day, "14:00")
    story.new_file(fill.day + 1, "12:00", [fill.record | {"DSP01": "01", "DSP10": "none"}], "both", rejected=1)


def _send_a_wrong_file(story: Story) -> None:
    """Every quantity is ten times too high. The pharmacy voids the whole file, and exports the day again."""
    step, fill, remedy_day = _choose_file(story)
    file = step.action
    step.action = replace(file, records=[record | {"DSP09": record["DSP09"] + "0"} for record in file.records])
    _expect_wrong_fill(story, fill, remedy_day)
    void = write_void("5.0", file.control_number, moment(remedy_day, "13:00"))
    story.do(remedy_day, "13:00", _submit(void, "accepted"), "faulty")
    story.new_file(remedy_day, "14:00", file.records, "faulty")


MISTAKES = {
    "lost file": _lose,
    "lost file, covered by a zero report": _lose_and_report_nothing,
    "truncated file, sent again": partial(_truncate, is_exported_again=False),
    "truncated file, exported again": partial(_truncate, is_exported_again=True),
    "file sent twice": partial(_send_twice, is_exported_again=False),
    "file exported twice": partial(_send_twice, is_exported_again=True),
    "file after later files": partial(_delay, change=None),
    "file after its revision": partial(_delay, change={"DSP01": "01", "DSP10": "4"}),
    "file after its void": partial(_delay, change={"DSP01": "02"}),
    "file after its rejected revision": _delay_past_a_rejected_revision,
    "wrong file, voided as a whole": _send_a_wrong_file,
}
