"""A sender retrieves all errors and warnings of a submission, and lists the records that are stored (rule 47)."""

from datetime import date, timedelta

import pytest

from handlers.outcomes import Done, Refuse
from messages.dispensation import (
    DispensationFileSubmitted,
    DispensationFileUploaded,
    DispensationListRequested,
    DispensationRecordSubmitted,
)
from messages.dispenser import DispenserChanged, DispenserRegistered
from messages.list import ListPage, ListRequested
from messages.results import ReportedFault
from store.operations import retention
from tests.helpers.asap_writer import write_transaction
from tests.helpers.histories import SearchOffice, a_key
from tests.helpers.lists import read
from tests.helpers.pharmacy_files import CREATED, PHARMACY, dispensing, file, json_record

ANN, BEN = "ann@example.org", "ben@example.org"
BENS = {"PHA01": "", "PHA02": "", "PHA03": "AS1234563"}
BAD_ZIP, NO_QUANTITY = {"PAT16": "1"}, {"DSP09": "none"}
JUNE = {"only": "AB1234563", "from_on": date(2026, 6, 1), "to_on": date(2026, 6, 30)}


def registered(dea, contact, **more):
    submitters = ("portal", "switch", "other")
    return DispenserRegistered(
        dea=dea, name="Pharmacy", dispenser_kind="pharmacy", contact_email=contact, submitters=submitters, **more
    )


@pytest.fixture
async def office(store):
    office = SearchOffice(store, now=CREATED + timedelta(hours=4))
    await office.send(registered("AB1234563", ANN, npi="1234567893", ncpdp="0700004"))
    await office.send(registered("AS1234563", BEN))
    return office


async def submit(office, transaction, *records, sender="switch", **pharmacy):
    office.now += timedelta(minutes=1)
    body = file(transaction, *records, created_at=office.now - timedelta(hours=4), **pharmacy)
    return await office.send(DispensationFileSubmitted(body=body), sender=sender, message_id=f"id-{transaction}")


async def request(office, name, sender="switch", **fields):
    return await office.send(DispensationListRequested(list=name, **fields), sender=sender)


async def read_page(office, name, **fields):
    outcome = await request(office, name, **fields)
    assert isinstance(outcome, Done), outcome
    return ListPage.model_validate(outcome.result, strict=False)


async def read_all(read_one, office, name, **fields):
    pages = [await read_one(office, name, **fields)]
    while pages[-1].next:
        pages.append(await read_one(office, name, **fields, after=pages[-1].next))
    return [item for page in pages for item in page.items]


def states(records):
    return [(record.prescription_number, record.state) for record in records]


async def test_a_sender_pages_through_every_fault(office):
    numbers = [str(number) for number in range(1200)]
    outcome = await submit(
        office, "T1", *(dispensing(one, **BAD_ZIP) for one in numbers), dispensing("x", **NO_QUANTITY)
    )
    assert (len(outcome.result["faults"]), outcome.result["faults_total"]) == (100, 1201)

    first = await read_page(office, "faults", only="id-T1")
    in_reply = [
        ReportedFault.model_validate(fault).model_dump(exclude={"is_closed"}) for fault in outcome.result["faults"]
    ]
    assert [fault.model_dump(exclude={"cursor", "is_closed"}) for fault in first.items[:100]] == in_reply
    faults = await read_all(read_page, office, "faults", only="T1")
    assert (len(first.items), sorted(fault.prescription for fault in faults)) == (500, sorted([*numbers, "x"]))


async def test_the_list_and_a_resent_file_agree(office):
    records = [dispensing("ok"), *(dispensing(str(number), **NO_QUANTITY) for number in range(101))]
    body = file("T1", *records, created_at=office.now - timedelta(hours=4))
    await office.send(DispensationFileSubmitted(body=body), sender="switch")
    before = await read_all(read_page, office, "faults", only="T1")
    await submit(office, "T2", dispensing("7"), dispensing("ok", "02"))
    for _ in range(2):
        reply = (await office.send(DispensationFileSubmitted(body=body), sender="switch")).result
    faults = await read_all(read_page, office, "faults", only="T1")
    assert [fault.prescription for fault in faults if fault.is_closed] == ["7"]
    assert [fault.key for fault in faults[:-1]] == [fault.key for fault in before]
    assert (faults[-1].check_id, len(faults)) == ("R33.voided", reply["faults_total"])
    assert (await read_page(office, "faults", only="T1", after=before[-1].cursor)).items == (faults[-1],)
    assert "1 of them has since been corrected" in reply["text"]


