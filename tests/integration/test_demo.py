"""The demo, played smaller than for people."""

from dataclasses import replace
from pathlib import Path

import pytest

from frontends.local.private import Say
from frontends.local.rabbitmq import Broker
from notifier.folder import StoredMail, read_folder
from tests.helpers.servers import processes_of
from tests.simulation.demo.day import Day
from tests.simulation.demo.main_job import MainJob
from tests.simulation.demo.play import run_demo
from tests.simulation.story.cast import PHYSICIAN, Person
from workers.settings import load_settings

SHOWN_TEMPLATES = ("registration.approved", "ticket.answered", "review.due_digest", "account.password_expiring")


async def test_a_small_day_with_a_killed_worker_adds_up(rabbitmq: Broker, tmp_path: Path) -> None:
    """Every message has its effect once, no process is left, and the output quotes the four emails of the main job."""
    settings = load_settings(amqp_url=rabbitmq.amqp_url, management_url=rabbitmq.management_url or "")
    shown: list[str] = []
    say: Say = shown.append
    folder = tmp_path / "demo"

    code = await run_demo(say, settings, size=Day(people=8, files=6, records=40), folder=folder)

    assert code == 0, "\n".join(shown)
    assert any("nothing was lost" in line for line in shown)
    assert len(shown) <= 90
    assert [line for line in shown if len(line) > 100 and str(folder) not in line] == []
    assert not processes_of(folder)
    mails = read_folder(folder / "mail")
    (doctor_address,) = [mail.to for mail in mails if mail.notice == "review.due_digest"]
    subjects = {mail.notice: mail.subject for mail in mails if mail.to == doctor_address}
    quoted_subjects = [line.partition("Subject: ")[2] for line in shown if "| Subject: " in line]
    assert quoted_subjects == [subjects[template] for template in SHOWN_TEMPLATES]


def complete_job() -> MainJob:
    """Return the rows and emails that a correct demo leaves behind for one doctor."""
    doctor = Person("REG-1", "Ada", "Sample", "ada@example.org", PHYSICIAN, "unused")
    tables = {
        "accounts": [{"email": doctor.email, "state": "active"}],
        "dispensations": [{"prescription_number": f"ROBIN{number}"} for number in range(5)],
        "tickets": [{"ticket_id": "T-0", "answered_at": "2026-06-15T15:00:00Z"}],
    }
    mails = [StoredMail("id", template, "date", doctor.email, "subject", "text") for template in SHOWN_TEMPLATES]
    return MainJob(doctor, tables, mails)


def failed_checks(job: MainJob) -> list[str]:
    return [check.what for check in job.check() if not check.holds]


@pytest.mark.parametrize("copies", [0, 2])
@pytest.mark.parametrize(
    ("template", "check"),
    [
        ("registration.approved", "the approved registration"),
        ("ticket.answered", "the answered ticket"),
        ("review.due_digest", "review-due emails"),
        ("account.password_expiring", "password-expiry emails"),
    ],
)
def test_a_missing_or_repeated_email_fails_its_check(template: str, check: str, copies: int) -> None:
    job = complete_job()
    (changed,) = job.find_mails(template)
    others = [mail for mail in job.mails if mail != changed]
    assert failed_checks(replace(job, mails=others + [changed] * copies)) == [check]


@pytest.mark.parametrize(
    ("table", "checks"),
    [
        ("accounts", ["the approved registration", "password-expiry emails"]),
        ("dispensations", ["the patient's dispensation records"]),
        ("tickets", ["the answered ticket"]),
    ],
)
def test_a_missing_row_fails_its_check(table: str, checks: list[str]) -> None:
    job = complete_job()
    tables = {**job.tables, table: job.tables[table][1:]}
    assert failed_checks(replace(job, tables=tables)) == checks
