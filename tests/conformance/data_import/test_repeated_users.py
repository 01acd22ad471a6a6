"""Rule 130: an extract that disagrees with an account, link or sanction says so, and changes nothing."""

from pathlib import Path

import pytest

from frontends.cli.importing import commands
from frontends.cli.importing.run import Options
from messages.account import AccountRevoked
from messages.credential import CredentialChanged
from messages.delegate import DelegateLinked, DelegateUnlinked
from store.data_import.exports import load_suspension
from store.data_import.imports import IMPORT
from store.statements import migrations, split_script
from tests.helpers.databases import change
from tests.helpers.people import own_numbers
from tests.helpers.vendor import DELEGATE, account, rows_in
from tests.portal.people import ADMIN

pytestmark = pytest.mark.long

NOTHING = ([], [])
ELSEWHERE = {"email": "new@example.org", **own_numbers("AGAIN")}
FOR_A_TIME = {"state": "suspended", "suspended_until": "2090-01-01"}


def holder(number, status="active", **cells):
    return {"csp_number": f"CSP.{number}", "name": "Kim Birch", "status": status, "expires_on": "2090-02-28"} | cells


def link(delegate, **cells):
    return {"delegate_id": delegate, "supervisor_id": "DOC", "linked_on": "2019-04-01"} | cells


async def read_accounts(operator):
    return await operator.rows("SELECT account_id, state, role FROM accounts")


@pytest.fixture
async def clinic(operator):
    await operator.imports_table("licenses", holder("DOC"))
    await operator.imports_table("accounts", account("DOC"), *(account(name, DELEGATE) for name in "ABC"))
    return operator


@pytest.mark.parametrize(
    ("here", "extract", "expected"),
    [
        (FOR_A_TIME, {"state": "revoked"}, ([], ["state"])),
        (FOR_A_TIME, {"state": "deactivated"}, ([], ["state"])),
        (FOR_A_TIME, {"state": "suspended"}, (["state"], [])),
        (FOR_A_TIME, FOR_A_TIME, NOTHING),
        ({"state": "suspended"}, FOR_A_TIME, NOTHING),
        ({"state": "deactivated"}, {"state": "revoked"}, (["state"], [])),
        ({"state": "revoked"}, {"state": "revoked"}, NOTHING),
        ({}, {"role": DELEGATE}, (["role"], [])),
        ({}, {"csp_number": "CSP.OTHER", "license_number": "L.OTHER"}, (["csp_number", "license_number"], [])),
        ({}, {"dea_number": own_numbers("OTHER")["dea_number"]}, (["dea_number"], [])),
        ({}, {"role": "physician (md/do)", "csp_number": "csp doc"}, NOTHING),
        ({"institution_dea_suffix": "012"}, {"institution_dea_suffix": "012"}, NOTHING),
    ],
)
async def test_a_row_that_disagrees_with_its_account_says_so_and_changes_nothing(operator, here, extract, expected):
    await operator.imports_table("licenses", holder("DOC"))
    assert await operator.imports_table("accounts", account("DOC", **here)) == NOTHING
    before = await read_accounts(operator)
    assert await operator.imports_table("accounts", account("DOC") | extract) == expected
    assert (await read_accounts(operator), operator.counts.get("superseded", 0)) == (before, int(bool(expected[0])))


async def test_a_repeated_list_undoes_no_sanction_and_repeated_accounts_report_it(clinic):
    await clinic.imports_table("licenses", holder("DOC", "revoked"))
    assert await clinic.imports_table("licenses", holder("DOC")) == (["status"], [])
    assert clinic.counts == {"repeated": 1, "superseded": 1}
    table = [account("DOC"), *(account(name, DELEGATE) for name in "ABC")]
    assert await clinic.imports_table("accounts", *table) == (["state"], [])
    assert clinic.counts == {"repeated": 4, "superseded": 1}


async def test_right_list_wrong_list_right_list_ends_right(clinic):
    wrong_rows = (holder("DOC", name="Wrong"), holder("DOC", "lapsed"))
    before = await clinic.rows("SELECT holder_name, status, lapses_on FROM credentials"), await read_accounts(clinic)
    for wrong in wrong_rows:
        for row in (wrong, holder("DOC")):
            await clinic.imports_table("licenses", row)
            assert clinic.counts == {"stored": 1}
        assert await clinic.rows("SELECT holder_name, status, lapses_on FROM credentials") == before[0]
        assert await read_accounts(clinic) == before[1]


