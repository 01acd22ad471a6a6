"""Rules 21 and 130: approved users and pharmacies come in as they are, and links that fail or change a state are reported."""

import json
from dataclasses import dataclass, replace
from datetime import UTC, date, timedelta
from pathlib import Path

import pytest

from frontends.data_import.batches import SheetReader
from frontends.data_import.license_list import LicenseListRun
from handlers.data_import.exports import TABLES
from handlers.program.roles import load_roles
from messages.credential import CredentialChanged, CredentialRosterReceived, CspHolder
from messages.import_ import ImportInvitations, ImportLicenses, ImportLicensesFinished
from messages.sheets.column_map import ColumnMap
from messages.sheets.tables import ACCOUNTS, DELEGATES, DISPENSERS, LICENSES
from store.accounts import credentials, numbers
from tests.helpers.databases import change, rows
from tests.helpers.histories import SearchOffice
from tests.helpers.people import own_numbers
from tests.helpers.vendor import DELEGATE, PHARMACY, account, spreadsheet
from tests.unit.handlers.bench import HandlerBench, example_programme

FORMS = ("CSP.0002016", "2016", "0002016", "csp 2016", "CSP-0002016")


@dataclass
class Switch:
    office: SearchOffice
    folder: Path

    def read(self, sheet, table):
        (batch,) = SheetReader(sheet, ColumnMap(), UTC).batches(spreadsheet(self.folder / "table.csv", table))
        return batch

    async def imports(self, sheet, *table):
        """Return the warnings by the place of the row and the column. No row may be refused."""
        batch = self.read(sheet, table)
        assert batch.refused == []
        result = (await self.office.send(batch.message)).result
        assert result["refused"] == []
        read = {(batch.origins.index(origin), fault.field): fault.text for origin, fault in batch.warnings}
        return {(warning["row"], warning["field"]): warning["text"] for warning in result["warnings"]} | read

    async def rows(self, query):
        return await rows(self.office.store, query)

    async def states(self):
        return dict(await self.rows("SELECT account_id, state FROM accounts"))

    async def export(self, name):
        table = TABLES[name]

        async def lines(tx):
            page = await table.queries[0].rows(tx, None, (date.min, date.max))
            return await table.lines_of(tx, page, self.office.programme.policy)

        return [dict(zip(table.header, line, strict=True)) for line in await self.office.store.read(lines)]


@pytest.fixture
def switch(store, tmp_path):
    return Switch(SearchOffice(store), tmp_path)


def holder(number, status="active", **cells):
    return {"csp_number": number, "name": "Kim Larch", "status": status} | cells


async def test_a_revocation_finds_its_account_in_every_form_and_nobody_is_invited(switch):
    await switch.imports(LICENSES, holder("CSP.0002016", "revoked", name=""), holder("20160"))
    doctors = [account(f"D{place}", csp_number=form) for place, form in enumerate((*FORMS, "2016.0"))]
    warnings = await switch.imports(ACCOUNTS, *doctors)
    assert set(warnings) == {(place, "state") for place in range(len(doctors))}
    assert "suspended in this system, because its state controlled substance registration" in warnings[0, "state"]
    assert (await switch.office.send(ImportInvitations(per_day=10))).result == {"sent": 0, "waiting": 0}
    assert len(await switch.office.store.read(lambda tx: numbers.find_license_holders(tx, "02016"))) == len(doctors)


async def test_a_row_with_an_unknown_status_is_reported_under_its_number_without_decimals(switch):
    run = LicenseListRun()
    run.note_rejections(switch.read(LICENSES, [holder("2016.0", "under review"), holder("1.2E+09", "under review")]))
    assert [row.csp_number for row in run._rejected] == ["2016"]


async def test_a_live_roster_changes_the_same_registration_in_any_form(switch):
    await switch.imports(ACCOUNTS, account("DOC", csp_number="002016"))
    for place, form in enumerate(FORMS):
        status, state = ("active", "active") if place % 2 else ("lapsed", "suspended")
        holders = (CspHolder(**holder("2016", "lapsed")), CspHolder(**holder(form, status)))
        switch.office.now += timedelta(days=1)
        await switch.office.send(CredentialRosterReceived(as_of=switch.office.now, holders=holders))
        assert await switch.states() == {"DOC": state}
    assert await switch.rows("SELECT number_key FROM credentials") == [("CSP0002016",)]


