"""Supply the container image's defaults, which the settings file and the variables override.

Up to 0.10.0, the image used the database in its volume whatever the file said. A volume may therefore have a site's data
although the file names another database, and following the file would abandon that data.
"""

import os
import shlex
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from messages.errors import Misconfigured
from store.contract import is_postgres
from store.engines.retired_file import is_retired_file
from workers.infrastructure.folders import can_write_to
from workers.settings.sources import IMAGE_FOLDER_VARIABLE, find_origin

_DATABASE = "pmp.db"
_MAIL_FOLDER = "mail"


def with_image_defaults(file_values: Mapping[str, Any]) -> dict[str, Any]:
    """Return the values of the settings file. In the image, add its defaults, and keep the volume's data in use.

    Raises:
        Misconfigured: the file names PostgreSQL, but the site's data is still in the volume.
    """
    folder = os.environ.get(IMAGE_FOLDER_VARIABLE)
    if not folder:
        return dict(file_values)
    defaults = {
        "store": str(Path(folder, _DATABASE)),
        "mail_folder": Path(folder, _MAIL_FOLDER),
        "operator": "container",
    }
    values: dict[str, Any] = {**defaults, **file_values}
    if database := find_unmoved_database(file_values):
        if is_postgres(values["store"]):
            raise Misconfigured(_explain_move(database))
        values["store"] = str(database)
    if mail_folder := find_fallback_mail_folder(file_values):
        values["mail_folder"] = mail_folder
    return values


def find_unmoved_database(file_values: Mapping[str, Any]) -> Path | None:
    """Return the volume's database if it is in service, and only the settings file names another one."""
    folder = os.environ.get(IMAGE_FOLDER_VARIABLE)
    location = file_values.get("store")
    if not folder or not isinstance(location, str) or find_origin(("store",), file_values) != "file":
        return None
    database = Path(folder, _DATABASE)
    if not database.is_file() or not database.stat().st_size:  # A folder that is closed to the user is not in service.
        return None
    if os.path.realpath(location) == os.path.realpath(database) or is_retired_file(database):
        return None
    return database


def find_fallback_mail_folder(file_values: Mapping[str, Any]) -> Path | None:
    """Return the volume's mail folder if it exists, and the one in the settings file is not writable.

    The image of 0.10.0 ignored the file's folder, so a file that was copied from a server still names the server's.
    """
    folder = os.environ.get(IMAGE_FOLDER_VARIABLE)
    location = file_values.get("mail_folder")
    if not folder or not isinstance(location, str) or find_origin(("mail_folder",), file_values) != "file":
        return None
    fallback = Path(folder, _MAIL_FOLDER)
    return fallback if fallback.is_dir() and not can_write_to(Path(location)) else None


def _explain_move(database: Path) -> str:
    variable = f"PMP_STORE={shlex.quote(str(database))}"
    return (
        f"The settings file names a PostgreSQL database, but this site's data is in {database}. Stop all containers, and back "
        "up the volume. Then run this command in a shell of this image, with the same volume and settings:\n"
        f"  {variable} pmp migrate && {variable} pmp move\n"
        f"If PostgreSQL already has the site's data, rename {database} instead."
    )
