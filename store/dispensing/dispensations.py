"""Store each dispensing record once (rule 48), and all its earlier versions (rules 49 and 50)."""

from __future__ import annotations

import json
from collections.abc import Awaitable, Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from datetime import date, datetime
from functools import cache
from typing import NamedTuple

from store.contract import Conflict, Row, Transaction, Value, as_text
from store.dispensing import dispensation_history
from store.dispensing.dispensation_history import Placed, RecordState, Status, Version
from store.dispensing.equivalent_keys import find_equivalent
from store.dispensing.extracts import is_imported
from store.dispensing.order import Order, Said
from store.fill_rows import FillKey, RecordKey, read_fill_key

_SLICE_ROWS = 5000  # rows in one statement: more need more memory, but are not faster


class Content(NamedTuple):
    """The content of one record, in the order of the table's columns. The first six columns identify it (rule 48).

    * ``said_at``: The time of the transaction (rule 49).
    * ``marks``: What the programme found out: late, not_reportable or exempt:…, imported, and returned.
    * ``ingredients``: The NDCs of a compound, separated by spaces. An ingredient without NDC is ``-``.
    """

    dispenser: str
    prescription_number: str
    filled_on: str
    fill_number: int
    quantity: str
    partial_fill: int
    state: str
    received_on: str
    written_on: str
    days_supply: int
    product_id: str
    prescriber_dea: str
    prescriber_npi: str
    patient_last_name: str
    patient_first_name: str
    patient_born_on: str
    patient_gender: str
    patient_zip: str
    species: str
    payment_type: str
    original: str
    warnings: str
    revision: int = 1
    said_at: str = ""
    marks: str = ""
    ingredients: str = ""

    @property
    def identity(self) -> RecordKey:
        """Return the record's key, which is its first six columns, as a plain tuple (rule 48)."""
        return self[:6]

    @property
    def products(self) -> tuple[str, ...]:
        """Return the numbers by which the drugs are looked up: the product, or all ingredients of a compound."""
        return tuple(self.ingredients.split()) if self.ingredients else (self.product_id,)


def with_marks(content: Content, marks: str, warnings: str) -> Content:
    """Return the content with these marks and warnings.

    This is faster than ``_replace``. In a late file, all records need it.
    """
    kept = content[:_WARNINGS_AT]
    return Content._make((*kept, warnings, content.revision, content.said_at, marks, content.ingredients))


_WARNINGS_AT = Content._fields.index("warnings")
_CONTENT = tuple(name for name in Content._fields if name not in (*FillKey._fields, "state", "revision", "said_at"))


@dataclass(slots=True)
class Counts:
    """Count the results for the records of one pharmacy. Together with the records in error they are its total (rule 47)."""

    stored: int = 0
    duplicates: int = 0
    revised: int = 0
    voided: int = 0
    voids_not_found: int = 0

    @property
    def total(self) -> int:
        """Return how many records are counted."""
        return self.stored + self.duplicates + self.revised + self.voided + self.voids_not_found

    def by_name(self) -> Mapping[str, int]:
        """Return each count with its name."""
        return {name: getattr(self, name) for name in self.__slots__}


async def store_new(tx: Transaction, contents: Sequence[Content], *, now: datetime, seq: int, counts: Counts) -> None:
    """Store new records of one dispenser (rules 48 and 49).

    An active record is a duplicate. A voided one becomes active again, and an imported one is replaced.
    """
    message = (seq,)
    for start in range(0, len(contents), _SLICE_ROWS):
        part = contents[start : start + _SLICE_ROWS]
        stored = await tx.insert_all("dispensations.insert", [content + message for content in part])
        if stored < len(part):
            stored += await _store_known(tx, part, now=now, seq=seq)
        counts.stored += stored
        counts.duplicates += len(part) - stored


@dataclass(frozen=True, slots=True)
class _Known:
    """A record in the store. ``last_said`` is the time and message of the last version, even if that changed nothing."""

    is_active: bool
    seq: int
    last_said: Said
    original: str
    is_before: bool = True
    """Whether the message at hand surely takes effect after all of its versions (rule 49)."""

    @property
    def is_imported(self) -> bool:
        """Whether no pharmacy has sent a version of it."""
        return is_imported(self.last_said.at)