async def test_the_database_and_the_code_compute_the_same_key(switch):
    forms = (*FORMS, "0", "CSP", "CSP.0", "PC2016", "S02016", "2016-CSP", "CSP.0002016-A")
    await switch.imports(
        ACCOUNTS, *(account(f"D{n}", csp_number=form, license_number=form) for n, form in enumerate(forms))
    )
    stored = await switch.rows("SELECT credential, number_key, match_key FROM held_credentials")
    assert len(stored) == 3 * len(forms)
    assert [credentials.match_key(kind, number) for kind, number, _ in stored] == [key for *_, key in stored]


async def test_licenses_that_come_second_name_the_rows_that_change_an_account(switch):
    held = account("HELD", state="suspended", suspended_for="credential:csp")
    warnings = await switch.imports(ACCOUNTS, account("GONE"), account("LATE"), account("FINE"), held)
    assert set(warnings) == {(place, "csp_number") for place in range(4)}
    assert "no licenses have been imported" in warnings[0, "csp_number"]
    expired = holder("CSP.LATE", expires_on="2020-11-30", as_of="2020-12-02")
    table = (holder("FINE"), holder("GONE", "Revoked"), expired, holder("HELD"), holder("NOBODY", "revoked"))
    assert await switch.imports(LICENSES, *table) == {
        (1, "status"): "is revoked, so the import suspended the account with this number",
        (2, "expires_on"): "has passed, so the import suspended the account with this number",
        (3, "status"): "is active, so the import reinstated the account with this number",
    }
    assert await switch.states() == {"GONE": "suspended", "LATE": "suspended", "FINE": "active", "HELD": "active"}
    assert set(await switch.imports(ACCOUNTS, account("FINE"), account("GONE"))) == {(1, "state")}


@pytest.mark.parametrize("earlier_status", ["lapsed", "revoked"])
async def test_a_renewal_is_not_called_a_reinstatement_if_another_suspension_remains(switch, earlier_status):
    await switch.imports(ACCOUNTS, account("BARRED", state="suspended"), account("FREE"))
    keys = ("BARRED", "FREE")
    await switch.imports(LICENSES, *(holder(number, earlier_status, as_of="2020-12-01") for number in keys))
    renewals = switch.read(LICENSES, [holder(number, as_of="2020-12-02") for number in keys]).message
    result = (await switch.office.send(renewals.model_copy(update={"has_more": True}))).result
    await switch.office.send(ImportLicensesFinished())
    assert await switch.states() == {"BARRED": "suspended", "FREE": "active"}
    assert ["reinstate" in warning["text"] for warning in result["warnings"]] == [False, True]


async def test_only_an_open_account_that_needs_a_license_is_unmatched(switch, tmp_path):
    await switch.imports(LICENSES, holder("CSP.DOC"))
    pharmacist = account("RPH", "Pharmacist", license_number="L.1", csp_number="77")
    table = (account("DOC"), account("LOST"), account("GONE", state="deactivated"), pharmacist)
    assert await switch.imports(ACCOUNTS, *table) == {
        (1, "csp_number"): "does not match any license, so a revocation would not suspend this account"
    }
    (roles := tmp_path / "roles.toml").write_text('[profile.prescriber]\nfields = ["npi"]\ncredentials = ["dea"]\n')
    switch.office.programme = replace(switch.office.programme, roles=load_roles(roles))
    assert await switch.imports(ACCOUNTS, account("ELSE"), account("NONE", csp_number="")) == {}


async def test_an_end_that_no_sweep_has_seen_stops_the_invitation(switch):
    expires_on = switch.office.now.date() + timedelta(days=2)
    await switch.office.send(
        CredentialChanged(credential="csp", number="CSP.DOC", status="active", expires_on=expires_on)
    )
    await switch.imports(ACCOUNTS, account("DOC"))
    switch.office.now += timedelta(days=3)
    assert (await switch.office.send(ImportInvitations(per_day=10))).result["sent"] == 0
    assert await switch.states() == {"DOC": "suspended"}


