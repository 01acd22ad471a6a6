"""Measure histories on the FDA's whole NDC directory: ``python -m bench.drugs FOLDER``.

The folder has ``ndctext.zip`` and ``expected.csv``, which bench/README.md describes. Each product of that file is dispensed to a
patient of its own, and read back in a report. The exit code is 1 if a product is wrong.
"""

import argparse
import asyncio
import csv
import os
import re
import statistics
import subprocess
import tempfile
import zipfile
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from datetime import timedelta
from pathlib import Path
from typing import Literal, NamedTuple

from bench.checkouts import find_python
from bench.stage import PMP
from bench.state import person
from handlers.drugs.derived_fields import complete_drug, is_identified
from messages.history_report import HistoryReport
from store.contract import Store
from store.dispensing import drugs
from tests.helpers.histories import SearchOffice
from tests.helpers.people import open_account
from tests.helpers.records import NOW, bring, record
from workers.factory import open_store, use_patient_secret
from workers.settings import load_settings

Row = Mapping[str, str]
Verdict = Literal["right", "marked unknown", "without its number", "wrong without a warning"]
_UNITS = {"each": "01", "patch": "01", "mL": "02", "g": "03"}
_HIDDEN = "NALOXONE HYDROCHLORIDE"
"""Prescribers do not see it (rule 88)."""
_DAYS, _DAYS_A_PATCH, _TOLERANCE, _ROUNDS = 30, 3, 0.05, 3


class Load(NamedTuple):
    """What one ``pmp drugs load`` needed, and what it printed."""

    cpu_seconds: float
    peak_mb: float
    said: str


def load(code: Path, store: Path, *arguments: Path | str) -> Load:
    """Let a version load files into a new store."""
    environment = os.environ | {"PMP_STORE": str(store), "PYTHONPATH": str(code), "PYTHONSAFEPATH": "1"}
    subprocess.run(
        [find_python(code), *PMP, "migrate"], env=environment, cwd=store.parent, check=True, capture_output=True
    )
    said = store.with_suffix(".txt")
    with said.open("wb") as output:
        process = subprocess.Popen(
            [find_python(code), *PMP, "drugs", "load", *arguments],
            env=environment,
            cwd=store.parent,
            stdout=output,
            stderr=output,
        )
        _, process.returncode, used = os.wait4(process.pid, 0)
    if process.returncode:
        raise SystemExit(said.read_text())
    return Load(used.ru_utime + used.ru_stime, used.ru_maxrss * 1024 / 1e6, said.read_text())


def verdict(row: Row, report: HistoryReport, units_a_day: float, *, is_hidden: bool) -> Verdict:
    """Compare the report of one product with its row of ``expected.csv``. An empty cell is not judged."""
    rule = row["rule"]
    if is_hidden or not report.fills:
        return "right" if is_hidden and not report.fills else "wrong without a warning"
    (fill,) = report.fills
    is_warned = bool(report.cautions) and report.summary.mme_is_complete is False
    unknown: Verdict = "without its number" if rule == "number" else "marked unknown"
    if fill.is_unknown:
        return unknown if is_warned else "wrong without a warning"
    if row["class"] not in ("", fill.drug_class) or row["schedule"] not in ("", fill.schedule):
        return "wrong without a warning"
    mme = fill.mme_per_day
    if rule in ("zero", "no_opioid"):
        is_right = not mme and (fill.drug_class == "opioid") == (rule == "zero")
    elif mme is None:
        return unknown if is_warned else "wrong without a warning"
    elif rule == "open":
        is_right = mme > 0
    else:
        amount = float(row["mme_per_unit"]) * units_a_day
        is_right = mme > amount if rule == "not_oral" else abs(mme - amount) <= _TOLERANCE * amount
    return "right" if is_right else "wrong without a warning"


async def _verdicts(store: Store, expected: Sequence[Row], hidden: set[str]) -> dict[str, Verdict]:
    office, verdicts = SearchOffice(store), {}
    await open_account(store, "doctor", dea="AS1234563")
    quantities = [_quantity(row) for row in expected]
    for no, (row, quantity) in enumerate(zip(expected, quantities, strict=True)):
        who = person(no)
        patient = {"last_name": who.last_name, "first_name": who.first_name, "date_of_birth": who.born_on}
        fields = {"product_id": row["ndc"], "quantity": str(quantity), "dosage_units": _UNITS[row["unit"]]}
        await bring(store, record(str(no), filled_on=NOW.date(), patient=patient, days_supply=_DAYS, **fields))
    await office.read_all()
    for no, (row, quantity) in enumerate(zip(expected, quantities, strict=True)):
        who = person(no)
        office.now += timedelta(seconds=30)  # one user may make 30 searches in ten minutes
        answer = await office.ask("doctor", who.first_name, who.last_name, who.born_on)
        assert answer.report is not None, answer.outcome
        verdicts[row["ndc"]] = verdict(row, answer.report, quantity / _DAYS, is_hidden=row["ndc"][:9] in hidden)
    return verdicts


