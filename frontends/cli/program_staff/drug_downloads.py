"""Download the FDA's drug files, over verified TLS and within limits for size and time."""

from collections.abc import Collection
from functools import partial
from importlib import metadata
from time import monotonic
from typing import IO, Final
from urllib.parse import urljoin

import httpx2

from frontends.cli.output import progress_bar
from frontends.cli.program_staff.drug_loads import LIMITS, read_stream
from handlers.drugs.table import DrugFiles
from messages.errors import Malformed, Misconfigured, Permanent, Transient
from messages.http_client import drop_socks_proxies
from messages.tls import client_context, explain_certificate_error
from workers.infrastructure.temporary_files import open_temporary_file
from workers.settings.verified_tls import refuse_unverified_address

_BULK_FILE: Final = "ndc_unfinished.zip"
"""The FDA publishes it in the same folder as the directory."""
_BOT_FILTER: Final = "/apology_objects/"
"""The FDA redirects a client that it takes for a bot to a page in this folder, which may itself be a 404."""
_BLOCKED: Final = "the FDA's bot filter is blocking this machine"
_READ_TIMEOUT_SECONDS: Final = 60
_DOWNLOAD_SECONDS_MAX: Final = 3600


def download(url: str, into: IO[bytes], *, exempt: Collection[str], quiet: bool) -> None:
    """Download a URL into an open file. The hosts in ``exempt`` need no verified TLS, and ``quiet`` hides the progress bar.

    Raises:
        Transient: The server is unavailable, refuses the request, or stops before the end.
        Misconfigured: The URL, or one that it redirects to, has no verified TLS (rule 63), or the proxy is not supported.
        Malformed: The file is too large.
    """
    _check_address(url, exempt)
    drop_socks_proxies()
    try:
        with (
            httpx2.Client(
                verify=client_context(),
                timeout=_READ_TIMEOUT_SECONDS,
                headers={"User-Agent": f"pmp/{metadata.version('pmp')}", "Accept-Encoding": "identity"},
                follow_redirects=True,
                event_hooks={"request": [partial(_check_request, url, exempt)]},
            ) as client,
            client.stream("GET", url) as response,
        ):
            if not response.is_success:
                raise _build_download_error(url, f"the server returned HTTP {response.status_code}")
            _copy_body(response, into, url, quiet=quiet)
    except (OSError, httpx2.HTTPError, httpx2.InvalidURL) as error:
        raise _build_download_error(url, _explain_failure(error)) from None


def _check_request(first_url: str, exempt: Collection[str], request: httpx2.Request) -> None:
    """Check each redirect before it is followed. Whoever can alter one unverified hop could choose all later ones."""
    if _BOT_FILTER in request.url.path:
        raise _build_download_error(first_url, _BLOCKED)
    _check_address(str(request.url), exempt)


def _explain_failure(error: Exception) -> str:
    if certificate_problem := explain_certificate_error(error):
        return f"this machine does not trust the server's certificate ({certificate_problem})"
    return str(error).rstrip(".") or type(error).__name__


def _copy_body(response: httpx2.Response, output: IO[bytes], url: str, *, quiet: bool) -> None:
    """Copy a response's body into a file, within the limits for size and time."""
    expected_size = int(response.headers.get("Content-Length", 0))
    deadline = monotonic() + _DOWNLOAD_SECONDS_MAX
    with progress_bar("Downloading", expected_size or None, quiet=quiet) as bar:
        try:
            for block in response.iter_raw():
                output.write(block)
                bar.move_to(output.tell())
                if max(output.tell(), expected_size) > LIMITS.bytes_max:
                    raise Malformed(f"The download is larger than {LIMITS.bytes_max:,} bytes.")
                if monotonic() > deadline:
                    raise _build_download_error(url, "it took more than an hour")
        except httpx2.RemoteProtocolError:
            raise _build_download_error(url, f"the transfer ended after {output.tell():,} bytes") from None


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
