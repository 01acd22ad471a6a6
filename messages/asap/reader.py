"""Read a pharmacy's ASAP file in two passes: check its structure, and then read its records in chunks (rules 45, 46)."""

from collections.abc import Iterator, Sequence
from itertools import islice

from messages.asap._header import read_header
from messages.asap.blocks import BlockReader
from messages.asap.frame import Frame, open_file
from messages.asap.report import FileReport, Form
from messages.asap.severities import CheckRules
from messages.asap.structure import StructureChecker
from messages.asap.validation_errors import ErrorCollector, Fault, Finding, sanitize_identifier
from messages.asap.values import Header, Pharmacy, Record, ZeroReport
from messages.errors import Malformed
from messages.files.archives import ArchiveLimits, unpack_single_file


class FileReader:
    """Read one file, which may be in UTF-16 or in a ZIP or gzip archive.

    The constructor checks the structure, so ``failed`` and ``header`` are final. Then iterate over ``chunks`` once, to its end:
    ``pharmacies``, ``zero_reports``, ``form`` and ``report()`` are complete after it. The pharmacy of a record is always there.

    A test file (``header.is_test``) is read like any other. The caller must not store it.
    """

    def __init__(self, body: bytes, rules: CheckRules) -> None:
        self._rules = rules
        self._ledger = ErrorCollector(rules)
        self._blocks: BlockReader | None = None
        self.header: Header | None = None
        self.content_digest = ""  # Recognizes a file that is sent again.
        self.earlier_digest = ""  # The same, as earlier releases computed it.
        if len(body) > rules.body_bytes_max:
            # It concerns no single field.
            too_large = Finding("F15", field="", expected=f"{rules.body_bytes_max} bytes")
            self._ledger.note(too_large, line=0)  # Line 0 means the whole file.
            return
        frame = _unpack_and_open(body, rules)
        if isinstance(frame, Finding):  # The file cannot be split into segments.
            self._ledger.note(frame, line=1)
            return
        self.header = read_header(frame, rules, self._ledger)
        if self.header.version in rules.versions:  # Other versions may order their segments differently.
            structure = StructureChecker(frame, self.header, rules, self._ledger)
            structure.walk()  # The first pass reports structural errors, and computes the digest ``structure.content``.
            self.content_digest = str(structure.content)
            self.earlier_digest = structure.content.earlier_digest
            # This reader makes the second pass, later. It skips the search for spaces around fields if the first pass saw none.
            self._blocks = BlockReader(
                frame, self.header, rules, self._ledger, may_be_padded=structure.content.may_be_padded
            )

    @property
    def failed(self) -> bool:
        """Return whether the whole file fails, so that none of it may be stored (rule 46)."""
        return self._ledger.failed

    @property
    def pharmacies(self) -> Sequence[Pharmacy]:
        """Return the pharmacies read so far. ``record.pharmacy`` is an index into them."""
        return self._blocks.pharmacies if self._blocks else ()

    @property
    def zero_reports(self) -> Sequence[ZeroReport]:
        """Return the zero reports read so far."""
        return self._blocks.zero_reports if self._blocks else ()

    @property
    def faults(self) -> tuple[Fault, ...]:
        """Return the faults found so far."""
        return tuple(self._ledger.faults)

    @property
    def form(self) -> Form:
        """Return what kind of submission the file is, judging by what has been read so far."""
        if self.failed or self.header is None:
            return "failed"
        if self.header.is_test:
            return "test"
        if self.header.voids:
            return "void"
        has_records = any(tally.total for tally in self._blocks.tallies) if self._blocks else False
        return "zero_report" if self.zero_reports and not has_records else "records"

    def chunks(self) -> Iterator[list[Record]]:
        """Yield the records in order, ``rules.chunk_records`` at a time. A failed file has none."""
        if self.failed or self._blocks is None:
            return
        records = self._blocks.records()
        while chunk := list(islice(records, self._rules.chunk_records)):
            yield chunk

    def report(self) -> FileReport:
        """Return the file status report for everything that has been read."""
        blocks = self._blocks
        # A tally has the record counts of one pharmacy.
        counts = zip(blocks.pharmacies, blocks.tallies, strict=True) if blocks else ()
        version = transaction = None
        if self.header:
            version = sanitize_identifier(self.header.version)
            transaction = sanitize_identifier(self.header.control_number)
        listed, unlisted = self._ledger.split()
        return FileReport(
            version=version,
            transaction=transaction,
            form=self.form,
            pharmacies=tuple(tally.build_counts(pharmacy) for pharmacy, tally in counts),
            faults=listed,
            faults_total=self._ledger.total,
            unlisted=unlisted,
            zero_reports=len(self.zero_reports),
            zero_reports_in_error=sum(not zero_report.is_valid for zero_report in self.zero_reports),
        )


def _unpack_and_open(body: bytes, rules: CheckRules) -> Frame | Finding:
    """Return the frame, which splits the file into segments, or a finding that says why the file is unreadable."""
    try:
        unpacked = unpack_single_file(body, ArchiveLimits(rules.body_bytes_max))
        return open_file(unpacked)
    except Malformed as error:
        # This check fails a file that cannot be unpacked. Its message quotes ``found`` as the reason.
        return Finding("F01.packed", field="", found=error.text.removesuffix("."))


def check_file(body: bytes, rules: CheckRules) -> FileReport:
    """Validate a file without storing it, and return its status report. Bad content never raises an exception."""
    reading = FileReader(body, rules)
    for _ in reading.chunks():
        pass
    return reading.report()
