"""Validate the DSP (dispensation) segment of an ASAP record: checks R01, R02, R05 to R12, and the field pairs of R24.

Values that might identify a patient are described ("8 digits") instead of shown.
"""

import re
from collections.abc import Iterator, Sequence

from messages.asap.fields import FieldChecks
from messages.asap.positions import (
    CDI_PRODUCT_ID,
    CDI_PRODUCT_ID_TYPE,
    CDI_QUANTITY,
    CDI_SEQUENCE_NUMBER,
    DSP_DATE_FILLED,
    DSP_DATE_SOLD,
    DSP_DATE_WRITTEN,
    DSP_DAYS_SUPPLY,
    DSP_ERX_ORDER,
    DSP_ERX_REFERENCE,
    DSP_FILL_NUMBER,
    DSP_PARTIAL_FILL,
    DSP_PHARMACIST_NPI,
    DSP_PRESCRIPTION_NUMBER,
    DSP_PRODUCT_ID,
    DSP_PRODUCT_ID_TYPE,
    DSP_QUANTITY,
    DSP_REFILLS_AUTHORIZED,
    DSP_RXNORM_CODE,
    DSP_RXNORM_TYPE,
    DSP_STATUS,
    PAT_DATE_OF_BIRTH,
)
from messages.asap.severities import CheckRules
from messages.asap.validation_errors import Finding, describe_value, show_code_or_describe
from messages.asap.values import IDENTIFIER_CHARS_MAX, Memo, canonical_quantity
from messages.values.identifiers import is_digits, normalize_ndc

# The types of product ID (DSP07 and CDI02).
NDC = "01"
COMPOUND = "06"
CANNABIS = "07"
_OTHER_CODES = frozenset({"02", "03", "04", "05"})  # UPC, HRI, UPN, DIN
COMPOUND_ID_PREFIX = "99999"
"""A product ID with this prefix stands for a compound, and is not a real NDC."""
VOID = "02"
"""DSP01 of a void."""
NO_NDC = "-"
"""The text for an ingredient without an NDC."""
_PAIRS = ((DSP_RXNORM_TYPE, DSP_RXNORM_CODE), (DSP_ERX_REFERENCE, DSP_ERX_ORDER))
"""Pairs of fields that must be both present or both empty."""
_KEY_POSITIONS = frozenset(
    {DSP_STATUS, DSP_PRESCRIPTION_NUMBER, DSP_DATE_FILLED, DSP_FILL_NUMBER, DSP_QUANTITY, DSP_PARTIAL_FILL}
)
"""The status, and the fields that identify a record (rule 48)."""
_CONTROL = re.compile(r"[\x00-\x1f\x7f]")
_STATUSES = frozenset({"00", "01", VOID})  # new, revise, void
_PRESCRIPTION_NUMBER_CHARS = 25  # ASAP's limit. A longer number gets only a warning.
_FILL_COUNT_MAX = 99  # The refills, the fill number and the partial fill have two digits.
SMALL_NUMBER_MAX = 999  # The days' supply has three.
DAYS_SUPPLY_MAX = 365
PLAUSIBLE_AGE_MAX = 120
_ONE_YEAR = 1_00_00  # The difference between two CCYYMMDD dates that are a year apart.