async def test_a_link_that_gives_no_access_is_reported(switch):
    await switch.imports(ACCOUNTS, account("DOC"), account("HELD", state="suspended"), account("DEL", DELEGATE))
    links = [{"delegate_id": "DEL", "supervisor_id": name, "linked_on": "2019-04-01"} for name in ("DOC", "HELD")]
    assert await switch.imports(DELEGATES, *links) == {
        (1, "supervisor_id"): "is suspended in this system, so this delegate relationship grants no access"
    }


async def test_a_bad_or_missing_cell_of_an_approved_user_is_a_warning(switch):
    cells = [
        ("dea_number", "N/A"), ("dea_number", "AS1234560"), ("npi", "1234567890"), ("phone", "N/A"), ("phone", ""),
        ("date_of_birth", "1900-01-01"), ("date_of_birth", "unknown"), ("employer_address", ""), ("middle_name", "N/A"),
        ("trained_on", "2999-01-01"), ("institution_dea_suffix", "N/A"), ("specialty", "x" * 201), ("badge_number", "-"),
    ]  # fmt: skip
    await switch.imports(LICENSES, holder("1"))
    table = [account(f"D{place}", csp_number="1", **{name: text}) for place, (name, text) in enumerate(cells)]
    assert set(await switch.imports(ACCOUNTS, *table)) == {(place, name) for place, (name, _) in enumerate(cells)}
    exported = await switch.export("accounts")
    assert [row[name] for row, (name, _) in zip(exported, cells, strict=True)] == [""] * len(cells)
    assert exported[10]["dea_number"] == own_numbers("D10")["dea_number"]


async def test_a_role_is_found_with_other_punctuation(switch):
    names = ("Physician (MD, DO)", "PHYSICIAN - MD/DO", "physician md do")
    await switch.imports(ACCOUNTS, *(account(f"D{place}") | {"role": name} for place, name in enumerate(names)))
    assert await switch.rows("SELECT DISTINCT role FROM accounts") == [("Physician (MD/DO)",)]


@pytest.mark.parametrize(
    ("cell", "first", "further", "is_warned"),
    [
        *(
            (f"AS3100182{between}AS3101184", "AS3100182", ("AS3101184",), False)
            for between in (", ", ";", " ", "/", "\n")
        ),
        ("AS3100182 012 as3101184 AS3101184", "AS3100182-012", ("AS3101184",), False),
        ("AS 3100182", "AS3100182", (), False),
        ("AS3100180, AS3101184", "AS3101184", (), True),
        ("AS3100182 AS310118", "AS3100182", (), True),
        ("AS3100180; N/A", None, (), True),
    ],
)
def test_a_cell_may_have_several_dea_numbers(tmp_path, cell, first, further, is_warned):
    batch = Switch(None, tmp_path).read(ACCOUNTS, [account("DOC", dea_number=cell)])
    (row,) = batch.message.rows
    assert (row.dea_number, row.further_dea_numbers, bool(batch.warnings)) == (first, further, is_warned)


async def test_a_pharmacy_comes_in_without_its_bad_cells_and_keeps_what_is_known(switch):
    stored = "SELECT dea, npi, contact_email, contact_phone FROM dispensers"
    bad = PHARMACY | {"npi": "1234567890", "contact_phone": "N/A", "contact_email": "main street@example.org"}
    assert set(await switch.imports(DISPENSERS, bad)) == {(0, "npi"), (0, "contact_phone"), (0, "contact_email")}
    assert await switch.rows(stored) == [("AB1234563", "", "", "")]
    assert (
        "will not receive emails"
        in (await switch.imports(DISPENSERS, PHARMACY | {"contact_email": ""}))[0, "contact_email"]
    )
    two = PHARMACY | {"npi": "1234567893.0", "contact_email": "rx@example.org; owner@example.org"}
    assert set(await switch.imports(DISPENSERS, two)) == {(0, "contact_email")}
    assert set(await switch.imports(DISPENSERS, two | {"dea": "N/A", "contact_email": ""})) == {(0, "dea")}
    assert await switch.rows(stored) == [("AB1234563", "1234567893", "rx@example.org", "")]


