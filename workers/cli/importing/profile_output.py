"""Print the profile of an import for a person."""

from __future__ import annotations

import shutil
import sys
from collections.abc import Iterator, Mapping
from itertools import groupby
from math import ceil
from typing import Final

from workers.cli.output import counted, print_table, say, say_folded
from workers.data_import.profile import Amount, FillSummary, Summary

_BAR_WIDTH: Final = 30


def print_profile(profile: Summary) -> None:
    """Print the columns, the faults, and what the fills add up to."""
    if not profile.rows:
        return
    names = {column.column: _printable(column.name_in_file) for column in profile.columns}
    used = [column for column in profile.columns if column.understood or column.unusable]
    print_table(
        f"Columns of {'a sample of ' if profile.is_sample else ''}{counted(profile.rows, 'row')}",
        ("column", "understood", "empty", "unusable"),
        [(names[each.column], f"{each.understood:,}", f"{each.empty:,}", f"{each.unusable:,}") for each in used],
    )
    if empty := [names[column.column] for column in profile.columns if column.empty and column not in used]:
        say_folded(f"Empty in every row: {', '.join(empty)}")
    _print_ignored_columns(profile.ignored)
    has_several_files = len({fault.file for fault in profile.faults}) > 1
    for fault in profile.faults:
        rows = f"{'Refused' if fault.is_refused else 'Warning'}, {counted(fault.rows, 'row')}"
        first = f"{fault.file}, line {fault.first_line}" if has_several_files else f"line {fault.first_line}"
        column = f"{names.get(fault.column, fault.column)}: " if fault.column else ""
        say_folded(_printable(f"{rows}, first in {first}: {column}{fault.text}"))
    if profile.fills and profile.fills.months:
        _print_fills(profile.fills)
    say()


def _print_ignored_columns(ignored: Mapping[str, str | None]) -> None:
    """List the ignored columns together. One that resembles a missing column of ours gets its own line, with advice."""
    if unrelated := [name for name, twin in ignored.items() if twin is None]:
        say_folded(_printable(f"Ignored: {', '.join(unrelated)}. --columns can map them."))
    for name, twin in ignored.items():
        if twin is not None:
            advice = f'If it is our {twin}, which is missing, write `"{twin}" = "{name}"` under `[columns]`.'
            say_folded(_printable(f"Ignored: {name}. {advice}"))


def _print_fills(fills: FillSummary) -> None:
    unknown = "not checked (only an import with a loaded drug table does that)"
    if fills.unknown_drugs is not None:
        unknown = f"{counted(fills.unknown_drugs, 'fill')} with an NDC that the drug table lacks"
    say()
    say_folded(f"Filled: {fills.first_day} to {fills.last_day}")
    say_folded(f"Pharmacies: {_amount(fills.pharmacies)}")
    say_folded(f"Patients: {_amount(fills.patients)}, by name and date of birth")
    say_folded(f"Animals: {counted(fills.for_animals, 'fill')}")
    say_folded(f"Unknown drugs: {unknown}")
    say("Fills per month")
    for line in _chart(fills.months, shutil.get_terminal_size().columns):
        say(line)


def _chart(months: Mapping[str, int], screen: int) -> Iterator[str]:
    """Yield a bar for each month. A gap of any length takes one line, so that a stray date does not fill the screen."""
    peak = max(months.values())
    digits = len(f"{peak:,}")
    width = max(1, min(_BAR_WIDTH, screen - len("2026-01  ") - digits))
    for has_fills, group in groupby(months, key=lambda month: months[month] > 0):
        run = list(group)
        if has_fills:
            yield from (
                f"{month} {months[month]:>{digits},} {'#' * ceil(months[month] * width / peak)}" for month in run
            )
        else:
            yield f"{run[0]}{f' to {run[-1]}' if run[1:] else ''} no fills"


def _amount(amount: Amount) -> str:
    return f"about {amount.number:,} (estimated)" if amount.is_estimate else f"{amount.number:,}"


def _printable(text: str) -> str:
    """Return a text that the locale can show. The names of a vendor's files and columns may have any letters."""
    encoding = sys.stdout.encoding or "utf-8"
    return text.encode(encoding, "replace").decode(encoding)
