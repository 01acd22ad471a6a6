"""Find who has or had an NPI or a personal DEA number. Such a number identifies its holder (rules 3 and 102).

An account's numbers can change after approval, so both the form and the account are checked.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import date

from messages.message import normalize_address
from messages.registration import Applicant
from messages.values.identifiers import DEA_LENGTH
from messages.values.typed import normalize_identifier
from store.accounts.credentials import match_key
from store.contract import Row, Transaction

_AGREEMENTS_MIN = 2


@dataclass(frozen=True, slots=True)
class PersonDetails:
    """The details that show whether two registrations belong to the same person."""

    name: str
    email: str
    born_on: date | None

    def is_same(self, other: PersonDetails) -> bool:
        """Return whether at least two of name, email address and birth date agree. People sometimes change the first two."""
        agreements = (
            self.name.casefold() == other.name.casefold(),
            normalize_address(self.email) == normalize_address(other.email),
            self.born_on is not None and self.born_on == other.born_on,
        )
        return agreements.count(True) >= _AGREEMENTS_MIN


@dataclass(frozen=True, slots=True)
class NumberHolder:
    """An account or a pending registration that has a number."""

    registration_id: str
    account_no: int
    """The account's row number, which is higher for later accounts. It is 0 for a pending registration."""
    state: str
    """The state of the account, or ``pending``."""
    identity: PersonDetails
    is_confirmed: bool
    """Whether an administrator confirmed at the approval that the numbers belong to this person."""
    last_names: tuple[str, ...] = ()
    """The last name on the form, and that of the account."""
    is_replaced: bool = False
    """Whether this is the DEA number on the form, but the account has another one by now."""
    approved_identity: PersonDetails | None = None
    """The details with which the account was approved. The user can change those in ``identity``."""

    def is_same_person(self, earlier: NumberHolder) -> bool:
        """Return whether this is the holder of an earlier account, by today's details or by those at the approval."""
        return any(details and details.is_same(earlier.identity) for details in (self.identity, self.approved_identity))

    @property
    def is_open(self) -> bool:
        """Return whether this is an account that is active or suspended."""
        return self.state in ("active", "suspended")

    @property
    def is_closed(self) -> bool:
        """Return whether this is an account that is revoked or deactivated."""
        return self.state in ("revoked", "deactivated")


def list_personal_numbers(form: Applicant) -> Mapping[str, str]:
    """Return the numbers on a form that identify one person, by field. An institution's number does so only with a suffix."""
    numbers = {"dea_number": form.dea_number, "npi": form.npi}
    if form.institution_dea_number and normalize_identifier(form.institution_dea_suffix or ""):
        numbers["institution_dea_suffix"] = f"{form.institution_dea_number}{form.institution_dea_suffix}"
    normalized = {field: normalize_identifier(number or "") for field, number in numbers.items()}
    return {field: number for field, number in normalized.items() if number}


async def find_holders(tx: Transaction, number: str) -> list[NumberHolder]:
    """Return the accounts in any state and the open registrations that have a number, oldest first."""
    normalized = normalize_identifier(number)
    dea = normalized[:DEA_LENGTH]
    suffix = normalized[DEA_LENGTH:]
    # The query also looks for the number as a form spells it with a suffix (``written``), and as an institution's DEA number.
    candidates = await tx.rows(
        "numbers.holders", number=normalized, written=f"{dea}-{suffix}", institution=dea if suffix else ""
    )
    matches = []
    for row in candidates:
        form = Applicant.model_validate_json(row["applicant"])
        matching_fields = {field for field, value in list_personal_numbers(form).items() if value == normalized}
        current_dea = row["held_dea"]  # The account's main DEA number, or None.
        additional_dea = row["further_dea"]  # The requested number if it is one of the account's additional ones.
        is_on_account = normalized in (current_dea, additional_dea)
        if is_on_account or matching_fields:
            is_replaced = matching_fields == {"dea_number"} and current_dea is not None and not is_on_account
            matches.append(_read_holder(row, form, is_replaced=is_replaced))
    return matches


async def find_license_holders(tx: Transaction, number: str) -> list[NumberHolder]:
    """Return the accounts in any state whose state license or CSP registration has this number, oldest first.

    A CSP registration is the state's license for a controlled substance practitioner.
    """
    rows = await tx.rows("numbers.licensed", number=normalize_identifier(number), csp=match_key("csp", number))
    return [_read_holder(row, Applicant.model_validate_json(row["applicant"])) for row in rows]


def _read_holder(row: Row, form: Applicant, *, is_replaced: bool = False) -> NumberHolder:
    return NumberHolder(
        registration_id=row["registration_id"],
        account_no=row["account_no"],
        state=row["state"],
        identity=PersonDetails(f"{row['first_name']} {row['last_name']}", row["email"], form.date_of_birth),
        is_confirmed=row["numbers_confirmed_by"] is not None,
        last_names=(form.last_name, row["last_name"]),
        is_replaced=is_replaced,
        approved_identity=PersonDetails(
            f"{form.first_name} {form.last_name}", row["approved_email"], form.date_of_birth
        ),
    )


async def find_competing_accounts(tx: Transaction, number: str) -> list[NumberHolder]:
    """Return the accounts that have competing claims to a number. The list is empty if it identifies at most one person.

    Closing the later of two accounts settles the conflict. Closing the earlier one does not, because the later one may
    have copied the number.
    """
    all_holders = await find_holders(tx, number)
    open_accounts = [holder for holder in all_holders if holder.is_open]
    if len(open_accounts) != 1:
        return open_accounts
    (current,) = open_accounts
    predecessors = [holder for holder in all_holders if holder.is_closed and holder.account_no < current.account_no]
    if not predecessors or current.is_confirmed:
        return []
    previous = predecessors[-1]
    return [] if current.is_same_person(previous) else [previous, current]


async def list_shared_numbers(tx: Transaction) -> Sequence[str]:
    """Return the numbers that several accounts have or had."""
    return [row["number"] for row in await tx.rows("numbers.repeated")]


async def lock(tx: Transaction) -> None:
    """Keep other transactions from giving numbers to accounts until this one ends."""
    await tx.row("numbers.lock")


async def confirm(tx: Transaction, registration_id: str, *, by: str) -> None:
    """Store which administrator confirmed that the numbers on a form belong to the applicant."""
    await tx.run("numbers.confirm", registration_id=registration_id, numbers_confirmed_by=by)
