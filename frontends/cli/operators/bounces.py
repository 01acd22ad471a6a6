"""`pmp mail bounce`: read delivery reports (bounce emails), and publish a message for each address that failed."""

import sys
from collections import Counter
from contextlib import nullcontext
from pathlib import Path
from typing import Annotated

from cyclopts import Parameter

from frontends.cli.app import EXIT_FAILURE, EXIT_OK, AsJson, WrongUse, load_site_settings, require_broker_url
from frontends.cli.output import print_json, print_line
from frontends.command_support.files import APP_ID, raise_os_errors_as_malformed
from frontends.command_support.terminal import print_stderr
from messages.errors import Invalid, Malformed
from notifier.delivery_reports import list_email_files, parse_delivery_report
from notifier.mailboxes import Mailbox, open_mailbox
from workers.client import Publisher

_COUNT_LABELS = {
    "published": "Bounces published",
    "without_failure": "Reports without a failure",
    "not_reports": "Other emails",
    "unreadable": "Unreadable",
}


async def bounce(
    source: Annotated[
        Path | None,
        Parameter(
            help="An email file, mbox, folder or Maildir. If omitted or -, standard input is read.",
            allow_leading_hyphen=True,
        ),
    ] = None,
    /,
    *,
    delete: Annotated[
        bool,
        Parameter(negative="", help="Delete each delivery report after its bounces have been published to RabbitMQ."),
    ] = False,
    json: AsJson = False,
) -> int:
    """Read delivery reports (RFC 3464), and publish mail.bounced for each address that failed.

    Reading the same report again has no effect. Delay notifications and other emails are ignored.

    Exit code 1: a report could not be read, but the others were published. Exit code 69: RabbitMQ is unavailable, or
    the mbox is locked.
    """
    files = _list_files(source)
    counts = Counter[str]()
    publisher = Publisher(require_broker_url(load_site_settings()), app_id=APP_ID)
    try:
        for file in files:
            try:
                counts += await _process_file(file, publisher, delete=delete)
            except Malformed as error:
                print_stderr(error.text)
                counts["unreadable"] += 1
    finally:
        await publisher.close()
    if json:
        print_json({name: counts[name] for name in _COUNT_LABELS})
    else:
        print_line(" ".join(f"{label}: {counts[name]:,}." for name, label in _COUNT_LABELS.items()))
    return EXIT_FAILURE if counts["unreadable"] else EXIT_OK


def _list_files(source: Path | None) -> list[Path | None]:
    """Return the files to read. None is standard input."""
    if source is None and sys.stdin.isatty():
        raise WrongUse("Specify a file or a folder, or pipe an email into this command.")
    if source is None or str(source) == "-":
        return [None]
    with raise_os_errors_as_malformed(source):
        return [*list_email_files(source)] if source.is_dir() else [source]


async def _process_file(file: Path | None, publisher: Publisher, *, delete: bool) -> Counter[str]:
    """Publish the bounces in a file, and return the counts. With ``delete``, remove the reports that were fully processed."""
    name = str(file or "Standard input")
    counts = Counter[str]()
    handled_ranges = []  # the byte ranges of the emails that may be deleted
    with raise_os_errors_as_malformed(name):
        opened = nullcontext(Mailbox(sys.stdin.buffer)) if file is None else open_mailbox(file, to_change=delete)
        with opened as mailbox:
            for number, mail in enumerate(mailbox.mails(), 1):
                location = f"{name}, email {number}" if mailbox.is_mbox else name
                # A report's delivery status comes before any attachment, so only the email's beginning is read.
                mail_counts = await _publish_bounces(mail.beginning, location, publisher)
                counts += mail_counts
                if not (mail_counts["unreadable"] or mail_counts["not_reports"]):
                    handled_ranges.append(mail.span)
            if delete and file is not None and handled_ranges:
                with raise_os_errors_as_malformed(file, verb="deleted"):
                    mailbox.remove(handled_ranges, file)
    return counts


async def _publish_bounces(content: bytes, location: str, publisher: Publisher) -> Counter[str]:
    failures = parse_delivery_report(content)
    if failures is None:
        return Counter(not_reports=1)
    if not failures:
        return Counter(without_failure=1)
    counts = Counter[str]()
    for failure in failures:
        # Each item is either the error for an unreadable recipient, or has a ``mail.bounced`` message in ``bounced``.
        if isinstance(failure, Invalid):
            print_stderr(f"{location}: {failure}")
            counts["unreadable"] = 1  # This counts the email, and not its recipients.
        else:
            await publisher.connect()  # This does nothing if the connection is open.
            await publisher.publish(failure.bounced, message_id=failure.message_id)
            counts["published"] += 1
    return counts
