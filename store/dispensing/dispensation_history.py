"""Apply the messages about one dispensation record in the order of their transactions, even if one arrives late (rule 49).

Each message contributes a version: the record as new, a revision or a void. Messages nearly always arrive in order, and
then the caller only compares two times. If one arrives late, this module replays all versions to find what the record would
contain if they had arrived in order. For example, Monday's record arrives after Tuesday's void. The replay applies the
record and then the void, so the record stays void.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from difflib import SequenceMatcher
from typing import Final, Literal, NamedTuple

from store.contract import Value
from store.dispensing.extracts import is_imported
from store.dispensing.order import MessageOrder, MessageStamp

# A record reports a new dispensation, corrects an earlier one, or withdraws it.
Status = Literal["new", "revise", "void"]
_AFTER_ALL_ROWS: Final = 1 << 62  # Greater than every row number.
_SPELLING_LIKENESS_MIN: Final = 0.75  # Three of four letters agree.


@dataclass(frozen=True, slots=True)
class Version:
    """What one message reported about a record."""

    status: Status
    reported_at: str
    """The time at which the sender created the transaction."""
    seq: int
    """The sequence number of the message."""
    content: Mapping[str, Value]
    """The record's columns, without its key."""
    no: int = _AFTER_ALL_ROWS
    """The row number in the history, which orders versions from one file. The current version and a new one come last."""

    @property
    def order(self) -> tuple[str, int, int]:
        """Return the sort key: the time of the transaction (from the file's header), the message, and the row number."""
        return self.reported_at, self.seq, self.no

    @property
    def said(self) -> MessageStamp:
        """Return the time and the sequence number of the message."""
        return MessageStamp(self.reported_at, self.seq)

    @property
    def patient(self) -> tuple[str, ...]:
        """Return the names and the date of birth, without case and punctuation."""
        values = (
            str(self.content[column]) for column in ("patient_last_name", "patient_first_name", "patient_born_on")
        )
        return tuple("".join(filter(str.isalnum, value.casefold())) for value in values)

    def has_other_patient(self, other: Version) -> bool:
        """Return whether two patients differ by more than misspellings. A child may have both of a parent's names."""
        (*names, born_on), (*other_names, other_born_on) = self.patient, other.patient
        return born_on != other_born_on or not all(map(_is_same_name, names, other_names, strict=True))


def _is_same_name(one: str, other: str) -> bool:
    """Twins' names may differ only in the initial."""
    return one == other or (one[:1] == other[:1] and SequenceMatcher(a=one, b=other).ratio() >= _SPELLING_LIKENESS_MIN)


class VersionResult(NamedTuple):
    """The result of sorting a version into a record's history."""

    was_active: bool
    """Whether the record was active just before this version."""
    is_outdated: bool = False
    """Whether a newer message overrides this version."""


@dataclass(frozen=True, slots=True)
class RecordState:
    """What a record contains after some of its versions have been applied."""

    version: Version | None = None
    """The version in effect, or None if the record does not exist yet."""
    confirmed: tuple[str, int] = ("", 0)
    """The time and the sequence number of the last message that repeated that version. The time is empty if none did."""

    @property
    def is_active(self) -> bool:
        """Return whether the record exists and is not voided."""
        return self.version is not None and self.version.status != "void"

    def after(self, version: Version) -> RecordState:
        """Return the state after one more version. A new record is a duplicate of an active one, unless that is imported."""
        if version.status == "new" and self.version and self.is_active and not is_imported(self.version.reported_at):
            return RecordState(self.version, version.said)
        return RecordState(version)


def _sort_versions(versions: Sequence[Version], order: MessageOrder) -> list[Version]:
    """Return the versions in the order in which they take effect."""
    messages = {version.said for version in versions}
    change_messages = messages - {version.said for version in versions if version.status == "new"}
    ranks = {said: rank for rank, said in enumerate(order.sort_by_effect(messages, change_messages))}
    return sorted(versions, key=lambda version: (ranks[version.said], version.no))


def replay(versions: Sequence[Version], late: Version, order: MessageOrder) -> tuple[bool | None, RecordState]:
    """Return whether the record was active before the late version, or None if that is a void that misses, and its last state."""
    was_active: bool | None = False
    state = RecordState()
    in_effect: list[Version] = []
    ordered = _sort_versions(versions, order)
    for version, following in zip(ordered, [*ordered[1:], None], strict=False):
        is_replaced = following is not None and following.seq == version.seq
        has_missed = version.status == "void" and not is_replaced and _names_former_patient(version, in_effect)
        if version is late:
            was_active = None if has_missed else state.is_active
        if not has_missed:
            state = state.after(version)
            if version is state.version:
                in_effect.append(version)
    return was_active, state


def _names_former_patient(void: Version, in_effect: Sequence[Version]) -> bool:
    """Return whether a void names a patient whom earlier messages have replaced. It was then meant for the wrong record."""
    if not in_effect or in_effect[-1].status == "void" or not void.has_other_patient(in_effect[-1]):
        return False
    before = next((version for version in reversed(in_effect) if version.seq != void.seq), None)
    if before is None or before.status == "void" or before.patient != in_effect[-1].patient:
        return False  # Within one message, the order decides.
    records = [version for version in in_effect if version.status != "void"]
    # A void that has worked is stored with its record's text, so nobody knows whom it named.
    has_own_text = all(record.content["original"] != void.content["original"] for record in records)
    return has_own_text and any(record.patient == void.patient for record in records)
