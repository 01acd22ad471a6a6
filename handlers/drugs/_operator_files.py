"""Read the CSV files in which an operator corrects the drug table, or lists the labelers of devices (rule 44)."""

import unicodedata
from collections.abc import Iterator, Mapping
from typing import Final, NamedTuple

from handlers.drugs.ndc_codes import format_product_code, normalize_labeler_code, normalize_package_or_product_code
from handlers.drugs.products import (
    Classification,
    WrongValue,
    classify_operator_entry,
)
from messages.errors import Invalid
from messages.files.tables import Row, Table, build_cell_error, build_damaged_row_error, combine_errors
from messages.values.identifiers import is_digits
from store.dispensing.drugs import PACKAGE_DIGITS, Composition, Drug, Monitoring, build_device

_MONITORINGS: Final[dict[str, Monitoring]] = {"over_48_hours": "over_48_hours", "any_supply": "any_supply"}
_BOOLEANS: Final = {"yes": True, "y": True, "true": True, "no": False, "n": False, "false": False}
NAME_CHARS_MAX: Final = 120


class CsvEntry(NamedTuple):
    """A valid row of a CSV of drugs."""

    line: int
    drug: Drug
    notes: list[tuple[str, str]]
    """The kind and the text of each message for the operator."""


def read_csv_entries(table: Table, ndc_digits: int) -> Iterator[CsvEntry]:
    """Yield the valid rows of a CSV of drugs. At its end, raise one error for all invalid rows."""
    earlier_drugs: dict[str, Drug] = {}
    errors: list[Invalid] = []
    for row in table:
        try:
            classification = _parse_csv_row(row, table.width, ndc_digits)
        except Invalid as error:
            errors.append(error)
            continue
        drug = classification.drug
        assert drug is not None, "every valid row of a CSV is a monitored drug"
        notes: list[tuple[str, str]] = [(note.kind, format_sentence(note.text)) for note in classification.notes]
        notes += [("doubtful", text) for text in _list_doubts(row, drug, earlier_drugs, ndc_digits)]
        earlier_drugs[drug.ndc] = drug
        yield CsvEntry(row.line, drug, notes)
    if errors:
        raise combine_errors(errors)


def _list_doubts(row: Row, drug: Drug, earlier_drugs: Mapping[str, Drug], ndc_digits: int) -> Iterator[str]:
    ndc_text, *_ = row.cells
    # Digits without hyphens were read as a product code, but may be a package code that has lost its leading zeros.
    if is_digits(ndc_text) and len(drug.ndc) < ndc_digits:
        yield (
            f"This NDC was interpreted as product {format_product_code(drug.ndc)}. "
            "Spreadsheets drop leading zeros, so include the hyphens in NDCs."
        )
    if drug.ndc in earlier_drugs and earlier_drugs[drug.ndc] != drug:
        yield "An earlier line has the same NDC. This line replaces it."


def _parse_csv_row(row: Row, column_count: int, ndc_digits: int) -> Classification:
    """Validate and classify one row of a CSV, or raise ``Invalid``."""
    if not row.is_whole:  # it has the wrong number of columns, or is cut off
        raise build_damaged_row_error(row.line, column_count)
    cells = [" ".join(cell.split()) for cell in row.cells]
    ndc_text, name, schedule, drug_class, monitoring_text, for_animals_text, ingredient, strength, form = cells
    ndc = normalize_package_or_product_code(ndc_text, ndc_digits)
    if ndc is None:
        text = (
            f"must be an NDC of {ndc_digits} digits, or a labeler and product code of {ndc_digits - PACKAGE_DIGITS} digits; "
            "include hyphens so that spreadsheets keep the leading zeros"
        )
        raise build_cell_error(row.line, "ndc", text)
    if not name or len(name) > NAME_CHARS_MAX:
        raise build_cell_error(row.line, "name", f"must have 1 to {NAME_CHARS_MAX} characters")
    # This says which fills must be reported: those with a supply for more than 48 hours, or all.
    monitoring = _MONITORINGS.get(monitoring_text.lower().replace(" ", "_").replace("-", "_"))
    if monitoring is None:
        raise build_cell_error(row.line, "monitoring", f"must be {' or '.join(_MONITORINGS)}")
    for_animals = _BOOLEANS.get(for_animals_text.lower())
    if for_animals is None:
        raise build_cell_error(row.line, "for_animals", "must be yes or no")
    drug = Drug(
        ndc=ndc,
        name=name,
        schedule=schedule,
        drug_class=drug_class,
        monitoring=monitoring,
        for_animals=for_animals,
        composition=Composition(normalize_text(ingredient), strength, normalize_text(form)),
    )
    try:
        # This checks the schedule and class, and derives the fields that follow from the composition.
        return classify_operator_entry(drug)
    except WrongValue as error:
        raise build_cell_error(row.line, error.column, error.text) from None


def read_labelers(table: Table, ndc_digits: int) -> dict[str, Drug]:
    """Return an entry for each labeler of diabetes supplies. Raise one error for all invalid rows."""
    devices = {}
    errors = []
    for line, (code,), is_whole in table:
        if not is_whole:
            errors.append(build_damaged_row_error(line, table.width))
        elif labeler := normalize_labeler_code(code, ndc_digits):
            devices[labeler] = build_device(labeler)
        else:
            errors.append(
                build_cell_error(line, "device_labeler", "must be the first segment of an NDC, such as 08290")
            )
    if errors:
        raise combine_errors(errors)
    return devices


def normalize_text(text: str) -> str:
    """Prepare text for a lookup: use ordinary letters and spaces, and remove a final period."""
    return unicodedata.normalize("NFKC", text).removesuffix(".")


def format_sentence(text: str) -> str:
    """Return a note with a capital letter and a period."""
    return f"{text[:1].upper()}{text[1:]}."
