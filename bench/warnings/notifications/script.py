"""A script says what users do and when. Playing it on a version of the product gives a transcript of what they saw.

Days are numbered as in the patients' stories: the last day of the year is 0, and earlier days are negative.
"""

import asyncio
import json
import os
import shutil
import subprocess
import tempfile
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from contextlib import AsyncExitStack, contextmanager
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, time, timedelta
from pathlib import Path
from typing import Any
from zoneinfo import ZoneInfo

from bench.checkouts import find_python
from bench.warnings.story import CLINIC, TODAY, Story, dispenser
from tests.helpers.postgres import own_database

FIRST_DAY = -365
YEAR = range(FIRST_DAY, 1)
SETUP_HOUR, NIGHTLY_FILE_HOUR, JOBS_HOUR, OFFICE_HOUR, EVENING_HOUR = 0, 3, 9, 12, 22
_PLAYER = Path(__file__).with_name("player.py")
_TIME_ZONE = ZoneInfo("America/New_York")


def to_date(day: int) -> date:
    return TODAY + timedelta(days=day)


def to_timestamp(day: int, hour: int) -> datetime:
    return datetime.combine(to_date(day), time(hour), _TIME_ZONE)


@dataclass(frozen=True, eq=False)
class Step:
    """One action of a user or of the scheduler."""

    day: int
    """The day on which it happens."""
    hour: int
    """The local hour. Steps of the same hour happen in the order in which they were added."""
    action: str
    """The name of the method in ``player.py`` that performs it."""
    arguments: Mapping[str, Any]
    """The keyword arguments of that method."""


@dataclass(frozen=True)
class Email:
    """An email that a scheduled job put into the outbox."""

    day: int
    """The day of the job."""
    template: str
    """The name of the template."""
    recipient: str
    """The email address."""
    variables: Mapping[str, Any]
    """The template variables."""


@dataclass(frozen=True)
class Transcript:
    """Everything that the users of a script saw."""

    results: Mapping[Step, Any]
    """The result of each step."""

    def find_emails(self, template: str) -> list[Email]:
        """Return the emails with this template, oldest first."""
        emails = []
        for step, result in self.results.items():
            if step.action == "run_jobs":
                emails += [Email(day=step.day, **email) for email in result if email["template"] == template]
        return emails

    def group_emails_by_recipient(self, template: str) -> defaultdict[str, list[Email]]:
        """Return the emails with this template for each address."""
        emails = defaultdict(list)
        for email in self.find_emails(template):
            emails[email.recipient].append(email)
        return emails

    def find_lists(self) -> dict[int, list[dict[str, Any]]]:
        """Return the rows of the list that an administrator read on each day."""
        return {step.day: result for step, result in self.results.items() if step.action == "read_list"}


@dataclass
class Script:
    """All that the product gets to know about a year."""

    settings: Mapping[str, Any] = field(default_factory=dict)
    """The program's settings that differ from the defaults."""
    sender_addresses: dict[str, str] = field(default_factory=dict)
    """The email address of each broker user that sends files."""
    steps: list[Step] = field(default_factory=list)
    """The steps, in any order."""

    def add(self, day: int, hour: int, action: str, **arguments: Any) -> Step:
        """Add a step, and return it so that its result can be looked up in the transcript."""
        step = Step(day, hour, action, arguments)
        self.steps.append(step)
        return step

    def add_message(self, day: int, hour: int, kind: str, fields: Mapping[str, Any], sender: str = "portal") -> None:
        """Send a message that the product must accept."""
        self.add(day, hour, "send_message", kind=kind, fields=fields, sender=sender)

    def add_account(self, account_id: str, role: str, supervisor: str = "", **numbers: str) -> None:
        """Open an account with the address ``ACCOUNT_ID@example.org`` before the year begins."""
        arguments = {"account_id": account_id, "role": role, "supervisor": supervisor, "numbers": numbers}
        self.add(FIRST_DAY, SETUP_HOUR, "open_account", **arguments)

    def add_daily_jobs(self, *features: str) -> None:
        """Run the scheduled jobs of these folders of ``handlers`` every morning."""
        for day in YEAR:
            self.add(day, JOBS_HOUR, "run_jobs", features=features)

    def add_fills(self, stories: Iterable[Story]) -> None:
        """Register the stories' pharmacies, and report each fill during the following night."""
        registration = {"dispenser_kind": "pharmacy", "submitters": ["portal"], "contact_email": "pharmacy@example.org"}
        for number in range(CLINIC + 1):
            facility = {"facility": "treatment_programme"} if number == CLINIC else {}
            self.add_message(FIRST_DAY, SETUP_HOUR, "dispenser.registered", dispenser(number) | registration | facility)
        records_by_day = defaultdict(list)
        for story in stories:
            for day, record in story.sent:
                records_by_day[day + 1].append(record)
        for day, records in records_by_day.items():
            fields = {"transaction": to_date(day).isoformat(), "records": records}
            self.add_message(day, NIGHTLY_FILE_HOUR, "dispensation.records_submitted", fields)


@dataclass(frozen=True)
class Version:
    """A version of the product that can play scripts."""

    code: Path
    """The root of its checkout."""
    empty_database: Path | None = None
    """A SQLite database of this version that has only the drug table. Without it, the drug table is empty too."""
    postgres_url: str = ""
    """The PostgreSQL server on which to create an empty database instead."""

    def play(self, script: Script, *, player: Path = _PLAYER, keep_as: Path | None = None) -> Transcript:
        """Play a script in a process of its own, on a copy of the empty database.

        ``player`` is the program that performs the actions. ``keep_as`` is where to leave the SQLite database afterward.
        """
        steps = sorted(script.steps, key=lambda step: (step.day, step.hour))
        content = {
            "settings": script.settings,
            "sender_addresses": script.sender_addresses,
            "steps": [_encode_step(step) for step in steps],
        }
        with tempfile.TemporaryDirectory(prefix="pmp-bench-") as folder, self._create_database(folder) as database:
            script_path = Path(folder, "script.json")
            results_path = Path(folder, "results.json")
            script_path.write_text(json.dumps(content))
            environment = os.environ | {"PMP_STORE": database, "PYTHONPATH": str(self.code)}
            command = [find_python(self.code), "-P", player.resolve(), script_path, results_path]
            subprocess.run(command, env=environment, cwd=folder, check=True)
            results = json.loads(results_path.read_text())
            if keep_as:
                shutil.move(database, keep_as)
        return Transcript(dict(zip(steps, results, strict=True)))

    @contextmanager
    def _create_database(self, folder: str) -> Iterator[str]:
        if not self.postgres_url:
            yield shutil.copy(self.empty_database, folder) if self.empty_database else f"{folder}/empty.db"
            return
        with asyncio.Runner() as runner:
            stack = AsyncExitStack()
            try:
                yield runner.run(stack.enter_async_context(own_database(self.postgres_url, f"bench_{os.getpid()}")))
            finally:
                runner.run(stack.aclose())


def _encode_step(step: Step) -> dict[str, Any]:
    timestamp = to_timestamp(step.day, step.hour).astimezone(UTC)
    return {"at": timestamp.isoformat(), "action": step.action, "arguments": step.arguments}
