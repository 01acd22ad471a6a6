"""Read the files from which the drug table is loaded, and print the report of a load.

The main source is the FDA's directory of National Drug Codes (NDCs), with the tables ``product.txt`` and
``package.txt``. Bulk ingredients, from which pharmacies compound drugs, are in a second archive. A remark is a message
for the operator about one row.
"""

from collections.abc import Iterator, Sequence
from io import SEEK_END, BytesIO
from pathlib import Path
from typing import IO, Final

from frontends.cli.output import ProgressBar, print_json, print_line, progress_bar
from frontends.command_support.files import open_for_reading, prefix_errors_with_path, read_file_bytes
from frontends.command_support.terminal import print_stderr
from handlers.drugs.changes import LoadResult
from handlers.drugs.strengths import STRENGTHS, parse_strengths_table
from handlers.drugs.table import DrugFiles, Remark
from messages.errors import Malformed, Permanent
from messages.files.archives import ArchiveLimits
from messages.files.table_files import HIDDEN_TABLE, Part, open_parts, open_table
from messages.files.tables import NoHeader
from store.dispensing.drugs import Composition

LIMITS: Final = ArchiveLimits(bytes_max=400 * 1024 * 1024)
"""Five times the unpacked directory of 2019."""
_LINES_PER_PROGRESS_UPDATE: Final = 5000
_REMARKS_SHOWN: Final = 10
_REMARK_TITLES: Final = {
    "left_out": "skipped, so patient reports will show them as unknown",
    "doubtful": "questionable",
    "unknown": "loaded, but the substance is unknown",
    "replaced": "replaced, although they may have been your corrections",
    "kept": "left unchanged",
    "disagreeing": "loaded, although the schedule, substance or listings conflict",
    "strength": "loaded without a usable strength",
    "corrected": "corrected",
    "completed": "completed",
}
"""The kinds of remarks, those that need a look first."""


def read_file(path: Path, files: DrugFiles, *, quiet: bool) -> None:
    """Add a table, or all tables of an archive."""
    with open_for_reading(path) as file:
        read_stream(file if file.seekable() else BytesIO(read_file_bytes(path)), path.name, files, quiet=quiet)


def read_stream(file: IO[bytes], name: str, files: DrugFiles, *, quiet: bool) -> None:
    """Add the tables in an open file to ``files``. In an archive or a workbook, skip the members that are only notes.

    Raises:
        Permanent: The file is invalid. The error names the file, and the line if there is one.
    """
    location = name  # what an error message will name
    skipped = []
    try:
        size = file.seek(0, SEEK_END)
        with (
            open_parts(file, LIMITS, with_hidden=True) as members,
            progress_bar(f"Reading {name}", size, quiet=quiet) as bar,
        ):
            for member in members:
                location = f"{name}, {member.name}" if member.name else name
                lines = _with_progress(member.lines, file, bar)
                if not _read_member(member, lines, name, files, is_only_member=len(members) == 1):
                    skipped.append(location)
            if len(skipped) == len(members):
                location = name
                raise Malformed("None of its sheets has a drug table header.")
    except Permanent as error:
        raise Permanent(f"{location}: {error.text} Nothing was loaded.", field=error.field) from None
    for skipped_location in skipped:
        print_stderr(f"warning: {skipped_location} was skipped because it has no drug table header.")


def _read_member(member: Part, lines: Iterator[str], file_name: str, files: DrugFiles, *, is_only_member: bool) -> bool:
    """Add a member's table to ``files``. Return False if it is only a page of notes beside other members."""
    try:
        files.read(lines, member.name or file_name, is_sheet=member.is_sheet)
    except NoHeader:
        if is_only_member or not member.may_be_other:
            raise
        return False
    if member.is_hidden:  # The operator may not know of a table on a hidden sheet.
        raise Malformed(HIDDEN_TABLE)
    return True


def read_strengths_file(path: Path, *, ndc_digits: int) -> dict[str, Composition]:
    """Return the strengths in a file of any form."""
    with (
        BytesIO(read_file_bytes(path)) as file,
        prefix_errors_with_path(path),
        open_table(file, [STRENGTHS], LIMITS) as opened,
    ):
        for name in opened.left_out:
            print_stderr(f"warning: {name} was skipped because it has no strength table header.")
        return parse_strengths_table(opened.table, ndc_digits=ndc_digits)


def _with_progress(lines: Iterator[str], file: IO[bytes], bar: ProgressBar) -> Iterator[str]:
    for number, line in enumerate(lines):
        if number % _LINES_PER_PROGRESS_UPDATE == 0:
            bar.move_to(file.tell())
        yield line


def print_report(files: DrugFiles, loaded: LoadResult, *, dry_run: bool, details: bool, json: bool) -> None:
    """Print what was loaded, and what was completed, corrected or left out."""
    _warn_of_unused_rows(files, loaded_count=loaded.number)
    if json:
        document: dict[str, object] = {"loaded": 0 if dry_run else loaded.number, "read": loaded.number}
        if details:
            document["remarks"] = loaded.remarks
        print_json(document)
        if not details:  # Standard output must contain only the JSON.
            for line in _format_remarks(loaded.remarks, details=False):
                print_stderr(line)
        return
    _print_counts(files, loaded_count=loaded.number, dry_run=dry_run)
    for line in _format_remarks(loaded.remarks, details=details):
        print_line(line)


def _warn_of_unused_rows(files: DrugFiles, *, loaded_count: int) -> None:
    if files.packages and not (files.has_products or files.bulk or loaded_count):
        print_stderr(
            "warning: package.txt contains only package codes, and their products have not been "
            "loaded. Load it together with product.txt."
        )
    if len(files.examples) > loaded_count and not files.has_products:
        print_stderr("warning: Example drugs were skipped where a real drug has the same NDC.")


def _print_counts(files: DrugFiles, *, loaded_count: int, dry_run: bool) -> None:
    print_line(f"{loaded_count} monitored drugs {'would be ' if dry_run else ''}loaded.")
    if files.unmonitored:
        print_line(f"{len(files.unmonitored)} other products have no monitored substance.")
    if files.bulk:
        monitored = len(files.bulk.products)
        unmonitored = len(files.bulk.unmonitored)
        print_line(f"Of the bulk ingredients, {monitored} have a monitored substance, and {unmonitored} have none.")


def _format_remarks(remarks: Sequence[Remark], *, details: bool) -> Iterator[str]:
    is_truncated = False
    for kind, title in _REMARK_TITLES.items():
        remarks_of_kind = [remark for remark in remarks if remark.kind == kind]
        shown = remarks_of_kind if details else _select_remarks(remarks_of_kind)
        if shown:
            yield f"\n{title.capitalize()}: {len(remarks_of_kind)}"
        for remark in shown:
            location = f"{remark.file}, line {remark.line}: " if remark.line else ""
            yield f"  {location}{remark.ndc} {remark.name}: {remark.text}"
        is_truncated = is_truncated or len(shown) < len(remarks_of_kind)
    if is_truncated:
        yield "\nRun the command again with --details to see all rows."


def _select_remarks(remarks: Sequence[Remark]) -> list[Remark]:
    """Return the first remarks, and every one about a skipped drug that has a controlled-substance schedule."""
    return [
        remark
        for index, remark in enumerate(remarks)
        if index < _REMARKS_SHOWN or (remark.kind == "left_out" and remark.schedule)
    ]
