"""Find out for `pmp doctor` what cannot be watched because PostgreSQL hides a system view."""

from __future__ import annotations

from messages.errors import PmpError
from store.contract import is_postgres
from workers.broker.findings import Finding, finding
from workers.factory import open_store
from workers.settings import Settings


async def examine_views(settings: Settings) -> list[Finding]:
    """Return a finding for each hidden view."""
    if not is_postgres(settings.store.get_secret_value()):
        return []
    from store.engines.postgres import PostgresStore  # noqa: PLC0415 - a site on SQLite never loads the driver

    try:
        async with open_store(settings) as store:
            assert isinstance(store, PostgresStore)
            return [finding(f"{view}.hidden", view) for view in sorted(await store.find_hidden_views())]
    except (PmpError, OSError):  # The other checks of the database report this.
        return []
