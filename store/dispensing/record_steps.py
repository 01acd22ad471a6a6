"""Apply the new records, revisions and voids of one message to the stored records, many at a time (rules 48 and 49).

Each of them is a step. The result is the same as if the steps were applied one by one, in their order.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime
from itertools import islice
from typing import Literal, NamedTuple

from store.contract import Transaction
from store.dispensing.dispensation_history import Version, VersionResult
from store.dispensing.equivalent_keys import load_equivalent_keys, names_other_patient
from store.dispensing.extracts import is_imported
from store.dispensing.record_batch import BATCH_RECORDS, RecordBatch, StoredRecord
from store.fill_rows import RecordKey, normalize_prescription_number

Verdict = Literal["stored", "duplicates", "revised", "voided", "voids_not_found"]
"""The field of ``Counts`` in which a step is counted."""


class Step(NamedTuple):
    """One record of a message."""

    key: RecordKey
    version: Version
    run: int = 0
    """The number of its run. A run that repeats a stored record several times confirms it only the last time."""
    is_last_in_run: bool = True
    is_followed: bool = False
    """Whether its message has a later record with its key, such as the replacement of a void."""


class StepResult(NamedTuple):
    """What became of a step."""

    verdict: Verdict | None
    """It is None for a revision that found no active record, and was not stored."""
    is_outdated: bool = False
    """Whether a newer message overrides this revision or void."""
    is_as_sent: bool = False
    """Whether the step was simply inserted, repeats the text of the active record, or has revised it."""
    was_voided: bool = False
    """Whether this revision or void found a record that was already voided."""


async def apply_steps(
    tx: Transaction, steps: Iterable[Step], *, now: datetime, seq: int, stores_unknown: bool = True
) -> list[StepResult]:
    """Apply the steps of the message ``seq``, and return their results in the same order.

    A revision that finds no active record is stored as a new one, unless ``stores_unknown`` is false.
    """
    results: list[StepResult] = []
    remaining = iter(steps)
    while page := list(islice(remaining, BATCH_RECORDS)):
        _mark_repeated_keys(page)
        results_by_index: dict[int, StepResult] = {}
        for steps_by_index in await _split_into_rounds(tx, page):
            one_round = _Round(tx, now=now, seq=seq, stores_unknown=stores_unknown)
            results_by_index.update(zip(steps_by_index, await one_round.apply([*steps_by_index.values()]), strict=True))
        results += (results_by_index[index] for index in range(len(page)))
    return results


def _mark_repeated_keys(steps: list[Step]) -> None:
    last_indexes = {(step.run, step.key): index for index, step in enumerate(steps)}
    for index, step in enumerate(steps):
        if last_indexes[step.run, step.key] != index:
            steps[index] = step._replace(is_last_in_run=False)


async def _split_into_rounds(tx: Transaction, steps: Sequence[Step]) -> list[dict[int, Step]]:
    """Return the steps by index, in rounds that each write every fill's key in only one way. Nearly always there is one.

    A correction finds a record under an equivalent key only in the database, so that record must be saved first. Steps about
    different fills do not affect each other, so they may change places.
    """
    numbers = sorted({step.key[0] for step in steps})
    rows = await tx.rows("other_numbers.owners", numbers=numbers) if len(numbers) > 1 else ()
    owners = {row["number"]: row["dispenser"] for row in rows}
    rounds: defaultdict[int, dict[int, Step]] = defaultdict(dict)
    last_steps: dict[tuple[object, ...], tuple[RecordKey, int]] = {}
    for index, step in enumerate(steps):
        number, prescription_number, *rest_of_key = step.key
        fill = (owners.get(number, number), normalize_prescription_number(prescription_number), *rest_of_key)
        last_key, round_number = last_steps.get(fill, (step.key, 0))
        if last_key != step.key:
            round_number += 1
        last_steps[fill] = (step.key, round_number)
        rounds[round_number][index] = step
    return list(rounds.values())


class _Round:
    """Applies steps to one batch of records."""

    def __init__(self, tx: Transaction, *, now: datetime, seq: int, stores_unknown: bool) -> None:
        self._tx = tx
        self._batch = RecordBatch(tx, now=now)
        self._seq = seq
        self._stores_unknown = stores_unknown
        self._equivalent_keys: Mapping[RecordKey, Sequence[RecordKey]] = {}

    async def apply(self, steps: Sequence[Step]) -> list[StepResult]:
        await self._load(steps)
        appliers = {"new": self._add, "revise": self._revise, "void": self._void}
        results = [await appliers[step.version.status](step) for step in steps]
        await self._batch.save()
        return results

    async def _load(self, steps: Sequence[Step]) -> None:
        """Load the steps' records, those that they may mean instead, and the histories of those for which they are late."""
        batch = self._batch
        await batch.load((step.key for step in steps), seq=self._seq)
        corrections = Counter(step.key for step in steps if step.version.status != "new")
        # A second correction may follow a void.
        unmatched = [key for key, count in corrections.items() if count > 1 or not _is_active(batch.records.get(key))]
        self._equivalent_keys = await load_equivalent_keys(self._tx, unmatched)
        await batch.load((key for keys in self._equivalent_keys.values() for key in keys), seq=self._seq)
        late_records = []
        for step in steps:
            for key in self._equivalent_keys.get(step.key) or (step.key,):
                record = batch.records.get(key)
                if record and (not batch.is_in_order(record, step.version.said) or _names_other(step, record)):
                    late_records.append(record)
        await batch.load_histories(late_records)

    async def _add(self, step: Step) -> StepResult:
        """Store a new record. It is a duplicate of an active one, but replaces a voided or imported one."""
        batch, version = self._batch, step.version
        record = batch.records.get(step.key)
        if record is None:
            batch.insert(step.key, version)
            return StepResult("stored", is_as_sent=True)
        if self._is_from_this_message(record) and record.is_active and _has_same_text(record, version):
            return StepResult("duplicates", is_as_sent=True)
        if not batch.is_in_order(record, version.said):
            placed = await batch.place(record, version, by_seq=self._seq)
            return StepResult("duplicates" if placed.was_active else "stored")
        if not record.is_active or is_imported(record.last_message.at):
            return self._replace_voided_or_imported(record, version)
        return self._record_duplicate(record, step)

    def _is_from_this_message(self, record: StoredRecord) -> bool:
        return record.said.seq == self._seq

    def _replace_voided_or_imported(self, record: StoredRecord, version: Version) -> StepResult:
        # A void and its replacement that are sent again must not make a timely record late.
        is_resent = self._is_from_this_message(record) and _has_same_text(record, version)
        was_in_time = is_resent and not record.content["marks"]
        self._batch.supersede(record, _remove_late_flag(version) if was_in_time else version)
        return StepResult("stored")

    def _record_duplicate(self, record: StoredRecord, step: Step) -> StepResult:
        """Leave an active record's content as it is, but store that a later message has repeated it, and any other text."""
        has_same_text = _has_same_text(record, step.version)
        if not self._is_from_this_message(record):
            if not has_same_text:
                self._batch.keep_duplicate(record, step.version)
            if step.is_last_in_run:
                self._batch.keep_repetition(record)  # The previous confirmation moves to the history.
                self._batch.confirm(record, step.version.said)
        return StepResult("duplicates", is_as_sent=has_same_text)

    async def _revise(self, step: Step) -> StepResult:
        batch = self._batch
        record = await self._find_target(step)
        is_in_order = record is not None and batch.is_in_order(record, step.version.said)
        has_nothing_to_revise = record is None or (is_in_order and not record.is_active)
        if has_nothing_to_revise and not self._stores_unknown:
            return StepResult(None)
        if record is None:
            batch.insert(step.key, step.version)
            return StepResult("stored")
        version = _remove_late_flag(step.version)
        if is_in_order:
            result = VersionResult(was_active=record.is_active)
            batch.supersede(record, version)
        else:
            result = await batch.place(record, version, by_seq=self._seq, only_if_active=not self._stores_unknown)
        if result.was_active:
            return StepResult("revised", is_outdated=result.is_outdated, is_as_sent=is_in_order)
        return StepResult("stored" if self._stores_unknown else None, is_outdated=result.is_outdated, was_voided=True)

    async def _void(self, step: Step) -> StepResult:
        """Void a record. The void of an unknown one is stored too, because the record may arrive later and must then be void."""
        batch = self._batch
        record = await self._find_target(step)
        if record is None:
            batch.insert(step.key, step.version)
            return StepResult("voids_not_found")
        if batch.is_in_order(record, step.version.said) and not await self._may_miss(step, record):
            result = VersionResult(was_active=record.is_active)
            batch.supersede(record, step.version)
        else:
            result = await batch.place(record, step.version, by_seq=self._seq)
        if result.was_active:
            return StepResult("voided", is_outdated=result.is_outdated)
        return StepResult("voids_not_found", is_outdated=result.is_outdated, was_voided=True)

    async def _may_miss(self, void: Step, record: StoredRecord) -> bool:
        """Return whether a void may name the record's former patient, which only a replay of its history decides."""
        if void.is_followed or not _names_other(void, record):
            return False
        return any(
            version.patient == void.version.patient for version in await self._batch.list_earlier_versions(record)
        )

    async def _find_target(self, step: Step) -> StoredRecord | None:
        """Return the record that a revision or void refers to: its own, or else the only one with an equivalent key."""
        batch = self._batch
        own = batch.records.get(step.key)
        if _is_active(own):
            return own
        keys = self._equivalent_keys.get(step.key, ())
        others = (batch.records[key] for key in keys if key != step.key)
        candidates = [record for record in others if not names_other_patient(step.version.content, record.content)]
        candidates = [record for record in candidates if record.is_active] or candidates
        if len(candidates) != 1:
            return own
        # A pharmacy that reported a fill under two keys voids one of them. Repeating that void must not remove the other.
        is_own_key_in_use = step.key in keys or batch.has_changed(step.key)  # ``keys`` omits moved and unsaved records.
        if own and is_own_key_in_use:
            was_ever_active = any(version.status != "void" for version in await batch.list_earlier_versions(own))
            if was_ever_active:
                return own
        return candidates[0]


def _is_active(record: StoredRecord | None) -> bool:
    return record is not None and record.is_active


def _names_other(step: Step, record: StoredRecord) -> bool:
    """Return whether a step is a void that names another patient than its active record."""
    version = step.version
    names_patient = version.status == "void" and bool(version.content["patient_born_on"])
    return names_patient and record.is_active and version.has_other_patient(record.version)


def _has_same_text(record: StoredRecord, version: Version) -> bool:
    return record.content["original"] == version.content["original"]


def _remove_late_flag(version: Version) -> Version:
    """Remove the flag ``late`` from a revision. Only the first version decides whether a record was late (rule 40)."""
    if version.content["marks"] != "late":
        return version
    return Version(version.status, version.reported_at, version.seq, {**version.content, "marks": ""})
