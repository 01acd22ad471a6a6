"""Read the monitored drugs from the FDA's NDC directory, its list of unfinished drugs, or a plain CSV (rule 44).

The directory consists of ``product.txt`` and ``package.txt``. A CSV holds an operator's corrections, which override the
directory, or the labelers of devices (diabetes supplies). Nothing is stored here: the results are collected in
``DrugFiles``.
"""

from __future__ import annotations

import unicodedata
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Final

from handlers.drugs.derived_fields import read_schedule
from handlers.drugs.products import (
    Classification,
    WrongValue,
    classify_bulk_product,
    classify_operator_entry,
    classify_product,
)
from messages.errors import Invalid
from messages.files.tables import Layout, Row, Table, build_cell_error, build_damaged_row_error, combine_errors
from messages.values.identifiers import NDC_DIGITS, is_digits, normalize_ndc
from store.dispensing.drugs import PACKAGE_DIGITS, Composition, Drug, Monitoring, build_device

CSV_COLUMNS: Final = ("ndc", "name", "schedule", "class", "monitoring", "for_animals")
COMPOSITION_COLUMNS: Final = ("ingredient", "strength", "form")
"""Optional columns of a CSV. Patient reports show them, and daily amounts of opioids are computed from them."""
_PRODUCTS: Final = Layout(
    "product.txt",
    required=("PRODUCTNDC", "DEASCHEDULE"),
    optional=(
        "PROPRIETARYNAME",
        "PROPRIETARYNAMESUFFIX",
        "NONPROPRIETARYNAME",
        "DOSAGEFORMNAME",
        "ROUTENAME",
        "SUBSTANCENAME",
        "ACTIVE_NUMERATOR_STRENGTH",
        "ACTIVE_INGRED_UNIT",
        "PHARM_CLASSES",
        "NDC_EXCLUDE_FLAG",
        "MARKETINGCATEGORYNAME",
        "PRODUCTTYPENAME",
    ),
    is_row_a_line=True,
)
_FINISHED_ONLY_COLUMNS: Final = frozenset({"PROPRIETARYNAME", "PROPRIETARYNAMESUFFIX", "ROUTENAME", "PHARM_CLASSES"})
"""The columns of ``product.txt`` that ``unfinished_product.txt`` lacks."""
_PACKAGES: Final = Layout("package.txt", ("NDCPACKAGECODE",), is_row_a_line=True)
_CSV: Final = Layout(f"a CSV with {','.join(CSV_COLUMNS)}", required=CSV_COLUMNS, optional=COMPOSITION_COLUMNS)
_LABELERS: Final = Layout("a CSV with device_labeler", ("device_labeler",))
_MONITORINGS: Final[dict[str, Monitoring]] = {"over_48_hours": "over_48_hours", "any_supply": "any_supply"}
_BOOLEANS: Final = {"yes": True, "y": True, "true": True, "no": False, "n": False, "false": False}
_NAME_CHARS_MAX: Final = 120
_MAX_DISPLAYED_NDC_CHARS: Final = 20
_PRODUCT_WIDTH: Final = 4
_LABEL_DIGITS: Final = 8
"""On a label, labeler and product together have at least this many digits: 4-4 or 5-3."""


@dataclass(frozen=True, slots=True)
class Remark:
    """A message for the operator about one drug of a load.

    ``kind`` is its category, such as ``corrected`` or ``left_out``. ``line`` is 0 if it is about a stored entry, not a row.
    """

    kind: str
    ndc: str
    name: str
    schedule: str
    text: str
    file: str = ""
    line: int = 0


