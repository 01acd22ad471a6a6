"""Turn an SFTP server's report of late uploads into needs. The server has no database, so it sends a message."""

from __future__ import annotations

from handlers.context import HandlerContext
from handlers.outcomes import DONE, Done
from handlers.program.dates import counted
from handlers.registry import handles
from messages.dispensation import DispensationUploadsDelayed
from store.operations import failures


@handles(DispensationUploadsDelayed)
async def note_late_uploads(context: HandlerContext[DispensationUploadsDelayed]) -> Done:
    """Begin or end the needs of one server. The broker user is part of its name, so no other sender can end them."""
    message = context.message
    for need, count, state in (
        ("uploads_wait", message.complete_files, "not sent"),
        ("uploads_unfinished", message.unfinished_files, "not renamed"),
    ):
        part = f"{need} {message.server} (broker user {context.envelope.sender})"
        if count:
            await failures.record(context.tx, part, f"{counted(count, 'SFTP upload')} {state}", context.now)
        else:
            await failures.end(context.tx, part, context.now)
    return DONE
