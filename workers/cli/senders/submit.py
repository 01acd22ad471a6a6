"""`pmp check` and `pmp submit`: check ASAP files, or send them."""

from __future__ import annotations

import os
from asyncio import CancelledError
from collections.abc import Sequence
from pathlib import Path
from typing import Annotated

from cyclopts import Parameter

from handlers.dispensing.parsing import file_rules
from messages.answer import Answer
from messages.asap.reader import check_file
from messages.codec import Limits, decode, encode
from messages.dispensation import DispensationFileSubmitted
from messages.envelope import ASAP, Envelope
from messages.errors import PmpError
from workers.cli.app import AT_FAULT, GOOD, AsJson, MessageId, Seconds, WrongUse, broker_url, site_settings
from workers.cli.output import hint, print_json, progress_bar
from workers.cli.program_staff.submissions import Report, show_answer, show_report
from workers.cli.senders.watch import send_new_files
from workers.client import Publisher, new_message_id
from workers.command_support.files import APP_ID, ask_about, explaining, naming, packed, refuse_unreadable
from workers.factory import now


def check(
    file: Annotated[Path, Parameter(help="An ASAP file. It may be zipped or gzipped.")], /, *, json: AsJson = False
) -> int:
    """Check an ASAP file without sending it. This needs no RabbitMQ and no database.

    Exit code 1: not everything would be accepted.
    """
    settings = site_settings()
    body = packed(file, use_gzip=None, bytes_max=settings.file_bytes_max)  # what `pmp submit` would send
    envelope = Envelope("check", DispensationFileSubmitted.kind, "", body.wire, ASAP, body.content_encoding or "")
    with naming(file):
        content, _ = encode(decode(envelope, Limits(file_bytes_max=settings.file_bytes_max)))
    report = check_file(content, file_rules(settings.programme, now())).as_json()
    if json:
        print_json(report)
    else:
        show_report(file.name, report)
    return GOOD if report["status"] == "accepted" else AT_FAULT


async def submit(
    *files: Annotated[Path, Parameter(help="ASAP files. They may be zipped or gzipped.")],
    message_id: MessageId = "",
    gzip: Annotated[bool | None, Parameter(help="Gzip the files. Default: only from 64 KiB on.")] = None,
    timeout_seconds: Seconds = 120.0,
    watch: Annotated[
        Path | None, Parameter(help="A folder. Send each new file in it, and write the report beside it.")
    ] = None,
    json: AsJson = False,
) -> int:
    """Send ASAP files one after the other, and show each report.

    Exit code 1: not everything was accepted.
    """
    if watch is not None:
        return await _watch(watch, timeout_seconds)
    if not files:
        raise WrongUse("Name at least one file.")
    if message_id and len(files) > 1:
        raise WrongUse("--message-id needs exactly one file.")
    refuse_unreadable(files)
    settings, code = site_settings(), GOOD
    results: list[Report] = [{"status": "not_sent", "file_name": file.name} for file in files]
    try:
        async with Publisher(broker_url(settings), app_id=APP_ID) as publisher:
            with progress_bar("Sending", len(files), quiet=json) as bar:
                for place, file in enumerate(files):
                    body = packed(file, use_gzip=gzip, bytes_max=settings.file_bytes_max)
                    own_id = message_id or new_message_id()
                    results[place] = {"status": "unknown", "file_name": file.name, "message_id": own_id}
                    answer = await ask_about(publisher, file, body, message_id=own_id, timeout_seconds=timeout_seconds)
                    results[place] = _as_json(answer)
                    bar.advance()
                    if answer.status != "accepted":
                        code = AT_FAULT
                    if not json:
                        with bar.aside():
                            show_answer(file.name, answer)
    except (PmpError, CancelledError):  # Ctrl-C cancels
        _hint_at_the_rest(results)
        raise
    finally:
        if json:
            print_json(results[0] if len(files) == 1 else results)
    return code


def _as_json(answer: Answer) -> Report:
    """Return the answer. Scripts also find the main fields of its report at the top."""
    report = answer.result or {}
    names = ("version", "transaction", "verdict", "pharmacies", "faults_total")
    return {name: report[name] for name in names if name in report} | answer.model_dump(mode="json", exclude_none=True)


def _hint_at_the_rest(results: Sequence[Report]) -> None:
    """Print which files have no answer, and what to do."""
    for one in results:
        if one["status"] == "unknown":
            again = f"Send it again with --message-id {one['message_id']}: then it counts once."
            hint(f"{one['file_name']} may have arrived. {again}")
    if rest := [str(one["file_name"]) for one in results if one["status"] == "not_sent"]:
        hint(f"Not sent: {', '.join(rest)}.")


async def _watch(folder: Path, timeout_seconds: float) -> int:
    try:
        with explaining(folder):
            os.scandir(folder).close()
    except PmpError as error:  # Units know this as exit code 2.
        raise WrongUse(str(error)) from None
    settings = site_settings()
    async with Publisher(broker_url(settings), app_id=APP_ID) as publisher:
        await send_new_files(
            folder,
            publisher,
            bytes_max=settings.file_bytes_max,
            timeout_seconds=timeout_seconds,
            state=settings.programme.state,
        )
    return GOOD