async def _store_known(tx: Transaction, contents: Sequence[Content], *, now: datetime, seq: int) -> int:
    """Handle new records of which some were in the store before. Return how many of these are stored nevertheless."""
    records = await _find(tx, contents, seq)
    stored = 0
    confirmed: dict[RecordKey, str] = {}
    for content in contents:
        known = records[content.identity]
        if known.seq == seq and known.is_active and known.original == content.original:
            continue  # just inserted, or twice in this message
        if not known.is_before:
            was_active = await dispensation_history.insert_in_order(
                tx, identity_of(content), _version(content, "new", seq), now=now, by_seq=seq
            )
            stored += not was_active
            records |= await _find(tx, [content], seq)
        elif known.is_active and not known.is_imported:
            if known.seq != seq and known.original != content.original:
                await dispensation_history.store_version(
                    tx, identity_of(content), _version(content, "new", seq), now=now, by_seq=known.seq
                )
            if known.seq != seq:
                confirmed[content.identity] = content.said_at
        else:
            await _replace(tx, content, "new", now=now, seq=seq)
            records[content.identity] = _Known(True, seq, Said(content.said_at, seq), content.original)
            stored += 1
    if confirmed:
        repeated = [[*identity, said_at, seq] for identity, said_at in confirmed.items()]
        await tx.run("dispensations.keep_confirmed", identities=json.dumps(repeated), superseded_at=as_text(now))
        await tx.run("dispensations.confirm", identities=json.dumps(repeated))
    return stored


async def store_imported(
    tx: Transaction,
    contents: Sequence[Content],
    *,
    now: datetime,
    seq: int,
    may_replace: Callable[[int, Said], Awaitable[bool]] | None = None,
) -> int:
    """Store the rows of an extract in their order, also voided ones. Return how many of them changed the store.

    A row changes nothing if a pharmacy has sent a version of its record, or if a later extract has it (rule 49).
    ``may_replace`` decides whether a row replaces an active imported fill that has other content. It receives the index of
    the row, and the last message that contained the fill.
    """
    stored = await tx.insert_all("dispensations.insert", [(*content, seq) for content in contents])
    if stored == len(contents):
        return stored
    records = await _find(tx, contents, seq)
    inserted = {identity for identity, known in records.items() if known.seq == seq}
    confirmed: dict[RecordKey, str] = {}
    for index, content in enumerate(contents):
        identity, is_active = content.identity, content.state == "active"
        known = records[identity]
        if identity in inserted:
            inserted.remove(identity)
        elif known.is_imported and known.last_said <= (content.said_at, seq):
            is_same = is_active == known.is_active and (not is_active or known.original == content.original)
            if is_same and content.said_at == known.last_said[0]:
                continue
            if is_same and is_active:  # so that an extract between the two changes nothing
                confirmed[identity] = content.said_at
                records[identity] = _Known(True, known.seq, Said(content.said_at, seq), known.original)
                continue
            if is_active and known.is_active and may_replace and not await may_replace(index, known.last_said):
                continue
            confirmed.pop(identity, None)
            if is_active:
                await _replace(tx, content, "new", now=now, seq=seq)
            else:
                await _void(tx, identity_of(content), content.said_at, now=now, seq=seq)
            records[identity] = _Known(is_active, seq, Said(content.said_at, seq), content.original)
            stored += not is_same
    if confirmed:
        repeated = [[*identity, said_at, seq] for identity, said_at in confirmed.items()]
        await tx.run("dispensations.confirm", identities=json.dumps(repeated))
    return stored


async def _find(tx: Transaction, contents: Sequence[Content], seq: int) -> dict[RecordKey, _Known]:
    """Return the stored records that one message names."""
    times: dict[RecordKey, str] = {content.identity: content.said_at for content in contents}
    rows = await tx.rows("dispensations.known", identities=json.dumps(list(times)))
    if not rows:
        return {}
    follows = cache((await Order.among(tx, {seq, *(_last_said(row).seq for row in rows)})).surely_follows)
    records = {}
    for row in rows:
        identity, last = read_fill_key(row), _last_said(row)
        is_before = follows(Said(times[identity], seq), last)
        records[identity] = _Known(row["state"] == "active", row["seq"], last, row["original"], is_before)
    return records


