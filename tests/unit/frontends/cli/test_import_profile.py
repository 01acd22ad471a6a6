"""What an import says about its rows, and when it stops."""

import io
import random
import sys
from datetime import UTC, date, datetime, timedelta
from itertools import cycle

import pytest

from frontends.cli.app import WrongUse
from frontends.cli.importing import commands
from frontends.cli.importing.run import Options
from frontends.data_import import batches, fill_statistics
from frontends.data_import.batches import SheetReader
from frontends.data_import.fills import FillReader
from frontends.data_import.job import ImportJob
from handlers.data_import.fills import read_fills
from handlers.program.policy import Policy
from messages.errors import FieldFault, Malformed
from messages.history import Animal, Period
from messages.import_ import ImportedRows, RefusedRow
from messages.sheets.column_map import ColumnMap
from messages.sheets.tables import ACCOUNTS
from tests.helpers import asap_files
from tests.helpers.asap_writer import write_transaction
from tests.helpers.databases import sqlite_store
from tests.helpers.fill_extracts import Switch
from tests.helpers.people import PRESCRIBER, open_account
from tests.helpers.records import OPIOID, know_drugs
from tests.helpers.vendor import PHARMACY, account, rows_in, spreadsheet
from tests.unit.frontends.cli.importing_state import state

__all__ = ["state"]  # a fixture

DATES = ("written_on", "filled_on", "patient.date_of_birth")
OWNERS = ("Quillfeather", "Marsh", "Tolliver")
MADE = datetime(2025, 12, 1, tzinfo=UTC)


def fill(number, changed=()):
    filled = date(2024, 1, 13) + timedelta(days=number % 300)
    return {
        "dispenser.dea": ("AB1234563", "FE1234563")[number % 2], "prescription_number": f"RX{number}",
        "written_on": str(filled - timedelta(days=1)), "filled_on": str(filled), "fill_number": "0",
        "refills_authorized": "1", "product_id": OPIOID, "quantity": "30", "days_supply": "15",
        "patient.last_name": f"Quillfeather{number}", "patient.first_name": "Robin",
        "patient.date_of_birth": "1970-01-31", "patient.gender": "F", "patient.address": "1 Example Street",
        "patient.city": "Hartford", "patient.state": "CT", "patient.zip": "06103", "patient.species": "",
        "patient.animal_name": "", "partial_fill": "", "prescriber.dea": "AS1234563", "prescriber.last_name": "Birch",
        "prescriber.first_name": "Kim", "payment_type": "04",
    } | dict(changed)  # fmt: skip


def fills(count, changed=()):
    return [fill(number, changed) for number in range(count)]


def renamed(rows, ours, theirs):
    return [{theirs if name == ours else name: text for name, text in row.items()} for row in rows]


@pytest.fixture
def site(state):
    return state


async def runs(site, rows, what="fills", **options):
    """Return the exit code, and the JSON or the text that is printed."""
    file = spreadsheet(site.folder / "extract.csv", rows) if isinstance(rows, list) else rows
    options = {"json": True} | options
    flags = {"extracted_at": MADE.isoformat()} if what == "fills" else {}
    code = await getattr(commands, what)(file, **flags, options=Options(why="The switch", **options))
    return code, site._printed() if options["json"] else "".join(site.capsys.readouterr())


def cells(told):
    return {
        each["column"]: (each["understood"], each["empty"], each["unusable"]) for each in told["profile"]["columns"]
    }


def faults(told):
    return {
        (each["column"], each["is_refused"], each["first_line"], each["rows"]) for each in told["profile"]["faults"]
    }


def stopped(told):
    return {stop["column"] for stop in told["stops"]}


