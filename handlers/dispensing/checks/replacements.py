"""Apply a new record after the void that it replaces, although it stands before that void in its submission (rule 49).

An ASAP file groups records by patient, so the correction of a wrong patient can have its two records in either order. If the
void describes the stored record and not the new one, the meaning is clear. Otherwise the submission's order holds, so that a
record that is sent and then voided stays void.

Software that repeats earlier days sends a fill for Ann, its revision to Bob, and Bob's void again. Ann's record then looks like
a replacement, and only the stored history shows that it is a repetition.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from datetime import date
from itertools import batched, chain, dropwhile, groupby, pairwise, zip_longest
from operator import attrgetter
from typing import Final, NamedTuple

from handlers.dispensing.checks._stored_fill import VERSIONS_COMPARED_MAX, VersionsByKey, identify_part
from handlers.dispensing.checks.apply_checks import StoredRun, list_records
from handlers.dispensing.checks.comparison import SentRecord, identify_fill
from handlers.dispensing.checks.differing import MINOR_FIELDS, list_differing_fields
from handlers.dispensing.checks.record_dates import read_record_day
from handlers.patients.originals import read_original
from store.contract import Transaction
from store.dispensing import stored_fills
from store.dispensing.dispensations import Content
from store.dispensing.record_batch import BATCH_RECORDS
from store.dispensing.stored_fills import StoredVersion

_DETAILS: Final = (
    "PAT03", "PAT09", "PAT11", "PAT12", "PAT13", "PAT14", "PAT15", "PAT16", "PAT17", "PAT19",
    "DSP04", "DSP11", "DSP12", "DSP17", "PRE05", "PRE06",
)  # fmt: skip
"""Further fields that a pharmacy may correct: the patient's ID, names and address, the date sold, and so on."""
_DATE_SOLD_FIELD: Final = "DSP17"
_LATEST_VERSIONS_MAX: Final = 200
"""This covers a correction that is repeated every night for a month. One file may give a record 50,000 versions."""


class _Void(NamedTuple):
    """A void that follows a new record with its key."""

    record: SentRecord
    earlier: Sequence[SentRecord]
    """The records with its key since the previous such void."""
    following: SentRecord | None
    """The next record with its key."""

    def means(self, version: Content, *, rather_than: Content) -> bool:
        """Return whether the void describes a version, and does so better than it describes another record."""
        void = self.record.content
        is_described = MINOR_FIELDS.issuperset(list_differing_fields(void, version))
        return is_described and _sides_with(void, version, against=rather_than)


async def order_replacements(tx: Transaction, runs: list[StoredRun]) -> list[StoredRun]:
    """Return the runs in the order in which they must take effect."""
    if not {"new", "void"} <= {run.status for run in runs}:
        return runs
    voids = list(_find_voids_after_new_records(runs))
    void_lines: dict[int, int] = {}  # By the line of each record that must follow that void.
    for batch in batched(voids, BATCH_RECORDS):
        void_lines |= await _select_replacements(tx, batch)
    return _move_after_voids(runs, void_lines) if void_lines else runs


def _find_voids_after_new_records(runs: Sequence[StoredRun]) -> Iterator[_Void]:
    voided_fills = {identify_fill(content) for run in runs if run.status == "void" for content in run.contents}
    records_by_key = defaultdict(list)
    for record in list_records(runs, only_fills=voided_fills):
        records_by_key[identify_fill(record.content), identify_part(record.content)].append(record)
    for records in records_by_key.values():
        earlier = []
        for record, following in zip_longest(records, records[1:]):
            if record.status != "void":
                earlier.append(record)
            elif any(other.status == "new" for other in earlier):
                yield _Void(record, earlier, following)
                earlier = []


async def _select_replacements(tx: Transaction, voids: Sequence[_Void]) -> dict[int, int]:
    """Return the line of each replacement, with the line of the void that it must follow."""
    fills = await stored_fills.load_fills(tx, {void.record.content.identity for void in voids})
    histories = await stored_fills.load_histories(tx, (record for records in fills.values() for record in records))
    void_lines: dict[int, int] = {}
    for void in voids:
        content = void.record.content
        own_histories = {
            record.content.identity: histories[record.content.identity][-_LATEST_VERSIONS_MAX:]
            for record in fills[content.identity]
            if identify_part(record.content) == identify_part(content)
        }
        void_lines.update((record.line, void.record.line) for record in _list_replacements(void, own_histories))
    return void_lines


def _list_replacements(void: _Void, histories: VersionsByKey) -> list[SentRecord]:
    """Return the first new record that a void is not meant for, and the records like it that follow."""
    # Earlier versions count too, because the pharmacy may send the same correction again.
    versions = {
        version.content.original: version.content for version in chain(*histories.values()) if version.is_active
    }
    not_meant = [
        record
        for record in void.earlier
        if any(void.means(version, rather_than=record.content) for version in versions.values())
    ]
    for index, record in enumerate(not_meant[:VERSIONS_COMPARED_MAX]):
        history = histories.get(record.content.identity, ())
        if record.status == "new" and not _Candidate(record, void, history).is_repetition():
            return not_meant[index:]
    return []