def _last_said(row: Row) -> Said:
    return Said(row["confirmed_at"], row["confirmed_seq"]) if row["confirmed_at"] else Said(row["said_at"], row["seq"])


class LastVersion(NamedTuple):
    """Whether a record is active, and the last message about it, even if that changed nothing."""

    is_active: bool
    said: Said


async def last_versions(tx: Transaction, identities: Collection[RecordKey]) -> dict[FillKey, LastVersion]:
    """Return those of these records that are stored, and lock them."""
    rows = await tx.rows("dispensations.known", identities=json.dumps(list(identities))) if identities else ()
    return {read_fill_key(row): LastVersion(row["state"] == "active", _last_said(row)) for row in rows}


async def void_stored(tx: Transaction, identity: RecordKey, said: Said, *, now: datetime) -> None:
    """Void a stored record. The caller knows from ``last_versions`` that this comes after all of its versions."""
    await _void(tx, columns_of(identity), said.at, now=now, seq=said.seq)


async def revise(
    tx: Transaction, content: Content, *, now: datetime, seq: int, counts: Counts, stores_unknown: bool = True
) -> bool:
    """Replace the active record with the same identity (rule 49). Return whether a newer message undoes the revision.

    If there is none, the revision is stored as a new record. Without ``stores_unknown`` it is neither stored nor counted.
    """
    content, known = await _find_target(tx, content, seq)
    if not stores_unknown and (known is None or (known.is_before and not known.is_active)):
        return False
    if known is None:
        await _insert(tx, content, seq)
        await tx.run("dispensations.basis", **identity_of(content))
        placed = Placed(was_active=False)
    elif known.is_before:
        await _replace(tx, _without_late_mark(content), "revise", now=now, seq=seq)
        placed = Placed(known.is_active)
    else:
        version = _version(_without_late_mark(content), "revise", seq)
        placed = await dispensation_history.place(
            tx, identity_of(content), version, now=now, by_seq=seq, only_if_active=not stores_unknown
        )
    counts.revised += placed.was_active
    counts.stored += stores_unknown and not placed.was_active
    return placed.is_outdated


def _without_late_mark(content: Content) -> Content:
    """Remove the mark of a late revision. Only the first version decides whether the record was late (rule 40)."""
    return content._replace(marks="") if content.marks == "late" else content


async def void(tx: Transaction, content: Content, *, now: datetime, seq: int, counts: Counts) -> bool:
    """Void the active record with this identity. The store keeps it. If there is none, count it as not found (rule 49).

    The void of an unknown record is stored, too. The record may arrive later, and must then be void. Return whether a newer
    message keeps the record active.
    """
    content, known = await _find_target(tx, content, seq)
    if known is None:
        await _insert(tx, content._replace(state="voided"), seq)
        placed = Placed(was_active=False)
    elif known.is_before:
        placed = Placed(known.is_active)
        await _void(tx, identity_of(content), content.said_at, now=now, seq=seq)
    else:
        version = _version(content, "void", seq)
        placed = await dispensation_history.place(tx, identity_of(content), version, now=now, by_seq=seq)
    counts.voided += placed.was_active
    counts.voids_not_found += not placed.was_active
    return placed.is_outdated


async def repeating(tx: Transaction, seqs: Collection[int]) -> dict[RecordKey, int]:
    """Return the new records of these messages that may report a stored fill again, each with its message (check R32)."""
    rows = await tx.rows("dispensations.repeating", seqs=json.dumps(sorted(seqs))) if seqs else ()
    return {read_fill_key(row): row["seq"] for row in rows}


async def dispensers_of(tx: Transaction, brought_by_seq: int) -> set[str]:
    """Return the dispensers of the active records that came with one message."""
    return {row["dispenser"] for row in await tx.rows("dispensations.dispensers_of", seq=brought_by_seq)}


async def last_filled_on(tx: Transaction, dispenser: str, from_on: date, to_on: date) -> date | None:
    """Return the last of these days on which a registered dispenser has an active record, under any of its numbers."""
    days = {"from_on": from_on.isoformat(), "to_on": to_on.isoformat()}
    (row,) = await tx.rows("dispensations.last_filled_on", dispenser=dispenser, **days)
    return date.fromisoformat(row["filled_on"]) if row["filled_on"] else None