async def test_a_dry_run_and_the_import_have_the_same_profile_except_for_unknown_drugs(site):
    await know_drugs(site.portal.processor.store)
    changes = [
        {"days_supply": "300"}, {"days_supply": "30 days"}, {"days_supply": ""}, {"quantity": "0"}, {"patient.zip": "6103"},
        {"patient.species": "02", "patient.animal_name": "Rex"}, {"product_id": "12345678901", "filled_on": "2024-04-01"},
        {"days_supply": "400", "patient.last_name": "QUILLFEATHER0"},
    ]  # fmt: skip
    rows = [fill(number, changed) for number, changed in enumerate(changes)]
    (_, tried), (code, told) = await runs(site, rows, dry_run=True), await runs(site, rows)
    assert (code, told["stored"], told["refused"], told["profile"]["warned_rows"]) == (1, 6, 2, 3)
    assert [cells(told)[name] for name in ("days_supply", "quantity", "patient.zip", "partial_fill")] == [
        (4, 1, 1), (6, 0, 1), (6, 0, 1), (0, 6, 0),
    ]  # fmt: skip
    assert "status" not in cells(told)
    assert faults(told) == {
        ("days_supply", False, 3, 1), ("days_supply", False, 4, 1), ("days_supply", False, 9, 1),
        ("quantity", True, 5, 1), ("patient.zip", True, 6, 1),
    }  # fmt: skip
    assert told["profile"]["fills"] == {
        "first_day": "2024-01-13", "last_day": "2024-04-01", "for_animals": 1, "unknown_drugs": 1,
        "pharmacies": {"number": 2, "is_estimate": False}, "patients": {"number": 4, "is_estimate": False},
        "months": {"2024-01": 5, "2024-02": 0, "2024-03": 0, "2024-04": 1},
    }  # fmt: skip
    assert (await runs(site, rows))[1]["profile"] == told["profile"]
    told["profile"]["fills"]["unknown_drugs"] = None
    assert tried["profile"] == told["profile"]
    stored = dict(site.rows("SELECT prescription_number, warnings FROM dispensations WHERE warnings <> ''"))
    # Only the drug table shows the last two: a supply that need not be reported, and the unknown drug.
    assert stored == {"RX1": "R12", "RX2": "R14", "RX7": "R12", "RX5": "R28", "RX6": "R09"}


async def test_drugs_are_not_checked_without_a_drug_table(site):
    code, told = await runs(site, fills(3))
    assert (code, faults(told), told["profile"]["fills"]["unknown_drugs"]) == (0, set(), None)


async def test_the_text_fits_a_narrow_ascii_terminal_and_has_no_patient(site, monkeypatch):
    rows = renamed([*fills(3), fill(100, {"patient.gender": "Quillfeather"})], "patient.animal_name", "Animal Name")
    screen = io.TextIOWrapper(io.BytesIO(), encoding="ascii", write_through=True)
    with monkeypatch.context() as patch:
        patch.setenv("COLUMNS", "30")
        patch.setattr(sys, "stdout", screen)
        await runs(site, [row | {"Größe": "1"} for row in rows], dry_run=True, json=False)
    text = screen.buffer.getvalue().decode()
    assert f"2024-01 3 {'#' * 20}\n2024-02 to 2024-03 no fills\n2024-04 1 {'#' * 7}\n" in text
    assert "4 read = 3 valid + 1 with warnings + 0 rejected" in text
    assert "Empty in every row: patient.species, partial_fill\n" in text
    assert '"patient.animal_name" = "Animal Name"' in text
    assert "Unknown drugs: not checked" in text
    assert not any(value in text for value in ("Quillfeather", "Robin", "1970", "06103"))


@pytest.mark.long
@pytest.mark.parametrize(
    ("column", "wrong", "right"),
    [
        ("written_on", "02.01.2024", ""),
        ("patient.gender", "Lady", "F"),
        ("patient.species", "Biped", "01"),
        ("status", "Dispensed", "new"),
        ("days_supply", "30 days", "30"),
        ("days_supply", "", "30"),
        ("patient.animal_name", "Wombat Standard", ""),
    ],
)
async def test_a_wrong_column_stops_the_import_and_the_named_line_repairs_it(site, column, wrong, right):
    rows = fills(5, {column: wrong})
    code, told = await runs(site, rows)
    assert (code, stopped(told), told["read"], site.publisher.kinds) == (1, {column}, 0, [])
    assert not wrong or wrong not in str(told)
    assert (await runs(site, rows, dry_run=True))[1]["stops"] == told["stops"]
    line = told["stops"][0]["mapping"][0].replace("TEXT IN LINE 2", wrong)
    (columns := site.folder / "map.toml").write_text(f'{line.rpartition("= ")[0]}= "{right}"' if right else line)
    code, told = await runs(site, rows, columns=columns)
    assert (code, told["stored"], faults(told), told["profile"]["fills"]["for_animals"]) == (0, 5, set(), 0)