class _Candidate(NamedTuple):
    """A new record that looks like the replacement of a later void, with the stored versions of its key.

    In the examples, it is the record for Ann, and the void describes Bob.
    """

    new: SentRecord
    void: _Void
    history: Sequence[StoredVersion]

    def is_repetition(self) -> bool:
        """Return whether the record only repeats a step that led to the void, and so must stay before it."""
        periods = _split_at_voids(self.history)
        for period in reversed(periods):
            own_and_later = list(dropwhile(self._differs_from, period))
            if not own_and_later:
                continue
            if period is periods[-1]:
                is_explained = self._has_led_to_last_void(own_version=own_and_later[0])
            else:
                is_explained = self._is_followed_by_replacement(replacement=periods[-1][0])
            return is_explained or self._is_corrected_before_void(own_and_later)
        return self._was_rejected_before_its_revision()

    def _was_rejected_before_its_revision(self) -> bool:
        """Return whether Ann was never stored, and the history begins with the revision to Bob that follows her record."""
        first = next((version for version in self.history if version.is_active), None)
        if first is None or first.status != "revise":
            return False
        later = (record for record in self.void.earlier[-VERSIONS_COMPARED_MAX:] if record.line > self.new.line)
        return any(_repeats(record, first) for record in later)

    def _differs_from(self, version: StoredVersion) -> bool:
        return not _agree(self.new.content, version.content)

    def _has_led_to_last_void(self, own_version: StoredVersion) -> bool:
        """Return whether the history ends with Ann and a void in one submission, or with Ann, Bob and a void."""
        last = self.history[-1]
        if last.is_active:
            return False
        return own_version.seq == last.seq or self._is_meant_instead(last.content)

    def _is_followed_by_replacement(self, replacement: StoredVersion) -> bool:
        """Return whether the history has Ann, a void and Carl, and the submission too has Carl after the void."""
        return self.void.following is not None and _repeats(self.void.following, replacement)

    def _is_corrected_before_void(self, own_and_later: Sequence[StoredVersion]) -> bool:
        """Return whether the submission has Ann, then a record for Bob that corrects hers, and then the void."""
        return any(
            self._is_correction(record, own_and_later)
            for record in self.void.earlier[-VERSIONS_COMPARED_MAX:]
            if record.line >= self.new.line and self._is_meant_instead(record.content)
        )

    def _is_correction(self, record: SentRecord, own_and_later: Sequence[StoredVersion]) -> bool:
        is_revision = record.status == "revise"
        may_be_pickup = is_revision and _read_date_sold(record.content) is not None
        if not may_be_pickup and any(_repeats(record, version) for version in own_and_later):
            return True  # It has followed Ann's record before.
        return is_revision and not self._revises_old_record(record)

    def _revises_old_record(self, revision: SentRecord) -> bool:
        """Return whether a revision, when it first came, changed a version that the void already describes.

        A file that is sorted by status can have Ann as the replacement, then Bob's revision at pickup, and Bob's void.
        """
        predecessors = (before for before, version in pairwise(self.history) if _repeats(revision, version))
        changed = next(predecessors, self.history[-1])
        return changed.is_active and self._is_meant_instead(changed.content)

    def _is_meant_instead(self, version: Content) -> bool:
        return self.void.means(version, rather_than=self.new.content)


def _split_at_voids(history: Iterable[StoredVersion]) -> list[list[StoredVersion]]:
    """Return the versions of each period in which a record was active."""
    return [list(versions) for is_active, versions in groupby(history, attrgetter("is_active")) if is_active]


def _repeats(record: SentRecord, version: StoredVersion) -> bool:
    """Return whether a record is the one that created an active version."""
    if record.status != version.status or not version.is_active or not _agree(record.content, version.content):
        return False
    return _read_date_sold(record.content) == _read_date_sold(version.content)


def _read_date_sold(content: Content) -> date | None:
    return read_record_day(read_original(content.original), _DATE_SOLD_FIELD)


def _agree(one: Content, other: Content) -> bool:
    """Return whether no field has different values in two records."""
    if one.original == other.original:
        return True
    if list_differing_fields(one, other):
        return False
    details = zip(_read_details(one), _read_details(other), strict=True)
    return not any(in_one and in_other and in_one != in_other for in_one, in_other in details)


def _sides_with(void: Content, stored: Content, *, against: Content) -> bool:
    """Return whether a void agrees with the stored record in a field in which the other record has another value."""
    contrary_fields = set(list_differing_fields(void, against)).intersection(list_differing_fields(stored, against))
    if contrary_fields.difference(list_differing_fields(void, stored)):
        return True
    details = zip(_read_details(void), _read_details(stored), _read_details(against), strict=True)
    return any(in_void and in_other and in_void == in_stored != in_other for in_void, in_stored, in_other in details)


def _read_details(content: Content) -> Iterator[str]:
    read_field = read_original(content.original)
    return (read_field(field).casefold() for field in _DETAILS)


def _move_after_voids(runs: Sequence[StoredRun], void_lines: dict[int, int]) -> list[StoredRun]:
    """Move each record whose line is in ``void_lines`` behind its void, and form the runs again."""
    postponed: dict[int, list[SentRecord]] = defaultdict(list)
    ordered = []
    for record in list_records(runs):
        if record.line in void_lines:
            postponed[void_lines[record.line]].append(record)
        else:
            ordered += [record, *postponed.pop(record.line, ())]
    new_runs = []
    for _, group in groupby(ordered, lambda record: (record.pharmacy, record.status, record.content.dispenser)):
        contents, statuses, pharmacies, lines = zip(*group, strict=True)
        new_runs.append(StoredRun(pharmacies[0], statuses[0], contents, lines))
    return new_runs
