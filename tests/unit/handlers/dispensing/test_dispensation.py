"""Files and records take effect once, and the counts add up (rules 45 to 49, check F11)."""

import json
from collections.abc import AsyncIterator, Awaitable, Callable
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from random import Random
from typing import Any, Literal

import pytest

from handlers.context import HandlerContext, PrepareContext, ProgramSettings
from handlers.dispensing.intake.records import record_submitted_all
from handlers.dispensing.intake.submissions import (
    file_submitted,
    prepare_file_submitted,
    prepare_records_submitted,
    records_submitted,
)
from handlers.outcomes import Done, Outcome, Refuse
from handlers.program.policy import Policy
from handlers.registry import run_handler
from handlers.secrets import Vault
from messages.codec import Limits, decode
from messages.dispensation import DispensationFileSubmitted
from messages.envelope import Envelope
from store.contract import Store, Transaction
from store.dispensing import registrants, submissions
from store.engines.postgres import open_postgres
from store.engines.sqlite import open_sqlite
from tests.helpers.asap_writer import Dispensing, write_transaction, write_void, write_zero_report
from tests.helpers.contexts import handler_context

NOW = datetime(2026, 6, 15, 15, 0, tzinfo=UTC)
PROGRAMME = ProgramSettings(Policy(), Vault({}), ("administrators@example.org",), {"gateway": "pharmacy@example.org"})
PHARMACY = {"PHA01": "1234567893", "PHA02": "0700006", "PHA03": "AB1234563", "PHA04": "EXAMPLE PHARMACY"}
CREATED = datetime(2026, 6, 15, 10, 0, tzinfo=UTC)


def dispensing(number: str = "700001", status: str = "00", **fields: str) -> Dispensing:
    """Return a record that passes every check."""
    values = {
        "PAT07": "EXAMPLE", "PAT08": "ROBIN", "PAT12": "1 EXAMPLE ST", "PAT14": "HARTFORD", "PAT15": "CT",
        "PAT16": "06103", "PAT18": "19800101", "PAT19": "F", "PAT20": "01", "DSP01": status, "DSP02": number,
        "DSP03": "20260610", "DSP04": "0", "DSP05": "20260611", "DSP06": "0", "DSP07": "01", "DSP08": "00093005801",
        "DSP09": "30", "DSP10": "10", "DSP11": "01", "DSP12": "05", "DSP13": "00", "DSP16": "04",
        "PRE01": "1234567893", "PRE02": "AB1234563", "PRE05": "PRESCRIBER", "PRE06": "SAM",
    } | fields  # fmt: skip
    return Dispensing(values, ())


def file(transaction: str, *dispensings: Dispensing, file_type: str = "P") -> bytes:
    """Return a file of one pharmacy."""
    return write_transaction("4.2B", transaction, CREATED, [(PHARMACY, dispensings)], file_type=file_type)


@pytest.fixture
async def store(store_url: str) -> AsyncIterator[Store]:
    """Open an empty store of each engine."""
    is_postgres = store_url.startswith("postgres")
    opened: Store = await (open_postgres(store_url, connections=2) if is_postgres else open_sqlite(Path(store_url)))
    try:
        yield opened
    finally:
        await opened.close()


