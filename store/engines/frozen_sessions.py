"""End the PostgreSQL sessions of this site's frozen processes, so that their locks are freed.

The server ends a transaction that is idle for too long. But it has no limit for a client that stops in the middle of a
statement: after preparing it, while sending its rows, or while reading its result. Such a session counts as active, and the
frozen process's kernel still answers keepalives. A user may end its own sessions, so this needs no superuser.
"""

import asyncio
from typing import TYPE_CHECKING, Any, Final

from store.engines._system_views import find_hidden_views

if TYPE_CHECKING:
    import asyncpg

MIGRATION_LOCK: Final = 0x706D70
"""The letters "pmp". No other program should use this lock. Its holder may copy whole tables, and is never ended."""
FROZEN_CHECK_SECONDS: Final = 5.0
"""How often a running process calls ``end_frozen_sessions``."""
_DECISION_SECONDS: Final = 20.0
"""The limit for the holder of the decision lock, which ``store/sql/decisions.sql`` takes.

The server allows that holder 10 idle seconds, so a healthy one never waits this long. The frozen process may have more sessions
in line. Each can get the lock within its ``lock_timeout`` of 30 seconds, and then keeps it for 10, so it is free after 40.
"""
_WRITER_SECONDS: Final = 60.0
"""The limit for other writers is that of an idle transaction, or ``statement_timeout`` if the site has raised it."""
_CONFIRM_SECONDS: Final = 1.0
"""A healthy client of a slow statement also makes the server wait, but only for moments."""

_WAITING_SESSIONS: Final = """
    SELECT pid, state_change FROM pg_stat_activity AS session
    WHERE datname = current_database() AND usename = current_user
        AND (application_name LIKE 'pmp on %' OR application_name = current_setting('application_name'))
        AND state = 'active' AND wait_event IN ('ClientRead', 'ClientWrite')
        AND state_change < clock_timestamp() - make_interval(secs => $1)
        AND (
            SELECT CASE
                WHEN bool_or(advisory_key = $3) THEN false
                WHEN bool_or(advisory_key = hashtext(current_schema() || '.decisions')) THEN true
                ELSE bool_or(is_write_lock) AND state_change < clock_timestamp()
                    - greatest(make_interval(secs => $2), current_setting('statement_timeout')::interval)
            END
            FROM (
                SELECT CASE locktype WHEN 'advisory' THEN classid::bigint << 32 | objid::bigint END AS advisory_key,
                    mode <> 'AccessShareLock' AND nspname = current_schema() AS is_write_lock
                FROM pg_locks
                LEFT JOIN pg_class ON pg_class.oid = relation
                LEFT JOIN pg_namespace ON pg_namespace.oid = relnamespace
                WHERE pg_locks.pid = session.pid AND granted
            ) AS locks
        )
"""
"""Finds the sessions that have waited too long for their client. The limit depends on the locks that a session holds:

* The migration lock (``$3``): there is none.
* The decision lock: ``_DECISION_SECONDS`` (``$1``).
* A write lock on one of our tables: ``_WRITER_SECONDS`` (``$2``), or ``statement_timeout`` if that is longer.
* Only other locks: there is none.
"""
_END_IF_STILL_WAITING: Final = """
    SELECT pg_terminate_backend(pid) FROM pg_stat_activity
    WHERE pid = $1 AND state_change = $2 AND wait_event IN ('ClientRead', 'ClientWrite')
"""


async def end_frozen_sessions(connection: asyncpg.Connection[Any]) -> int:
    """End the sessions that hold this site's locks and have long waited for their client. Return how many."""
    if await find_hidden_views(connection) & {"pg_stat_activity", "pg_locks"}:  # `pmp doctor` reports them.
        return 0
    suspects = await connection.fetch(_WAITING_SESSIONS, _DECISION_SECONDS, _WRITER_SECONDS, MIGRATION_LOCK)
    if suspects:
        await asyncio.sleep(_CONFIRM_SECONDS)
    return sum([bool(await connection.fetchval(_END_IF_STILL_WAITING, *suspect)) for suspect in suspects])
