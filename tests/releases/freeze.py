"""Freeze the checked-out code as the release that ``pyproject.toml`` names. Run it once, on the commit of the release:

    .venv/bin/pytest tests/releases/freeze.py

It runs under pytest because it needs the guards' own fixtures and servers. The suite does not collect it.
It also needs ``pg_dump``. The new folder gets only what earlier releases lack.
"""

import json
import os
import subprocess
import sys
from importlib import metadata
from pathlib import Path

import pytest

from frontends.http_api.specifications import asyncapi, openapi
from messages.events import events
from store.statements import migrations
from tests.helpers.servers import fresh_database
from tests.releases.answers import answer_keys, answered
from tests.releases.frozen import RELEASES, document, lines
from tests.releases.migration_digests import ENGINES, digest_of
from tests.releases.printed import printed
from tests.releases.stores.copies import STORES
from tests.releases.surface import ROOT, export_headers, public_surface
from tests.unit.frontends.cli.conftest import pmp, site
from tests.unit.workers.processing import bench, threads

__all__ = ["answered", "bench", "pmp", "printed", "site", "threads"]

HERE = Path(__file__).parent
FOLDER = HERE / metadata.version("pmp")


def without_prose(schema):
    """Return a schema without the texts for people. A field that is named ``description`` stays."""
    if isinstance(schema, list):
        return [without_prose(one) for one in schema]
    if not isinstance(schema, dict):
        return schema
    return {
        key: {name: without_prose(one) for name, one in value.items()} if key == "properties" else without_prose(value)
        for key, value in schema.items()
        if key not in ("title", "description", "examples")
    }


def changed_schemas(file, schemas):
    """Return JSON with the schemas that are new or changed, one on a line."""
    known = document(RELEASES[-1], file)
    bare = {name: without_prose(schema) for name, schema in sorted(schemas.items())}
    new = [f'"{name}":{json.dumps(one, separators=(",", ":"))}' for name, one in bare.items() if one != known.get(name)]
    return "{\n" + ",\n".join(new) + "\n}\n"


def keep(file, text):
    FOLDER.mkdir(exist_ok=True)
    (FOLDER / file).write_text(text, "utf-8")


def keep_lines(file, today):
    keep(file, "".join(f"{line}\n" for line in sorted(today - lines(file))))


@pytest.fixture(autouse=True)
def _is_new_release():
    assert FOLDER not in RELEASES, "This release is frozen. Raise the version in pyproject.toml, and run `make setup`."


def test_freeze_names_and_schemas():
    keep_lines("names.txt", public_surface())
    keep_lines("exports.txt", export_headers())
    keep_lines("migrations.txt", {f"{of} {name} {digest_of(sql)}" for of in ENGINES for name, sql in migrations(of)})
    keep("schemas.json", changed_schemas("schemas.json", openapi()["components"]["schemas"]))
    messages = asyncapi()["components"]["messages"]
    keep("events.json", changed_schemas("events.json", {name: messages[name]["payload"] for name in events()}))


def test_freeze_answers(answered):
    keep_lines("answer_keys.txt", answer_keys(answered))


def test_freeze_printed_keys(printed):
    keep_lines("json_keys.txt", printed)


def test_freeze_stores(postgres):
    with fresh_database(postgres, empty=True) as url:
        command = [sys.executable, HERE / "stores" / "write.py", f"format{len(STORES) + 1}", url]
        subprocess.run(command, cwd=ROOT, env=os.environ | {"PYTHONPATH": str(ROOT)}, check=True)
