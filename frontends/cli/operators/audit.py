"""`pmp audit`: verify the audit trail (rule 60), and show who did what."""

import json as jsonlib
import re
from collections.abc import Sequence
from typing import Annotated, Any

from cyclopts import App, Parameter

from frontends.cli.app import (
    EXIT_FAILURE,
    EXIT_OK,
    AsJson,
    LimitOption,
    WrongUse,
    load_site_settings,
    open_existing_store,
    parse_time_option,
)
from frontends.cli.output import format_stored_timestamp, print_json, print_line, print_table, print_wrapped
from frontends.command_support.terminal import print_stderr
from handlers.program.dates import format_count
from store.contract import Row, Transaction, format_db_timestamp
from store.operations import audit
from store.operations.audit import ChainHead

app = App(name="audit", help="Verify the audit trail, or show its entries for a record or a user.")


@app.command
async def verify(
    *,
    expect: Annotated[
        tuple[str, ...],
        Parameter(
            negative="", help="The expected chain heads, from an email to the administrators or from `pmp audit heads`."
        ),
    ] = (),
    json: AsJson = False,
) -> int:
    """Check that no audit trail entry has been changed, removed or reordered.

    Entries removed from the end of a chain can only be detected with --expect. Exit code 1: the audit trail was
    changed.
    """
    settings = load_site_settings()
    keys = settings.keys_of_audit()
    expected_heads = [head for text in expect for head in _parse_heads(text)]
    if not keys.first:  # ``first`` is the key that signs new entries.
        print_stderr("PMP_AUDIT_KEY is not set. Anyone who can write to the database could forge the whole trail.")
    if keys.lost:
        print_stderr("Entries up to the last one signed with a key in PMP_LOST_KEYS cannot be verified.")
    if not expected_heads:
        print_stderr(
            "To detect entries removed from the end of a chain, use --expect with the heads "
            "from an email to the administrators."
        )

    async with open_existing_store(settings) as store:
        result = await store.read(lambda tx: audit.verify_to_end(tx, keys=keys, expected=expected_heads))
    if json:
        print_json({"rows": result.rows, "breaks": result.breaks})
    elif result.breaks:
        print_table(
            f"FAILED: the audit trail was changed ({format_count(result.rows, 'entry', 'entries')} checked)",
            ["chain", "entry", "problem"],
            [(chain_break.chain, chain_break.place, chain_break.what) for chain_break in result.breaks],
        )
    else:
        matches = f", and {format_count(len(expected_heads), 'head')} as expected" if expected_heads else ""
        print_line(f"{format_count(result.rows, 'entry', 'entries')} checked: the audit trail is OK{matches}.")
    return EXIT_FAILURE if result.breaks else EXIT_OK


@app.command
async def heads(*, json: AsJson = False) -> None:
    """Print the head (last entry) of each audit chain. Store the heads elsewhere, for use with `verify --expect`."""
    async with open_existing_store(load_site_settings()) as store:
        chain_heads = await store.read(audit.heads)
    if json:
        print_json(chain_heads)
        return
    if chain_heads:
        print_line(audit.format_heads(chain_heads))