class Gateway:
    """Sends files and records one after the other, and keeps the outgoing messages."""

    def __init__(self, store: Store) -> None:
        self.store = store
        self.programme = PROGRAMME
        self.seq = 0
        self.notices: list[str] = []

    async def file(self, body: bytes) -> dict[str, Any]:
        """Hand in a file; return the report."""
        message = DispensationFileSubmitted(body=body, file_name="example.dat")
        envelope = Envelope(f"m{self.seq}", message.kind, "gateway", body)
        prepared = prepare_file_submitted(message, PrepareContext(envelope, self.programme, NOW, NOW, None))
        outcome = await self._in_transaction(message, prepared, envelope, file_submitted)
        return self._report(outcome)

    async def _in_transaction(
        self,
        message: Any,
        prepared: Any,
        envelope: Envelope,
        handle: Callable[[HandlerContext[Any, Any]], Awaitable[Done]],
    ) -> Outcome:
        self.seq += 1

        async def unit(tx: Transaction) -> Outcome:
            context = handler_context(tx, envelope, message, self.programme, seq=self.seq, now=NOW, prepared=prepared)
            outcome = await run_handler(handle, context)
            self.notices = [staged.name for staged in context.outgoing if staged.channel == "mail"]
            return outcome

        return await self.store.write(unit)

    def severity(self, **severities: Literal["error", "warning", "off"]) -> None:
        """Set what checks find as grave as this from now on."""
        self.programme = replace(PROGRAMME, policy=Policy(check_severities=dict(severities)))

    async def list_of(self, transaction: str, *records: dict[str, Any]) -> dict[str, Any]:
        """Hand in a list of JSON records; return the report."""
        body = json.dumps({"transaction": transaction, "records": records}).encode()
        envelope = Envelope(f"m{self.seq}", "dispensation.records_submitted", "gateway", body)
        message: Any = decode(envelope, Limits())
        prepared = prepare_records_submitted(message, PrepareContext(envelope, self.programme, NOW, NOW, None))
        outcome = await self._in_transaction(message, prepared, envelope, records_submitted)
        return self._report(outcome)

    def _report(self, outcome: Outcome) -> dict[str, Any]:
        assert isinstance(outcome, Done | Refuse)
        assert outcome.result is not None
        return dict(outcome.result)

    async def open_errors(self) -> int:
        """How many records wait for a correction."""
        return sum([row["open_errors"] for row in await self.store.read(submissions.load_page)])

    async def records(self, *bodies: dict[str, Any]) -> list[Outcome]:
        """Hand in JSON records in one batch."""
        contexts: list[HandlerContext[Any, Any]] = []

        async def unit(tx: Transaction) -> list[Outcome]:
            for body in bodies:
                self.seq += 1
                envelope = Envelope(
                    f"m{self.seq}", "dispensation.record_submitted", "gateway", json.dumps(body).encode()
                )
                message = decode(envelope, Limits())
                contexts.append(handler_context(tx, envelope, message, self.programme, seq=self.seq, now=NOW))
            return await record_submitted_all(contexts)

        return await self.store.write(unit)


def counts_above_zero(report: dict[str, Any]) -> dict[str, int]:
    """Return the counts of the only pharmacy without zeros. They must add up to its total (rule 47)."""
    (counts,) = report["pharmacies"]
    names = ("stored", "duplicates", "revised", "voided", "voids_not_found", "with_errors")
    assert sum(counts[name] for name in names) == counts["total"]
    return {name: counts[name] for name in names if counts[name]}


@pytest.fixture
def gateway(store: Store) -> Gateway:
    """Return a gateway with an empty store."""
    return Gateway(store)


async def test_rule_47_records_are_stored_and_reported(gateway: Gateway) -> None:
    """A record with an error is not stored, and the submitter gets a report."""
    report = await gateway.file(file("T1", dispensing("1"), dispensing("2"), dispensing("3", DSP09="none")))
    assert report["status"] == "partly_accepted"
    assert counts_above_zero(report) == {"stored": 2, "with_errors": 1}
    assert gateway.notices == ["submission.status_report"]


async def test_check_r02_a_number_that_is_too_long_keeps_only_its_record_out(gateway: Gateway) -> None:
    """Its correction is found by the beginning. If the file's own number is too long, the file fails (check F08)."""
    huge = Random(1).randbytes(2500).hex()
    report = await gateway.file(file("T1", dispensing("1"), dispensing(huge)))
    assert counts_above_zero(report) == {"stored": 1, "with_errors": 1}
    assert await gateway.open_errors() == 1
    assert (await gateway.file(file(huge, dispensing("1"))))["verdict"] == "failed"


async def test_rule_48_the_same_record_is_a_duplicate(gateway: Gateway) -> None:
    """It is counted, but not stored. Fill numbers are compared as numbers."""
    await gateway.file(file("T1", dispensing("1")))
    report = await gateway.file(file("T2", dispensing("1", DSP06="00", DSP09="30.0"), dispensing("2"), dispensing("2")))
    assert counts_above_zero(report) == {"stored": 1, "duplicates": 2}


