"""Turn stored rows into the CSV tables of ``pmp export``. The first six tables have the columns that ``pmp import`` reads.

A ``Sheet`` describes the columns of such a table, and ``sheet.row`` is the pydantic model of one row. Rows are built
without validation, because what an older release stored must be exported even if an import would reject it today.

Patient IDs are hashes, so the patients' names are looked up in their fills.
"""

import json
from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import date, timedelta
from types import MappingProxyType
from typing import Any, Final

from handlers.accounts.validity import ACTIVE_STATUSES
from handlers.data_import.patient_names import load_patient_details
from handlers.dispensing.checks.fill_cells import build_cells
from handlers.program.policy import Policy
from messages import fill_columns
from messages.dispenser import WEEKDAYS
from messages.files.formulas import escape_formula
from messages.import_ import ImportedDocument
from messages.patient import IdentifyingFacts
from messages.sheets import tables
from messages.sheets.cells import format_cell
from messages.sheets.sheet import Sheet
from messages.values.typed import normalize_identifier
from store.accounts.credentials import UNDATED
from store.contract import Row, Transaction, parse_timestamp
from store.data_import import exports
from store.data_import.exports import Query
from store.dispensing import dispensers, number_holders, pharmacy_numbers, registrants
from store.dispensing.dispensers import Dispenser
from store.dispensing.treatment_statuses import PROGRAM
from store.history import query_origins
from store.reviews import additional_dea_numbers

type Lines = Sequence[Sequence[str] | None]
"""The cells of some rows. None stands for a row that cannot be written, because no fill names its patient."""
_PATIENT_FIELDS: Final = tuple(IdentifyingFacts.model_fields)
_LOOKUP_COLUMNS: Final = (
    "looked_at",
    "seen",
    "account_id",
    "on_behalf_of",
    "role",
    "case_number",
    "reason",
    "request_id",
)
_DISPENSER_COLUMNS: Final = ("name", "facility", "dea", "npi", "ncpdp", "contact_email", "contact_phone", "closed_on")
"""The columns of a dispenser that are exported unchanged."""
_ACCOUNT_COLUMNS: Final = (
    "account_id",
    "email",
    "role",
    "state",
    "first_name",
    "last_name",
    "phone",
    "specialty",
    "ncpdp",
    "trained_on",
)
"""The columns of an account that take precedence over its registration form."""
_UNREGISTERED: Final = {"name": "Not registered", "dispenser_kind": "pharmacy"}
"""The required cells of a line that only protects a number."""
_NO_EXEMPTION: Final = ("", "", "")
"""An exemption's reason, first day and last day, all empty."""


@dataclass(frozen=True, slots=True)
class Table:
    """One table of the export. Its cells are escaped, so that no spreadsheet takes them for formulas."""

    header: Sequence[str]
    queries: Sequence[Query]
    """The paged queries that read its rows, one after the other."""
    lines_of: Callable[[Transaction, Sequence[Row], Policy], Awaitable[Lines]]
    """Turns one page of rows into lines of cells."""


def _format_line(sheet: Sheet, /, **values: Any) -> list[str]:
    """Return the cells of one row of a sheet. Fields without a value are empty."""
    empty_fields = dict.fromkeys(sheet.row.model_fields)
    return sheet.format_row(sheet.row.model_construct(**empty_fields | values))


def _format_cells(values: Iterable[object]) -> list[str]:
    return [escape_formula(format_cell(value)) for value in values]


async def _export_dispensers(tx: Transaction, rows: Sequence[Row], _: Policy) -> Lines:
    """Return the lines of the registry's entries, and one for each protected number that has no entry (rule 98)."""
    unregistered = [
        _format_line(tables.DISPENSERS, **_UNREGISTERED, protected_numbers=[row["number"]])
        for row in rows
        if not row["dispenser"]
    ]
    return [*await _export_entries(tx, [row for row in rows if row["dispenser"]]), *unregistered]


async def _export_entries(tx: Transaction, rows: Sequence[Row]) -> Lines:
    """Return one line for each exemption of a dispenser, or a single line if it has none."""
    numbers = [row["dea"] or row["npi"] or row["ncpdp"] for row in rows]
    registered = await dispensers.load_by_number(tx, numbers) or {}
    lines = []
    for row, number in zip(rows, numbers, strict=True):
        protected_numbers = await _list_protected_numbers(tx, registered[number])
        for reason, from_on, to_on in registered[number].exemptions or [_NO_EXEMPTION]:
            line = _format_line(
                tables.DISPENSERS,
                **{name: row[name] for name in _DISPENSER_COLUMNS},
                dispenser_kind=row["kind"],
                submitters=json.loads(row["submitters"]),
                closed_weekdays=[WEEKDAYS[weekday] for weekday in registered[number].closed_weekdays],
                protected_numbers=protected_numbers,
                exemption=reason,
                exempt_from_on=from_on,
                exempt_to_on=_format_end_date(to_on),
            )
            lines.append(line)
    return lines


