"""Load the help text of each operator alert from the TOML files in ``help/``.

Each TOML table is named after one alert.
"""

import tomllib
from collections.abc import Mapping
from dataclasses import dataclass
from importlib import resources
from types import MappingProxyType
from typing import Final, Literal

Urgency = Literal["now", "today"]


@dataclass(frozen=True, slots=True)
class AlertHelp:
    """The help text of one operator alert."""

    urgency: Urgency
    """``now`` alerts are emailed to the operators on call. ``today`` alerts can wait for working hours."""
    title: str
    when: str
    """The condition under which the alert fires, in words."""
    steps: tuple[str, ...]
    """What the operator should do first."""
    command: str = "pmp status"
    """The command that shows more about the problem."""


def _load_help() -> Mapping[str, AlertHelp]:
    folder = resources.files("handlers.operations").joinpath("help")
    help_by_alert = {}
    for file in sorted(folder.iterdir(), key=lambda file: file.name):
        for alert, fields in tomllib.loads(file.read_text("utf-8")).items():
            fields["steps"] = tuple(fields["steps"])
            help_by_alert[alert] = AlertHelp(**fields)
    return MappingProxyType(help_by_alert)


HELP: Final = _load_help()
"""The help text by alert name."""
ALERT_NAMES: Final = frozenset(HELP)
"""The names of all operator alerts. An alert exists only if it has a help text."""
