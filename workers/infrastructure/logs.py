"""Configure logging. Only fields on an allowlist are written, so that no value from a message can reach the log."""

import logging
import re
import sys
from collections.abc import MutableMapping
from traceback import walk_tb
from typing import Any, TextIO

import structlog

ALLOWED = frozenset(
    "event level timestamp logger kind outcome messages message_id queue error where reason waiting relay sweep on notices "
    "outbox state role event_loop finding sender code location statement next_step account".split()
)
_FRAMES_MAX = 8
_MESSAGE_ID = re.compile(r"[A-Za-z0-9_.:#+/={}-]{1,255}")


def sanitize_message_id(text: str) -> str:
    """Return the ID that a sender gave to a message, if it looks like an ID. Other text may be a name or an address."""
    return text if _MESSAGE_ID.fullmatch(text) else f"({len(text)} characters, not shown)"


def _hide_unusual_message_id(_: object, __: str, event: MutableMapping[str, Any]) -> MutableMapping[str, Any]:
    if "message_id" in event:
        event["message_id"] = sanitize_message_id(str(event["message_id"]))
    return event


def _drop_unlisted_fields(_: object, __: str, event: MutableMapping[str, Any]) -> MutableMapping[str, Any]:
    """Remove the fields that are not in ``ALLOWED``. A note about that replaces the line's own ``reason``."""
    dropped = [name for name in event if name not in ALLOWED]
    for name in dropped:
        del event[name]
    if dropped:
        event["reason"] = "fields that are not allowed were removed"
    return event


def configure(level: int = logging.INFO, *, to: TextIO | None = None, process: str = "") -> None:
    """Write JSON lines to standard error or to a file. Each line is one write, because processes may share the file.

    A child process gives its name as ``process``, which each line then has.
    """
    structlog.configure(
        processors=[
            structlog.processors.add_log_level,
            _drop_unlisted_fields,
            _hide_unusual_message_id,
            lambda _, __, event: {**event, "process": process} if process else event,
            structlog.processors.TimeStamper(fmt="iso", utc=True),
            structlog.processors.JSONRenderer(),
        ],
        wrapper_class=structlog.make_filtering_bound_logger(level),
        logger_factory=structlog.WriteLoggerFactory(to or sys.stderr),
        cache_logger_on_first_use=True,
    )
    for library in ("aiormq", "aio_pika", "asyncpg"):  # They log every lost connection with a plain-text traceback.
        logging.getLogger(library).setLevel(logging.CRITICAL)


def list_frames(error: BaseException) -> list[str]:
    """Return the last frames of a traceback as ``file:line:function``, the innermost last.

    The error's text is left out, because it may contain values from a message.
    """
    frames = [
        f"{frame.f_code.co_filename.rpartition('/')[2]}:{line}:{frame.f_code.co_name}"
        for frame, line in walk_tb(error.__traceback__)
    ]
    return frames[-_FRAMES_MAX:]


# The path is matched from the root, because a folder above it may be named like a package, as in /srv/workers/pmp.
_ROOT = __file__.rpartition("workers/infrastructure/")[0]
_OWN_SOURCE_FILE = re.compile(rf"{re.escape(_ROOT)}((?:handlers|messages|store|notifier|workers|frontends)/.+\.py)")
_ENGINES = "store/engines/"


def find_code_location(error: BaseException) -> str:
    """Return the innermost line of our own code in a traceback: ``handlers/reviews/reviews.py:88 record``.

    All statements fail in the same few lines of a database engine, so the line that led there is returned instead: the
    handler's, if there is one.
    """
    locations = [
        f"{own_file[1]}:{line} {frame.f_code.co_name}"
        for frame, line in walk_tb(error.__traceback__)
        if (own_file := _OWN_SOURCE_FILE.fullmatch(frame.f_code.co_filename))
    ]
    if locations and locations[-1].startswith(_ENGINES):
        in_handlers = [location for location in locations if location.startswith("handlers/")]
        outside_engines = [location for location in locations if not location.startswith(_ENGINES)]
        locations = in_handlers or outside_engines or locations
    return locations[-1] if locations else ""


def find_statement(error: BaseException) -> str | None:
    """Return the name of the SQL statement that raised an error, such as ``tickets.open``, or None if none did.

    The name is the argument ``statement`` of the engine's method in the traceback.
    """
    for frame, _ in walk_tb(error.__traceback__):
        if _ENGINES in frame.f_code.co_filename and isinstance(name := frame.f_locals.get("statement"), str):
            return name
    return None
