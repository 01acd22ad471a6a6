"""Import the holders of CSP registrations (rules 5, 21, 130)."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime
from typing import Final

from handlers.accounts.states import lapses_on
from handlers.context import AnyContext, HandlerContext
from handlers.outcomes import Outcome
from handlers.registry import handles
from handlers.switching.accounts import apply_silently
from handlers.switching.tally import row_by_row
from messages.import_ import ImportedLicense, ImportLicenses
from store.accounts import credentials
from store.accounts.credentials import CredentialStatus
from store.switching import imports

_LONG_AGO: Final = datetime(1970, 1, 1, tzinfo=UTC)
"""The moment of a row that names none. Every report of the licensing system is later."""


@handles(ImportLicenses, bulk=True)
async def import_licenses(contexts: Sequence[HandlerContext[ImportLicenses]]) -> list[Outcome]:
    """Store the status of each registration, and apply it to the accounts that need it."""
    outcomes = await row_by_row(contexts, _store_license)
    for context in contexts:
        async for page in credentials.changed_by_message(context.tx, context.seq):
            await apply_silently(context, page)
    return outcomes


async def _store_license(context: AnyContext, row: ImportedLicense) -> bool:
    as_of = min(row.as_of or _LONG_AGO, context.now)
    ends_on = lapses_on(row.status, row.expires_on, context.policy.local_date(as_of if row.as_of else context.now))
    status = CredentialStatus(
        "csp", row.csp_number, row.status, ends_on, as_of, row.name, row.email or "", row.npi or ""
    )
    known = await imports.csp_status(context.tx, row.csp_number)
    if known is not None and _adds_nothing(status, known):
        return False
    return await credentials.store_all(context.tx, [status], context.seq) > 0


def _adds_nothing(new: CredentialStatus, known: CredentialStatus) -> bool:
    # The end of a registration that is not active counts from the first import that told of it.
    is_same_end = new.lapses_on == known.lapses_on or (new.status != "active" and known.lapses_on < new.lapses_on)
    return (
        is_same_end
        and (new.status, new.holder_name) == (known.status, known.holder_name)
        and new.holder_email in ("", known.holder_email)
        and new.npi in ("", known.npi)
    )
