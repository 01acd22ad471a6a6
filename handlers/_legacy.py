"""What only programs for earlier releases need. They reach it through ``messages/_moved.py``; no module here imports it.

Rule numbers refer to docs/rules.md.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence, Set
from dataclasses import replace
from datetime import date, datetime, timedelta
from typing import Final

from handlers.accounts.current_password import compare_unless_locked
from handlers.accounts.passwords import CheckedPassword, NewPassword, hash_new_password
from handlers.context import AnyContext, PrepareContext
from handlers.drugs.strengths import STRENGTHS, parse_strengths_table
from handlers.drugs.table import DrugFiles
from handlers.history.indicators import build_indicators, rounded_mme
from handlers.outcomes import Refuse
from handlers.patients.blocking_keys import BlockingKeyScan, hash_identity_numbers, read_phone, scan_for_blocking_keys
from handlers.patients.comparison_levels import middle_names_conflict
from handlers.patients.duplicates import Comparison, plan_writes
from handlers.patients.matches import Match
from handlers.patients.matching import (
    _BIRTH_DATE,
    FIRST_NAME,
    LAST_NAME,
    POINTS_MIN,
    Names,
    PatientQuery,
    _is_other_sex,
    _other_points,
    _points_of_names,
    birth_date_points,
    score_animal,
)
from handlers.patients.namesakes import ParsedRecord, Traits, select_distinct_records
from handlers.patients.normalization import read_identity
from handlers.patients.rekeying import _PAGE_RECORDS, Moves, _moves_in
from handlers.patients.search import Search
from handlers.program.policy import Policy
from handlers.reviews.assessment import Span as IndicatorsSpan
from handlers.reviews.assessment import assess
from handlers.reviews.clinical_alerts import list_enabled_rules
from handlers.reviews.refills import adjust_for_refills
from handlers.reviews.supply import Supply
from handlers.reviews.treatments import DAY
from handlers.rights.staff import check_administrator
from handlers.rights.users import check_supervisor
from handlers.secrets.links import Link, new_link
from messages.account import AccountEmailChangeRequested, AccountLoginAttempted, AccountPasswordSet
from messages.files.tables import Table
from messages.history import Animal, Criteria
from messages.history_report import Indicator
from messages.message import normalize_address
from messages.values.identifiers import NDC_DIGITS
from store._legacy import page_end, whole_messages
from store.accounts import accounts
from store.accounts.accounts import Account
from store.contract import Transaction
from store.dispensing.dispensers import Dispenser, Report
from store.dispensing.drugs import PACKAGE_DIGITS, Composition, Drug
from store.operations import unprocessed
from store.patients.identities import Identity
from store.registration.registrations import Registration
from store.reviews.treatments import RecordKey


async def read_password(tx: Transaction, message: AccountPasswordSet) -> str | None:
    """Return the hash of the account's present password."""
    account = await accounts.get(tx, message.account_id)
    return account.password_hash if account else None


def read_drugs(
    lines: Iterable[str], known: Mapping[str, Drug] | None = None, *, ndc_digits: int = NDC_DIGITS
) -> Iterator[Drug]:
    """Yield the monitored drugs of a file: ``product.txt`` or ``package.txt`` of the FDA, or a CSV with ``CSV_COLUMNS``.

    ``package.txt`` has only the numbers of packages. The data of their products must be in ``known``. Other packages are not
    monitored, so they are left out.

    Raises:
        Invalid: the header is unknown, or lines of the CSV are wrong. The error names the lines and columns.
    """
    # ``DrugFiles`` sorts what it reads into finished products, bulk ingredients, corrections and package numbers.
    files, known = DrugFiles(ndc_digits), known or {}
    files.read(lines)
    yield from files.products.values()
    yield from files.bulk.products.values() if files.bulk else ()
    yield from files.corrections.values()
    for ndc in sorted(files.packages):
        if product := known.get(ndc[:-PACKAGE_DIGITS]):
            yield replace(product, ndc=ndc)


async def notice(tx: Transaction, after: int, upto: int) -> BlockingKeyScan:
    """Compare the records of some messages with all earlier ones."""
    return await scan_for_blocking_keys(tx, whole_messages(after, upto))


def in_sequence(supplies: Sequence[Supply], policy: Policy) -> list[Supply]:  # noqa: ARG001 - as in version 0.1.0
    """Return the supplies with the days on which they are used, as ``adjust_for_refills`` does."""
    return adjust_for_refills(supplies)


