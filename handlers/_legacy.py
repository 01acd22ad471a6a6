"""What only programs for earlier releases need. They reach it through ``messages/_moved.py``; no module here imports it."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import date, datetime

from handlers.accounts.current_password import compare_unless_locked
from handlers.accounts.passwords import CheckedPassword, NewPassword, hash_new_password
from handlers.context import AnyContext, PrepareContext
from handlers.drugs.strengths import STRENGTHS, strengths_of
from handlers.drugs.table import DrugFiles
from handlers.history.indicators import indicators_in, rounded_mme
from handlers.outcomes import Refuse
from handlers.patients.clues import Noticed, notice_in
from handlers.patients.duplicates import Comparison, writes_of
from handlers.patients.rekeying import _PAGE_RECORDS, Moves, _moves_in
from handlers.patients.search import Match, Search
from handlers.program.policy import Policy
from handlers.reviews.assessment import Span as IndicatorsSpan
from handlers.reviews.assessment import assess
from handlers.reviews.clinical_alerts import switched_on
from handlers.reviews.refills import with_refills
from handlers.reviews.supply import Supply
from handlers.reviews.treatments import DAY
from handlers.rights.staff import check_administrator
from handlers.rights.users import check_supervisor
from handlers.secrets.links import Link, new_link
from messages.account import AccountEmailChangeRequested, AccountLoginAttempted, AccountPasswordSet
from messages.files.tables import Table
from messages.history import Animal, Criteria
from messages.history_report import Indicator
from messages.message import normalise_address
from messages.values.identifiers import NDC_DIGITS
from store._legacy import page_end, whole_messages
from store.accounts import accounts
from store.accounts.accounts import Account
from store.contract import Transaction
from store.dispensing.drugs import PACKAGE_DIGITS, Composition, Drug
from store.operations import unprocessed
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
    files, known = DrugFiles(ndc_digits), known or {}
    files.read(lines)
    yield from files.products.values()
    yield from files.bulk.products.values() if files.bulk else ()
    yield from files.corrections.values()
    for ndc in sorted(files.packages):
        if product := known.get(ndc[:-PACKAGE_DIGITS]):
            yield replace(product, ndc=ndc)


async def notice(tx: Transaction, after: int, upto: int) -> Noticed:
    """Compare the records of some messages with all earlier ones."""
    return await notice_in(tx, whole_messages(after, upto))


def in_sequence(supplies: Sequence[Supply], policy: Policy) -> list[Supply]:  # noqa: ARG001 - as in version 0.1.0
    """Return the supplies with the days on which they are used, as ``with_refills`` does."""
    return with_refills(supplies)


async def check_may_decide(
    context: AnyContext, registration: Registration, actor: str, *, field: str = "administrator"
) -> None:
    """Refuse the message unless the actor is an administrator, and not the applicant (rule 6)."""
    if normalise_address(actor) == normalise_address(registration.email):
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
    return strengths_of(Table(lines, [STRENGTHS]), ndc_digits=ndc_digits)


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
    used, span = with_refills(supplies), IndicatorsSpan(date.min, today)
    return iter(indicators_in([assess(rule, used, span, policy) for rule in switched_on(policy)], numbers, policy))


async def write_comparison(tx: Transaction, result: Comparison, *, now: datetime) -> None:
    """Store the proposals, and what was compared."""
    for unit in writes_of(result, now=now):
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
