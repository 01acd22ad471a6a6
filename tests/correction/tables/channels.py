"""Send the same records as an ASAP file, as JSON or in an import."""

import json
import re
from collections.abc import Awaitable, Callable, Sequence
from datetime import timedelta
from typing import Any

from messages.asap.values import iso_date
from messages.dispensation import DispensationRecordsSubmitted, DispensationRecordSubmitted
from messages.fill_columns import DATES, STATUSES
from messages.record_layout import JSON_NAMES
from tests.correction.site import GATEWAY, InProcessSite
from tests.correction.story import File, Record, import_files, import_fills

Channel = Callable[[InProcessSite, str, Sequence[Record]], Awaitable[Any]]
"""Sends records under a transaction number, and fails if one is unexpectedly rejected."""

_STATUS_NAMES = {code: name for name, code in STATUSES.items()}
_COUNTS = ("refills_authorized", "fill_number", "days_supply", "partial_fill")
_TEXT_COLUMNS = ("product_id", "patient.zip")
"""Their leading zeros cannot be restored, so an import rejects them unless they were exported as text."""


async def send_asap(site: InProcessSite, transaction: str, records: Sequence[Record], rejected: int = 0) -> None:
    await File(transaction, site.clock.now, list(records), rejected)(site)


async def send_json_list(site: InProcessSite, transaction: str, records: Sequence[Record]) -> None:
    fields = {"transaction": transaction, "records": [_write_json(record) for record in records]}
    await site.send(DispensationRecordsSubmitted.model_validate_json(json.dumps(fields)), sender=GATEWAY)


async def send_json_records(site: InProcessSite, _: str, records: Sequence[Record]) -> None:
    for record in records:
        await site.send(
            DispensationRecordSubmitted.model_validate_json(json.dumps(_write_json(record))), sender=GATEWAY
        )


async def import_table(site: InProcessSite, _: str, records: Sequence[Record]) -> None:
    await import_fills([_write_row(record) for record in records])(site)


async def import_pandas_table(site: InProcessSite, _: str, records: Sequence[Record]) -> None:
    """Import a table whose numbers are as pandas writes a column with an empty cell: ``05`` is ``5.0``."""

    def write_cell(column: str, cell: str) -> str:
        return str(float(cell)) if re.fullmatch("[0-9]+", cell) and column not in _TEXT_COLUMNS else cell

    rows = [{column: write_cell(column, cell) for column, cell in _write_row(record).items()} for record in records]
    await import_fills(rows)(site)


async def import_reversed_archive(site: InProcessSite, _: str, records: Sequence[Record]) -> None:
    """Import two ASAP files, the newer one first. The older one has wrong days' supplies, and the newer one revises them."""
    older = File("9", site.clock.now - timedelta(hours=2), [record | {"DSP10": "1"} for record in records])
    newer = File("10", site.clock.now - timedelta(hours=1), [record | {"DSP01": "01"} for record in records])
    files_by_path = {site.folder / f"{file.control_number}.dat": file for file in (newer, older)}
    for path, file in files_by_path.items():
        path.write_bytes(file.write())
    await import_files(site, *files_by_path)


def _write_row(record: Record) -> dict[str, str]:
    row = {JSON_NAMES[field]: value for field, value in record.items() if value}
    return row | {column: iso_date(row[column]) for column in DATES if column in row}


def _write_json(record: Record) -> dict[str, Any]:
    fields: dict[str, Any] = {}
    for column, cell in _write_row(record).items():
        *parents, name = column.split(".")
        part = fields
        for parent in parents:
            part = part.setdefault(parent, {})
        part[name] = int(cell) if column in _COUNTS else cell
    return fields | {"status": _STATUS_NAMES[record["DSP01"]]}