async def test_check_f11_a_transaction_sent_again_changes_nothing(gateway: Gateway) -> None:
    """The sender gets the same report. Another file with its number fails (rule 48)."""
    first = await gateway.file(file("T1", dispensing("1")))
    assert await gateway.file(file("T1", dispensing("1"))) == first
    assert gateway.notices == []
    padded = file("T1", dispensing("1", PAT08="ROBIN  ")).replace(b"~", b"~\r\n").replace(b"*100000*", b"*113000*")
    assert await gateway.file(b"\xef\xbb\xbf" + padded) == first
    assert gateway.notices == []
    other = await gateway.file(file("T1", dispensing("2")))
    assert (other["verdict"], other["pharmacies"]) == ("failed", [])
    assert [(fault["check"], fault["severity"]) for fault in other["faults"]] == [("F11", "file")]
    assert gateway.notices == ["submission.failed"]
    newest, oldest = await gateway.store.read(submissions.load_page)
    assert (newest["verdict"], oldest["verdict"]) == ("failed", "accepted")
    assert await gateway.file(file("T1", dispensing("1"))) == first


async def test_check_f11_a_list_is_the_same_by_its_records(gateway: Gateway) -> None:
    """The time of its creation does not matter."""
    first = await gateway.list_of("L1", record("1"), record("2"))
    assert await gateway.list_of("L1", record("1"), record("2")) == first
    assert (await gateway.list_of("L1", record("2"), record("1")))["verdict"] == "failed"


def test_check_f11_without_a_digest_time_and_size_are_compared() -> None:
    """For files that were stored before digests existed."""
    before = submissions.EarlierSubmission(
        seq=1, report="{}", verdict="accepted", created_at="2026-06-15", body_bytes=9, content_digest=""
    )
    assert before.is_same("ab", "2026-06-15", 9)
    assert not before.is_same("ab", "2026-06-15", 10)


async def test_rule_49_void_then_new_is_new_again(gateway: Gateway) -> None:
    """Also within one file."""
    await gateway.file(file("T1", dispensing("1"), dispensing("2")))
    report = await gateway.file(file("T2", dispensing("1", "02"), dispensing("9", "02"), dispensing("1")))
    assert counts_above_zero(report) == {"voided": 1, "voids_not_found": 1, "stored": 1}
    assert counts_above_zero(await gateway.file(file("T3", dispensing("1"), dispensing("2")))) == {"duplicates": 2}


@pytest.mark.parametrize("way", ["file", "list", "alone"])
async def test_rule_48_a_void_needs_only_the_identity_of_its_record(gateway: Gateway, way: str) -> None:
    """Other mistakes in it do not matter."""
    await gateway.file(file("T1", dispensing("1")))
    wrong = {
        "PRE02": "AB1234567",
        "PAT18": "20269999",
        "PAT07": "",
        "DSP03": "",
        "DSP10": "x",
        "DSP08": "",
        "PAT19": "",
    }
    if way == "file":
        report = await gateway.file(file("T2", dispensing("1", "02", **wrong), dispensing("2", "02", **wrong)))
    else:
        patient = record("1")["patient"] | {"date_of_birth": "2999-01-01", "address": None, "gender": "Q"}
        prescriber = record("1")["prescriber"] | {"dea": "AB1234567"}
        voids = [
            record(number, status="void", patient=patient, prescriber=prescriber, days_supply=0, sold_on="2999-01-01")
            for number in ("1", "2")
        ]
        if way == "alone":
            assert verdicts(await gateway.records(*voids)) == ["voided", "void_not_found"]
            return
        report = await gateway.list_of("L1", *voids)
    assert counts_above_zero(report) == {"voided": 1, "voids_not_found": 1}
    assert [fault["check"] for fault in report["faults"] if fault["prescription"]] == ["R29"]


async def test_rule_49_revise_keeps_every_version(gateway: Gateway) -> None:
    """A revision of an unknown record is stored as new."""
    await gateway.file(file("T1", dispensing("1")))
    report = await gateway.file(file("T2", dispensing("1", "01", DSP10="20"), dispensing("5", "01")))
    assert counts_above_zero(report) == {"revised": 1, "stored": 1}


