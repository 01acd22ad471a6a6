"""Compare each prescriber's quarterly statistics with the medians of their peers, for an email (rule 128).

Peers have the same role and specialty. A fill is "not assessed" if its drug, dose or days' supply is unknown.
"""

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Sequence
from fractions import Fraction
from statistics import median
from typing import Final, NamedTuple

from pydantic import JsonValue

from handlers.measures.publishing import percent
from handlers.measures.results import PrescriberFigures
from store.measures.figures import Recipient

_PEERS_MIN: Final = 11  # as in published statistics: the median of fewer says too much about individual colleagues
_NO_SPECIALTY: Final = frozenset({"", "na", "none", "other", "unknown"})

type Member = tuple[Recipient, PrescriberFigures]
"""A prescriber's account and statistics."""


def _format_number(value: Fraction | int) -> str:
    return f"{float(value):,.1f}".removesuffix(".0")


def _compute_review_share(stats: PrescriberFigures) -> Fraction | None:
    return Fraction(stats.reviews_made or 0, stats.reviews_needed) if stats.reviews_needed else None


def _compute_daily_mme(stats: PrescriberFigures) -> Fraction | None:
    """Return the average dose on days with an opioid. Return None if no dose is known, which is not a dose of zero."""
    return Fraction(stats.mme) / stats.opioid_days if stats.mme else None


def _format_reviews(stats: PrescriberFigures) -> str:
    share = _compute_review_share(stats)
    if share is None:
        return "None required"
    return f"{stats.reviews_made:,} of {stats.reviews_needed:,} ({percent(share)}%)"


def _format_dose(stats: PrescriberFigures) -> str:
    dose = _compute_daily_mme(stats)
    if dose is None:
        return "Unknown" if stats.not_assessed_fills else "No days with an opioid supply"
    return f"{_format_number(dose)} (incomplete)" if stats.not_assessed_fills else _format_number(dose)


class _EmailRow(NamedTuple):
    """A row of the email. ``get_value`` returns None if a prescriber has no such value, and so is not in its median."""

    label: str
    get_value: Callable[[PrescriberFigures], Fraction | None]
    format_own: Callable[[PrescriberFigures], str]
    format_median: Callable[[Fraction], str] = _format_number


def _define_count_row(label: str, get_count: Callable[[PrescriberFigures], int]) -> _EmailRow:
    return _EmailRow(
        label,
        get_value=lambda stats: Fraction(get_count(stats)),
        format_own=lambda stats: _format_number(get_count(stats)),
    )


_EMAIL_ROWS: Final = (
    _EmailRow(
        "Required PMP reviews completed on time",
        get_value=_compute_review_share,
        format_own=_format_reviews,
        format_median=lambda share: f"{percent(share)}%",
    ),
    _define_count_row("Patients who received an opioid", lambda stats: stats.opioid_patients),
    _define_count_row("Opioid fills", lambda stats: stats.opioid_fills),
    _EmailRow("Average MME/day", get_value=_compute_daily_mme, format_own=_format_dose),
    _define_count_row("Fills with missing data", lambda stats: stats.not_assessed_fills),
)


def compare_with_peers(members: Iterable[Member]) -> Iterator[tuple[Recipient, dict[str, JsonValue]]]:
    """Yield each prescriber with the email's template context.

    Prescribers count among their own peers, so everybody in a group gets the same medians.
    """
    groups: dict[tuple[str, str], list[Member]] = defaultdict(list)
    for recipient, stats in members:
        specialty = _normalize_specialty(recipient.specialty)
        groups[recipient.role, specialty].append((recipient, stats))
    for (_, specialty), group in groups.items():
        peers = [stats for _, stats in group] if specialty else []
        median_texts = [_format_peer_median(row, peers) for row in _EMAIL_ROWS]
        for recipient, stats in group:
            rows: list[JsonValue] = [
                {"label": row.label, "own": row.format_own(stats), "median": median_text}
                for row, median_text in zip(_EMAIL_ROWS, median_texts, strict=True)
            ]
            template_context: dict[str, JsonValue] = {
                "name": recipient.name,
                "specialty_name": recipient.specialty if specialty else None,
                "peer_count": len(peers) if len(peers) >= _PEERS_MIN else None,
                "peers_min": _PEERS_MIN,
                "figures": rows,
            }
            yield recipient, template_context


def _normalize_specialty(specialty: str) -> str:
    """Return a specialty without case, spaces and punctuation, or an empty string if the text names none."""
    normalized = "".join(filter(str.isalnum, specialty.casefold()))
    return "" if normalized in _NO_SPECIALTY else normalized


def _format_peer_median(row: _EmailRow, peers: Sequence[PrescriberFigures]) -> str | None:
    """Return the median of one row, or None if too few peers have a value."""
    values = [value for value in map(row.get_value, peers) if value is not None]
    return row.format_median(median(values)) if len(values) >= _PEERS_MIN else None