async def test_one_flag_accepts_one_column_by_either_name(site):
    rows = renamed(fills(3, {"payment_type": "Cash", "patient.gender": "Lady"}), "payment_type", "Pay")
    (columns := site.folder / "map.toml").write_text('[columns]\npayment_type = "Pay"')
    code, said = await runs(site, rows, columns=columns, accept_column=("pay",), json=False)
    assert (code, "--accept-column patient.gender" in said, "--accept-column payment_type" in said) == (1, True, False)
    code, told = await runs(site, rows, columns=columns, accept_column=("payment_type", "patient.gender"))
    assert (code, told["stored"], cells(told)["payment_type"]) == (0, 3, (0, 0, 3))
    with pytest.raises(WrongUse, match="paymnet is not a column"):
        await runs(site, rows, accept_column=("paymnet",))


@pytest.mark.long
@pytest.mark.parametrize(("wrong", "stops"), [(range(60, 200), {"days_supply"}), (range(60), set()), ([199], set())])
async def test_a_sorted_file_is_judged_by_all_its_parts(site, monkeypatch, wrong, stops):
    monkeypatch.setattr(batches, "_SAMPLE_ROWS", 50)
    rows = [fill(number, {"days_supply": "x"} if number in wrong else {}) for number in range(200)]
    _, told = await runs(site, rows, dry_run=True)
    assert (stopped(told), faults(told)) == (stops, {("days_supply", False, wrong[0] + 2, len(wrong))})


@pytest.mark.long
@pytest.mark.parametrize(
    "rows",
    [
        fills(1, {"patient.zip": "none"}),
        fills(6, {"patient.animal_name": "Rex", "patient.last_name": "Alder"}),
        fills(6, {"patient.animal_name": "Bella", "patient.species": "02"}),
        [fill(number, {"patient.animal_name": name}) for number, name in enumerate(["Rex", "Bella", "Tom"] * 4)],
        fills(6, {"product_id": "00093-0058-01"}),
        fills(6, {"status": "void", "days_supply": ""}),
    ],
    ids=["one row", "one pet", "declared animals", "no species", "hyphens", "voids"],
)
async def test_a_rightly_mapped_file_does_not_stop(site, rows):
    code, told = await runs(site, rows, dry_run=True)
    assert (code, stopped(told)) == (0, set())


async def test_refused_rows_can_be_imported_again_when_only_some_are_corrected(site):
    _, told = await runs(site, [fill(number, {"quantity": "0"} if number < 4 else {}) for number in range(10)])
    first, *others = rows_in(told["refused_files"][0])
    _, told = await runs(site, [first | {"quantity": "5"}, *others])
    assert (stopped(told), told["stored"], told["refused"]) == (set(), 1, 3)


async def test_an_asap_file_has_a_profile_and_can_stop(site):
    file = site.folder / "old.dat"
    for wrong, stops in ((1, []), (4, [("days_supply", [])])):
        days = {"DSP03": "20240501", "DSP05": "20240502", "DSP17": ""}
        records = [asap_files.record(days | {"DSP02": f"RX{n}", "DSP10": "x" if n < wrong else "5"}) for n in range(5)]
        file.write_bytes(write_transaction("4.2", "OLD", MADE, [(asap_files.PHARMACY, records)]))
        _, told = await runs(site, file)
        assert [(stop["column"], stop["mapping"]) for stop in told["stops"]] == stops
        assert (cells(told)["days_supply"], told["profile"]["fills"]["months"]) == (
            (5 - wrong, 0, wrong),
            {"2024-05": 5},
        )


async def test_other_tables_have_a_profile_with_the_workers_refusals_and_can_stop(site):
    rows = [account("A"), account("B", email="a@example.org"), account("C", approved_on="soon"), account("D", role="")]
    _, told = await runs(site, rows, "accounts")
    assert [cells(told)[name] for name in ("email", "approved_on", "role")] == [(1, 0, 1), (2, 0, 1), (2, 1, 0)]
    refusals = {("email", True, 3, 1), ("approved_on", True, 4, 1), ("role", True, 5, 1)}
    assert faults(told) == refusals | {("csp_number", False, 2, 1)}  # the site has no licenses
    _, told = await runs(site, [account(name, state="Approved") for name in "EFG"], "accounts")
    assert "active, deactivated" in told["stops"][0]["mapping"][0]
    _, told = await runs(site, renamed([account(name) for name in "EFG"], "csp_number", "CSP Numbr"), "accounts")
    assert '[columns]\n"csp_number" = "CSP Numbr"' in told["stops"][0]["mapping"]


