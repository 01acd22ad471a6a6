"""A contributor who follows docs/adding-a-message.md gets passing tests. The code under test is taken from that page."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.helpers.repository import ROOT, committed

pytestmark = pytest.mark.long

DECLARATION_CHECKS = (
    "tests/house/test_declarations.py",
    "tests/house/test_declared_decisions.py",
    "tests/house/test_declared_jobs.py",
    "tests/house/test_notices_fit.py",
    "tests/house/test_tree.py",
    "tests/house/test_waits_classified.py",
    "tests/conformance/operations/test_one_failure.py::test_a_job_that_declares_no_changes_plans_none",
    "tests/conformance/rights/test_every_kind.py::test_every_kind_list_and_person_has_its_row",
    "tests/conformance/rights/test_own_matters.py::test_every_decision_on_a_person_is_tried_with_ones_own",
    "tests/access/test_access_stories.py::test_each_message_type_has_either_a_step_or_a_reason",
    "tests/unit/simulation/test_story.py::test_the_full_month_has_every_e_mail_that_is_not_listed_as_rare",
    "tests/unit/workers/consumer/test_decision_lock.py",
    "tests/unit/frontends/http_api/test_guide.py::test_each_field_and_result_is_described",
    "tests/unit/frontends/http_api/test_guide.py::test_the_specifications_describe_every_field_as_the_guide_does",
    "tests/unit/notifier/test_render_notices.py::test_a_notice_renders_its_sample[ticket.rated]",
    "tests/unit/notifier/test_render_notices.py::test_a_notice_shows_every_word_of_its_sample_in_both_parts[ticket.rated]",
)


class Step:
    """A section of the tutorial. Its edits fail unless the section names the file."""

    def __init__(self, project: Path, text: str):
        self.project = project
        self.text = text
        self.blocks = re.findall(r"^```\w+\n(.*?)^```", text, re.DOTALL | re.MULTILINE)

    def locate(self, name: str) -> Path:
        assert f"`{name}`" in self.text
        return self.project / name.replace("NNNN", "9999")

    def append(self, name: str, code: str) -> None:
        path = self.locate(name)
        path.write_text(f"{path.read_text('utf-8')}\n\n{code}" if path.exists() else code, "utf-8")

    def insert(self, name: str, code: str, *, before: str) -> None:
        path = self.locate(name)
        head, anchor, tail = path.read_text("utf-8").partition(before)
        assert anchor, f"{name} no longer contains {before!r}."
        path.write_text(head + code + anchor + tail, "utf-8")

    def add_imports(self, name: str, *lines: str) -> None:
        self.insert(name, "".join(f"{line}\n" for line in lines), before="from handlers")

    def end_journey(self, line: str) -> None:
        self.insert("tests/helpers/email_journeys.py", f"    {line}", before="\n\nasync def _help_desk(")

    def create_email(self, name: str, template: str, declaration: str) -> None:
        folder = self.locate(name)
        folder.mkdir()
        for file_name in ("subject.txt", "body.txt", "body.html"):
            (folder / file_name).write_text(template, "utf-8")
        (folder / "notice.toml").write_text(declaration, "utf-8")


def follow_tutorial(project: Path) -> None:
    page = (project / "docs/adding-a-message.md").read_text("utf-8")
    sections = re.findall(r"^## (?:\d+\. |Add a reminder)(.*?)(?=^## )", page, re.DOTALL | re.MULTILINE)
    model, migration, sql, handler, email, test, rights, month, reminder = (Step(project, text) for text in sections)
    import_model = "from messages.ticket import TicketRated\n"

    imports = "from typing import Annotated\nfrom pydantic import Field\n"
    model.insert("messages/ticket.py", imports, before="from messages")
    model.insert("messages/ticket.py", '"TicketRated", ', before='"TicketOpened",')
    model.append("messages/ticket.py", model.blocks[0])
    migration.append("store/migrations/NNNN_ticket_stars.sql", migration.blocks[0])
    sql.append("store/sql/tickets.sql", sql.blocks[0])
    sql.append("store/help_desk/tickets.py", sql.blocks[1])

    handler.insert("handlers/help_desk/tickets.py", import_model, before="from messages")
    handler.append("handlers/help_desk/tickets.py", handler.blocks[0])
    handler.insert("tests/house/test_declared_decisions.py", '"ticket.rated", ', before='"ticket.opened",')

    template, declaration, journey_step = email.blocks
    email.create_email("notifier/templates/ticket/rated/", template, declaration)
    email.insert("tests/helpers/email_journeys.py", import_model, before="from messages")
    email.end_journey(journey_step)

    test.append("tests/unit/handlers/help_desk/test_rating.py", test.blocks[0])
    rights.insert("tests/conformance/rights/expected.py", rights.blocks[0], before='    "ticket.opened":')
    month.append("tests/simulation/errands/tickets.py", month.blocks[0])
    month.insert("tests/simulation/judge.py", '"ticket.rated", ', before='"ticket.awaiting",')

    add_reminder(reminder, template, declaration)


def add_reminder(step: Step, template: str, declaration: str) -> None:
    row, query, store_function, job, check, journey_step, test_data = step.blocks
    import_tickets = "from store.help_desk import tickets"
    step.insert("handlers/program/schedule.py", row, before='    "password_expiry": Job(')
    step.append("store/sql/tickets.sql", query)
    step.append("store/help_desk/tickets.py", store_function)
    step.add_imports("handlers/help_desk/sweeps.py", "from datetime import timedelta", import_tickets)
    step.append("handlers/help_desk/sweeps.py", job)
    step.add_imports("handlers/help_desk/reminders.py", import_tickets)
    step.append("handlers/help_desk/reminders.py", check)
    step.create_email("notifier/templates/ticket/still_open/", template, declaration)
    step.end_journey(journey_step)
    step.insert("tests/helpers/work_for_sweeps.py", f"    {test_data}", before="\n\nasync def _old_rows(")
    step.insert("tests/simulation/judge.py", '"ticket.still_open", ', before='"ticket.awaiting",')


def run(project: Path, *command: str) -> str:
    environment = os.environ | {"PYTHONPATH": str(project)}  # The copy takes precedence over the installed checkout.
    result = subprocess.run(command, cwd=project, env=environment, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


@pytest.mark.release
def test_the_tutorial_gives_a_working_message_and_reminder_with_complete_declarations(tmp_path):
    for path in committed():
        copy = tmp_path / path.relative_to(ROOT)
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(path, copy)

    follow_tutorial(tmp_path)

    run(tmp_path, sys.executable, "-c", "import tests.simulation.errands.tickets")
    tutorial_test = "tests/unit/handlers/help_desk/test_rating.py"
    output = run(tmp_path, sys.executable, "-m", "pytest", "--serverless", "-rp", tutorial_test, *DECLARATION_CHECKS)
    assert f"PASSED {tutorial_test}" in output
