"""Measure how often patients are confused, and how often one patient's records stay apart.

    python -m bench.matching FOLDER [--half tuning] [--persons 200] [--only people] [--other ../before]

bench/README.md has the method, and says how to write the files in FOLDER.
"""

import argparse
import asyncio
import sys
import time
from collections.abc import Iterable
from pathlib import Path

_PARTS = ("people", "strangers", "febrl", "speed")


def _arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m bench.matching", description=__doc__)
    parser.add_argument("folder", type=Path, help="written by bench.matching.data")
    parser.add_argument("--half", choices=("tuning", "held-out"), default="held-out")
    parser.add_argument("--persons", type=int, default=sys.maxsize, help="so many are asked for among strangers")
    parser.add_argument("--split", type=int, default=sys.maxsize, help="so many with two keys are asked for")
    parser.add_argument("--febrl", type=int, default=sys.maxsize, help="so many of Febrl's persons are stored")
    parser.add_argument("--only", action="append", choices=(*_PARTS, "splink", "merges"))
    parser.add_argument("--seed", type=int, default=1, help="of the relatives and typing errors in --only merges")
    parser.add_argument("--splink", type=Path, metavar="PYTHON", help="the interpreter that has Splink")
    parser.add_argument("--other", type=Path, help="measure the version in this checkout instead")
    parser.add_argument("--cases", type=int, default=0, help="print so many of the cases that count against each row")
    given = parser.parse_args()
    given.only = given.only or [*_PARTS, *(["splink"] if given.splink else [])]
    if not (given.folder / "strangers.csv").is_file():
        parser.error("The folder lacks the files of bench.matching.data.")
    if min(given.persons, given.split, given.febrl) < 1:
        parser.error("--persons, --split and --febrl must be at least 1.")
    if "splink" in given.only and not given.splink:
        parser.error("--only splink needs --splink.")
    if given.other and not (given.other / "workers").is_dir():  # Python would silently import this version instead.
        parser.error("--other does not contain a version of this project.")
    return given


async def _measure(given: argparse.Namespace) -> None:
    from bench.matching import figures  # noqa: PLC0415 - only now is it known which version to import

    def show(found: Iterable[figures.Figure]) -> None:
        for one in found:
            print(f"| {one.name} | {one.value} |", flush=True)
            for case in one.cases[: given.cases]:
                print(*(f"    {', '.join((record.id, *record[3:]))}\n" for record in case), sep="")

    if {"people", "splink"} & {*given.only}:
        scene = figures.scene_of(given.folder, given.half, given.persons, given.split)
        print(
            f"{given.half}: {len(scene.sample):,} records among {len(scene.strangers):,} stored strangers; "
            f"{len(scene.split):,} persons under two keys"
        )
    if "people" in given.only:
        show(await figures.people(scene, given.folder))
    if "splink" in given.only:
        show(figures.splink(scene, given.folder, given.splink.absolute()))
    if "strangers" in given.only:
        show(await figures.strangers(given.folder))
    if "merges" in given.only:
        from bench.matching.merges import merges  # noqa: PLC0415 - as above

        show(await merges(given.folder, given.half, given.persons, given.seed))
    if "febrl" in given.only:
        show(await figures.febrl(given.folder, given.febrl))
    if "speed" in given.only:
        show([figures.speed(given.folder)])


def main() -> None:
    given = _arguments()
    if given.other:
        sys.path.insert(0, str(given.other.resolve()))
    asyncio.run(_measure(given))
    print(f"{time.process_time():.0f} s of CPU")


if __name__ == "__main__":
    main()
