"""Run one import of a table: check its files, send their rows in batches, and keep track of the results.

Before anything is sent, a sample of each file shows whether the vendor's columns are mapped correctly. A column that
looks wrong is a ``Stop``, which prevents the import. A dry run reads all rows despite any stops, and sends nothing.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from operator import attrgetter
from pathlib import Path
from typing import Final, override

from frontends.command_support.files import check_readable
from frontends.command_support.terminal import print_stderr
from frontends.data_import.batches import FileSurvey, ReadBatch
from frontends.data_import.license_list import LicenseListRun
from frontends.data_import.missing_links import MissingLinks, report_missing_links
from frontends.data_import.profile import Profile
from frontends.data_import.refused import MissingRows, RefusedRows, WarnedRows
from frontends.data_import.sending import BatchSender
from frontends.data_import.snapshot import Snapshot
from frontends.data_import.stops import Stop, find_stops
from messages.import_ import ImportedRows

_TABLES_WITH_WARNING_FILES: Final = ("accounts", "licenses", "dispensers", "delegates")
"""The warnings of these tables are also listed row by row, because somebody must follow up on each one."""


@dataclass(slots=True)
class Counts:
    """The number of rows with each outcome."""

    read: int = 0
    stored: int = 0
    """In a dry run, this counts the rows that would be sent."""
    repeated: int = 0
    """The rows that changed nothing, because the database already has them or has newer data."""
    refused: int = 0
    superseded: int = 0
    """Those of the repeated rows that gave way to newer data, or to a decision that was made in this system."""
    skipped: int = 0
    """Those of the repeated rows that were not compared with the database, because an earlier run has handled them."""

    @override
    def __str__(self) -> str:
        terms = [f"{self.stored:,} accepted", f"{self.repeated - self.superseded - self.skipped:,} unchanged"]
        if self.superseded:
            terms.append(f"{self.superseded:,} not applied")
        if self.skipped:
            terms.append(f"{self.skipped:,} imported earlier")
        return f"{self.read:,} read = {' + '.join(terms)} + {self.refused:,} rejected"


class ImportJob:
    """One import and its results so far. Check the files, import them, and then finish the job.

    Args:
        table_name: The table to import, such as ``fills``.
        output_folder: The folder for the files that list refused rows and warnings.
        dry_run: Whether the rows are only checked.
        snapshot: Compares an extract of fills with earlier extracts, after its last row. None for other tables.
        license_list: Has a license list judged as a whole, after its last row. None for other tables.
    """

    def __init__(
        self,
        table_name: str,
        output_folder: Path,
        *,
        dry_run: bool = False,
        snapshot: Snapshot | None = None,
        license_list: LicenseListRun | None = None,
    ) -> None:
        self.table_name = table_name
        self.dry_run = dry_run
        self.snapshot = snapshot
        self.license_list = license_list
        self.refused_rows = RefusedRows(output_folder, table_name)
        self.warned_rows = WarnedRows(output_folder, table_name)
        self.missing_links = MissingLinks()
        self._missing_rows = MissingRows(output_folder, table_name)
        self._surveys: list[FileSurvey] = []
        self._first_number: str | None = None
        """The prescription number in the first row, if the rows are fills."""
        self.counts = Counts()
        self.profile = Profile()
        """The statistics of columns and validation errors that the operator sees at the end."""
        self.stops: list[Stop] = []

    @property
    def is_blocked(self) -> bool:
        """Return whether a column that looks wrongly mapped prevents the import."""
        return bool(self.stops) and not self.dry_run

    @property
    def has_problems(self) -> bool:
        """Return whether rows were refused, a column looks wrongly mapped, or suspensions or a withdrawal were held back."""
        if self.counts.refused or self.stops or (self.license_list and self.license_list.needs_operator):
            return True
        # Withdrawing removes the earlier imported fills that this extract lacks from patient reports.
        return self.snapshot is not None and self.snapshot.result.is_stopped

    def check_files(
        self,
        files: Sequence[Path],
        *,
        check_header: Callable[[Path], None],
        survey_file: Callable[[Path], FileSurvey] | None,
        accepted_columns: Collection[str],
    ) -> None:
        """Check the files and the output folder. Stop at the first file that blocks the import.

        Args:
            files: The files to import.
            check_header: Raises an error for a file that cannot be read at all.
            survey_file: Returns a file's columns and a sample of its rows. Without it, the mapping is not checked.
            accepted_columns: The columns to import even if they are unusable in most rows.
        """
        check_readable(files)
        self.refused_rows.check_folder()
        for file in files:
            check_header(file)
            if survey_file is not None:
                self._check_mapping(file, survey_file(file), accepted_columns)
            if self.is_blocked:
                return

    def _check_mapping(self, file: Path, survey: FileSurvey, accepted_columns: Collection[str]) -> None:
        sample_profile = Profile(is_sample=True)
        sample_profile.expect(survey)  # This registers the file's columns.
        for batch in survey.sample:
            sample_profile.add(batch)
        self.profile.expect(survey)
        self._surveys.append(replace(survey, sample=()))
        self.stops += find_stops(file, survey, sample_profile, accepted_columns)
        if self.is_blocked:  # No other rows will be read, so the operator sees the profile of the sample.
            self.profile = sample_profile

    async def import_files(
        self,
        files: Sequence[Path],
        read_batches: Callable[[Path], Iterable[ReadBatch]],
        sender: BatchSender | None,
        *,
        on_progress: Callable[[int, int], None],
    ) -> None:
        """Send the rows of all files, one batch at a time.

        Args:
            files: The files to import.
            read_batches: Reads and validates the rows of one file.
            sender: Sends a batch to the workers. None in a dry run.
            on_progress: Called after each batch with the index of the current file and the bytes read from that file.
        """
        await self._send_files(files, read_batches, sender, on_progress)
        if sender is not None and sender.must_repeat:
            print_stderr("Other fills were imported after these files, so their rows are now applied again.")
            sender.begin_repetition()
            self._forget_results()
            await self._send_files(files, read_batches, sender, on_progress)

    async def _send_files(
        self,
        files: Sequence[Path],
        read_batches: Callable[[Path], Iterable[ReadBatch]],
        sender: BatchSender | None,
        on_progress: Callable[[int, int], None],
    ) -> None:
        for file_index, file in enumerate(files):
            for batch in _read_ahead(read_batches(file)):
                result = None
                if sender is not None and batch.message is not None:
                    result = await sender.send(batch.message)
                    self.counts.skipped = sender.skipped_rows
                self.record_batch(batch, result)
                on_progress(file_index, batch.bytes_read)

    def _forget_results(self) -> None:
        self.counts = Counts()
        self.refused_rows.discard()
        self.profile = Profile()
        for survey in self._surveys:
            self.profile.expect(survey)

    def record_batch(self, batch: ReadBatch, result: ImportedRows | None) -> None:
        """Count a batch, and write its refused rows and warnings to their files. ``result`` is None if nothing was sent."""
        refused = list(batch.refused)  # These rows failed validation here, and were not sent.
        if self._first_number is None and (batch.origins or refused):
            first_row = min([*batch.origins, *(origin for origin, _ in refused)], key=attrgetter("line"))
            self._first_number = batch.cell_of(first_row, "prescription_number") if first_row.is_whole else ""
        if result is None:
            self.counts.stored += len(batch.origins)
        else:
            for refusal in result.refused:
                refused.append((batch.origins[refusal.row], batch.reason(refusal.field, refusal.text)))
            self.counts.stored += result.stored
            self.counts.repeated += result.repeated
            self.counts.superseded += result.superseded
            if self.license_list is not None:
                self.license_list.older += result.older or 0
        self.counts.read += len(batch.origins) + len(batch.refused)
        self.counts.refused += len(refused)
        self.refused_rows.add(batch, refused)
        warnings = self.profile.add(batch, result)
        if self.table_name in _TABLES_WITH_WARNING_FILES:
            warned = [(origin, batch.reason(warning.field, warning.text)) for origin, warning in warnings]
            self.warned_rows.add(batch, warned)

    async def finish(self, sender: BatchSender | None) -> None:
        """Have a license list judged, or compare an extract with earlier ones. Void the fills that it lacks if requested."""
        # Only original files show what an extract lacks. The others have corrected rows that an earlier import refused.
        has_original_file = any(not survey.has_refused_rows for survey in self._surveys)
        if self.table_name == "delegates" and sender is not None and has_original_file:
            self.missing_links = await report_missing_links(
                sender, self._missing_rows, has_rejected_rows=self.counts.refused > 0
            )
        if self.license_list is not None and sender is not None:
            await self.license_list.settle(sender)
        if self.snapshot is not None:
            counts = self.counts
            await self.snapshot.settle(
                sender,
                read=counts.read,
                stored=counts.stored,
                refused=counts.refused,
                first_number=self._first_number or "",
                is_correction=not has_original_file,
            )


def _read_ahead(batches: Iterable[ReadBatch]) -> Iterator[ReadBatch]:
    """Yield the batches. A thread reads and validates the next one while the workers store the current one."""
    remaining = iter(batches)
    with ThreadPoolExecutor(max_workers=1) as reader:
        next_batch = reader.submit(lambda: next(remaining, None))
        while (batch := next_batch.result()) is not None:
            next_batch = reader.submit(lambda: next(remaining, None))
            yield batch
