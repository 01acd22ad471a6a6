"""Read what operators are told about each need, from the files in ``help/``."""

from __future__ import annotations

import tomllib
from collections.abc import Mapping
from dataclasses import dataclass
from importlib import resources
from types import MappingProxyType
from typing import Final, Literal

Urgency = Literal["now", "today"]


@dataclass(frozen=True, slots=True)
class Help:
    """What people read about a need: when it is true, and the first steps."""

    urgency: Urgency
    title: str
    when: str
    steps: tuple[str, ...]
    command: str = "pmp status"


def _helps() -> Mapping[str, Help]:
    files = sorted(resources.files("handlers.operations").joinpath("help").iterdir(), key=lambda file: file.name)
    entries = (entry for file in files for entry in tomllib.loads(file.read_text("utf-8")).items())
    return MappingProxyType({name: Help(**fields | {"steps": tuple(fields["steps"])}) for name, fields in entries})


HELP: Final = _helps()
"""The help of every need. No need has another name."""
