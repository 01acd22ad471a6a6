"""Compare thresholds for owing a weekend day: ``python -m bench.warnings.weekends``.

Each simulated pharmacy reports every fill, and sends no zero report for a quiet Saturday unless it is reminded.
"""

from datetime import date, timedelta
from random import Random
from unittest.mock import patch

from handlers.dispensing.days import coverage
from handlers.program.policy import Policy
from store.dispensing.dispensers import DispenserHistory

_WEEKS_COMPARED = (2, 4, 8, 13)
_AVERAGE_FILLS = (0.5, 1, 2, 5, 10)
_SATURDAY = date(2026, 6, 13)
"""None of the 13 Saturdays before it is a holiday."""
_PHARMACIES = 5_000
_PATIENTS = 100
"""Each one comes on a Saturday by chance, independently of the others."""
_POLICY = Policy()


def main() -> None:
    print("Reminders a year about a quiet Saturday / lost Saturdays that are noticed, by the weeks compared")
    print(f"{'average fills':>13}", *(f"{weeks:>14}" for weeks in _WEEKS_COMPARED))
    chance = Random(1)
    for average in _AVERAGE_FILLS:
        pharmacies = [_make_pharmacy(average, chance) for _ in range(_PHARMACIES)]
        quiet_share = (1 - average / _PATIENTS) ** _PATIENTS
        owed_shares = [_measure_owed_share(pharmacies, weeks) for weeks in _WEEKS_COMPARED]
        print(f"{average:>13}", *(f"{52 * quiet_share * owed:>7.1f} / {owed:>4.0%}" for owed in owed_shares))


def _make_pharmacy(average_fills: float, chance: Random) -> DispenserHistory:
    """Return an established pharmacy that has reported up to the Friday before ``_SATURDAY``."""
    fills = {_SATURDAY - timedelta(days=365): 1}
    for weeks in range(1, max(_WEEKS_COMPARED) + 1):
        if count := sum(chance.random() < average_fills / _PATIENTS for _ in range(_PATIENTS)):
            fills[_SATURDAY - timedelta(weeks=weeks)] = count
    friday = _SATURDAY - timedelta(days=1)
    return DispenserHistory(
        dispenser="", name="", kind="pharmacy", dea="", npi="", ncpdp="", contact_email="", contact_phone="",
        covered_to=friday, closed_on=None, zero_periods=(), exemptions=(), fills=fills,
    )  # fmt: skip


def _measure_owed_share(pharmacies: list[DispenserHistory], weeks: int) -> float:
    with patch.object(coverage, "WEEKS_COMPARED", weeks):
        owing = [pharmacy for pharmacy in pharmacies if coverage.find_missing_periods(pharmacy, _SATURDAY, _POLICY)]
    return len(owing) / len(pharmacies)


if __name__ == "__main__":
    main()
