"""Every conversion factor in ``mme.toml`` below the guideline's table gives the MME that its source states.

The expected values are worked out from the CDC's compilation of oral MME conversion factors, and from the labels of
Apadaz and Xtampza ER. Each fill is 60 units for 30 days, which is two units a day.
"""

from decimal import Decimal

import pytest

from handlers.drugs.doses import daily_dose
from handlers.drugs.ingredients import load_mme_tables
from store.dispensing.drugs import Composition, Drug

# The table and key in mme.toml, the product, and the arithmetic for one day.
FILLS = [
    ("oral", "benzhydrocodone", ("benzhydrocodone/acetaminophen", "6.12/325 mg", "tablet"), "14.9328"),  # 12.24 × 1.22
    ("oral", "dihydrocodeine", ("dihydrocodeine", "16 mg", "capsule"), "8"),  # 32 × 0.25
    ("oral", "levorphanol", ("levorphanol", "2 mg", "tablet"), "44"),  # 4 × 11
    ("oral", "meperidine", ("meperidine", "50 mg", "tablet"), "10"),  # 100 × 0.1
    ("oral", "opium", ("opium", "10 mg", "tablet"), "20"),  # 20 × 1
    ("oral", "pentazocine", ("pentazocine/naloxone", "50/0.5 mg", "tablet"), "37"),  # 100 × 0.37
    ("rectal", "hydromorphone", ("hydromorphone", "3 mg", "suppository"), "30"),  # 6 × 5
    ("rectal", "morphine", ("morphine", "10 mg", "suppository"), "20"),  # 20 × 1
    ("rectal", "opium", ("opium/belladonna", "30/16.2 mg", "suppository"), "60"),  # 60 × 1
    ("rectal", "oxymorphone", ("oxymorphone", "5 mg", "suppository"), "30"),  # 10 × 3
    ("nasal", "butorphanol", ("butorphanol", "10 mg/mL", "nasal spray"), "140"),  # 20 × 7
    ("transmucosal", "fentanyl film", ("fentanyl", "200 mcg", "buccal film"), "72"),  # 400 mcg × 0.18
    ("transmucosal", "fentanyl lozenge", ("fentanyl", "200 mcg", "lozenge"), "52"),  # 400 mcg × 0.13
    ("transmucosal", "fentanyl spray", ("fentanyl", "200 mcg", "sublingual spray"), "72"),  # 400 mcg × 0.18
    ("transmucosal", "fentanyl tablet", ("fentanyl", "200 mcg", "buccal tablet"), "52"),  # 400 mcg × 0.13
    ("transmucosal", "fentanyl troche", ("fentanyl", "200 mcg", "troche"), "52"),  # 400 mcg × 0.13
    ("oxycodone ER capsule", "9", ("oxycodone", "9 mg", "ER capsule"), "30"),  # 20 mg of the salt × 1.5
    ("oxycodone ER capsule", "13.5", ("oxycodone", "13.5 mg", "ER capsule"), "45"),  # 30 × 1.5
    ("oxycodone ER capsule", "18", ("oxycodone", "18 mg", "ER capsule"), "60"),  # 40 × 1.5
    ("oxycodone ER capsule", "27", ("oxycodone", "27 mg", "ER capsule"), "90"),  # 60 × 1.5
    ("oxycodone ER capsule", "36", ("oxycodone", "36 mg", "ER capsule"), "120"),  # 80 × 1.5
]


@pytest.mark.parametrize(("table", "key", "composition", "expected_mme"), FILLS)
def test_a_fill_has_the_mme_of_its_source(table, key, composition, expected_mme):
    drug = Drug("999010001", "Made-up", "", "", "over_48_hours", True, Composition(*composition))
    assert daily_dose(drug, "60", "", 30).mme == Decimal(expected_mme)


def test_every_factor_has_a_fill():
    tables = {name: table for name, table in load_mme_tables().items() if isinstance(table, dict)}
    tables |= tables.pop("as_salt")
    entries = {(name, key) for name, table in tables.items() for key in table}
    assert entries == {(table, key) for table, key, _, _ in FILLS}
