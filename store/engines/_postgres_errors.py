"""Replace asyncpg's errors by ours, which tell an operator what is wrong and contain no stored values."""

import ssl
from collections.abc import Awaitable, Iterator, Mapping
from contextlib import contextmanager
from traceback import walk_tb
from typing import Any
from urllib.parse import urlsplit

import asyncpg

from messages.errors import Misconfigured, StoreAway, StoreFull, StoreTooSlow
from messages.tls import explain_certificate_error
from store.contract import Conflict
from store.engines._system_views import find_hidden_views
from store.engines.error_details import describe_error

_LONGEST_WRITER = """
    SELECT host(client_addr) AS machine, application_name, pid,
           CASE wait_event WHEN 'SyncRep' THEN 'waiting for the synchronous standby' ELSE state END AS state,
           extract(epoch FROM clock_timestamp() - xact_start)::int AS seconds
    FROM pg_stat_activity
    WHERE datname = current_database() AND pid <> pg_backend_pid() AND backend_xid IS NOT NULL
    ORDER BY xact_start LIMIT 1
"""

_LOGIN_ERRORS = (
    asyncpg.InvalidAuthorizationSpecificationError,  # also a wrong password
    asyncpg.InvalidCatalogNameError,  # no such database
    asyncpg.InsufficientPrivilegeError,
)
"""The server refuses the login. At the start the settings are wrong. Later we wait, because the server may be in maintenance."""

UNAVAILABLE = (
    *_LOGIN_ERRORS,
    OSError,
    TimeoutError,
    asyncpg.InterfaceError,
    asyncpg.PostgresConnectionError,
    asyncpg.InsufficientResourcesError,  # The disk is full, or there are too many connections.
    asyncpg.OperatorInterventionError,  # The server starts or stops, or it canceled the statement.
    asyncpg.TransactionRollbackError,  # A deadlock. A new attempt usually succeeds.
    asyncpg.ReadOnlySQLTransactionError,  # A standby took over and accepts no writes yet.
    asyncpg.ObjectNotInPrerequisiteStateError,  # A lock was not granted, or the database is closed to connections.
    asyncpg.IdleInTransactionSessionTimeoutError,
    asyncpg.PostgresSystemError,  # A disk error.
    asyncpg.InternalClientError,  # The server ended the session, or no host accepts writes because of a failover.
)

_LOGIN_REFUSED = "rejected the credentials in PMP_STORE: check the user, password, database name and privileges"
_TOO_SLOW = "canceled a statement because it timed out"
_ALLOW_UNVERIFIED = "To allow a host without verified TLS, add it to PMP_UNVERIFIED_HOSTS."
_REASONS = (
    (
        asyncpg.InvalidPasswordError,
        "rejected the credentials in PMP_STORE. If the password has changed, restart this process with the new one",
    ),
    (_LOGIN_ERRORS, _LOGIN_REFUSED),
    (asyncpg.TooManyConnectionsError, "has no connections available"),
    (
        (asyncpg.AdminShutdownError, asyncpg.CrashShutdownError, asyncpg.CannotConnectNowError),
        "is shutting down or starting up",
    ),
    (
        (asyncpg.ReadOnlySQLTransactionError, asyncpg.TargetServerAttributeNotMatched),
        "is not accepting writes: it is a standby, or a failover is in progress",
    ),
    (asyncpg.DiskFullError, "has no space left on its disk"),
    (asyncpg.LockNotAvailableError, "is running, but another session has locked the required rows"),
    (asyncpg.TransactionRollbackError, "is running, but two transactions conflicted, so this one must be repeated"),
    (
        asyncpg.ObjectNotInPrerequisiteStateError,
        "is running, but the database is not accepting connections or does not allow this change",
    ),
    (asyncpg.QueryCanceledError, _TOO_SLOW),
    (asyncpg.IdleInTransactionSessionTimeoutError, "terminated the transaction because it was idle for too long"),
    (ssl.SSLError, "failed the TLS handshake, or its certificate is not trusted"),
    ((OSError, TimeoutError, asyncpg.PostgresConnectionError), "is unreachable or is not responding in time"),
)


