"""Print the profile of an import: how many cells of each column were usable, the validation errors, and totals of fills.

Columns are shown under the names that they have in the vendor's file.
"""

import shutil
import sys
from collections.abc import Iterator, Mapping
from itertools import groupby
from math import ceil
from typing import Final

from frontends.cli.output import format_stored_date, print_line, print_table, print_wrapped
from frontends.data_import.fill_statistics import DistinctCount, FillSummary
from frontends.data_import.profile import ProfileSummary
from handlers.program.dates import format_count

_BAR_WIDTH: Final = 30


def print_profile(profile: ProfileSummary) -> None:
    """Print the columns, the validation errors and warnings, and the totals of the fills."""
    if not profile.rows:
        return
    vendor_names = {counts.column: _replace_unencodable(counts.name_in_file) for counts in profile.columns}
    _print_columns(profile, vendor_names)
    _print_ignored_columns(profile.ignored)
    _print_validation_errors(profile, vendor_names)
    if profile.fills and profile.fills.months:
        _print_fills(profile.fills)
    print_line()


def _print_columns(profile: ProfileSummary, vendor_names: Mapping[str, str]) -> None:
    """Print a table of the columns that have values, and then name those that are empty in every row."""
    table_rows = []
    empty_columns = []
    for counts in profile.columns:
        name = vendor_names[counts.column]
        if counts.understood or counts.unusable:
            table_rows.append((name, f"{counts.understood:,}", f"{counts.empty:,}", f"{counts.unusable:,}"))
        elif counts.empty:
            empty_columns.append(name)
    title = f"Columns of {'a sample of ' if profile.is_sample else ''}{format_count(profile.rows, 'row')}"
    print_table(title, ("column", "valid", "empty", "unusable"), table_rows)
    if empty_columns:
        print_wrapped(f"Empty in every row: {', '.join(empty_columns)}")


def _print_validation_errors(profile: ProfileSummary, vendor_names: Mapping[str, str]) -> None:
    has_several_files = len({error.file for error in profile.faults}) > 1
    for error in profile.faults:
        heading = f"{'Rejected' if error.is_refused else 'Warning'}, {format_count(error.rows, 'row')}"
        location = f"{error.file}, line {error.first_line}" if has_several_files else f"line {error.first_line}"
        column = f"{vendor_names.get(error.column, error.column)}: " if error.column else ""
        print_wrapped(_replace_unencodable(f"{heading}, first in {location}: {column}{error.text}"))


def _print_ignored_columns(ignored: Mapping[str, str | None]) -> None:
    """List the ignored columns together. One that resembles a missing column of ours gets its own line, with advice."""
    if unrelated := [name for name, similar_column in ignored.items() if similar_column is None]:
        print_wrapped(_replace_unencodable(f"Ignored: {', '.join(unrelated)}. Use --columns to map these columns."))
    for name, similar_column in ignored.items():
        if similar_column is not None:
            advice = (
                f'If this is the missing column {similar_column}, add `"{similar_column}" '
                f'= "{name}"` under `[columns]`.'
            )
            print_wrapped(_replace_unencodable(f"Ignored: {name}. {advice}"))


def _print_fills(fills: FillSummary) -> None:
    unknown_drugs = "not checked (requires an actual import with the drug table loaded)"
    if fills.unknown_drugs is not None:
        unknown_drugs = f"{format_count(fills.unknown_drugs, 'fill')} with an NDC that is not in the drug table"
    print_line()
    print_wrapped(f"Filled: {format_stored_date(str(fills.first_day))} to {format_stored_date(str(fills.last_day))}")
    print_wrapped(f"Pharmacies: {_format_distinct_count(fills.pharmacies)}")
    print_wrapped(f"Patients: {_format_distinct_count(fills.patients)}, by name and date of birth")
    print_wrapped(f"Animals: {format_count(fills.for_animals, 'fill')}")
    print_wrapped(f"Unknown drugs: {unknown_drugs}")
    print_line("Fills per month")
    for line in _draw_bar_chart(fills.months, shutil.get_terminal_size().columns):
        print_line(line)


def _draw_bar_chart(months: Mapping[str, int], screen_width: int) -> Iterator[str]:
    """Yield a bar for each month. A gap of any length takes one line, so that a stray date does not fill the screen."""
    peak = max(months.values())
    digits = len(f"{peak:,}")
    bar_width = max(1, min(_BAR_WIDTH, screen_width - len("2026-01  ") - digits))
    for has_fills, group in groupby(months, key=lambda month: months[month] > 0):
        consecutive_months = list(group)
        if has_fills:
            for month in consecutive_months:
                bar = "#" * ceil(months[month] * bar_width / peak)
                yield f"{month} {months[month]:>{digits},} {bar}"
        elif len(consecutive_months) > 1:
            yield f"{consecutive_months[0]} to {consecutive_months[-1]} no fills"
        else:
            yield f"{consecutive_months[0]} no fills"


def _format_distinct_count(amount: DistinctCount) -> str:
    return f"about {amount.number:,} (estimated)" if amount.is_estimate else f"{amount.number:,}"


def _replace_unencodable(text: str) -> str:
    """Return a text that the locale can show. The names of a vendor's files and columns may have any letters."""
    encoding = sys.stdout.encoding or "utf-8"
    return text.encode(encoding, "replace").decode(encoding)
