"""The table of monitored drugs (rule 44)."""

from datetime import UTC, datetime
from pathlib import Path

import pytest

from handlers.dispensing.checks.exemptions import is_reportable
from handlers.drugs.ndc_codes import normalize_product_code
from handlers.drugs.table import CSV_COLUMNS, DrugFiles
from handlers.program.policy import Policy
from messages.errors import Invalid
from store.contract import Transaction
from store.dispensing import drugs
from store.dispensing.drugs import Drug
from tests.helpers.databases import sqlite_with_tables
from tests.helpers.drug_table import put_drugs, read_drugs

SAMPLES = Path(__file__).parents[3] / "samples" / "drugs"
DRUGS = Path(__file__).parents[4] / "frontends" / "cli" / "example_drugs.csv"
HEADER = ",".join(CSV_COLUMNS)
NOW = datetime(2026, 6, 15, 15, 0, tzinfo=UTC)


def lines(name: str) -> list[str]:
    return (SAMPLES / name).read_text().splitlines(keepends=True)


def test_rule_44_monitored_drugs_are_found_in_the_fda_directory() -> None:
    """Schedules II to V, gabapentin over 48 hours, and naloxone, but not for animals."""
    found = {drug.ndc: drug for drug in read_drugs(lines("product.txt"))}
    assert sorted(found) == ["099910002", "999010001", "999010003", "999010004"]
    assert (found["999010001"].schedule, found["999010001"].drug_class) == ("II", "opioid")
    assert (found["099910002"].schedule, found["099910002"].drug_class) == ("IV", "benzodiazepine")
    assert (found["999010003"].schedule, found["999010003"].monitoring) == ("", "over_48_hours")
    rescue = found["999010004"]
    assert (rescue.monitoring, rescue.drug_class, rescue.for_animals) == ("any_supply", "", False)


def test_rule_44_an_opioid_with_an_antagonist_in_it_is_an_opioid() -> None:
    """Such as buprenorphine with naloxone."""
    header = "PRODUCTNDC\tPROPRIETARYNAME\tSUBSTANCENAME\tPHARM_CLASSES\tDEASCHEDULE\n"
    classes = "Opioid Antagonist [EPC],Partial Opioid Agonist [EPC]"
    row = f"99901-0007\tEXAMPLE\tBUPRENORPHINE; NALOXONE\t{classes}\tCIII\n"
    (drug,) = read_drugs([header, row])
    assert (drug.schedule, drug.drug_class, drug.monitoring, drug.for_animals) == (
        "III",
        "opioid",
        "over_48_hours",
        True,
    )


@pytest.mark.parametrize("flags", ["NE", "EN"])
def test_rule_44_the_current_listing_applies_across_the_files_of_a_load(flags: str) -> None:
    header = "PRODUCTNDC\tPROPRIETARYNAME\tSUBSTANCENAME\tDEASCHEDULE\tNDC_EXCLUDE_FLAG\n"
    schedules = {"N": "CIV", "E": "CIII"}
    files = DrugFiles()
    for flag in flags:
        files.read([header, f"99901-0007\tEXAMPLE\tEXAMPLAMINE\t{schedules[flag]}\t{flag}\n"])
    assert files.products["999010007"].schedule == "IV"
    assert any("listed twice" in remark.text for remark in files.remarks)


@pytest.mark.parametrize(("product_type", "is_judged"), [("HUMAN OTC DRUG", True), ("HUMAN PRESCRIPTION DRUG", False)])
def test_rule_44_an_over_the_counter_kit_is_not_monitored(product_type: str, is_judged: bool) -> None:
    header = "PRODUCTNDC\tPRODUCTTYPENAME\tPROPRIETARYNAME\tNONPROPRIETARYNAME\tDEASCHEDULE\n"
    files = DrugFiles()
    files.read([header, f"99901-0007\t{product_type}\tFirst Aid Kit\tFirst Aid Kit\t\n"])
    assert ("999010007" in files.unmonitored) is is_judged


def test_rule_44_a_package_has_the_data_of_its_product() -> None:
    """Packages of other products are left out."""
    known = {drug.ndc: drug for drug in read_drugs(lines("product.txt"))}
    packages = {drug.ndc: drug for drug in read_drugs(lines("package.txt"), known)}
    assert sorted(packages) == ["09991000201", "99901000110"]
    assert packages["99901000110"].schedule == "II"


