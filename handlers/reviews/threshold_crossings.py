"""Find the clinical alerts that are e-mailed to prescribers, on the same supplies as a report has (rule 29)."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import date
from typing import NamedTuple

from handlers.patients.alert_groups import counted_together
from handlers.patients.lookup import PatientLookup
from handlers.patients.namesakes import differing_in
from handlers.patients.originals import patient_text
from handlers.program.policy import Policy
from handlers.reviews.alert_episodes import CountedFills, Origin, find_prescriber_alerts
from handlers.reviews.attribution import attribute_records
from handlers.reviews.clinical_alerts import Rule, switched_on
from handlers.reviews.questionable_fills import at_higher_dose
from handlers.reviews.refills import with_refills
from handlers.reviews.revisions import find_revised_fills, find_superseded
from handlers.reviews.shared_numbers import AttributedRow, separate_prescribers
from handlers.reviews.supply import REACH_DAYS, Supply, daily_mme, may_count, supply_for_alerts
from handlers.reviews.treatments import plus
from messages.values.alert_gaps import is_short_gap
from store.contract import Row, Transaction
from store.dispensing.drugs import knowledge_of
from store.dispensing.extracts import is_imported
from store.patients import alerts
from store.patients.alert_notices import Risk, is_news
from store.patients.alerts import Basis, Crossing
from store.reviews import supplies, treatments
from store.reviews.treatments import RETURNED, RecordKey, Treatment, month_of

_SCHEDULES_EDITION, _ALERTS_EDITION = "3", "4"


class _Fill(NamedTuple):
    """A supply that alerts count. ``is_earlier`` if an earlier release has judged it.

    A fill that an upgrade returned to its person counts as imported: it is new here, but no news.
    """

    patient_id: str
    supply: Supply
    row: Row
    is_imported: bool
    is_earlier: bool

    @property
    def origin(self) -> Origin:
        if self.is_imported:
            return "imported"
        return "before_upgrade" if self.is_earlier else "new"


class _Group(NamedTuple):
    """The fills of persons who count together. With ``has_doubted_fill``, some are counted at a dose that they may hide."""

    persons: Sequence[str]
    fills: Mapping[RecordKey, _Fill]
    is_doubtful: bool = False
    has_doubted_fill: bool = False


class _GroupAlert(NamedTuple):
    """An alert that one group reaches for one prescriber."""

    crossing: Crossing
    group: _Group
    risk: Risk


def rules_of(policy: Policy) -> str:
    """Return the editions of the rules that a site uses. If one changes, every patient is counted again."""
    return f"{_SCHEDULES_EDITION}.{_ALERTS_EDITION}" if any(switched_on(policy)) else _SCHEDULES_EDITION


async def crossings_of(
    tx: Transaction, whose: PatientLookup, since: Mapping[str, str], courses: Iterable[Treatment], policy: Policy
) -> list[Crossing]:
    """Return the crossings of ``crossings_with_bases``, in order."""
    return sorted(await crossings_with_bases(tx, whose, since, courses, policy))


async def find_recount_days(
    tx: Transaction, since: Mapping[str, str], policy: Policy, linked: Collection[str] = ()
) -> Mapping[str, str]:
    """Return the day from which each patient's alerts must be counted. An empty day means from the first record.

    An ongoing alert may have begun any number of short gaps ago, and its doses since then decide what is a rise.
    The ``linked`` patients may be one person with another of them, so they may continue each other's alerts.
    """
    if not any(switched_on(policy)) or not any(since.values()):
        return since
    ongoing = await alerts.find_ongoing(tx, since)
    if not ongoing.isdisjoint(linked):
        ongoing.update(linked)
    return {**since, **dict.fromkeys(ongoing, "")}


async def crossings_with_bases(
    tx: Transaction,
    whose: PatientLookup,
    since: Mapping[str, str],
    courses: Iterable[Treatment],
    policy: Policy,
    linked: Collection[str] = (),
) -> dict[Crossing, Basis]:
    """Return the thresholds that each patient's supplies crossed since a day.

    ``courses`` are those counted before. One that still runs is read from its beginning, because each refill may wait.
    The ``linked`` patients may be one person with another of them, so all are read from the same day.
    """
    if not any(switched_on(policy)) or not since:
        return {}
    earliest = dict(since)
    for course in courses:
        if course.ends_on >= since[course.patient_id]:
            earliest[course.patient_id] = min(earliest[course.patient_id], course.began_on)
    earliest |= dict.fromkeys(linked, min((earliest[patient] for patient in linked), default=""))
    groups = await _groups(tx, await _fills_since(tx, whose, earliest, policy))
    groups = await _separate_shared_numbers(tx, groups)
    groups = [_drop_superseded(group) for group in groups]
    if policy.alert_daily_mme:
        groups += [doubted for group in groups if (doubted := _with_doubted_fills(group))]
    group_alerts: list[_GroupAlert] = []
    for group in groups:
        group_alerts += _find_group_alerts(group, since, policy)
    return {
        alert.crossing: _basis_of(alert)
        for alert in _merge_repeated_alerts(group_alerts)
        if alert.crossing.raised_on >= since[alert.crossing.patient_id]
    }


async def _fills_since(
    tx: Transaction, whose: PatientLookup, earliest: Mapping[str, str], policy: Policy
) -> dict[RecordKey, _Fill]:
    """Return the fills that may count on each patient's day or later."""
    window = policy.alert_window_days
    reach = max(REACH_DAYS, window)
    months = {key: month_of(day and plus(day, -reach)) for key, day in whose.by_key(earliest).items()}
    owned = {
        record.key: (patient, record)
        for record in await attribute_records(tx, await treatments.records_since(tx, months))
        if (patient := whose.owner_of(record)) is not None and may_count(record, earliest[patient], window)
    }
    known = await knowledge_of(tx, {ndc for _, record in owned.values() for ndc in record.products})
    sent, earlier_seq, zone = await supplies.as_sent(tx, owned), await alerts.earlier_seq(tx), policy.zone
    fills = {}
    for key, (patient, record) in owned.items():
        row = sent.get(key)
        if row is not None and (supply := supply_for_alerts(record, row, known, zone, said_at=row["said_at"])):
            counts_as_imported = is_imported(row["said_at"]) or RETURNED in row["marks"]
            fills[key] = _Fill(patient, supply, row, counts_as_imported, is_earlier=row["seq"] <= earlier_seq)
    return fills


