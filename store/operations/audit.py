"""The audit trail (rule 60): who did what to which record, when, and on whose behalf.

Entries are stored in the same transaction as their effects. The trail consists of several hash chains, so that writers
need not wait for each other. A row's ``place`` is its position in its chain, from 1. Each row has a keyed hash of
itself and of the previous hash. The key is not in the database, so nobody can change, remove or move a row unnoticed.

Rows that are cut off at the end leave no trace in the chain. So the administrators' daily email contains the end of
each chain (its head), and ``verify`` compares them.

A site can rotate the key. A special row then starts the new key's section in every chain. People who know only the old
key cannot forge that section.

The trail stores keyed hashes of field values, never the values. They show which fields a message changed, and whether a
value is the same as before. The earlier value's hash is in the record's previous entry.
"""

import hashlib
import json
from collections.abc import AsyncIterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime
from typing import Final, NamedTuple

from messages.errors import AuditKeyMissing, StoreAway
from messages.message import normalize_address
from store.contract import Row, Transaction, Value, format_db_timestamp
from store.paging import SortColumn, paged

_PAGE = 2000
_LISTED_BREAKS_MAX = 100
"""For each chain. With a wrong key, every row of the history would be listed."""
_CHAINS = range(16)
"""Each database has 16 chains (migration 0009)."""
_HEAD_HEX = 16
"""The digits of a hash in a short head. 64 bits are enough, because nobody can compute hashes without the key."""
_VALUE_HASH_BYTES = 8
_KEY_BEGINS: Final = "audit key begins"
_HASHED_FIELDS = ("acted_at", "actor", "on_behalf", "act", "outcome", "message_id", "record", "changes")

ADDED: Final = "added"
"""The field for a statement that adds many rows. It has their number, not a hash."""

SIGNED: Final = "rows"
"""The field beside ``ADDED`` with the signature of each row, separated by blanks. See ``SIGNED_STATEMENTS``."""

Change = tuple[str, Mapping[str, str | None]]
"""A statement that changed something, and the hashes of its fields."""


@dataclass(frozen=True, slots=True)
class AuditKeys:
    """The keys of the audit trail by their IDs. The first one is in use, the others only verify older rows.

    Each chain began with the key whose ID is empty.
    """

    by_id: Mapping[str, bytes] = field(default_factory=lambda: {"": b""}, repr=False)
    lost: frozenset[str] = frozenset()
    """The IDs of earlier keys that the site has given up. The hashes of their rows are not checked."""

    @property
    def first_id(self) -> str:
        """Return the ID of the key in use."""
        return next(iter(self.by_id))

    @property
    def first(self) -> bytes:
        """Return the key in use."""
        return self.by_id[self.first_id]


class AuditEntry(NamedTuple):
    """One action in the audit trail."""

    actor: str
    """A broker user, ``operator:NAME`` or ``sweep:NAME``."""
    act: str
    """The kind of the message, or what the operator or scheduled job did."""
    outcome: str
    on_behalf: str = ""
    """The person whom the message names. For an operator, it is the operating system's user ID."""
    message_id: str = ""
    record: str = ""
    """What was acted on, such as an account or a ticket."""
    changes: Sequence[Change] = ()


@dataclass(frozen=True, slots=True)
class Operator:
    """A person at the command line. The trail contains their acts, too."""

    name: str
    audit_keys: AuditKeys = AuditKeys()
    system_user: str = ""
    """The user ID of the operating system. People can choose their name, but not this ID."""


@dataclass(frozen=True, slots=True)
class ChainHead:
    """The end of a chain: its number of rows (``place``), and its last hash or a prefix of that hash."""

    chain: int
    place: int
    hash: str


@dataclass(frozen=True, slots=True)
class ChainBreak:
    """A position at which a chain is broken. ``what`` explains how."""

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
    return hashlib.blake2b(plain, key=key, digest_size=_VALUE_HASH_BYTES).hexdigest()


def sign_row(values: Sequence[Value], key: bytes) -> str:
    """Return one hash for all values of a row. A hash for each value would make the trail larger than the rows themselves."""
    return hashlib.blake2b(json.dumps(values).encode(), key=key, digest_size=_VALUE_HASH_BYTES).hexdigest()


def count_bulk_rows(hashes: Mapping[str, str | None]) -> int | None:
    """Return the number of rows that a change added in bulk, or None if the change has the hashes of one statement.

    A statement can have a parameter with the same name as ``ADDED``. Its hash is longer than any number of rows.
    """
    value = hashes.get(ADDED)
    if value is None or len(value) == 2 * _VALUE_HASH_BYTES:
        return None
    return int(value)


