"""A state switches, with the sample tables of docs/reference/import-columns.md.

Kim has treated Robin for months, without a review. Nothing of that becomes an email, a late mark or a missed review. One import
is killed and started again. Kim's delegate Lee is invited, sets a password and sees the old fills. Max stays suspended.
"""

import json
import os
import re
from datetime import UTC, date, datetime
from pathlib import Path

import pytest

from messages.account import AccountLoginAttempted, AccountPasswordReset, AccountPasswordResetRequested
from messages.history import HistoryRequested
from tests.helpers.asap_writer import write_transaction
from tests.helpers.forked import Forked
from tests.helpers.site import until
from tests.helpers.vendor import spreadsheet
from tests.stories.patient_reports import fills_of, opens, robin
from tests.stories.portal import Secret
from tests.stories.prescriptions import PHARMACY, ROBIN, fill

IMPORT_COLUMNS = (Path(__file__).parents[2] / "docs/reference/import-columns.md").read_text()
BEGINS_AT, FIRST_DAY = datetime(2026, 5, 1, 14, 30, tzinfo=UTC), date(2026, 5, 9)
KIM, LEE, MAX = (f"{name}@example.org" for name in ("kim.birch", "lee.aspen", "max.cedar"))
PASSWORD = Secret("Lighthouse-Keeper7")


@pytest.fixture(params=["settle", "settle_on_postgres"], ids=["sqlite", "postgres"])
def settle_anywhere(request):
    return request.getfixturevalue(request.param)


@pytest.mark.server
async def test_a_state_switches(settle_anywhere, tmp_path):
    system = await settle_anywhere(BEGINS_AT, PMP_PROGRAMME__BEGINS_ON=str(FIRST_DAY))
    counted = system.site.counted
    assert (await system.site.pmp("drugs", "load", "--example"))[0] == 0
    for what in ("dispensers", "licenses", "accounts", "delegates", "fills", "reviews"):
        file = tmp_path / f"{what}.csv"
        file.write_text(re.search(rf"## {what.title()}\n.*?```csv\n(.*?)```", IMPORT_COLUMNS, re.DOTALL)[1])
        assert (await imports(system, what, file))["stored"] == file.read_text().count("\n") - 1
    old = tmp_path / "old.dat"
    old.write_bytes(write_transaction("4.2B", "OLD", BEGINS_AT, [(PHARMACY, [fill(ROBIN, n) for n in range(3)])]))
    assert (await imports(system, "fills", old))["stored"] == 3
    await a_killed_import_continues(system, tmp_path)

    await system.counts_treatments()
    await system.days_pass_until(date(2026, 5, 8))
    assert {mail.recipient for mail in system.sink.mails} <= set(system.programme.administrators)
    assert counted.number("SELECT count(*) FROM dispensations WHERE marks LIKE '%late%'") == 0
    assert counted.rows("SELECT DISTINCT missed FROM treatments") == [("",)]
    assert counted.number("SELECT count(*) FROM open_errors") == 0

    assert await system.portal.is_refused(AccountLoginAttempted, address=LEE, password=PASSWORD) == "wrong"
    assert await system.site.pmp("import", "invite", "--per-day", "1") == (
        0, "Invitations sent: 1. Remaining: 1, of which 1 will be sent each morning.\n",
    )  # fmt: skip
    await system.day_comes(FIRST_DAY)
    for address in (KIM, LEE):
        await system.reads_one(address, "Set a password")
    assert await system.reads(MAX, "pharmacy@example.org", "oldtown@example.org") == []
    for address in (LEE, MAX):
        await system.portal.does(AccountPasswordResetRequested, address=address)
        link = re.search(r"/reset/(\w+)#(\S+)", (await system.reads_one(address, "Reset your password")).text)
        await system.portal.does(AccountPasswordReset, reset_id=link[1], token=Secret(link[2]), password=PASSWORD)
    assert await system.portal.is_refused(AccountLoginAttempted, address=MAX, password=PASSWORD) == "not_active"
    lee = (await system.portal.does(AccountLoginAttempted, address=LEE, password=PASSWORD, session="5e" * 32))[
        "account_id"
    ]
    history = await opens(
        system, HistoryRequested, message_id="m-1", request_id="P-1", requester=lee, on_behalf_of="U-1002",
        is_current_patient=True, patient=robin("Quillfeather"),
    )  # fmt: skip
    assert sorted(fills_of(history)) == ["ROBIN0", "ROBIN1", "ROBIN2"]
    assert counted.number("SELECT count(*) FROM audit WHERE record LIKE 'accounts by %: The switch'") == 1
    await system.is_in_order()


async def imports(system, what, file):
    code, said = await system.site.pmp("import", what, str(file), "--why", "The switch", "--json")
    assert code == 0, said
    return json.loads(said)


async def a_killed_import_continues(system, folder):
    query = "SELECT count(*) FROM credentials WHERE holder_name = 'Retired'"
    rows = [{"csp_number": f"OLD.{n}", "name": "Retired", "status": "lapsed"} for n in range(1500)]
    file, log = spreadsheet(folder / "many.csv", rows), folder / "killed"
    words = ["import", "licenses", file, "--why", "First try"]
    process = Forked("frontends.cli:main", words, os.environ, stdout=log, stderr=log)
    await until(lambda: system.site.counted.number(query) > 0, "the first batch is stored")
    if process.returncode is None:
        process.kill()
    await process.wait()
    told = await imports(system, "licenses", file)
    assert (told["stored"] + told["repeated"], system.site.counted.number(query)) == (1500, 1500)
    assert told["repeated"] > 0
