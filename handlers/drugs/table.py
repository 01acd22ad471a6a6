"""Read the monitored drugs from the FDA's NDC directory, its list of unfinished drugs, or a plain CSV (rule 44).

The directory consists of ``product.txt`` and ``package.txt``. A CSV holds an operator's corrections, which override the
directory, or the labelers of devices (diabetes supplies). Nothing is stored here: the results are collected in
``DrugFiles``.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import Final

from handlers.drugs._operator_files import (
    NAME_CHARS_MAX,
    format_sentence,
    normalize_text,
    read_csv_entries,
    read_labelers,
)
from handlers.drugs.derived_fields import read_schedule
from handlers.drugs.ndc_codes import normalize_product_code
from handlers.drugs.products import (
    Classification,
    classify_bulk_product,
    classify_product,
)
from messages.files.tables import Layout, Table
from messages.values.identifiers import NDC_DIGITS, normalize_ndc
from store.dispensing.drugs import Drug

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
_MAX_DISPLAYED_NDC_CHARS: Final = 20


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
        has_only_strengths: Whether the corrections only set the strengths of existing entries.
        is_current_by_ndc: Whether the FDA has not withdrawn the listing that each of the ``products`` comes from.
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
    has_only_strengths: bool = False
    is_current_by_ndc: dict[str, bool] = field(default_factory=dict, init=False, repr=False, compare=False)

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
            _ProductReader(self.bulk, file, classify_bulk_product).read(table)
        elif table.layout is _PRODUCTS:
            _ProductReader(self, file, classify_product).read(table)
        elif table.layout is _LABELERS:
            self.corrections |= read_labelers(table, self.ndc_digits)
        elif table.layout is _PACKAGES:
            self.packages.update(_read_packages(table, self.ndc_digits))
        elif is_example:
            self.examples |= {entry.drug.ndc: entry.drug for entry in read_csv_entries(table, self.ndc_digits)}
        else:
            self._read_corrections(table, file)

    def _read_corrections(self, table: Table, file: str) -> None:
        """Add an operator's CSV. None of its drugs is added if any row is invalid."""
        drugs = {}
        for line, drug, notes in read_csv_entries(table, self.ndc_digits):
            drugs[drug.ndc] = drug
            self.remarks += [Remark(kind, drug.ndc, drug.name, drug.schedule, text, file, line) for kind, text in notes]
        self.corrections |= drugs


@dataclass(slots=True)
class _ProductReader:
    """Sorts the rows of one of the FDA's product files into ``products``, ``unjudged`` and ``unmonitored``."""

    results: DrugFiles
    file: str
    classify: Callable[[str, Mapping[str, str]], Classification]
    line: int = 0
    """The line that is being read."""

    def read(self, table: Table) -> None:
        columns = _PRODUCTS.columns
        for line, cells, is_whole in table:
            self.line = line
            row = dict(zip(columns, cells, strict=True))
            ndc = normalize_product_code(row["PRODUCTNDC"], self.results.ndc_digits)
            name = (row["PROPRIETARYNAME"] or row["NONPROPRIETARYNAME"])[:NAME_CHARS_MAX]
            if ndc is not None and is_whole:
                self._add_row(row, ndc, name)
            else:
                displayed_ndc = ndc or row["PRODUCTNDC"][:_MAX_DISPLAYED_NDC_CHARS]
                text = _explain_unreadable_row(table, is_whole=is_whole)
                self._add_remark("left_out", text, ndc=displayed_ndc, name=name, schedule="")

    def _add_row(self, row: dict[str, str], ndc: str, name: str) -> None:
        results = self.results
        row["DOSAGEFORMNAME"] = normalize_text(row["DOSAGEFORMNAME"])
        classification = self.classify(ndc, row)
        drug = classification.drug  # Only a monitored product has one.
        for note in classification.notes:
            kind = note.kind if drug else "left_out"
            schedule = drug.schedule if drug else read_schedule(row["DEASCHEDULE"])
            self._add_remark(kind, format_sentence(note.text), ndc=ndc, name=name, schedule=schedule or "")

        if drug is not None:
            self._add_listing(drug, is_current=row["NDC_EXCLUDE_FLAG"] in ("", "N"))
            results.unmonitored.pop(ndc, None)
        elif classification.verdict == "unknown":
            results.unjudged.add(ndc)
            results.unmonitored.pop(ndc, None)
        elif ndc not in results.products and ndc not in results.unjudged:
            results.unmonitored[ndc] = name

    def _add_listing(self, drug: Drug, *, is_current: bool) -> None:
        """Add a monitored product. If a load lists it twice, the later listing applies unless only the earlier is current."""
        results = self.results
        if drug.ndc in results.is_current_by_ndc:
            earlier_drug = results.products[drug.ndc]
            if results.is_current_by_ndc[drug.ndc] and not is_current:
                self._report_conflict(chosen=earlier_drug, dropped=drug)
                return
            self._report_conflict(chosen=drug, dropped=earlier_drug)
        results.products[drug.ndc] = drug
        results.is_current_by_ndc[drug.ndc] = is_current

    def _report_conflict(self, *, chosen: Drug, dropped: Drug) -> None:
        """Add a remark if two listings of a product differ in schedule or strength."""
        if (chosen.schedule, chosen.amounts) != (dropped.schedule, dropped.amounts):
            text = (
                f"This product is listed twice. {describe_drug(chosen)} was used instead of {describe_drug(dropped)}."
            )
            self._add_remark("disagreeing", text, ndc=chosen.ndc, name=chosen.name, schedule=chosen.schedule)

    def _add_remark(self, kind: str, text: str, *, ndc: str, name: str, schedule: str) -> None:
        self.results.remarks.append(Remark(kind, ndc, name, schedule, text, file=self.file, line=self.line))


def _read_packages(table: Table, ndc_digits: int) -> Iterator[str]:
    """Yield the valid NDCs in ``package.txt``."""
    for _line, (ndc_text,), _is_whole in table:
        if ndc := normalize_ndc(ndc_text, ndc_digits):
            yield ndc


def _is_unfinished(table: Table) -> bool:
    """Return whether this is ``unfinished_product.txt``, judging by the optional columns that its header lacks."""
    return _FINISHED_ONLY_COLUMNS.issubset(table.absent) and "MARKETINGCATEGORYNAME" not in table.absent


def describe_drug(drug: Drug) -> str:
    """Return the name, schedule, class and composition of a drug in one line."""
    schedule = f"Schedule {drug.schedule}" if drug.schedule else ""
    composition = " ".join(filter(None, drug.composition))
    details = ", ".join(filter(None, (schedule, drug.drug_class, composition)))
    return f"{drug.name} ({details})" if details else drug.name


def _explain_unreadable_row(table: Table, *, is_whole: bool) -> str:
    if is_whole:
        return "PRODUCTNDC is not a labeler and product code, such as 0093-0058."
    return f"The row does not have {table.width} columns. Check for a tab or line break inside a value."
