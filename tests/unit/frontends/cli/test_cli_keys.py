"""A site that release 0.1.0 set up rotates and retires its sealing key, and its stored reports still open."""

import asyncio
import base64
import hashlib
import json
import sqlite3
from contextlib import closing

import pytest
import structlog
from structlog.testing import capture_logs

from handlers.registration.document_files import _encrypt_part
from handlers.secrets import Vault
from messages.registration import RegistrationFileUploaded
from store.registration import document_files
from tests.releases.stores.copies import HERE, restore
from workers.factory import now, open_store
from workers.infrastructure.service_loop import FailureTracker
from workers.operator_tools import key_uses
from workers.operator_tools.key_check import KeyCheck
from workers.settings import load_settings
from workers.startup.process import open_process

pytestmark = pytest.mark.long

SETTINGS = json.loads((HERE / "settings.json").read_text())
OTHER = base64.b64encode(b"2" * 32).decode()


@pytest.fixture
def old_site(site, pmp, monkeypatch):
    asyncio.run(restore("format2", str(site)))
    monkeypatch.setenv("PMP_SEALING_KEYS", json.dumps(SETTINGS["sealing_keys"]))
    monkeypatch.setenv("PMP_AUDIT_KEY", SETTINGS["audit_key"])
    assert pmp("migrate")[0] == 0
    return site


def install(monkeypatch, printed):
    for line in printed.splitlines():
        monkeypatch.setenv(*line.split("=", 1))


def listed(pmp):
    return {one["key_id"]: one for one in json.loads(pmp("keys", "list", "--all", "--json")[1])}


def at_startup(monkeypatch):
    async def start():
        settings = load_settings()
        async with open_store(settings) as store:
            await KeyCheck(settings, Vault(settings.private_keys()), FailureTracker(store, now, "here")).run_once()

    with capture_logs() as logged:
        monkeypatch.setattr(key_uses, "log", structlog.get_logger())
        asyncio.run(start())
    return " ".join(one["reason"] for one in logged)


def number(site, query):
    with closing(sqlite3.connect(site)) as connection, connection:
        return (connection.execute(query).fetchone() or [0])[0]


def test_a_sealing_key_is_retired_only_when_nothing_is_locked(old_site, pmp, monkeypatch):
    reports = number(old_site, "SELECT count(*) FROM history_copies")
    assert listed(pmp)["k1"]["needed_by"] == {
        "stored_reports": reports,
        "dead_letters": number(old_site, "SELECT count(*) FROM dead_letters WHERE state = 'open'"),
        "waiting_messages": number(old_site, "SELECT count(*) FROM deferred WHERE CAST(body AS TEXT) LIKE '%\"k1.%'"),
        "links": number(old_site, "SELECT count(*) FROM outbox WHERE state <> 'sent' AND facts LIKE '%\"k1.%'"),
    }
    assert listed(pmp)[""]["needed_by"] == {"audit_trail": 1}
    assert pmp("keys", "retire", "k1")[0] == 2
    install(monkeypatch, pmp("keys", "new")[1])
    assert pmp("keys", "retire", "k1")[:2] == (1, "")
    for finish in (
        "DELETE FROM deferred",
        "UPDATE dead_letters SET state = 'discarded'",
        "UPDATE outbox SET state = 'sent'",
    ):
        number(old_site, finish)
    number(old_site, "INSERT INTO second_factors VALUES ('ADA', 'k1', 'k1.seed', 0, 0, '', '2026-06-15')")
    assert pmp("keys", "retire", "k1")[:2] == (1, "")
    number(old_site, "DELETE FROM second_factors")
    install(monkeypatch, pmp("keys", "retire", "k1")[1])
    assert "k1" not in listed(pmp)
    assert listed(pmp)["sealing-k1"]["needed_by"] == {"stored_reports": reports}
    assert next(iter(load_settings().keys_of_reports())).startswith("r")
    assert json.loads(pmp("prove", "--json")[1])["key_faults"] == []
    assert at_startup(monkeypatch) == ""


