"""Rule 8: a training is enforced for every role that requires it, but locks out no user of an earlier release."""

from dataclasses import replace
from datetime import timedelta
from importlib import resources

import pytest

from handlers.digest import DigestContext
from handlers.program.roles import load_roles
from handlers.registration.digest import untrained_users
from messages.review import ReviewCaseOpened
from store.accounts import accounts
from tests.helpers.databases import change
from tests.helpers.histories import SearchOffice
from tests.helpers.people import DELEGATE, OFFICER, OPENED, link, open_account

ROBIN = ("Robin", "Example", "1980-01-31")


@pytest.fixture
async def office(store, tmp_path):
    """Return an office on the day after the approval of EARLIER and OFFICER, the upgrade, and the approval of LATER."""
    file = tmp_path / "roles.toml"
    file.write_text("[profile.prescriber]\ntraining = true\n[profile.pharmacist]\ntraining = true\n")
    await open_account(store, "EARLIER")
    await open_account(store, "OFFICER", OFFICER)
    migration = resources.files("store").joinpath("migrations/0870_training_grace.sql").read_text()
    await change(store, migration.splitlines()[-1])
    await open_account(store, "LATER")
    office = SearchOffice(store, now=OPENED + timedelta(days=1))
    office.programme = replace(office.programme, roles=load_roles(file))
    return office


async def test_an_earlier_user_keeps_access_and_is_a_task_at_once(office):
    await office.ask("EARLIER", *ROBIN)
    assert (await office.refused("LATER", *ROBIN)).code == "training_missing"
    await office.send(ReviewCaseOpened(account_id="OFFICER", case_number="C-1"))
    assert (await office.refused("OFFICER", *ROBIN, case_number="C-1")).code == "training_missing"
    context = {"programme": office.programme, "now": office.now}
    tasks = await office.store.read(lambda tx: untrained_users(DigestContext(tx=tx, **context)))
    assert [task.reference for task in tasks.entries] == ["EARLIER"]


async def test_an_earlier_user_needs_the_training_for_a_new_role(office):
    await office.store.write(lambda tx: accounts.set_role(tx, "EARLIER", "Pharmacist"))
    assert (await office.refused("EARLIER", *ROBIN)).code == "training_missing"


async def test_a_delegate_needs_the_supervisors_training(office):
    await open_account(office.store, "AIDE", DELEGATE)
    for supervisor in ("EARLIER", "LATER"):
        await link(office.store, "AIDE", supervisor)
    await office.ask("AIDE", *ROBIN, on_behalf_of="EARLIER")
    assert (await office.refused("AIDE", *ROBIN, on_behalf_of="LATER")).code == "training_missing"
