"""`pmp import` in front of the real handlers, without a broker."""

import re
from datetime import UTC, timedelta
from pathlib import Path

import pytest

from frontends.cli.app import WrongUse
from frontends.cli.importing import commands
from frontends.cli.importing.run import Options
from frontends.data_import.batches import SheetReader, load_column_map
from frontends.portal.sending import Refused
from handlers.program.publishers import Publishers, build_full_permissions
from messages.account import AccountLoginAttempted, AccountLoginSucceeded
from messages.credential import CredentialChanged
from messages.delegate import DelegateUnlinked
from messages.dispenser import DispenserRegistered
from messages.errors import BrokerAway, Malformed, NotAuthorised
from messages.sheets.column_map import ColumnMap
from messages.sheets.tables import ACCOUNTS, DELEGATES, DISPENSERS, LICENSES, REVIEWS
from store.operations import overview
from tests.helpers.authenticator import generate_code
from tests.helpers.people import OFFICER, own_numbers
from tests.helpers.vendor import DELEGATE, PHARMACY, account, review, rows_in, spreadsheet
from tests.portal.in_process import DirectPublisher
from tests.portal.sign_in_steps import key_of, publish
from tests.unit.frontends.cli.importing_state import state

pytestmark = pytest.mark.long

__all__ = ["state"]  # fixtures


def columns_of(reasons):
    return {line: reason.partition(":")[0] for line, reason in reasons.items()}


async def test_rule_130_accounts_keep_their_state_and_nobody_gets_an_email(state):
    lapsed = {"csp_number": "CSP.OLD", "name": "Old", "status": "active", "expires_on": "2/28/2023"}
    lapsed["as_of"] = "3/1/2023"
    assert await state.imports("licenses", [lapsed]) == (1, 0, {})
    form = {"location": "scan/1.pdf", "media_type": "application/pdf", "size_bytes": "812", "sha256": "a" * 64}
    rows = [
        account("DOC", **{f"identity_form.{name}": text for name, text in form.items()}),
        account("GONE", state="Deactivated", email="doc@example.org", phone="", **own_numbers("DOC")),
        account("HELD", state="SUSPENDED"),
        account("OLD"),
        account("LATE"),
        account("DEL", DELEGATE),
        account("COP", OFFICER, agency_name="Troop A", badge_number="7", trained_on="2020-05-06"),
    ]
    revoked = [{"csp_number": "CSP.LATE", "name": "Late", "status": "revoked", "npi": "123", "email": "none"}]
    assert await state.imports("licenses", revoked) == (1, 0, {})
    assert await state.imports("accounts", rows) == (7, 0, {})
    links = [{"delegate_id": "DEL", "supervisor_id": one, "linked_on": "2019-04-01"} for one in ("DOC", "LATE")]
    assert await state.imports("delegates", links) == (2, 0, {})
    await state.days_pass(3)
    assert state.mails() == []
    assert state.rows("SELECT name FROM outbox WHERE channel = 'event'") == []
    assert dict(state.rows("SELECT account_id, state FROM accounts WHERE state <> 'active'")) == {
        "GONE": "deactivated", "HELD": "suspended", "OLD": "suspended", "LATE": "suspended",
    }  # fmt: skip
    assert state.rows("SELECT DISTINCT substr(approved_at, 1, 10) FROM accounts") == [("2019-03-04",)]
    assert state.rows("SELECT registration_id, state FROM registration_documents") == [("DOC", "accepted")]
    assert state.rows("SELECT registration_id, trained_on FROM trainings") == [("COP", "2020-05-06")]
    assert await state.imports("licenses", [*revoked, lapsed]) == (0, 2, {})
    await state.portal.does(
        CredentialChanged, credential="csp", number="CSP.OLD", status="active", expires_on="9999-12-31"
    )
    assert await state.imports("licenses", [lapsed, *revoked]) == (0, 2, {})
    assert state.rows("SELECT state FROM accounts WHERE account_id = 'OLD'") == [("active",)]
    for kind, fields in ((AccountLoginAttempted, {"password": "x"}), (AccountLoginSucceeded, {})):
        with pytest.raises(Refused):
            await state.portal.does(kind, address="doc@example.org", **fields)


