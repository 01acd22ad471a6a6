"""`pmp export study`: write the coded table of a period's fills (rule 129).

The rows are read in the order of the database's patient keys. That order is the same in every export, and in an old database
anybody can compute it from names and birth dates. So the rows are sorted by the study's own codes before they are written.
"""

import asyncio
import csv
import tempfile
from collections.abc import Iterable, Mapping
from datetime import date, datetime
from pathlib import Path
from typing import IO, Final

from frontends.cli.app import WrongUse
from frontends.cli.output import ProgressBar, print_json, print_line, progress_bar
from frontends.command_support.files import prefix_errors_with_path
from frontends.command_support.sorting import LineSorter
from frontends.command_support.terminal import print_stderr
from frontends.portal.us_states import US_STATES
from handlers.measures.quarters import DateRange
from handlers.measures.study import Study, StudyReader, StudySummary
from handlers.measures.study_codes import KEY_FILE_BYTES_MAX, StudyKey
from handlers.measures.study_rows import StudyRow
from handlers.program.dates import format_count
from handlers.program.policy import Policy
from handlers.program.roles import Roles
from messages.errors import Transient
from messages.files.formulas import escape_formula
from store.contract import Store, Transaction

_YEARS: Final = range(1900, 2200)
"""Any other year is a typing error."""
_CELL_SEPARATOR: Final = "\t"
_BATCH_ROWS: Final = 2000
"""After so many rows, the progress bar moves and Ctrl-C takes effect."""
_NOT_ANONYMOUS: Final = (
    "This file is not anonymous, because it has exact dates. "
    "Do not publish it, and share it only under a data use agreement."
)


def plan_study(first_on: date, last_on: date, key_file: Path | None, *, with_treatment_programs: bool) -> Study:
    """Check the command's options, and read the key.

    Raises:
        WrongUse: A date is impossible.
        Invalid: The key file cannot be read, or has no usable key.
    """
    for option, day in (("--from", first_on), ("--to", last_on)):
        if day.year not in _YEARS:
            raise WrongUse(f"The year in {option} must be from {_YEARS[0]} to {_YEARS[-1]}.")
    key = StudyKey()
    if key_file is not None:
        with prefix_errors_with_path(key_file), key_file.open("rb") as stream:
            key = StudyKey.parse(stream.read(KEY_FILE_BYTES_MAX + 1))
    return Study(DateRange(first_on, last_on), key, with_treatment_programs, US_STATES)


async def write_study(
    store: Store,
    study: Study,
    out: IO[str],
    *,
    folder: Path,
    policy: Policy,
    now: datetime,
    quiet: bool,
    roles: Roles | None = None,
) -> StudySummary:
    """Write the table. ``folder`` is the one that the operator chose for patient data, so the scratch file goes there too."""
    reader = StudyReader(study, policy, now, roles)
    # The scratch file has no name, so it disappears even if the process is killed.
    with tempfile.TemporaryFile(dir=folder) as scratch:
        sorter = LineSorter(scratch)
        with progress_bar("Reading fills (step 1 of 2)", 100, quiet=quiet) as bar:
            await _read_rows(store, reader, sorter, bar)
        summary = reader.summarize()
        with progress_bar("Writing rows (step 2 of 2)", summary.rows, quiet=quiet) as bar:
            await _write_rows(sorter.merge(), reader.resolve_prescribers(), out, bar)
    return summary


async def _read_rows(store: Store, reader: StudyReader, sorter: LineSorter, bar: ProgressBar) -> None:
    command = asyncio.current_task()

    async def read_all(tx: Transaction) -> None:
        async for page in reader.read_pages(tx):
            if command and command.cancelling():  # SQLite would otherwise finish the transaction after Ctrl-C.
                raise Transient("The export was interrupted.")
            sorter.add(f"{_CELL_SEPARATOR.join(row)}\n".encode() for row in page.rows)
            bar.move_to(page.percent)

    await store.read(read_all)


async def _write_rows(
    lines: Iterable[bytes], prescribers: Mapping[str, tuple[str, str]], out: IO[str], bar: ProgressBar
) -> None:
    writer = csv.writer(out)
    writer.writerow(StudyRow._fields)
    for written_count, line in enumerate(lines, start=1):
        row = StudyRow._make(line.decode().removesuffix("\n").split(_CELL_SEPARATOR))
        prescriber, role = prescribers[row.prescriber]
        writer.writerow(row._replace(prescriber=prescriber, prescriber_role=escape_formula(role)))
        if written_count % _BATCH_ROWS == 0:
            bar.move_to(written_count)
            await asyncio.sleep(0)


def print_study_summary(study: Study, summary: StudySummary, file: Path, *, json: bool) -> None:
    """Print what the file has and lacks, and how it must be handled."""
    if json:
        print_json(
            {
                "what": "study",
                "written": summary.rows,
                "left_out": summary.left_out,
                "not_assessed": summary.not_assessed,
                "patients_in_small_groups": summary.patients_in_small_groups,
                "key_fingerprint": study.key.fingerprint,
                "notes": summary.notes,
            }
        )
    else:
        print_line(f"Wrote {format_count(summary.rows, 'row')} to {file}.")
        if not study.has_treatment_programs:
            print_line(f"Fills of opioid treatment programs that were left out: {summary.left_out:,}")
        print_line(f"Fills with an unknown drug, dose or days' supply: {summary.not_assessed:,}")
        print_line(
            "Patients who share their age, sex and ZIP digits with fewer than ten others: "
            f"{summary.patients_in_small_groups:,}"
        )
        print_line(f"Key fingerprint: {study.key.fingerprint}. Only files with this fingerprint have the same codes.")
        for note in summary.notes:
            print_stderr(note)
    print_stderr(_NOT_ANONYMOUS)
    if study.has_treatment_programs:
        print_stderr("The file includes opioid treatment programs, whose records 42 CFR Part 2 protects.")
