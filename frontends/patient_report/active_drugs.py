"""Find the products that a patient is taking today, and how long each supply lasts.

For example, a fill lasts until June 10, and its early refill starts on June 11 and lasts until July 10. On June 5, that is one
active drug with one dose, which lasts until July 10.
"""

from collections import defaultdict
from collections.abc import Collection, Sequence, Set
from dataclasses import dataclass
from datetime import date

from frontends.patient_report.fills import (
    has_days,
    has_questionable_days,
    has_unknown_mme,
    is_superseded,
    is_treatment_methadone,
    may_be_animal,
)
from frontends.patient_report.repeats import select_counted_fills
from frontends.patient_report.rows import Row
from frontends.patient_report.timeline import (
    DAY,
)
from messages.history_report import (
    Fill,
)

type _Product = tuple[object, ...]


@dataclass(frozen=True, slots=True)
class ActiveDrug:
    """One product that the patient is taking today."""

    rows: Sequence[tuple[Row, date]]
    """Each current fill, with the day on which it and its consecutive refills end."""
    refills: Sequence[Row]
    """The early refills that have not started yet and that extend these fills."""
    uncounted: Collection[int] = ()
    """The numbers of the fills that do not count toward the dose, because they may be duplicates."""
    shows_mme: bool = True
    """Whether the report shows MME. If it does not, as for an animal, a missing MME does not mean an unknown dose."""

    @property
    def fill(self) -> Fill:
        """Return a fill that stands for all."""
        first_row, _ = self.rows[0]
        return first_row.fill

    @property
    def until(self) -> date:
        """Return the day on which the last supply ends."""
        return max(until for row, until in self.rows if not is_superseded(row.fill))

    @property
    def counted(self) -> list[Fill]:
        """Return the fills that add up to today's dose."""
        return [row.fill for row, _ in self.rows if row.fill.no not in self.uncounted]

    @property
    def mme(self) -> float:
        """Return the known MME of a day."""
        return sum(fill.mme_per_day or 0 for fill in self.counted)

    @property
    def mg(self) -> float:
        """Return the known milligrams of a day, for an opioid that has no MME."""
        return sum(fill.mg_per_day or 0 for fill in self.counted)

    @property
    def is_partly_known(self) -> bool:
        """Return whether the dose may be higher."""
        fills = [row.fill for row, _ in self.rows]
        lacks_mg = self.mg > 0 and any(fill.mg_per_day is None for fill in fills)
        lacks_doses = len({bool(fill.daily_doses) for fill in fills}) > 1
        lacks_mme = self.shows_mme and any(map(has_unknown_mme, fills))
        is_doubtful = any(fill.is_unknown or has_questionable_days(fill) for fill in fills)
        return lacks_mg or lacks_doses or lacks_mme or is_doubtful


def list_active_drugs(
    rows: Sequence[Row], today: date, repeat_numbers: Set[int], *, shows_mme: bool
) -> list[ActiveDrug]:
    """Return today's products: opioids, then sedatives, then others. ``repeat_numbers`` are fills that may be duplicates."""
    current_rows = sorted((row for row in rows if _is_in_use(row.fill, today)), key=_rank_by_class)
    unassigned_refills = sorted(
        (row for row in rows if row.fill.starts_on > today and not is_superseded(row.fill)),
        key=lambda row: row.fill.starts_on,
    )
    rows_by_product: dict[_Product, list[tuple[Row, date]]] = defaultdict(list)
    refills_by_product: dict[_Product, list[Row]] = defaultdict(list)
    for row in current_rows:
        refills = [] if is_superseded(row.fill) else _take_consecutive_refills(row.fill, unassigned_refills)
        last_row = refills[-1] if refills else row
        product = _product_key(row.fill)
        rows_by_product[product].append((row, last_row.fill.ends_on))
        refills_by_product[product] += refills

    current_fills = [row.fill for product_rows in rows_by_product.values() for row, _until in product_rows]
    uncounted = _find_uncounted_numbers(current_fills, repeat_numbers)
    drugs = [
        ActiveDrug(product_rows, refills_by_product[product], uncounted, shows_mme=shows_mme)
        for product, product_rows in rows_by_product.items()
    ]
    return [drug for drug in drugs if drug.counted]


def _is_in_use(fill: Fill, today: date) -> bool:
    """Return whether a fill is known to cover today. Without a reported days' supply, that is unknown."""
    return has_days(fill) and fill.starts_on <= today <= fill.ends_on


def _rank_by_class(row: Row) -> tuple[bool, bool]:
    return row.fill.drug_class != "opioid", not row.fill.is_sedative


def _find_uncounted_numbers(fills: Sequence[Fill], repeat_numbers: Set[int]) -> set[int]:
    """Return the fills that add nothing to the dose. One that may have been reported twice counts only once."""
    counted_fills = select_counted_fills(fills, repeat_numbers)
    return {fill.no for fill in fills} - {fill.no for fill in counted_fills}


def _product_key(fill: Fill) -> _Product:
    """Return a key that is equal for fills of one product. Unknown drugs and compounds differ only by drug code (NDC)."""
    ndc = fill.ndc if fill.is_unknown or fill.is_compound else ""
    return fill.drug, fill.strength, fill.form, fill.route, ndc, is_treatment_methadone(fill), may_be_animal(fill)


def _take_consecutive_refills(fill: Fill, future_rows: list[Row]) -> list[Row]:
    """Remove and return the refills that continue a fill without a gap. ``future_rows`` is sorted by start date."""
    product = _product_key(fill)
    last_day = fill.ends_on
    refills = []
    for row in list(future_rows):
        if row.fill.starts_on == last_day + DAY and _product_key(row.fill) == product:
            last_day = row.fill.ends_on
            future_rows.remove(row)
            refills.append(row)
    return refills
