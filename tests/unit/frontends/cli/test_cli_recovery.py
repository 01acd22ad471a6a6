"""`pmp prove` finds what is wrong, and stores it for `pmp status`. `pmp recover` finishes the backlog of a backup."""

import json
import re
import shlex
from dataclasses import replace
from datetime import timedelta
from pathlib import Path

import pytest

from messages.envelope import ASAP, Envelope
from messages.errors import BrokerAway
from store.contract import format_db_timestamp
from store.messaging import backlog
from store.operations import failures, integrity_checks, unprocessed
from store.recovery import journal
from tests.helpers.pharmacy_files import CREATED, dispensing, file
from tests.unit.frontends.cli.filled_store import Pmp, change, in_store, rows
from workers.broker.queue_depths import Depth

pytestmark = pytest.mark.long


def test_a_proof_finds_faults_and_a_trail_that_was_cut_off(site: Path, pmp: Pmp) -> None:
    """The second proof still expects the end that the first one saw."""
    assert pmp("migrate")[0] == 0
    assert pmp("pause", "mail", "--why", "A test.")[0] == 0
    code, out, _ = pmp("prove")
    assert (code, out.splitlines()[-1]) == (0, "Integrity check passed: no problems found.")
    change(site, "DELETE FROM audit")
    change(site, "UPDATE audit_heads SET place = 0, hash = ''")
    assert pmp("audit", "verify")[0] == 0
    code, out, _ = pmp("prove", "--json")
    found = json.loads(out)
    assert (code, found["faults"], found["audit_breaks"][0]["what"]) == (1, 1, "the row of an expected head is missing")
    assert "The last integrity check found 1 error" in pmp("status")[1]


@pytest.mark.parametrize("is_replaced", [False, True])
def test_a_removed_audit_entry_fails_each_proof_until_an_operator_accepts_that(site, pmp, is_replaced):
    def remove_last_entry():
        change(site, "DELETE FROM audit WHERE no = (SELECT max(no) FROM audit)")
        change(site, "UPDATE audit_heads SET (place, hash) = (SELECT max(place), hash FROM audit) WHERE chain = 0")

    def list_breaks(*options):
        return [found["place"] for found in json.loads(pmp("prove", "--json", *options)[1])["audit_breaks"]]

    assert pmp("migrate")[0] == 0
    for part in ("mail", "publish"):
        assert pmp("pause", part, "--why", "A test.")[0] == 0
    assert list_breaks("--checked", "Nothing is missing.") == []
    remove_last_entry()
    if is_replaced:
        assert pmp("pause", "waiting", "--why", "A test.")[0] == 0
    assert list_breaks() == list_breaks() == [2]
    for part in ("retention", "review_due"):
        assert pmp("pause", part, "--why", "A test.")[0] == 0
    assert list_breaks() == [2]
    remove_last_entry()
    assert list_breaks() == [2, 3 + is_replaced]

    code, out, _ = pmp("prove", "--checked", "A restore.")

    assert (code, out.count("Accepted:"), list_breaks()) == (0, 2, [])
    assert "The last integrity check found" not in pmp("status")[1]
    assert rows(site, "SELECT actor FROM audit WHERE act = 'audit break accepted'") == [("operator:grace",)]


def test_a_check_that_could_not_run_neither_passes_nor_ends_the_alert(site, pmp, monkeypatch):
    async def unavailable(*_):
        raise BrokerAway("No answer.")

    in_store(site, lambda tx: integrity_checks.record(tx, integrity_checks.IntegrityResult(CREATED, faults=1)))
    monkeypatch.setenv("PMP_AMQP_URL", "amqp://localhost")
    monkeypatch.setattr("workers.broker.queue_depths.depths", unavailable)
    code, out, _ = pmp("prove")
    assert (code, out.splitlines()[-1].partition(":")[0]) == (69, "Integrity check INCOMPLETE")
    found = json.loads(pmp("prove", "--json")[1])
    assert (found["clean"], found["faults"], found["unchecked"]) == (False, 0, ["queues", "journal"])
    assert json.loads(pmp("reconcile", "--json")[1])["clean"] is False
    assert "The last integrity check found 1 error" in pmp("status")[1]


def test_the_status_names_a_management_api_that_fails_alone(site, pmp, monkeypatch):
    async def count_queues(_, management):
        if management is not None:
            raise BrokerAway("No answer.")
        return [Depth("pmp.ticket", 0, 1, None)]

    assert pmp("migrate")[0] == 0
    monkeypatch.setenv("PMP_AMQP_URL", "amqp://localhost")
    monkeypatch.setenv("PMP_MANAGEMENT_URL", "http://ops:secret@localhost")
    monkeypatch.setattr("workers.broker.queue_depths.depths", count_queues)
    code, out, errors = pmp("status")
    assert (code, "management API" in errors, "not checked" in out + errors) == (69, True, False)