async def append(tx: Transaction, entries: Sequence[AuditEntry], *, now: datetime, keys: AuditKeys) -> None:
    """Add entries to the end of a chain.

    Raises:
        StoreAway: This process does not have the key in use, or the table of heads is empty.
    """
    if entries:
        # Lock a chain that no other transaction is extending, or else wait for one.
        head = await tx.row("audit.take_head") or await tx.row("audit.wait_for_head")
        if head is None:
            raise StoreAway(
                "The audit trail cannot be written because the table audit_heads is empty. Run `pmp audit verify`."
            )
        await _extend_chain(tx, head, entries, head["key_id"], now=now, keys=keys)


async def begin_key(tx: Transaction, *, now: datetime, keys: AuditKeys) -> None:
    """Begin the part of a new key in every chain. Each process calls this when it starts.

    An earlier key does not begin again. So a machine with old settings continues with the newer key.
    """
    key_id = keys.first_id
    is_in_use = any(head["key_id"] == key_id for head in await tx.rows("audit.heads"))
    if not key_id or is_in_use or await tx.row("audit.key", act=_KEY_BEGINS, record=_format_key_record(key_id)):
        return
    for head in await tx.rows("audit.lock_heads"):
        if head["place"]:
            await _extend_chain(tx, head, (), key_id, now=now, keys=keys)
        else:  # the chain is empty: its first entry will begin the key
            await tx.run("audit.move_head", chain=head["chain"], place=0, hash="", key_id=key_id)


def is_key_start(act: str, outcome: str) -> bool:
    """Return whether an entry only begins a key's section. A message may have such a kind, but is never done."""
    return (act, outcome) == (_KEY_BEGINS, "done")


def _format_key_record(key_id: str) -> str:
    return f"audit key {key_id}"


async def _extend_chain(
    tx: Transaction, head: Row, entries: Sequence[AuditEntry], key_id: str, *, now: datetime, keys: AuditKeys
) -> None:
    """Append entries to a locked chain, hashed with the key ``key_id``, and move its head."""
    if key_id not in keys.by_id:
        raise AuditKeyMissing(f"The audit trail uses the key {key_id!r}. Add it to PMP_AUDIT_KEYS on this machine.")
    hasher = _build_hasher(keys.by_id[key_id])
    chain = head["chain"]
    place = head["place"]
    last_hash = head["hash"]
    if key_id and (key_id != head["key_id"] or not place):  # This is the key's first row in this chain.
        entries = [
            AuditEntry(actor="pmp", act=_KEY_BEGINS, outcome="done", record=_format_key_record(key_id)),
            *entries,
        ]
    rows: list[tuple[Value, ...]] = []
    acted_at = format_db_timestamp(now)
    for entry in entries:
        place += 1
        actor, act, outcome, on_behalf, message_id, record, changed = entry
        changes = json.dumps(changed, separators=(",", ":")) if changed else ""
        fields = (acted_at, actor, on_behalf, act, outcome, message_id, record, changes)
        last_hash = _chain_hash(last_hash, chain, place, fields, hasher)
        rows.append((chain, place, *fields, last_hash))
    await tx.insert_all("audit.insert", rows)
    await tx.run("audit.move_head", chain=chain, place=place, hash=last_hash, key_id=key_id)


def _build_hasher(key: bytes) -> hashlib.blake2b:
    """Return a hasher that knows the key. Each row uses a copy of it, because this is faster."""
    return hashlib.blake2b(key=key, digest_size=32)


def _chain_hash(last_hash: str, chain: int, place: int, fields: Sequence[str], hasher: hashlib.blake2b) -> str:
    # Each field has its length in front, so different rows never give the same text.
    # The loop is unrolled, because this runs for every message.
    chain_text = str(chain)
    place_text = str(place)
    acted_at, actor, on_behalf, act, outcome, message_id, record, changes = fields
    text = (
        f"{len(last_hash)}:{last_hash}{len(chain_text)}:{chain_text}{len(place_text)}:{place_text}{len(acted_at)}:{acted_at}"
        f"{len(actor)}:{actor}{len(on_behalf)}:{on_behalf}{len(act)}:{act}{len(outcome)}:{outcome}"
        f"{len(message_id)}:{message_id}{len(record)}:{record}{len(changes)}:{changes}"
    )
    row_hasher = hasher.copy()
    row_hasher.update(text.encode("utf-8", "surrogatepass"))
    return row_hasher.hexdigest()


async def heads(tx: Transaction) -> list[ChainHead]:
    """Return the end of each chain that has rows."""
    return [ChainHead(row["chain"], row["place"], row["hash"]) for row in await tx.rows("audit.heads") if row["place"]]


