"""Store alerts of users about patients (rule 28), and clinical alerts that the records cause (rule 29)."""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import AsyncIterator, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import date, datetime
from types import MappingProxyType
from typing import Literal, NamedTuple

from messages.patient import PatientAlertPosted
from messages.values.alert_gaps import is_short_gap
from store.contract import Row, Transaction, as_text
from store.fields import read, read_one, run_with
from store.operations.audit import Operator, record_act
from store.paging import paged
from store.patients import patients
from store.patients.alert_notices import Notice, Risk, StoredAlert, decide_notices
from store.reviews import additional_dea_numbers

_Series = tuple[str, str, str]  # patient, rule and prescriber


@dataclass(frozen=True, slots=True)
class PostedAlert:
    """An alert without its text."""

    alert_id: str
    author_id: str
    concern: str
    state: Literal["posted", "withdrawn"]


class Crossing(NamedTuple):
    """A clinical alert for one prescriber: on this day, the patient's records exceeded the threshold of a rule."""

    patient_id: str
    rule: str
    raised_on: str
    prescriber: str


class Basis(NamedTuple):
    """What a clinical alert rests on.

    Args:
        is_doubtful: It holds only if records that are probably one person's are counted together.
        fills: ``earlier`` if only fills from before the upgrade count, and ``continued`` if a later fill has joined them.
        has_doubted_fill: It holds only if an impossible days' supply is a month, or if two records of one number are two fills.
        risk: The period and the dose of the alert. Without it, the alert concerns only the day on which it is raised.
    """

    is_doubtful: bool = False
    fills: Literal["new", "earlier", "continued"] = "new"
    has_doubted_fill: bool = False
    risk: Risk | None = None


@dataclass(frozen=True, slots=True)
class CrossingCount:
    """The number of clinical alerts that were found for a prescriber on a day, and of those with each kind of doubt."""

    prescriber: str
    noticed_on: date
    alerts: int
    doubtful: int = 0
    with_doubted_fill: int = 0


async def post(
    tx: Transaction, message: PatientAlertPosted, *, patient_key: str, part: str, now: datetime, seq: int
) -> bool:
    """Store an alert with its author. Return False if it exists already."""
    more = {"patient_key": patient_key, "part": part, "author_id": message.author, "posted_at": now, "seq": seq}
    return await run_with(tx, "alerts.post", message, **more) == 1


async def get(tx: Transaction, alert_id: str) -> PostedAlert | None:
    """Return an alert, or None."""
    return await read_one(tx, PostedAlert, "alerts.one", alert_id=alert_id)


async def withdraw(tx: Transaction, alert_id: str, *, by: str, now: datetime) -> bool:
    """Withdraw an alert. The store keeps it. Return False if it is already withdrawn."""
    return await tx.run("alerts.withdraw", alert_id=alert_id, withdrawn_at=as_text(now), withdrawn_by=by) == 1


async def listed(tx: Transaction, *, state: str, before: int, most: int) -> Sequence[Row]:
    """Return alerts in a state without patient and text, newest first. An empty state selects all."""
    return await tx.rows("alerts.listed", state=state, before=before, most=most)


async def reveal(
    tx: Transaction, alert_id: str, *, operator: Operator, why: str, now: datetime
) -> tuple[Row, str] | None:
    """Return an alert with its text, and the patient's present id. Return None if there is no such alert.

    The audit trail notes that the operator saw it (rule 60).
    """
    row = await tx.row("alerts.whole", alert_id=alert_id)
    if row is None:
        return None
    await record_act(tx, "alert revealed", f"alert {alert_id}", operator=operator, why=why, now=now)
    return row, (await patients.resolve(tx, row["patient_key"], row["part"]))[1]


async def posted(
    tx: Transaction, *, from_at: datetime, to_at: datetime, page: int = 1000
) -> AsyncIterator[Sequence[PostedAlert]]:
    """Yield the alerts that were posted between two moments and are not withdrawn, page by page."""
    span = {"from_at": as_text(from_at), "to_at": as_text(to_at)}
    async for rows in paged(tx, "alerts.posted", page=page, after={"after": ("no", 0)}, **span):
        yield [read(PostedAlert, row) for row in rows]


async def of_keys(tx: Transaction, keys: Collection[str]) -> Sequence[Row]:
    """Return the alerts about patients with these keys, with their texts. Withdrawn ones are left out."""
    return await tx.rows("alerts.of_keys", keys=json.dumps(sorted(keys)))


async def earlier_seq(tx: Transaction) -> int:
    """Return the last message whose records were judged by the rules of an earlier release; 0 in a new store."""
    (row,) = await tx.rows("alerts.earlier_seq")  # The migration makes the row.
    return int(row["passed_seq"])


async def find_ongoing(tx: Transaction, since: Mapping[str, str]) -> set[str]:
    """Return the patients who have a clinical alert that a change on their day in ``since``, or later, could continue."""
    ongoing = set()
    for crossing, notice in (await _load_notices(tx, since)).items():
        day = since[crossing.patient_id]
        if not (day and notice.last_on) or is_short_gap(date.fromisoformat(notice.last_on), date.fromisoformat(day)):
            ongoing.add(crossing.patient_id)
    return ongoing


