"""Write a series of files that takes the same records through every kind of correction."""

from collections.abc import Iterator, Mapping, Sequence
from datetime import datetime, timedelta
from typing import NamedTuple

from tests.helpers.asap_writer import Dispensing, write_transaction, write_void

Values = Mapping[str, str]


class Case(NamedTuple):
    """One file of the series."""

    name: str
    body: bytes
    counted_as: Mapping[str, int]
    """The counts that its status report must have, added up over its pharmacies."""


def write_cases(label: str, pharmacies: Sequence[Values], records: int, now: datetime) -> Iterator[Case]:
    """Yield the files in the order in which they must be sent. Each is about ``records`` records of four segments.

    ``label`` is a number that keeps the series apart from others, and ``now`` is in the program's time zone.
    """
    day = f"{now - timedelta(days=1):%Y%m%d}"
    fixed = {
        "PAT08": "Robin", "PAT12": "1 Example St", "PAT14": "Hartford", "PAT15": "CT", "PAT16": "06103", "PAT19": "F",
        "PAT20": "01", "DSP03": day, "DSP04": "0", "DSP05": day, "DSP06": "0", "DSP07": "01", "DSP08": "00093005801",
        "DSP09": "30", "DSP10": "15", "DSP11": "01", "DSP12": "05", "DSP13": "00", "DSP16": "04", "PRE01": "1234567893",
        "PRE02": "AS1234563", "PRE05": "Birch", "PRE06": "Kim", "AIR04": "06", "AIR05": "987654321", "AIR06": "01",
    }  # fmt: skip

    def describe(series: int, no: int) -> Values:
        born_on = f"{1940 + no % 60}{1 + no % 11:02}{1 + no % 23:02}"
        return fixed | {"PAT07": f"Alder{no}", "PAT18": born_on, "DSP02": f"{label}{series}{no:06}"}

    def write(minute: int, series: int, *steps: Values) -> bytes:
        """Return a file that has these steps for each of its fills."""

        def list_records(place: int) -> Iterator[Dispensing]:
            for no in range(place, records // len(steps), len(pharmacies)):
                yield from (Dispensing({**describe(series, no), **step}) for step in steps)

        blocks = [(pharmacy, list_records(place)) for place, pharmacy in enumerate(pharmacies)]
        return write_transaction("4.2B", f"{label}-{minute}", at(minute), blocks)

    def at(minute: int) -> datetime:
        return now - timedelta(minutes=30 - minute)

    new, revise, void = ({"DSP01": status} for status in ("00", "01", "02"))
    half = records // 2
    yield Case("new", write(1, 1, new), {"stored": records})
    yield Case("duplicates", write(2, 1, new), {"duplicates": records})
    yield Case("revisions", write(4, 1, revise | {"DSP10": "10"}), {"revised": records})
    yield Case("outdated revisions", write(3, 1, revise | {"DSP10": "12"}), {"revised": records})
    yield Case("void, then new", write(5, 1, void, new), {"voided": half, "stored": half})
    yield Case("voids", write(6, 1, void), {"voided": records})
    yield Case("unknown voids", write(7, 2, void), {"voids_not_found": records})
    yield Case("rejected", write(8, 3, new | {"PAT18": ""}), {"with_errors": records})
    yield Case("rejected again", write(9, 3, new | {"PAT18": ""}), {"with_errors": records})
    yield Case("corrected", write(10, 3, new), {"stored": records})
    yield Case("void of the file", write_void("4.2B", f"{label}-10", at(11)), {"voided": records})


def add_up(report: Mapping[str, object], names: Sequence[str]) -> dict[str, int]:
    """Return some counts of a status report, added up over its pharmacies. A file's void has them at the top."""
    blocks = report["pharmacies"] or [report]
    return {name: sum(block[name] for block in blocks) for name in names}
