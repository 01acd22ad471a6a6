"""Identify a stored failure by the operator alert that it raises, its subject and its machine.

The database stores this identity as one text, ``Failure.part``. Processes of different releases share these rows, so the
spelling must not change.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from handlers.operations.alert_help import HELP
from store.operations.intake import check_of

COMPONENT_FAILS: Final = "part_fails"
"""The alert for a failing service, consumer, scheduled job or bulk process. Its name is not part of the stored text."""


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


_PREFIXES: Final = {COMPONENT_FAILS: "", "intake_blocked": "intake", "queues_unchecked": "intake"}
"""The alerts whose stored text does not begin with their name."""


def parse_alert_key(text: str) -> AlertKey:
    """Return the identity of a failure from its stored text."""
    description, separator, machine = text.rpartition(" on ")
    if not separator:
        description = text
        machine = ""
    if intake_check := check_of(text):
        return AlertKey("queues_unchecked" if intake_check == "unchecked" else "intake_blocked", intake_check, machine)
    alert, _, subject = description.partition(" ")
    if alert not in HELP:
        return AlertKey(COMPONENT_FAILS, description, machine)
    if alert in ("clock_wrong", "replicas_missing") and not machine:
        machine, _, subject = subject.partition(", ")
    return AlertKey(alert, subject, machine)
