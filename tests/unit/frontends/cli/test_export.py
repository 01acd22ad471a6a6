"""`pmp export` writes what `pmp import` reads: from each store into an empty one of the other engine."""

import stat
from contextlib import asynccontextmanager
from dataclasses import replace
from datetime import UTC

import pytest

from frontends.cli.app import WrongUse
from frontends.cli.program_staff import export as command
from frontends.data_import.batches import SheetReader
from frontends.data_import.fills import FillReader
from handlers.data_import.exports import TABLES
from messages.account import AccountProfileChanged
from messages.errors import Invalid, StoreAway
from messages.patient import PatientMerged
from messages.sheets import tables
from messages.sheets.column_map import ColumnMap
from tests.helpers.databases import create_tables
from tests.helpers.histories import SearchOffice
from tests.helpers.records import bring, know_drugs, record
from tests.helpers.site import Counted
from tests.helpers.vendor import DELEGATE, PHARMACY, account, review, rows_in, spreadsheet
from workers.factory import open_store, use_patient_secret
from workers.settings import load_settings

FORMULA = "=HYPERLINK(1)"
SHEETS = (tables.DISPENSERS, tables.LICENSES, tables.ACCOUNTS, tables.DELEGATES, tables.REVIEWS)
DOCUMENT = {"location": "scan/1.pdf", "media_type": "application/pdf", "size_bytes": "812", "sha256": "a" * 64}
RENOVATION = {"exemption": "temporarily_closed", "exempt_from_on": "2023-05-01", "exempt_to_on": "2023-05-14"}
GIVEN = {
    "dispensers": [
        PHARMACY
        | {"name": FORMULA, "ncpdp": "0700004", "submitters": "portal;b", "exemption": "sample", "exempt_from_on": day}
        for day in ("2020-01-01", "2021-01-01")
    ]
    + [
        PHARMACY
        | {"dea": "", "npi": "1234567893", "closed_on": "2024-02-29", "closed_weekdays": "monday;sunday"}
        | RENOVATION
    ],
    "licenses": [{"csp_number": "CSP.DOC", "name": "'t Hart", "status": "active", "expires_on": "2031-02-28"}],
    "accounts": [
        account("DOC", **{f"photo_id.{name}": text for name, text in DOCUMENT.items()}),
        account("HELD", state="suspended", suspended_until="2031-01-01"),
        account("DEL", DELEGATE),
    ],
    "delegates": [{"delegate_id": "DEL", "supervisor_id": "DOC", "linked_on": "2019-04-01"}],
    "reviews": [review("DEL", on_behalf_of="DOC"), review("DOC", **{"patient.first_name": "Nofill"})],
}


@asynccontextmanager
async def office_at(url, monkeypatch):
    monkeypatch.setenv("PMP_STORE", url)
    async with open_store(load_settings()) as store:
        await use_patient_secret(store)
        await know_drugs(store)
        yield SearchOffice(store)


async def import_sheet(office, sheet, file):
    for batch in SheetReader(sheet, ColumnMap(), UTC).batches(file):
        assert batch.refused == []
        assert (await office.send(batch.message)).result["refused"] == []


async def export(what, file, **options):
    await command.export(what, file, why="Contract ends", **options)
    return rows_in(file)


async def history(office, first_name="Pat"):
    await office.read_all()
    return (await office.ask("DOC", first_name, "Example", "1970-01-31")).report


async def fill_store(office, folder):
    for sheet in SHEETS:
        await import_sheet(office, sheet, spreadsheet(folder / "given.csv", GIVEN[sheet.name]))
    await office.send(AccountProfileChanged(account_id="DOC", last_name="Married", facility="@Home"))
    await office.fills("Pat", "Example", "1970-01-31", 3, patient={"address": FORMULA})
    patient = {"first_name": "PAT", "date_of_birth": "1970-01-31"}
    await bring(office.store, record("V", patient=dict(patient)), record("V", patient=patient, status="void"))
    await office.read_all()


@pytest.fixture
def small_pages(site, monkeypatch):
    small = {name: [replace(query, page=2) for query in table.queries] for name, table in TABLES.items()}
    monkeypatch.setattr(command, "TABLES", {name: replace(TABLES[name], queries=small[name]) for name in small})


