"""Download and read the files from which the drug table is loaded, and print the report of a load.

The main source is the FDA's directory of National Drug Codes (NDCs), with the tables ``product.txt`` and
``package.txt``. Bulk ingredients, from which pharmacies compound drugs, are in a second archive. A remark is a message
for the operator about one row.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from http.client import HTTPException, HTTPMessage, HTTPResponse
from importlib import metadata
from io import SEEK_END, BytesIO
from pathlib import Path
from time import monotonic
from typing import IO, Final
from urllib.error import HTTPError
from urllib.parse import urljoin
from urllib.request import HTTPRedirectHandler, HTTPSHandler, Request, build_opener

from handlers.drugs.changes import LoadResult
from handlers.drugs.strengths import STRENGTHS, parse_strengths_table
from handlers.drugs.table import DrugFiles, Remark
from messages.errors import Malformed, Misconfigured, Permanent, Transient
from messages.files.archives import ArchiveLimits
from messages.files.table_files import HIDDEN_TABLE, open_parts, open_table
from messages.files.tables import NoHeader
from messages.tls import client_context, explain_certificate_error
from store.dispensing.drugs import Composition
from workers.cli.output import ProgressBar, print_json, print_line, progress_bar
from workers.command_support.files import open_for_reading, prefix_errors_with_path, read_file_bytes
from workers.command_support.terminal import print_notice
from workers.infrastructure.temporary_files import open_temporary_file
from workers.settings.verified_tls import refuse_unverified_address

LIMITS: Final = ArchiveLimits(bytes_max=400 * 1024 * 1024)
"""Five times the unpacked directory of 2019."""
_BULK_FILE: Final = "ndc_unfinished.zip"
"""The FDA publishes it in the same folder as the directory."""
_BOT_FILTER: Final = "/apology_objects/"
"""The FDA redirects a client that it takes for a bot to a page in this folder, which may itself be a 404."""
_BLOCKED: Final = "the FDA's bot filter is blocking this machine"
_READ_TIMEOUT_SECONDS: Final = 60
_DOWNLOAD_SECONDS_MAX: Final = 3600
_BLOCK_BYTES: Final = 256 * 1024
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


class _CheckedRedirects(HTTPRedirectHandler):
    """Checks each redirect before it is followed. Whoever can alter one unverified hop could choose all later ones."""

    def __init__(self, url: str, exempt: Collection[str]) -> None:
        self._url = url
        self._exempt = exempt

    def redirect_request(
        self, req: Request, fp: IO[bytes], code: int, msg: str, headers: HTTPMessage, newurl: str
    ) -> Request | None:
        try:
            if _BOT_FILTER in newurl:
                raise _build_download_error(self._url, _BLOCKED)
            _check_address(newurl, self._exempt)
        except (Misconfigured, Transient):
            fp.close()
            raise
        return super().redirect_request(req, fp, code, msg, headers, newurl)


def download(url: str, into: IO[bytes], *, exempt: Collection[str], quiet: bool) -> None:
    """Download a URL into an open file. The hosts in ``exempt`` need no verified TLS, and ``quiet`` hides the progress bar.

    Raises:
        Transient: The server is unavailable, refuses the request, or stops before the end.
        Misconfigured: The URL, or one that it redirects to, has no verified TLS (rule 63).
        Malformed: The file is too large.
    """
    _check_address(url, exempt)
    request = Request(url, headers={"User-Agent": f"pmp/{metadata.version('pmp')}"})  # noqa: S310 - the setting is http or https
    try:
        opener = build_opener(HTTPSHandler(context=client_context()), _CheckedRedirects(url, exempt))
        with opener.open(request, timeout=_READ_TIMEOUT_SECONDS) as response:
            expected_size = response.length
            _copy_body(response, into, url, quiet=quiet)
    except HTTPError as error:
        error.close()
        raise _build_download_error(url, f"the server returned HTTP {error.code}") from None
    except (OSError, HTTPException) as error:
        if certificate_problem := explain_certificate_error(error):
            raise _build_download_error(
                url, f"this machine does not trust the server's certificate ({certificate_problem})"
            ) from None
        raise _build_download_error(url, str(getattr(error, "reason", error))) from None
    if expected_size is not None and into.tell() < expected_size:
        raise _build_download_error(url, f"the transfer ended after {into.tell():,} of {expected_size:,} bytes")


def _copy_body(response: HTTPResponse, output: IO[bytes], url: str, *, quiet: bool) -> None:
    """Copy a response's body into a file, within the limits for size and time."""
    expected_size = response.length
    deadline = monotonic() + _DOWNLOAD_SECONDS_MAX
    with progress_bar("Downloading", expected_size, quiet=quiet) as bar:
        while block := response.read1(_BLOCK_BYTES):
            output.write(block)
            bar.move_to(output.tell())
            if max(output.tell(), expected_size or 0) > LIMITS.bytes_max:
                raise Malformed(f"The download is larger than {LIMITS.bytes_max:,} bytes.")
            if monotonic() > deadline:
                raise _build_download_error(url, "it took more than an hour")