@dataclass(slots=True)
class DrugFiles:
    """The contents of the files of one load, by NDC. Their order matters only among corrections: the last one applies.

    Attributes:
        ndc_digits: The length of a package's NDC: 11, or 12 by policy.
        products: The monitored products of the directory.
        unmonitored: The names of its products without a monitored substance.
        unjudged: Its products that could not be classified as monitored or not.
        packages: The NDCs in ``package.txt``.
        corrections: The entries of operators' CSVs, including labelers of devices.
        examples: Made-up drugs for trying out the program.
        remarks: Messages for the operator.
        bulk: The FDA's unfinished drugs (ingredients for compounding), if they were read.
    """

    ndc_digits: int = NDC_DIGITS
    products: dict[str, Drug] = field(default_factory=dict)
    unmonitored: dict[str, str] = field(default_factory=dict)
    unjudged: set[str] = field(default_factory=set)
    packages: set[str] = field(default_factory=set)
    corrections: dict[str, Drug] = field(default_factory=dict)
    examples: dict[str, Drug] = field(default_factory=dict)
    remarks: list[Remark] = field(default_factory=list)
    bulk: DrugFiles | None = None
    _is_current_by_ndc: dict[str, bool] = field(default_factory=dict, init=False, repr=False, compare=False)

    @property
    def has_products(self) -> bool:
        """Return whether products of the directory were read."""
        return bool(self.products or self.unmonitored or self.unjudged)

    def read(self, lines: Iterable[str], file: str = "", *, is_example: bool = False, is_sheet: bool = False) -> None:
        """Add one file, whose kind is recognized by its header. Set ``is_sheet`` if the lines come from a workbook.

        Raises:
            Invalid: the header is unknown, the file is cut off, or lines of a CSV are wrong.
        """
        table = Table(lines, (_PRODUCTS, _PACKAGES, _CSV, _LABELERS), is_sheet=is_sheet)
        if table.layout is _PRODUCTS and _is_unfinished(table):
            self.bulk = self.bulk or DrugFiles(self.ndc_digits)
            self.bulk._read_products(table, file, classify_bulk_product)
        elif table.layout is _PRODUCTS:
            self._read_products(table, file, classify_product)
        elif table.layout is _LABELERS:
            self.corrections |= _read_labelers(table, self.ndc_digits)
        elif table.layout is _PACKAGES:
            # Each row consists of its line number, its cells, and whether it is complete.
            package_ndcs = (normalize_ndc(ndc_text, self.ndc_digits) for _, (ndc_text,), _ in table)
            self.packages.update(filter(None, package_ndcs))
        elif is_example:
            self.examples |= self._read_csv(table, file, remarks=[])
        else:
            self.corrections |= self._read_csv(table, file, self.remarks)

    def _read_products(
        self, table: Table, file: str, classify: Callable[[str, Mapping[str, str]], Classification]
    ) -> None:
        """Sort each row of one of the FDA's product files into ``products``, ``unjudged`` or ``unmonitored``."""
        columns = _PRODUCTS.columns
        for line, cells, is_complete in table:
            row = dict(zip(columns, cells, strict=True))
            ndc = normalize_product_code(row["PRODUCTNDC"], self.ndc_digits)
            name = (row["PROPRIETARYNAME"] or row["NONPROPRIETARYNAME"])[:_NAME_CHARS_MAX]
            if ndc is None or not is_complete:
                text = _explain_unreadable_row(table, is_complete=is_complete)
                displayed_ndc = ndc or row["PRODUCTNDC"][:_MAX_DISPLAYED_NDC_CHARS]
                self.remarks.append(
                    Remark("left_out", displayed_ndc, name, schedule="", text=text, file=file, line=line)
                )
                continue
            row["DOSAGEFORMNAME"] = _normalize_text(row["DOSAGEFORMNAME"])
            classification = classify(ndc, row)
            if classification.notes:
                self.remarks += _build_remarks(classification, ndc, name, row["DEASCHEDULE"], file, line)

            if classification.drug is not None:  # only a monitored product has a drug
                is_current = row["NDC_EXCLUDE_FLAG"] in ("", "N")  # the FDA has not withdrawn the listing
                self._add_listing(classification.drug, file, line, is_current=is_current)
                self.unmonitored.pop(ndc, None)
            elif classification.verdict == "unknown":
                self.unjudged.add(ndc)
                self.unmonitored.pop(ndc, None)
            elif ndc not in self.products and ndc not in self.unjudged:
                self.unmonitored[ndc] = name

    def _add_listing(self, drug: Drug, file: str, line: int, *, is_current: bool) -> None:
        """Add a monitored product. If a load lists it twice, the later listing applies unless only the earlier is current."""
        if drug.ndc in self._is_current_by_ndc:
            earlier_drug = self.products[drug.ndc]
            if self._is_current_by_ndc[drug.ndc] and not is_current:
                self._report_conflict(earlier_drug, drug, file, line)
                return
            self._report_conflict(drug, earlier_drug, file, line)
        self.products[drug.ndc] = drug
        self._is_current_by_ndc[drug.ndc] = is_current

    def _report_conflict(self, chosen: Drug, dropped: Drug, file: str, line: int) -> None:
        """Add a remark if two listings of a product differ in schedule or strength."""
        if (chosen.schedule, chosen.amounts) != (dropped.schedule, dropped.amounts):
            text = (
                f"This product is listed twice. {describe_drug(chosen)} was used instead of {describe_drug(dropped)}."
            )
            self.remarks.append(Remark("disagreeing", chosen.ndc, chosen.name, chosen.schedule, text, file, line))

    def _read_csv(self, table: Table, file: str, remarks: list[Remark]) -> dict[str, Drug]:
        """Return the drugs of a CSV by NDC, and append to ``remarks``. Raise one error for all invalid rows."""
        drugs: dict[str, Drug] = {}
        errors: list[Invalid] = []
        for row in table:
            try:
                classification = _parse_csv_row(row, table.width, self.ndc_digits)
            except Invalid as error:
                errors.append(error)
                continue
            drug = classification.drug
            assert drug is not None  # every valid row of a CSV is a monitored drug
            notes: list[tuple[str, str]] = [(note.kind, _format_sentence(note.text)) for note in classification.notes]
            ndc_text, *_ = row.cells
            # Digits without hyphens were read as a product code, but may be a package code that has lost its leading zeros.
            if is_digits(ndc_text) and len(drug.ndc) < self.ndc_digits:
                product = f"{drug.ndc[:-_PRODUCT_WIDTH]}-{drug.ndc[-_PRODUCT_WIDTH:]}"
                text = (
                    f"This NDC was interpreted as product {product}. "
                    "Spreadsheets drop leading zeros, so include the hyphens in NDCs."
                )
                notes.append(("doubtful", text))
            if drug.ndc in drugs and drugs[drug.ndc] != drug:
                notes.append(("doubtful", "An earlier line has the same NDC. This line replaces it."))
            remarks += [Remark(kind, drug.ndc, drug.name, drug.schedule, text, file, row.line) for kind, text in notes]
            drugs[drug.ndc] = drug
        if errors:
            raise combine_errors(errors)
        return drugs


