"""Turn the problems that the portal and the SFTP servers report into operator alerts.

These servers have no database access, so they send a message with their current problems.
"""

from handlers.context import HandlerContext
from handlers.operations.alert_keys import AlertKey, build_server_exit_key
from handlers.outcomes import DONE, Done
from handlers.program.dates import format_count
from handlers.registry import handles
from messages.dispensation import DispensationUploadsDelayed
from store.operations import failures


@handles(DispensationUploadsDelayed)
async def record_server_failures(context: HandlerContext[DispensationUploadsDelayed]) -> Done:
    """Store or clear each possible failure of one server.

    The server's name includes its broker user, so no other sender can clear its failures.
    """
    message = context.message
    server = f"{message.server} {failures.RELAYED_BY}{context.envelope.sender})"

    def describe_uploads(count: int, state: str) -> str | None:
        return f"{format_count(count, 'SFTP upload')} {state}" if count else None

    def describe_failure(error: str | None) -> str | None:
        return f"On {server}: {error}" if error else None

    errors = {
        AlertKey("uploads_wait", server): describe_uploads(message.complete_files, "not forwarded for processing"),
        AlertKey("uploads_unfinished", server): describe_uploads(
            message.unfinished_files, "left with a temporary file name"
        ),
        AlertKey("disk_full", server): describe_failure(message.disk_fault),
        AlertKey("server_fails", server): describe_failure(message.server_fault),
        build_server_exit_key(server): describe_failure(message.end_cause),
    }
    for key, error in errors.items():
        if error:
            await failures.record(context.tx, key.text, error, context.now)
        else:
            await failures.end(context.tx, key.text, context.now)
    return DONE
