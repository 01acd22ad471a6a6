"""Read the files of a running server."""

import json
import os
from contextlib import suppress
from pathlib import Path

from tests.helpers.servers import ask_management
from tests.helpers.site import until


async def find_data_folder(broker):
    """Return the folder of the RabbitMQ node. The management API knows it only some time after the start."""
    node = {}

    def knows_folder():
        node.update(json.loads(ask_management(broker, "GET", "/api/nodes"))[0])
        return "db_dir" in node

    await until(knows_folder, "the node tells its data folder", seconds=60)
    return Path(node["db_dir"])


def read_files(folder):
    """Yield the path and the bytes of each file below the folder, except for those that the server deletes meanwhile."""
    for parent, _, names in os.walk(folder):
        for path in (Path(parent, name) for name in names):
            with suppress(FileNotFoundError):
                if path.is_file():
                    yield path, path.read_bytes()
