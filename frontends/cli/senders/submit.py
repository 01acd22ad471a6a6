"""`pmp check` and `pmp submit`: validate ASAP files locally, or send them to the workers.

The workers reply to each file with a status report. They handle each message ID only once, so a file can safely be sent
again under the same ID.
"""

import os
from asyncio import CancelledError
from collections.abc import Sequence
from pathlib import Path
from typing import Annotated

from cyclopts import Parameter

from frontends.cli.app import (
    EXIT_FAILURE,
    EXIT_OK,
    AsJson,
    MessageId,
    TimeoutOption,
    WrongUse,
    load_site_settings,
    require_broker_url,
)
from frontends.cli.output import print_json, print_line, progress_bar
from frontends.cli.replies import Report, print_reply, print_status_report
from frontends.cli.senders.watch import send_new_files
from frontends.command_support.files import (
    APP_ID,
    check_readable,
    pack_file,
    prefix_errors_with_path,
    raise_os_errors_as_malformed,
)
from frontends.command_support.sending import submit_file
from frontends.command_support.terminal import print_stderr
from handlers.dispensing.checks.parsing import build_file_rules
from messages.answer import Answer
from messages.asap.reader import check_file
from messages.codec import Limits, decode, encode
from messages.dispensation import DispensationFileSubmitted
from messages.envelope import ASAP, Envelope
from messages.errors import PmpError
from workers.client import Publisher, new_message_id
from workers.factory import now


def check(
    file: Annotated[Path, Parameter(help="An ASAP file, optionally compressed with ZIP or gzip.")],
    /,
    *,
    json: AsJson = False,
) -> int:
    """Validate an ASAP file without submitting it. To validate JSON, use `POST /messages/KIND?check` in the HTTP API.

    RabbitMQ and the database are not required.

    Exit code 1: some or all of the file would be rejected.
    """
    settings = load_site_settings()
    # These are the bytes that `pmp submit` would send. With ``use_gzip=None``, only a large file is compressed.
    body = pack_file(file, use_gzip=None, bytes_max=settings.file_bytes_max)
    envelope = Envelope(
        message_id="check",
        kind=DispensationFileSubmitted.kind,
        sender="",
        body=body.wire,
        content_type=ASAP,
        content_encoding=body.content_encoding or "",
    )
    # Decoding unpacks the file with the workers' limits, and encoding returns its plain bytes.
    with prefix_errors_with_path(file):
        content, _ = encode(decode(envelope, Limits(file_bytes_max=settings.file_bytes_max)))
    validation_rules = build_file_rules(settings.programme, now())  # They follow from the state program's settings.
    report = check_file(content, validation_rules).as_json()
    if json:
        print_json(report)
    else:
        print_status_report(file.name, report)
        print_line("This was only a check. Nothing was sent.")
    return EXIT_OK if report["status"] == "accepted" else EXIT_FAILURE


async def submit(
    *files: Annotated[Path, Parameter(help="ASAP files, optionally compressed with ZIP or gzip.")],
    message_id: MessageId = "",
    gzip: Annotated[
        bool | None, Parameter(help="Compress the files with gzip. Default: only files of 64 KiB or more.")
    ] = None,
    timeout_seconds: TimeoutOption = 120.0,
    watch: Annotated[
        Path | None,
        Parameter(
            help="A folder to watch. Each new file is submitted, and its file status report is saved next to it."
        ),
    ] = None,
    json: AsJson = False,
) -> int:
    """Submit ASAP files one at a time, and show each file status report.

    Exit code 1: not all files were fully accepted.
    """
    if watch is not None:
        if files:
            raise WrongUse("Specify either files or --watch with one folder. Nothing was sent.")
        if message_id or gzip is not None or json:  # A refusal would stop a watch that a site already runs this way.
            print_stderr("warning: --message-id, --gzip, --no-gzip and --json have no effect with --watch.")
        return await _watch_folder(watch, timeout_seconds)
    _check_files(files, message_id)
    settings = load_site_settings()
    exit_code = EXIT_OK
    # A file's status is "not_sent" at first, "unknown" while it is being sent, and finally that of its reply.
    results: list[Report] = [{"status": "not_sent", "file_name": file.name} for file in files]
    try:
        async with Publisher(require_broker_url(settings), app_id=APP_ID) as publisher:
            with progress_bar("Sending", len(files), quiet=json) as bar:
                for index, file in enumerate(files):
                    body = pack_file(file, use_gzip=gzip, bytes_max=settings.file_bytes_max)
                    file_message_id = message_id or new_message_id()
                    results[index] = {"status": "unknown", "file_name": file.name, "message_id": file_message_id}
                    answer = await submit_file(
                        publisher, file, body, message_id=file_message_id, timeout_seconds=timeout_seconds
                    )
                    results[index] = _build_result(answer)
                    bar.advance()
                    if answer.status != "accepted":
                        exit_code = EXIT_FAILURE
                    if not json:
                        with bar.aside():  # This hides the bar while the reply is printed.
                            print_reply(file.name, answer)
    except PmpError, CancelledError:  # Ctrl-C cancels
        _report_unfinished_files(results)
        raise
    finally:
        if json:
            print_json(results[0] if len(files) == 1 else results)
    return exit_code


def _check_files(files: tuple[Path, ...], message_id: str) -> None:
    if not files:
        raise WrongUse("Specify at least one file.")
    if message_id and len(files) > 1:
        raise WrongUse("--message-id can only be used with a single file.")
    check_readable(files)


def _build_result(answer: Answer) -> Report:
    """Return the answer. Scripts also find the main fields of its report at the top."""
    report = answer.result or {}
    names = ("version", "transaction", "verdict", "pharmacies", "faults_total")
    return {name: report[name] for name in names if name in report} | answer.model_dump(mode="json", exclude_none=True)


def _report_unfinished_files(results: Sequence[Report]) -> None:
    """Print which files have no answer, and what to do."""
    for result in results:
        if result["status"] == "unknown":
            advice = f"Resend it with --message-id {result['message_id']} so that it is processed only once."
            print_stderr(f"{result['file_name']} may have been received. {advice}")
    if unsent_names := [str(result["file_name"]) for result in results if result["status"] == "not_sent"]:
        print_stderr(f"Not sent: {', '.join(unsent_names)}.")


async def _watch_folder(folder: Path, timeout_seconds: float) -> int:
    try:
        with raise_os_errors_as_malformed(folder):
            os.scandir(folder).close()
    except PmpError as error:  # Existing systemd units expect exit code 2 for this.
        raise WrongUse(str(error)) from None
    settings = load_site_settings()
    async with Publisher(require_broker_url(settings), app_id=APP_ID) as publisher:
        await send_new_files(
            folder,
            publisher,
            bytes_max=settings.file_bytes_max,
            timeout_seconds=timeout_seconds,
            state=settings.programme.state,
        )
    return EXIT_OK
