"""A store and a program of different releases: the operator learns what to do, and nothing is damaged."""

import asyncio
import json

import pytest

from store.statements import migrations
from tests.conformance.change import change
from tests.helpers.every_row import every_row
from tests.unit.frontends.cli.conftest import pmp, site, site_keys

pytestmark = pytest.mark.long

__all__ = ["pmp", "site", "site_keys"]

LAST_MIGRATIONS = {"73ce432": "0016_troubles", "0.1.0": "0063_cheaper_new_rows"}
COMMANDS = (
    "status", "console", "trace x", "reconcile", "prove", "sweep password_expiry", "rebuild treatments",
    "pause mail --why x", "resume mail --why x", "audit verify", "audit heads", "audit show --actor portal", "alerts list",
    "alerts show A --why x", "dead-letters list", "dead-letters show 1", "dead-letters rehearse --cause x",
    "dead-letters replay 1 --why x", "dead-letters discard 1 --why x", "outbox list", "outbox release 1 --why x",
    "outbox discard 1 --why x", "mail test a@example.org", "submissions list", "submissions show 1",
    "submissions report 1", "patients list", "patients show 1 --why x", "drugs load --example", "drugs list",
    "drugs show 00406055262",
)  # fmt: skip
"""The commands that open the store themselves."""


@pytest.fixture
def where(site, empty_store_url, monkeypatch):
    """Return the address of the site's store, which has no tables."""
    monkeypatch.setenv("PMP_STORE", empty_store_url)
    return empty_store_url


def migrate_as(release, pmp):
    """Make the tables of a release. `test_released_migrations.py` shows that its migrations are still the same."""
    with pytest.MonkeyPatch.context() as patch:
        for engine in ("sqlite", "postgres"):
            released = [one for one in migrations(engine) if one[0] <= LAST_MIGRATIONS[release]]
            patch.setattr(f"store.engines.{engine}.migrations", lambda _, released=released: released)
        assert pmp("migrate")[0] == 0


@pytest.mark.parametrize("release", LAST_MIGRATIONS)
def test_commands_on_an_older_store_say_to_migrate(where, pmp, release):
    migrate_as(release, pmp)
    before = asyncio.run(every_row(where))
    for command in COMMANDS:
        code, _, error = pmp(*command.split())
        assert (code, "`pmp migrate`" in error) == (78, True), command
    code, out, _ = pmp("health")
    assert (code, "`pmp migrate`" in out) == (3, True), "monitoring knows only the exit codes of Nagios"
    assert asyncio.run(every_row(where)) == before
    assert (pmp("migrate")[0], pmp("outbox", "list")[0]) == (0, 0)


@pytest.mark.parametrize("release", LAST_MIGRATIONS)
def test_an_older_store_is_copied_as_it_is(site, pmp, release):
    migrate_as(release, pmp)
    before = asyncio.run(every_row(str(site)))
    assert pmp("backup", "copy.db")[0] == 0
    assert asyncio.run(every_row("copy.db")) == asyncio.run(every_row(str(site))) == before


@pytest.mark.usefixtures("site_keys")
def test_a_store_that_needs_a_later_release_is_refused(where, pmp, monkeypatch):
    assert pmp("migrate")[0] == 0
    monkeypatch.setattr("store.engines.age.metadata.version", lambda _: "0.9.0")
    asyncio.run(change(where, "INSERT INTO migrations (name) VALUES ('9999_of_a_later_release')"))
    asyncio.run(change(where, "UPDATE oldest_release SET version = '0.9.0'"))
    assert (pmp("migrate")[0], pmp("outbox", "list")[0]) == (0, 0), "a migration that only adds is no obstacle"
    asyncio.run(change(where, "UPDATE oldest_release SET version = '0.10.0'"))
    for command in ("migrate", "scheduler", "outbox list"):
        code, _, error = pmp(*command.split())
        assert (code, "0.10.0" in error) == (78, True), command


def test_release_0_18_refuses_the_migrated_store(where, pmp, monkeypatch):
    assert pmp("migrate")[0] == 0
    monkeypatch.setattr("store.engines.age.metadata.version", lambda _: "0.18.0")
    code, _, error = pmp("outbox", "list")
    assert (code, "restore the backup" in error) == (78, True)


