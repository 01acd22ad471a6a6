"""Check that a database meets our requirements. Otherwise a process exits with the reason, before it takes any message.

Operators write ``PMP_STORE`` for libpq, but our driver is asyncpg.
"""

import re
import sqlite3
from collections.abc import Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any
from urllib.parse import unquote_plus, urlsplit

from messages.errors import Misconfigured
from store.engines.standby import ConnectedToStandby
from store.statements import statements

if TYPE_CHECKING:
    import asyncpg

_SQLITE_OLDEST = (3, 38)  # for the operator ->>
_POSTGRES_OLDEST = 12  # for generated columns and tcp_user_timeout
_TOO_OLD = f"is too old. PMP Workers requires PostgreSQL {_POSTGRES_OLDEST} or newer."
_POOLER = (
    "is a connection pooler, such as PgBouncer, that does not pass through synchronous_commit and the timeout "
    "settings. Set PMP_STORE to connect to PostgreSQL directly."
)
JOURNAL_RIGHTS = (
    "The PostgreSQL user in PMP_STORE lacks a right that the journal needs: to create and drop triggers on all tables, and "
    "to restore their rows. Make it the owner of the tables and of the functions journal_*, with CREATE on their schema."
)

_UNSUPPORTED_PARAMETERS: Mapping[str, tuple[str, ...]] = {
    "channel_binding": ("disable", "prefer"),
    "client_encoding": ("utf8", "utf-8", "auto"),
    "gssdelegation": ("0",),
    "gssencmode": ("disable", "prefer"),
    "hostaddr": (),
    "load_balance_hosts": ("disable",),
    "replication": ("0", "false", "off", "no"),
    "require_auth": (),
    "requirepeer": (),
    "requiressl": ("0",),
    "sslcertmode": ("allow",),
    "sslcompression": ("0",),
    "sslcrldir": (),
    "sslsni": ("1",),
}
"""Parameters of libpq that asyncpg does not have, each with the values that allow what asyncpg does anyway."""
_OVERRIDDEN_PARAMETERS = frozenset(
    {"fallback_application_name", "keepalives", "keepalives_count", "keepalives_idle", "keepalives_interval"}
)
"""Parameters of libpq that are dropped, because we set the application name and keepalives ourselves."""
# SQLSTATE codes
_PROTOCOL_VIOLATION = "08P01"
_UNDEFINED_OBJECT = "42704"
_BAD_PARAMETER = frozenset({_UNDEFINED_OBJECT, "42602", "42601", "22023", "55P02"})
"""The parameter is unknown, has an invalid name, syntax or value, or cannot be changed."""

_SERVER_PROPERTIES = """
    SELECT current_setting('server_encoding') AS encoding,
           has_database_privilege(current_database(), 'TEMPORARY') AS has_temporary,
           (SELECT source IN ('client', 'session') FROM pg_settings WHERE name = 'synchronous_commit') AS has_our_settings
"""
_INACCESSIBLE_TABLES = """
    SELECT name FROM unnest($1::text[]) AS name
    WHERE NOT (has_table_privilege(to_regclass(name), 'SELECT') AND has_table_privilege(to_regclass(name), 'INSERT'))
    ORDER BY name
"""


def refuse_old_sqlite() -> None:
    """Refuse the SQLite library of this Python if it cannot run our statements."""
    if sqlite3.sqlite_version_info < _SQLITE_OLDEST:
        installed = ".".join(map(str, sqlite3.sqlite_version_info))
        oldest = ".".join(map(str, _SQLITE_OLDEST))
        raise Misconfigured(
            f"This Python installation has SQLite {installed}, but PMP Workers requires {oldest} or newer. "
            "Use a Python installation with a newer SQLite, or set PMP_STORE to a PostgreSQL database."
        )


@dataclass(frozen=True, slots=True)
class DriverAddress:
    """An address of PostgreSQL, as asyncpg needs it."""

    url: str
    options: Mapping[str, Any]
    """Arguments of ``asyncpg.connect`` that libpq has in the address."""