async def replace_crossings(
    tx: Transaction,
    since: Mapping[str, str],
    crossings: Sequence[Crossing],
    *,
    noticed_on: date,
    bases: Mapping[Crossing, Basis] = MappingProxyType({}),
) -> None:
    """Replace the clinical alerts of patients. ``since`` names the first day for each patient.

    An alert that is no news to its prescriber keeps the day on which it was found, so it is not emailed again.
    """
    stored = await _load_notices(tx, since)
    before = {
        crossing: notice for crossing, notice in stored.items() if crossing.raised_on >= since[crossing.patient_id]
    }
    risks: dict[_Series, dict[date, Risk]] = defaultdict(dict)
    for crossing in crossings:
        raised_on = date.fromisoformat(crossing.raised_on)
        basis = bases.get(crossing, Basis())
        risks[_series(crossing)][raised_on] = basis.risk or _single_day_risk(raised_on, basis)
    previous = await _group_by_current_series(tx, before, risks.keys())
    after = {}
    for series, series_risks in risks.items():
        patient_id, rule, prescriber = series
        for raised_on, notice in decide_notices(previous.get(series, ()), series_risks, noticed_on).items():
            crossing = Crossing(patient_id, rule, raised_on.isoformat(), prescriber)
            basis = bases.get(crossing, Basis())
            after[crossing] = notice._replace(
                is_doubtful=int(basis.is_doubtful), has_doubted_fill=int(basis.has_doubted_fill)
            )
    for crossing in sorted(before.keys() - after.keys()):
        await tx.run("alerts.drop_clinical", **crossing._asdict())
    changed = sorted(after.items() - before.items())
    await tx.insert_all("alerts.put_clinical", [(*crossing, *notice) for crossing, notice in changed])


async def _load_notices(tx: Transaction, patient_ids: Collection[str]) -> dict[Crossing, Notice]:
    rows = await tx.rows("alerts.clinical_of", patients=json.dumps(sorted(patient_ids)))
    return {Crossing._make(row[:4]): Notice._make(row[4:]) for row in rows}


def _single_day_risk(raised_on: date, basis: Basis) -> Risk:
    return Risk(
        persons=frozenset({raised_on.isoformat()}),  # so that it shares nothing with the alerts of other days
        first_on=raised_on,
        last_on=raised_on,
        continued_on=raised_on,
        new_fill_on=None if basis.fills == "earlier" else raised_on,
        is_certain=not basis.is_doubtful and not basis.has_doubted_fill,
    )


async def _group_by_current_series(
    tx: Transaction, stored: Mapping[Crossing, Notice], current: Collection[_Series]
) -> dict[_Series, list[StoredAlert]]:
    """Return the stored alerts under the patient and the prescriber that they belong to now.

    So neither a merge of patients nor an additional DEA number makes an alert new.
    """
    vanished = [crossing for crossing in stored if _series(crossing) not in current]
    main_numbers = await additional_dea_numbers.counted_as(tx, {crossing.prescriber for crossing in vanished})
    alerted = {(rule, prescriber) for _, rule, prescriber in current}
    grouped: dict[_Series, list[StoredAlert]] = defaultdict(list)
    for crossing, notice in stored.items():
        patient_id, rule, prescriber = _series(crossing)
        prescriber = main_numbers.get(prescriber, prescriber)
        if (patient_id, rule, prescriber) not in current and (rule, prescriber) in alerted:
            patient_id = await patients.patient_of(tx, patient_id)
        grouped[patient_id, rule, prescriber].append(StoredAlert(date.fromisoformat(crossing.raised_on), notice))
    return grouped


def _series(crossing: Crossing) -> _Series:
    return crossing.patient_id, crossing.rule, crossing.prescriber


async def mark_sent(tx: Transaction, counts: Iterable[CrossingCount], *, raised_from: date) -> None:
    """Record that an email has announced the alerts that ``crossing_counts`` has counted."""
    for count in counts:
        await tx.run(
            "alerts.mark_sent",
            prescriber=count.prescriber,
            noticed_on=count.noticed_on.isoformat(),
            raised_from=raised_from.isoformat(),
        )


async def crossing_counts(
    tx: Transaction, *, from_on: date, today: date, raised_from: date, page: int = 1000
) -> AsyncIterator[Sequence[CrossingCount]]:
    """Yield how many clinical alerts were found for each prescriber on each day before today, page by page."""
    pages = paged(
        tx, "alerts.noticed", page=page,
        after={"after_prescriber": ("prescriber", ""), "after_on": ("noticed_on", "")},
        from_on=from_on.isoformat(), today=today.isoformat(), raised_from=raised_from.isoformat(),
    )  # fmt: skip
    async for rows in pages:
        yield [CrossingCount(prescriber, date.fromisoformat(day), *counts) for prescriber, day, *counts in rows]
