"""Define the list of the records that are stored for one pharmacy, with which a sender reconciles its own (rule 47).

A pharmacy's contact sees all of them. A sender sees those of which it has sent any version, even if another has changed them
since. The records are listed number by number, if the pharmacy has several, and a cursor is the encoded key of a record.
"""

from base64 import urlsafe_b64decode, urlsafe_b64encode
from collections.abc import Sequence
from datetime import date
from typing import Annotated, Final

from pydantic import Field, TypeAdapter
from pydantic_core import to_json

from handlers.context import AnyContext
from handlers.lists import owners
from handlers.lists.reading import (
    OtherOwner,
    build_cursor_refusal,
    choose_page_size,
    computed_list,
    require_field,
    row_to_model,
)
from handlers.outcomes import Refuse
from messages.asap.validation_errors import format_key
from messages.lists.pharmacies import ListedRecord
from messages.values.identifiers import dea_is_valid, ncpdp_is_valid, npi_is_valid
from store.contract import Row
from store.dispensing import dispensers, listed_records
from store.dispensing.dispensers import Dispenser, Period
from store.fill_rows import FillKey, read_fill_key

_PAGE_RECORDS: Final = 500
"""Such a page has about 150 kB."""
_PERIOD_DAYS_MAX: Final = 366
"""One page may pass over all of a period's records, if the sender has sent none of them."""
_Text = Annotated[str, Field(pattern=r"^[^\x00]*$")]
_Count = Annotated[int, Field(ge=0, le=10**9)]
_KEY: Final = TypeAdapter(tuple[_Text, _Text, _Text, _Count, _Text, _Count])


def _find_next_cursor(context: AnyContext, items: Sequence[ListedRecord]) -> str | None:
    if len(items) < choose_page_size(context, _PAGE_RECORDS):
        return None
    return urlsafe_b64encode(to_json([getattr(items[-1], name) for name in FillKey._fields])).decode()


@computed_list(owners.reporter, has_period=True, find_next=_find_next_cursor)
async def records(context: AnyContext, _: Sequence[Row]) -> Sequence[ListedRecord]:
    """Keys and states of your stored records; `only` is the pharmacy, and `from_on` and `to_on` are dates filled."""
    requested_number = require_field(context, "only").upper()
    period, after = _read_period(context), _parse_cursor(context.message.after)
    pharmacy = await dispensers.get(context.tx, requested_number)
    senders = await _choose_senders(context, pharmacy)
    numbers = {requested_number, *pharmacy.numbers, *pharmacy.shared_numbers} if pharmacy else {requested_number}
    page_size = choose_page_size(context, _PAGE_RECORDS)
    rows: list[Row] = []
    for number in sorted(numbers):
        if len(rows) == page_size or (after and number < after.dispenser):
            continue
        # A number that has changed hands has two pharmacies' records. A sender that asks for it gets all that it has sent.
        takes_any_owner = senders is not None and number == requested_number
        rows += await listed_records.load_page(
            context.tx,
            number,
            period,
            senders=senders,
            owner=None if takes_any_owner else _get_owner(pharmacy, number),
            after=after if after and number == after.dispenser else None,
            limit=page_size - len(rows),
        )
    if not (rows or pharmacy or after):  # A setting may let records be stored under an invalid number.
        _require_valid(requested_number)
    return [_describe_record(row, senders) for row in rows]


def _require_valid(number: str) -> None:
    if not (dea_is_valid(number) or npi_is_valid(number) or ncpdp_is_valid(number)):
        raise Refuse("not_valid", "This is not a valid DEA number, NPI or NCPDP number.", field="only")


def _get_owner(pharmacy: Dispenser | None, number: str) -> str | None:
    return pharmacy.dispenser if pharmacy and number in pharmacy.shared_numbers else None


def _read_period(context: AnyContext) -> Period:
    from_on: date = require_field(context, "from_on")
    to_on: date = require_field(context, "to_on")
    if not 0 <= (to_on - from_on).days < _PERIOD_DAYS_MAX:
        raise Refuse("not_valid", "The end date must be the start date, or within one year after it.", field="to_on")
    return from_on, to_on


def _parse_cursor(cursor: str | None) -> FillKey | None:
    try:
        return FillKey(*_KEY.validate_json(urlsafe_b64decode(cursor))) if cursor else None
    except ValueError:
        raise build_cursor_refusal() from None


async def _choose_senders(context: AnyContext, pharmacy: Dispenser | None) -> set[str] | None:
    """Return the senders whose records the reader sees, or None if the reader is the pharmacy's contact, and sees all."""
    owner_keys = await owners.reporter(context)
    if pharmacy and OtherOwner(pharmacy.dispenser, sort="pharmacy") in owner_keys:
        return None
    senders = {key for key in owner_keys if isinstance(key, str)} - await owners.list_borrowed_senders(context)
    if not senders:
        raise Refuse("not_your_pharmacy", "You are not a contact for this pharmacy.", field="only")
    return senders


def _describe_record(row: Row, senders: set[str] | None) -> ListedRecord:
    is_own = senders is not None and row["sender"] in senders
    return row_to_model(
        ListedRecord,
        row,
        key=format_key(read_fill_key(row)),
        is_revised=row["basis"] == "revise",
        transaction=row["transaction_control"] if is_own or senders is None else None,
        message_id=row["message_id"] if is_own else None,
    )