async def test_check_r29_as_an_error_a_revision_of_an_unknown_record_is_kept_out(gateway: Gateway) -> None:
    """In files, lists and single records. The counts add up."""
    gateway.severity(R29="error", R26="warning")
    await gateway.file(file("T1", dispensing("1"), dispensing("2")))
    await gateway.file(file("T2", dispensing("2", "02")))
    animal = {"PAT20": "02", "PAT23": ""}
    unknown = [dispensing("2", "01"), dispensing("5", "01", **animal), dispensing("9", "02")]
    report = await gateway.file(file("T3", dispensing("1", "01", DSP10="20"), *unknown))
    assert counts_above_zero(report) == {"revised": 1, "voids_not_found": 1, "with_errors": 2}
    assert report["pharmacies"][0]["with_warnings"] == 0
    found = [(one["prescription"], one["severity"]) for one in report["faults"] if one["check"] == "R29"]
    assert found == [("2", "error"), ("5", "error"), ("9", "error")]
    assert "accepted as a new record" not in report["faults"][-2]["message"]
    assert await gateway.open_errors() == 2
    listed = await gateway.list_of("L1", record("6", status="revise"), record("7", status="void"), record("8"))
    assert counts_above_zero(listed) == {"stored": 1, "voids_not_found": 1, "with_errors": 1}
    assert await gateway.open_errors() == 3
    revised, voided = await gateway.records(record("6", status="revise"), record("17", status="void"))
    assert isinstance(revised, Refuse)
    assert (revised.code, revised.field) == ("R29", "status")
    assert isinstance(voided, Refuse)
    assert voided.code == "R29"
    assert await gateway.open_errors() == 3
    corrections = [(PHARMACY, [dispensing("2"), dispensing("5"), dispensing("6")])]
    corrected = await gateway.file(write_transaction("4.2B", "T4", NOW, corrections))  # It is not older than the list.
    assert counts_above_zero(corrected) == {"stored": 3}
    assert await gateway.open_errors() == 0
    (void,) = (await gateway.file(write_void("4.2B", "T99", CREATED)))["faults"]
    assert (void["check"], void["severity"]) == ("R29", "error")


async def test_check_r29_as_an_error_an_older_revision_finds_no_record(gateway: Gateway) -> None:
    """What counts is whether the record existed at the time of the revision."""
    gateway.severity(R29="error")
    await gateway.records(record("1", status="void"))
    report = await gateway.file(file("T1", dispensing("1", "01")))
    assert counts_above_zero(report) == {"with_errors": 1}
    assert counts_above_zero(await gateway.file(file("T2", dispensing("1")))) == {"stored": 1}
    assert counts_above_zero(await gateway.file(file("T3", dispensing("1", "01", DSP10="9")))) == {"revised": 1}


async def test_check_r29_off_says_nothing(gateway: Gateway) -> None:
    """The revision is stored as new, and the void counts as not found."""
    gateway.severity(R29="off")
    report = await gateway.file(file("T1", dispensing("1", "01"), dispensing("2", "02")))
    assert counts_above_zero(report) == {"stored": 1, "voids_not_found": 1}
    assert [fault["check"] for fault in report["faults"]] == ["R20"]
    outcomes = await gateway.records(record("3", status="revise"), record("4", status="void"))
    assert [one.result for one in outcomes if isinstance(one, Done)] == [
        {"verdict": "stored"},
        {"verdict": "void_not_found"},
    ]


async def test_rule_49_a_whole_transaction_is_voided(gateway: Gateway) -> None:
    """With TH03 = 04. Sent again, it gets the same report (rule 48)."""
    await gateway.file(file("T1", dispensing("1"), dispensing("2")))
    report = await gateway.file(write_void("4.2B", "T1", CREATED))
    assert report["voided"] == 2
    assert await gateway.file(write_void("4.2B", "T1", CREATED)) == report
    assert gateway.notices == []
    assert (await gateway.file(write_void("4.2B", "T9", CREATED)))["voids_not_found"] == 1


async def test_rule_42_a_zero_report_is_confirmed(gateway: Gateway) -> None:
    body = write_zero_report("4.2B", "Z1", CREATED, PHARMACY, begins_on=CREATED.date(), ends_on=CREATED.date())
    report = await gateway.file(body)
    assert report["verdict"] == "zero_report"
    assert gateway.notices == ["submission.zero_report"]