def test_warnings_of_the_command_and_of_the_workers_are_counted_and_listed(tmp_path):
    reader, file = SheetReader(ACCOUNTS, ColumnMap(), UTC), spreadsheet(tmp_path / "a.csv", list(map(account, "ABC")))
    (batch,) = reader.batches(file)
    batch.warnings = [(origin, FieldFault("phone", "not_valid", "is left out")) for origin in batch.origins[1:]]
    result = ImportedRows(
        seq=1, stored=2, repeated=0, refused=(RefusedRow(row=2, field="email", text="is taken"),),
        warnings=(RefusedRow(row=0, field="csp_number", text="does not match any license"),),
    )  # fmt: skip
    outcome = ImportJob("accounts", tmp_path)
    outcome.record_batch(batch, result)
    assert [(row["warning_line"], row["warning"]) for row in rows_in(tmp_path / "warnings-accounts-1.csv")] == [
        ("2", "csp_number: does not match any license"), ("3", "phone: is left out"),
    ]  # fmt: skip
    assert outcome.profile.warned_rows == 2


@pytest.mark.long
def test_many_patients_are_estimated_in_bounded_memory():
    patients = fill_statistics._Distinct()
    for first in range(0, 90_000, 2500):
        patients.add({f"P{number}" for number in range(first, first + 5000)})
    assert patients.count() == fill_statistics.DistinctCount(pytest.approx(92_500, rel=0.03), is_estimate=True)
    assert len(patients._hashes) <= fill_statistics._HASHES_MAX


# Each of these spoils the rows or the file, and returns the names of which the output must have one.


def filler(chance, rows, file):
    column = chance.choice(["patient.animal_name", "patient.species", "partial_fill"])
    word, share = chance.choice(["Unspecified", "~", "\\N", "#N/A", "NULL", "Not Recorded"]), chance.choice([0.2, 1])
    spreadsheet(file, [row | {column: row[column] or word} if chance.random() < share else row for row in rows])
    return {column}


def shifted(chance, rows, file):
    names = list(rows[0])
    place = chance.randrange(len(names) - 1)
    moved = dict(zip(names[place + 1 :], names[place:], strict=False))
    spreadsheet(file, [row | {names[place]: ""} | {to: row[name] for to, name in moved.items()} for row in rows])
    return set(names[place:])


def misnamed(chance, rows, file):
    column = chance.choice(list(rows[0]))
    spreadsheet(file, renamed(rows, column, chance.choice([f"{column}s", column[:-1], f"x_{column}"])))
    return {column}


def swapped(chance, rows, file):
    types = [
        DATES, ("quantity", "days_supply", "fill_number"), ("patient.last_name", "patient.city", "prescriber.last_name"),
        ("dispenser.dea", "prescriber.dea"), ("patient.gender",), ("product_id",), ("patient.zip",),
    ]  # fmt: skip
    first, second = map(chance.choice, chance.sample(types, 2))
    spreadsheet(file, [row | {first: row[second], second: row[first]} for row in rows])
    return {first, second}


def cut(chance, rows, file):
    lines = spreadsheet(file, rows).read_text().splitlines()
    last = chance.randrange(1, len(lines))
    file.write_text("\n".join([*lines[:last], lines[last][: chance.randrange(1, len(lines[last]) - 2)]]))
    return {f"line {last + 1}"}


def other_dates(chance, rows, file):
    form = chance.choice(["%m/%d/%Y", "%d/%m/%Y", "%d.%m.%Y", "%d-%b-%y", "%m/%d/%y", "%Y%m%d", "%B %d, %Y"])
    columns = chance.sample(DATES, chance.randint(1, 3))
    spreadsheet(file, [row | {name: date.fromisoformat(row[name]).strftime(form) for name in columns} for row in rows])
    return set(columns)