async def test_the_manuals_mapping_loads_connecticuts_list_and_only_a_dated_one_suspends_for_a_date(state):
    manual = (Path(__file__).parents[4] / "docs/operations/licenses.md").read_text()
    (columns := state.folder / "connecticut.toml").write_text(re.search(r"```toml\n(.*?)```", manual, re.DOTALL)[1])
    statuses = {"OLD": "ACTIVE", "SOON": "ACTIVE IN RENEWAL", "GONE": "INACTIVE", "NEW": "PENDING"}
    await state.imports("accounts", [account(name) for name in statuses])
    rows = [
        {
            "fullcredentialcode": f"CSP.{name}",
            "name": name,
            "status": status,
            "expirationdate": "2023-02-28T00:00:00.000",
        }
        for name, status in statuses.items()
    ]
    file, options = spreadsheet(state.folder / "csp.csv", rows), Options(why="Weekly", columns=columns)
    for as_of, suspended in ((None, ["GONE"]), ("2023-02-28", ["GONE"]), ("2023-03-01", ["GONE", "OLD"])):
        await commands.licenses(file, as_of=as_of, options=options)
        printed = state.capsys.readouterr()
        assert "3 accepted + 0 unchanged + 1 rejected" in printed.out
        assert ("undated in 3 rows" in printed.err) == (as_of is None)
        assert state.rows("SELECT account_id FROM accounts WHERE state = 'suspended' ORDER BY 1") == [
            (one,) for one in suspended
        ]
    with pytest.raises(WrongUse, match="--as-of"):
        await commands.licenses(file, as_of="2999-01-01", options=options)


async def test_a_list_that_suspends_too_many_waits_for_a_later_list_or_a_confirmation(state, monkeypatch):
    monkeypatch.setattr("handlers.data_import.licenses._RELEASED_MAX", 5)
    names = [f"D{number}" for number in range(12)]
    await state.imports("accounts", [account(name) for name in names])

    def write(name, expires_on):
        numbers = [*names, *range(1, 250)]  # This makes a second batch.
        rows = [
            {"csp_number": str(one), "name": "Kim", "status": "active", "expires_on": expires_on} for one in numbers
        ]
        return spreadsheet(state.folder / name, rows)

    async def load(*files, **flags):
        code = await commands.licenses(*files, **flags, options=Options(why="Weekly"))
        suspended = state.rows("SELECT 1 FROM accounts WHERE state = 'suspended'")
        return code, len(suspended), state.capsys.readouterr().err

    old, current = write("old.csv", "2023-02-28"), write("current.csv", "2099-02-28")
    assert (await load(current, as_of="2023-03-02"))[:2] == (0, 0)
    *result, notices = await load(old, as_of="2023-03-03")
    assert (result, "--confirm-suspensions 12" in notices) == ([1, 0], True)
    *result, notices = await load(current, as_of="2023-03-02")
    assert (result, "older than the status on file: 261." in notices) == ([1, 0], True)
    assert (await load(current, as_of="2023-03-03T00:01"))[:2] == (0, 0)
    assert (await load(old, as_of="2023-03-04", confirm_suspensions=11))[:2] == (1, 0)
    assert (await load(confirm_suspensions=12))[:2] == (0, 12)
    empty = state.folder / "empty.csv"
    empty.write_text("csp_number,name,status,expires_on\n")
    assert "No rows were found" not in notices
    exit_code, _, notices = await load(empty, as_of="2023-03-05")
    assert (exit_code, "No rows were found" in notices) == (1, True)
    exit_code, _, notices = await load(empty, current, as_of="2023-03-06")
    assert (exit_code, f"no rows in {empty}." in notices) == (1, True)


async def test_each_bad_account_is_refused_alone_with_its_column(state):
    assert await state.imports("accounts", [account("DOC")]) == (1, 0, {})
    mine = own_numbers("DOC")
    bad = [
        ("npi", account("A", npi=mine["npi"])),
        ("dea_number", account("B", dea_number=mine["dea_number"].lower())),
        ("email", account("C", email="DOC@example.org")),
        ("account_id", account("DOC", email="other@example.org")),
        ("state", account("DOC", state="revoked")),
        ("role", account("D", role="Wizard")),
        ("csp_number", account("E", csp_number="")),
        ("approved_on", account("F", approved_on="3/4/19")),
        ("approved_on", account("G", approved_on="2999-01-01")),
        ("npi", account("H", npi="1.23457E+09")),
        ("dea_number", account("I", dea_number="AS1234560", npi="")),
        ("first_name", account("J", first_name="example.org/win")),
        ("suspended_until", account("K", state="suspended", suspended_until="2020-01-01")),
    ]
    rows = [row for _, row in bad] + [account("NEW"), account("DOC"), account("TWIN", **own_numbers("NEW"))]
    stored, repeated, reasons = await state.imports("accounts", rows)
    assert (stored, repeated) == (1, 1)
    assert columns_of(reasons) == {line: column for line, (column, _) in enumerate(bad, start=2)} | {17: "dea_number"}


