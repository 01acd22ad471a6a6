"""Find out which of PostgreSQL's system views a hardened server hides from our user."""

from typing import TYPE_CHECKING, Any, Final

if TYPE_CHECKING:
    import asyncpg

# A view also needs the privilege for the functions behind it.
_HIDDEN_VIEWS: Final = """
    SELECT view_name FROM (VALUES
        ('pg_stat_activity', 'pg_stat_get_activity(integer)'),
        ('pg_stat_replication', 'pg_stat_get_activity(integer)'),
        ('pg_stat_replication', 'pg_stat_get_wal_senders()'),
        ('pg_locks', 'pg_lock_status()')
    ) AS views (view_name, function_name)
    WHERE NOT (has_table_privilege(view_name, 'SELECT') AND has_function_privilege(to_regprocedure(function_name), 'EXECUTE'))
"""


async def find_hidden_views(connection: asyncpg.Connection[Any]) -> set[str]:
    """Return the views that we use but may not read. Trying them instead would fill the server's log with errors."""
    return {row["view_name"] for row in await connection.fetch(_HIDDEN_VIEWS)}
