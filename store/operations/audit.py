"""The audit trail (rule 60): who did what to which record, when, and for whom.

The entries are stored in the same transaction as their effects. Each row has a hash of itself and of the hash before it. The key
for it is not in the database. So nobody can change, remove or move a row unnoticed.

Rows that are cut off at the end leave no trace in the chain. So the administrators' daily e-mail contains the end of each chain
(its head), and ``verify`` compares them.

A site can change the key. A special row then begins the part of the new key in every chain. People who know only the old key
cannot forge that part.

The trail has no values of fields, but keyed hashes. They show which fields a message changed, and whether a value is the same as
before. The earlier value is in the previous entry of the record.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import AsyncIterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Final, NamedTuple

from messages.errors import AuditKeyMissing, StoreAway
from store.contract import Row, Transaction, Value, as_text
from store.paging import paged

_PAGE = 2000
_CHAINS = range(16)
"""Each database has 16 chains (migration 0009)."""
_HEAD_HEX = 16
"""The digits of a hash in a short head. 64 bits are enough, because nobody can compute hashes without the key."""
_KEY_BEGINS: Final = "audit key begins"
_HASHED_FIELDS = ("acted_at", "actor", "on_behalf", "act", "outcome", "message_id", "record", "changes")

ADDED: Final = "added"
"""The field for a statement that adds many rows. It has their number, not a hash."""

Change = tuple[str, Mapping[str, str | None]]
"""A statement that changed something, and the hashes of its fields."""


@dataclass(frozen=True, slots=True)
class Keys:
    """The keys of the audit trail by their ids. The first one is in use, the others only verify older rows.

    Each chain began with the key whose id is empty.
    """

    by_id: Mapping[str, bytes] = field(default_factory=lambda: {"": b""}, repr=False)
    lost: frozenset[str] = frozenset()
    """The ids of earlier keys that the site has given up. The hashes of their rows are not checked."""

    @property
    def first_id(self) -> str:
        """Return the id of the key in use."""
        return next(iter(self.by_id))

    @property
    def first(self) -> bytes:
        """Return the key in use."""
        return self.by_id[self.first_id]


class Entry(NamedTuple):
    """One act. ``actor`` is a broker user, ``operator:…`` or ``sweep:…``.

    ``on_behalf`` is the person whom the message names. For an operator it is the user id of the operating system.
    """

    actor: str
    act: str
    outcome: str
    on_behalf: str = ""
    message_id: str = ""
    record: str = ""
    changes: Sequence[Change] = ()


@dataclass(frozen=True, slots=True)
class Operator:
    """A person at the command line. The trail contains their acts, too."""

    name: str
    audit_keys: Keys = Keys()
    system_user: str = ""
    """The user id of the operating system. People can choose their name, but not this id."""


@dataclass(frozen=True, slots=True)
class Head:
    """The end of a chain: its number of rows, and the last hash or the beginning of it."""

    chain: int
    place: int
    hash: str


@dataclass(frozen=True, slots=True)
class ChainBreak:
    """A place where a chain is broken, with the explanation."""

    chain: int
    place: int
    what: str


@dataclass(frozen=True, slots=True)
class KeyStart:
    """The first row of a key in one chain. ``no`` is its number in the whole trail."""

    key_id: str
    no: int
    chain: int
    place: int


def keyed_hash(value: Value, key: bytes) -> str | None:
    """Return the hash of a value. The same value has the same hash. Without the key, nobody can guess the value from it."""
    if value is None:
        return None
    plain = value if isinstance(value, bytes) else str(value).encode()
    return hashlib.blake2b(plain, key=key, digest_size=8).hexdigest()


async def append(tx: Transaction, entries: Sequence[Entry], *, now: datetime, keys: Keys) -> None:
    """Add entries to the end of a chain.

    Raises:
        StoreAway: This process does not have the key in use, or the table of heads is empty.
    """
    if entries:
        head = await tx.row("audit.take_head") or await tx.row("audit.wait_for_head")
        if head is None:
            raise StoreAway("The audit trail cannot continue: the table audit_heads is empty. See `pmp audit verify`.")
        await _extend(tx, head, entries, head["key_id"], now=now, keys=keys)


async def begin_key(tx: Transaction, *, now: datetime, keys: Keys) -> None:
    """Begin the part of a new key in every chain. Each process calls this when it starts.

    An earlier key does not begin again. So a machine with old settings continues with the newer key.
    """
    key_id = keys.first_id
    is_in_use = any(head["key_id"] == key_id for head in await tx.rows("audit.heads"))
    if not key_id or is_in_use or await tx.row("audit.key", act=_KEY_BEGINS, record=_named(key_id)):
        return
    for head in await tx.rows("audit.lock_heads"):
        if head["place"]:
            await _extend(tx, head, (), key_id, now=now, keys=keys)
        else:  # the chain is empty: its first entry will begin the key
            await tx.run("audit.move_head", chain=head["chain"], place=0, hash="", key_id=key_id)


def _named(key_id: str) -> str:
    return f"audit key {key_id}"


async def _extend(
    tx: Transaction, head: Row, entries: Sequence[Entry], key_id: str, *, now: datetime, keys: Keys
) -> None:
    if key_id not in keys.by_id:
        raise AuditKeyMissing(f"The audit trail uses the key {key_id!r}. Add it to PMP_AUDIT_KEYS on this machine.")
    hasher = _hasher(keys.by_id[key_id])
    chain, place, last = head["chain"], head["place"], head["hash"]
    if key_id and (key_id != head["key_id"] or not place):
        entries = [Entry("pmp", _KEY_BEGINS, "done", record=_named(key_id)), *entries]
    rows: list[tuple[Value, ...]] = []
    acted_at = as_text(now)
    for entry in entries:
        place += 1
        actor, act, outcome, on_behalf, message_id, record, changed = entry
        changes = json.dumps(changed, separators=(",", ":")) if changed else ""
        fields = (acted_at, actor, on_behalf, act, outcome, message_id, record, changes)
        last = _chain_hash(last, chain, place, fields, hasher)
        rows.append((chain, place, *fields, last))
    await tx.insert_all("audit.insert", rows)
    await tx.run("audit.move_head", chain=chain, place=place, hash=last, key_id=key_id)


def _hasher(key: bytes) -> hashlib.blake2b:
    """Return a hasher that knows the key. Each row uses a copy of it, because this is faster."""
    return hashlib.blake2b(key=key, digest_size=32)


def _chain_hash(last: str, chain: int, place: int, fields: Sequence[str], hasher: hashlib.blake2b) -> str:
    # Each field has its length in front, so different rows never give the same text. No loop, because every message needs this.
    n, c, p = len, str(chain), str(place)
    at, actor, behalf, act, outcome, message, record, changes = fields
    plain = (
        f"{n(last)}:{last}{n(c)}:{c}{n(p)}:{p}{n(at)}:{at}{n(actor)}:{actor}{n(behalf)}:{behalf}{n(act)}:{act}"
        f"{n(outcome)}:{outcome}{n(message)}:{message}{n(record)}:{record}{n(changes)}:{changes}"
    )
    row = hasher.copy()
    row.update(plain.encode("utf-8", "surrogatepass"))
    return row.hexdigest()


async def heads(tx: Transaction) -> list[Head]:
    """Return the end of each chain that has rows."""
    return [Head(row["chain"], row["place"], row["hash"]) for row in await tx.rows("audit.heads") if row["place"]]


async def key_starts(tx: Transaction) -> list[KeyStart]:
    """Return where each key begins in each chain, oldest first."""
    rows = sorted(await tx.rows("key_uses.audit"), key=lambda row: row["no"])
    return [KeyStart(row["record"].removeprefix(_named("")), row["no"], row["chain"], row["place"]) for row in rows]


async def keys_in_use(tx: Transaction) -> dict[str, list[Head]]:
    """Return the id of each key that the next entry may need, with the ends of its chains that have rows."""
    found: dict[str, list[Head]] = {}
    for row in await tx.rows("audit.heads"):
        ends = found.setdefault(row["key_id"], [])
        if row["place"]:
            ends.append(Head(row["chain"], row["place"], row["hash"]))
    return found


async def is_key_of(tx: Transaction, key: bytes, first: KeyStart | Head, *, rows: int) -> bool:
    """Return whether the key verifies any of so many rows, from this one on."""
    last, hasher = "", _hasher(key)
    for row in await tx.rows("audit.page", chain=first.chain, after=first.place - 2, most=rows + 1):
        fields = [row[name] for name in _HASHED_FIELDS]
        if row["hash"] == _chain_hash(last, first.chain, row["place"], fields, hasher):
            return True
        last = row["hash"]
    return False


def as_short_text(heads: Sequence[Head]) -> str:
    """Return heads in the short form for `pmp audit verify --expect`: ``0:285:ce6b12ab34cd56ef,1:3:…``."""
    return ",".join(f"{head.chain}:{head.place}:{head.hash[:_HEAD_HEX]}" for head in heads)


@dataclass(slots=True)
class Verified:
    """The result of a verification."""

    rows: int = 0
    breaks: list[ChainBreak] = field(default_factory=list)


async def verify(tx: Transaction, *, keys: Keys, expected: Sequence[Head] = ()) -> AsyncIterator[Verified]:
    """Check all chains. Yield the result so far after each page, so the caller can show the progress.

    Args:
        tx: One snapshot of the store.
        keys: The keys of the trail.
        expected: Heads that were stored elsewhere. The chains must still contain them.
    """
    found = Verified()
    ends = {row["chain"]: row for row in await tx.rows("audit.heads")}
    stored = {row["chain"] for row in await tx.rows("audit.chains")}
    for number in sorted({*_CHAINS, *ends, *stored, *(head.chain for head in expected)}):
        kept = {head.place: head.hash for head in expected if head.chain == number}
        chain = _Chain(number, keys, kept, found.breaks)
        async for page in paged(tx, "audit.page", page=_PAGE, after={"after": ("place", 0)}, chain=number):
            for row in page:
                chain.check(row)
            found.rows += len(page)
            yield found
        chain.end(ends.get(number))
    yield found


@dataclass(slots=True)
class _Chain:
    """One chain, read from its first row to its last."""

    number: int
    keys: Keys
    expected: dict[int, str]
    breaks: list[ChainBreak]
    place: int = 0
    last: str = ""
    key_ids: list[str] = field(default_factory=lambda: [""])
    """The ids of the keys so far."""

    def check(self, row: Row) -> None:
        """Compare the next row with the row before it, with its key and with the expected head."""
        here = row["place"]
        if (row["act"], row["outcome"]) == (_KEY_BEGINS, "done"):  # a message may have such a kind, but is never done
            self._begin(here, row["record"])
        if here != self.place + 1:
            self._break(self.place + 1, f"{here - self.place - 1} rows are missing before place {here}")
        elif self.key_ids[-1] not in self.keys.lost and row["hash"] != self._hash(row):
            self._break(here, "the row was changed, or the row before it was replaced")
        if not row["hash"].startswith(self.expected.pop(here, "")):
            self._break(here, "the row does not match the expected head")
        self.place, self.last = here, row["hash"]

    def end(self, head: Row | None) -> None:
        """Compare the last row with the head of the chain and with the key in use."""
        if head is None:
            self._break(self.place, "the head of the chain is missing from the database")
        elif (head["place"], head["hash"]) != (self.place, self.last):
            self._break(self.place, "the chain does not end at its head: rows were cut off or added")
        if self.place and self.key_ids[-1] != self.keys.first_id:
            text = f"the chain does not end with the key in use ({self.keys.first_id!r}): rows were cut off"
            self._break(self.place, f"{text}, or no worker has started since the key was changed")
        for missing in sorted(self.expected):
            self._break(missing, "the row of an expected head is missing")

    def _begin(self, place: int, record: str) -> None:
        key_id = next(
            (known for known in (*self.keys.by_id, *self.keys.lost) if known and _named(known) == record), None
        )
        if key_id is None:
            self._break(place, f"the {record} is not in PMP_AUDIT_KEYS: the rows from here on cannot be verified")
        elif key_id in self.key_ids:
            self._break(place, f"the {record} begins a second time")
        else:
            self.key_ids.append(key_id)

    def _hash(self, row: Row) -> str:
        hasher = _hasher(self.keys.by_id[self.key_ids[-1]])
        return _chain_hash(self.last, self.number, row["place"], [row[name] for name in _HASHED_FIELDS], hasher)

    def _break(self, place: int, what: str) -> None:
        self.breaks.append(ChainBreak(self.number, place, what))


async def of_record(
    tx: Transaction, record: str, *, actor: str = "", since: str = "", most: int = 1000
) -> Sequence[Row]:
    """Return the last acts on a record, of everyone or of one actor, oldest first."""
    return (await tx.rows("audit.of_record", record=record, actor=actor, since=since, most=most))[::-1]


async def of_actor(tx: Transaction, actor: str, *, since: str = "", most: int = 1000) -> Sequence[Row]:
    """Return the last acts of an actor, also those through a portal, oldest first."""
    return (await tx.rows("audit.of_actor", actor=actor, since=since, most=most))[::-1]


async def since(tx: Transaction, moment: str, *, most: int = 1000) -> Sequence[Row]:
    """Return the last acts since a moment, oldest first."""
    return (await tx.rows("audit.since", since=moment, most=most))[::-1]


async def record_act(tx: Transaction, act: str, object_: str, *, operator: Operator, why: str, now: datetime) -> None:
    """Store what an operator did and why. The audit trail gets an entry, too (rule 60)."""
    await tx.run(
        "dead_letters.record_act", act=act, object=object_, operator=operator.name, why=why, acted_at=as_text(now)
    )
    entry = Entry(f"operator:{operator.name}", act, "done", on_behalf=operator.system_user, record=object_)
    await append(tx, [entry], now=now, keys=operator.audit_keys)
