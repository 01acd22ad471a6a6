"""The steps of "Install on a server" work with the installer's settings and its ``pmp``, up to the first history."""

import asyncio
import json
import os
import secrets
import sys
from contextlib import ExitStack
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from frontends.local.sample_account import add_test_account
from tests.helpers.first_history import Terminal, get_first_history
from tests.helpers.servers import ask_management
from tests.helpers.site import SEALING_KEY
from workers import factory
from workers.settings import load_settings

ROOT = Path(__file__).parents[2]
TICKET = str(ROOT / "messages" / "samples" / "ticket.opened.json")
PHARMACY = {
    "dea": "BX1234563",
    "name": "EXAMPLE PHARMACY",
    "dispenser_kind": "pharmacy",
    "contact_email": "pharmacy@example.org",
    "contact_phone": "860-555-0123",
}


def copy_with(source, target, replacements):
    text = source.read_text()
    for old, new in replacements.items():
        assert old in text
        text = text.replace(old, new)
    target.write_text(text)


async def open_account(store_file):
    async with factory.open_store(load_settings(store=str(store_file))) as store:
        await add_test_account(store, factory.now())


@pytest.mark.release
def test_the_guide_leads_to_a_first_history(rabbitmq, amqp_url, tmp_path):
    """Only places and names differ from a server: other tests use this broker too, and the user stays the same."""
    data, desk, tools = (tmp_path / name for name in ("data", "desk", "tools"))
    for folder in (data, desk, tools):
        folder.mkdir()
    broker, management = urlsplit(amqp_url), urlsplit(rabbitmq.management_url)
    vhost, password = broker.path[1:], secrets.token_hex(16)
    own, portal = f"pmp-{vhost}", f"portal-{vhost}"
    place = f"{password}@{broker.hostname}:{broker.port}/{vhost}"
    settings = {
        "pmp:CHANGE-ME@127.0.0.1/pmp": f"{own}:{place}",
        "pmp:CHANGE-ME@127.0.0.1:15672": f"{own}:{password}@{management.hostname}:{management.port}",
        "\npmp = ": f"\n{own} = ",
        "[publishers]\n": f'[publishers]\n{portal} = ["ticket.opened"]\n',
        "[speaks_for]\n": f'[speaks_for]\n{portal} = ["account_holders"]\n',
        'transport = "smtp"': 'transport = "folder"',
        "/var/lib/pmp": str(data),
        "@AUDIT_KEY@": secrets.token_hex(16),
        "@SEALING_KEY@": SEALING_KEY,
        "@REPORT_KEY@": SEALING_KEY,
    }
    copy_with(ROOT / "deploy" / "pmp.toml", tmp_path / "site.toml", settings)
    places = {
        "/etc/pmp/pmp.toml": str(tmp_path / "site.toml"),
        "/opt/pmp/current/bin/pmp": str(Path(sys.executable).with_name("pmp")),
        "/var/lib/pmp": str(data),
        "user=pmp settings": "user=$(id -un) settings",
    }
    copy_with(ROOT / "deploy" / "pmp", tools / "pmp", places)
    variables = {"PATH": os.environ["PATH"], "PMP_CONSOLE_LISTEN": "", "PMP_HEALTH_LISTEN": ""}
    pmp = Terminal(["sh", str(tools / "pmp")], desk, variables)

    def manage(method, path, body):
        ask_management(rabbitmq, method, f"/api/{path}", json.dumps(body).encode())

    with ExitStack() as stack:
        for user, tags in ((own, "administrator"), (portal, "")):
            manage("PUT", f"users/{user}", {"password": password, "tags": tags})
            stack.callback(ask_management, rabbitmq, "DELETE", f"/api/users/{user}")
        manage("PUT", f"permissions/{vhost}/{own}", dict.fromkeys(("configure", "write", "read"), ".*"))
        pmp("settings")
        assert "create queue pmp.journal" in pmp("topology", "declare")
        pmp("doctor")
        manage("POST", "definitions", json.loads(pmp("publishers", "permissions")))
        stack.enter_context(pmp.running("run"))
        asyncio.run(open_account(data / "pmp.db"))

        (desk / "pharmacy.json").write_text(json.dumps(PHARMACY | {"submitters": [own]}))
        pmp("publish", "dispenser.registered", "pharmacy.json", "--wait")
        get_first_history(pmp, data / "mail")
        as_portal = Terminal(pmp.command, desk, variables | {"PMP_AMQP_URL": f"amqp://{portal}:{place}"})
        as_portal("publish", "ticket.opened", TICKET, "--wait")
        pmp("status")
