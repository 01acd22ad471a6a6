"""Name the subjects of messages and changed rows, so that a recovery can tell whether two pieces of work concern the same thing.

For example, a revocation names the account "a1", and a reinstatement writes a row whose ``account_id`` is "a1". Both have the
subject ``("record", "a1")``. A subject is a tuple because ``LaterIndex`` only hashes it. Build it with a ``name_`` function.

When in doubt, these functions name too much: a false match costs an operator a question, but a missed one undoes a decision.
Nothing here lists message types, and a table that is not mentioned counts, so new types and tables are covered.
"""

import json
from collections.abc import Iterable, Iterator
from functools import cache, lru_cache
from itertools import filterfalse
from typing import Final, Literal

from pydantic import BaseModel

from messages.message import AfterFailover, Message, has_encrypted_reply, kinds
from store.contract import Transaction
from store.recovery import journal
from store.recovery.changes import ChangedRow
from store.recovery.later_index import Subject

_BOOKKEEPING_TABLES: Final = frozenset(
    {
        "attempt_log",
        "audit",
        "audit_heads",
        "backlog",
        "backlog_bodies",
        "backlog_turns",
        "card_lists",
        "dead_letters",
        "deferred",
        "inbox",
        "inbox_tally",
        "outbox",
        "sealings",
        "stale_patients",
    }
)
"""Unrelated messages share the rows of these tables, which hold no decisions."""
_DISPENSER_NUMBER_FIELDS: Final = ("dispenser", "dea", "npi", "ncpdp")
_DISPENSER_DETAIL_FIELDS: Final = frozenset({"dispenser", "contact_email"})
"""A model with one of these describes a dispenser. Elsewhere, a DEA number or an NPI may be a prescriber's."""
_UNDECLARED_ID_COLUMNS: Final = frozenset({"dispenser", "delegate_id"})
"""These identify a record too, but are not among the ``_id`` fields that messages declare to be about."""


@lru_cache(maxsize=1024)  # This is room for all our kinds, but senders can make up others.
def classify(kind: str) -> AfterFailover:
    """Return how the recovery treats a lost message of this type. ``AfterFailover`` defines the treatments.

    A type that declares none is repeated unless it conflicts ("decision"), or left to an operator ("numbered").
    """
    model = kinds().get(kind)
    if model is None or has_encrypted_reply(kind):
        # Repeating a request for patient data would record a release that never happened.
        return "momentary"
    if model.after_failover:
        return model.after_failover
    return "numbered" if _may_hold_row_numbers(model) else "decision"


def _may_hold_row_numbers(model: type[Message]) -> bool:
    """Return whether the model has an integer anywhere. Its schema is searched, because that includes all nested types."""
    return '"type": "integer"' in json.dumps(model.model_json_schema())


def is_decision(kind: str) -> bool:
    """Return whether a message of this type is work that an earlier message could undo."""
    return classify(kind) in ("decision", "numbered")


def name_record(identifier: object) -> Subject:
    """Return the subject for a record. Records of different types with the same ID share it."""
    return "record", str(identifier)


def name_attempt(purpose: Literal["withdraws", "changes"], identifier: object) -> Subject:
    """Return the subject for an attempt to withdraw or change a record. It shows a person's intent even if it was rejected."""
    return purpose, *name_record(identifier)


def name_mention(dispenser_number: str, value: str) -> Subject:
    """Return the subject for a message that gives a dispenser a value, such as a submitter or a contact."""
    return "mention", dispenser_number, value


def list_declared_ids(message: Message) -> set[str]:
    """Return the identifiers of the record that a message declares to be about, and of its prerequisite."""
    values = (getattr(message, field) for field in (message.about, message.builds_on) if field)
    return {str(value) for value in values if value is not None}


def iter_named_ids(message: Message) -> Iterator[str]:
    """Yield the identifiers of the records that a message names. If it declares none, any of its words may be one."""
    yield from list_declared_ids(message)
    if message.about:
        return
    yield from _iter_words(message)
    for row in _iter_nested_models(message):
        # A license list has the email address of every account, but decides on licenses.
        yield from filterfalse(_is_email_address, _iter_words(row))


def iter_mentions(message: Message) -> Iterator[Subject]:
    """Yield each value that the message, or one of its rows, gives together with the number of a dispenser."""
    for model in filter(_describes_dispenser, (message, *_iter_nested_models(message))):
        numbers = filter(None, (getattr(model, field, None) for field in _DISPENSER_NUMBER_FIELDS))
        yield from (name_mention(str(number), word) for number in numbers for word in _iter_words(model))


def _describes_dispenser(model: BaseModel) -> bool:
    return not _DISPENSER_DETAIL_FIELDS.isdisjoint(type(model).model_fields)


def _is_email_address(word: str) -> bool:
    return "@" in word


def _iter_nested_models(model: BaseModel) -> Iterator[BaseModel]:
    for value in _iter_values(model):
        if isinstance(value, BaseModel):
            yield value
            yield from _iter_nested_models(value)


def _iter_words(model: BaseModel) -> Iterator[str]:
    """Yield the texts that could be identifiers. One with a space is a name or a sentence."""
    return (value for value in _iter_values(model) if isinstance(value, str) and value and " " not in value)


def _iter_values(model: BaseModel) -> Iterator[object]:
    """Yield the values of the fields, and the items of lists. The person who acts is no subject, and is left out."""
    actor_fields = model.acted_by if isinstance(model, Message) else {}
    for field, value in model:
        if field not in actor_fields:
            yield from value if isinstance(value, tuple | list) else (value,)


def list_owner_ids(row: ChangedRow) -> list[str]:
    """Return the IDs of the records that a row belongs to, such as the account of a suspension."""
    if row.table.name in _BOOKKEEPING_TABLES:
        return []
    columns = _list_id_columns().intersection(row.table.key if row.is_deleted else row.values)
    return [str(row.values[column]) for column in columns if row.values[column]]


def name_row(row: ChangedRow) -> list[Subject]:
    """Return the subjects that writing this row decides on: the row itself, and its records.

    The row must be from the present database, because the row numbers of lost commits have been given out again.
    """
    if row.table.name in _BOOKKEEPING_TABLES:
        return []
    key = (str(row.values[column]) for column in row.table.key)
    return [("row", row.table.name, *key), *map(name_record, list_owner_ids(row))]


@cache
def _list_id_columns() -> frozenset[str]:
    """Return the columns that identify a record. They have the names of the fields that messages use for it."""
    fields = {field for model in kinds().values() for field in (model.about, model.builds_on)}
    return frozenset({field for field in fields if field.endswith("_id")} | _UNDECLARED_ID_COLUMNS)


async def add_other_ids(tx: Transaction, ids: Iterable[str]) -> set[str]:
    """Return these IDs with the other identifiers of their records: email addresses, and a dispenser's numbers."""
    all_ids = set(ids)
    for record_id in list(all_ids):
        all_ids.update(await journal.list_other_ids(tx, record_id))
    return all_ids
