"""Define the quarterly measures, and the types that hold a quarter's statistics (rule 126)."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from decimal import Decimal
from typing import Final, Literal, NamedTuple

from handlers.measures.quarters import Quarter
from messages.errors import Permanent

Column = Literal["all", "medicaid"]
"""Each measure is counted for all fills, and again for those that Medicaid paid for."""
type Number = int | Decimal


class NotMeasurable(Permanent):
    """The quarter cannot be measured, or not yet. The code is ``not_over``, ``not_ready``, ``no_drugs`` or ``no_fills``."""


class Measure(NamedTuple):
    """One row of the statistics. ``part_of`` names the broader measures, which include everything that this one counts."""

    name: str
    title: str
    unit: Literal["fills", "patients", "days", "MME", "prescriptions", "prescribers"]
    part_of: tuple[str, ...] = ()

    @property
    def is_about_reviews(self) -> bool:
        """Whether it measures the required reviews.

        Such a measure counts all patients, wherever they live, and has no column ``medicaid``. The other measures count only
        the state's residents.
        """
        return self.unit in ("prescriptions", "prescribers")


_OPIOID_PATIENTS: Final = ("opioid_patients",)
_OPIOID_DAYS: Final = ("opioid_days",)
MEASURES: Final = (
    Measure("opioid_fills", "Opioid fills", "fills"),
    Measure("opioid_patients", "Patients receiving opioids", "patients"),
    Measure("opioid_days", "Days of opioid therapy", "days"),
    Measure("mme", "Total morphine milligram equivalents", "MME"),
    Measure(
        "high_dose_average",
        "Patients averaging 90 MME/day or more",
        "patients",
        ("high_dose_any_day", *_OPIOID_PATIENTS),
    ),
    Measure("high_dose_any_day", "Patients at 90 MME or more on any day", "patients", _OPIOID_PATIENTS),
    Measure("opioid_overlap_days", "Days with overlapping opioids", "days", _OPIOID_DAYS),
    Measure("benzodiazepine_overlap_days", "Days with opioid and benzodiazepine overlap", "days", _OPIOID_DAYS),
    Measure(
        "benzodiazepine_overlap_patients",
        "Patients with opioid and benzodiazepine overlap",
        "patients",
        _OPIOID_PATIENTS,
    ),
    Measure("long_acting_patients", "Patients receiving long-acting opioids", "patients", _OPIOID_PATIENTS),
    Measure(
        "long_acting_new",
        "Opioid-naive patients started on a long-acting opioid",
        "patients",
        ("long_acting_patients", *_OPIOID_PATIENTS),
    ),
    Measure(
        "multiple_providers",
        "Patients receiving opioids from 5+ prescribers and 5+ pharmacies",
        "patients",
        _OPIOID_PATIENTS,
    ),
    Measure("buprenorphine_patients", "Patients receiving buprenorphine", "patients"),
    Measure("not_assessed_patients", "Patients who could not be fully assessed", "patients"),
    Measure("reviews_needed", "Reviews required", "prescriptions"),
    Measure("reviews_made", "Reviews completed on time", "prescriptions", ("reviews_needed",)),
    Measure("prescribers_needing_reviews", "Prescribers with required reviews", "prescribers"),
    Measure(
        "prescribers_with_all_reviews",
        "Prescribers who completed all required reviews",
        "prescribers",
        ("prescribers_needing_reviews",),
    ),
)


class Cell(NamedTuple):
    """An exact value, or None if it is unknown. If ``is_small``, it concerns too few people to be published."""

    value: Number | None
    is_small: bool = False


@dataclass(frozen=True, slots=True)
class PrescriberFigures:
    """The statistics of one prescriber, for all human patients wherever they live.

    Args:
        numbers: The prescriber's identifiers, such as DEA numbers, under which fills were reported.
        account_id: The open account that has these numbers. Empty if there is none, or if it fails the name check of rule 102.
        scheduled_fills: The fills of Schedule II to V in the quarter.
        reviews_needed: None, like ``reviews_made``, for a quarter before reviews were recorded here.
        opioid_days: The days on which a patient had an opioid, summed over patients. Overlapping fills count once.
        mme: The total over those days.
        not_assessed_fills: The fills whose drug, dose or days' supply is unknown.
    """

    numbers: tuple[str, ...]
    name: str
    account_id: str
    scheduled_fills: int
    reviews_needed: int | None
    reviews_made: int | None
    opioid_patients: int
    opioid_fills: int
    opioid_days: int
    mme: Decimal
    not_assessed_fills: int


@dataclass(frozen=True, slots=True)
class Figures:
    """Everything that was counted for a quarter.

    Args:
        cells: By the measure's name and the column. The measures about reviews have only ``all``.
        notes: Sentences that must accompany the statistics, because these cover only part of the quarter or are unknown.
        hints: Sentences for the operator, about a setting or earlier fills that may be missing.
        is_partial: Whether the store lacks the fills of one of the quarter's months.
        may_lack_reviews: Whether imported prescriptions count, whose reviews may be in the earlier system.
    """

    quarter: Quarter
    cells: Mapping[tuple[str, Column], Cell]
    prescribers: Sequence[PrescriberFigures]
    notes: Sequence[str] = ()
    hints: Sequence[str] = ()
    is_partial: bool = False
    may_lack_reviews: bool = False
