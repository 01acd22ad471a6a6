"""Let a read transaction continue after a failed statement. SQLite does so anyway, but PostgreSQL needs a savepoint."""

from typing import cast

from store.contract import EngineTransaction, Transaction

_SHORTEN_TIMEOUT = """
    SELECT set_config('statement_timeout', least(nullif(setting::int, 0), $1)::text, true)
    FROM pg_settings WHERE name = 'statement_timeout'
"""


async def prepare_for_failures(tx: Transaction, *, statement_seconds: int) -> None:
    """Make ``resume_after_failure`` possible, and cancel each further statement after this time at the latest."""
    if postgres := _as_postgres(tx):
        await postgres.execute(_SHORTEN_TIMEOUT, [(statement_seconds * 1000,)])
        await postgres.execute("SAVEPOINT before_failure")


async def resume_after_failure(tx: Transaction) -> None:
    """Make the transaction usable again. It keeps its snapshot."""
    if postgres := _as_postgres(tx):
        await postgres.execute("ROLLBACK TO before_failure")
        # Several more statements may need a locked table, and their full waits would outlast the reader's time limit.
        await postgres.execute("SET LOCAL lock_timeout = '200ms'")


def _as_postgres(tx: Transaction) -> EngineTransaction | None:
    """Return None on SQLite, and for a job, whose queries each have their own transaction."""
    return cast("EngineTransaction", tx) if getattr(tx, "engine", None) == "postgres" else None
