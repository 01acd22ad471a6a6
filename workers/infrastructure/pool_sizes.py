"""Limit each process's PostgreSQL connections, so that a site with two of each service fits into the default of 100.

A transaction never waits for a second connection, so a full pool only makes the next transaction wait.
"""

from collections.abc import Collection

_POOL_MAX = 10
_MAIN_BY_ROLE = {"worker": 8, "relay": 3, "scheduler": 6, "web": 2}
"""A worker reads many queues at once, and several of a scheduler's jobs can each hold a connection for minutes."""
_BULK_BY_ROLE = {"worker": 3, "scheduler": 6}
"""A worker's large files and imports run one at a time."""


def count_main_connections(roles: Collection[str]) -> int:
    """Return the size of the pool for a process's messages and services."""
    return min(sum(_MAIN_BY_ROLE[role] for role in roles), _POOL_MAX)


def count_bulk_connections(roles: Collection[str]) -> int:
    """Return the size of the pool in a worker's child process."""
    return sum(_BULK_BY_ROLE.get(role, 0) for role in roles)


def count_server_connections(roles: Collection[str]) -> int:
    """Return the size of the pool for HTTP requests. Without the web role, it serves only the health endpoint."""
    return 6 if "web" in roles else 2
