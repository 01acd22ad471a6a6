"""Run one command, and turn errors into exit codes and messages. This module also has what several commands share."""

import logging
import os
import select
import sys
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, nullcontext
from datetime import UTC, date, datetime, tzinfo
from importlib import metadata
from inspect import cleandoc
from pathlib import Path
from typing import Annotated

from cyclopts import App, CycloptsError, Parameter, Token, validators
from pydantic import ValidationError

from frontends.cli.commands import COMMANDS, GUESSES
from frontends.cli.journaling import journal_changes
from frontends.cli.output import display_zone
from frontends.cli.usage_errors import describe_invalid_request, describe_usage_error
from frontends.command_support.errors import WrongUse as WrongUse  # noqa: PLC0414 - the commands import it from here
from frontends.command_support.terminal import print_stderr
from frontends.local.site_file import with_running_site_settings
from messages.envelope import MESSAGE_ID_BYTES_MAX
from messages.errors import AuditKeyMissing, Misconfigured, PmpError, Transient
from messages.files import presence
from messages.values.date_display import read_datetime
from messages.values.suggestions import ask_if_meant, suggest_names
from messages.values.typed import read_date
from store.contract import Conflict, Store, is_postgres
from store.engines import age
from store.engines.command_reads import unlimited_reads
from workers.factory import open_store, use_patient_secret
from workers.infrastructure import logs
from workers.settings import Settings, load_settings
from workers.settings.descriptions import describe_settings
from workers.settings.sources import warn_of_unknown_variables
from workers.settings.warnings import list_warnings

# Exit codes.
EXIT_OK = 0
EXIT_FAILURE = 1
"""The input has a problem, or a check found something wrong."""
EXIT_USAGE = 2
EXIT_UNAVAILABLE = 69
"""EX_UNAVAILABLE: a service does not answer."""
EXIT_CONFIGURATION = 78
EXIT_BUG = 70
"""EX_SOFTWARE. A process that hangs ends with it too (``workers/infrastructure/process.py``)."""
EXIT_BROKEN_PIPE = 141
"""128 and SIGPIPE, as for every program in a shell."""
NO_LIMIT = 1 << 62
"""A number that is greater than every number in the store."""


def run_command_line(argv: Sequence[str]) -> int:
    """Run the command and return its exit code. For a bug, print its type and stack frames, but no values."""
    try:
        return _run_command(argv)
    except Exception as error:  # noqa: BLE001 - a bug must not look like a mistake in the input
        headline = f"pmp: This is a bug in pmp ({type(error).__name__}). Please report it with these lines:"
        sys.stderr.write("\n  ".join([headline, *logs.list_frames(error)]) + "\n")
        return EXIT_BUG


def _run_command(argv: Sequence[str]) -> int:
    try:
        _refuse_unknown_command(argv)
        app = _app()
        if {"--help", "-h"} & set(argv):
            _unwrap_description(app, argv)
        result = app(list(argv), exit_on_error=False, print_error=False, result_action="return_value")
        sys.stdout.flush()
    except BrokenPipeError:  # `| head` has read enough. Python must not write the rest when it ends.
        if not _has_reader_gone():
            raise
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return EXIT_BROKEN_PIPE
    except CycloptsError as error:
        print_stderr(f"pmp: {describe_usage_error(error)}")
        return EXIT_USAGE
    except ValidationError as error:
        reason = describe_invalid_request(error)
        if reason is None:
            raise
        print_stderr(f"pmp: {reason}")
        return EXIT_USAGE
    except PmpError as error:
        print_stderr(f"pmp: {error}")
        return exit_code(error)
    except OSError as error:
        if error.filename is None or isinstance(error, FileNotFoundError):
            raise
        print_stderr(f"pmp: {error.filename} cannot be accessed: {error.strerror}.")
        return EXIT_CONFIGURATION
    return result if isinstance(result, int) else EXIT_OK


def _unwrap_description(app: App, argv: Sequence[str]) -> None:
    """Put each paragraph of the command's description on one line, so that its help is wrapped only once."""
    _, apps, _ = app.parse_commands([word for word in argv if not word.startswith("-")])
    paragraphs = cleandoc(apps[-1].help).split("\n\n")
    apps[-1].help = "\n\n".join(" ".join(paragraph.split()) for paragraph in paragraphs)


