"""Store the publishers that an operator has added, and the dispensers for which they report (rule 61).

A publisher is a RabbitMQ user that sends dispensation data, and ``name`` is its user name. A dispenser is usually a
pharmacy, and its submitters are the users that may report for it.
"""

import json
from collections.abc import Collection, Mapping, Sequence
from typing import Final, Literal, NamedTuple

from store.contract import Transaction
from store.dispensing import edited_values
from store.paging import SortColumn, paged

State = Literal["unknown", "active", "removed"]
"""``removed``: the permission has ended, but RabbitMQ may still have the user."""
_PAGE: Final = 1000


class PasswordHash(NamedTuple):
    """A password as RabbitMQ stores it. The passwords are 128 random bits, so a fast hash does not reveal them."""

    password_hash: str
    algorithm: str


class Passwords(NamedTuple):
    """The passwords of one publisher. Releases before 0.8.0 stored none."""

    current: PasswordHash | None
    replaced: Collection[PasswordHash]


async def load_state(tx: Transaction, name: str) -> State:
    """Return whether this broker user was never added, is active, or was removed."""
    row = await tx.row("publishers.get", name=name)
    if row is None:
        return "unknown"
    return "removed" if row["is_removed"] else "active"


async def select_active(tx: Transaction, names: Collection[str]) -> set[str]:
    """Return those of these broker users that were added and not removed."""
    return {name for name in names if await load_state(tx, name) == "active"}


async def load_active(tx: Transaction) -> Mapping[str, Sequence[str]]:
    """Return the name of each active publisher, with the keys of its dispensers."""
    return {name: await load_dispensers(tx, name) for name in await list_active(tx)}


async def list_active(tx: Transaction) -> list[str]:
    """Return the names of the active publishers."""
    pages = paged(tx, "publishers.page", page=_PAGE, after={"after": SortColumn("name", starts_after="")})
    return [row["name"] async for rows in pages for row in rows]


async def load_passwords(tx: Transaction, name: str) -> Passwords:
    """Return the passwords that a publisher has or once had, also after its removal."""
    current = None
    replaced = []
    for row in await tx.rows("publishers.passwords", name=name):
        password = PasswordHash(row["password_hash"], row["algorithm"])
        if row["is_current"]:
            current = password
        else:
            replaced.append(password)
    return Passwords(current, replaced)


async def replace_password(
    tx: Transaction, name: str, new: PasswordHash | None, *, old: PasswordHash | None = None
) -> None:
    """Store that all earlier passwords are void, including ``old``, which RabbitMQ has. ``new`` is None for a removal."""
    await tx.run("publishers.retire_passwords", name=name)
    for password, is_current in ((old, 0), (new, 1)):
        if password is not None:
            await tx.run("publishers.put_password", name=name, is_current=is_current, **password._asdict())


async def load_dispensers(tx: Transaction, name: str) -> Sequence[str]:
    """Return the dispensers that have this broker user among their submitters."""
    return [row["dispenser"] for row in await tx.rows("publishers.dispensers", name=name)]


async def load_dispenser_publishers(tx: Transaction, dispenser: str) -> Sequence[str]:
    """Return the active publishers of a dispenser. Its list of submitters is locked until the transaction ends."""
    row = await tx.row("publishers.submitters", dispenser=dispenser)
    return sorted(await select_active(tx, json.loads(row["submitters"]))) if row else ()


async def add(tx: Transaction, name: str, dispensers: Collection[str]) -> None:
    """Add a publisher, and let it report for these registered dispensers in addition to those that it already has."""
    await tx.run("publishers.put", name=name, is_removed=0)
    for dispenser in sorted(dispensers):
        await _set_submitter(tx, dispenser, name, is_allowed=True)


async def remove(tx: Transaction, name: str) -> None:
    """Mark a publisher as removed, and take it off the submitters of all dispensers."""
    await tx.run("publishers.put", name=name, is_removed=1)
    await disallow(tx, name, await load_dispensers(tx, name))


async def allow(tx: Transaction, name: str, dispenser: str) -> None:
    """Let any broker user report for a registered dispenser."""
    await _set_submitter(tx, dispenser, name, is_allowed=True)


async def load_contact(tx: Transaction, name: str) -> str | None:
    """Return the address that gets a sender's file status reports if they would reach nobody else, or None."""
    row = await tx.row("publishers.contact", name=name)
    return None if row is None else str(row["contact_email"])


async def set_contact(tx: Transaction, name: str, address: str | None) -> None:
    """Replace or remove the contact of a sender."""
    await tx.run("publishers.put_contact", name=name, contact_email=address or "")


async def disallow(tx: Transaction, name: str, dispensers: Collection[str]) -> None:
    """Stop a broker user from reporting for these registered dispensers."""
    for dispenser in sorted(dispensers):
        await _set_submitter(tx, dispenser, name, is_allowed=False)
        await edited_values.add(tx, dispenser, edited_values.name_submitter(name))


async def delete(tx: Transaction, name: str) -> None:
    """Delete a removed publisher, after RabbitMQ has deleted its user."""
    await tx.run("publishers.forget", name=name)


async def _set_submitter(tx: Transaction, dispenser: str, name: str, *, is_allowed: bool) -> None:
    """Add or remove a submitter, both in the dispenser's own row and in the table for lookups by submitter."""
    row = await tx.row("publishers.submitters", dispenser=dispenser)
    assert row is not None  # Dispensers are never deleted.
    submitters = [submitter for submitter in json.loads(row["submitters"]) if submitter != name]
    if is_allowed:
        submitters.append(name)
    await tx.run("publishers.set_submitters", dispenser=dispenser, submitters=submitters)
    await tx.run("dispensers.forget_submitters", dispenser=dispenser)
    await tx.insert_all("dispensers.put_submitter", [(sender, dispenser) for sender in sorted({*submitters})])
