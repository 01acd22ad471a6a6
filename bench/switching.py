"""Import a state's pharmacies, accounts and fills, and compare with the same fills in daily files."""

from __future__ import annotations

import asyncio
import io
import time
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Final, NamedTuple

from bench.figures import Row, Size
from bench.load import FILE_KIND, dea_number, file_body, fill, user
from bench.stage import Stage, reading
from bench.usage import peak_mib
from messages.asap.stream import split_records
from messages.errors import Misconfigured
from messages.fill_columns import COLUMNS, EXTRACTED_AT, convert_record_to_row
from messages.values.identifiers import npi_is_valid
from tests.helpers.vendor import PHARMACY, account, spreadsheet

_FILE_RECORDS: Final = 500
_MONTHS: Final = 72
_ROLES: Final = ("worker", "relay")
"""An import waits for answers, which the relay sends."""


class _Run(NamedTuple):
    """The fills stored a second, and the peak memory of the command and of the worker."""

    rate: float
    command_mib: float
    worker_mib: float


async def switching(stage: Stage, size: Size) -> list[Row]:
    """Measure imports at full size and at a tenth of it."""
    pharmacies, fills = stage.folder / "pharmacies.csv", size.switching_fills
    spreadsheet(pharmacies, _pharmacies(size.switching_pharmacies, user(stage.amqp_url)))
    rows = await _people(stage, size, pharmacies)
    daily = await _daily(stage, size, pharmacies)
    rows.append((f"records/s in daily files of {_FILE_RECORDS}, {fills:,} in all", f"{daily:,.0f}", ""))
    for form, write in (("ASAP", _write_asap), ("CSV", _write_csv)):
        file, runs = stage.folder / "fills", []
        for number in (fills // 10, fills):
            write(file, number, size.switching_pharmacies)
            runs.append(await _imported(stage, pharmacies, file, number))
        small, full = runs
        rows.append((f"fills/s, imported from {form}", f"{full.rate:,.0f}", f"{full.rate / daily:.2f}x of daily"))
        for who, first, second in (
            ("pmp import", small.command_mib, full.command_mib),
            ("worker", small.worker_mib, full.worker_mib),
        ):
            name = f"peak MiB, {form}, {fills // 10:,} / {fills:,} fills: {who}"
            rows.append((name, f"{first:.0f} / {second:.0f}", f"{second / first:.2f}x"))
    return rows


async def _people(stage: Stage, size: Size, pharmacies: Path) -> list[Row]:
    accounts, store = stage.folder / "accounts.csv", await stage.fresh_store()
    spreadsheet(accounts, _accounts(size.switching_accounts))
    rows = []
    async with stage.running(store, *_ROLES):
        for what, file, number in (
            ("dispensers", pharmacies, size.switching_pharmacies),
            ("accounts", accounts, size.switching_accounts),
        ):
            begun = time.monotonic()
            await _import(stage, store, what, file, number)
            rows.append((f"seconds to import {number:,} {what}, with startup", f"{time.monotonic() - begun:.1f}", ""))
    return rows


async def _daily(stage: Stage, size: Size, pharmacies: Path) -> float:
    store = await _store_with(stage, pharmacies, size.switching_pharmacies)
    files = _files(size.switching_fills, size.switching_pharmacies, months=1)
    await fill(stage.amqp_url, FILE_KIND, files, in_flight=20)
    with stage.pmp(store, "worker") as worker:
        rate = await stage.rate(store, size.switching_fills, [worker])
    _remove(store)
    return rate


async def _imported(stage: Stage, pharmacies: Path, file: Path, number: int) -> _Run:
    store = await _store_with(stage, pharmacies, len(pharmacies.read_text().splitlines()) - 1)
    async with stage.running(store, *_ROLES) as [worker, _]:
        async with asyncio.TaskGroup() as tasks:
            rate = tasks.create_task(stage.rate(store, number, [worker]))
            command_mib = await _import(stage, store, "fills", file, number)
        run = _Run(rate.result(), command_mib, peak_mib(worker.pid))
    with reading(store) as count:
        if count() != number:
            raise Misconfigured(f"The store has {count():,} fills instead of {number:,}.")
    _remove(store)
    return run


async def _store_with(stage: Stage, pharmacies: Path, number: int) -> Path:
    store = await stage.fresh_store()
    async with stage.running(store, *_ROLES):
        await _import(stage, store, "dispensers", pharmacies, number)
    return store


async def _import(stage: Stage, store: Path, what: str, file: Path, number: int) -> float:
    """Run `pmp import`, check that it stored every row, and return its peak memory."""
    peak = 0.0
    with stage.pmp(store, "import", what, str(file), "--why", "Benchmark") as command:
        while command.poll() is None:
            peak = max(peak, peak_mib(command.pid))
            await asyncio.sleep(0.05)
    if f"{number:,} read = {number:,} accepted" not in (said := stage.said(command)):
        raise Misconfigured(f"The import of {what} did not store every row: {said[-500:]}")
    return peak


def _remove(store: Path) -> None:
    for file in store.parent.glob(f"{store.name}*"):
        file.unlink()


def _files(fills: int, pharmacies: int, *, months: int) -> Iterator[bytes]:
    """Yield ASAP files with unique records, spread over the pharmacies and over so many months before today."""
    now, number = datetime.now(UTC), fills // _FILE_RECORDS
    models = [file_body(0, _FILE_RECORDS, now - timedelta(days=30 * month)) for month in reversed(range(months))]
    for no in range(number):
        body = models[no * months // number].replace(b"RX0-", b"RX%d-" % no).replace(b"BENCH-0", b"BENCH-%d" % no)
        yield body.replace(dea_number(0).encode(), dea_number(no % pharmacies).encode())


def _write_asap(file: Path, fills: int, pharmacies: int) -> None:
    """Write one transaction with all fills."""
    with file.open("wb") as out:
        for no, body in enumerate(_files(fills, pharmacies, months=_MONTHS)):
            out.write(body[body.index(b"PHA*") if no else 0 : body.rindex(b"TT*")])
        out.write(b"TT*BENCH-0*%d~" % (fills * 4 + fills // _FILE_RECORDS * 2 + 3))


def _write_csv(file: Path, fills: int, pharmacies: int) -> None:
    """Write the same fills as a table."""
    now, number = datetime.now(UTC), fills // _FILE_RECORDS
    with file.open("w") as out:
        month, model = -1, ""
        for no in range(number):
            if month != no * _MONTHS // number:
                month = no * _MONTHS // number
                header, model = _as_table(file_body(0, _FILE_RECORDS, now - timedelta(days=30 * (_MONTHS - 1 - month))))
                out.write("" if no else header)
            out.write(model.replace("RX0-", f"RX{no}-").replace(dea_number(0), dea_number(no % pharmacies)))


def _as_table(body: bytes) -> tuple[str, str]:
    """Return the header and the rows of a file, with the columns that it uses."""
    rows = [convert_record_to_row(record, datetime.now(UTC)) for record in split_records(io.BytesIO(body))]
    used = [place for place, name in enumerate(COLUMNS) if rows[0][place] and name != EXTRACTED_AT]
    header, *lines = (",".join(row[place] for place in used) + "\n" for row in (COLUMNS, *rows))
    return header, "".join(lines)


def _pharmacies(number: int, sender: str) -> list[dict[str, str]]:
    return [
        PHARMACY | {"dea": dea_number(no), "contact_email": f"rx{no}@example.org", "submitters": sender}
        for no in range(number)
    ]


def _accounts(number: int) -> list[dict[str, str]]:
    return [account(f"U{no}", dea_number=f"AS{dea_number(no)[2:]}", npi=_npi(no)) for no in range(number)]


def _npi(no: int) -> str:
    return next(filter(npi_is_valid, (f"1{no:08}{digit}" for digit in range(10))))
