"""Run the checks that need the register or the drug table (checks R09.unlisted, R21, R22, R28, R31).

Both tables are read once for a batch. Late, exempt and not reportable records are stored and marked (rules 40, 43, 44).
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import date
from functools import cache

from handlers.context import AnyContext, Programme
from handlers.dispensing.deadlines import KIND_OF_TYPE, due_on
from handlers.dispensing.exemptions import FACILITY_OF_TYPE, exemption_of, is_reportable
from handlers.dispensing.parsing import Detail
from handlers.program.dates import day_text
from handlers.program.policy import Policy
from messages.asap.fields import NO_FINDINGS
from messages.asap.severities import CheckRules
from messages.asap.validation_errors import Finding
from messages.asap.values import Pharmacy
from store.contract import Transaction
from store.dispensing import dispensers, drugs
from store.dispensing.dispensations import Content
from store.dispensing.dispensers import Dispenser, Facility
from store.dispensing.dispensers import Kind as DispenserKind
from store.dispensing.drugs import Drug

LATE, NOT_REPORTABLE, EXEMPT = "late", "not_reportable", "exempt:"
_COMPOUND_START = "99999"
_ANIMAL = "02"

_NO_DEA = Finding("R22", "PRE02")
_SHORT = Finding("R28", "DSP10")
UNKNOWN_REVISED = Finding("R29", "DSP01")
UNKNOWN_LATE = Finding("R29", "DSP01", "It counts as late.")
UNKNOWN_VOIDED = Finding("R29.void", "DSP01")
UNKNOWN_TRANSACTION = Finding("R29.file", "TH02")
ZERO_REPORT_STAYS = Finding("R29.zero", "TH02")
OUTDATED = Finding("R33", "DSP01")
OUTDATED_TRANSACTION = Finding("R33.file", "TH05")
REPORTED_TWICE = Finding("R32", "DSP02")


def stores_unknown(rules: CheckRules) -> bool:
    """Return whether a revision of an unknown record is stored as new. It is not if check R29 is an error."""
    return rules.severity("R29") != "error"


def unknown_revised(content: Content) -> Finding:
    """Return the finding for a revision of an unknown record (check R29)."""
    return UNKNOWN_LATE if content.marks == LATE else UNKNOWN_REVISED


@dataclass(frozen=True, slots=True)
class Source:
    """A pharmacy as the register knows it, with any fault of it or of its submitter."""

    known: Dispenser | None
    facility: Facility
    finding: Finding | None
    kind: DispenserKind = "pharmacy"
    may_be_exempt: bool = False
    """Whether its records need to be asked for exemptions (rule 43)."""

    @property
    def is_unknown(self) -> bool:
        """Whether the register does not know the pharmacy (check R21)."""
        return self.finding is not None and self.finding.check == "R21"

    @property
    def is_foreign(self) -> bool:
        """Whether the pharmacy is registered for other submitters (rule 61)."""
        return self.finding is not None and self.finding.check == "R21.submitter"


_ANYONE = Source(None, "", None)


class RegisterChecks:
    """Check one batch with the register and the drug table. Either is None if the programme has none."""

    def __init__(
        self,
        register: Mapping[str, Dispenser] | None,
        table: Mapping[str, Drug] | None,
        today: date,
        policy: Policy,
        contact: str = "",
    ) -> None:
        self._register, self._table, self._today, self._policy = register, table, today, policy
        self._unknown = Finding("R21", "PHA03", expected=contact)
        self._foreign = Finding("R21.submitter", "PHA03", expected=contact)
        self._unlisted = Finding("R09.unlisted", "DSP08", expected=contact)
        self._drugs = cache(self._check_drugs)
        self._late = cache(self._check_day)

    def source(self, numbers: Sequence[str], declared_type: str, sender: str) -> Source:
        """Return the dispenser of these numbers (DEA, NPI, NCPDP), and any fault of it or its submitter (check R21, rule 61).

        ``declared_type`` is the type in the file (PHA14 of ASAP 5.0). The first number that the register knows decides, even if
        another number belongs to somebody else.
        """
        if self._register is None and not declared_type:
            return _ANYONE
        facility = FACILITY_OF_TYPE.get(declared_type, "")
        if self._register is None:
            return Source(None, facility, None, KIND_OF_TYPE.get(declared_type, "pharmacy"), bool(facility))
        known = next((self._register[number] for number in numbers if number in self._register), None)
        if known is None:
            return Source(None, facility, self._unknown, KIND_OF_TYPE.get(declared_type, "pharmacy"), bool(facility))
        facility = known.facility or facility
        mixed = Finding("R21.numbers", "PHA03") if self._is_mixed(numbers, known) else None
        finding = mixed if sender in known.submitters else self._foreign
        return Source(known, facility, finding, known.kind, bool(facility or known.exemptions))

    def foreign(self, dispenser: str, sender: str) -> Finding | None:
        """Return a finding if this sender may not report for the dispenser (rule 61)."""
        known = None if self._register is None else self._register.get(dispenser)
        return None if known is None or sender in known.submitters else self._foreign

    def _is_mixed(self, numbers: Sequence[str], known: Dispenser) -> bool:
        """Whether one of these numbers is another dispenser's, or not the one that the register has of this dispenser."""
        assert self._register is not None
        registered = (known.dea, known.npi, known.ncpdp)
        return any(
            number and number != own and (own or number in self._register)
            for number, own in zip(numbers, registered, strict=True)
        )

    def record(
        self, content: Content, detail: Detail, source: Source, *, is_new: bool
    ) -> tuple[str, Sequence[Finding]]:
        """Return the marks and findings of a new or revised record. Most records have none.

        The late mark of a revision counts only if it is stored as new. Otherwise the earlier record keeps its own mark (rule 40).
        """
        is_scheduled, findings, marks = self._drugs(
            content.products, bool(content.ingredients), content.days_supply, content.species
        )
        if (
            is_scheduled
            and not content.prescriber_dea.strip()
            and (content.prescriber_npi.strip() or content.species == _ANIMAL)
        ):
            findings = (_NO_DEA, *findings)
        if source.may_be_exempt and (exemption := self._exemption(content, detail, source)):
            return EXEMPT + exemption, [finding for finding in findings if finding is not _SHORT]
        if not marks and (late := self._late(source.kind, detail.dispensed_on)):
            return LATE, (*findings, *late) if is_new else findings
        return marks, findings

    def has_no_findings(self, days: Collection[str], source: Source) -> bool:
        """Whether no record dispensed on these days can get a mark or a finding: no drug table, no exemption, all in time."""
        return (
            self._table is None and not source.may_be_exempt and not any(self._late(source.kind, day) for day in days)
        )

    def count_unlisted(self, contents: Iterable[Content]) -> int | None:
        """Return how many records have an NDC that the drug table lacks, or None if there is no table."""
        if self._table is None:
            return None
        return sum(
            records
            for products, records in Counter(content.products for content in contents).items()
            if any(_is_ndc(product, self._policy) and product not in self._table for product in products)
        )

    def _exemption(self, content: Content, detail: Detail, source: Source) -> str | None:
        declared = source.known.exempt_on(detail.dispensed_on) if source.known else None
        return declared or exemption_of(
            source.facility,
            patient_location=detail.location,
            treatment_type=detail.treatment,
            days_supply=content.days_supply,
            policy=self._policy,
        )

    def _check_drugs(
        self,
        products: tuple[str, ...],
        is_compound: bool,
        days_supply: int,
        species: str,
    ) -> tuple[bool, tuple[Finding, ...], str]:
        """Return whether the drug is scheduled, its findings and its mark. In a compound, the strictest ingredient decides."""
        if self._table is None:
            return False, NO_FINDINGS, ""
        known = [drug for product in products if (drug := self._table.get(product))]
        findings = tuple(
            self._unlisted._replace(field="CDI03", ingredient=place) if is_compound else self._unlisted
            for place, product in enumerate(products)
            if _is_ndc(product, self._policy) and product not in self._table
        )
        is_scheduled = any(drug.schedule for drug in known)
        is_animal = species == _ANIMAL
        if not known or any(
            is_reportable(drug, days_supply=days_supply, is_animal=is_animal, policy=self._policy) for drug in known
        ):
            return is_scheduled, findings, ""
        return is_scheduled, (_SHORT, *findings), NOT_REPORTABLE

    def _check_day(self, kind: DispenserKind, dispensed_on: str) -> tuple[Finding, ...]:
        day = date.fromisoformat(dispensed_on)
        if not self._policy.first_day <= day < self._today:
            return NO_FINDINGS
        due = due_on(kind, day, self._policy)
        if self._today <= due:
            return NO_FINDINGS
        return (Finding("R31", "DSP05", expected=day_text(due)),)


