"""`pmp mail bounce`: publish what delivery reports say."""

from __future__ import annotations

import sys
from collections import Counter
from contextlib import nullcontext
from pathlib import Path
from typing import Annotated

from cyclopts import Parameter

from messages.errors import Invalid, Malformed
from notifier.delivery_reports import failures_in, files_in
from notifier.mailboxes import Mailbox, open_mailbox
from workers.cli.app import AT_FAULT, GOOD, AsJson, WrongUse, broker_url, site_settings
from workers.cli.output import hint, print_json, say
from workers.client import Publisher
from workers.command_support.files import APP_ID, explaining

_COUNTED = {
    "published": "Bounces published",
    "without_failure": "Reports without a failure",
    "not_reports": "Other e-mails",
    "unreadable": "Not readable",
}


async def bounce(
    source: Annotated[
        Path | None,
        Parameter(
            help="An e-mail, an mbox, or a folder or Maildir of them. Without it, or with -, standard input.",
            allow_leading_hyphen=True,
        ),
    ] = None,
    /,
    *,
    delete: Annotated[bool, Parameter(negative="", help="Delete each report when RabbitMQ has its bounces.")] = False,
    json: AsJson = False,
) -> int:
    """Read delivery reports (RFC 3464), and publish mail.bounced for each address that failed.

    A report counts once, however often it is read. Reports of delays and other e-mails change nothing.

    Exit code 1: a report cannot be read. The others were published. Exit code 69: RabbitMQ is away, or the mbox stays locked.
    """
    files, counts = _files(source), Counter[str]()
    publisher = Publisher(broker_url(site_settings()), app_id=APP_ID)
    try:
        for file in files:
            try:
                counts += await _read(file, publisher, delete=delete)
            except Malformed as error:
                hint(error.text)
                counts["unreadable"] += 1
    finally:
        await publisher.close()
    if json:
        print_json({name: counts[name] for name in _COUNTED})
    else:
        say(" ".join(f"{words}: {counts[name]:,}." for name, words in _COUNTED.items()))
    return AT_FAULT if counts["unreadable"] else GOOD


def _files(source: Path | None) -> list[Path | None]:
    """Return the files to read. None is standard input."""
    if source is None and sys.stdin.isatty():
        raise WrongUse("Name a file or a folder, or pipe an e-mail into this command.")
    if source is None or str(source) == "-":
        return [None]
    with explaining(source):
        return [*files_in(source)] if source.is_dir() else [source]


async def _read(file: Path | None, publisher: Publisher, *, delete: bool) -> Counter[str]:
    """Publish the reports in a file. Then delete those that were read whole."""
    name, counts, handled = str(file or "Standard input"), Counter[str](), []
    with explaining(name):
        opened = nullcontext(Mailbox(sys.stdin.buffer)) if file is None else open_mailbox(file, to_change=delete)
        with opened as box:
            for number, mail in enumerate(box.mails(), 1):
                place = f"{name}, e-mail {number}" if box.is_mbox else name
                found = await _publish(mail.beginning, place, publisher)
                counts += found
                if not (found["unreadable"] or found["not_reports"]):
                    handled.append(mail.span)
            if delete and file is not None and handled:
                with explaining(file, "deleted"):
                    box.remove(handled, file)
    return counts


async def _publish(content: bytes, place: str, publisher: Publisher) -> Counter[str]:
    failures = failures_in(content)
    if failures is None:
        return Counter(not_reports=1)
    counts = Counter(without_failure=int(not failures))
    for one in failures:
        if isinstance(one, Invalid):
            hint(f"{place}: {one}")
            counts["unreadable"] = 1
        else:
            await publisher.connect()
            await publisher.publish(one.bounced, message_id=one.message_id)
            counts["published"] += 1
    return counts
