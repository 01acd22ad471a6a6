"""Find real NDCs for the stories in the FDA's files. Doses come from the labels and the CDC's factors, never from the product."""

import csv
import io
import zipfile
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

DIRECTORY, BULK_INGREDIENTS = "ndctext.zip", "ndc_unfinished.zip"


class Drug(NamedTuple):
    """A drug as the directory describes it. ``mme`` is that of one unit, by the CDC's guideline of 2022."""

    substance: str
    form: str
    strength: str
    unit: str = "mg/1"
    mme: float = 0


Packages = Mapping[Drug, Sequence[str]]

OXYCODONE = {mg: Drug("OXYCODONE HYDROCHLORIDE", "TABLET", str(mg), mme=1.5 * mg) for mg in (5, 10, 15, 20, 30)}
MORPHINE_ER = {
    mg: Drug("MORPHINE SULFATE", "TABLET, FILM COATED, EXTENDED RELEASE", str(mg), mme=mg) for mg in (15, 30, 60)
}
HYDROCODONE = {
    mg: Drug("HYDROCODONE BITARTRATE; ACETAMINOPHEN", "TABLET", f"{mg}; 325", "mg/1; mg/1", mg) for mg in (5, 7.5, 10)
}
TRAMADOL = Drug("TRAMADOL HYDROCHLORIDE", "TABLET", "50", mme=10)
HYDROMORPHONE = Drug("HYDROMORPHONE HYDROCHLORIDE", "TABLET", "4", mme=20)
FENTANYL = {mcg: Drug("FENTANYL", "PATCH, EXTENDED RELEASE", str(mcg), "ug/h", 2.4 * mcg * 3) for mcg in (25, 50)}
METHADONE = Drug("METHADONE HYDROCHLORIDE", "TABLET", "10", mme=47)
METHADONE_LIQUID = Drug("METHADONE HYDROCHLORIDE", "CONCENTRATE", "10", "mg/mL", 47)
BUPRENORPHINE = Drug("BUPRENORPHINE HYDROCHLORIDE", "TABLET", "8")
BENZODIAZEPINES = (
    Drug("ALPRAZOLAM", "TABLET", ".5"),
    Drug("LORAZEPAM", "TABLET", "1"),
    Drug("CLONAZEPAM", "TABLET", "1"),
    Drug("DIAZEPAM", "TABLET", "5"),
)
METHYLPHENIDATE = Drug("METHYLPHENIDATE HYDROCHLORIDE", "TABLET", "10")
OTHERS = (
    METHYLPHENIDATE,
    Drug("ZOLPIDEM TARTRATE", "TABLET", "5"),
    Drug("GABAPENTIN", "CAPSULE", "300"),
    Drug("PREGABALIN", "CAPSULE", "75"),
)
INSULIN = Drug("INSULIN GLARGINE", "INJECTION, SOLUTION", "100", "[iU]/mL")
TESTOSTERONE_POWDER = Drug("TESTOSTERONE", "POWDER", "1", "kg/kg")
DIABETES_SUPPLY = Drug("", "", "")
_DEVICES = (
    "00193727735", "53885024450", "65702040810", "65702071210", "99073070827", "56151146004", "08290320122",
    "57599000101", "08627005303",
)  # fmt: skip
"""Test strips, pen needles and glucose sensors. The directory has no devices."""
_LISTED = (
    *OXYCODONE.values(), *MORPHINE_ER.values(), *HYDROCODONE.values(), *FENTANYL.values(), *BENZODIAZEPINES, *OTHERS,
    TRAMADOL, HYDROMORPHONE, METHADONE, METHADONE_LIQUID, BUPRENORPHINE, INSULIN,
)  # fmt: skip


def packages_in(folder: Path) -> Packages:
    """Return the NDCs of all packages of each drug, whoever makes it."""
    return {
        **_packages(folder / DIRECTORY, "", _LISTED),
        **_packages(folder / BULK_INGREDIENTS, "unfinished_", [TESTOSTERONE_POWDER]),
        DIABETES_SUPPLY: _DEVICES,
    }


def _packages(archive: Path, prefix: str, drugs: Sequence[Drug]) -> Packages:
    by_description = {drug[:4]: drug for drug in drugs}
    by_product, found = {}, defaultdict(set)
    for row in _rows(archive, f"{prefix}product.txt"):
        description = (
            row["SUBSTANCENAME"],
            row["DOSAGEFORMNAME"],
            row["ACTIVE_NUMERATOR_STRENGTH"],
            row["ACTIVE_INGRED_UNIT"],
        )
        # Some rows say only in their name that the tablet has a controlled release.
        is_other_form = "RELEASE" in row["NONPROPRIETARYNAME"].upper() and "RELEASE" not in row["DOSAGEFORMNAME"]
        if description in by_description and not is_other_form:
            by_product[row["PRODUCTID"]] = by_description[description]
    for row in _rows(archive, f"{prefix}package.txt"):
        if row["PRODUCTID"] in by_product:
            labeler, product, package = row["NDCPACKAGECODE"].split("-")
            found[by_product[row["PRODUCTID"]]].add(labeler.zfill(5) + product.zfill(4) + package.zfill(2))
    if missing := [drug.substance for drug in drugs if drug not in found]:
        raise SystemExit(f"{archive.name} lacks a product of: {', '.join(missing)}")
    return {drug: sorted(ndcs) for drug, ndcs in found.items()}


def _rows(archive: Path, name: str) -> Iterator[Mapping[str, str]]:
    with zipfile.ZipFile(archive) as packed, packed.open(name) as file:
        lines = io.TextIOWrapper(file, encoding="cp1252", errors="replace", newline="")
        yield from csv.DictReader(lines, delimiter="\t", quoting=csv.QUOTE_NONE)
