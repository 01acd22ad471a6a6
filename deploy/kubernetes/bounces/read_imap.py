"""Pass the unread emails of an IMAP mailbox to `pmp mail bounce`. Delete the published reports, and mark the rest as read.

The variables IMAP_HOST, IMAP_USER and IMAP_PASSWORD name the mailbox. IMAP_PORT is optional. The connection uses verified TLS.
"""

import imaplib
import os
import subprocess
import sys
import tempfile
from pathlib import Path

from messages.tls import client_context

_EMAILS_MAX = 500
"""One run must end within the job's deadline. The next run reads the remaining emails."""
_TIMEOUT_SECONDS = 60
_COMPLETE_EXIT_CODES = (0, 1)
"""With 1, some report was unreadable, but every email was examined."""


def _publish_bounces(mailbox: imaplib.IMAP4, folder: Path) -> int:
    """Read the mailbox through a temporary folder, and return the command's exit code."""
    uids = _run(mailbox, "SEARCH", "UNSEEN")[0].decode().split()[:_EMAILS_MAX]
    for uid in uids:
        # The response may also have other lines, such as changed flags. Only the email comes as a pair.
        (content,) = [part[1] for part in _run(mailbox, "FETCH", uid, "(BODY.PEEK[])") if isinstance(part, tuple)]
        (folder / uid).write_bytes(content)
    exit_code = subprocess.call(["pmp", "mail", "bounce", "--delete", folder])  # noqa: S603, S607 - a fixed command
    for uid in uids:
        if not (folder / uid).exists():
            _run(mailbox, "STORE", uid, "+FLAGS", r"(\Deleted)")
        elif exit_code in _COMPLETE_EXIT_CODES:
            _run(mailbox, "STORE", uid, "+FLAGS", r"(\Seen)")
    mailbox.expunge()
    return exit_code


def _run(mailbox: imaplib.IMAP4, command: str, *arguments: str) -> list:
    status, response = mailbox.uid(command, *arguments)
    if status != "OK":
        raise mailbox.error(f"The IMAP server refused {command}: {response}")
    return response


def _main() -> int:
    host = os.environ["IMAP_HOST"]
    port = int(os.environ.get("IMAP_PORT", imaplib.IMAP4_SSL_PORT))
    with imaplib.IMAP4_SSL(host, port, ssl_context=client_context(), timeout=_TIMEOUT_SECONDS) as mailbox:
        mailbox.login(os.environ["IMAP_USER"], os.environ["IMAP_PASSWORD"])
        mailbox.select("INBOX")
        with tempfile.TemporaryDirectory() as folder:
            return _publish_bounces(mailbox, Path(folder))


if __name__ == "__main__":
    sys.exit(_main())
