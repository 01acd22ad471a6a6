"""Tell a newcomer what happened in the demo. It must fit on one screen: 60 lines of 100 columns."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from notifier.folder import StoredMail
from tests.helpers.every_row import Tables
from tests.simulation.checks import Check
from tests.simulation.demo.history import AskedHistory
from tests.simulation.play import Played
from workers.local.private import Say

OUTCOMES = (
    ("done", "The message had its effect."),
    ("refused", "It broke a rule, or was unreadable. The sender was told why."),
    ("waiting", "What it needs does not exist yet. It is tried again."),
    ("dead", "Its sender is unknown. An operator decides what to do."),
)
SHOWN_MAIL = "registration.approved"
SHOWN_LINES, HISTORY_LINES = 5, 9
SHOWN_DIFFERENCES = 10


@dataclass(frozen=True, slots=True)
class Result:
    """What was published, what is left of it, and the comparison with the model."""

    played: Played
    tables: Tables
    mails: Sequence[StoredMail]
    checks: Sequence[Check]

    @property
    def is_clean(self) -> bool:
        """Return whether every check holds."""
        return all(check.holds for check in self.checks)


def show(say: Say, result: Result, history: AskedHistory, folder: Path) -> None:
    """Say what happened, whether it is right, and what to try next."""
    _messages(say, result)
    _records(say, result)
    _mails(say, result)
    _history(say, history)
    _checks(say, result)
    say("")
    say("What to try next")
    say("  make simulate       a whole month, compared with the rules day by day")
    say("  make up             the system itself: it runs until you press Ctrl-C")
    say(f"  {f'ls {folder}':<19} the emails, the logs and the database of this demo")
    say("  .venv/bin/pmp console   opens the operators' page while `make up` runs; see also `pmp --help`")


def _messages(say: Say, result: Result) -> None:
    states = Counter(row["state"] for row in result.tables["inbox"])
    say("")
    say(f"What became of the {len(result.played.sent)} messages")
    for state, meaning in OUTCOMES:
        say(f"  {state:<8} {states[state]:>6,}   {meaning}")


def _records(say: Say, result: Result) -> None:
    lines = [line for sent in result.played.sent if sent.handed is not None for line in sent.handed.lines]
    good = sum(line.is_good for line in lines)
    stored = len(result.tables["dispensations"])
    say("")
    say(f"What became of the {len(lines):,} prescriptions in the files")
    say(f"  stored   {stored:>6,}")
    say(f"  repeated {good - stored:>6,}   They were stored already, and are not stored twice.")
    say(f"  refused  {len(lines) - good:>6,}   They have errors. A report tells the pharmacy which ones.")


def _mails(say: Say, result: Result) -> None:
    say("")
    say(f"{len(result.mails)} emails were sent. One of them begins like this:")
    mail = next((one for one in result.mails if one.notice == SHOWN_MAIL), None)
    if mail is not None:
        text = [line for line in mail.text[max(mail.text.find("Dear"), 0) :].splitlines() if line.strip()][:SHOWN_LINES]
        for line in (f"To: {mail.to}", f"Subject: {mail.subject}", *text):
            say(f"  | {line[:95]}")


def _history(say: Say, history: AskedHistory) -> None:
    say("")
    say("A doctor asked for one of the patients. Only the doctor's own program can open the answer:")
    for line in [line for line in history.summary.splitlines() if line][:HISTORY_LINES]:
        say(f"  | {line[:95]}")
    say(f"  The page with the timeline is {history.page}")


def _checks(say: Say, result: Result) -> None:
    say("")
    if result.is_clean:
        say(f"Result: nothing was lost, and nothing happened twice. All {len(result.checks)} checks agree.")
        return
    say("Result: THIS IS WRONG. These checks failed:")
    for check in result.checks:
        if not check.holds:
            say(f"  {check.what}: {len(check.against)} differences")
            for line in check.against[:SHOWN_DIFFERENCES]:
                say(f"    {line}")