def download_bulk(directory_url: str, ndc_digits: int, *, exempt: Collection[str], quiet: bool) -> DrugFiles:
    """Return the FDA's unfinished drugs, from the file beside the directory.

    Raises:
        PmpError: as ``download`` and ``read_stream``, or the file has something else.
    """
    files = DrugFiles(ndc_digits=ndc_digits)
    with open_temporary_file() as file:
        download(urljoin(directory_url, _BULK_FILE), file, exempt=exempt, quiet=quiet)
        read_stream(file, _BULK_FILE, files, quiet=quiet)
    if files.bulk is None or not files.bulk.products:
        raise Permanent(f"{_BULK_FILE} is not the FDA's list of unfinished drugs.")
    return files.bulk


def _check_address(url: str, exempt: Collection[str]) -> None:
    try:
        if not url.startswith(("http://", "https://")):
            raise Misconfigured("PMP_DRUG_DIRECTORY_URL must point to an https:// address.")
        refuse_unverified_address(url, exempt)
    except ValueError as error:
        raise Misconfigured(f"PMP_DRUG_DIRECTORY_URL: {error}.") from None


def _build_download_error(url: str, reason: str) -> Transient:
    return Transient(
        f"{url.partition('?')[0]} could not be downloaded: {reason}. Nothing from this file was loaded. Try again "
        "later, or download the file on another machine and run `pmp drugs load FILE`."
    )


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
                try:
                    # This parses one table and adds its rows. ``is_sheet`` says that it comes from an Excel workbook.
                    files.read(_with_progress(member.lines, file, bar), member.name or name, is_sheet=member.is_sheet)
                except NoHeader:
                    # ``may_be_other`` is set for a member that may be a page of notes, and that can be skipped.
                    if len(members) == 1 or not member.may_be_other:
                        raise
                    skipped.append(location)
                else:
                    # A hidden sheet that contains a table is an error, because the operator may not know of it.
                    if member.is_hidden:
                        raise Malformed(HIDDEN_TABLE)
            if len(skipped) == len(members):
                location = name
                raise Malformed("None of its sheets has a drug table header.")
    except Permanent as error:
        raise Permanent(f"{location}: {error.text} Nothing was loaded.", field=error.field) from None
    for skipped_location in skipped:
        print_notice(f"warning: {skipped_location} was skipped because it has no drug table header.")


def read_strengths_file(path: Path, *, ndc_digits: int) -> dict[str, Composition]:
    """Return the strengths in a file of any form."""
    with (
        BytesIO(read_file_bytes(path)) as file,
        prefix_errors_with_path(path),
        open_table(file, [STRENGTHS], LIMITS) as opened,
    ):
        for name in opened.left_out:
            print_notice(f"warning: {name} was skipped because it has no strength table header.")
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
                print_notice(line)
        return
    _print_counts(files, loaded_count=loaded.number, dry_run=dry_run)
    for line in _format_remarks(loaded.remarks, details=details):
        print_line(line)


def _warn_of_unused_rows(files: DrugFiles, *, loaded_count: int) -> None:
    if files.packages and not (files.has_products or files.bulk or loaded_count):
        print_notice(
            "warning: package.txt contains only package codes, and their products have not been "
            "loaded. Load it together with product.txt."
        )
    if len(files.examples) > loaded_count and not files.has_products:
        print_notice("warning: Example drugs were skipped where a real drug has the same NDC.")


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
