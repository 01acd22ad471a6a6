"""The error about an unreachable PostgreSQL names the server, but not the password."""

from unittest.mock import AsyncMock

import asyncpg
import pytest

from messages.errors import Misconfigured, StoreAway
from store.engines._postgres_errors import describe_server
from store.engines.postgres import open_postgres


async def test_the_error_names_the_server() -> None:
    """It has host and port, so an operator can find a wrong setting."""
    with pytest.raises(StoreAway, match=r"^PostgreSQL at 127\.0\.0\.1:1 is unreachable") as caught:
        await open_postgres("postgresql://pmp:hidden@127.0.0.1:1/pmp")
    assert "hidden" not in str(caught.value)


@pytest.mark.parametrize(
    ("error", "cause"),
    [
        (asyncpg.InvalidPasswordError, "the user or the password is wrong"),
        (asyncpg.InvalidCatalogNameError, "has no database with the name"),
        (asyncpg.InsufficientPrivilegeError, "rejected the credentials"),
    ],
)
async def test_a_rejected_login_names_its_cause(error, cause, monkeypatch):
    monkeypatch.setattr(asyncpg, "connect", AsyncMock(side_effect=error("hidden")))
    with pytest.raises(Misconfigured, match=cause) as caught:
        await open_postgres("postgresql://pmp:hidden@127.0.0.1:1/pmp")
    assert "hidden" not in str(caught.value)


@pytest.mark.parametrize(
    ("url", "name"),
    [
        ("postgresql://pmp:hid@den@db.example:5432/pmp", "PostgreSQL at db.example:5432"),
        ("postgresql://db1,db2:5433/pmp?password=hidden", "PostgreSQL at db1,db2:5433"),
        ("postgresql:///pmp?host=/run/postgresql&password=hidden", "PostgreSQL"),
        ("postgresql://pmp:1/hidden@db.example/pmp", "PostgreSQL"),
        ("postgresql://pmp:1#hidden@db.example/pmp", "PostgreSQL"),
        ("postgresql://pmp@x:1/hidden@db.example/pmp", "PostgreSQL"),
    ],
)
def test_the_server_name_contains_no_part_of_the_login(url: str, name: str) -> None:
    """The password may contain any characters."""
    assert describe_server(url) == name
