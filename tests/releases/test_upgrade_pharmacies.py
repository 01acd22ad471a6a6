"""The submissions that a release stored belong to their pharmacies after the upgrade."""

import pytest

from tests.helpers.databases import change
from tests.helpers.histories import SearchOffice
from tests.helpers.lists import read
from tests.releases.stores.copies import upgraded


@pytest.mark.long
@pytest.mark.parametrize("name", ["format1", "format3"])
async def test_a_contact_reads_old_files_without_owning_their_sender(name, empty_store_url, tmp_path):
    async with upgraded(name, empty_store_url, tmp_path) as site:
        await change(site.store, "DELETE FROM dispenser_submitters")
        office = SearchOffice(site.store)
        files = (await read(office, "submissions", address="pharmacy@example.org")).items
        errors = (await read(office, "open_errors", address="pharmacy@example.org")).items
    assert {"GOOD": 0, "MIXED": 1}.items() <= {one.transaction: one.open_errors for one in files}.items()
    assert [(one.prescription_number, len(one.faults)) for one in errors] == [("RX23", 1), ("RX20", 1)]