def stored_rows(file):
    """Return what the workers would store of each fill, without its original text and its warnings."""
    read = [
        read_fills(batch.message, MADE, Policy()) for batch in FillReader(ColumnMap(), Policy(), MADE).batches(file)
    ]
    contents = (content for batch in read for each in batch.runs for content in each.contents)
    return [content._replace(original="", warnings="", species=content.species == "02") for content in contents]


async def histories(content, folder):
    """Import an extract into a new store. Return what a doctor then reads about each person, and about Rex."""
    folder.mkdir()
    async with sqlite_store(folder / "pmp.db") as store:
        await know_drugs(store)
        await open_account(store, "ADA", PRESCRIBER, dea="AS1234563")
        switch, period = Switch(store, folder), Period(from_on=date(2024, 1, 1), to_on=date(2024, 12, 31))
        await switch.imports(content)
        patients = [*((name, None) for name in OWNERS), (OWNERS[0], Animal(name="Rex"))]
        answers = [
            await switch.office.ask("ADA", "Robin", name, "1970-01-31", animal=animal, period=period)
            for name, animal in patients
        ]
    return [answer.report.model_dump(exclude={"report_id", "request_id"}) for answer in answers]


@pytest.mark.parametrize("spoil", [filler, shifted, misnamed, swapped, cut, other_dates])
@pytest.mark.long
async def test_a_spoiled_extract_gives_the_same_histories_or_is_named(site, spoil):
    file = site.folder / "spoiled.csv"
    for seed in range(25):
        chance = random.Random(seed)
        numbers = chance.sample(range(1000), chance.randint(8, 30))
        rows = [fill(number, {"patient.last_name": name}) for number, name in zip(numbers, cycle(OWNERS))]
        rows[0] |= {"patient.species": "02", "patient.animal_name": "Rex", "partial_fill": "1"}
        code, told = await runs(site, spreadsheet(file, rows), dry_run=True)
        assert (code, stopped(told), faults(told), told["profile"]["ignored"]) == (0, set(), set(), {})
        clean, clean_rows, names = file.read_bytes(), stored_rows(file), spoil(chance, rows, file)
        try:
            _, told = await runs(site, file, dry_run=True)
        except Malformed as error:
            named = {name for name in names if name in error.text.partition("The header must include")[0]}
        else:
            named = {name for column, _, line, _ in faults(told) for name in (column, f"line {line}")}
            named |= set(told["profile"]["ignored"].values())
        if not names & named:
            assert stored_rows(file) == clean_rows, seed
            expected = await histories(clean, site.folder / f"clean-{seed}")
            assert sum(len(report["fills"]) for report in expected) == len(rows), seed
            assert await histories(file.read_bytes(), site.folder / f"spoiled-{seed}") == expected, seed


async def test_a_name_counts_once_however_it_is_typed(site):
    names = ("Peña", "PEN\u0303A", "Pena.", "\uff30\uff45\uff4e\uff41")
    _, told = await runs(site, [fill(no, {"patient.last_name": name}) for no, name in enumerate(names)], dry_run=True)
    assert told["profile"]["fills"]["patients"]["number"] == 1


def named_by(*numbers):
    known = {"dea": "AB1234563", "npi": "1234567893", "ncpdp": "0700004"}
    return {f"dispenser.{kind}": number if kind in numbers else "" for kind, number in known.items()}


async def test_a_registered_pharmacy_counts_once_under_all_its_numbers(site):
    await site.imports("dispensers", [PHARMACY | {"npi": "1234567893", "ncpdp": "0700004"}])
    rows = [fill(no, named_by(kind)) for no, kind in enumerate(("dea", "npi", "ncpdp"))] + [fill(5)]
    for repeated in (0, 4):
        _, told = await runs(site, rows)
        assert (told["repeated"], told["profile"]["fills"]["pharmacies"]["number"]) == (repeated, 2)


@pytest.mark.parametrize(("status", "pharmacies"), [("new", 1), ("void", 2)])
async def test_without_the_register_a_fill_with_several_numbers_joins_them(site, status, pharmacies):
    rows = [fill(0, named_by("npi")), fill(1, named_by("ncpdp")), fill(2, named_by("dea", "npi", "ncpdp"))]
    rows[2]["status"] = status
    _, told = await runs(site, rows, dry_run=True)
    assert told["profile"]["fills"]["pharmacies"]["number"] == pharmacies