def driver_address(url: str) -> DriverAddress:
    """Translate an address that is written for libpq. asyncpg would send the parameters that it lacks to the server.

    Raises:
        Misconfigured: a parameter demands something that asyncpg cannot do.
    """
    base, _, query = url.partition("?")
    kept_parameters: list[str] = []
    options: dict[str, Any] = {}
    for pair in filter(None, query.split("&")):
        name, _, value = map(unquote_plus, pair.partition("="))
        if name == "connect_timeout":
            if not re.fullmatch(r"-?[0-9]{1,9}", value):
                raise Misconfigured("connect_timeout in PMP_STORE must be a whole number of seconds.")
            if int(value) > 0:
                options["timeout"] = int(value)
        elif name in _UNSUPPORTED_PARAMETERS:
            _refuse_unsupported_value(name, value)
        elif name not in _OVERRIDDEN_PARAMETERS:
            kept_parameters.append(pair)
    _login, _, hosts = urlsplit(url).netloc.rpartition("@")
    if "," in hosts and "target_session_attrs=" not in query:
        kept_parameters.append("target_session_attrs=read-write")  # The first host may be the standby.
    return DriverAddress(f"{base}?{'&'.join(kept_parameters)}" if kept_parameters else base, options)


def _refuse_unsupported_value(name: str, value: str) -> None:
    allowed = _UNSUPPORTED_PARAMETERS[name]
    if value.lower() not in allowed:
        otherwise = f", or set it to {' or '.join(allowed)}" if allowed else ""
        raise Misconfigured(
            f"The PostgreSQL driver does not support this use of {name} in PMP_STORE. Remove it{otherwise}. "
            "sslmode=verify-full encrypts the connection and verifies the server."
        )


def refuse_rejected_settings(error: asyncpg.PostgresError, server: str) -> None:
    """Name the cause if the server ended a new connection because of its settings. Return after any other error."""
    text = str(error)
    sqlstate = getattr(error, "sqlstate", None) or ""
    if sqlstate == _PROTOCOL_VIOLATION and "unsupported startup parameter" in text:
        raise Misconfigured(f"{server} {_POOLER}") from None
    if sqlstate == _UNDEFINED_OBJECT and "tcp_user_timeout" in text:
        raise Misconfigured(f"{server} {_TOO_OLD}") from None
    if sqlstate in _BAD_PARAMETER:
        match = re.search(r'parameter "([\w.]+)"', text)  # The rest of the text may have a value.
        parameter = f"the parameter {match[1]}" if match else "a parameter"
        raise Misconfigured(f"{server} does not accept {parameter} in PMP_STORE. Check its name and value.") from None


async def check_postgres(connection: asyncpg.Connection[Any], server: str) -> bool:
    """Return whether the user may create temporary tables.

    Raises:
        Misconfigured: the server is too old, is behind a pooler, or cannot store every name.
    """
    if connection.get_server_version().major < _POSTGRES_OLDEST:
        raise Misconfigured(f"{server} {_TOO_OLD}")
    (properties,) = await connection.fetch(_SERVER_PROPERTIES)
    if not properties["has_our_settings"]:
        raise Misconfigured(f"{server} {_POOLER}")
    if properties["encoding"] != "UTF8":
        raise Misconfigured(
            f"The database in PMP_STORE has the encoding {properties['encoding']}, but UTF8 is required. "
            "Create a new database with "
            "`createdb --template=template0 --encoding=UTF8`, and move any data there with pg_dump."
        )
    return bool(properties["has_temporary"])


async def refuse_unwritable(connection: asyncpg.Connection[Any], server: str) -> None:
    """Refuse a database that this user cannot write to. Commands that only read do not ask."""
    if await connection.fetchval("SELECT pg_is_in_recovery()"):
        raise ConnectedToStandby(
            f"{server} is not accepting writes: it is a standby. Unless a failover is in progress, specify the primary in "
            "PMP_STORE. If that lists several hosts, add target_session_attrs=read-write."
        )
    if await connection.fetchval("SELECT current_setting('transaction_read_only')::bool"):
        raise Misconfigured(f"{server} is not accepting writes, because default_transaction_read_only is on.")
    # Each of our tables has a statement named "count.TABLE".
    tables = [name.removeprefix("count.") for name in statements("postgres") if name.startswith("count.")]
    inaccessible = [row["name"] for row in await connection.fetch(_INACCESSIBLE_TABLES, tables)]
    if inaccessible:
        more = f" and {len(inaccessible) - 1} more" if len(inaccessible) > 1 else ""
        raise Misconfigured(
            "The PostgreSQL user in PMP_STORE does not have permission to read and write the table "
            f"{inaccessible[0]}{more}. Make that user the owner of the tables."
        )