class DispensingChecks:
    """Run the checks that compare DSP fields with each other, or with the patient and the ingredients.

    Each segment is a list of fields, padded with empty strings to its full width. ``dates``, ``quantities`` and ``ndcs``
    are caches that map a field's text to its normalized form, or to an empty string if it is invalid.
    """

    def __init__(self, version: str, rules: CheckRules, fields: FieldChecks, dates: Memo[str]) -> None:
        self._version, self._rules, self._fields, self._dates = version, rules, fields, dates
        self.quantities = Memo(canonical_quantity)
        self.ndcs = Memo(lambda text: normalize_ndc(text, rules.ndc_digits) or "")

    def check_dispensation(self, dsp: Sequence[str], ingredients: int) -> tuple[Finding, ...]:
        """Return the findings in a DSP segment. ``ingredients`` is the number of the record's CDI segments."""
        return (
            *self._fields.segment("DSP", dsp),
            *self._check_status_and_number(dsp),
            *self._check_date_order(dsp),
            *_check_refills(dsp),
            *self._check_quantity("DSP09", dsp[DSP_QUANTITY]),
            *_check_days_supply(dsp[DSP_DAYS_SUPPLY]),
            *_check_partial_fill(dsp[DSP_PARTIAL_FILL]),
            *self._check_product(dsp),
            *_check_pairs(dsp),
            *_check_ingredient_count(dsp, ingredients),
            *self._check_pharmacist(dsp[DSP_PHARMACIST_NPI]),
        )

    def check_void(self, dsp: Sequence[str]) -> tuple[Finding, ...]:
        """Return the findings in the fields that identify the record of a void (rules 48, 49)."""
        identifying = [text if position in _KEY_POSITIONS else "" for position, text in enumerate(dsp)]
        names = {f"DSP{position:02}" for position in _KEY_POSITIONS}
        return tuple(
            finding for finding in self.check_dispensation(identifying, ingredients=0) if finding.field in names
        )

    def check_ingredient(self, cdi: Sequence[str], ordinal: int) -> tuple[Finding, ...]:
        """Return the findings in one ingredient of a compound. The first has the ordinal 1."""
        findings = list(self._fields.segment("CDI", cdi))
        sequence_number = cdi[CDI_SEQUENCE_NUMBER]
        is_in_sequence = is_digits(sequence_number) and sequence_number.lstrip("0") == str(ordinal)
        if sequence_number.strip() and not is_in_sequence:
            findings.append(Finding("R10.ingredients", "CDI01"))
        if cdi[CDI_PRODUCT_ID_TYPE] == NDC:
            findings += self._check_ndc("CDI03", cdi[CDI_PRODUCT_ID])
        findings += self._check_quantity("CDI04", cdi[CDI_QUANTITY])
        return tuple(finding._replace(ingredient=ordinal - 1) for finding in findings)

    def check_age(self, pat: Sequence[str], dsp: Sequence[str]) -> tuple[Finding, ...]:
        """Compare the patient's date of birth with the date filled."""
        born_on, filled_on = self._dates[pat[PAT_DATE_OF_BIRTH]], self._dates[dsp[DSP_DATE_FILLED]]
        if not (born_on and filled_on):
            return ()
        if born_on > filled_on:
            if born_on <= self._rules.today.isoformat():
                return (Finding("R07", "PAT18"),)
        elif int(dsp[DSP_DATE_FILLED]) - int(pat[PAT_DATE_OF_BIRTH]) >= (PLAUSIBLE_AGE_MAX + 1) * _ONE_YEAR:
            return (Finding("R07.age", "PAT18"),)
        return ()

    def join_ingredient_ndcs(self, dsp: Sequence[str], cdi: Sequence[Sequence[str]]) -> str:
        """Return the NDCs of a compound's ingredients, or an empty text if the product is no compound."""
        if dsp[DSP_PRODUCT_ID_TYPE] != COMPOUND:
            return ""
        return " ".join(
            (ingredient[CDI_PRODUCT_ID_TYPE] == NDC and self.ndcs[ingredient[CDI_PRODUCT_ID]]) or NO_NDC
            for ingredient in cdi
        )

    def _check_status_and_number(self, dsp: Sequence[str]) -> Iterator[Finding]:
        """Check the reporting status (R01) and the prescription number (R02)."""
        # Only ASAP 4.2 allows an empty status.
        if dsp[DSP_STATUS] not in _STATUSES and (dsp[DSP_STATUS] or self._version != "4.2"):
            yield Finding("R01", "DSP01", found=show_code_or_describe(dsp[DSP_STATUS]))
        if (
            not dsp[DSP_PRESCRIPTION_NUMBER].strip()
            or _CONTROL.search(dsp[DSP_PRESCRIPTION_NUMBER])
            or len(dsp[DSP_PRESCRIPTION_NUMBER]) > IDENTIFIER_CHARS_MAX
        ):
            yield Finding("R02", "DSP02")
        elif len(dsp[DSP_PRESCRIPTION_NUMBER]) > _PRESCRIPTION_NUMBER_CHARS:
            yield Finding("R02.length", "DSP02", found=f"{len(dsp[DSP_PRESCRIPTION_NUMBER])} characters")

    def _check_date_order(self, dsp: Sequence[str]) -> Iterator[Finding]:
        """Check that the prescription was written, filled and sold in this order (R05, R06)."""
        written_on, filled_on, sold_on = (
            self._dates[dsp[DSP_DATE_WRITTEN]],
            self._dates[dsp[DSP_DATE_FILLED]],
            self._dates[dsp[DSP_DATE_SOLD]],
        )
        today = self._rules.today.isoformat()
        # A date in the future already fails check R04, and is not reported again here.
        if filled_on and filled_on < written_on <= today:
            yield Finding("R05", "DSP03")
        if sold_on and sold_on < filled_on <= today:
            yield Finding("R06", "DSP17")

    def _check_quantity(self, name: str, text: str) -> Iterator[Finding]:
        if text.strip() and not self.quantities[text]:
            yield Finding("R11", name, found=_describe_quantity(text))

    def _check_pharmacist(self, npi: str) -> Iterator[Finding]:
        if npi and not self._fields.npi[npi.strip()]:
            yield Finding("R19.pharmacist", "DSP14", found=describe_value(npi))

    def _check_product(self, dsp: Sequence[str]) -> Iterator[Finding]:
        """Check that the product ID is present (R14) and has the format of its type (R09)."""
        qualifier, product = dsp[DSP_PRODUCT_ID_TYPE], dsp[DSP_PRODUCT_ID]
        if not product.strip():
            if self._version == "5.0" and qualifier != CANNABIS:  # Before 5.0, the single-field checks report this.
                yield Finding("R14", "DSP08")
        elif qualifier == NDC:
            yield from self._check_ndc("DSP08", product)
        elif qualifier == COMPOUND and not product.startswith(COMPOUND_ID_PREFIX):
            yield self._build_ndc_finding("R09", "DSP08", product)
        elif qualifier in _OTHER_CODES:
            yield Finding("R09.other_code", "DSP07", found=qualifier)

    def _check_ndc(self, name: str, product: str) -> Iterator[Finding]:
        if not product.strip():
            return
        normalized = self.ndcs[product]
        if not normalized:
            yield self._build_ndc_finding("R09", name, product)
        elif normalized != product:
            yield self._build_ndc_finding("R09.hyphens", name, product)

    def _build_ndc_finding(self, check: str, name: str, product: str) -> Finding:
        return Finding(check, name, found=describe_value(product), expected=self._rules.ndc_digits)