@pytest.mark.parametrize(
    ("sheet", "row", "reason"),
    [
        (DISPENSERS, PHARMACY | {"dea": "AB1234560"}, "dea is not a valid number"),
        (
            DISPENSERS,
            PHARMACY | {"exemption": "sample", "exempt_from_on": "2020-01-01", "exempt_to_on": "?"},
            "exempt_to_on",
        ),
        (LICENSES, holder("1", expires_on="soon"), "expires_on"),
        (LICENSES, holder("1", "revoked", as_of="?"), "as_of"),
    ],
)
def test_a_cell_that_decides_is_never_left_out(tmp_path, sheet, row, reason):
    ((_, told),) = Switch(None, tmp_path).read(sheet, [row]).refused
    assert reason in told


async def test_no_other_cell_hides_a_revocation(switch, monkeypatch):
    row = holder("1", "revoked", expires_on="N/A", npi="1.23457E+09", email="none")
    wrong = {(0, "expires_on"), (0, "npi"), (0, "email")}
    assert set(await switch.imports(LICENSES, row)) == wrong
    body = json.dumps({"rows": [row | {"csp_number": "2", "as_of": "2020-01-01T12:00:00Z"}]}).encode()
    monkeypatch.setattr(
        "tests.helpers.histories.encode", lambda _: (body, "application/json")
    )  # as its sender wrote it
    result = (await switch.office.send(ImportLicenses.model_validate_json(body))).result
    assert {(warning["row"], warning["field"]) for warning in result["warnings"]} == wrong
    assert await switch.rows("SELECT status FROM credentials") == [("revoked",)] * 2


@pytest.mark.parametrize("as_of", ["", "1970-01-01T00:00:00Z"], ids=["today's export", "an export of 0.4.0"])
async def test_exported_licenses_come_back_unchanged(switch, as_of):
    table = (holder("1", "revoked", name=""), holder("2", "lapsed", expires_on="2020-02-29"), holder("3"))
    await switch.imports(LICENSES, *table)
    stored = "SELECT number_key, status, lapses_on, as_of, holder_name FROM credentials ORDER BY number_key"
    before, exported = await switch.rows(stored), await switch.export("licenses")
    assert {row["as_of"] for row in exported} == {""}
    await change(switch.office.store, "DELETE FROM credentials")
    switch.office.now += timedelta(days=30)
    assert await switch.imports(LICENSES, *(row | {"as_of": as_of} for row in exported)) == {}
    assert await switch.rows(stored) == before


_WEEKEND = ("saturday", "sunday")


@pytest.mark.parametrize(
    ("cell", "days"),
    [
        *(
            (cell, _WEEKEND)
            for cell in ("Sat/Sun", "Sat. & Sun.", "Saturdays and Sundays", "Sat-Sun", "Weekends", "Sa, Su")
        ),
        *((cell, (*_WEEKEND, "monday")) for cell in ("Sat - Mon", "Sat to Mon", "Sat.–Mon.", "weekend, Sun, Mon")),
        ("Closed on Weds", ("wednesday",)),
        ("None", ()),
        *(
            (cell, None)
            for cell in ("Closed", "Mon-Fri", "Sat-Sun-Mon", "S", "Sun 9-5", "Open Sat", "Sat-", "Holidays")
        ),
    ],
)
def test_closed_weekdays_are_read_as_people_type_them(tmp_path, cell, days):
    table = spreadsheet(tmp_path / "table.csv", [PHARMACY | {"closed_weekdays": cell}])
    (batch,) = SheetReader(DISPENSERS, ColumnMap(), UTC).batches(table)
    assert batch.message.rows[0].closed_weekdays == days
    assert bool(batch.warnings) is (days is None)


async def test_closed_weekdays_are_imported_and_an_empty_cell_keeps_them(switch):
    for cell in ("Sun; MONDAY", ""):
        await switch.imports(DISPENSERS, PHARMACY | {"closed_weekdays": cell, "name": f"PHARMACY {len(cell)}"})
        assert await switch.rows("SELECT closed_weekdays FROM dispensers") == [("[0, 6]",)]


async def test_the_id_of_a_pending_registration_is_not_blamed_on_the_address(switch):
    await HandlerBench(switch.office.store, example_programme()).register("REG-1", email="reg-1@example.org")
    (refusal,) = (await switch.office.send(switch.read(ACCOUNTS, [account("REG-1")]).message)).result["refused"]
    assert "registration" in refusal["text"]