@pytest.mark.parametrize(
    ("state", "approver", "cells", "expected"),
    [
        ("revoked", "a@example.org", {}, ([], ["account_id"])),
        ("revoked", "a@example.org", ELSEWHERE, ([], ["account_id"])),
        ("revoked", "a@example.org", {"license_number": "L.NEW"}, ([], ["account_id"])),
        ("revoked", "a@example.org", ELSEWHERE | {"last_name": "Other"}, (["account_id"], [])),
        ("revoked", "a@example.org", ELSEWHERE | {"date_of_birth": "1970-01-01"}, (["account_id"], [])),
        ("revoked", "a@example.org", ELSEWHERE | {"last_name": "Other", "date_of_birth": "1970-01-01"}, NOTHING),
        ("revoked", "a@example.org", {"state": "deactivated"}, NOTHING),
        ("active", "a@example.org", ELSEWHERE, (["account_id"], [])),
        ("deactivated", "a@example.org", {}, NOTHING),
        ("revoked", IMPORT, {}, NOTHING),
    ],
)
async def test_a_person_who_has_registered_here_is_recognized(operator, store, state, approver, cells, expected):
    await operator.imports_table("licenses", holder("DOC"))
    await operator.imports_table("accounts", account("DOC", state=state))
    await change(store, f"UPDATE registrations SET decided_by = '{approver}'")
    assert await operator.imports_table("accounts", account("DOC", account_id="AGAIN", **cells)) == expected


async def test_an_imported_account_that_was_revoked_here_gets_no_second_one(operator):
    await operator.imports_table("licenses", holder("DOC"))
    await operator.imports_table("accounts", account("DOC"))
    office = await operator.portal.person(ADMIN)
    await operator.portal.does(
        AccountRevoked, administrator=office.email, account_id="DOC", ground="other", reason="Misuse."
    )
    assert await operator.imports_table("accounts", account("DOC", account_id="AGAIN")) == ([], ["account_id"])


async def test_an_exported_suspension_has_no_end_date_if_another_cause_outlasts_it(operator):
    await operator.imports_table("licenses", holder("DOC"))
    await operator.imports_table("accounts", account("DOC", **FOR_A_TIME))
    await operator.portal.does(CredentialChanged, credential="license", status="revoked", account_id="DOC")
    assert await operator.portal.store.read(lambda tx: load_suspension(tx, "DOC")) == ("administrator", None)


async def test_an_imported_account_has_the_license_status_of_the_persons_other_account(operator):
    await operator.imports_table("licenses", holder("DOC"))
    await operator.imports_table("accounts", account("DOC", state="deactivated"))
    await operator.portal.does(CredentialChanged, credential="license", status="revoked", account_id="DOC")
    assert await operator.imports_table("accounts", account("DOC", account_id="AGAIN")) == (["state"], [])
    assert await operator.rows("SELECT state FROM accounts WHERE account_id = 'AGAIN'") == [("suspended",)]


def list_missing(operator):
    missing = operator.told.get("missing_links")
    return [row["delegate_id"] for row in rows_in(missing["file"])] if missing else []


async def change_link(operator, kind, name):
    fields = {"delegate": f"{name}@example.org", "supervisor": "doc@example.org", "by": "supervisor"}
    await operator.portal.does(kind, **fields)


async def test_imported_links_that_the_extract_lacks_are_listed_until_they_are_removed(clinic):
    await clinic.imports_table("delegates", link("A"), link("B"))
    await change_link(clinic, DelegateLinked, "c")
    assert list_missing(clinic) == []
    await clinic.imports_table("delegates", link("A"))
    assert list_missing(clinic) == ["B"]
    assert await clinic.rows("SELECT DISTINCT state FROM delegate_links") == [("approved",)]
    for kind in (DelegateUnlinked, DelegateLinked):
        await change_link(clinic, kind, "b")
        await clinic.imports_table("delegates", link("A"))
        assert list_missing(clinic) == []


async def test_a_link_that_was_removed_here_is_reported_and_not_restored(clinic):
    await clinic.imports_table("delegates", link("A"), link("B"))
    await change_link(clinic, DelegateUnlinked, "b")
    assert await clinic.imports_table("delegates", link("A"), link("B")) == (["delegate_id"], [])
    assert clinic.counts == {"repeated": 2, "superseded": 1}
    assert await clinic.rows("SELECT delegate_id FROM delegate_links WHERE state = 'approved'") == [("A",)]


async def test_a_file_of_corrected_rows_lacks_nothing(clinic):
    await clinic.imports_table("delegates", link("A"), link("B"), link("C", linked_on="2999-01-01"))
    file = Path(clinic.told["refused_files"][0])
    file.write_text(file.read_text().replace("2999", "2019"))
    assert await commands.delegates(file, options=Options(why="Corrected", json=True)) == 0
    assert "missing_links" not in clinic.capsys.readouterr().out


async def test_the_upgrade_recognizes_imported_links(clinic):
    await clinic.imports_table("delegates", link("A"), link("B"))
    await change_link(clinic, DelegateLinked, "c")
    store = clinic.portal.store
    await change(store, "UPDATE delegate_links SET imported_at = NULL, listed_seq = 0")
    *_, backfill = split_script(next(script for name, script in migrations("sqlite") if name.startswith("0341")))
    await change(store, backfill)
    await clinic.imports_table("delegates", link("A"))
    assert list_missing(clinic) == ["B"]