async def _list_protected_numbers(tx: Transaction, dispenser: Dispenser) -> list[str]:
    """Return the numbers whose protection does not follow from the entry's type, such as a sold program's (rule 98)."""
    numbers = {*await pharmacy_numbers.list_record_numbers(tx, dispenser), *dispenser.shared_numbers}
    if dispenser.facility == PROGRAM:
        numbers -= set(dispenser.current_numbers)
    return sorted(await number_holders.find_treatment_numbers(tx, numbers))


def _format_end_date(day: str) -> str:
    """Return a stored end date, or an empty text if it is the maximum date, which means "never"."""
    return "" if day == date.max.isoformat() else day


def _format_license_expiration(row: Row) -> str:
    """Return the last valid day of an active registration, or the day on which another one ended."""
    day = _format_end_date(row["lapses_on"])
    if day and row["status"] in ACTIVE_STATUSES:
        return (date.fromisoformat(day) - timedelta(days=1)).isoformat()
    return day


async def _export_licenses(_: Transaction, rows: Sequence[Row], __: Policy) -> Lines:
    return [
        _format_line(
            tables.LICENSES,
            csp_number=row["number_key"],
            name=row["holder_name"],
            email=row["holder_email"],
            npi=row["npi"],
            status=row["status"],
            expires_on=_format_license_expiration(row),
            as_of="" if parse_timestamp(row["as_of"]) == UNDATED else row["as_of"],
        )
        for row in rows
    ]


async def _export_accounts(tx: Transaction, rows: Sequence[Row], policy: Policy) -> Lines:
    return [await _export_account(tx, row, policy) for row in rows]


async def _export_account(tx: Transaction, row: Row, policy: Policy) -> list[str]:
    """Return an account's line: its registration form, updated with everything that has changed since."""
    account_id = row["account_id"]
    values = _read_profile(row)
    values |= await _load_changed_numbers(tx, account_id, values)
    values["further_dea_numbers"] = await _load_additional_dea_numbers(tx, account_id, values.get("dea_number") or "")
    if row["state"] == "suspended":
        values["suspended_for"], values["suspended_until"] = await exports.load_suspension(tx, account_id)
    values |= await _load_identity_documents(tx, account_id)
    return _format_line(tables.ACCOUNTS, **values, approved_on=policy.local_date(parse_timestamp(row["approved_at"])))


def _read_profile(row: Row) -> dict[str, Any]:
    form: dict[str, Any] = json.loads(row["applicant"])
    current = {name: row[name] or form.get(name) for name in _ACCOUNT_COLUMNS}
    return form | current | {"employer_name": row["facility"] or form.get("employer_name")}


async def _load_changed_numbers(tx: Transaction, account_id: str, form: Mapping[str, Any]) -> dict[str, str]:
    """Return the numbers that differ from the form's, by field, such as ``dea_number``. The others keep their punctuation."""
    by_credential = await exports.load_credential_numbers(tx, account_id)
    by_field = {f"{credential}_number": number for credential, number in by_credential.items()}
    return {
        field: number for field, number in by_field.items() if number != normalize_identifier(form.get(field) or "")
    }


async def _load_additional_dea_numbers(tx: Transaction, account_id: str, main_number: str) -> list[str]:
    numbers = await additional_dea_numbers.load_account_numbers(tx, account_id)
    return [number for number in numbers if normalize_identifier(number) != normalize_identifier(main_number)]


async def _load_identity_documents(tx: Transaction, account_id: str) -> dict[str, ImportedDocument]:
    """Return each document under the name of its field in an account's row."""
    return {
        name: ImportedDocument.model_construct(**{field: document[field] for field in ImportedDocument.model_fields})
        for name, document in (await exports.load_documents(tx, account_id)).items()
    }


async def _export_delegates(_: Transaction, rows: Sequence[Row], policy: Policy) -> Lines:
    return [
        _format_line(
            tables.DELEGATES,
            delegate_id=row["delegate_id"],
            supervisor_id=row["supervisor_id"],
            linked_on=policy.local_date(parse_timestamp(row["decided_at"])),
        )
        for row in rows
    ]


async def _export_fills(tx: Transaction, rows: Sequence[Row], _: Policy) -> Lines:
    # The query also returns the fills that are not exported, so that paging advances. Those have no ``original``.
    exported_rows = [row for row in rows if row["original"] is not None]
    pharmacies = await registrants.load_registrants(tx, {row["dispenser"] for row in exported_rows})
    return [
        [cell and escape_formula(cell) for cell in build_cells(row, pharmacies.get(row["dispenser"]))]
        for row in exported_rows
    ]