@app.command
async def show(
    *,
    record: Annotated[str, Parameter(help="The ID of a registration, account, ticket, dispenser or patient.")] = "",
    actor: Annotated[
        str, Parameter(help="A broker user, operator:NAME, sweep:NAME, or a person's email address or account ID.")
    ] = "",
    since: Annotated[
        str,
        Parameter(
            help="Only entries from this date or time onward: 2026-11-24, 2026-11-24T08:00 (in the "
            "program's time zone) or 2026-11-24T13:00Z."
        ),
    ] = "",
    most: LimitOption = 100,
    json: AsJson = False,
) -> None:
    """Show audit trail entries by record, actor or time. Field values are never shown."""
    if not (record or actor or since):
        raise WrongUse("Specify --record, --actor or --since.")
    settings = load_site_settings()
    start_time = (
        format_db_timestamp(parse_time_option(since, settings.programme.zone, option="--since")) if since else ""
    )

    async def read_entries(tx: Transaction) -> Sequence[Row]:
        if record:
            return await audit.list_for_record(tx, record, actor=actor, since=start_time, limit=most)
        if actor:
            return await audit.list_for_actor(tx, actor, since=start_time, limit=most)
        return await audit.list_recent(tx, start_time, limit=most)

    async with open_existing_store(settings) as store:
        rows = await store.read(read_entries)
        compared_rows = await store.read(lambda tx: _load_for_same_records(tx, rows)) if actor else rows
    compared_entries = {row["no"]: _parse_entry(row) for row in compared_rows}
    _add_previous_hashes(list(compared_entries.values()))
    entries = [compared_entries.get(row["no"]) or _parse_entry(row) for row in rows]
    if json:
        print_json(entries)
        return
    if not entries:
        print_line("No entries were found.")
    for entry in entries:
        _print_entry(entry)
    if len(entries) == most:
        print_stderr(f"Only the newest {most} entries are shown. Use --most N to see more.")


async def _load_for_same_records(tx: Transaction, rows: Sequence[Row]) -> list[Row]:
    """Return everybody's entries about the records of one actor's entries, because others may have changed them in between."""
    compared_rows = [row for row in rows if not row["record"]]
    for record in {row["record"] for row in rows} - {""}:
        compared_rows += await audit.list_for_record(tx, record, since=rows[0]["acted_at"])
    return compared_rows


def _parse_entry(row: Row) -> dict[str, Any]:
    """Return an audit entry, with the SQL statements that it ran and the hash of each field that they wrote."""
    columns = ("acted_at", "actor", "on_behalf", "act", "outcome", "message_id", "record", "chain", "place")
    changes = jsonlib.loads(row["changes"]) if row["changes"] else []
    parsed_changes = [
        {"statement": statement, "fields": {name: {"after": after, "before": None} for name, after in fields.items()}}
        for statement, fields in changes
    ]
    return {name: row[name] for name in columns} | {"changes": parsed_changes}


def _add_previous_hashes(entries: Sequence[dict[str, Any]]) -> None:
    """Add to each field its hash before the change, if an earlier one of these entries has it."""
    latest_hashes: dict[tuple[str, str, str], str | None] = {}
    for entry in entries:
        for change in entry["changes"]:
            table = change["statement"].partition(".")[0]
            for name, hashes in change["fields"].items():
                field_key = (entry["record"], table, name)
                hashes["before"] = latest_hashes.get(field_key)
                latest_hashes[field_key] = hashes["after"]


def _print_entry(entry: dict[str, Any]) -> None:
    """Print who did what with which outcome, and the names of the changed fields."""
    who = f"{entry['actor']} ({entry['on_behalf']})" if entry["on_behalf"] else entry["actor"]
    cells = (format_stored_timestamp(entry["acted_at"]), who, entry["act"], entry["record"], entry["outcome"])
    print_wrapped("  ".join(cell for cell in cells if cell))
    fields_by_table: dict[str, list[str]] = {}
    for change in entry["changes"]:
        names = [name for name, hashes in change["fields"].items() if hashes["before"] != hashes["after"]]
        table = change["statement"].partition(".")[0]  # Statements have names such as ``accounts.update``.
        fields_by_table.setdefault(table, []).extend(names)
    tables = [f"{table}: {', '.join(dict.fromkeys(names))}" for table, names in fields_by_table.items() if names]
    if tables:
        print_wrapped("; ".join(tables), indent="    ")


def _parse_heads(text: str) -> list[ChainHead]:
    parsed = []
    for word in re.split(r"[\s,]+", text.strip(" ,")):
        match = re.fullmatch(r"([0-9]+):([0-9]+):([0-9a-f]{16,64})", word)
        if match is None:
            raise WrongUse(
                "--expect must have the format CHAIN:PLACE:HASH,CHAIN:PLACE:HASH,… as printed by `pmp audit heads`."
            )
        chain, position, entry_hash = match.groups()
        parsed.append(ChainHead(chain=int(chain), place=int(position), hash=entry_hash))
    return parsed
