"""`pmp audit`: verify the audit trail (rule 60), and show who did what."""

from __future__ import annotations

import json as jsonlib
import re
from collections.abc import Sequence
from typing import Annotated, Any

from cyclopts import App, Parameter

from store.contract import Row, Transaction, as_text
from store.operations import audit
from store.operations.audit import Head, Verified
from workers.cli.app import AT_FAULT, GOOD, AsJson, Most, WrongUse, existing_store, moment_of, site_settings
from workers.cli.output import counted, hint, moment, print_json, print_table, say, say_folded

app = App(name="audit", help="Verify the audit trail. Show what was done to a record, or by whom.")


@app.command
async def verify(
    *,
    expect: Annotated[
        tuple[str, ...],
        Parameter(negative="", help="Heads from an e-mail to the administrators, or from `pmp audit heads`."),
    ] = (),
    json: AsJson = False,
) -> int:
    """Check that nobody changed, removed or moved an entry of the audit trail.

    Entries removed at the end are found only with --expect.

    Exit code 1: something was changed.
    """
    settings = site_settings()
    keys, heads = settings.keys_of_audit(), [head for one in expect for head in _heads(one)]
    if not keys.first:
        hint("PMP_AUDIT_KEY is not set. Anyone who can write to the database could forge the whole trail.")
    if keys.lost:
        hint("The entries up to the last one of a key in PMP_LOST_KEYS cannot be verified.")
    if not heads:
        hint(
            "Entries removed at the end are found only with --expect and the heads from an e-mail to the administrators."
        )

    async def unit(tx: Transaction) -> Verified:
        pages = [found async for found in audit.verify(tx, keys=keys, expected=heads)]
        return pages[-1]

    async with existing_store(settings) as store:
        found = await store.read(unit)
    if json:
        print_json({"rows": found.rows, "breaks": found.breaks})
    elif found.breaks:
        print_table(
            f"WRONG: the audit trail was changed ({counted(found.rows, 'entry', 'entries')} checked)",
            ["chain", "place", "problem"],
            [(one.chain, one.place, one.what) for one in found.breaks],
        )
    else:
        matches = f", and {counted(len(heads), 'head')} as expected" if heads else ""
        say(f"{counted(found.rows, 'entry', 'entries')} checked: the audit trail is OK{matches}.")
    return AT_FAULT if found.breaks else GOOD


@app.command
async def heads(*, json: AsJson = False) -> None:
    """Print the heads: the last entry of each chain. Keep them elsewhere for `verify --expect`."""
    async with existing_store(site_settings()) as store:
        found = await store.read(audit.heads)
    if json:
        print_json(found)
        return
    if found:
        say(audit.as_short_text(found))


@app.command
async def show(
    *,
    record: Annotated[str, Parameter(help="The id of a registration, account, ticket, dispenser or patient.")] = "",
    actor: Annotated[
        str, Parameter(help="A broker user, operator:NAME, sweep:NAME, or a person's e-mail address.")
    ] = "",
    since: Annotated[
        str,
        Parameter(help="From this day or moment on: 2026-11-24, 2026-11-24T08:00 (the program's time) or …T13:00Z."),
    ] = "",
    most: Most = 100,
    json: AsJson = False,
) -> None:
    """Show what was done to a record, by someone, or since a moment. Values are never shown."""
    if not (record or actor or since):
        raise WrongUse("Give --record, --actor or --since.")
    settings = site_settings()
    begins = as_text(moment_of(since, settings.programme.zone, option="--since")) if since else ""

    async def unit(tx: Transaction) -> Sequence[Row]:
        if record:
            return await audit.of_record(tx, record, actor=actor, since=begins, most=most)
        if actor:
            return await audit.of_actor(tx, actor, since=begins, most=most)
        return await audit.since(tx, begins, most=most)

    async with existing_store(settings) as store:
        acts = [_act(row) for row in await store.read(unit)]
    _with_before(acts)
    if json:
        print_json(acts)
        return
    if not acts:
        say("Nothing was found.")
    for act in acts:
        _say(act)
    if len(acts) == most:
        hint(f"Only the newest {most} are shown. --most N shows more.")


def _act(row: Row) -> dict[str, Any]:
    names = ("acted_at", "actor", "on_behalf", "act", "outcome", "message_id", "record", "chain", "place")
    changes = jsonlib.loads(row["changes"]) if row["changes"] else []
    written = [
        {"statement": statement, "fields": {name: {"after": after} for name, after in fields.items()}}
        for statement, fields in changes
    ]
    return {name: row[name] for name in names} | {"changes": written}


def _with_before(acts: Sequence[dict[str, Any]]) -> None:
    """Add to each field its hash before the change, if an earlier shown entry has it."""
    known: dict[tuple[str, str, str], str | None] = {}
    for act in acts:
        for change in act["changes"]:
            table = change["statement"].partition(".")[0]
            for name, hashes in change["fields"].items():
                place = (act["record"], table, name)
                hashes["before"] = known.get(place)
                known[place] = hashes["after"]


def _say(act: dict[str, Any]) -> None:
    """Print who did what with which outcome, and the names of the changed fields."""
    who = f"{act['actor']} ({act['on_behalf']})" if act["on_behalf"] else act["actor"]
    say_folded("  ".join(filter(None, (moment(act["acted_at"]), who, act["act"], act["record"], act["outcome"]))))
    changed: dict[str, list[str]] = {}
    for change in act["changes"]:
        names = [name for name, hashes in change["fields"].items() if hashes["before"] != hashes["after"]]
        changed.setdefault(change["statement"].partition(".")[0], []).extend(names)
    tables = [f"{table}: {', '.join(dict.fromkeys(names))}" for table, names in changed.items() if names]
    if tables:
        say_folded("; ".join(tables), indent="    ")


def _heads(text: str) -> list[Head]:
    found = [re.fullmatch(r"([0-9]+):([0-9]+):([0-9a-f]{16,64})", one) for one in re.split(r"[\s,]+", text.strip(" ,"))]
    if not all(found):
        raise WrongUse("--expect takes CHAIN:PLACE:HASH,CHAIN:PLACE:HASH,… as `pmp audit heads` prints it.")
    return [Head(int(one[1]), int(one[2]), one[3]) for one in found if one]