def test_rule_44_the_table_of_the_demo_has_every_schedule() -> None:
    found = list(read_drugs(DRUGS.read_text().splitlines()))
    assert {drug.schedule for drug in found} == {"", "II", "III", "IV", "V"}
    assert {(drug.monitoring, drug.for_animals) for drug in found} == {("over_48_hours", True), ("any_supply", False)}


@pytest.mark.parametrize(
    ("line", "column"),
    [
        ("12,NAME,II,,over_48_hours,yes", "ndc"),
        ("00093-0058,,II,,over_48_hours,yes", "name"),
        ("00093-0058,NAME,VI,,over_48_hours,yes", "schedule"),
        ("00093-0058,NAME,II,,sometimes,yes", "monitoring"),
        ("00093-0058,NAME,II,,any_supply,maybe", "for_animals"),
        ("00093-0058,NAME,II", "columns"),
    ],
)
def test_rule_44_an_error_names_line_and_column(line: str, column: str) -> None:
    with pytest.raises(Invalid) as raised:
        list(read_drugs([HEADER, "00093-0058,NAME,II,opioid,over_48_hours,yes", line]))
    assert raised.value.field == f"line 3, {column}"


def test_rule_44_all_faulty_lines_are_reported() -> None:
    """After twenty, only their number."""
    good = "00093-0058,NAME,II,opioid,over_48_hours,yes"
    with pytest.raises(Invalid) as raised:
        list(
            read_drugs(
                [HEADER, good, "", "0093005801,NAME,II,,any_supply,yes", good, "0093-0058-01,,II,,any_supply,yes"]
            )
        )
    assert [fault.field for fault in raised.value.faults] == ["line 4, ndc", "line 6, name"]
    assert raised.value.text.startswith("line 4, ndc: must be an NDC of 11 digits")
    with pytest.raises(Invalid, match=r"line 21, .* And 3 more\.$"):
        list(read_drugs([HEADER, *["none"] * 23]))


def test_rule_44_an_open_quotation_mark_is_reported() -> None:
    with pytest.raises(Invalid, match="quotation mark"):
        list(read_drugs([HEADER, '00093-0058,"NAME', *["x" * 1000] * 200]))


def test_rule_44_a_file_of_another_kind_is_refused() -> None:
    """There are three known headers."""
    for header in ("", "a,b,c", "PRODUCTNDC\tNAME"):
        with pytest.raises(Invalid):
            list(read_drugs([header]))


@pytest.mark.parametrize(
    ("text", "digits"),
    [
        ("0093-0058", "000930058"),
        ("99901-001", "999010001"),
        ("99901-0001", "999010001"),
        ("1-2", None),
        ("ab-1", None),
    ],
)
def test_rule_44_a_product_code_has_nine_digits(text: str, digits: str | None) -> None:
    """Zeros are added before each group, as in an NDC."""
    assert normalize_product_code(text) == digits


@pytest.mark.parametrize(
    ("monitoring", "days", "is_animal", "reportable"),
    [
        ("over_48_hours", 2, False, False),
        ("over_48_hours", 3, False, True),
        ("over_48_hours", 0, False, True),
        ("over_48_hours", 3, True, False),
        ("any_supply", 1, False, True),
        ("any_supply", 30, True, False),
    ],
)
def test_rule_44_what_must_be_reported(monitoring: str, days: int, is_animal: bool, reportable: bool) -> None:
    """Two days are not over 48 hours. An unknown number of days is not short."""
    drug = Drug("999010001", "EXAMPLE", "", "", monitoring, False)  # type: ignore[arg-type]
    assert is_reportable(drug, days_supply=days, is_animal=is_animal, policy=Policy()) is reportable


async def test_rule_44_a_package_is_found_before_its_product(tmp_path: Path) -> None:
    """Without a table the result is None."""
    store = await sqlite_with_tables(tmp_path / "pmp.db")
    product = Drug("999010001", "PRODUCT", "II", "", "over_48_hours", True)
    package = Drug("99901000120", "PACKAGE", "III", "", "over_48_hours", True)
    asked = ["99901000120", "99901000121", "12345678901"]
    try:
        assert await store.read(lambda tx: drugs.load_by_ndc(tx, asked)) is None

        async def put(tx: Transaction) -> None:
            await put_drugs(tx, [product, package], now=NOW)

        await store.write(put)
        found = await store.read(lambda tx: drugs.load_by_ndc(tx, asked))
        assert found == {"99901000120": package, "99901000121": product}
        assert await store.read(lambda tx: drugs.load_by_ndc(tx, ["12345678901"])) == {}
    finally:
        await store.close()