async def check_may_decide(
    context: AnyContext, registration: Registration, actor: str, *, field: str = "administrator"
) -> None:
    """Refuse the message unless the actor is an administrator, and not the applicant (rule 6)."""
    if normalize_address(actor) == normalize_address(registration.email):
        raise Refuse("own_registration", "Nobody decides on their own registration (rule 6).", field=field)
    await check_administrator(context, actor, field=field)


async def find_moves(tx: Transaction, *, after: int, upto: int) -> Moves:
    """Return the records to move among those of the next messages, each with its patient as it is read now."""
    last = await page_end(tx, after=after, upto=upto, most=_PAGE_RECORDS)
    return await _moves_in(tx, whole_messages(after, last))


CASE = "with_case"


def read_strengths(lines: Iterable[str], *, ndc_digits: int = NDC_DIGITS) -> dict[str, Composition]:
    """Return ingredient and strength for each NDC of a CSV with ``COLUMNS``.

    Raises:
        Invalid: the header or a line is wrong. The error names the line and the column.
    """
    return parse_strengths_table(Table(lines, [STRENGTHS]), ndc_digits=ndc_digits)


def contradictions(one: Traits, other: Traits) -> set[str]:
    """Return the facts that cannot be those of one person."""
    found = {"different middle names"} if middle_names_conflict(one.middle, other.middle) else set()
    if one.generation and other.generation and one.generation != other.generation:
        found.add("different suffixes")
    others = set(other.numbers) - set(one.numbers)
    # Two numbers conflict only if they are of the same type and issuer, which are the first two items of each.
    if any(mine[:2] == theirs[:2] for mine in set(one.numbers) - set(other.numbers) for theirs in others):
        found.add("different identity numbers")
    return found


def differ_in_birth_date(own: Iterable[ParsedRecord], others: Iterable[ParsedRecord]) -> bool:
    """Tell whether two patients are probably one person, although a pharmacy has another birth date."""
    theirs = select_distinct_records(others)
    pairs = [(one, other) for one in select_distinct_records(own) for other in theirs]
    facts = {fact for one, other in pairs for fact in contradictions(one.traits, other.traits)}
    if "different suffixes" in facts:  # a child's record may have the number of the parent
        return False
    may_be_relatives = bool(facts) or any(one.traits.generation != other.traits.generation for one, other in pairs)
    return any(
        _have_one_number(one, other) or (not may_be_relatives and _have_one_home(one, other))
        for one, other in pairs
        if _names(read_identity(one.row, one.key)) == _names(read_identity(other.row, other.key))
    )


def _have_one_number(one: ParsedRecord, other: ParsedRecord) -> bool:
    return bool(hash_identity_numbers(one, other.row["patient_born_on"]) & hash_identity_numbers(other))


def _have_one_home(one: ParsedRecord, other: ParsedRecord) -> bool:
    home, its = ((read_phone(each), street_of(each.original("PAT12"))) for each in (one, other))
    return all(home) and home == its


PROPOSED_POINTS_MIN: Final = 26
"""The least number of points of two persons who are proposed for merging (rule 117)."""
_SAME_STREET: Final = 8
_CLOSE_NAMES: Final = 16.0
"""The least number of points for both names if two persons have neither the street nor the ZIP code in common."""


def may_be_related(wanted: PatientQuery, one: Identity) -> bool:
    """Tell whether a written form fits, or has the birth date and the ZIP code or one similar name."""
    if wanted.born_on != one.born_on:
        return score_animal(wanted, one) >= POINTS_MIN
    return wanted.zip == one.zip or max(_points_of_names(wanted.names, one)) > 0


def street_of(address: str) -> str:
    """Return the house number and the first word of the street. Pharmacies write the rest in different ways: ``12 ELM``."""
    words = address.upper().replace(".", " ").split()
    return " ".join(words[:2]) if len(words) > 1 and words[0][0].isdigit() else ""


