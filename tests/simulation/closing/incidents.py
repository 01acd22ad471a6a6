"""An afternoon that does need an operator. Each incident must raise its alert, and the runbook's remedy must end it."""

from frontends.cli.operators.dead_letters import discard
from messages.dispensation import DispensationUploadsDelayed
from tests.simulation.checks import Check, compared
from tests.simulation.office import ErrandOffice
from tests.simulation.sent import SentMessage
from tests.simulation.story.script import moment

_ALERTS = {"failures": "3 messages failed", "uploads_wait": "2 SFTP uploads not forwarded for processing"}
"""Two of the three failed messages are those that have waited for a week (see ``story/desk.py``)."""


async def cause_incidents(office: ErrandOffice) -> Check:
    stage, at = office.stage, moment(office.day, "14:20")
    await stage.say(at, [SentMessage(at, "of-a-stranger", None, sender="stranger", kind="ticket.opened")])
    await _report_uploads(office, waiting=2)
    await stage.look(office.now)
    office.expect_task("Messages that could not be processed")
    office.expect_task("Failing system components")
    raised = {name: text.partition(" (")[0] for name, text in stage.alerts[-1].items()}
    return compared("story", "operator alerts after incidents that are true", _ALERTS, raised)


async def remedy_incidents(office: ErrandOffice) -> Check:
    await office.stage.run_command(discard, all_matching=True, why="They can never be processed.")
    await _report_uploads(office, waiting=0)
    await office.stage.look(office.now)
    remaining = tuple(f"{name}: {text}" for name, text in office.stage.alerts[-1].items())
    return Check("story", "operator alerts that end with their remedy", len(_ALERTS), remaining)


async def _report_uploads(office: ErrandOffice, *, waiting: int) -> None:
    report = DispensationUploadsDelayed(server="sftp-1", complete_files=waiting, unfinished_files=0)
    await office.send(report, sender="gateway")