def test_a_newer_store_is_copied_too(site, pmp):
    assert pmp("migrate")[0] == 0
    asyncio.run(change(str(site), "UPDATE oldest_release SET version = '99.0.0'"))
    assert pmp("backup", "copy.db")[0] == 0
    assert asyncio.run(every_row("copy.db"))["oldest_release"][0]["version"] == "99.0.0"


def insert(where, table, **row):
    values = ", ".join("'" + str(value).replace("'", "''") + "'" for value in row.values())
    asyncio.run(change(where, f"INSERT INTO {table} ({', '.join(row)}) VALUES ({values})"))


def test_old_files_get_their_status_from_their_reports(where, pmp):
    migrate_as("73ce432", pmp)
    files = {
        "clean": ("accepted", [(2, 0)], "accepted"),
        "some errors": ("accepted", [(2, 0), (11, 11)], "partly_accepted"),
        "only errors": ("accepted", [(2, 2), (1, 1)], "refused"),
        "errors and a zero report": ("accepted", [(2, 2), (0, 0)], "partly_accepted"),
        "test": ("test", [(2, 1)], "partly_accepted"),
        "zero report": ("zero_report", [(0, 0)], "accepted"),
        "failed": ("failed", [], "refused"),
    }
    for seq, (name, (verdict, counts, _)) in enumerate(files.items()):
        pharmacies = [{"total": total, "valid": total - bad, "with_errors": bad} for total, bad in counts]
        faults = [{"value": '\0 "with_errors": 9, "status":'}]
        report = json.dumps({"verdict": verdict, "pharmacies": pharmacies, "faults": faults, "faults_total": 70})
        insert(
            where, "submissions", sender="gateway", transaction_control=name, verdict=verdict, version="4.2", file_name="",
            body_bytes=1, report=report, received_at="2026-06-01T00:00:00.000000Z", seq=seq,
        )  # fmt: skip
    assert pmp("migrate")[0] == 0
    listed = json.loads(pmp("submissions", "list", "--json")[1])
    assert {one["transaction_control"]: one["status"] for one in listed} == {
        name: one[2] for name, one in files.items()
    }


def test_pharmacies_get_their_particulars_from_their_newest_old_record(where, pmp):
    migrate_as("73ce432", pmp)
    details = {"address": "12 Elm Street ", "city": "Hartford", "state": "CT", "zip": "06103", "phone": "8605550100"}
    sent = [
        ("AB1234563", json.dumps({"dispenser": {"dea": "AB1234563", "name": "Former Name"}})),
        ("AB1234563", json.dumps({"dispenser": {"dea": "ab1234563", "name": "O'Neil Drugs", "details": details}})),
        ("AB1234563", json.dumps({"dispenser": {"dea": "AB1234563"}, "note": "\0"})),
        ("1234567893", json.dumps({"dispenser": {"npi": "1234567893", "name": "Corner Drugs", "details": None}})),
        ("AS1234563", "PAT*******EXAMPLE*ROBIN~DSP*00~PRE**AS1234563~"),
    ]
    unused = (
        "filled_on fill_number quantity partial_fill state received_on written_on days_supply product_id prescriber_dea "
        "prescriber_npi patient_last_name patient_first_name patient_born_on patient_gender patient_zip species "
        "payment_type warnings revision"
    )
    for seq, (dispenser, original) in enumerate(sent):
        given = {"dispenser": dispenser, "prescription_number": seq, "original": original, "seq": seq}
        insert(where, "dispensations", **given, **dict.fromkeys(unused.split(), 1))
    assert pmp("migrate")[0] == 0
    found = asyncio.run(every_row(where))["registrants"]
    assert sorted([row[name] for name in ("number", "dea", "npi", "name", "phone", "address")] for row in found) == [
        ["1234567893", "", "1234567893", "Corner Drugs", "", ""],
        ["AB1234563", "AB1234563", "", "O'Neil Drugs", "8605550100", "12 Elm Street, Hartford, CT 06103"],
    ]
