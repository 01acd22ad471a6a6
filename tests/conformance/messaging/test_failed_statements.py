"""An error of the database leads to the statement and to the code that ran it."""

from datetime import UTC, datetime

import pytest

from store.contract import Conflict
from store.operations import sign_ins
from workers.infrastructure.logs import find_code_location, find_statement


async def test_a_broken_constraint_names_its_statement_and_caller_and_no_value(store):
    async def add_twice(tx):
        for _ in range(2):
            await sign_ins.add(tx, "secret", "Alder", ["look"], datetime(2026, 6, 1, tzinfo=UTC))

    with pytest.raises(Conflict) as raised:
        await store.write(add_twice)
    assert find_statement(raised.value) == "sign_ins.add"
    assert find_code_location(raised.value).startswith("store/operations/sign_ins.py:")
    assert "Alder" not in str(raised.value)
