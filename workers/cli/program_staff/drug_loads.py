"""Download and open the files of a load of drugs, and print its report."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from http.client import HTTPException
from importlib import metadata
from io import SEEK_END, BytesIO
from pathlib import Path
from tempfile import TemporaryFile
from time import monotonic
from typing import IO, Final
from urllib.error import HTTPError
from urllib.parse import urljoin
from urllib.request import Request, urlopen

from handlers.drugs.changes import LoadResult
from handlers.drugs.strengths import STRENGTHS, parse_strengths_table
from handlers.drugs.table import DrugFiles, Remark
from messages.errors import Malformed, Misconfigured, Permanent, Transient
from messages.files.archives import ArchiveLimits
from messages.files.table_files import HIDDEN_TABLE, open_table, parts_of
from messages.files.tables import NoHeader
from messages.tls import client_context, why_untrusted
from store.dispensing.drugs import Composition
from workers.cli.output import Bar, hint, print_json, progress_bar, say
from workers.command_support.files import naming, read, reading
from workers.settings.verified_tls import refuse_unverified_address

LIMITS: Final = ArchiveLimits(bytes_max=400 * 1024 * 1024)
"""Five times the unpacked directory of 2019."""
_BULK_FILE: Final = "ndc_unfinished.zip"
"""The FDA publishes it in the same folder as the directory."""
_BOT_FILTER: Final = "/apology_objects/"
"""The FDA redirects a client that it takes for a bot to a page in this folder, which may itself be a 404."""
_BLOCKED: Final = "the FDA's bot filter blocks this machine"
_SILENCE_SECONDS: Final = 60
_DOWNLOAD_SECONDS_MAX: Final = 3600
_BLOCK_BYTES: Final = 256 * 1024
_LINES_A_STEP: Final = 5000
_LISTED: Final = 10
_KINDS: Final = {
    "left_out": "left out, so histories call them unknown",
    "doubtful": "doubtful",
    "unknown": "loaded, but their substance is unknown",
    "replaced": "replaced, though they may have been your corrections",
    "kept": "kept as they were",
    "disagreeing": "loaded, though schedule, substance or listings disagree",
    "strength": "loaded without a usable strength",
    "corrected": "corrected",
    "completed": "completed",
}
"""The kinds of remarks, those that need a look first."""


def download(url: str, into: IO[bytes], *, exempt: Collection[str], quiet: bool) -> None:
    """Write the file at an address into an open file.

    Raises:
        Transient: the server is away, refuses, or stops before the end.
        Misconfigured: the address, or one that it leads to, has no verified TLS (rule 63).
        Malformed: the file is too large.
    """
    _check_address(url, exempt)
    request = Request(url, headers={"User-Agent": f"pmp/{metadata.version('pmp')}"})  # noqa: S310 - the setting is http or https
    try:
        with urlopen(request, timeout=_SILENCE_SECONDS, context=client_context()) as answer:  # noqa: S310
            _check_address(answer.url, exempt)
            if _BOT_FILTER in answer.url:
                raise _failed(url, _BLOCKED)
            size, ends_at = answer.length, monotonic() + _DOWNLOAD_SECONDS_MAX
            with progress_bar("Downloading", size, quiet=quiet) as bar:
                while block := answer.read1(_BLOCK_BYTES):
                    into.write(block)
                    bar.move_to(into.tell())
                    if max(into.tell(), size or 0) > LIMITS.bytes_max:
                        raise Malformed(f"The download has more than {LIMITS.bytes_max:,} bytes.")
                    if monotonic() > ends_at:
                        raise _failed(url, "it took more than an hour")
    except HTTPError as error:
        error.close()
        raise _failed(url, _BLOCKED if _BOT_FILTER in error.url else f"the server answers {error.code}") from None
    except (OSError, HTTPException) as error:
        if why := why_untrusted(error):
            raise _failed(url, f"this machine does not trust the server's certificate ({why})") from None
        raise _failed(url, str(getattr(error, "reason", error))) from None
    if size is not None and into.tell() < size:
        raise _failed(url, f"it ended after {into.tell():,} of {size:,} bytes")


def download_bulk(directory_url: str, ndc_digits: int, *, exempt: Collection[str], quiet: bool) -> DrugFiles:
    """Return the FDA's unfinished drugs, from the file beside the directory.

    Raises:
        PmpError: as ``download`` and ``read_stream``, or the file has something else.
    """
    files = DrugFiles(ndc_digits)
    with TemporaryFile() as file:
        download(urljoin(directory_url, _BULK_FILE), file, exempt=exempt, quiet=quiet)
        read_stream(file, _BULK_FILE, files, quiet=quiet)
    if files.bulk is None or not files.bulk.products:
        raise Permanent(f"{_BULK_FILE} is not the FDA's list of unfinished drugs.")
    return files.bulk


def _check_address(url: str, exempt: Collection[str]) -> None:
    try:
        if not url.startswith(("http://", "https://")):
            raise Misconfigured("PMP_DRUG_DIRECTORY_URL must lead to an https:// address.")
        refuse_unverified_address(url, exempt)
    except ValueError as error:
        raise Misconfigured(f"PMP_DRUG_DIRECTORY_URL: {error}.") from None


def _failed(url: str, why: str) -> Transient:
    return Transient(
        f"{url.partition('?')[0]} could not be downloaded: {why}. Nothing of it was loaded. Try again later, or fetch "
        "the file on another machine and run `pmp drugs load FILE`."
    )


def read_file(path: Path, files: DrugFiles, *, quiet: bool) -> None:
    """Add a table, or all tables of an archive."""
    with reading(path) as file:
        read_stream(file if file.seekable() else BytesIO(read(path)), path.name, files, quiet=quiet)


def read_stream(file: IO[bytes], name: str, files: DrugFiles, *, quiet: bool) -> None:
    """Do the same for an open file.

    Raises:
        Permanent: it is wrong. The error names the file, and the line if there is one.
    """
    where, notes = name, []
    try:
        size = file.seek(0, SEEK_END)
        with (
            parts_of(file, LIMITS, with_hidden=True) as parts,
            progress_bar(f"Reading {name}", size, quiet=quiet) as bar,
        ):
            for part in parts:
                where = f"{name}, {part.name}" if part.name else name
                try:
                    files.read(_with_progress(part.lines, file, bar), part.name or name, is_sheet=part.is_sheet)
                except NoHeader:
                    if len(parts) == 1 or not part.may_be_other:
                        raise
                    notes.append(where)
                else:
                    if part.is_hidden:
                        raise Malformed(HIDDEN_TABLE)
            if len(notes) == len(parts):
                where = name
                raise Malformed("None of its sheets has the header of a table of drugs.")
    except Permanent as error:
        raise Permanent(f"{where}: {error.text} Nothing was loaded.", field=error.field) from None
    for other in notes:
        hint(f"warning: {other} is left out, because it has no header of a table of drugs.")


def read_strengths_file(path: Path, *, ndc_digits: int) -> dict[str, Composition]:
    """Return the strengths in a file of any form."""
    with BytesIO(read(path)) as file, naming(path), open_table(file, [STRENGTHS], LIMITS) as found:
        for name in found.left_out:
            hint(f"warning: {name} is left out, because it has no header of a table of strengths.")
        return parse_strengths_table(found.table, ndc_digits=ndc_digits)


def _with_progress(lines: Iterator[str], file: IO[bytes], bar: Bar) -> Iterator[str]:
    for number, line in enumerate(lines):
        if number % _LINES_A_STEP == 0:
            bar.move_to(file.tell())
        yield line


def print_report(files: DrugFiles, loaded: LoadResult, *, dry_run: bool, details: bool, json: bool) -> None:
    """Print what was loaded, and what was completed, corrected or left out."""
    if files.packages and not (files.has_products or files.bulk or loaded.number):
        hint("warning: package.txt has only numbers, and their products are not loaded. Load it with product.txt.")
    if len(files.examples) > loaded.number and not files.has_products:
        hint("warning: Examples are left out where a real drug has their NDC.")
    if json:
        counts = {"loaded": 0 if dry_run else loaded.number, "read": loaded.number}
        print_json(counts | ({"remarks": loaded.remarks} if details else {}))
    else:
        say(f"{loaded.number} monitored drugs {'would be ' if dry_run else ''}loaded.")
        if files.unmonitored:
            say(f"{len(files.unmonitored)} other products have no monitored substance.")
        if files.bulk:
            monitored, others = len(files.bulk.products), len(files.bulk.unmonitored)
            say(f"Of the bulk ingredients, {monitored} have a monitored substance, and {others} have none.")
    if not (json and details):
        for line in _remark_lines(loaded.remarks, details=details):
            (hint if json else say)(line)


def _remark_lines(remarks: Sequence[Remark], *, details: bool) -> Iterator[str]:
    is_cut = False
    for kind, title in _KINDS.items():
        of_kind = [remark for remark in remarks if remark.kind == kind]
        shown = of_kind if details else _first(of_kind)
        if shown:
            yield f"\n{title.capitalize()}: {len(of_kind)}"
        for remark in shown:
            place = f"{remark.file}, line {remark.line}: " if remark.line else ""
            yield f"  {place}{remark.ndc} {remark.name}: {remark.text}"
        is_cut = is_cut or len(shown) < len(of_kind)
    if is_cut:
        yield "\nRun it again with --details to see all rows."


def _first(remarks: Sequence[Remark]) -> list[Remark]:
    """Return the first remarks, and every one about a scheduled row that was left out."""
    return [one for place, one in enumerate(remarks) if place < _LISTED or (one.kind == "left_out" and one.schedule)]
