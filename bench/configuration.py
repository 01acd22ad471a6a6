"""Read the features that an installed site has from ``deploy/pmp.toml``, so that the benchmarks cannot drift from it."""

import base64
import json
import re
import tomllib
from pathlib import Path
from typing import Any

_EXAMPLE_THRESHOLD = re.compile(r"^# (?=(?:programme\.)?alert_\w+ = )", re.MULTILINE)
AUDIT_KEYS = {"bench": base64.b64encode(bytes(range(32, 64))).decode()}
SEALING_KEY = bytes(range(32))
SEALING_KEYS = {"bench": base64.b64encode(SEALING_KEY).decode()}


def read_programme(checkout: Path) -> dict[str, Any]:
    """Return the program's settings, with the example thresholds for clinical alerts turned on."""
    return dict(_read_settings(checkout)["programme"])


def build_installed_variables(checkout: Path) -> dict[str, str]:
    """Return the environment variables that turn the features on."""
    settings = _read_settings(checkout)
    programme = {f"PMP_PROGRAMME__{name.upper()}": str(value) for name, value in settings["programme"].items()}
    return programme | {
        "PMP_ADMINISTRATORS": json.dumps(settings["administrators"]),
        "PMP_OPERATORS_ON_CALL": json.dumps(settings["operators_on_call"]),
    }


def _read_settings(checkout: Path) -> dict[str, Any]:
    text = (checkout / "deploy" / "pmp.toml").read_text()
    return tomllib.loads(_EXAMPLE_THRESHOLD.sub("", text))
