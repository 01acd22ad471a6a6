"""Store a long history of patient searches quickly, with the rows and audit entries that the integrity check compares."""

from collections.abc import Mapping
from datetime import UTC, datetime
from functools import partial

from handlers.history.disclosure.copies import encrypt_copy
from store.contract import Store, Transaction, Value, format_db_timestamp
from store.operations import audit
from store.operations.audit import AuditEntry, AuditKeys, keyed_hash
from store.statements import statements
from tests.helpers.databases import change

_SEARCHED_AT = datetime(2026, 3, 2, 15, tzinfo=UTC)
_BATCH = 5000
_SENDER = "portal"


async def add_past_searches(
    store: Store, numbers: range, audit_keys: AuditKeys, report_keys: Mapping[str, bytes], *, report: str = "{}"
) -> None:
    """Store the message `search-N` for each number. Those with odd numbers are in the inbox, and the others have left it."""
    add_batch = partial(_add_batch, audit_keys=audit_keys, report_keys=report_keys, report=report)
    for start in range(0, len(numbers), _BATCH):
        await store.write(partial(add_batch, numbers=numbers[start : start + _BATCH]))
    await change(
        store,
        "INSERT INTO inbox (seq, sender, message_id, kind, digest, body_bytes, state, traceparent, received_at, settled_at) "
        "SELECT seq, sender, message_id, kind, '', body_bytes, 'done', '', received_at, settled_at "
        "FROM origins WHERE seq % 2 = 1",
    )
    await change(store, "DELETE FROM origins WHERE seq % 2 = 1")


async def _add_batch(
    tx: Transaction, numbers: range, audit_keys: AuditKeys, report_keys: Mapping[str, bytes], report: str
) -> None:
    rows_by_statement: dict[str, list[tuple[Value, ...]]] = {
        name: [] for name in ("history.insert", "releases.add", "history.keep_copy", "retention.keep_origin")
    }
    entries = []
    for number in numbers:
        values = _build_values(number, report_keys, report)
        changes = []
        for name, rows in rows_by_statement.items():
            parameters = {parameter: values.get(parameter, "") for parameter in statements("sqlite")[name].parameters}
            rows.append(tuple(parameters.values()))
            if name != "retention.keep_origin":
                changes.append((name, {key: keyed_hash(value, audit_keys.first) for key, value in parameters.items()}))
        entries.append(AuditEntry(_SENDER, "history.requested", "done", message_id=f"search-{number}", changes=changes))
    for name, rows in rows_by_statement.items():
        await tx.insert_all(name, rows)
    await audit.append(tx, entries, now=_SEARCHED_AT, keys=audit_keys)


def _build_values(number: int, report_keys: Mapping[str, bytes], report: str) -> dict[str, Value]:
    """Return the parameters of all statements of one search. Any other parameter is empty."""
    request_id = f"search-{number}"
    copy = encrypt_copy(report, request_id, report_keys, now=_SEARCHED_AT)
    times = ("asked_at", "released_at", "made_at", "received_at", "settled_at")
    return {
        **dict.fromkeys(times, format_db_timestamp(_SEARCHED_AT)),
        "seq": number,
        "sender": _SENDER,
        "message_id": request_id,
        "kind": "history.requested",
        "body_bytes": 300,
        "request_id": request_id,
        "state": "answered",
        "patient_id": f"{number % 997:032x}",
        "key_id": copy.key_id,
        "content": copy.content,
        "sha256": copy.sha256,
    }
