"""Find the clinical alerts that are e-mailed to prescribers, on the same supplies as a report has (rule 29)."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import date
from itertools import product
from typing import NamedTuple

from handlers.patients.lookup import PatientLookup
from handlers.patients.namesakes import differing_in
from handlers.patients.originals import patient_text
from handlers.patients.together import counted_together
from handlers.program.policy import Policy
from handlers.reviews.attribution import attribute_records
from handlers.reviews.clinical_alerts import ClinicalAlert, alerts_of, counted_days, switched_on
from handlers.reviews.doubted_fills import at_higher_dose
from handlers.reviews.refills import with_refills
from handlers.reviews.shared_numbers import AttributedRow, separate_prescribers
from handlers.reviews.supply import REACH_DAYS, Supply, may_count, supply_for_alerts
from handlers.reviews.treatments import plus
from store.contract import Row, Transaction
from store.dispensing.drugs import knowledge_of
from store.dispensing.extracts import is_imported
from store.patients import alerts
from store.patients.alerts import Basis, Crossing
from store.reviews import supplies, treatments
from store.reviews.treatments import RETURNED, RecordKey, Treatment, month_of

_SCHEDULES_EDITION, _ALERTS_EDITION = "2", "3"


class _Fill(NamedTuple):
    """A supply that alerts count. ``is_earlier`` if an earlier release has judged it.

    A fill that an upgrade returned to its person counts as imported: it is new here, but no news.
    """

    patient_id: str
    supply: Supply
    row: Row
    is_imported: bool
    is_earlier: bool


class _Group(NamedTuple):
    """The fills of persons who count together. With ``has_doubted_fill``, some are counted at a dose that they may hide."""

    persons: Sequence[str]
    fills: Mapping[RecordKey, _Fill]
    is_doubtful: bool = False
    has_doubted_fill: bool = False


def rules_of(policy: Policy) -> str:
    """Return the editions of the rules that a site uses. If one changes, every patient is counted again."""
    return f"{_SCHEDULES_EDITION}.{_ALERTS_EDITION}" if any(switched_on(policy)) else _SCHEDULES_EDITION


async def crossings_of(
    tx: Transaction, whose: PatientLookup, since: Mapping[str, str], courses: Iterable[Treatment], policy: Policy
) -> list[Crossing]:
    """Return the crossings of ``crossings_with_bases`` that begin an alert."""
    found = await crossings_with_bases(tx, whose, since, courses, policy)
    return sorted(crossing for crossing, basis in found.items() if basis.fills != "continued")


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
    if policy.alert_daily_mme:
        groups += [doubted for group in groups if (doubted := _with_doubted_fills(group))]
    return {
        crossing: basis
        for crossing, basis in _crossings(groups, since, policy)
        if crossing.raised_on >= since[crossing.patient_id]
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
    return {
        key: _Fill(
            patient, supply, row, is_imported(row["said_at"]) or RETURNED in row["marks"], row["seq"] <= earlier_seq
        )
        for key, (patient, record) in owned.items()
        if (row := sent.get(key)) is not None and (supply := supply_for_alerts(record, row, known, zone))
    }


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


def _crossings(groups: Iterable[_Group], since: Mapping[str, str], policy: Policy) -> Iterator[tuple[Crossing, Basis]]:
    """Yield each alert once for a prescriber, however many groups reach it. On one day, a group without doubt goes first.

    An alert that needs a doubted fill holds back no later one that does not.
    """
    found = [(alert, group, crossings) for group in groups for alert, crossings in _of_group(group, since, policy)]
    found.sort(
        key=lambda entry: (entry[0].raised_on, entry[1].has_doubted_fill, entry[1].is_doubtful, entry[1].persons)
    )
    runs_until: dict[tuple[str, str, str, bool], date] = {}
    for alert, group, crossings in found:
        told = set()
        for prescriber, person, is_doubted in product(alert.prescribers, group.persons, {group.has_doubted_fill, True}):
            last_on = runs_until.get((alert.rule, prescriber, person, is_doubted), date.min)
            if is_doubted == group.has_doubted_fill and last_on >= alert.raised_on:
                told.add(prescriber)
            runs_until[alert.rule, prescriber, person, is_doubted] = max(last_on, alert.last_on)
        yield from ((crossing, basis) for crossing, basis in crossings if crossing.prescriber not in told)


def _of_group(
    group: _Group, since: Mapping[str, str], policy: Policy
) -> Iterator[tuple[ClinicalAlert, list[tuple[Crossing, Basis]]]]:
    """Yield the alerts that last until the patients' day or longer, each with its crossings.

    A crossing stands under the patient for whom the prescriber wrote. So nobody learns the name in another record.
    """
    raised = _alerts_of(group.fills, policy)
    if group.has_doubted_fill:
        raised = [alert for alert in raised if alert.rule == "daily_mme"]
    if not raised:
        return
    fills = group.fills.values()
    first_day = min(since[fill.patient_id] for fill in fills)
    is_plain = len({fill.patient_id for fill in fills}) == 1 and not any(fill.is_earlier for fill in fills)
    placed = [] if is_plain else with_refills(fill.supply for fill in fills)
    written_for = {fill.supply.prescriber: fill.patient_id for fill in fills}
    for alert in (alert for alert in raised if alert.last_on.isoformat() >= first_day):
        counted = [(day, group.fills[supply.key]) for day, supply in _starts(alert, placed, policy)]
        patients = written_for | {fill.supply.prescriber: fill.patient_id for _, fill in reversed(counted)}
        new_days = (day for day, fill in counted if not fill.is_earlier and not fill.is_imported)
        new_on = alert.raised_on if is_plain else next(new_days, None)
        bases = {new_on: Basis(group.is_doubtful, "continued", group.has_doubted_fill)} if new_on else {}
        bases[alert.raised_on] = Basis(
            group.is_doubtful, "new" if new_on == alert.raised_on else "earlier", group.has_doubted_fill
        )
        crossings = [
            (Crossing(patients[prescriber], alert.rule, day.isoformat(), prescriber), basis)
            for prescriber, (day, basis) in product(alert.prescribers, bases.items())
        ]
        yield alert, crossings


def _alerts_of(fills: Mapping[RecordKey, _Fill], policy: Policy) -> list[ClinicalAlert]:
    """Return the alerts without those that imported fills alone caused: the earlier system has told of them.

    Such an alert is raised on the first day on which a fill that was sent here counts, if the threshold is still crossed.
    """
    found = [fill.supply for fill in fills.values()]
    policy = _within_reach(found, policy)
    if not any(switched_on(policy)):
        return []
    if not any(fill.is_imported for fill in fills.values()):
        return alerts_of(found, policy)
    own = [supply for supply in with_refills(found) if not fills[supply.key].is_imported]
    raised = []
    for alert in alerts_of(found, policy) if own else ():
        if starts := _starts(alert, own, policy):
            raised_on = starts[0][0]
            prescribers = alert.prescribers | {supply.prescriber for day, supply in starts if day == raised_on}
            raised.append(ClinicalAlert(alert.rule, raised_on, prescribers, alert.last_on))
    return raised


def _within_reach(found: Sequence[Supply], policy: Policy) -> Policy:
    """Switch off the rules that these supplies cannot reach on any day. Going through the days takes most of the time."""
    off: dict[str, int] = {}
    if len({supply.prescriber for supply in found}) < policy.alert_prescribers:
        off |= {"alert_prescribers": 0, "alert_dispensers": 0}
    if not any(supply.holds("opioid") for supply in found):
        off |= {"alert_daily_mme": 0, "alert_opioid_with_benzodiazepine": False}
    elif not any(supply.holds("benzodiazepine") for supply in found):
        off["alert_opioid_with_benzodiazepine"] = False
    return policy.model_copy(update=off)


def _starts(alert: ClinicalAlert, placed: Iterable[Supply], policy: Policy) -> list[tuple[date, Supply]]:
    """Return the supplies that count while an alert lasts, each with its first day in it, the earliest first."""
    starts = [
        (max(days[0], alert.raised_on), supply)
        for supply in placed
        if (days := counted_days(alert.rule, supply, policy))
        and days[0] <= alert.last_on
        and alert.raised_on <= days[1]
    ]
    return sorted(starts, key=lambda start: start[0])
