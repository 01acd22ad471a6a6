"""The distribution pmp-client is built, installed in an empty environment, and used by an application outside the checkout."""

import asyncio
import json
import os
import shutil
import subprocess
import sys
import tomllib
import zipfile

import pytest

from messages.message import kinds
from tests.helpers.first_history import Terminal
from tests.helpers.http_api import site
from tests.helpers.repository import ROOT, committed
from workers.factory import build_programme

__all__ = ["site"]  # a fixture

pytestmark = pytest.mark.long

SERVER = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
VARIABLES = {name: value for name, value in os.environ.items() if not name.startswith(("PMP_", "PYTHON"))}
OWN_PACKAGES = ("messages", "store", "workers")
MISTAKES = """\
from pmp_client import Publisher, SyncPublisher
from pmp_client.events import AccountSuspendedEvent
from pmp_client.messages.list import ListedTicket
from pmp_client.messages.ticket import TicketClosed, TicketOpened
from pmp_client.testing import FakePublisher, FakeSyncPublisher

async def use(sync: SyncPublisher, pmp: Publisher, ticket: TicketOpened) -> None:
    sync = FakeSyncPublisher()
    sync.ask(ticket, timeout=1)  # [call-arg]
    sync.call(ticket).number.upper()
    sync.call(ticket).numbr  # [attr-defined]
    sync.call(TicketClosed, {}).number  # [attr-defined]
    (await pmp.call(TicketOpened, {})).numbr  # [attr-defined]
    [row.subjct for row in sync.rows(ListedTicket, "tickets")]  # [attr-defined]
    [row.subjct async for row in pmp.rows(ListedTicket, "tickets")]  # [attr-defined]
    sync.rows(ListedTicket, "ticket")  # [arg-type]
    FakePublisher().sent_of(TicketOpened)[0].subjct  # [attr-defined]
    match next(sync.events("portal.events")):
        case AccountSuspendedEvent() as event:
            event.account_id.upper()
            event.acount_id  # [attr-defined]
"""
"""An application in which each mistake is marked with the type checker's error code."""


def pip(folder, *words):
    return Terminal([sys.executable, "-m", "pip"], folder, VARIABLES)(*words)


def read_wheel(folder):
    """Return the files of the wheel in a folder, except the list of them, whose order may differ."""
    (wheel,) = folder.glob("*.whl")
    with zipfile.ZipFile(wheel) as archive:
        return {name: archive.read(name) for name in archive.namelist() if not name.endswith("/RECORD")}


@pytest.fixture(scope="module")
def built(tmp_path_factory):
    """A folder with the wheel and the sdist."""
    folder = tmp_path_factory.mktemp("built")
    Terminal([sys.executable, "-m", "hatchling"], ROOT / "client", VARIABLES)("build", "-d", folder)
    return folder


@pytest.fixture(scope="module")
def application(built, tmp_path_factory):
    """A folder with packages that are named like the server's, and an environment with only the client, installed from wheels."""
    folder = tmp_path_factory.mktemp("application")
    for name in OWN_PACKAGES:
        (folder / name).mkdir()
        (folder / name / "__init__.py").write_text("OWNER = 'application'\n")
    # The client's users have a newer Python than the server, so that one is preferred.
    newer = subprocess.run(["sh", "-c", "python3.15 -V"], cwd=folder, capture_output=True, check=False)
    Terminal(["python3.15" if newer.returncode == 0 else sys.executable], folder, VARIABLES)(
        "-m", "venv", "--without-pip", "venv"
    )
    pip(folder, "--python", "venv/bin/python", "install", "--only-binary", ":all:", *built.glob("*.whl"))
    return folder


def test_the_wheel_has_one_typed_package_of_the_servers_version(built):
    files = read_wheel(built)
    assert {name.partition("/")[0] for name in files} == {"pmp_client", f"pmp_client-{SERVER['version']}.dist-info"}
    assert "pmp_client/py.typed" in files


def test_the_client_requires_the_same_versions_as_the_server():
    client = tomllib.loads((ROOT / "client/pyproject.toml").read_text())["project"]
    assert set(client["dependencies"]) < set(SERVER["dependencies"])
    assert client["requires-python"] == SERVER["requires-python"]