def evidence(one: Identity, other: Identity, *, is_same_street: bool) -> frozenset[str]:
    """Return the facts by which two written forms are probably one person; none if they are not enough (rule 117).

    Members of a family share name and address. A parent and a child differ in the birth date. Siblings differ in the first name,
    and in the birth date or the sex. Only twins of one sex cannot be recognised.

    A written form (``Identity``) is one spelling of a patient's name, birth date, sex and ZIP code. Each comparison gives
    points, which are positive for similar values and negative for different ones. ``LAST_NAME``, ``FIRST_NAME`` and
    ``_BIRTH_DATE`` are the points for equal values.
    """
    last, first = _points_of_names(Names.written(one.last_name, one.first_name), other)
    birth_date = birth_date_points(one.born_on, other.born_on)
    is_same_zip = bool(one.zip) and one.zip == other.zip
    total = last + first + birth_date + _other_points(one.zip, one.gender, other) + _SAME_STREET * is_same_street
    are_siblings = first < 0 and (birth_date < _BIRTH_DATE or _is_other_sex(one.gender, other.gender))
    are_strangers = not (is_same_zip or is_same_street) and last + first < _CLOSE_NAMES
    if total < PROPOSED_POINTS_MIN or birth_date < 0 or are_siblings or are_strangers:
        return frozenset()
    facts = {
        f"{'same' if found == equal else 'similar'} {name}"
        for name, found, equal in (
            ("last name", last, LAST_NAME),
            ("first name", first, FIRST_NAME),
            ("birth date", birth_date, _BIRTH_DATE),
        )
        if found > 0
    }
    facts |= {"same ZIP code"} if is_same_zip else set()
    return frozenset(facts | ({"same street"} if is_same_street else set()))


def is_same_street(one: Identity, other: Identity, streets: Set[str], others: Set[str]) -> bool:
    """Return whether two persons have lived in one street. Another town may have a street of this name."""
    return one.zip[:3] == other.zip[:3] and not streets.isdisjoint(others)


def _names(one: Identity) -> tuple[str, ...]:
    return Names.written(one.last_name, one.first_name).both


async def find_persons(tx: Transaction, criteria: Criteria, *, is_animal: bool = False) -> list[Match]:
    """Return the patients who fit, the exact ones first, then the most similar."""
    return await (Search(tx).animals(criteria, Animal()) if is_animal else Search(tx).persons(criteria))


def daily_amounts(supplies: Sequence[Supply]) -> Mapping[date, float]:
    """Return the known morphine milligram equivalents of each day that has any."""
    amounts: dict[date, float] = defaultdict(float)
    for one in supplies:
        if mme := rounded_mme(one):
            for number in range((one.ends_on - one.starts_on).days + 1):
                amounts[one.starts_on + DAY * number] += mme
    return amounts


def overlap_days(supplies: Sequence[Supply], today: date) -> int:
    """Return on how many days until today the patient is known to have had an opioid and a benzodiazepine."""
    return int(assess("opioid_with_benzodiazepine", supplies, IndicatorsSpan(date.min, today), Policy()).highest)


def indicators_of(
    supplies: Sequence[Supply], numbers: Mapping[RecordKey, int], policy: Policy, today: date
) -> Iterator[Indicator]:
    """Yield each time in which a threshold was reached until today: the latest first."""
    used, span = adjust_for_refills(supplies), IndicatorsSpan(date.min, today)
    return iter(
        build_indicators([assess(rule, used, span, policy) for rule in list_enabled_rules(policy)], numbers, policy)
    )


async def write_comparison(tx: Transaction, result: Comparison, *, now: datetime) -> None:
    """Store the proposals, and what was compared."""
    for unit in plan_writes(result, now=now):
        await unit(tx)


async def supervisor_of(context: AnyContext, address: str, *, field: str = "supervisor") -> Account:
    """Return the account of a supervisor. Refuse an address that has no account, or a role without delegates (rule 7)."""
    return await check_supervisor(context, address, field)


def compare_password(message: AccountLoginAttempted, context: PrepareContext) -> CheckedPassword:
    """Compare the password with the stored hash. This takes as long if the address is unknown (rule 36).

    Refuse a login at a locked address at once. That the address is locked is no secret.
    """
    return compare_unless_locked(message.password, context, field="password")


def prepare_password(message: AccountPasswordSet, context: PrepareContext) -> NewPassword:
    """Hash the new password (rules 30, 31)."""
    return hash_new_password(message.password, context.snapshot, context)


def make_confirmation_link(_: AccountEmailChangeRequested, context: PrepareContext) -> Link:
    """Make the link that confirms the new address."""
    return new_link(context.programme.vault, "/confirm-address")


async def with_backlog(tx: Transaction, complete_to: datetime | None) -> datetime | None:
    """Return from when on records may be missing, or None. A file in the backlog may have further fills."""
    return min(filter(None, (complete_to, await unprocessed.oldest_at(tx))), default=None)


def report_of(known: Dispenser, *, made_on: date, last_on: str, today: date) -> Report:
    """Return up to which day a dispenser has reported with one submission."""
    if known.kind == "veterinarian":
        return Report(known.dispenser, made_on.isoformat(), today.isoformat())
    day_before = (made_on - timedelta(days=1)).isoformat()
    return Report(known.dispenser, max(day_before, last_on), today.isoformat())