async def test_a_resent_file_does_not_reject_the_void_that_canceled_a_record(office):
    await submit(office, "T1", dispensing("1", **NO_QUANTITY))
    body = file("T2", dispensing("1", "02", **NO_QUANTITY), created_at=office.now - timedelta(hours=4))
    for _ in range(2):
        reply = (await office.send(DispensationFileSubmitted(body=body), sender="switch")).result
        assert (reply["status"], [fault["check_id"] for fault in reply["faults"]]) == ("accepted", ["R29.canceled"])


async def test_the_error_of_an_unauthorized_sender_is_never_closed(office):
    await submit(office, "T1", dispensing("1"), dispensing("2", **NO_QUANTITY), sender="stranger")
    faults = (await read_page(office, "faults", sender="stranger", only="T1")).items
    assert [(fault.check_id, fault.is_closed) for fault in faults] == [("R11", False), ("R21.submitter", False)]


async def test_the_three_lists_spell_a_key_alike(office):
    await submit(office, "T1", dispensing("1", DSP10="0"))
    (fault,) = (await read_page(office, "faults", only="T1")).items
    (error,) = (await read_page(office, "open_errors")).items
    await submit(office, "T2", dispensing("1"))
    (record,) = (await read_page(office, "records", **JUNE)).items
    assert fault.key == error.key == record.key
    assert list(dict(record.key).values()) == ["AB1234563", "1", date(2026, 6, 12), 0, "30", 0]


async def test_the_records_of_an_invalid_number_are_refused(office):
    assert (await request(office, "records", **JUNE | {"only": "hello"})).field == "only"
    assert (await read_page(office, "records", **JUNE | {"only": "BX1234563"})).items == ()


async def test_later_pages_stay_with_their_submission(office, monkeypatch):
    monkeypatch.setattr("handlers.lists.faults._PAGE_FAULTS", 2)
    await submit(office, "T1", *(dispensing(number, **NO_QUANTITY) for number in "123"))
    first = await read_page(office, "faults", only="T1")
    await office.send(DispensationFileSubmitted(body=file("T1", dispensing("1"))), sender="switch")
    second = await read_page(office, "faults", only="T1", after=first.next)
    assert [fault.prescription for fault in (*first.items, *second.items)] == ["1", "2", "3"]
    assert (await read_page(office, "faults", only="T1")).items == ()
    assert (await request(office, "faults", sender="other", only="T1", after=first.next)).field == "after"


async def test_a_contact_gets_only_her_pharmacys_faults(office):
    anns = [dispensing(str(number), **NO_QUANTITY) for number in range(130)]
    bens = [dispensing(f"B{number}", **BAD_ZIP) for number in range(3)]
    body = write_transaction("4.2B", "T1", CREATED, [(PHARMACY, anns), (BENS, bens)])
    await office.send(DispensationFileSubmitted(body=body), sender="switch")
    faults = await read_all(read, office, "faults", address=BEN, only="T1", limit=2)
    assert [fault.prescription for fault in faults] == ["B0", "B1", "B2"]
    assert len(await read_all(read, office, "faults", address=ANN, only="T1")) == 130


@pytest.mark.parametrize(
    ("name", "fields", "code", "field"),
    [
        ("faults", {}, "field_missing", "only"),
        ("faults", {"only": "T2"}, "not_valid", "only"),
        ("faults", {"only": "T1", "sender": "other"}, "not_valid", "only"),
        ("faults", {"only": "T1", "after": "1"}, "not_valid", "after"),
        ("records", JUNE | {"only": None}, "field_missing", "only"),
        ("records", JUNE | {"from_on": None}, "field_missing", "from_on"),
        ("records", JUNE | {"to_on": date(2026, 5, 31)}, "not_valid", "to_on"),
        ("records", JUNE | {"to_on": date(2027, 6, 2)}, "not_valid", "to_on"),
        ("records", JUNE | {"after": "1-500"}, "not_valid", "after"),
        ("submissions", JUNE, "not_valid", "from_on"),
    ],
)
async def test_a_wrong_request_is_refused_instead_of_getting_an_empty_list(office, name, fields, code, field):
    await submit(office, "T1", dispensing("1", **BAD_ZIP))
    refusal = await request(office, name, **fields)
    assert (type(refusal), refusal.code, refusal.field) == (Refuse, code, field)


