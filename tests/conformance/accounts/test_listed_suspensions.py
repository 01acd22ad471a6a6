"""Administrators can page through all the accounts that one license list has suspended (rule 21)."""

import pytest

from handlers.accounts.digest import expired_credentials
from handlers.digest import ROWS_MAX, DigestContext
from messages.account import AccountDeactivated
from tests.helpers.license_lists import licenses, load_list, open_state


@pytest.mark.long
async def test_the_count_and_the_last_page_have_only_accounts_that_are_still_suspended(store):
    names = [f"D{number:03}" for number in range(ROWS_MAX + 4)]
    bench = await open_state(store, names)
    await load_list(bench, licenses(names[1:], 0, "revoked"), on=0)
    await bench.send(AccountDeactivated(account_id=names[1], administrator="a@example.org", ground="other"))

    async def read(tx):
        section = await expired_credentials(DigestContext(tx=tx, programme=bench.programme, now=bench.now))
        entries = [*section.entries, *await section.read(ROWS_MAX, 10)]
        return section.number, sorted(entry.reference for entry in entries)

    assert await store.read(read) == (ROWS_MAX + 2, names[2:])
