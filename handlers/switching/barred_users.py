"""Keep an extract from opening a second account for someone who has registered here and lost access (rule 130)."""

from __future__ import annotations

from handlers.accounts.license_scopes import describe_person
from handlers.context import Context
from handlers.rights.users import is_banned
from handlers.switching.tally import RowRefused
from messages.import_ import ImportedAccount
from messages.values.sentences import format_full_name
from store.accounts import accounts, addresses, credentials, license_scopes
from store.accounts.addresses import KnownAccount
from store.accounts.numbers import PersonDetails
from store.contract import Transaction
from store.registration import registrations
from store.switching.imports import IMPORT


async def check_not_barred(context: Context, row: ImportedAccount) -> None:
    """Reject the row of a person who is barred under another account ID.

    An imported account does not count, because the previous system knew of it when it approved the other one.
    """
    person = PersonDetails(format_full_name(row.first_name, row.last_name), row.email, row.date_of_birth)
    for account in await _list_candidates(context.tx, row):
        if not await is_banned(context, account):
            continue
        registration = await registrations.get(context.tx, account.account_id)
        assert registration is not None, "every account has a registration"
        is_imported = IMPORT in await registrations.list_deciders(context.tx, account.account_id)
        if not is_imported and person.is_same(describe_person(registration)):
            raise RowRefused(
                "account_id",
                f"would be a second account for the user of account {account.account_id}, which is {account.state} in this "
                "system. If this person should have access, restore that account's access instead",
            )


async def _list_candidates(tx: Transaction, row: ImportedAccount) -> list[KnownAccount]:
    """Return the accounts that ever had the row's email address, and the inactive ones with its license number."""
    candidates = list(await addresses.list_accounts(tx, row.email))
    if row.license_number is None:
        return candidates
    for holder in await license_scopes.list_holders(tx, credentials.match_key("license", row.license_number)):
        if holder.state != "active" and (account := await accounts.get(tx, holder.account_id)):
            candidates.append(KnownAccount(account.account_id, account.role, account.state, is_present=False))
    return candidates
