"""Store which patient keys belong to one person, which keys two people share, and every decision about this.

A patient key is a hash of a patient's name, birth date and sex. Normally it is also the patient ID. An administrator can
change that in two ways:

* A merge makes one key an alias of another patient, for example after a change of name.
* A split ("told apart" in the schema) says that two people share a key. Each one's ID is the key plus a suffix, ``part``.
"""

import secrets
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import Final, NamedTuple

from store.contract import Row, Transaction, parse_timestamp
from store.fields import build_from_row, run_with_attribute_parameters

KEY_DIGITS: Final = 32
"""The length of a patient key. The IDs of people who were split begin with the same key."""
SYSTEM: Final = "the system"
"""The author of every decision that no administrator made."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Decision:
    """A decision about patients."""

    by: str
    """The administrator, or the system for an automatic merge."""
    reason: str
    now: datetime
    seq: int
    """The sequence number of the message that contained the decision.

    An automatic merge has no message. It has the negative of its possible match's number, which is just as unique.
    """


@dataclass(frozen=True, slots=True)
class PastDecision:
    """An entry in the history of a key."""

    act: str
    """What happened to the key:

    * ``merged``: It was merged into another patient.
    * ``undone``: That merge was undone as a whole.
    * ``split``: Its patient was taken out of a merge.
    * ``told_apart``: It was found to be shared by two people. The functions here call this a split key.
    * ``rejoined``: That finding was undone.
    """
    from_patient_id: str
    decided_at: datetime
    seq: int
    undone_seq: int | None

    @property
    def is_automatic(self) -> bool:
        """Whether the system made the decision."""
        return self.seq < 0


class Move(NamedTuple):
    """The move of one ID in a merge. ``no`` orders all decisions."""

    no: int
    patient_key: str
    from_patient_id: str
    to_patient_id: str
    seq: int

    @property
    def is_automatic(self) -> bool:
        """Whether the system made the merge."""
        return self.seq < 0


class ResolvedPatient(NamedTuple):
    """Who a person is after all merges and splits."""

    is_key_shared: bool
    patient_id: str


async def find_patient_id(tx: Transaction, key: str) -> str:
    """Return the patient ID of a key. It is the key itself, unless the key was merged into another patient."""
    return (await find_patient_ids(tx, [key]))[key]


async def find_patient_ids(tx: Transaction, keys: Iterable[str]) -> Mapping[str, str]:
    """Return the patient ID of each key."""
    unique_keys = sorted(set(keys))
    aliases = await tx.rows("patients.aliases", keys=unique_keys) if unique_keys else ()
    return {key: key for key in unique_keys} | {row["patient_key"]: row["patient_id"] for row in aliases}


async def select_merged_or_split(tx: Transaction, keys: Iterable[str]) -> set[str]:
    """Return those of these keys that were merged or split. Every other key is its own patient ID."""
    return {row["patient_key"] for row in await tx.rows("patients.not_alone", keys=sorted(keys))}


async def load_keys(tx: Transaction, patients: Iterable[str]) -> Mapping[str, Sequence[str]]:
    """Return all keys of each patient. A key that was merged into another patient has none."""
    patient_ids = sorted(set(patients))
    keys_by_patient = {patient: [patient] for patient in patient_ids}
    for key, patient_id in await tx.rows("patients.merges", patients=patient_ids):
        if patient_id is None:
            keys_by_patient[key].remove(key)
        else:
            keys_by_patient[patient_id].append(key)
    return keys_by_patient


async def with_current_patients(tx: Transaction, keys: Iterable[str]) -> set[str]:
    """Return the keys together with their current patient IDs. A change to a key affects all of these."""
    patient_by_key = await find_patient_ids(tx, keys)
    return {*patient_by_key, *patient_by_key.values()}


async def merge(tx: Transaction, key: str, *, was: str, becomes: str, decision: Decision) -> None:
    """Move a key from the patient ``was`` to the patient ``becomes``, and record the decision."""
    await tx.run("patients.point", patient_key=key, patient_id=becomes)
    await record_decision(tx, "merged", key, was=was, becomes=becomes, decision=decision)


async def load_decisions(tx: Transaction, keys: Iterable[str]) -> list[PastDecision]:
    """Return the history of each of these keys, oldest first."""
    decisions = []
    for key in keys:
        decisions += [build_from_row(PastDecision, row) for row in await tx.rows("patients.decisions", patient_key=key)]
    return decisions


async def load_current_moves(tx: Transaction, keys: Iterable[str]) -> list[Move]:
    """Return the moves of these keys that were not undone, oldest first."""
    return sorted(map(Move._make, await tx.rows("patients.moves", keys=sorted(keys))))


async def find_former_ids(tx: Transaction, patient_ids: Iterable[str]) -> set[str]:
    """Return the IDs that undone merges connect with these, directly or through others, and all IDs merged with those."""
    visited: set[str] = set()
    former_ids: set[str] = set()
    new_ids = set(patient_ids)
    while new_ids:
        visited |= new_ids
        for patient_id in new_ids:
            former_ids.update(*await tx.rows("patients.parted", patient_id=patient_id))
        current_ids = await find_patient_ids(tx, former_ids)
        former_ids.update(*(await load_keys(tx, current_ids.values())).values())
        new_ids = former_ids - visited
    return former_ids


async def find_ids_at_approval(tx: Transaction, patient_id: str, request_id: str) -> dict[str, str]:
    """Return the keys that were merged into a patient since a request was approved, each with its patient ID back then."""
    (request,) = await tx.rows("patients.approved_at", request_id=request_id)
    approved_at = parse_timestamp(request["decided_at"])
    earlier_ids: dict[str, str] = {}
    for key in (await load_keys(tx, [patient_id]))[patient_id]:
        for decision in await load_decisions(tx, [key]):
            if decision.act == "merged" and decision.undone_seq is None and decision.decided_at >= approved_at:
                earlier_ids.setdefault(key, decision.from_patient_id)
    return earlier_ids


async def load_moved_keys(tx: Transaction, merge_seq: int) -> Mapping[str, str]:
    """Return the keys that the merge in message ``merge_seq`` moved, each with its previous patient ID."""
    rows = await tx.rows("patients.moved", merge_seq=merge_seq, patient_id="")
    return {row["patient_key"]: row["from_patient_id"] for row in rows}


async def undo_merges(
    tx: Transaction, action: str, decision: Decision, *, merge_seq: int = 0, patient: str = ""
) -> set[str]:
    """Undo merges, by giving keys back to the patients to whom they belonged before (rule 119).

    These are the keys that the merge in message ``merge_seq`` moved, or those that were merged away from ``patient``. Later
    merges of the same keys are undone too. ``action`` names the decision in the history. Return the affected keys, together with
    their patient IDs before and after.
    """
    # Each row is an entry in the history of decisions, with the row number ``no``. The defaults 0 and "" match no entry.
    moves = await tx.rows("patients.moved", merge_seq=merge_seq, patient_id=patient)
    affected: set[str] = set()
    # Keys that were patients themselves are restored first, so that their aliases can then point to them.
    for move in sorted(moves, key=_was_alias):
        affected |= await _undo_move(tx, move, action, decision)
    return affected


def _was_alias(move: Row) -> bool:
    return bool(move["patient_key"] != move["from_patient_id"])


async def _undo_move(tx: Transaction, move: Row, action: str, decision: Decision) -> set[str]:
    """Give one key back to its earlier patient. Return the key, and its patient IDs before and after."""
    key = move["patient_key"]
    current_id = await find_patient_id(tx, key)
    restored_id = await find_patient_id(tx, move["from_patient_id"]) if _was_alias(move) else key
    # This marks the move as undone, and all later moves of the key too.
    await tx.run("patients.undo", patient_key=key, no=move["no"], undone_seq=decision.seq)
    if key == restored_id:
        await tx.run("patients.unpoint", patient_key=key)  # The key is no longer an alias.
    else:
        await tx.run("patients.point", patient_key=key, patient_id=restored_id)
    await record_decision(tx, action, key, was=current_id, becomes=restored_id, decision=decision)
    return {key, current_id, restored_id}


async def lock_decisions(tx: Transaction) -> None:
    """Wait for other decisions about patients. Until this transaction ends, nobody else can make one."""
    await tx.rows("patients.decide")


async def record_decision(tx: Transaction, act: str, key: str, *, was: str, becomes: str, decision: Decision) -> None:
    """Add a decision about a key to the history. ``was`` and ``becomes`` are its patient IDs before and after."""
    await run_with_attribute_parameters(
        tx,
        "patients.note",
        decision,
        act=act,
        patient_key=key,
        from_patient_id=was,
        to_patient_id=becomes,
        decided_by=decision.by,
        decided_at=decision.now,
    )


async def resolve(tx: Transaction, key: str, part: str) -> ResolvedPatient:
    """Return whether two people share a key, and the current patient ID of the person with the suffix ``part``."""
    person_id = key + part
    # ``one_means`` and ``key_means`` are the patients into which the person and the key were merged, if they were.
    (row,) = await tx.rows("sharing.named", key=key, one=person_id)
    if row["is_apart"] == 1:
        return ResolvedPatient(is_key_shared=True, patient_id=row["one_means"] or person_id)
    return ResolvedPatient(is_key_shared=False, patient_id=row["key_means"] or key)


async def load_split_keys(tx: Transaction, keys: Iterable[str]) -> Mapping[str, bool]:
    """Return those of these keys that were ever split, each with whether it still is."""
    rows = await tx.rows("sharing.among", keys=set(keys))
    return {row["patient_key"]: row["is_apart"] == 1 for row in rows}


async def split_key(tx: Transaction, key: str, decision: Decision) -> bool:
    """Store that two people share a key. Return False if the key is already split."""
    if not await tx.run("sharing.tell", patient_key=key):
        return False
    await record_decision(tx, "told_apart", key, was=key, becomes=key, decision=decision)
    return True


async def rejoin(tx: Transaction, key: str, decision: Decision) -> bool:
    """Undo the split of a key. Return False if it is not split."""
    if not await tx.run("sharing.rejoin", patient_key=key):
        return False
    await record_decision(tx, "rejoined", key, was=key, becomes=key, decision=decision)
    return True


async def load_split_patient_ids(tx: Transaction, key: str) -> set[str]:
    """Return the IDs of the people who share a key, if they have treatments, clinical alerts or merges."""
    return {row["patient_id"] for row in await tx.rows("sharing.standing", key=key)}


async def merged_keys(tx: Transaction, key: str) -> Sequence[str]:
    """Return the keys that were merged with this key, or with a person who shares it."""
    return [row["patient_key"] for row in await tx.rows("sharing.merged", key=key)]


async def get_secret(tx: Transaction) -> str | None:
    """Return the secret with which patient keys are hashed, or None if the database is new."""
    row = await tx.row("patients.secret")
    return None if row is None else str(row["secret"])


async def make_secret(tx: Transaction) -> str:
    """Give a new database its secret, and return it. If another process was faster, return that process's secret."""
    await tx.run("patients.propose_secret", secret=secrets.token_hex(32))
    return await get_secret(tx) or ""
