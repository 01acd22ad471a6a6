"""Write the sample messages that a user of a local development site can edit and send."""

import json
import re
from datetime import date
from pathlib import Path

from frontends.local.sample_site import build_unsent_fills
from messages.dispensation import DispensationFileSubmitted
from messages.samples import load_sample

_ASAP_SAMPLE_DATES = re.compile(r"(?<=\*)202506\d\d")
"""All dates in the packaged ASAP file are in June 2025, except for the dates of birth."""


def write_sample_files(folder: Path, today: date) -> None:
    """Write the files with current dates. A file that the user has edited stays as it is."""
    originals = folder / ".originals"
    originals.mkdir(parents=True, exist_ok=True)
    for name, content in _build_contents(today).items():
        file, original = folder / name, originals / name
        if not _is_edited(file, original):
            file.write_text(content, "utf-8")
            original.write_text(content, "utf-8")


def _is_edited(file: Path, original: Path) -> bool:
    if not file.exists():
        return False
    return not original.exists() or file.read_bytes() != original.read_bytes()


def _build_contents(today: date) -> dict[str, str]:
    new_password = {"account_id": "SAMPLE-PHARMACIST", "password": "Sample-Secret-2026!"}
    asap_text = _ASAP_SAMPLE_DATES.sub(f"{today:%Y%m%d}", load_sample(DispensationFileSubmitted))
    return {
        # Different content needs a different transaction control number.
        "pharmacy.dat": asap_text.replace("*SAMPLE-1*", f"*SAMPLE-{today:%Y%m%d}*"),
        "fills.json": build_unsent_fills(today).model_dump_json(indent=2, exclude_none=True) + "\n",
        "password.json": json.dumps(new_password, indent=2) + "\n",
    }