def _check_refills(dsp: Sequence[str]) -> Iterator[Finding]:
    """Check the refills authorized and the fill number (R08)."""
    refills_text, fill_text = dsp[DSP_REFILLS_AUTHORIZED], dsp[DSP_FILL_NUMBER]
    refills, fill = parse_small_number(refills_text, _FILL_COUNT_MAX), parse_small_number(fill_text, _FILL_COUNT_MAX)
    if refills is None and refills_text.strip():
        yield Finding("R08", "DSP04", found=show_code_or_describe(refills_text))
    if fill is None and fill_text.strip():
        yield Finding("R08", "DSP06", found=show_code_or_describe(fill_text))
    if refills is not None and fill is not None and fill > refills:
        yield Finding("R08.refills", "DSP06")


def _check_days_supply(text: str) -> Iterator[Finding]:
    days = parse_small_number(text, SMALL_NUMBER_MAX)
    if days is not None and days > DAYS_SUPPLY_MAX:
        yield Finding("R12.year", "DSP10", found=days)
    elif text.strip() and not days:
        yield Finding("R12", "DSP10", found=show_code_or_describe(text))


def _check_partial_fill(text: str) -> Iterator[Finding]:
    # The field is optional, but it identifies the record (rule 48). An unreadable value must not count as a complete fill.
    if text.strip() and parse_small_number(text, _FILL_COUNT_MAX) is None:
        yield Finding("R13.identity", "DSP13", found=show_code_or_describe(text))


def _check_pairs(dsp: Sequence[str]) -> Iterator[Finding]:
    for first, second in _PAIRS:
        if bool(dsp[first]) is not bool(dsp[second]):
            present = first if dsp[first] else second
            yield Finding("R24.pairs", f"DSP{present}")


def _check_ingredient_count(dsp: Sequence[str], ingredients: int) -> Iterator[Finding]:
    if dsp[DSP_PRODUCT_ID_TYPE] == COMPOUND and not ingredients:
        yield Finding("R10", "DSP07")
    elif ingredients and dsp[DSP_PRODUCT_ID_TYPE] != COMPOUND:
        yield Finding("R10.ingredients", "DSP07")


def parse_small_number(text: str, maximum: int) -> int | None:
    """Return the whole number in the text, or None if there is none or it exceeds ``maximum``."""
    if len(text) > 4 or not is_digits(text):
        return None
    number = int(text)
    return number if number <= maximum else None


def _describe_quantity(text: str) -> str:
    return "0" if set(text) <= set("0.") else describe_value(text)