async def test_a_vendors_file_is_mapped_and_its_refused_rows_can_be_corrected(state):
    names = {"account_id": "User ID", "last_name": "Surname", "role": "Type"}
    rows = [account(name, state="", approved_on="04.03.2019") for name in ("A", "B")]
    rows[1] |= {"role": "", "employer_name": "=1+1"}
    rows = [{names.get(name, name): text for name, text in row.items()} for row in rows]
    rows[0]["Type"] = "md"
    columns = state.folder / "map.toml"
    columns.write_text(
        'date_format = "%d.%m.%Y"\n[columns]\naccount_id = "User ID"\nlast_name = "Surname"\nrole = "Type"\n'
        '[values.role]\nMD = "Physician (MD/DO)"\n[defaults]\nstate = "active"\n'
    )
    file = spreadsheet(state.folder / "users.txt", rows, encoding="cp1252", delimiter="|")
    assert await state.imports("accounts", file, columns=columns, dry_run=True) == (1, 0, {3: "Type: is missing"})
    assert state.publisher.kinds == []
    assert await state.imports("accounts", file, columns=columns) == (1, 0, {3: "Type: is missing"})
    (refused,) = state.refused
    assert (refused.name, refused.stat().st_mode & 0o777) == ("refused-accounts-2.csv", 0o600)
    (row,) = rows_in(refused)
    assert [*row.items()][:2] == [("refused_line", "3"), ("refused_reason", "Type: is missing")]
    assert row["employer_name"] == "'=1+1"
    spreadsheet(refused, [row | {"Type": "MD"}])
    assert await state.imports("accounts", refused, columns=columns) == (1, 0, {})
    assert state.rows("SELECT first_name, facility, substr(approved_at, 1, 10) FROM accounts ORDER BY no") == [
        ("Zoë", "Example Clinic", "2019-03-04"), ("Zoë", "=1+1", "2019-03-04"),
    ]  # fmt: skip


async def test_a_shifted_row_stays_refused_until_somebody_has_looked_at_it(state):
    file = state.folder / "dispensers.csv"
    file.write_text("dea,dispenser_kind,contact_email,name\nAB1234563,pharmacy,rx@example.org,Example, Inc.\n")
    for _ in range(2):
        stored, _, reasons = await state.imports("dispensers", file)
        assert stored == 0
        assert "too many or too few cells" in reasons[2]
        (file,) = state.refused


async def test_a_stopped_import_continues_and_a_refused_row_gets_another_try(state, monkeypatch):
    rows = [{"csp_number": f"CSP.{n}", "name": "Kim Birch", "status": "active"} for n in range(600)]
    send = state.publisher.publish_body

    async def lose_the_second_batch(kind, *arguments, **options):
        await send(kind, *arguments, **options)
        if state.publisher.kinds.count("import.licenses") == 2:
            raise BrokerAway("No answer.")

    with monkeypatch.context() as patch:
        patch.setattr(state.publisher, "publish_body", lose_the_second_batch)
        with pytest.raises(BrokerAway):
            await state.imports("licenses", rows)
    assert await state.imports("licenses", rows) == (100, 500, {})
    assert state.rows("SELECT count(*) FROM credentials") == [(600,)]

    links = [{"delegate_id": "DEL", "supervisor_id": "DOC", "linked_on": "2019-04-01"}]
    assert columns_of((await state.imports("delegates", links))[2]) == {2: "delegate_id"}
    await state.imports("accounts", [account("DOC"), account("DEL", DELEGATE)])
    assert await state.imports("delegates", links) == (1, 0, {})
    await state.portal.does(DelegateUnlinked, delegate="del@example.org", supervisor="doc@example.org", by="supervisor")
    assert await state.imports("delegates", links * 2) == (0, 2, {})
    assert state.rows("SELECT state FROM delegate_links") == [("ended",)]


async def test_a_second_import_of_a_dispenser_keeps_what_was_added_here(state):
    await state.portal.does(DispenserRegistered, **PHARMACY, submitters=["gateway"])
    exempt = PHARMACY | {"exemption": "inpatient", "exempt_from_on": "2020-01-01", "closed_on": "2022-06-30"}
    rows = [exempt, exempt, PHARMACY | {"name": "New\r\nName"}, PHARMACY | {"ncpdp": "700006"}, PHARMACY | {"dea": ""}]
    stored, repeated, reasons = await state.imports("dispensers", rows)
    assert (stored, repeated) == (2, 1)
    assert "leading zeros" in reasons[6]
    assert "at least one of dea" in reasons[7]
    assert state.rows("SELECT name, submitters, closed_on FROM dispensers") == [
        ("New Name", '["gateway"]', "2022-06-30")
    ]
    assert state.rows("SELECT count(*) FROM dispenser_exemptions") == [(1,)]


