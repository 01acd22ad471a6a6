"""Check one dispensation as a whole: checks R01, R02, R05 to R12, and the pairs of R24."""

from __future__ import annotations

import re
from collections.abc import Sequence

from messages.asap.fields import FieldChecks
from messages.asap.severities import CheckRules
from messages.asap.validation_errors import Finding, described, shown_code
from messages.asap.values import NUMBER_MAX, Memo, canonical_quantity
from messages.values.identifiers import is_digits, normalise_ndc

NDC, COMPOUND, CANNABIS = "01", "06", "07"
_OTHER_CODES = frozenset({"02", "03", "04", "05"})  # UPC, HRI, UPN, DIN
VOID = "02"
"""DSP01 of a void."""
NO_NDC = "-"
"""The text for an ingredient without an NDC."""
_PAIRS = ((18, 19), (20, 21))
"""Fields of DSP that go together."""
_IDENTIFYING = frozenset({1, 2, 5, 6, 9, 13})
"""The places in DSP of the status and of the fields that identify a record (rule 48)."""
_CONTROL = re.compile(r"[\x00-\x1f\x7f]")
_COMPOUND_START = "99999"
Found = list[Finding]


class DispensingChecks:
    """Run the checks that need all of DSP, or DSP with PAT and CDI. Fields are padded as in FieldChecks."""

    def __init__(self, version: str, rules: CheckRules, fields: FieldChecks, dates: Memo[str]) -> None:
        self._version, self._rules, self._fields, self._dates = version, rules, fields, dates
        self.quantities = Memo(canonical_quantity)
        self.ndcs = Memo(lambda text: normalise_ndc(text, rules.ndc_digits) or "")

    def dispensation(self, dsp: Sequence[str], ingredients: int) -> tuple[Finding, ...]:
        """Return the findings in DSP, and in DSP compared with the number of ingredients."""
        findings = list(self._fields.segment("DSP", dsp))
        self._identity(dsp, findings)
        self._order_of_dates(dsp, findings)
        self._counts(dsp, findings)
        self._partial_fill(dsp, findings)
        self._product(dsp, findings)
        self._pairs(dsp, findings)
        self._ingredients(dsp, ingredients, findings)
        if dsp[14] and not self._fields.npi[dsp[14].strip()]:
            findings.append(Finding("R19.pharmacist", "DSP14", described(dsp[14])))
        return tuple(findings)

    def void(self, dsp: Sequence[str]) -> tuple[Finding, ...]:
        """Return the findings in the fields that identify the record of a void (rules 48, 49)."""
        identifying = [text if place in _IDENTIFYING else "" for place, text in enumerate(dsp)]
        names = {f"DSP{place:02}" for place in _IDENTIFYING}
        return tuple(finding for finding in self.dispensation(identifying, 0) if finding.field in names)

    def ingredient(self, cdi: Sequence[str], ordinal: int) -> tuple[Finding, ...]:
        """Return the findings in one ingredient of a compound. The first has the ordinal 1."""
        findings = list(self._fields.segment("CDI", cdi))
        if cdi[1].strip() and not (is_digits(cdi[1]) and cdi[1].lstrip("0") == str(ordinal)):
            findings.append(Finding("R10.ingredients", "CDI01"))
        if cdi[2] == NDC:
            self._ndc("CDI03", cdi[3], findings)
        if cdi[4].strip() and not self.quantities[cdi[4]]:
            findings.append(Finding("R11", "CDI04", _shown_quantity(cdi[4])))
        return tuple(finding._replace(ingredient=ordinal - 1) for finding in findings)

    def ingredients(self, dsp: Sequence[str], cdi: Sequence[Sequence[str]]) -> str:
        """Return the NDCs of a compound's ingredients, or an empty text if the product is no compound."""
        if dsp[7] != COMPOUND:
            return ""
        return " ".join((one[2] == NDC and self.ndcs[one[3]]) or NO_NDC for one in cdi)

    def _identity(self, dsp: Sequence[str], findings: Found) -> None:
        if dsp[1] not in {"00", "01", "02"} and (dsp[1] or self._version != "4.2"):
            findings.append(Finding("R01", "DSP01", shown_code(dsp[1])))
        if not dsp[2].strip() or _CONTROL.search(dsp[2]) or len(dsp[2]) > NUMBER_MAX:
            findings.append(Finding("R02", "DSP02"))
        elif len(dsp[2]) > 25:
            findings.append(Finding("R02.length", "DSP02", f"{len(dsp[2])} characters"))

    def _order_of_dates(self, dsp: Sequence[str], findings: Found) -> None:
        written_on, filled_on, sold_on = self._dates[dsp[3]], self._dates[dsp[5]], self._dates[dsp[17]]
        today = self._rules.today.isoformat()
        if filled_on and filled_on < written_on <= today:
            findings.append(Finding("R05", "DSP03"))
        if sold_on and sold_on < filled_on <= today:
            findings.append(Finding("R06", "DSP17"))

    def age(self, pat: Sequence[str], dsp: Sequence[str]) -> tuple[Finding, ...]:
        """Compare the patient's date of birth with the date filled."""
        born_on, filled_on = self._dates[pat[18]], self._dates[dsp[5]]
        if not (born_on and filled_on):
            return ()
        if born_on > filled_on:
            if born_on <= self._rules.today.isoformat():
                return (Finding("R07", "PAT18"),)
        elif int(dsp[5]) - int(pat[18]) >= 121_00_00:
            return (Finding("R07.age", "PAT18"),)
        return ()

    def _counts(self, dsp: Sequence[str], findings: Found) -> None:
        refills, fill = small_number(dsp[4], 99), small_number(dsp[6], 99)
        for name, text, number in (("DSP04", dsp[4], refills), ("DSP06", dsp[6], fill)):
            if text.strip() and number is None:
                findings.append(Finding("R08", name, shown_code(text)))
        if refills is not None and fill is not None and fill > refills:
            findings.append(Finding("R08.refills", "DSP06"))
        if dsp[9].strip() and not self.quantities[dsp[9]]:
            findings.append(Finding("R11", "DSP09", _shown_quantity(dsp[9])))
        days = small_number(dsp[10], 999)
        if days is not None and days > 365:
            findings.append(Finding("R12.year", "DSP10", days))
        elif dsp[10].strip() and not days:
            findings.append(Finding("R12", "DSP10", shown_code(dsp[10])))

    def _partial_fill(self, dsp: Sequence[str], findings: Found) -> None:
        # The field is optional, but it identifies the record (rule 48). An unreadable value must not count as a whole fill.
        if dsp[13].strip() and small_number(dsp[13], 99) is None:
            findings.append(Finding("R13.identity", "DSP13", shown_code(dsp[13])))

    def _product(self, dsp: Sequence[str], findings: Found) -> None:
        qualifier, product = dsp[7], dsp[8]
        if not product.strip():
            if self._version == "5.0" and qualifier != CANNABIS:  # before 5.0, the table requires it
                findings.append(Finding("R14", "DSP08"))
        elif qualifier == NDC:
            self._ndc("DSP08", product, findings)
        elif qualifier == COMPOUND and not product.startswith(_COMPOUND_START):
            findings.append(self._wrong_ndc("R09", "DSP08", product))
        elif qualifier in _OTHER_CODES:
            findings.append(Finding("R09.other_code", "DSP07", qualifier))

    def _pairs(self, dsp: Sequence[str], findings: Found) -> None:
        for first, second in _PAIRS:
            if bool(dsp[first]) is not bool(dsp[second]):
                findings.append(Finding("R24.pairs", f"DSP{first if dsp[first] else second}"))

    def _ndc(self, name: str, product: str, findings: Found) -> None:
        if not product.strip():
            return
        normal = self.ndcs[product]
        if not normal:
            findings.append(self._wrong_ndc("R09", name, product))
        elif normal != product:
            findings.append(self._wrong_ndc("R09.hyphens", name, product))

    def _wrong_ndc(self, check: str, name: str, product: str) -> Finding:
        return Finding(check, name, described(product), self._rules.ndc_digits)

    def _ingredients(self, dsp: Sequence[str], ingredients: int, findings: Found) -> None:
        if dsp[7] == COMPOUND and not ingredients:
            findings.append(Finding("R10", "DSP07"))
        elif ingredients and dsp[7] != COMPOUND:
            findings.append(Finding("R10.ingredients", "DSP07"))


def small_number(text: str, greatest: int) -> int | None:
    """Return the number in a text, or None if it is no number or greater than ``greatest``."""
    if len(text) > 4 or not is_digits(text):
        return None
    number = int(text)
    return number if number <= greatest else None


def _shown_quantity(text: str) -> str:
    return "0" if set(text) <= set("0.") else described(text)
