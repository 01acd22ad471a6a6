"""Identify a stored failure by the operator alert that it raises, its subject and its machine.

The database stores this identity as one text, ``Failure.part``. Processes of different releases share these rows, so the
spelling must not change. For example, ``AlertKey("disk_full", "mail", "app1:42")`` is stored as ``disk_full mail on app1:42``.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from handlers.operations.alert_help import HELP
from store.operations.failures import RELAYED_BY, SERVER_ENDED
from store.operations.intake import parse_intake_check

COMPONENT_FAILS: Final = "part_fails"
"""The alert for a failing service, consumer, scheduled job or bulk process. Its name is not part of the stored text."""
BULK_PROCESS: Final = "bulk process"
"""The subject of that alert if a worker's child process keeps exiting or hangs."""
_ENDED: Final = SERVER_ENDED.removeprefix("server_fails ")
"""Begins the subject of a ``server_fails`` alert if the server has exited."""


@dataclass(frozen=True, slots=True)
class AlertKey:
    """The identity of a stored failure."""

    alert: str
    """The name of the operator alert, such as ``disk_full``."""
    subject: str = ""
    """What fails, such as a queue or a folder. It is empty if the alert has only one subject."""
    machine: str = ""
    """Who reports the failure: ``HOST:PID`` for a process, or only the host. It is empty for the site as a whole."""

    @property
    def text(self) -> str:
        """The text under which the failure is stored. ``parse_alert_key`` reads it."""
        if self.alert == "clock_wrong" and self.subject:
            return f"{self.alert} {self.machine}, {self.subject}"
        if self.alert in ("clock_wrong", "replicas_missing") and not self.subject:
            return f"{self.alert} {self.machine}"
        words = [_PREFIXES.get(self.alert, self.alert), self.subject]
        if self.machine:
            words += ["on", self.machine]
        return " ".join(word for word in words if word)

    @property
    def is_server_exit(self) -> bool:
        """Whether a server reported why it exited. It can do so only once, so the report counts until it starts again."""
        return self.alert == "server_fails" and self.subject.startswith(_ENDED)

    @property
    def exited_server(self) -> str:
        """The name of the server whose exit this is."""
        return self.text.removeprefix(SERVER_ENDED).strip()

    @property
    def is_relayed(self) -> bool:
        """Whether a portal or an SFTP server sends this failure as a message."""
        return RELAYED_BY in self.subject

    @property
    def host(self) -> str:
        """The machine without the process ID, which changes with each restart."""
        return self.machine.partition(":")[0]

    @property
    def source(self) -> str:
        """The server, disk or component that fails. It is the same whichever process reports a shared one."""
        if self.alert == "clock_wrong":  # A machine reports it once by each of the two clocks.
            return self.host
        is_shared = self.alert in _ABOUT_THE_BROKER or (self.alert, self.subject) == ("disk_full", "database")
        return self.subject if is_shared else f"{self.subject} {self.host}".strip()


_PREFIXES: Final = {COMPONENT_FAILS: "", "intake_blocked": "intake", "queues_unchecked": "intake"}
"""The alerts whose stored text does not begin with their name."""
_ABOUT_THE_BROKER: Final = frozenset({"intake_blocked", "journal_unconfirmed", "queue_stalled"})


def name_job_component(job: str) -> str:
    """Return the text under which the failure of a scheduled job is stored."""
    return f"sweep {job}"


def build_server_exit_key(server: str) -> AlertKey:
    """Return the identity of the failure that says why a portal, web or SFTP server has exited."""
    return AlertKey("server_fails", f"{_ENDED} {server}")


_COMPONENT_LABELS: Final = {
    "sweep ": "scheduled job ",
    "mark of ": "checkpoint of ",
    "small turns of ": "small batches of ",
    "uploads_wait ": "unsent uploads on ",
    "uploads_unfinished ": "unfinished uploads on ",
}
"""The words that people read in place of the beginning of a stored name."""


def describe_component(text: str) -> str:
    """Return the stored name of a failure for display."""
    name = text.removeprefix("service ")
    for prefix, label in _COMPONENT_LABELS.items():
        if name.startswith(prefix):
            return label + name.removeprefix(prefix)
    return text


def parse_alert_key(text: str) -> AlertKey:
    """Return the identity of a failure from its stored text."""
    description, separator, machine = text.rpartition(" on ")
    if not separator:
        description = text
        machine = ""
    # Intake failures are about receiving messages from the broker. The result names the failed check, if the text is such a
    # failure.
    if intake_check := parse_intake_check(text):
        return AlertKey("queues_unchecked" if intake_check == "unchecked" else "intake_blocked", intake_check, machine)
    alert, _, subject = description.partition(" ")
    # ``HELP`` has an entry for every operator alert. Any other first word belongs to the name of a component.
    if alert not in HELP:
        return AlertKey(COMPONENT_FAILS, description, machine)
    if alert in ("clock_wrong", "replicas_missing") and not machine:
        # Without a subject, both are stored as ``ALERT MACHINE``. With one, ``clock_wrong`` is ``ALERT MACHINE, SUBJECT``.
        machine, _, subject = subject.partition(", ")
    return AlertKey(alert, subject, machine)
