"""Misspelled and misplaced names in the settings file and the roles file are reported, with the right name or place."""

import asyncio
import json
from datetime import UTC, datetime
from pathlib import Path

import pytest

from tests.helpers import people
from tests.helpers.databases import change, sqlite_store
from workers.settings import load_settings
from workers.settings.warnings import list_ineffective_settings

pytestmark = pytest.mark.usefixtures("site")

NOW = datetime(2027, 7, 1, 2, tzinfo=UTC)  # It is still June 30 in the program's time zone.


def write_files(settings="", roles=None):
    if roles is not None:
        Path("roles.toml").write_text(roles)
        settings = f'roles_file = "roles.toml"\n{settings}'
    Path("pmp.toml").write_text(settings)


@pytest.fixture
def examine(pmp, monkeypatch):
    """Provide a function that runs the doctor beside a healthy broker, and returns its exit code and findings."""

    async def find_nothing(_):
        return []

    def run():
        monkeypatch.setenv("PMP_AMQP_URL", "amqp://127.0.0.1:1/")
        monkeypatch.setattr("frontends.cli.installers.doctor.examine_broker", find_nothing)
        code, out, _ = pmp("doctor", "--json")
        return code, json.loads(out)

    return run


@pytest.mark.long
@pytest.mark.parametrize(
    ("settings", "roles", "wrong", "advice"),
    [
        ("programme.alert_daily_mmes = 90", None, "alert_daily_mmes", "alert_daily_mme?"),
        ("[programme]\npasword_days = 180", None, "pasword_days", "password_days?"),
        ("[programme]\nPASSWORD_DAYS = 180", None, "PASSWORD_DAYS", "password_days?"),
        ('[programme]\nadministrators = ["a@example.org"]', None, "administrators", "above the first"),
        ('[programme]\nadminstrators = ["a@example.org"]', None, "adminstrators", "administrators?"),
        ("[programme]\nprogramme.password_days = 180", None, "programme.programme", 'without "programme."'),
        ('[programme.ticket_respons]\nhigh = "3 hours"', None, "ticket_respons ", "ticket_response?"),
        ('[submitters]\nsmtp_host = "mail"', None, "[submitters]", "above the first"),
        ("[publishers]\non_call = []", None, "[publishers]", "above the first"),
        ("", "[profile.regsitry]\nagency_list = true", "regsitry", "registry?"),
        ("", "[profiles.registry]\nagency_list = true", "profiles", "profile?"),
        ("", '[roles]\n"School Nurse" = "pharmacist"', "roles", "role?"),
        ("", "delegates = true", "delegates", "[profile.NAME]"),
        ("", '[role]\n"Pharmacst" = "prescriber"', "Pharmacst", "Pharmacist?"),
    ],
)
def test_an_ignored_name_gets_a_warning(pmp, examine, settings, roles, wrong, advice):
    write_files(settings, roles)

    code, _, err = pmp("settings")
    doctor_code, (finding,) = examine()

    assert (code, doctor_code, finding["severity"]) == (0, 0, "warning")
    assert wrong in finding["sentence"]
    assert advice in finding["sentence"]
    assert finding["sentence"] in " ".join(err.split())


@pytest.mark.parametrize(
    ("settings", "roles", "advice"),
    [
        ("smtp_prot = 25", None, "smtp_port?"),
        ("password_days = 180", None, "under the heading [programme]"),
        ("pasword_days = 180", None, "password_days?"),
        ("[program]\npassword_days = 180", None, "programme?"),
        ('[programme]\nticket_response.hihg = "3 hours"', None, "high?"),
        ('[sftp_clients.elm]\nuser = "elm"\npasword = "x"', None, "password?"),
        ("[speaks_for]\nprogramme.password_days = 180", None, "under the heading [programme]"),
        ("[publishers]\npassword_days = 180", None, "under the heading [programme]"),
        ("[programme]\nreview_days = 30\n[programme]\nreview_days = 60", None, "programme.review_days is set twice"),
        ("[programme]\nreview_days = 30\nreview_days = 60\n", None, "line 3, column 17, a name is set a second time"),
        ('smtp_port = 25\nsmtp_host =\u00a0"mail"', None, "line 2, column 12, replace the no-break space"),
        ("[programme]\n[programme]\nreview_days 60", None, "line 3"),
        ("", "[profile.registry]\nagency_lst = true", "agency_list?"),
        ("", '[profile.registry]\nname = "x"', "no such key"),
        ("", '[profile.registry]\nfields = ["fone"]', "phone?"),
        ("", '[role]\n"School Nurse" = "pharmacits"', "pharmacist?"),
        ("", '[role.Nurse]\nprofile = "pharmacist"', "role.Nurse"),
        ("", "[profile]\ndelegates = true", "profile.delegates"),
        ("", 'role = "Nurse"', "[role]"),
    ],
)
def test_a_rejected_name_gets_advice(pmp, settings, roles, advice):
    write_files(settings, roles)

    code, _, err = pmp("roles")

    assert code == 78
    assert advice in " ".join(err.split())


def test_a_right_configuration_gets_no_warning(examine):
    write_files(
        '[publishers]\noperator = ["*"]\n[programme]\npassword_days = 180\nticket_response.high = "3 hours"',
        '[profile.pharmacist]\ndelegates = true\n[role]\n"Pharmacist II" = "pharmacist"\n"pharmacist" = "pharmacist"',
    )

    assert examine() == (0, [])


@pytest.mark.parametrize(("begins_on", "warning_count"), [("2027-06-30", 0), ("2027-07-01", 1), ('""', 0)])
def test_a_future_date_of_the_review_rule_gets_a_warning(begins_on, warning_count):
    write_files(f"programme.review_rule_begins_on = {begins_on}")

    assert len(list_ineffective_settings(load_settings(), NOW)) == warning_count


def test_the_doctor_reports_a_wrong_roles_file(examine):
    write_files(roles="[profile.registry]\nagency_lst = true")

    code, (finding,) = examine()

    assert (code, finding["id"]) == (1, "roles.invalid")


async def _open_account_of_school_nurse(path):
    async with sqlite_store(path) as store:
        await people.open_account(store, "KIM")
        await change(store, "UPDATE accounts SET role = 'School Nurse'")


@pytest.mark.long
@pytest.mark.usefixtures("site_keys")
def test_a_missing_role_stops_the_start_but_not_the_doctor_or_a_backup(site, pmp, examine, monkeypatch):
    asyncio.run(_open_account_of_school_nurse(site))
    write_files(roles='[role]\n"Nurse" = "pharmacist"')

    code, _, err = pmp("scheduler")
    assert (code, '"School Nurse"' in " ".join(err.split())) == (78, True)
    monkeypatch.delenv("PMP_SEALING_KEYS")  # With a key, the doctor would also report the unreachable journal.
    assert pmp("backup", "copy.db")[0] == 0
    assert "School Nurse" in pmp("doctor")[2]  # It has no broker yet.
    code, (finding,) = examine()
    assert (code, finding["id"]) == (1, "roles.missing")

    write_files(roles='[role]\n"Nurse" = "pharmacist"\n"School Nurse" = "pharmacist"')
    assert examine() == (0, [])
