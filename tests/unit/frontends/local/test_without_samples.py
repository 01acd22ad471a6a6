"""A site for real data gets no samples, and a site with samples is not taken for one."""

import pytest

from frontends.local.example_drugs import start_with_examples
from frontends.local.sample_account import add_test_account
from frontends.local.sample_site import is_new_store
from frontends.local.site_file import temporary_site_file
from frontends.local.without_samples import is_without_samples, rule_out_samples
from messages.errors import Misconfigured
from store.operations.audit import Operator
from tests.helpers.databases import rows, sqlite_store
from tests.helpers.records import NOW
from workers.settings import load_settings

OPERATOR = Operator("Kim")


async def test_the_store_remembers_that_it_gets_no_samples(tmp_path):
    for _ in range(2):
        async with sqlite_store(tmp_path / "pmp.db") as store:
            await rule_out_samples(store, OPERATOR, NOW)
    async with sqlite_store(tmp_path / "pmp.db") as store:
        assert await is_without_samples(store)
        assert not await is_new_store(store)
        assert len(await rows(store, "SELECT no FROM operator_acts")) == 1


@pytest.mark.parametrize(
    "add", [lambda store: add_test_account(store, NOW), lambda store: start_with_examples(store, 11, NOW)]
)
async def test_a_store_with_samples_is_refused(tmp_path, add):
    async with sqlite_store(tmp_path / "pmp.db") as store:
        await add(store)
        with pytest.raises(Misconfigured, match="new folder"):
            await rule_out_samples(store, OPERATOR, NOW)
        assert not await is_without_samples(store)


def test_clients_are_told_of_no_test_account(tmp_path):
    with temporary_site_file(load_settings(), ("local", "key"), tmp_path, has_test_account=False) as file:
        assert "TEST_ACCOUNT" not in file.read_text()