async def test_reviews_of_former_users_and_unlinked_delegates_count_once(state):
    await state.imports("accounts", [account("DOC", state="revoked"), account("DEL", DELEGATE)])
    rows = [
        review("DOC"),
        review("DOC", reviewed_at="7/1/2024 9:30 AM"),
        review("DEL", on_behalf_of="DOC", reviewed_at="2024-07-02T01:00:00Z"),
        review("DEL"),
        review("NOBODY"),
        review("DOC", **{"patient.zip": "6103"}),
        review("DOC", reviewed_at="2999-01-01"),
    ]
    stored, repeated, reasons = await state.imports("reviews", rows)
    assert (stored, repeated) == (2, 1)
    assert columns_of(reasons) == {5: "on_behalf_of", 6: "reviewer", 7: "patient.zip", 8: "reviewed_at"}
    assert state.rows("SELECT prescriber_npi, reviewed_on, substr(reviewed_at, 12, 5) FROM reviews ORDER BY no") == [
        (own_numbers("DOC")["npi"], "2024-07-01", at) for at in ("13:30", "01:00")
    ]


async def test_each_active_user_is_invited_once_and_no_more_than_asked_a_day(state):
    await state.imports("accounts", [account("HELD", state="suspended"), *map(account, "ABCDE")])
    assert await state.invites(2) == {"sent": 2, "waiting": 3}
    assert await state.invites(2) == {"sent": 0, "waiting": 3}
    state.portal.clock.ahead += timedelta(days=1)
    assert await state.invites(0) == {"sent": 0, "waiting": 0}
    assert await state.invites(1) == {"sent": 1, "waiting": 2}
    await state.days_pass(3)
    await state.imports("accounts", [account("LATER")])
    await state.days_pass(1)
    assert state.mails() == [("account.invited", f"{name}@example.org") for name in "abcde"]


async def first_sign_in(state):
    portal, address, password = state.portal, "doc@example.org", "Lighthouse-Keeper7"
    await state.invites(1)
    browser = await (await portal.browser()).open(await portal.link(address, "Set a password"))
    await browser.press("Send link", {"Email address": address})
    await browser.open(link := await portal.link(address, "Reset your password"))
    await browser.press("Set", {"Link from": link, "New password": password, "Confirm": password})
    await browser.press("Sign in", {"Email address": address, "Password": password})
    await browser.press("Verify and finish", {"Verification code": generate_code(key_of(browser), portal.clock())})
    await browser.press("I have saved my codes")
    await browser.press("Accept", {"I have read": True})
    return browser


async def test_an_invited_user_sets_a_password_and_passes_both_gates(state):
    portal, address = state.portal, "doc@example.org"
    await publish(portal, "2027")
    await state.imports("accounts", [account("DOC")])
    browser = await first_sign_in(state)
    assert browser.path != "/account/details"
    assert (await browser.open("/account")).path == "/account"
    told = ["account.invited", "account.password_reset", "account.password_changed", "account.factor_added"]
    assert state.mails() == [(name, address) for name in told]
    assert "If you made this" in (await portal.mail(address, "Your password has been set")).text


async def test_a_user_without_a_phone_is_asked_for_it_after_accepting_the_terms(state):
    await publish(state.portal, "2027")
    await state.imports("accounts", [account("DOC", phone="")])
    browser = await first_sign_in(state)
    assert browser.path == "/account/details"
    await browser.press("Save changes", {"Phone number": "860-555-0111"})
    assert state.rows("SELECT phone FROM accounts") == [("860-555-0111",)]


async def test_a_second_run_compares_accounts_again_and_skips_reviews(state):
    for _ in range(2):
        await state.imports("accounts", [account("DOC")])
        await state.imports("reviews", [review("DOC")])
    sent = state.rows("SELECT kind, count(*) FROM inbox WHERE kind IN ('import.accounts', 'import.reviews') GROUP BY 1")
    assert dict(sent) == {"import.accounts": 2, "import.reviews": 1}


async def test_the_pattern_for_everything_does_not_allow_an_import(state):
    state.publisher = DirectPublisher("test", state.portal.processor, state.portal.counted)
    with pytest.raises(NotAuthorised, match=r"import\.\*"):
        await state.imports("accounts", [account("DOC")])
    own = build_full_permissions("pmp")
    assert "import.accounts" in Publishers(own["publishers"], own["speaks_for"]).kinds_of("pmp")