async def list_missing_heads(tx: Transaction, expected: Sequence[ChainHead]) -> list[ChainHead]:
    """Return those of the heads whose rows were removed or replaced."""
    missing = []
    for head in expected:
        rows = await tx.rows("audit.page", chain=head.chain, after=head.place - 1, limit=1)
        if not any(row["place"] == head.place and row["hash"].startswith(head.hash) for row in rows):
            missing.append(head)
    return missing


async def key_starts(tx: Transaction) -> list[KeyStart]:
    """Return where each key begins in each chain, oldest first."""
    rows = sorted(await tx.rows("key_uses.audit"), key=lambda row: row["no"])
    return [
        KeyStart(row["record"].removeprefix(_format_key_record("")), row["no"], row["chain"], row["place"])
        for row in rows
    ]


async def keys_in_use(tx: Transaction) -> dict[str, list[ChainHead]]:
    """Return the ID of each key that the next entry may need, with the ends of its chains that have rows."""
    heads_by_key: dict[str, list[ChainHead]] = {}
    for row in await tx.rows("audit.heads"):
        key_heads = heads_by_key.setdefault(row["key_id"], [])
        if row["place"]:
            key_heads.append(ChainHead(row["chain"], row["place"], row["hash"]))
    return heads_by_key


async def verifies_any_row(tx: Transaction, key: bytes, first: KeyStart | ChainHead, *, rows: int) -> bool:
    """Return whether the key verifies at least one of ``rows`` rows, beginning at ``first``."""
    last_hash = ""
    hasher = _build_hasher(key)
    # Start one row early, because each row's hash depends on the previous one. ``after`` is exclusive, hence the 2.
    for row in await tx.rows("audit.page", chain=first.chain, after=first.place - 2, limit=rows + 1):
        fields = [row[name] for name in _HASHED_FIELDS]
        is_in_range = first.place <= row["place"] < first.place + rows
        if is_in_range and row["hash"] == _chain_hash(last_hash, first.chain, row["place"], fields, hasher):
            return True
        last_hash = row["hash"]
    return False


def format_heads(heads: Sequence[ChainHead]) -> str:
    """Return heads in the short form for `pmp audit verify --expect`: ``0:285:ce6b12ab34cd56ef,1:3:…``."""
    return ",".join(f"{head.chain}:{head.place}:{head.hash[:_HEAD_HEX]}" for head in heads)


@dataclass(slots=True)
class Verified:
    """The result of a verification."""

    rows: int = 0
    breaks: list[ChainBreak] = field(default_factory=list)


async def verify(tx: Transaction, *, keys: AuditKeys, expected: Sequence[ChainHead] = ()) -> AsyncIterator[Verified]:
    """Check all chains. Yield the result so far after each page, so the caller can show the progress.

    Args:
        tx: One snapshot of the store.
        keys: The keys of the trail.
        expected: Heads that were stored elsewhere. The chains must still contain them.
    """
    result = Verified()
    stored_heads = {row["chain"]: row for row in await tx.rows("audit.heads")}
    chains_with_rows = await _list_chains_with_rows(tx)
    for number in sorted({*_CHAINS, *stored_heads, *chains_with_rows, *(head.chain for head in expected)}):
        expected_hashes = {head.place: head.hash for head in expected if head.chain == number}
        verifier = _ChainVerifier(number, keys, expected_hashes, result.breaks)
        async for page in paged(
            tx, "audit.page", page=_PAGE, after={"after": SortColumn("place", starts_after=0)}, chain=number
        ):
            for row in page:
                verifier.check(row)
            result.rows += len(page)
            yield result
        verifier.end(stored_heads.get(number))
    yield result


async def verify_to_end(tx: Transaction, *, keys: AuditKeys, expected: Sequence[ChainHead] = ()) -> Verified:
    """Return the final result of ``verify``."""
    result = Verified()
    async for result_so_far in verify(tx, keys=keys, expected=expected):
        result = result_so_far
    return result


async def _list_chains_with_rows(tx: Transaction) -> list[int]:
    chains: list[int] = []
    while row := await tx.row("audit.next_chain", after=chains[-1] if chains else -(2**63)):
        chains.append(row["chain"])
    return chains


