"""Check regularly that the folders into which a process writes have space."""

import asyncio
from collections.abc import Collection
from pathlib import Path

from handlers.operations.alert_keys import AlertKey
from store.contract import is_postgres
from workers.infrastructure.disks import describe_low_space
from workers.infrastructure.service_loop import FailureTracker
from workers.infrastructure.temporary_files import find_temporary_folder
from workers.settings import Settings


async def check_disks(settings: Settings, roles: Collection[str], failures: FailureTracker) -> int:
    """Report each folder that lacks space. Return 0, because there is never more to do."""
    problems = await asyncio.to_thread(_check_folders, settings, roles)
    for name, problem in problems.items():
        await failures.report(AlertKey("disk_full", name, failures.machine).text, problem)
    return 0


def _check_folders(settings: Settings, roles: Collection[str]) -> dict[str, str | None]:
    """Return the problem of each folder by the folder's name, or None if it has enough space."""
    problems = {}
    database_location = settings.store.get_secret_value()
    if not is_postgres(database_location):
        problems["sqlite"] = describe_low_space(Path(database_location).resolve().parent, "the database")
    if "relay" in roles and settings.transport == "folder":
        problems["mail"] = describe_low_space(settings.mail_folder.absolute(), "the mail folder")
    if "worker" in roles:
        problems["temporary"] = describe_low_space(find_temporary_folder(), "temporary files")
    return problems