def _quantity(row: Row) -> int:
    """Return a month's quantity: one patch at a time, 10 mL a day of a weak liquid, and else two units a day."""
    if row["unit"] == "patch":
        return _DAYS // _DAYS_A_PATCH
    return _DAYS * (10 if row["unit"] == "mL" and float(row["mme_per_unit"] or 0) < 5 else 2)


def _products(folder: Path) -> Iterator[Row]:
    with (folder / "product.txt").open(encoding="cp1252", errors="replace", newline="") as lines:
        yield from csv.DictReader(lines, delimiter="\t", quoting=csv.QUOTE_NONE)


def _digits(row: Row) -> str:
    labeler, _, product = row["PRODUCTNDC"].partition("-")
    return labeler.zfill(5) + product.zfill(4)


async def _scheduled(store: Store, rows: Sequence[Row], said: str) -> Counter[str]:
    """Count the scheduled rows by what became of them."""
    loaded = await store.read(lambda tx: drugs.load_by_ndc(tx, {f"{_digits(row)}00" for row in rows})) or {}
    named, counts = set(re.findall(r"[\d-]{9,}", said)), Counter[str]()
    for row in rows:
        drug = loaded.get(f"{_digits(row)}00")
        if drug is not None and is_identified(complete_drug(drug)):
            counts["with a known substance"] += 1
        elif named & {row["PRODUCTNDC"], _digits(row)}:
            counts["named in the report"] += 1
        else:
            counts["lost"] += 1
            print(f"{row['PRODUCTNDC']}: lost")
    return counts


async def _judge(where: Path, expected: Sequence[Row], said: str) -> bool:
    scheduled = [row for row in _products(where.parent) if row["DEASCHEDULE"]]
    hidden = {_digits(row) for row in _products(where.parent) if row["SUBSTANCENAME"] == _HIDDEN}
    async with open_store(load_settings(store=str(where))) as store:
        await use_patient_secret(store)
        rows, verdicts = await _scheduled(store, scheduled, said), await _verdicts(store, expected, hidden)
    wrong = {ndc: one for ndc, one in verdicts.items() if one not in ("right", "marked unknown")}
    for ndc, one in wrong.items():
        print(f"{ndc}: {one}")
    for title, counts in (("scheduled rows", rows), ("products", Counter(verdicts.values()))):
        print(f"{counts.total():,} {title}:", ", ".join(f"{number:,} {name}" for name, number in counts.most_common()))
    return not wrong and not rows["lost"]


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m bench.drugs", description=__doc__)
    parser.add_argument("folder", type=Path, help="with ndctext.zip and expected.csv")
    parser.add_argument("--other", type=Path, help="another version, to compare the time of the load")
    given = parser.parse_args()
    if given.other and not (given.other / "workers").is_dir():  # Python would silently import this version instead.
        parser.error("--other does not contain a version of this project.")
    archive, here = (given.folder / "ndctext.zip").resolve(), Path(__file__).parents[1]
    with (given.folder / "expected.csv").open(newline="") as lines:
        expected = list(csv.DictReader(lines))
    with tempfile.TemporaryDirectory(prefix="pmp-bench-") as name, zipfile.ZipFile(archive) as packed:
        folder, ratios = Path(name), []
        packed.extractall(folder)
        for no in range(_ROUNDS if given.other else 1):
            ours = load(here, folder / f"here-{no}.db", archive, "--details")
            print(f"load here: {ours.cpu_seconds:.1f} s of CPU, {ours.peak_mb:.0f} MB", flush=True)
            if given.other:
                other = load(given.other.resolve(), folder / f"there-{no}.db", "product.txt", "package.txt")
                print(f"load there: {other.cpu_seconds:.1f} s of CPU, {other.peak_mb:.0f} MB", flush=True)
                ratios.append(ours.cpu_seconds / other.cpu_seconds)
        if ratios:
            print(f"time of the load, median: {statistics.median(ratios):.2f}x")
        return 0 if asyncio.run(_judge(folder / f"here-{no}.db", expected, ours.said)) else 1


if __name__ == "__main__":
    raise SystemExit(main())
