"""The sizes of a run, and the rows of its output."""

from collections.abc import Iterable
from dataclasses import dataclass
from pathlib import Path

Row = tuple[str, str, str]
"""The figure, its value, and the comparison with the first one of its kind."""


def print_rows(rows: Iterable[Row]) -> None:
    """Print some rows of the table at once, also if the output goes to a file."""
    for what, figure, comparison in rows:
        print(f"{what:<62} {figure:>14}  {comparison}", flush=True)


@dataclass(frozen=True, slots=True)
class Size:
    """The amount of work for each figure."""

    rounds: int = 3
    record_rounds: int = 7
    """Single records vary most from round to round."""
    round_trip_seconds: int = 10
    """About how long each program runs in a round. Under five seconds, the ratios are unstable."""
    records: int = 10_000
    files: int = 120
    file_records: int = 500
    seconds: int = 10
    big_file_records: int = 50_000
    backlog_files: int = 3
    growth_rows: int = 1_000_000
    day_fills: int = 1_000
    """The fills, each with a request, that ``growth`` measures."""
    entrance_seconds: int = 60
    switching_fills: int = 100_000
    switching_accounts: int = 300
    switching_pharmacies: int = 800
    quarter_fills: int = 1_500_000
    past_searches: int = 200_000
    memory_units: int = 50
    engines: tuple[str, ...] = ("sqlite", "postgres")
    drugs: Path | None = None
    """The folder with the FDA's directory that ``versions`` and ``switching`` load."""
    journal: bool = False
    """Whether ``versions`` runs with the journal."""