def _refuse_unknown_command(argv: Sequence[str]) -> None:
    if not argv or argv[0] in COMMANDS or argv[0].startswith("-"):
        return
    guess = argv[0]
    meant = [name for name, words in GUESSES.items() if guess in words.split()] or suggest_names(guess, COMMANDS)
    advice = f"{ask_if_meant(meant)} Run `pmp --help` to see all commands."
    raise WrongUse(f'Unknown command "{guess}". {advice.lstrip()}')


def _has_reader_gone() -> bool:
    """Return whether nobody reads our output any more. The broken pipe may also be a connection to a server."""
    poll = select.poll()
    for fileno in {sys.stdout.fileno(), sys.stderr.fileno()}:
        poll.register(fileno, 0)  # Errors are reported even if no event is requested.
    return any(events & select.POLLERR for _, events in poll.poll(0))


def exit_code(error: PmpError) -> int:
    """Return the exit code that tells a script what to correct: the input, the call or the settings, or to wait."""
    match error:
        case WrongUse():
            return EXIT_USAGE
        case AuditKeyMissing():  # A worker waits for the key, but repeating a command cannot help.
            return EXIT_CONFIGURATION
        case Transient() | Conflict():
            return EXIT_UNAVAILABLE
        case Misconfigured():
            return EXIT_CONFIGURATION
        case _:
            return EXIT_FAILURE


def _app() -> App:
    app = App(
        name="pmp",
        version=lambda: metadata.version("pmp"),
        suppress_keyboard_interrupt=True,
        help_format="plaintext",
        default_parameter=Parameter(show_default=_shown_default, validator=_check_utf8),
    )
    for name, (import_path, _) in COMMANDS.items():
        app.command(f"frontends.cli.{import_path}", name=name)
    return app


def _shown_default(default: object) -> object:
    """Return a default for the help, or None if it only means "not set", "no" or "no limit"."""
    return None if default is False or default in ("", (), NO_LIMIT) else default


def _check_utf8(_: object, value: object) -> None:
    """Refuse text that is not UTF-8: neither store nor broker takes it. File names may have any bytes."""
    if isinstance(value, str) and value.encode("utf-8", "replace").decode() != value:
        raise ValueError("The value is not valid UTF-8.")


# Settings, store and broker, as the commands open them.


def load_environment_settings(*, level: int = logging.WARNING) -> Settings:
    """Return the settings of this environment. From now on, logs go to standard error, and times are shown in its zone."""
    logs.configure(level)
    settings = load_settings()
    display_zone.set(settings.programme.zone)
    return settings


def load_site_settings(*, level: int = logging.WARNING) -> Settings:
    """Return the settings. If ``pmp up`` runs here, use its broker and sealing key."""
    return with_running_site_settings(load_environment_settings(level=level))


def warn_about_settings(settings: Settings) -> None:
    """Print warnings about settings that are unknown or probably not intended."""
    setting_names = [setting.name for setting in describe_settings(settings)]
    for warning in (*warn_of_unknown_variables(setting_names), *list_warnings(settings)):
        print_stderr(f"warning: {warning}")


@asynccontextmanager
async def open_existing_store(settings: Settings) -> AsyncIterator[Store]:
    """Open a store that exists and fits this release. Never create or migrate one.

    Raises:
        Misconfigured: there is no store yet, it needs `pmp migrate`, or it needs a later release.
    """
    async with open_store_of_any_version(settings) as store:
        await store.read(age.refuse_newer_store)
        await store.read(age.refuse_older_store)
        await use_patient_secret(store)
        yield store


@asynccontextmanager
async def store_to_change(settings: Settings, *, dry_run: bool = False) -> AsyncIterator[Store]:
    """Open the store like ``open_existing_store``. At the end, put the changes into the journal or warn."""
    async with open_existing_store(settings) as store:
        journaling = nullcontext() if dry_run else journal_changes(settings, store)
        async with journaling:
            yield store


@asynccontextmanager
async def open_store_of_any_version(settings: Settings) -> AsyncIterator[Store]:
    """Open a store that exists, whichever release made its tables. Never create one. Its reads have no time limit.

    Raises:
        Misconfigured: there is no store yet.
    """
    location = settings.store.get_secret_value()
    if not is_postgres(location) and not presence.is_file(Path(location)):
        raise Misconfigured(
            "The database does not exist. Check PMP_STORE, restore a backup, or create it with `pmp migrate`."
        )
    async with open_store(settings) as store:
        if not await store.read(age.applied_migrations):
            raise Misconfigured("The database has no tables yet. Create them with `pmp migrate`.")
        with unlimited_reads():
            yield store