@contextmanager
def translate_open_errors(url: str) -> Iterator[None]:
    """Explain a failure to connect at the start, when a refusal means that the settings are wrong."""
    try:
        yield
    except asyncpg.InvalidCatalogNameError:
        raise Misconfigured(
            f"{describe_server(url)} has no database with the name in PMP_STORE. Check the name, or create it."
        ) from None
    except asyncpg.InvalidPasswordError:
        raise Misconfigured(
            "PostgreSQL rejected the credentials in PMP_STORE: the user or the password is wrong. "
            "If there is no password after the user, the one in PGPASSWORD is used."
        ) from None
    except _LOGIN_ERRORS as error:
        raise Misconfigured(f"PostgreSQL {_LOGIN_REFUSED} ({type(error).__name__}).") from None
    except ConnectionError as error:
        if "rejected SSL" in str(error):
            raise Misconfigured(f"{describe_server(url)} does not support TLS (rule 63). {_ALLOW_UNVERIFIED}") from None
        raise _build_unavailable_error(error, describe_server(url)) from error
    except ssl.SSLCertVerificationError as error:  # before ValueError, because it is a subclass
        raise Misconfigured(
            f"This machine does not trust the certificate of {describe_server(url)}: {explain_certificate_error(error)}. "
            f"To use your own certificate authority, add sslrootcert=FILE to PMP_STORE. {_ALLOW_UNVERIFIED}"
        ) from None
    except ValueError:  # asyncpg raises this for an invalid address
        raise Misconfigured("PMP_STORE is not a valid PostgreSQL connection URL.") from None
    except UNAVAILABLE as error:
        raise _build_unavailable_error(error, describe_server(url)) from error


async def translate_errors[T](work: Awaitable[T], server: str) -> T:
    """Await the work, and replace the driver's errors by ours."""
    try:
        return await work
    except asyncpg.IntegrityConstraintViolationError as error:
        # The text of the driver's error contains values.
        constraint = error.constraint_name or error.column_name  # NOT NULL may have no name.
        conflict = Conflict(f"PostgreSQL reported a constraint violation: {constraint}.")
        raise conflict.with_traceback(error.__traceback__) from None
    except UNAVAILABLE as error:
        if isinstance(error, OSError) and not _is_from_driver(error):
            raise
        raise _build_unavailable_error(error, server) from None


async def translate_timeout[T](work: Awaitable[T], server: str) -> T:
    """Report a statement timeout as ``StoreTooSlow``.

    If the server is actually unavailable, the rollback fails next, and its error replaces this one.
    """
    try:
        return await work
    except (asyncpg.QueryCanceledError, TimeoutError) as error:
        if not _is_from_driver(error):
            raise
        too_slow = StoreTooSlow(f"{server} {_TOO_SLOW} ({describe_error(type(error).__name__, error)}).")
        raise too_slow.with_traceback(error.__traceback__) from None


def _is_from_driver(error: Exception) -> bool:
    """Return whether the error came through asyncpg. A handler can raise an OSError or a TimeoutError, too."""
    return any(frame.f_globals.get("__package__") == "asyncpg" for frame, _ in walk_tb(error.__traceback__))


def _build_unavailable_error(error: Exception, server: str) -> StoreAway:
    matching_reasons = (reason for error_types, reason in _REASONS if isinstance(error, error_types))
    reason = next(matching_reasons, "is unavailable")
    detail = explain_certificate_error(error) or describe_error(type(error).__name__, error)
    error_class = StoreFull if isinstance(error, asyncpg.DiskFullError) else StoreAway
    return error_class(f"{server} {reason} ({detail}).")


async def explain_lock_error(connection: asyncpg.Connection[Any], error: Exception, server: str) -> StoreAway:
    """Return the error for a lock that was not granted, with the session that probably holds it."""
    hidden_views = await find_hidden_views(connection)
    writer = None if "pg_stat_activity" in hidden_views else await connection.fetchrow(_LONGEST_WRITER)
    detail = describe_error(type(error).__name__, error)
    return StoreAway(f"{server} is running, but {_describe_lock(writer, detail)}")


def _describe_lock(writer: Mapping[str, Any] | None, detail: str) -> str:
    """Name the session with the oldest open write transaction. It is most likely the one with the lock that we need."""
    text = f"another session has locked the required rows ({detail})."
    if writer is None:  # it has just ended, is hidden, or belongs to another user
        return f"{text} See pg_stat_activity."
    where = f"{writer['machine'] or 'the same machine'}, {writer['application_name']}, process {writer['pid']}"
    return (
        f"{text} The oldest open write transaction is from {where}: {writer['state']}, open for {writer['seconds']} s."
    )


def describe_server(url: str) -> str:
    """Return ``PostgreSQL at db:5432``. Leave the server out if a part of the password could be mistaken for it."""
    authority = urlsplit(url).netloc
    hosts = authority.rpartition("@")[2]
    return f"PostgreSQL at {hosts}" if hosts and authority.count("@") == url.count("@") else "PostgreSQL"