def test_the_sdist_gives_the_same_wheel(built, tmp_path):
    pip(tmp_path, "wheel", "--no-deps", "--no-build-isolation", *built.glob("*.tar.gz"))
    assert read_wheel(tmp_path) == read_wheel(built)


def test_a_git_url_gives_the_same_wheel(built, tmp_path):
    repository = tmp_path / "repository"
    for file in committed("client", "messages", "workers", "pyproject.toml", ".gitignore"):
        copy = repository / file.relative_to(ROOT)
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(file, copy)
    git = Terminal(["git", "-c", "user.name=Test", "-c", "user.email=test@example.org"], repository, VARIABLES)
    for words in (["init"], ["add", "."], ["commit", "-m", "Copy the client"]):
        git(*words)
    pip(tmp_path, "wheel", "--no-deps", "--no-build-isolation", f"git+{repository.as_uri()}#subdirectory=client")
    assert read_wheel(tmp_path) == read_wheel(built)


def test_the_installation_is_small(application):
    assert len(list(application.glob("venv/lib/*/site-packages/*.dist-info"))) <= 25
    assert sum(file.stat().st_size for file in application.glob("venv/lib/**/*") if file.is_file()) <= 50_000_000


def test_the_client_has_every_message_type_and_each_of_its_modules_can_be_imported(application):
    """If a type is missing, add its family to the client's import contract in pyproject.toml."""
    program = (
        "import importlib, pkgutil, pmp_client; from pmp_client.messages.message import kinds; "
        "[importlib.import_module(module.name) for module in pkgutil.walk_packages(pmp_client.__path__, 'pmp_client.')]; "
        "print(*kinds())"
    )
    assert Terminal(["venv/bin/python"], application, VARIABLES)("-c", program).split() == list(kinds())


def test_a_type_checker_accepts_the_examples_and_finds_mistakes(application):
    examples = [
        shutil.copy(path, application) for path in committed("examples/*.py") if "pmp_client" in path.read_text()
    ]
    (application / "wrong.py").write_text(MISTAKES)
    mypy = Terminal([sys.executable, "-m", "mypy", "--python-executable", "venv/bin/python"], application, VARIABLES)
    errors = [line for line in mypy("--strict", "wrong.py", *examples, code=1).splitlines() if ": error:" in line]
    marked = enumerate(MISTAKES.splitlines(), 1)
    expected = [(f"wrong.py:{number}", line.split()[-1]) for number, line in marked if "# [" in line]
    assert [(line.partition(": ")[0], line.split()[-1]) for line in errors] == expected


def test_one_except_clause_catches_an_invalid_field_and_pydantics_error_stays(application):
    program = shutil.copy(ROOT / "tests/installations/invalid_fields_application.py", application)
    assert Terminal(["venv/bin/python"], application, VARIABLES)(program).splitlines() == [
        SERVER["version"],
        "address -",
        *["address value_error"] * 2,
        "other extra_forbidden",
        "first_name string_too_short",
        "- value_error",
        "- missing",
    ]


def test_a_thread_can_look_up_an_address_after_the_main_thread_has_returned(application):
    program = (
        "import asyncio, threading, pmp_client; pmp = pmp_client.SyncPublisher('', app_id=''); "
        "look_up = lambda _: asyncio.get_running_loop().getaddrinfo('127.0.0.1', None); "
        "threading.Thread(target=lambda: (threading.main_thread().join(), print(pmp.run(look_up)[0][4][0]))).start()"
    )
    assert Terminal(["venv/bin/python"], application, VARIABLES)("-c", program).strip() == "127.0.0.1"


async def test_an_application_uses_one_publisher_in_threads_and_forked_workers(application, site):
    await site.start()
    key = build_programme(site.settings()).vault.sealing_key
    shutil.copy(ROOT / "tests/installations/forking_application.py", application)
    python = Terminal(["venv/bin/python"], application, VARIABLES)
    output = await asyncio.to_thread(python, "forking_application.py", site.amqp_url, key.key_id, key.public_key.hex())
    tickets = ["accepted"] * 8
    assert [json.loads(line) for line in output.splitlines()] == [
        ["application"] * len(OWN_PACKAGES),
        *([name, tickets] for name in ("parent", "worker-1", "worker-2", "parent-again")),
        ["sign-in", "wrong"],  # The workers have opened the password, and found no account.
    ]