@pytest.mark.parametrize(
    ("key_id", "said"), [("k2", "The key k1 is not in PMP_SEALING_KEYS"), ("k1", "key sealing-k1 cannot decrypt")]
)
def test_a_missing_or_replaced_key_is_named(old_site, pmp, monkeypatch, key_id, said):
    monkeypatch.setenv("PMP_SEALING_KEYS", json.dumps({key_id: OTHER}))
    code, out, _ = pmp("prove", "--json")
    assert (code, json.loads(out)["faults"]) == (1, 1)
    assert said in json.loads(out)["key_faults"][0]
    assert said in at_startup(monkeypatch)
    assert ("k1 (MISSING)" in pmp("keys", "list")[1]) == (key_id == "k2")
    assert ("k1 (WRONG)" in pmp("keys", "list")[1]) == (key_id == "k1")


def store_document(content):
    async def store_it():
        settings, sha256 = load_settings(), hashlib.sha256(content).hexdigest()
        message = RegistrationFileUploaded(sha256=sha256, part=0, content=content, is_last=True)
        async with open_store(settings) as store:
            await store.write(
                lambda tx: document_files.put_part(tx, _encrypt_part(message, settings.keys_of_reports()))
            )

    asyncio.run(store_it())


def test_documents_outlast_their_sealing_key_and_are_exported_and_checked(site, pmp, monkeypatch, tmp_path):
    monkeypatch.setenv("PMP_SEALING_KEYS", json.dumps(SETTINGS["sealing_keys"]))
    assert pmp("migrate")[0] == 0
    store_document(b"first")
    store_document(b"second")
    assert listed(pmp)["k1"]["needed_by"] == {"document_parts": 2}
    install(monkeypatch, pmp("keys", "new")[1])
    report_keys, sealing_keys = pmp("keys", "retire", "k1")[1].splitlines()
    install(monkeypatch, sealing_keys)
    assert "needed by parts of registration documents: 2" in at_startup(monkeypatch)
    install(monkeypatch, report_keys)
    assert json.loads(pmp("prove", "--json")[1])["key_faults"] == []

    number(site, "UPDATE document_parts SET content = substr(content, 2) WHERE no = 2")
    assert "cannot decrypt 1 of the parts" in json.loads(pmp("prove", "--json")[1])["key_faults"][0]
    export = ("export", "documents", str(tmp_path / "out"), "--why", "Move", "--json")
    assert json.loads(pmp(*export)[1]) == {"what": "documents", "written": 1, "left_out": 1}
    files = {file.name: (file.read_bytes(), file.stat().st_mode & 0o777) for file in (tmp_path / "out").iterdir()}
    assert files == {hashlib.sha256(b"first").hexdigest(): (b"first", 0o600)}
    assert "already exists" in "".join(pmp(*export)[1:])


def test_a_wrong_value_is_tried_on_each_kind_of_data_and_is_not_retired(old_site, pmp, monkeypatch):
    assert listed(pmp)["k1"]["does_not_open"] == []
    monkeypatch.setenv("PMP_SEALING_KEYS", json.dumps({"k2": OTHER, "k1": OTHER}))
    assert {"stored_reports", "dead_letters", "links"} <= set(listed(pmp)["k1"]["does_not_open"])
    code, out, err = pmp("keys", "retire", "k1")
    assert (code, out, "cannot decrypt" in err) == (1, "", True)


def test_a_site_goes_on_when_all_its_keys_are_lost(old_site, pmp, monkeypatch):
    monkeypatch.delenv("PMP_AUDIT_KEY")
    monkeypatch.setenv("PMP_SEALING_KEYS", json.dumps({"k2": OTHER}))
    monkeypatch.setenv("PMP_AUDIT_KEYS", json.dumps({"a2": OTHER}))

    async def start():
        async with open_process(load_settings()):
            pass

    asyncio.run(start())
    assert len(json.loads(pmp("prove", "--json")[1])["key_faults"]) == 2
    monkeypatch.setenv("PMP_LOST_KEYS", '["sealing:k1", "audit:"]')
    proof = json.loads(pmp("prove", "--json")[1])
    assert (proof["faults"], proof["lost_keys"]) == (0, ["sealing:k1", "audit:"])
    assert "k1 (LOST)" in pmp("keys", "list")[1]


def test_without_a_store_the_needs_are_unknown_and_report_keys_rotate(site, pmp, monkeypatch):
    for key_id in ("r1", "r2"):
        install(monkeypatch, pmp("keys", "new", "--reports", "--key-id", key_id)[1])
    assert [(one["key_id"], one["needed_by"]) for one in listed(pmp).values()] == [("r2", None), ("r1", None)]
