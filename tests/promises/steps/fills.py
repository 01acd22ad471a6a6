"""Pharmacies report fills, and correct them."""

from collections import Counter
from dataclasses import replace
from datetime import datetime
from typing import Any, Literal

from messages.dispensation import DispensationFileSubmitted
from tests.correction.site import GATEWAY
from tests.helpers.asap_writer import Dispensing, write_transaction, write_void
from tests.promises.cast import PATIENTS, PHARMACIST, STRANGER, dea_of
from tests.promises.diary import DAY, File, Form, Record, Rejection, Search
from tests.promises.steps._records import INVALID_FIELDS, write_pharmacy, write_record
from tests.promises.world import OTHER_PHARMACY, World

NEW, REVISE, VOID = "00", "01", "02"
_MAIN_FIELDS = frozenset({"PAT07", "PAT08", "PAT18", "DSP08", "DSP10", "DSP17", "PRE02"})
"""The patient, drug, days' supply, date sold and prescriber."""


async def fill(world: World, *, no: int, **details: Any) -> None:
    """Report a fill. ``details`` are the fields of its ``Form``."""
    form = Form(**details)
    record = write_record(world, no, form, world.today - form.days_ago * DAY)
    if _has_key_of_another(world, record):
        return
    transaction, created_at = world.new_request_id(), world.clock.now
    counts = await submit(world, (NEW, record), transaction=transaction)
    world.diary.records[no] = record = replace(record, state="active" if counts["stored"] else "rejected")
    world.diary.files[no] = File(transaction, created_at, record)


async def correct(
    world: World, *, no: int, how: Literal["revision", "one file", "two files"] = "revision", **changes: Any
) -> None:
    """Revise a record, or void it and send a new one. A rejected or voided record is simply sent as new."""
    old = world.diary.records.get(no)
    if old is None or old.state == "unknown":
        return
    new = _write_correction(world, old, changes)
    is_revision = old.state == "active" and how == "revision"
    if is_revision:  # With another key, it would be a second record.
        new = replace(new, key=old.key, values=new.values | {"DSP09": old.key.quantity})
    if _has_key_of_another(world, new):
        return
    if is_revision:
        counts = await submit(world, (REVISE, new))
    elif old.state == "active" and how == "one file":
        counts = await submit(world, (VOID, old), (NEW, new))
    else:
        if old.state == "active":
            await void(world, no=no)
            await world.project()
        counts = await submit(world, (NEW, new))
    old = world.diary.records[no]
    changed_fields = frozenset(name for name, value in new.values.items() if value != old.values.get(name, ""))
    if counts["stored"] or counts["revised"]:
        rejections = tuple(one for one in old.rejections if not _is_corrected(one, new, changed_fields, is_revision))
        world.diary.records[no] = replace(new, state="active", earlier_versions=old.versions, rejections=rejections)
    else:
        state = "voided" if counts["voided"] else old.state
        rejection = Rejection(new.key, changed_fields - INVALID_FIELDS, is_revision)
        world.diary.records[no] = replace(old, state=state, rejections=(*old.rejections, rejection))


def _is_corrected(rejection: Rejection, record: Record, changed_fields: frozenset[str], is_revision: bool) -> bool:
    """Neither another quantity nor the version that was to be replaced corrects it, even with an updated address."""
    if rejection.changed_fields or (rejection.is_revision and not is_revision):
        changed_fields &= rejection.changed_fields | _MAIN_FIELDS
    return record.key == rejection.key and bool(changed_fields)


def _write_correction(world: World, old: Record, changes: dict[str, Any]) -> Record:
    """Return the corrected record. It stays the same fill of the same prescription."""
    new = write_record(world, old.no, replace(old.form, **{"is_invalid": False} | changes), old.key.filled_on)
    kept_fields = ["DSP02", "DSP06", "DSP13"]
    if not any(name.startswith("prescriber") for name in changes):  # The account may have changed since.
        kept_fields += [name for name in old.values if name.startswith("PRE")]
    values = new.values | {name: old.values[name] for name in kept_fields}
    return replace(new, key=old.key._replace(quantity=new.key.quantity), values=values)


def _has_key_of_another(world: World, record: Record) -> bool:
    return any(other.key == record.key and other.no != record.no for other in world.diary.versions)


async def void(world: World, *, no: int) -> None:
    if record := world.diary.records.get(no):
        counts = await submit(world, (VOID, record))
        state = "voided" if counts["voided"] else record.state
        world.diary.records[no] = replace(record, state=state, was_void_sent=True)


async def void_file(world: World, *, no: int) -> None:
    """Void the whole file that first reported a record."""
    file, record = world.diary.files.get(no), world.diary.records.get(no)
    if file is None or record.state == "rejected":
        return
    message = DispensationFileSubmitted(body=write_void("5.0", file.transaction, world.clock.now))
    if (await world.try_to_send(message, sender=GATEWAY)).status != "accepted":
        return
    if record.is_corrected:
        world.diary.records[no] = replace(record, state="unknown")
    elif record.state == "active":
        world.diary.records[no] = replace(record, state="voided", file_voided_on=world.today)


async def resend(world: World, *, no: int, is_renumbered: bool = False) -> None:
    """Send an accepted file again with its original creation time, which undoes no later change (rule 49)."""
    file = world.diary.files.get(no)
    if file and file.record.state == "active":
        transaction = "" if is_renumbered else file.transaction
        await submit(world, (NEW, file.record), transaction=transaction, created_at=file.created_at)


async def mistake_for_animal(world: World) -> None:
    """Report a person's nickname as an animal's name, without a species, and search for that person."""
    patient = PATIENTS[STRANGER]
    name = patient.spell("married")
    record = write_record(world, 999, Form(patient=STRANGER, spelling="married", days=2), world.today)
    values = record.values | {"DSP01": NEW, "PAT20": "", "PAT23": patient.nickname}
    values |= {"PRE01": "", "PRE02": dea_of("no account"), "PRE05": "ALDER"}
    pharmacy = {"PHA01": OTHER_PHARMACY["npi"], "PHA03": OTHER_PHARMACY["dea"], "PHA04": OTHER_PHARMACY["name"]}
    body = write_transaction("5.0", world.new_request_id(), world.clock.now, [(pharmacy, [Dispensing(values)])])
    await world.try_to_send(DispensationFileSubmitted(body=body), sender=GATEWAY)
    await world.project()
    answer = await world.search(PHARMACIST, name)
    if answer.report is None:
        world.diary.searches.append(Search(world.today, STRANGER, PHARMACIST, PHARMACIST, name, answer, ()))


async def submit(
    world: World, *records: tuple[str, Record], transaction: str = "", created_at: datetime | None = None
) -> Counter[str]:
    """Send records with their statuses in one file. Return how many were stored, revised and voided."""
    version, created_at = "5.0", created_at or world.clock.now
    if not all(record.values["PAT19"] for _, record in records):  # Only the older version lets a record omit the sex.
        version, created_at = "4.2", created_at.astimezone(world.programme.policy.zone)
    pharmacy = write_pharmacy(world.diary, records[-1][1].form)
    dispensings = [Dispensing(record.values | {"DSP01": status}) for status, record in records]
    body = write_transaction(version, transaction or world.new_request_id(), created_at, [(pharmacy, dispensings)])
    answer = await world.try_to_send(DispensationFileSubmitted(body=body), sender=GATEWAY)
    blocks = (answer.result or {}).get("pharmacies", ())
    return Counter({name: block[name] for block in blocks for name in ("stored", "revised", "voided")})