async def test_check_f14_a_test_file_stores_nothing(gateway: Gateway) -> None:
    """The same file can be sent as a real one afterwards."""
    report = await gateway.file(file("T1", dispensing("1"), file_type="T"))
    assert report["verdict"] == "test"
    assert counts_above_zero(await gateway.file(file("T1", dispensing("1")))) == {"stored": 1}


@pytest.mark.parametrize(("file_type", "name"), [("T", "EXAMPLE PHARMACY"), ("P", "OTHER NAME")])
async def test_check_f14_only_a_real_file_changes_the_pharmacy_s_details(gateway: Gateway, file_type, name) -> None:
    await gateway.file(file("T1", dispensing("1")))
    await gateway.file(file("T2", dispensing("2"), file_type=file_type).replace(b"EXAMPLE PHARMACY", b"OTHER NAME"))
    details = await gateway.store.read(lambda tx: registrants.load_registrants(tx, ["AB1234563"]))
    assert details["AB1234563"].name == name


async def test_rule_46_a_broken_file_fails_as_a_whole(gateway: Gateway) -> None:
    """The corrected file can have the same number."""
    report = await gateway.file(file("T1", dispensing("1")).replace(b"TT*T1", b"TT*T2"))
    assert report["verdict"] == "failed"
    assert [fault["check"] for fault in report["faults"]] == ["F08"]
    assert gateway.notices == ["submission.failed"]
    assert counts_above_zero(await gateway.file(file("T1", dispensing("1")))) == {"stored": 1}


def record(number: str = "800001", **fields: Any) -> dict[str, Any]:
    """Return a JSON record that passes every check."""
    return {
        "dispenser": {"dea": "AB1234563"},
        "patient": {
            "last_name": "EXAMPLE", "first_name": "ROBIN", "address": "1 EXAMPLE ST", "city": "HARTFORD",
            "state": "CT", "zip": "06103", "date_of_birth": "1980-01-01", "gender": "F",
        },
        "prescriber": {"dea": "AB1234563", "last_name": "PRESCRIBER", "first_name": "SAM"},
        "prescription_number": number, "written_on": "2026-06-10", "refills_authorized": 0,
        "filled_on": "2026-06-11", "fill_number": 0, "product_id": "00093005801", "quantity": "30",
        "days_supply": 10, "payment_type": "04",
    } | fields  # fmt: skip


def verdicts(outcomes: list[Outcome]) -> list[Any]:
    """Return what happened to each record, or the check that it failed."""
    return [o.code if isinstance(o, Refuse) else o.result["verdict"] for o in outcomes]  # type: ignore[union-attr,index]


async def test_rule_45_json_records_share_identity_with_files(gateway: Gateway) -> None:
    """The same record in JSON is a duplicate."""
    await gateway.file(file("T1", dispensing("1")))
    outcomes = await gateway.records(record("1"), record("2"), record("2", quantity="30.0"), record("3"))
    assert verdicts(outcomes) == ["duplicate", "stored", "duplicate", "stored"]


async def test_rule_49_json_records_are_revised_and_voided_in_order(gateway: Gateway) -> None:
    """Also within one batch."""
    outcomes = await gateway.records(
        record("1"), record("1", status="revise", days_supply=20), record("1", status="void"),
        record("7", status="void"), record("1"),
    )  # fmt: skip
    assert verdicts(outcomes) == ["stored", "revised", "voided", "void_not_found", "stored"]


@pytest.mark.parametrize(
    ("check", "fields"),
    [
        ("R18", {"dispenser": {"name": "EXAMPLE"}}),
        ("R17", {"dispenser": {"dea": "AB1234567"}}),
        ("R19", {"dispenser": {"npi": "1234567890"}}),
        ("R23", {"prescriber": {"last_name": "PRESCRIBER", "first_name": "SAM"}}),
        ("R04", {"filled_on": "2026-06-16"}),
        ("R05", {"written_on": "2026-06-12"}),
        ("R09", {"product_id": "123"}),
        ("R12", {"days_supply": 0}),
    ],
)
async def test_a_wrong_json_record_is_refused_with_the_id_of_its_check(
    gateway: Gateway, check: str, fields: dict[str, Any]
) -> None:
    """The others are stored."""
    assert verdicts(await gateway.records(record("1"), record("2", **fields))) == ["stored", check]