def require_broker_url(settings: Settings) -> str:
    """Return the address of the broker.

    Raises:
        Misconfigured: none is set.
    """
    url = settings.amqp_url.get_secret_value()
    if not url:
        raise Misconfigured("RabbitMQ is not configured. Set PMP_AMQP_URL, or run `pmp up` to start a local broker.")
    return url


# Options that several commands have. They are checked before anything is opened or sent.


POSITIVE = validators.Number(gte=1, lte=NO_LIMIT)
"""A count, or the number of a row."""
UP_TO_A_DAY = validators.Number(gt=0, lte=86_400)
"""Seconds for which a person waits. It also refuses nan and inf."""


def _check_message_id(_: object, message_id: str) -> None:
    if (size := len(message_id.encode("utf-8", "surrogateescape"))) > MESSAGE_ID_BYTES_MAX:
        raise ValueError(f"The ID is {size} bytes long in UTF-8, and AMQP allows a maximum of {MESSAGE_ID_BYTES_MAX}.")
    if not message_id.isprintable():
        raise ValueError("The ID contains non-printable characters.")


# ``negative=""`` keeps cyclopts from adding a negated form such as ``--no-json``.
AsJson = Annotated[bool, Parameter(name="--json", negative="", help="Print the output as JSON.")]
DryRun = Annotated[bool, Parameter(negative="", help="Show what would happen without making any changes.")]
ReasonOption = Annotated[str, Parameter(help="The reason for this action, which is recorded.")]
AllMatching = Annotated[bool, Parameter(negative="", help="Apply to everything that matches the filters.")]
LimitOption = Annotated[
    int,
    Parameter(
        name=("--most", "--limit"),
        help="The maximum number of results to show. The newest are selected.",
        validator=POSITIVE,
    ),
]
TimeoutOption = Annotated[
    float, Parameter(name="--timeout-seconds", help="How many seconds to wait for the reply.", validator=UP_TO_A_DAY)
]
MessageId = Annotated[
    str,
    Parameter(
        help="The message ID. Reuse the same ID to resend a message without creating a duplicate.",
        validator=_check_message_id,
    ),
]


def parse_date_option(text: str, *, option: str) -> date:
    """Return the day that an option names.

    Raises:
        WrongUse: it is no day. The text shows how to write one.
    """
    try:
        return read_date(text)
    except ValueError:
        raise WrongUse(f"Enter {option} as a valid date, in the format 1980-01-31 or 1/31/1980.") from None


def _convert_date_option(_: object, tokens: Sequence[Token]) -> date:
    return parse_date_option(tokens[0].value, option=tokens[0].keyword or "the date")


DATE_PARAMETER = Parameter(converter=_convert_date_option)
"""Makes an option take 1980-01-31 and 1/31/1980: ``Annotated[date, DATE_PARAMETER]``."""


def choice_to_filter(choice: str) -> str:
    """Return a choice as a filter of the store, where '' means any."""
    return "" if choice == "any" else choice


def parse_time_option(text: str, zone: tzinfo, *, option: str) -> datetime:
    """Parse an option's date or time, and return it in UTC.

    A date means its midnight, and ``zone`` is the default time zone.

    Raises:
        WrongUse: The text is neither a date nor a time.
    """
    try:
        parsed = _parse_date_or_time(text.strip(), zone)
        if not parsed.tzinfo:
            parsed = parsed.replace(tzinfo=zone)
        return parsed.astimezone(UTC)  # This overflows near the ends of the calendar.
    except ValueError, OverflowError:
        raise WrongUse(
            f"{option} must be a date or a date and time, such as 2026-11-24, 11/24/2026, 2026-11-24T08:00 "
            "(in the program's time zone) or 2026-11-24T13:00Z."
        ) from None


def _parse_date_or_time(text: str, zone: tzinfo) -> datetime:
    try:
        return datetime.combine(read_date(text), datetime.min.time())
    except ValueError:
        return read_datetime(text, zone)