async def _groups(tx: Transaction, fills: Mapping[RecordKey, _Fill]) -> list[_Group]:
    """Return the fills that count together (rule 82). Most patients are written alike everywhere, and count alone."""
    by_patient: dict[str, dict[RecordKey, _Fill]] = defaultdict(dict)
    for key, fill in fills.items():
        by_patient[fill.patient_id][key] = fill
    uniform = [patient for patient, own in by_patient.items() if _is_written_alike(own.values())]
    groups = []
    for together in await counted_together(tx, by_patient, uniform=uniform):
        records = (entry.record for person in together.persons for entry in person.entries)
        persons = [person.patient_id for person in together.persons]
        groups.append(_Group(persons, {key: fills[key] for key in records if key in fills}, together.is_doubtful))
    for group in groups:
        for key, fill in group.fills.items():
            by_patient[fill.patient_id].pop(key, None)
    return groups + [_Group([patient], rest) for patient, rest in by_patient.items() if rest]


async def _separate_shared_numbers(tx: Transaction, groups: Sequence[_Group]) -> list[_Group]:
    """Return the groups with different identifiers for different prescribers under one DEA number, as in a report."""
    rows_by_group = []
    for group in groups:
        rows_by_group.append(
            [AttributedRow(key, fill.supply.prescriber, fill.row) for key, fill in group.fills.items()]
        )
    separated = []
    for group, identifiers in zip(groups, await separate_prescribers(tx, rows_by_group), strict=True):
        fills = dict(group.fills)
        for key, identifier in identifiers.items():
            fills[key] = fills[key]._replace(supply=replace(fills[key].supply, prescriber=identifier))
        separated.append(group._replace(fills=fills))
    return separated


def _drop_superseded(group: _Group) -> _Group:
    """Return the group without the records that a revision supersedes. They cause no alert, not even an uncertain one."""
    superseded = find_superseded(find_revised_fills([fill.supply for fill in group.fills.values()]))
    if not superseded:
        return group
    return group._replace(fills={key: fill for key, fill in group.fills.items() if key not in superseded})


def _with_doubted_fills(group: _Group) -> _Group | None:
    """Return the group with the doses that its doubted fills may hide; None if it has no such fill."""
    higher = at_higher_dose([fill.supply for fill in group.fills.values()])
    if not higher:
        return None
    fills = (fill._replace(supply=higher.get(key, fill.supply)) for key, fill in group.fills.items())
    return group._replace(fills={fill.supply.key: fill for fill in fills}, has_doubted_fill=True)


