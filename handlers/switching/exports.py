"""Turn stored rows into the tables of ``pmp export``. The first six have the columns that ``pmp import`` reads.

Rows are built without validation: what an older release stored must come out, also if an import would refuse it today.
"""

from __future__ import annotations

import json
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import date
from types import MappingProxyType
from typing import Any, Final

from handlers.dispensing.fill_cells import build_cells
from handlers.program.policy import Policy
from handlers.switching.licenses import UNDATED
from handlers.switching.patient_names import patients_named
from messages import fill_columns
from messages.files.formulas import escaped
from messages.import_ import ImportedDocument
from messages.patient import IdentifyingFacts
from messages.sheets import tables
from messages.sheets.cells import text_of
from messages.sheets.sheet import Sheet
from messages.values.typed import plain_number
from store.contract import Row, Transaction, as_moment
from store.dispensing import dispensers, registrants
from store.reviews import additional_dea_numbers
from store.switching import exports
from store.switching.exports import Query

Lines = Sequence[Sequence[str] | None]
"""The cells of some rows. None stands for a row that cannot be written, because nothing names its patient."""
_PATIENT: Final = tuple(IdentifyingFacts.model_fields)
_LOOKUP: Final = ("looked_at", "seen", "account_id", "on_behalf_of", "role", "case_number", "reason", "request_id")


@dataclass(frozen=True, slots=True)
class Table:
    """What one export reads, and how a page of it becomes cells. No cell is a formula."""

    header: Sequence[str]
    queries: Sequence[Query]
    lines_of: Callable[[Transaction, Sequence[Row], Policy], Awaitable[Lines]]


def _line(sheet: Sheet, /, **values: Any) -> list[str]:
    return sheet.cells_of(sheet.row.model_construct(**dict.fromkeys(sheet.row.model_fields) | values))


def _cells(values: Iterable[object]) -> list[str]:
    return [escaped(text_of(value)) for value in values]


async def _dispensers(tx: Transaction, rows: Sequence[Row], _: Policy) -> Lines:
    numbers = [row["dea"] or row["npi"] or row["ncpdp"] for row in rows]
    known = await dispensers.by_number(tx, numbers) or {}
    same = ("name", "facility", "dea", "npi", "ncpdp", "contact_email", "contact_phone", "closed_on")
    return [
        _line(
            tables.DISPENSERS,
            **{name: row[name] for name in same},
            dispenser_kind=row["kind"],
            submitters=json.loads(row["submitters"]),
            exemption=reason,
            exempt_from_on=from_on,
            exempt_to_on=_unless_endless(to_on),
        )
        for row, number in zip(rows, numbers, strict=True)
        for reason, from_on, to_on in known[number].exemptions or [("", "", "")]
    ]


def _unless_endless(day: str) -> str:
    return "" if day == date.max.isoformat() else day


async def _licenses(_: Transaction, rows: Sequence[Row], __: Policy) -> Lines:
    return [
        _line(
            tables.LICENSES,
            csp_number=row["number_key"],
            name=row["holder_name"],
            email=row["holder_email"],
            npi=row["npi"],
            status=row["status"],
            expires_on=_unless_endless(row["lapses_on"]),
            as_of="" if as_moment(row["as_of"]) == UNDATED else row["as_of"],
        )
        for row in rows
    ]


async def _accounts(tx: Transaction, rows: Sequence[Row], policy: Policy) -> Lines:
    return [await _account(tx, row, policy) for row in rows]


async def _account(tx: Transaction, row: Row, policy: Policy) -> list[str]:
    """Return the form of the registration, with what has changed since."""
    account_id, values = row["account_id"], json.loads(row["applicant"])
    for name in ("account_id", "email", "role", "state", "first_name", "last_name", "phone", "specialty", "trained_on"):
        values[name] = row[name] or values.get(name)
    values["employer_name"] = row["facility"] or values.get("employer_name")
    for credential, number in (await exports.numbers_of(tx, account_id)).items():
        if number != plain_number(values.get(f"{credential}_number") or ""):
            values[f"{credential}_number"] = number
    further, main = (
        await additional_dea_numbers.of_account(tx, account_id),
        plain_number(values.get("dea_number") or ""),
    )
    values["further_dea_numbers"] = [number for number in further if plain_number(number) != main]
    if row["state"] == "suspended":
        values["suspended_for"], values["suspended_until"] = await exports.suspension_of(tx, account_id)
    for name, document in (await exports.documents_of(tx, account_id)).items():
        values[name] = ImportedDocument.model_construct(**{one: document[one] for one in ImportedDocument.model_fields})
    return _line(tables.ACCOUNTS, **values, approved_on=policy.local_date(as_moment(row["approved_at"])))