async def _export_reviews(tx: Transaction, rows: Sequence[Row], _: Policy) -> Lines:
    """Return a line for each review of a patient's history."""
    # A patient ID is the key plus an optional suffix. ``also_key`` is the same person's key with, or without, a known sex.
    first_rows = [row for row in rows if row["no"] <= row["second_no"]]
    id_lists = [(row["patient_key"] + row["part"], row["also_key"], row["second_key"]) for row in first_rows]
    patients = await load_patient_details(tx, {patient_id for ids in id_lists for patient_id in ids if patient_id})
    lines: list[list[str] | None] = []
    for row, ids in zip(first_rows, id_lists, strict=True):
        named = [patients[patient_id] for patient_id in ids if patient_id in patients]
        # The review may count for namesakes of both sexes, and one line cannot name both.
        with_sex = [patient for patient in named if patient.gender != "U"]
        exported = with_sex if len(with_sex) > 1 else named[:1]
        lines += [_export_review(row, patient) for patient in exported] or [None]
    return lines


def _export_review(row: Row, patient: IdentifyingFacts) -> list[str]:
    return _format_line(
        tables.REVIEWS,
        reviewer=row["reviewer_id"],
        on_behalf_of=row["prescriber_id"] if row["prescriber_id"] != row["reviewer_id"] else None,
        reviewed_at=row["reviewed_at"],
        patient=patient,
    )


def _list_patient_headings(name: str) -> list[str]:
    return [f"{name}_id", *(f"{name}.{field}" for field in _PATIENT_FIELDS)]


def _list_patient_values(patient_id: str, patients: Mapping[str, IdentifyingFacts]) -> list[object]:
    return [patient_id, *(getattr(patients.get(patient_id), field, None) for field in _PATIENT_FIELDS)]


_MERGES_HEADER: Final = [
    *("decided_at", "act", "is_undone", "decided_by", "reason"),
    *_list_patient_headings("patient"),
    *_list_patient_headings("into"),
]


async def _export_merges(tx: Transaction, rows: Sequence[Row], _: Policy) -> Lines:
    """Return a line for each decision to merge or split patients."""
    patients = await load_patient_details(
        tx, {row[column] for row in rows for column in ("patient_key", "to_patient_id")}
    )
    lines = []
    for row in rows:
        # ``undone_seq`` is the inbox sequence number of the message that undid the merge, if any.
        is_undone = row["undone_seq"] is not None
        values = [row["decided_at"], row["act"], is_undone, row["decided_by"], row["reason"]]
        values += _list_patient_values(row["patient_key"], patients)
        values += _list_patient_values(row["to_patient_id"], patients)
        lines.append(_format_cells(values))
    return lines


_LOOKUPS_HEADER: Final = [*_LOOKUP_COLUMNS, *_list_patient_headings("patient"), "view", "sender", "operator"]


async def _export_lookups(tx: Transaction, rows: Sequence[Row], _: Policy) -> Lines:
    """Return a line for each time that a user accessed a patient's record."""
    patients = await load_patient_details(tx, {row["patient_id"] for row in rows})
    origins = await query_origins.load_by_seq(tx, {row["seq"] for row in rows})
    lines = []
    for row in rows:
        origin = origins[row["seq"]]
        values = [row[column] for column in _LOOKUP_COLUMNS]
        values += _list_patient_values(row["patient_id"], patients)
        values += [row["view"], origin.sender, row["operator"] or origin.operator]
        lines.append(_format_cells(values))
    return lines


TABLES: Mapping[str, Table] = MappingProxyType(
    {
        "dispensers": Table(
            tables.DISPENSERS.header, [exports.DISPENSERS, exports.PROTECTED_NUMBERS], _export_dispensers
        ),
        "licenses": Table(tables.LICENSES.header, [exports.LICENSES], _export_licenses),
        "accounts": Table(tables.ACCOUNTS.header, [exports.ACCOUNTS], _export_accounts),
        "delegates": Table(tables.DELEGATES.header, [exports.DELEGATES], _export_delegates),
        "fills": Table(fill_columns.COLUMNS, [exports.FILLS], _export_fills),
        "reviews": Table(tables.REVIEWS.header, [exports.REVIEWS], _export_reviews),
        "merges": Table(_MERGES_HEADER, [exports.MERGES], _export_merges),
        # A lookup is a patient report that was released to a user, or any other recorded view of a patient.
        "lookups": Table(_LOOKUPS_HEADER, [exports.RELEASES, exports.QUERIES, exports.VIEWS], _export_lookups),
    }
)
