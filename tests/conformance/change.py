"""Change a store directly, as no part of the program may."""

import sqlite3
from contextlib import closing

import asyncpg


async def change(store_url: str, statement: str) -> None:
    """Run a statement on the store's database and commit it."""
    if store_url.startswith("postgres"):
        connection = await asyncpg.connect(store_url)
        try:
            await connection.execute(statement)
        finally:
            await connection.close()
        return
    with closing(sqlite3.connect(store_url, isolation_level=None)) as file:
        file.execute(statement)
