"""Check a record's products, quantity and days' supply against the drug table (checks R09.unlisted, R28, R35).

Most records of a batch have the same few products, so the work is divided. ``check_products`` does not depend on the quantity,
and can be cached. It returns a range of daily units that is surely plausible. ``add_typos`` looks closer only outside of it.
"""

from collections.abc import Iterable, Mapping
from datetime import date
from functools import cached_property
from math import inf
from typing import Final, NamedTuple

from handlers.dispensing.checks.exemptions import is_reportable
from handlers.dispensing.checks.parsing import build_check_rules
from handlers.drugs.derived_fields import complete_drug, is_methadone
from handlers.drugs.plausibility import (
    SHORT_DAILY_UNITS_MAX,
    SHORT_DAYS_MAX,
    Portion,
    QuantityDoubt,
    find_quantity_doubt,
    find_safe_daily_units,
    is_supply_too_long,
    is_wrong_unit,
    list_compound_opioids,
    may_be_too_short,
)
from handlers.patients.originals import read_ingredients, read_original
from handlers.program.policy import Policy
from messages.asap.dispensing import COMPOUND_ID_PREFIX, NDC
from messages.asap.severities import CheckRules
from messages.asap.validation_errors import Finding
from store.dispensing.dispensations import Content
from store.dispensing.drugs import Drug

ANIMAL: Final = "02"
"""The species code (PAT20) of a veterinary patient."""
_YEAR_DAYS: Final = 365
"""Check R12 already warns of a longer supply."""
_ALL_UNITS_SAFE: Final = (0, inf)
_NO_UNITS_SAFE: Final = (0, 0)
_NOT_REPORTABLE_FINDING: Final = Finding("R28", "DSP10")


class ProductCheck(NamedTuple):
    """What the drug table says about a record's products. The defaults are those of a drug that it does not list."""

    findings: tuple[Finding, ...] = ()
    is_scheduled: bool = False
    """Whether it is a controlled substance."""
    is_reportable: bool = True
    safe_daily_units: tuple[float, float] = _ALL_UNITS_SAFE
    """The least and the most units a day that surely pass check R35."""


class DrugChecks:
    """The drug table's entries for one batch. ``table`` is None if the program has no drug table."""

    def __init__(self, table: Mapping[str, Drug] | None, today: date, policy: Policy, contact: str) -> None:
        self._table = table or {}
        self._today = today
        self._policy = policy
        self._safe_units = {product: find_safe_daily_units(drug) for product, drug in self._table.items()}
        self._unlisted = Finding("R09.unlisted", "DSP08", expected=contact)
        self.has_table = table is not None
        self.listed_products = None if table is None else frozenset(table)
        self.methadone = frozenset(product for product, drug in self._table.items() if is_methadone(drug))

    def list_drugs(self, products: Iterable[str]) -> list[Drug]:
        """Return the drugs of those products that the table lists."""
        return [self._table[product] for product in products if product in self._table]

    def is_unlisted(self, product: str) -> bool:
        """Return whether a product ID is an NDC that the table lacks."""
        return is_ndc(product, self._policy) and product not in self._table

    def check_products(
        self, products: tuple[str, ...], is_compound: bool, days_supply: int, species: str, unit: str
    ) -> ProductCheck:
        """Check a record's product ID, or that of each ingredient of a compound, in which the strictest ingredient decides."""
        if not self.has_table:
            return ProductCheck()
        findings = self._find_unlisted(products, is_compound=is_compound)
        drugs = self.list_drugs(products)
        if not drugs:
            return ProductCheck(findings)
        needs_closer_look = is_compound or is_supply_too_long(drugs, days_supply) or is_wrong_unit(drugs[0], unit)
        least, most = _NO_UNITS_SAFE if needs_closer_look else self._safe_units[products[0]]
        if days_supply <= SHORT_DAYS_MAX:
            most = min(most, SHORT_DAILY_UNITS_MAX)
        has_reportable_drug = any(
            is_reportable(drug, days_supply=days_supply, is_animal=species == ANIMAL, policy=self._policy)
            for drug in drugs
        )
        return ProductCheck(
            findings=findings if has_reportable_drug else (_NOT_REPORTABLE_FINDING, *findings),
            is_scheduled=any(drug.schedule for drug in drugs),
            is_reportable=has_reportable_drug,
            safe_daily_units=(least, most),
        )

    def _find_unlisted(self, products: tuple[str, ...], *, is_compound: bool) -> tuple[Finding, ...]:
        indexes = [index for index, product in enumerate(products) if self.is_unlisted(product)]
        if is_compound:  # The finding points to the ingredient's product ID instead of the record's.
            return tuple(self._unlisted._replace(field="CDI03", ingredient=index) for index in indexes)
        return (self._unlisted,) * len(indexes)

    def add_typos(self, checked: ProductCheck, content: Content) -> tuple[Finding, ...]:
        """Return the findings of a record's products, and then those of its quantity, unit and days' supply."""
        quantity = float(content.quantity or 0)  # It is empty if a single record has failed check R11.
        least, most = checked.safe_daily_units
        if not quantity or least <= quantity / max(content.days_supply, 1) <= most:
            return checked.findings
        typos = self._find_typos(content)
        if typos and self._rules.severity("R28") == "warning":  # It would say that no correction is needed.
            return (*omit_not_reportable(checked.findings), *typos)
        return (*checked.findings, *typos)

    def _find_typos(self, content: Content) -> list[Finding]:
        """Return a finding for a quantity, unit or days' supply that patient reports will call questionable (check R35)."""
        days = content.days_supply
        listed_drugs = [complete_drug(drug) for drug in self.list_drugs(content.products)]
        read_field = read_original(content.original)
        unit = read_field("DSP11")
        is_compound = bool(content.ingredients)
        if is_compound:
            ingredients = read_ingredients(content.original)
            portions = list_compound_opioids(content.identity, unit, content.products, ingredients, self._table)
        elif read_field("DSP07") in ("", NDC):  # DSP07 says what kind of ID the product has.
            portions = (Portion(listed_drugs[0], content.quantity, unit),)
        else:
            return []
        findings = []
        if doubt := find_quantity_doubt(portions, days, is_compound=is_compound):
            findings.append(_explain_doubt(doubt, is_compound=is_compound))
        elif not is_compound and may_be_too_short(portions[0], days):
            findings.append(Finding("R35.short", "DSP10", found=days))
        is_warned_already = days > _YEAR_DAYS and self._rules.severity("R12.year") != "off"
        if is_supply_too_long(listed_drugs, days) and not is_warned_already:
            findings.append(Finding("R35.days", "DSP10", found=days))
        return findings

    @cached_property
    def _rules(self) -> CheckRules:
        return build_check_rules(self._policy, self._today)


def _explain_doubt(doubt: QuantityDoubt, *, is_compound: bool) -> Finding:
    if doubt.has_wrong_unit:
        return Finding("R35.ingredient_unit", "CDI05") if is_compound else Finding("R35.unit", "DSP11")
    if is_compound:
        return Finding("R35.compound", "CDI04")
    return Finding("R35" if doubt.is_excessive else "R35.small", "DSP09")


def omit_not_reportable(findings: Iterable[Finding]) -> list[Finding]:
    """Return these findings without the one that says that the record need not be reported (check R28)."""
    return [finding for finding in findings if finding is not _NOT_REPORTABLE_FINDING]


def is_ndc(product: str, policy: Policy) -> bool:
    """Return whether a product ID has the form of a National Drug Code."""
    return len(product) == policy.ndc_digits and product.isdigit() and not product.startswith(COMPOUND_ID_PREFIX)