@dataclass(slots=True)
class _ChainVerifier:
    """Verifies one chain, from its first row to its last."""

    number: int
    keys: AuditKeys
    expected: dict[int, str]
    """The hash prefixes that the chain must have, by position. Each is removed when it has been checked."""
    breaks: list[ChainBreak]
    place: int = 0
    """The position of the last checked row."""
    last: str = ""
    """The hash of that row."""
    key_ids: list[str] = field(default_factory=lambda: [""])
    """The IDs of the keys so far."""
    break_count: int = 0

    def check(self, row: Row) -> None:
        """Compare the next row with the row before it, with its key and with the expected head."""
        position = row["place"]
        if is_key_start(row["act"], row["outcome"]):
            self._switch_key(position, row["record"])
        if position != self.place + 1:
            self._report_break(self.place + 1, f"{position - self.place - 1} rows are missing before entry {position}")
        elif self.key_ids[-1] not in self.keys.lost and row["hash"] != self._compute_hash(row):
            self._report_break(position, "the row was changed, or the row before it was replaced")
        if not row["hash"].startswith(self.expected.pop(position, "")):
            self._report_break(position, "the row does not match the expected head")
        self.place = position
        self.last = row["hash"]

    def end(self, head: Row | None) -> None:
        """Compare the last row with the head of the chain and with the key in use."""
        unlisted_count = self.break_count - _LISTED_BREAKS_MAX
        self.break_count = 0  # The problems at the end are always listed.
        if unlisted_count > 0:
            self._report_break(
                self.place, f"further problems up to this entry are not listed ({unlisted_count:,} in total)"
            )
        if head is None:
            self._report_break(self.place, "the head of the chain is missing from the database")
        elif (head["place"], head["hash"]) != (self.place, self.last):
            self._report_break(self.place, "the chain does not end at its head: rows were removed or added")
        if self.place and self.key_ids[-1] != self.keys.first_id:
            text = f"the chain does not end with the key in use ({self.keys.first_id!r}): rows were removed"
            self._report_break(self.place, f"{text}, or no worker has started since the key was changed")
        for missing in sorted(self.expected):
            self._report_break(missing, "the row of an expected head is missing")

    def _switch_key(self, place: int, record: str) -> None:
        configured_ids = (*self.keys.by_id, *self.keys.lost)
        ids_by_record = {_format_key_record(key_id): key_id for key_id in configured_ids if key_id}
        key_id = ids_by_record.get(record)
        if key_id is None:
            self._report_break(
                place, f"the {record} is not in PMP_AUDIT_KEYS: this row and later rows cannot be verified"
            )
        elif key_id in self.key_ids:
            self._report_break(place, f"the {record} is introduced a second time")
        else:
            self.key_ids.append(key_id)

    def _compute_hash(self, row: Row) -> str:
        hasher = _build_hasher(self.keys.by_id[self.key_ids[-1]])
        return _chain_hash(self.last, self.number, row["place"], [row[name] for name in _HASHED_FIELDS], hasher)

    def _report_break(self, place: int, explanation: str) -> None:
        self.break_count += 1
        if self.break_count <= _LISTED_BREAKS_MAX:
            self.breaks.append(ChainBreak(self.number, place, explanation))


async def list_for_record(
    tx: Transaction, record: str, *, actor: str = "", since: str = "", limit: int = 1000
) -> Sequence[Row]:
    """Return the last acts on a record, of everyone or of one actor, oldest first."""
    return (await tx.rows("audit.of_record", record=record, since=since, limit=limit, **_identify(actor)))[::-1]


async def list_for_actor(tx: Transaction, actor: str, *, since: str = "", limit: int = 1000) -> Sequence[Row]:
    """Return the last acts of an actor, including those through a portal, oldest first."""
    return (await tx.rows("audit.of_actor", since=since, limit=limit, **_identify(actor)))[::-1]


def _identify(actor: str) -> dict[str, str]:
    """Return the parameters that select an actor. An address also stands for its other spellings, and its accounts."""
    return {"actor": actor, "address": normalize_address(actor) if "@" in actor else ""}


async def list_recent(tx: Transaction, start: str, *, limit: int = 1000) -> Sequence[Row]:
    """Return the last acts since the given time, oldest first."""
    return (await tx.rows("audit.since", since=start, limit=limit))[::-1]


async def record_operator_action(
    tx: Transaction,
    act: str,
    object_: str,
    *,
    operator: Operator,
    reason: str,
    now: datetime,
    changes: Sequence[Change] = (),
) -> None:
    """Store what an operator did and why. The audit trail gets an entry with the ``changes``, too (rule 60)."""
    await tx.run(
        "dead_letters.record_act",
        act=act,
        object=object_,
        operator=operator.name,
        why=reason,
        acted_at=now,
    )
    entry = AuditEntry(
        f"operator:{operator.name}", act, "done", on_behalf=operator.system_user, record=object_, changes=changes
    )
    await append(tx, [entry], now=now, keys=operator.audit_keys)
