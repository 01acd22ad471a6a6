"""`pmp publishers add` refuses what it must not touch, and a repeated command finishes an interrupted one."""

import base64
import hashlib
import json
from dataclasses import replace
from datetime import date

import pytest

from handlers.program.publishers import Publishers
from messages.dispensation import DispensationFileSubmitted
from messages.dispenser import DispenserRegistered
from messages.errors import BrokerAway
from messages.samples import load_sample
from store.dispensing import dispensers, publishers
from store.dispensing.dispensers import Dispenser
from tests.helpers.databases import create_tables
from tests.helpers.pharmacy_files import dispensing, faults, file, hand_in, register
from tests.unit.frontends.cli.filled_store import in_store
from tests.unit.handlers.bench import open_bench
from workers.broker.management import Management


@pytest.fixture
def broker(site, monkeypatch):
    """What the management API was told, by path. With the key "away" it does not answer."""
    known = {}

    async def ask(_, method, path, *, body=None, also_ok=()):
        if "away" in known:
            raise BrokerAway("The management API does not answer.")
        if path == "definitions":
            users = [body | {"name": key[6:]} for key, body in known.items() if key.startswith("users/")]
            return json.dumps({"users": users}).encode()
        if method == "PUT":
            known[path] = body
        elif method == "DELETE":
            known.pop(path, None)
        return json.dumps(known.get(path, {})).encode()

    async def fill(tx):
        for dea in ("AB1234563", "AS1234563"):
            one = Dispenser(dea, "EXAMPLE", "pharmacy", "", dea, "", "", "pharmacy@example.org", ())
            await dispensers.register_dispenser(tx, one, on=date(2026, 6, 1), seq=1)

    monkeypatch.setattr(Management, "ask", ask)
    monkeypatch.setenv("PMP_AMQP_URL", "amqps://pmp:made-up@broker.invalid/pmp")
    monkeypatch.setenv("PMP_MANAGEMENT_URL", "https://pmp:made-up@broker.invalid")
    monkeypatch.setenv("PMP_PUBLISHERS", '{"gateway": ["dispensation.*"]}')
    in_store(create_tables(site), fill)
    return known


def add(pmp, name, *numbers):
    return pmp("publishers", "add", name, "--dispenser", *numbers, "--why", "test", "--json")


@pytest.mark.long
@pytest.mark.parametrize(
    ("name", "number", "code"),
    [("pmp", "AB1234563", 2), ("gateway", "AB1234563", 2), ("gateway.east", "AB1234563", 2), ("new", "BB1234563", 1)],
)
def test_a_wrong_name_or_number_changes_nothing(broker, pmp, name, number, code):
    assert add(pmp, name, "AS1234563", number)[0] == code
    assert broker == {}
    assert list(json.loads(pmp("publishers", "list", "--json")[1])) == ["gateway"]


def test_a_second_add_brings_more_dispensers_and_keeps_the_password(broker, pmp):
    first, second = (json.loads(add(pmp, "chain", number)[1]) for number in ("AB1234563", "AS1234563"))
    assert second == {"name": "chain", "dispensers": ["AB1234563", "AS1234563"], "password": None}
    stored = base64.b64decode(broker["users/chain"]["password_hash"])
    assert stored[4:] == hashlib.sha256(stored[:4] + first["password"].encode()).digest()
    assert json.loads(pmp("publishers", "list", "--dispensers", "--json")[1]) == {"chain": second["dispensers"]}


def test_one_dispenser_can_be_taken_from_a_login(broker, pmp):
    add(pmp, "chain", "AB1234563", "AS1234563")
    code, said, *_ = pmp("publishers", "remove", "chain", "--dispenser", "ab1234563", "--why", "Sold")
    assert (code, said) == (0, "chain can report for AS1234563.\n")
    for wrong in (["BB1234563"], []):
        assert pmp("publishers", "remove", "chain", "--why", "Sold", "--dispenser", *wrong)[0] != 0
    assert "users/chain" in broker


def test_a_removal_without_the_broker_ends_the_right_and_can_be_finished(broker, pmp):
    add(pmp, "chain", "AB1234563")
    broker["away"] = True
    assert pmp("publishers", "remove", "chain", "--why", "test")[0] == 69
    assert "chain" not in pmp("publishers", "list")[1]
    del broker["away"]
    assert add(pmp, "chain", "BB1234563")[0] == 1
    assert "users/chain" in broker
    assert pmp("publishers", "password", "chain", "--why", "test")[0] == 1
    assert pmp("publishers", "remove", "chain", "--why", "test")[0] == 0
    assert "users/chain" not in broker


async def test_an_added_sender_is_reminded_of_its_errors(site):
    bench = await open_bench(site)
    bench.programme = replace(bench.programme, publishers=Publishers({"gateway": ["dispensation.*"]}))
    await register(bench)
    await bench.store.write(lambda tx: publishers.add(tx, "chain", ["AB1234563"]))
    await hand_in(bench, file("T1", dispensing(PAT18="")), sender="chain")
    await bench.sweep(date(2026, 6, 16), "error_reminders")
    await bench.store.close()
    assert bench.sent == [("submission.error_reminder", "pharmacy@example.org")]


async def test_a_login_for_the_sample_pharmacy_can_send_the_sample_file(site):
    bench = await open_bench(site)
    pharmacy = DispenserRegistered.model_validate_json(load_sample(DispenserRegistered))
    await bench.send(pharmacy)
    await bench.store.write(lambda tx: publishers.add(tx, "main-street", [pharmacy.dea]))
    report = await hand_in(bench, load_sample(DispensationFileSubmitted).encode(), sender="main-street")
    await bench.store.close()
    assert report["verdict"] == "accepted"
    assert "R21" not in {check for check, *_ in faults(report)}


def test_each_user_has_one_row(broker, pmp, monkeypatch):
    monkeypatch.setenv("PMP_PUBLISHERS", '{"gateway": ["dispensation.*", "ticket.opened"]}')
    monkeypatch.setenv("PMP_SPEAKS_FOR", '{"gateway": ["account_holders"]}')
    rows = [line.split(maxsplit=1) for line in pmp("publishers", "list")[1].splitlines()[2:]]
    assert rows == [["gateway", "dispensation.*, ticket.opened"]]