async def test_a_record_has_its_present_state_and_last_submission(office):
    may = dispensing("9", DSP03="20260530", DSP05="20260531")
    await submit(office, "T1", *map(dispensing, "123"), dispensing("4", **NO_QUANTITY), may)
    await submit(office, "T2", dispensing("1"), dispensing("2", "01", DSP10="15"), dispensing("3", "02"))
    page = await read_page(office, "records", **JUNE)
    assert [(one.prescription_number, one.state, one.is_revised, one.message_id) for one in page.items] == [
        ("1", "active", False, "id-T1"),
        ("2", "active", True, "id-T2"),
        ("3", "voided", False, "id-T2"),
    ]
    assert page.items[1].model_dump(exclude={"key", "prescription_number", "state", "is_revised", "message_id"}) == {
        "dispenser": "AB1234563", "filled_on": date(2026, 6, 12), "fill_number": 0, "quantity": "30", "partial_fill": 0,
        "received_at": office.now, "transaction": "T2",
    }  # fmt: skip


async def test_a_sender_sees_only_what_it_has_sent_and_a_contact_sees_all(office):
    await submit(office, "T1", dispensing("1"))
    await submit(office, "T2", dispensing("1", "02"), dispensing("2"), dispensing("3"), sender="other")
    await submit(office, "T3", dispensing("3"))
    await office.send(DispensationFileUploaded(contact=ANN, content=file("T4", dispensing("4"))), sender="switch")
    await office.send(DispensationRecordSubmitted.model_validate(json_record("5"), strict=False), sender="switch")

    own = (await read_page(office, "records", **JUNE)).items
    assert states(own) == [("1", "voided"), ("3", "active"), ("5", "active")]
    assert (own[0].transaction, own[0].message_id) == (None, None)
    assert (await read_page(office, "records", sender="stranger", **JUNE)).items == ()
    anns = (await read(office, "records", address=ANN, **JUNE)).items
    assert [record.transaction for record in anns] == ["T2", "T2", "T2", "T4", None]
    refusal = await office.send(ListRequested(list="records", address=BEN, answer_key=a_key(), **JUNE))
    assert refusal.code == "not_your_pharmacy"

    later = office.now + timedelta(days=400)
    assert await office.store.write(lambda tx: retention.delete_messages(tx, later, page=100))
    assert (await read_page(office, "records", **JUNE)).items == own


async def test_pages_have_each_record_once_under_all_numbers(office):
    names = ["1", "10", "2", "A-1", "a1", "B 1"]
    await submit(office, "T1", *map(dispensing, names), dispensing("1", DSP09="5"), dispensing("Z", DSP05="20260611"))
    await submit(office, "T2", dispensing("10", "02"), dispensing("B 1", "02"))
    await submit(office, "T3", dispensing("N"), PHA03="")
    whole = (await read(office, "records", address=ANN, **JUNE)).items
    assert (len(whole), [record.prescription_number for record in whole[:2]]) == (9, ["N", "Z"])
    for limit in (1, 2, 4):
        assert await read_all(read, office, "records", address=ANN, limit=limit, **JUNE) == list(whole)


async def test_a_number_that_changed_hands_shows_each_pharmacy_its_own_records(office):
    await submit(office, "T1", dispensing("1"))
    entry = {"name": "Pharmacy", "dispenser_kind": "pharmacy", "contact_email": ANN}
    await office.send(DispenserChanged(dispenser="AB1234563", dea="FE1234563", **entry))
    await office.send(registered("AB1234563", "buyer@example.org"))
    await submit(office, "T2", dispensing("2"), PHA01="", PHA02="")
    buyers = await read(office, "records", address="buyer@example.org", **JUNE)
    sellers = await read(office, "records", address=ANN, **JUNE | {"only": "FE1234563"})
    assert (states(buyers.items), states(sellers.items)) == ([("2", "active")], [("1", "active")])
    assert len((await read_page(office, "records", **JUNE)).items) == 2
