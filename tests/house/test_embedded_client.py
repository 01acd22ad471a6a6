"""The client works inside a program that has its own modules named like our other packages."""

import os
import subprocess
import sys

import pytest

from tests.helpers.repository import ROOT

CLIENT = """
import workers.history_client
from workers.client import Publisher, SealingKey
from messages.message import kinds
from messages.codec import encode
assert "ticket.opened" in kinds()
Publisher("amqp://127.0.0.1/", app_id="portal", sealing_key=SealingKey("k", bytes(32)))
"""
PACKAGES = [
    "store/sqlite",
    "store/engines/sqlite",
    "notifier/catalogue",
    "handlers/secrets",
    "handlers/accounts/factors",
]


@pytest.mark.long
@pytest.mark.parametrize("is_client_first", [True, False])
@pytest.mark.parametrize("files", [PACKAGES, ["store", "notifier", "handlers"]], ids=["packages", "modules"])
def test_a_program_keeps_its_own_modules(tmp_path, files, is_client_first):
    own_imports = ""
    for file in files:
        path = tmp_path / f"{file}.py"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.with_name("__init__.py").touch()
        path.write_text(f"NAME = {file!r}")
        own_imports += f"from {file.replace('/', '.')} import NAME; print(NAME)\n"
    (tmp_path / "main.py").write_text(CLIENT + own_imports if is_client_first else own_imports + CLIENT)
    environment = os.environ | {"PYTHONPATH": str(ROOT)}
    assert subprocess.check_output([sys.executable, tmp_path / "main.py"], env=environment, text=True).split() == files


@pytest.mark.long
def test_a_client_loads_only_the_family_that_it_sends():
    program = (
        "import sys, workers.client; from messages.codec import Limits; "
        "Limits().body_bytes_max('ticket.opened'); print(*sys.modules)"
    )
    modules = set(subprocess.check_output([sys.executable, "-c", program], cwd=ROOT, text=True).split())
    assert modules & {"messages.ticket", "messages.dispensation", "messages.list", "messages.history"} == {
        "messages.ticket"
    }
