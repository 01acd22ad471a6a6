"""Recognize a row of an extract whose person has also registered here, under another account ID (rule 130)."""

from collections.abc import AsyncIterator

from handlers.accounts.license_scopes import describe_person
from handlers.context import Context
from handlers.data_import.tally import RowRefused
from handlers.rights.users import is_banned
from messages.errors import FieldFault
from messages.import_ import ImportedAccount
from messages.values.sentences import format_full_name
from store.accounts import accounts
from store.accounts.addresses import KnownAccount
from store.accounts.numbers import PersonDetails
from store.contract import Transaction
from store.data_import import imports
from store.registration import registrations


async def check_not_barred(context: Context, row: ImportedAccount) -> None:
    """Reject the row of a person who is suspended, revoked or barred under another account ID."""
    async for account, user in _iter_registered_users(context.tx, row):
        if user.is_same(_describe_row(row)) and await is_banned(context, account):
            raise RowRefused(
                "account_id",
                f"would be a second account for the user of account {account.account_id}, who is under a suspension, "
                "revocation or sanction in this system. Check that account's history in the portal",
            )


async def find_duplicate_warnings(context: Context, row: ImportedAccount) -> AsyncIterator[FieldFault]:
    """Yield a warning for each open or barred account that may belong to the row's person."""
    person = _describe_row(row)
    async for account, user in _iter_registered_users(context.tx, row):
        has_same_birth_date = user.born_on is not None and user.born_on == person.born_on
        is_similar = has_same_birth_date or user.name.casefold() == person.name.casefold()
        if is_similar and (account.state == "active" or await is_banned(context, account)):
            text = (
                f"may belong to the user of account {account.account_id}, which is {account.state} in this system. "
                "If so, deactivate the imported account in the portal"
            )
            yield FieldFault(field="account_id", code="duplicate", text=text)


def _describe_row(row: ImportedAccount) -> PersonDetails:
    return PersonDetails(format_full_name(row.first_name, row.last_name), row.email, row.date_of_birth)


async def _iter_registered_users(
    tx: Transaction, row: ImportedAccount
) -> AsyncIterator[tuple[KnownAccount, PersonDetails]]:
    """Yield the other accounts that have the row's license number or email address, each with its user.

    An imported account counts only if it was suspended or revoked here. The previous system knew of its own bans when it
    approved the row's account.
    """
    for account_id in await imports.list_registered_matches(tx, row):
        account = await accounts.get(tx, account_id)
        registration = await registrations.get(tx, account_id)
        assert account is not None
        assert registration is not None
        yield KnownAccount(account_id, account.role, account.state, is_present=False), describe_person(registration)
