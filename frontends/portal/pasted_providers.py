"""Group the rows of a pasted list by provider, so that a delegate can choose a supervisor for each group.

In doubt, rows get a group of their own. That costs one more answer, whereas a shared group may have no right answer.
"""

import re
from collections.abc import Sequence
from dataclasses import replace
from datetime import date
from typing import Final

from frontends.portal.pasted_dates import is_near
from frontends.portal.pasted_headers import is_header, is_provider_label
from frontends.portal.pasted_table import Line

UNNAMED_BELOW: Final = "None listed, below "
"""This begins the name of a group whose rows have no provider, but may belong to the one above them."""
_TITLED_NAME: Final = re.compile(
    r"(?i:dr\.?|doctor)(?: [\w.'-]+){1,3}|[\w.'-]+(?:,? [\w.'-]+){0,2},? (?:MD|DO|NP|APRN|PA-C|DDS|DMD)"
)


def apply_headings(lines: Sequence[Line], today: date) -> list[Line]:
    """Return the lines, each with the provider of the heading above it, such as "Provider: Dana Maple".

    A line with only such a label and name is left out. A heading without a label, such as "Dr. Maple", stays, because it may be
    a patient.
    """
    providers = [_read_heading(line, today) for line in lines]
    if not _are_headings_above_rows(lines, providers):
        return list(lines)
    marked = []
    heading = ""
    has_rows_under_heading = False
    for line, provider in zip(lines, providers, strict=True):
        if provider:
            heading, has_rows_under_heading = provider, False
        elif line.dates:
            has_rows_under_heading = True
        elif heading and has_rows_under_heading and _may_be_unknown_heading(line):
            heading = f"{UNNAMED_BELOW}line {line.number}"
        is_only_heading = bool(provider) and _has_only_heading(line)
        if not is_only_heading:
            marked.append(replace(line, heading=heading))
    return marked


def _are_headings_above_rows(lines: Sequence[Line], providers: Sequence[str]) -> bool:
    """Return whether the lines that name a provider are headings. A provider who follows each patient is none."""
    headings = [line.number for line, provider in zip(lines, providers, strict=True) if provider]
    rows = [line.number for line in lines if line.dates and line.number not in headings]
    if not headings or not rows:
        return False
    do_providers_follow = rows[0] < headings[0] and rows[-1] < headings[-1]
    return not do_providers_follow


def _may_be_unknown_heading(line: Line) -> bool:
    """Return whether a line without a date may announce a provider in a form that is not recognized."""
    begins_with_digit = line.text.strip()[:1].isdigit()
    return not is_header(line) and not begins_with_digit


def _has_only_heading(line: Line) -> bool:
    """Return whether a heading's line is only a label and a name, so that it cannot also have a patient."""
    return not line.dates and line.text.count(":") == 1


def name_groups(cells: Sequence[tuple[Line, str | None]]) -> list[str | None]:
    """Return the group of each line, given its provider's cell. The cell is None if it is not known.

    The group is then None too. Rows with an empty cell above the first provider form a group with an empty name.
    """
    groups: list[str | None] = []
    unnamed_group = ""
    for line, cell in cells:
        named = cell if cell and any(map(str.isalnum, cell)) else ""  # A ditto mark names nobody.
        if line.heading or named:
            groups.append(", ".join(filter(None, dict.fromkeys((line.heading, named)))))
            unnamed_group = f"{UNNAMED_BELOW}“{groups[-1]}”"
        elif cell is None:
            groups.append(None)
            unnamed_group = f"{UNNAMED_BELOW}line {line.number}"
        else:
            groups.append(unnamed_group)
    return groups


def _read_heading(line: Line, today: date) -> str:
    """Return the provider whom a line announces, or an empty text if it is no heading."""
    text = line.text.strip(' \t,;|"')
    label, colon, provider = text.partition(":")
    has_label = colon and re.fullmatch(r"[A-Za-z /]+", label) and is_provider_label(label)
    if has_label and _has_no_birth_date(line, today):
        return " ".join(provider.split()).strip(' ,;|"')
    return text if not line.dates and _TITLED_NAME.fullmatch(text) else ""


def _has_no_birth_date(line: Line, today: date) -> bool:
    """Return whether any date in a line is that of the schedule, as a heading may have it."""
    return all(is_near(written, today) for written in line.dates)
