"""Compare the administrators' task list with the story, and work it off."""

import json
from dataclasses import dataclass, field

from handlers.digest import sections
from tests.helpers.every_row import Tables
from tests.simulation.checks import Check
from tests.simulation.closing.facts import Facts
from tests.simulation.closing.sections import SECTIONS, Section, Task
from tests.simulation.office import ErrandOffice, StepFailed

_Name = tuple[str, str]
"""A section's title, and the subject of a task in it."""


@dataclass(slots=True)
class TaskReview:
    office: ErrandOffice
    facts: Facts
    _listed: set[_Name] = field(default_factory=set)
    _remedied: dict[_Name, str] = field(default_factory=dict)
    """The tasks whose remedy was applied, each with the reason if that failed."""
    _false: list[str] = field(default_factory=list)
    _endless: dict[_Name, str] = field(default_factory=dict)

    async def compare(self) -> dict[_Name, list[Task]]:
        """Note each new task for which the story gives no cause. Return all tasks."""
        tasks = await self._read()
        truths = {title: SECTIONS.get(title, Section()).truth(self.facts) for title in {title for title, _ in tasks}}
        for title, subject in sorted(tasks.keys() - self._listed - self.office.script.tasks):
            if subject not in truths[title]:
                self._false.append(f"{title}: {subject} {tasks[title, subject][0].row.text}")
        self._listed.update(tasks)
        return tasks

    async def work_off(self) -> None:
        """Apply each task's remedy once. A remedy can uncover further tasks, and a section shows only its first rows."""
        while True:
            tasks = await self.compare()
            new_tasks = {name: rows for name, rows in tasks.items() if name not in self._remedied}
            if not new_tasks:
                self._note_endless(tasks)
                return
            for name, rows in new_tasks.items():
                self._remedied[name] = ""
                for task in rows:
                    self._remedied[name] += await _apply_remedy(task)

    async def look_again(self) -> None:
        """Note the tasks that have come back overnight."""
        self._note_endless(await self._read())

    def checks(self) -> list[Check]:
        expected = self.office.script.tasks
        missing = tuple(f"{title}: {subject}" for title, subject in sorted(expected - self._listed))
        return [
            Check("story", "administrators' tasks that are true", len(self._listed), tuple(self._false)),
            Check("story", "tasks that the story calls for, and that are listed", len(expected), missing),
            Check("story", "tasks that end with their remedy", len(self._remedied), tuple(self._endless.values())),
        ]

    async def _read(self) -> dict[_Name, list[Task]]:
        tasks: dict[_Name, list[Task]] = {}
        for section in await self.office.read_list("today"):
            # A row of a standing list is no task, but it must be true, and must end with its remedy too.
            for row in section.rows if section.needs_you or section.is_standing else ():
                task = Task(self.office, self.facts, section, row)
                subject = await SECTIONS.get(section.title, Section()).subject(task)
                tasks.setdefault((section.title, subject), []).append(task)
        return tasks

    def _note_endless(self, tasks: dict[_Name, list[Task]]) -> None:
        for name in sorted(tasks.keys() & self._remedied.keys()):
            self._endless[name] = f"{': '.join(name)} {tasks[name][0].row.text} {self._remedied[name]}"


async def _apply_remedy(task: Task) -> str:
    """Return why the remedy failed. That matters only if the task remains, because another remedy may have ended it."""
    remedy = SECTIONS.get(task.section.title, Section()).remedy
    if remedy is None:
        return "(closing/sections.py has no remedy)"
    try:
        await remedy(task)
    except StepFailed as failure:
        return f"({failure})"
    return ""


def check_daily_emails(tables: Tables) -> Check:
    """Check that no daily email of the month had a type of task for which the story gives no cause, even for one day."""
    titles = {section.title for section in sections() if section.needs_you or section.is_standing}
    without_cause = titles - SECTIONS.keys()
    emails = [json.loads(row["facts"]) for row in tables["outbox"] if row["name"] == "administrators.digest"]
    false = {
        f"{email['date']} {section['title']}"
        for email in emails
        for section in email["sections"]
        if section["title"].rpartition(" (")[0] in without_cause
    }
    return Check("story", "daily emails without a type of task that has no cause", len(emails), tuple(sorted(false)))