@pytest.mark.parametrize(
    ("text", "told"),
    [
        ('date_format = "%m/%d/%y"', "four-digit year"),
        ('date_format = "%Y%Y"', "four-digit year"),
        ('[columns]\nsurname = "LNAME"', "not a column of accounts"),
        ("[columns]\nlast_name = 3", "a string"),
        ('[columns]\ntrained_on = "Trained"', "is missing Trained"),
        ('[column]\nlast_name = "LNAME"', "is not a known key"),
        ('[values]\nrole = "MD"', "must be a table"),
    ],
)
def test_a_wrong_map_stops_the_import_before_anything_is_sent(tmp_path, text, told):
    (tmp_path / "map.toml").write_text(text)
    file = spreadsheet(tmp_path / "accounts.csv", [account("DOC")])
    with pytest.raises(Malformed, match=told):
        SheetReader(ACCOUNTS, load_column_map(tmp_path / "map.toml", ACCOUNTS), UTC).survey(file)


@pytest.mark.parametrize(
    ("sheet", "row", "column"), [(ACCOUNTS, account("DOC"), "approved_on"), (REVIEWS, review("DOC"), "reviewed_at")]
)
def test_any_table_with_the_day_first_needs_a_date_format(tmp_path, sheet, row, column):
    file = spreadsheet(tmp_path / "table.csv", [row | {column: day} for day in ("4-3-2021", "25-3-2021")])
    with pytest.raises(Malformed, match=f"line 3, {column}: has the day before the month"):
        SheetReader(sheet, ColumnMap(), UTC).survey(file)


def test_a_garbled_name_is_imported_with_a_warning(tmp_path):
    file = spreadsheet(tmp_path / "accounts.csv", [account("DOC", last_name="Mu¤oz", first_name="José")])
    (batch,) = SheetReader(ACCOUNTS, ColumnMap(), UTC).batches(file)
    assert len(batch.message.rows) == 1
    assert [(warning.field, "encoding" in warning.text) for _, warning in batch.warnings] == [("last_name", True)]


@pytest.mark.parametrize(("name", "warned"), [("Kim Pe–a", ["name"]), ("Farmacia Mu¤oz", ["name"]), ("Peña Drug®", [])])
@pytest.mark.parametrize("sheet", [DISPENSERS, LICENSES], ids=lambda sheet: sheet.name)
def test_a_garbled_name_of_a_pharmacy_or_licensee_gets_a_warning(tmp_path, sheet, name, warned):
    row = sheet.batch.model_validate_json(sheet.batch.sample).rows[0]
    cells = dict(zip(sheet.header, sheet.format_row(row), strict=True)) | {"name": name}
    (batch,) = SheetReader(sheet, ColumnMap(), UTC).batches(spreadsheet(tmp_path / "table.csv", [cells]))
    assert [warning.field for _, warning in batch.warnings] == warned


@pytest.mark.parametrize("sheet", [ACCOUNTS, DELEGATES, DISPENSERS, LICENSES, REVIEWS], ids=lambda sheet: sheet.name)
def test_an_import_reads_what_an_export_writes(tmp_path, sheet):
    message = sheet.batch.model_validate_json(sheet.batch.sample.replace("Example Office", "=Example"))
    cells = dict(zip(sheet.header, sheet.format_row(message.rows[0]), strict=True))
    assert not any(cell.startswith("=") for cell in cells.values())
    (batch,) = SheetReader(sheet, ColumnMap(), UTC).batches(spreadsheet(tmp_path / "out.csv", [cells]))
    assert batch.message.model_dump() == message.model_dump()


async def test_fills_send_nothing_and_the_proof_covers_them(state):
    fill = {
        "dispenser.dea": "AB1234563", "prescription_number": "RX1", "written_on": "3/1/2021", "filled_on": "3/2/2021",
        "fill_number": "0", "quantity": "30", "days_supply": "15", "product_id": "00093005801",
        "patient.last_name": "Example", "patient.first_name": "Pat", "patient.date_of_birth": "1970-01-31",
    }  # fmt: skip
    rows = [fill, fill | {"quantity": "0"}]
    for counts in ((1, 0), (0, 1)):
        stored, repeated, reasons = await state.imports("fills", rows)
        assert ((stored, repeated), columns_of(reasons)) == (counts, {3: "quantity"})
    assert state.rows("SELECT name FROM outbox WHERE channel IN ('mail', 'event')") == []
    assert state.rows("SELECT count(*) FROM audit WHERE act = 'import.fills'") != [(0,)]
    store = state.portal.processor.store
    assert (await store.read(overview.reconcile)).is_clean