@pytest.mark.parametrize("server", ["web1-portal-8443 (broker user portal)", "console 127.0.0.1:8080 on app1"])
def test_the_alert_about_a_stopped_server_names_the_command_that_retires_it(site, pmp, server):
    def list_details(*options):
        alerts = json.loads(pmp(*options, "--json")[1])["needs"]
        return [alert["detail"] for alert in alerts if alert["name"] == "server_fails"]

    in_store(site, lambda tx: failures.record(tx, f"{failures.SERVER_ENDED} {server}", "It has stopped", CREATED))
    for options in (["--retired", server], ["--retired", "typo", "--why", "Gone."]):
        assert pmp("status", *options)[0] == 2
    (detail,) = list_details("status")
    assert list_details(*shlex.split(re.search("`pmp (.*)`", detail)[1])) == []
    assert rows(site, "SELECT actor, act, record FROM audit") == [("operator:grace", "server retired", server)]


def test_a_proof_names_a_remedy_that_repairs_the_patient_index(site, pmp):
    assert pmp("migrate")[0] == 0
    change(site, "UPDATE projections SET passed_seq = 102 WHERE name = 'treatments'")
    code, out, _ = pmp("prove")
    assert (code, "FAILED: the index" in out) == (1, True)
    assert "The last integrity check found 1 error" in pmp("status")[1]
    remedy = re.search(r"run `pmp ([a-z ]+)`", " ".join(out.split()))[1]
    assert pmp(*remedy.split())[0] == 0
    assert pmp("prove")[0] == 0
    assert "The last integrity check found" not in pmp("status")[1]


@pytest.mark.parametrize(("counts", "hidden"), [([], None), ([0, None], None), ([0, 0], 0), ([2, None], 2)])
def test_a_proof_does_not_give_an_unknown_count_as_zero(site, pmp, monkeypatch, counts, hidden):
    async def queues_of(*_, **__):
        return [Depth(f"pmp.q{no}", 0, 1, count) for no, count in enumerate(counts)], None

    monkeypatch.setattr("frontends.cli.operators.integrity_check.read_queue_depths", queues_of)
    monkeypatch.setattr("frontends.cli.operators.integrity_check._DEAD_LETTERS_MOVE_SECONDS", 0)
    assert pmp("migrate")[0] == 0
    assert json.loads(pmp("prove", "--json")[1])["hidden"] == hidden


@pytest.mark.parametrize(("journal_format", "exit_code"), [(0, 0), (7, 78)])
def test_a_check_without_a_broker_is_incomplete_for_a_site_with_a_journal(site, pmp, journal_format, exit_code):
    async def fill(tx):
        await journal.move_head(tx, replace(await journal.head(tx), format=journal_format))
        await integrity_checks.record(tx, integrity_checks.IntegrityResult(CREATED, 2))

    assert pmp("migrate")[0] == 0
    in_store(site, fill)
    for command in ("reconcile", "prove"):
        code, out, _ = pmp(command, "--json")
        assert (code, json.loads(out)["clean"]) == (exit_code, not exit_code)
    assert json.loads(out)["unchecked"] == (["queues", "journal"] if exit_code else [])
    assert ("found 2 errors" in pmp("status")[1]) == bool(exit_code)


@pytest.fixture
def recovered(site, pmp, monkeypatch):
    """Recover at 10:00 without a journal. The backup is from 06:00, when a file waited for its turn."""

    async def fill(tx):
        envelope = Envelope("a1", "dispensation.file_submitted", "chain", file("a1", dispensing("a1")), ASAP)
        await backlog.put_all(tx, "pmp.files", [backlog.Arrival(envelope, CREATED)])
        await unprocessed.set_watermark(tx, "pmp.files", CREATED)

    async def no_journal(*_):
        return False

    in_store(site, fill)
    monkeypatch.setenv("PMP_AMQP_URL", "amqp://localhost")
    monkeypatch.setenv("PMP_PUBLISHERS", '{"chain": ["dispensation.file_submitted"]}')
    monkeypatch.setenv("PMP_SPEAKS_FOR", '{"chain": []}')
    monkeypatch.setenv("PMP_SUBMITTERS", '{"chain": "reports@example.org"}')
    monkeypatch.setattr("workers.recovery._journal_reader.JournalReader.read_batches", no_journal)
    for module in (
        "frontends.cli.operators.recover",
        "frontends.cli.operators._reprocessing",
        "workers.startup.process",
    ):
        monkeypatch.setattr(f"{module}.now", lambda: CREATED + timedelta(hours=4))
    code, out, _ = pmp("recover", "--json")
    assert (code, [one["code"] for one in json.loads(out)["findings"]]) == (1, ["no_journal"])
    return site


def test_an_incomplete_recovery_holds_the_reports_on_the_backlog_because_they_may_have_been_sent(recovered):
    assert rows(recovered, "SELECT state, received_at FROM inbox") == [("done", format_db_timestamp(CREATED))]
    assert rows(recovered, "SELECT state FROM outbox WHERE destination = 'reports@example.org'") == [("held",)]


def test_an_incomplete_recovery_does_not_leave_todays_overdue_notices_to_be_sent_again(recovered):
    assert ("overdue_dispensers",) in rows(recovered, "SELECT sweep FROM sweep_runs")
