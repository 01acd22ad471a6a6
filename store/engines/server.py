"""Notice that another database server is answering, so that a process forgets what it remembers from the last one.

A failover to an asynchronous standby takes the database back in time, and the lost row numbers are then given to other rows.
The connection pool reconnects by itself, so a process may not even see an error.
"""

from messages.errors import StoreAway
from store.contract import Transaction


async def identify_server(tx: Transaction) -> str:
    """Return a text that changes with every failover and restart of PostgreSQL. On SQLite, it is always empty."""
    (row,) = await tx.rows("comparison.server")
    return str(row["server"])


async def require_server(tx: Transaction, server: str) -> None:
    """Make sure that a result is written to the server from which it was computed.

    Raises:
        StoreAway: another server is answering. Begin the work again.
    """
    if await identify_server(tx) != server:
        raise StoreAway("The database server was restarted or replaced during the work.")