NO_NAMES = ("N/A", "n/a", "#N/A", "N.A.", "\\N", "<NA>", "(null)", "-", "?", "0", "Unknown", "Not provided")
NAMES = (("Na", "Null"), ("Null", "Na"), ("Nan", "Blank"), ("N", "Nil"), ("Nona", "Unkel"), ("娜", "李"))


@pytest.mark.parametrize("column", ["first_name", "last_name"])
async def test_an_account_with_a_placeholder_as_its_name_is_refused(site, column):
    rows = [account(f"P{no}", **{column: text}) for no, text in enumerate(NO_NAMES)]
    rows += [account(f"R{no}", first_name=first, last_name=last) for no, (first, last) in enumerate(NAMES)]
    _, told = await runs(site, rows, "accounts", accept_column=(column,))
    assert (told["stored"], told["refused"]) == (len(NAMES), len(NO_NAMES))
    assert (column, True, 2, len(NO_NAMES)) in faults(told)


@pytest.mark.parametrize("column", ["patient.first_name", "patient.last_name"])
async def test_a_fill_with_a_placeholder_as_its_name_is_stored_with_a_warning(site, column):
    names = [{column: text} for text in NO_NAMES]
    names += [{"patient.first_name": first, "patient.last_name": last} for first, last in NAMES]
    rows = [fill(no, changed) for no, changed in enumerate(names)]
    assert stopped((await runs(site, rows))[1]) == {column}
    _, told = await runs(site, rows, accept_column=(column,))
    assert (told["stored"], faults(told)) == (len(rows), {(column, False, 2, len(NO_NAMES))})
    assert site.rows("SELECT count(*) FROM dispensations WHERE warnings = 'R27'") == [(len(NO_NAMES),)]


@pytest.mark.parametrize("word", ["NA", "NULL"])
async def test_a_word_that_may_be_a_name_is_none_in_both_columns(site, word):
    _, told = await runs(site, [account("A", first_name=word, last_name=word)], "accounts", dry_run=True)
    assert faults(told) == {("first_name", True, 2, 1), ("last_name", True, 2, 1)}


@pytest.mark.parametrize("dry_run", [True, False])
async def test_a_table_of_dispensers_needs_no_column_for_the_email_address(site, dry_run):
    pharmacy = {name: text for name, text in PHARMACY.items() if name != "contact_email"}
    code, output = await runs(site, [pharmacy], "dispensers", dry_run=dry_run)
    assert (code, output["stored"], stopped(output)) == (0, 1, set())


async def test_a_dea_number_may_have_a_digit_in_second_place(site):
    code, output = await runs(site, [PHARMACY | {"dea": "F31234563"}], "dispensers")
    assert (code, faults(output)) == (0, set())
    code, output = await runs(site, fills(2, {"dispenser.dea": "F31234563", "prescriber.dea": "B61234563"}))
    assert (code, faults(output)) == (0, set())


@pytest.mark.parametrize("ingredients_column", [{}, {"ingredients": ""}])
async def test_compounds_without_ingredients_name_that_column(site, ingredients_column):
    compound = {"product_qualifier": "06", "product_id": "99999123456"} | ingredients_column
    code, output = await runs(site, fills(4, compound))
    assert (code, stopped(output), faults(output)) == (1, {"ingredients"}, {("ingredients", False, 2, 4)})
    assert output["stops"][0]["mapping"] == ['[columns]\n"ingredients" = "THEIR COLUMN"']
    assert (cells(output)["product_qualifier"], cells(output)["ingredients"]) == ((4, 0, 0), (0, 4, 0))
    for column, expected in (("product_qualifier", 1), ("ingredients", 0)):
        code, _ = await runs(site, fills(4, compound), accept_column=(column,))
        assert code == expected


async def test_each_ignored_column_is_named_once(site):
    _, output = await runs(site, fills(2, {"Clerk": "A", "Till": "4", "sold on date": ""}), json=False, dry_run=True)
    assert "Ignored: Clerk, Till" in output
    assert (output.count("Clerk"), output.count("Till")) == (1, 1)