async def load_register_checks(
    tx: Transaction, numbers: Collection[str], products: Collection[str], *, today: date, programme: Programme
) -> RegisterChecks:
    """Load the register and the drug table once for a whole batch."""
    policy = programme.policy
    register = await dispensers.by_number(tx, numbers)
    table = await drugs.by_ndc(tx, {product for product in products if _is_ndc(product, policy)})
    return RegisterChecks(register, table, today, policy, programme.contact)


async def checks_and_sources(
    context: AnyContext, pharmacies: Sequence[Pharmacy], products: Collection[str]
) -> tuple[RegisterChecks, list[Source]]:
    """Return the checks for the records of a message, and each of its pharmacies as the register knows it."""
    numbers = {number for one in pharmacies for number in (one.dea, one.npi, one.ncpdp) if number}
    today, sender = context.received_on, context.envelope.sender
    checks = await load_register_checks(context.tx, numbers, products, today=today, programme=context.programme)
    return checks, [checks.source((one.dea, one.npi, one.ncpdp), _dispenser_type(one), sender) for one in pharmacies]


def _dispenser_type(pharmacy: Pharmacy) -> str:
    """Return PHA14, which only ASAP 5.0 has."""
    return pharmacy.fields[14] if len(pharmacy.fields) > 14 else ""


def _is_ndc(product: str, policy: Policy) -> bool:
    return len(product) == policy.ndc_digits and product.isdigit() and not product.startswith(_COMPOUND_START)