@pytest.mark.usefixtures("small_pages")
@pytest.mark.parametrize("step", [1, -1], ids=["sqlite_to_postgres", "postgres_to_sqlite"])
async def test_an_export_imports_to_the_same(fresh_postgres_url, tmp_path, monkeypatch, capsys, step):
    old, new = (str(create_tables(tmp_path / "other.db")), fresh_postgres_url)[::step]
    async with office_at(old, monkeypatch) as office:
        await fill_store(office, tmp_path)
        before = await history(office)
        first = {what: await export(what, tmp_path / f"{what}.csv") for what in TABLES}
    assert {what: len(rows) for what, rows in first.items()} == {
        "dispensers": 3, "licenses": 1, "accounts": 3, "delegates": 1, "fills": 4, "reviews": 2, "merges": 0, "lookups": 1,
    }  # fmt: skip
    assert "Skipped: 1 review" in capsys.readouterr().err
    doctor, held, _ = first["accounts"]
    assert (doctor["last_name"], doctor["employer_name"], doctor["photo_id.size_bytes"]) == ("Married", "'@Home", "812")
    assert (held["state"], held["suspended_until"]) == ("suspended", "2031-01-01")
    assert not [cell for rows in first.values() for row in rows for cell in row.values() if cell.startswith(("=", "@"))]
    assert [(row["account_id"], row["patient.first_name"]) for row in first["lookups"]] == [("DOC", "PAT")]
    assert stat.S_IMODE((tmp_path / "fills.csv").stat().st_mode) == 0o600
    acts = Counted(old).rows("SELECT act, object, why FROM operator_acts WHERE object LIKE 'fills%' ORDER BY no")
    assert acts == [("export begun", "fills", "Contract ends"), ("export finished", "fills: 4 rows", "Contract ends")]

    async with office_at(new, monkeypatch) as office:
        for sheet in SHEETS:
            await import_sheet(office, sheet, tmp_path / f"{sheet.name}.csv")
        for batch in FillReader(ColumnMap(), office.programme.policy, office.now).batches(tmp_path / "fills.csv"):
            assert (await office.send(batch.message)).result["stored"] == 4
        await office.read_all()
        assert await export("reviews", tmp_path / "reviews-again.csv") == first["reviews"]
        after = await history(office)
        for what in ("dispensers", "licenses", "accounts", "delegates"):
            assert await export(what, tmp_path / f"{what}-again.csv") == first[what]
    assert Counted(new).rows("SELECT name FROM dispensers WHERE dea <> ''") == [(FORMULA,)]
    assert len(before.fills) == 3
    assert [one.model_dump(exclude={"marks"}) for one in after.fills] == [
        one.model_dump(exclude={"marks"}) for one in before.fills
    ]
    assert (after.patient, after.pharmacies, after.prescribers) == (
        before.patient,
        before.pharmacies,
        before.prescribers,
    )


async def test_a_period_and_a_merge(site, tmp_path, monkeypatch):
    async with office_at(str(create_tables(site)), monkeypatch) as office:
        await fill_store(office, tmp_path)
        await office.fills("Zebulon", "Example", "1970-01-31")
        await office.read_all()
        pat, other = Counted(site).rows("SELECT DISTINCT patient_key FROM patient_identities ORDER BY first_name")
        await office.send(PatientMerged(administrator="a@example.org", patient_id=pat[0], same_as=other, reason="-1"))
    (merge,) = await export("merges", tmp_path / "merges.csv")
    assert [merge[name] for name in ("act", "reason", "patient.first_name", "into.first_name")] == [
        "merged", "'-1", "ZEBULON", "PAT",
    ]  # fmt: skip
    fills = await export("fills", tmp_path / "fills.csv", from_on="5/11/2026", to_on="2026-06-01")
    assert sorted((row["filled_on"], row["status"]) for row in fills) == [("2026-05-11", "new"), ("2026-06-01", "void")]


async def test_a_failed_export_leaves_no_file_and_replaces_none(site, tmp_path, monkeypatch):
    create_tables(site)
    with pytest.raises(Invalid, match="exists"):
        await export("fills", site)
    with pytest.raises(Invalid, match="cannot be written"):
        await export("fills", tmp_path / "missing" / "out.csv")
    with pytest.raises(WrongUse):
        await export("accounts", tmp_path / "out.csv", from_on="2026-01-01")

    async def away(*_):
        raise StoreAway("The database does not answer.")

    monkeypatch.setattr(command, "TABLES", {"fills": replace(TABLES["fills"], lines_of=away)})
    with pytest.raises(StoreAway):
        await export("fills", tmp_path / "out.csv")
    assert not list(tmp_path.glob("out.csv*"))
    assert Counted(site).rows("SELECT act FROM operator_acts") == [("export begun",)]
