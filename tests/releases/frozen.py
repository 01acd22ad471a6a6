"""Read what each release promised. A folder such as ``0.1.0`` was written once, from the code of that release.

A folder holds only what its release added or changed.
Never edit these files. If a test here fails, bring the old form back, or list it in ``intended_breaks.py``.
A new name needs no entry.
"""

import json
from pathlib import Path

RELEASES = sorted(Path(__file__).parent.glob("[0-9]*.*.*"), key=lambda one: [*map(int, one.name.split("."))])


def lines(name):
    """Return the lines of a file in all releases. Exports were first frozen in 0.11.0."""
    releases = RELEASES[10:] if name == "exports.txt" else RELEASES
    return {line for release in releases for line in (release / name).read_text("utf-8").splitlines()}


def document(release, name):
    """Return a release's schemas by name, with those that it kept from earlier releases."""
    files = [one / name for one in RELEASES[: RELEASES.index(release) + 1]]
    return {key: schema for file in files for key, schema in json.loads(file.read_text("utf-8")).items()}