def _build_remarks(
    classification: Classification, ndc: str, name: str, schedule_text: str, file: str, line: int
) -> list[Remark]:
    """Turn the notes on one of the FDA's rows into remarks. A row that gave no drug is reported as left out."""
    drug = classification.drug
    schedule = drug.schedule if drug else read_schedule(schedule_text)
    remarks = []
    for note in classification.notes:
        kind = note.kind if drug else "left_out"
        remarks.append(Remark(kind, ndc, name, schedule or "", _format_sentence(note.text), file, line))
    return remarks


def _is_unfinished(table: Table) -> bool:
    """Return whether this is ``unfinished_product.txt``, judging by the optional columns that its header lacks."""
    return _FINISHED_ONLY_COLUMNS.issubset(table.absent) and "MARKETINGCATEGORYNAME" not in table.absent


def _read_labelers(table: Table, ndc_digits: int) -> dict[str, Drug]:
    """Return an entry for each labeler of diabetes supplies. Raise one error for all invalid rows."""
    devices = {}
    errors = []
    for line, (code,), is_complete in table:
        if not is_complete:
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


def normalize_labeler_code(code: str, ndc_digits: int = NDC_DIGITS) -> str | None:
    """Return the prefix of all NDCs of a labeler, or None if the code is not valid. Leading zeros may be missing."""
    labeler_width = ndc_digits - _PRODUCT_WIDTH - PACKAGE_DIGITS
    # Pharmacies send these for products without an NDC.
    is_placeholder = code.lstrip("0") in ("", "99999", "9" * labeler_width)
    if is_placeholder or not is_digits(code) or len(code) > labeler_width:
        return None
    return code.zfill(labeler_width)


def normalize_product_code(ndc: str, ndc_digits: int = NDC_DIGITS) -> str | None:
    """Return the prefix of all packages of a labeler and product code (``0093-0058``), or None if it is no such code."""
    labeler, _, product = ndc.partition("-")
    labeler_width = ndc_digits - _PRODUCT_WIDTH - PACKAGE_DIGITS
    if not (is_digits(labeler) and is_digits(product)):
        return None
    is_too_long = len(labeler) > labeler_width or len(product) > _PRODUCT_WIDTH
    is_too_short = len(labeler) + len(product) < _LABEL_DIGITS
    if is_too_long or is_too_short:
        return None
    return labeler.zfill(labeler_width) + product.zfill(_PRODUCT_WIDTH)


def normalize_package_or_product_code(ndc: str, ndc_digits: int = NDC_DIGITS) -> str | None:
    """Return the digits of a package or product code that an operator typed, or None if it is neither."""
    if len(ndc) == ndc_digits - PACKAGE_DIGITS and is_digits(ndc):
        return ndc
    return normalize_product_code(ndc, ndc_digits) if ndc.count("-") == 1 else normalize_ndc(ndc, ndc_digits)


def describe_drug(drug: Drug) -> str:
    """Return the name, schedule, class and composition of a drug in one line."""
    schedule = f"Schedule {drug.schedule}" if drug.schedule else ""
    composition = " ".join(filter(None, drug.composition))
    details = ", ".join(filter(None, (schedule, drug.drug_class, composition)))
    return f"{drug.name} ({details})" if details else drug.name


def _normalize_text(text: str) -> str:
    """Prepare text for a lookup: use ordinary letters and spaces, and remove a final period."""
    return unicodedata.normalize("NFKC", text).removesuffix(".")


def _format_sentence(text: str) -> str:
    return f"{text[:1].upper()}{text[1:]}."


def _explain_unreadable_row(table: Table, *, is_complete: bool) -> str:
    if is_complete:
        return "PRODUCTNDC is not a labeler and product code, such as 0093-0058."
    return f"The row does not have {table.width} columns. Check for a tab or line break inside a value."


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
    if not name or len(name) > _NAME_CHARS_MAX:
        raise build_cell_error(row.line, "name", f"must have 1 to {_NAME_CHARS_MAX} characters")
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
        composition=Composition(_normalize_text(ingredient), strength, _normalize_text(form)),
    )
    try:
        # This checks the schedule and class, and derives the fields that follow from the composition.
        return classify_operator_entry(drug)
    except WrongValue as error:
        raise build_cell_error(row.line, error.column, error.text) from None