async def void_all(
    tx: Transaction, brought_by_seq: int, *, said_at: str, now: datetime, seq: int, but_of: Collection[str] = ()
) -> int:
    """Do the same as ``withdraw``. Return how many records were voided."""
    return len(await withdraw(tx, brought_by_seq, Said(said_at, seq), now=now, but_of=but_of))


async def withdraw(
    tx: Transaction, brought_by_seq: int, by: Said, *, now: datetime, but_of: Collection[str] = ()
) -> list[Placed]:
    """Void all active records that came with one message, except those of some dispensers (rule 49: TH03 = 04)."""
    rows = [
        row for row in await tx.rows("dispensations.brought_by", seq=brought_by_seq) if row["dispenser"] not in but_of
    ]
    follows = cache((await Order.among(tx, {by.seq, *(row["confirmed_seq"] for row in rows)})).surely_follows)
    placed = []
    for row in rows:
        identity = {name: row[name] for name in FillKey._fields}
        if not row["confirmed_at"] or follows(by, _last_said(row)):
            await _void(tx, identity, by.at, now=now, seq=by.seq)
            placed.append(Placed(was_active=True))
        else:  # another file contains the record, too, and may be newer
            (current, *_) = await tx.rows("dispensations.said", **identity)
            version = Version("void", by.at, by.seq, {name: current[name] for name in _CONTENT})
            placed.append(await dispensation_history.place(tx, identity, version, now=now, by_seq=by.seq))
    return placed


async def _store_current_version(tx: Transaction, identity: dict[str, Value], *, now: datetime, seq: int) -> None:
    """Store what the record contains, and that it was repeated. A late version may belong between the two."""
    await tx.run("dispensations.keep", **identity, by_seq=seq, superseded_at=as_text(now))
    identities = json.dumps([[*identity.values()]])
    await tx.run("dispensations.keep_confirmed", identities=identities, superseded_at=as_text(now))


async def _void(tx: Transaction, identity: dict[str, Value], said_at: str, *, now: datetime, seq: int) -> None:
    await _store_current_version(tx, identity, now=now, seq=seq)
    await tx.run("dispensations.void", **identity, said_at=said_at, seq=seq)


async def _find_target(tx: Transaction, change: Content, seq: int) -> tuple[Content, _Known | None]:
    """Return a revision or void under the key of the record that it refers to, and that record if it is stored."""
    record = await _find_one(tx, change, seq)
    if record is not None and record.is_active:
        return change, record
    equivalent = await find_equivalent(
        tx, identity_of(change), last_name=change.patient_last_name, born_on=change.patient_born_on
    )
    if equivalent is None:
        return change, record
    change = change._replace(dispenser=equivalent.dispenser, prescription_number=equivalent.prescription_number)
    return change, await _find_one(tx, change, seq)


async def _find_one(tx: Transaction, content: Content, seq: int) -> _Known | None:
    return (await _find(tx, [content], seq)).get(content.identity)


async def _insert(tx: Transaction, content: Content, seq: int) -> None:
    if not await tx.insert_all("dispensations.insert", [(*content, seq)]):
        raise Conflict("Another transaction stored this record first.")


async def _replace(tx: Transaction, content: Content, status: Status, *, now: datetime, seq: int) -> None:
    identity = identity_of(content)
    await _store_current_version(tx, identity, now=now, seq=seq)
    await dispensation_history.update_record(tx, identity, RecordState(_version(content, status, seq)))


def _version(content: Content, status: Status, seq: int) -> Version:
    return Version(status, content.said_at, seq, {name: getattr(content, name) for name in _CONTENT})


def identity_of(content: Content) -> dict[str, Value]:
    """Return the columns that identify a record (rule 48)."""
    return columns_of(content.identity)


def columns_of(identity: RecordKey) -> dict[str, Value]:
    """Return the values of an identity with the names of their columns."""
    return dict(zip(FillKey._fields, identity, strict=True))


async def is_from_message(tx: Transaction, content: Content, seq: int) -> bool:
    """Return whether the record is active and has the content of this message."""
    known = await tx.row("dispensations.one", **identity_of(content))
    return known is not None and known["state"] == "active" and known["seq"] == seq