async def _delegates(_: Transaction, rows: Sequence[Row], policy: Policy) -> Lines:
    return [
        _line(
            tables.DELEGATES,
            delegate_id=row["delegate_id"],
            supervisor_id=row["supervisor_id"],
            linked_on=policy.local_date(as_moment(row["decided_at"])),
        )
        for row in rows
    ]


async def _fills(tx: Transaction, rows: Sequence[Row], _: Policy) -> Lines:
    in_period = [row for row in rows if row["original"] is not None]
    known = await registrants.among(tx, {row["dispenser"] for row in in_period})
    return [[cell and escaped(cell) for cell in build_cells(row, known.get(row["dispenser"]))] for row in in_period]


async def _reviews(tx: Transaction, rows: Sequence[Row], _: Policy) -> Lines:
    ids = [(row["patient_key"] + row["part"], row["also_key"]) for row in rows]
    named = await patients_named(tx, {one for pair in ids for one in pair if one})
    return [_review(row, named.get(own) or named.get(other)) for row, (own, other) in zip(rows, ids, strict=True)]


def _review(row: Row, patient: IdentifyingFacts | None) -> list[str] | None:
    if patient is None:
        return None
    return _line(
        tables.REVIEWS,
        reviewer=row["reviewer_id"],
        on_behalf_of=row["prescriber_id"] if row["prescriber_id"] != row["reviewer_id"] else None,
        reviewed_at=row["reviewed_at"],
        patient=patient,
    )


def _patient_header(name: str) -> list[str]:
    return [f"{name}_id", *(f"{name}.{field}" for field in _PATIENT)]


def _patient(patient_id: str, named: Mapping[str, IdentifyingFacts]) -> list[object]:
    return [patient_id, *(getattr(named.get(patient_id), field, None) for field in _PATIENT)]


async def _merges(tx: Transaction, rows: Sequence[Row], _: Policy) -> Lines:
    named = await patients_named(tx, {row[column] for row in rows for column in ("patient_key", "to_patient_id")})
    return [
        _cells(
            [
                *(row["decided_at"], row["act"], row["undone_seq"] is not None, row["decided_by"], row["reason"]),
                *_patient(row["patient_key"], named),
                *_patient(row["to_patient_id"], named),
            ]
        )
        for row in rows
    ]


async def _lookups(tx: Transaction, rows: Sequence[Row], _: Policy) -> Lines:
    named = await patients_named(tx, {row["patient_id"] for row in rows})
    return [_cells([*(row[column] for column in _LOOKUP), *_patient(row["patient_id"], named)]) for row in rows]


TABLES: Mapping[str, Table] = MappingProxyType(
    {
        "dispensers": Table(tables.DISPENSERS.header, [exports.DISPENSERS], _dispensers),
        "licenses": Table(tables.LICENSES.header, [exports.LICENSES], _licenses),
        "accounts": Table(tables.ACCOUNTS.header, [exports.ACCOUNTS], _accounts),
        "delegates": Table(tables.DELEGATES.header, [exports.DELEGATES], _delegates),
        "fills": Table(fill_columns.COLUMNS, [exports.FILLS], _fills),
        "reviews": Table(tables.REVIEWS.header, [exports.REVIEWS], _reviews),
        "merges": Table(
            [
                "decided_at",
                "act",
                "is_undone",
                "decided_by",
                "reason",
                *_patient_header("patient"),
                *_patient_header("into"),
            ],
            [exports.MERGES],
            _merges,
        ),
        "lookups": Table([*_LOOKUP, *_patient_header("patient")], [exports.RELEASES, exports.QUERIES], _lookups),
    }
)