def _is_written_alike(fills: Collection[_Fill]) -> bool:
    if len(fills) == 1 or len({(fill.row["dispenser"], patient_text(fill.row["original"])) for fill in fills}) == 1:
        return True
    entries = differing_in(fill.row for fill in fills)
    return len({(entry.traits, entry.zip, entry.original("PAT12")) for entry in entries}) == 1


def _find_group_alerts(group: _Group, since: Mapping[str, str], policy: Policy) -> Iterator[_GroupAlert]:
    """Yield the alerts of one group.

    An alert is stored under the patient for whom the prescriber wrote, so that nobody learns the name in another record.
    """
    dispensed = [fill.supply for fill in group.fills.values()]
    rules = [rule for rule in switched_on(policy) if _can_reach(rule, dispensed, policy)]
    if group.has_doubted_fill:
        rules = [rule for rule in rules if rule == "daily_mme"]
    if not rules or not dispensed:
        return
    counted = CountedFills(
        persons=frozenset(group.persons),
        supplies=with_refills(dispensed),
        origins={key: fill.origin for key, fill in group.fills.items()},
        is_certain=not group.is_doubtful and not group.has_doubted_fill,
    )
    first_day = min(since[fill.patient_id] for fill in group.fills.values())
    first_on = date.fromisoformat(first_day) if first_day else date.min
    for rule in rules:
        for alert in find_prescriber_alerts(rule, counted, policy, first_on):
            patient_id = group.fills[alert.supply.key].patient_id
            crossing = Crossing(patient_id, rule, alert.raised_on.isoformat(), alert.supply.prescriber)
            yield _GroupAlert(crossing, group, alert.risk)


def _merge_repeated_alerts(group_alerts: Iterable[_GroupAlert]) -> list[_GroupAlert]:
    """Keep one alert for each prescriber and risk, however many groups reach it. On one day, a certain alert goes first."""
    merged: list[_GroupAlert] = []
    indexes_by_recipient: dict[tuple[str, str], list[int]] = defaultdict(list)
    for alert in sorted(group_alerts, key=_alert_order):
        indexes = indexes_by_recipient[alert.crossing.rule, alert.crossing.prescriber]
        repeated = next((index for index in reversed(indexes) if _is_repetition(alert, merged[index].risk)), None)
        if repeated is None:
            indexes.append(len(merged))
            merged.append(alert)
        else:
            merged[repeated] = merged[repeated]._replace(risk=_extend_risk(merged[repeated].risk, alert.risk))
    return merged


def _alert_order(alert: _GroupAlert) -> tuple[str, bool, bool, Sequence[str]]:
    return alert.crossing.raised_on, alert.group.has_doubted_fill, alert.group.is_doubtful, alert.group.persons


def _is_repetition(alert: _GroupAlert, earlier: Risk) -> bool:
    if earlier.persons.isdisjoint(alert.risk.persons):
        return False
    if not is_short_gap(earlier.last_on, date.fromisoformat(alert.crossing.raised_on)):
        return False
    return not is_news(alert.risk, notified_mme_tenths=earlier.mme_tenths, was_certain=earlier.is_certain)


def _extend_risk(risk: Risk, repetition: Risk) -> Risk:
    new_fill_days = [day for day in (risk.new_fill_on, repetition.new_fill_on) if day is not None]
    return replace(
        risk,
        persons=risk.persons | repetition.persons,
        last_on=max(risk.last_on, repetition.last_on),
        continued_on=max(risk.continued_on, repetition.continued_on),
        new_fill_on=max(new_fill_days, default=None),
    )


def _basis_of(alert: _GroupAlert) -> Basis:
    basis = Basis(alert.group.is_doubtful, "new", alert.group.has_doubted_fill, alert.risk)
    if not alert.risk.predates_upgrade:
        return basis
    return basis._replace(fills="earlier" if alert.risk.new_fill_on is None else "continued")


def _can_reach(rule: Rule, dispensed: Sequence[Supply], policy: Policy) -> bool:
    """Return whether these supplies could reach a threshold on any day. Going through the days takes most of the time."""
    if rule == "prescribers_and_dispensers":
        return len({supply.prescriber for supply in dispensed}) >= policy.alert_prescribers
    opioids = [supply for supply in dispensed if supply.holds("opioid")]
    if rule == "opioid_with_benzodiazepine":
        return bool(opioids) and any(supply.holds("benzodiazepine") for supply in dispensed)
    if any(supply.is_doubted for supply in opioids):
        return True  # Its dose depends on the fills before it.
    total_mme = sum(daily_mme(supply) or 0 for supply in opioids)
    return round(float(total_mme), 1) >= policy.alert_daily_mme
