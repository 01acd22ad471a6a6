"""Keep made-up users, pharmacies and drugs out of a site that is meant for real data."""

from datetime import datetime
from typing import Final

from frontends.local.site_file import TEST_ACCOUNT
from messages.errors import Misconfigured
from store.accounts import accounts
from store.contract import Store, Transaction
from store.dispensing import drugs
from store.operations import audit, overview

_AUDIT_SUBJECT: Final = "site without samples"
"""The decision is stored as an operator's action in the audit trail, under this subject."""


async def is_without_samples(store: Store) -> bool:
    """Return whether ``pmp up --no-samples`` has ever run on this store."""
    return await store.read(lambda tx: overview.has_operator_actions(tx, _AUDIT_SUBJECT))


async def rule_out_samples(store: Store, operator: audit.Operator, now: datetime) -> None:
    """Store that this site gets no samples. The store remembers it, so it holds in a restored copy, too.

    Raises:
        Misconfigured: it has some already.
    """

    async def record_decision(tx: Transaction) -> None:
        if await accounts.get(tx, TEST_ACCOUNT) is not None or "example" in await drugs.last_loads(tx):
            raise Misconfigured(
                "This site contains sample users or example drugs, which must not be mixed with real data. Run "
                "`pmp up --no-samples` in a new folder. If PMP_STORE is set, also point it to a new database."
            )
        if not await overview.has_operator_actions(tx, _AUDIT_SUBJECT):
            await audit.record_operator_action(
                tx, "samples ruled out", _AUDIT_SUBJECT, operator=operator, reason="--no-samples", now=now
            )

    await store.write(record_decision)
