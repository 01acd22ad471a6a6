"""Two pharmacies share a sender. Each contact reads and changes her own pharmacy's records only (rules 47, 61)."""

from dataclasses import replace
from datetime import date, timedelta

import pytest
from pydantic import ValidationError

from handlers.outcomes import Done
from messages.dispensation import (
    DispensationFileSubmitted,
    DispensationFileUploaded,
    DispensationListRequested,
    DispensationZeroReported,
)
from messages.dispenser import DispenserChanged, DispenserRegistered, DispenserSenderDecided
from tests.helpers.asap_writer import write_transaction, write_void, write_zero_report
from tests.helpers.databases import rows
from tests.helpers.histories import SearchOffice
from tests.helpers.lists import read
from tests.helpers.pharmacy_files import CREATED, PHARMACY, dispensing, file

ANN, BEN = "Ann@example.org", "ben@example.org"
BENS = {"PHA01": "", "PHA02": "", "PHA03": "AS1234563", "PHA04": "BEN'S PHARMACY"}
NO_QUANTITY, NO_SUPPLY = {"DSP09": "none"}, {"DSP10": "x"}
LATER = CREATED + timedelta(minutes=1)


def registered(dea, contact, **more):
    given = {"name": f"Pharmacy {dea}", "dispenser_kind": "pharmacy", "submitters": ("portal", "switch")} | more
    return DispenserRegistered(dea=dea, contact_email=contact, **given)


@pytest.fixture
async def office(store):
    office = SearchOffice(store)
    await office.send(registered("AB1234563", ANN, npi="1234567893", ncpdp="0700004"))
    await office.send(registered("AS1234563", BEN))
    return office


async def upload(office, contact, content):
    return await office.send(DispensationFileUploaded(contact=contact, file_name="today.dat", content=content))


async def listed(office, name, address):
    return (await read(office, name, address=address)).items


async def stored(office):
    return await rows(office.store, "SELECT dispenser, state, days_supply FROM dispensations ORDER BY dispenser")


async def test_each_contact_reads_her_part_of_a_shared_file(office):
    """The prescriptions have the same number and day, so only the pharmacy tells their faults apart."""
    anns, bens = [dispensing("7", **NO_QUANTITY)], [dispensing("7", **NO_SUPPLY), dispensing("8")]
    body = write_transaction("4.2B", "T1", CREATED, [(PHARMACY, anns), (BENS, bens)])
    await office.send(DispensationFileSubmitted(body=body), sender="switch")
    for contact, dea, field, status in (
        (ANN, "AB1234563", "DSP09", "refused"),
        (BEN, "AS1234563", "DSP10", "partly_accepted"),
    ):
        (error,) = await listed(office, "open_errors", contact)
        assert (error.dispenser, [fault["field"] for fault in error.faults]) == (dea, [field])
        (one,) = await listed(office, "submissions", contact)
        assert (one.open_errors, one.report["status"], one.report["faults_total"]) == (1, status, 1)
        assert [block["dea"] for block in one.report["pharmacies"]] == [dea]
        assert [fault["field"] for fault in one.report["faults"]] == [field]
    for name in ("submissions", "open_errors", "missing_days", "pharmacies"):
        assert await listed(office, name, "nobody@example.org") == ()
    office.now += timedelta(days=7)
    assert [one.dispenser for one in await listed(office, "missing_days", BEN)] == ["AS1234563"]


@pytest.mark.parametrize(("queries_max", "first_page"), [(100, ["ANN", "BOTH", ""]), (1, [])])
async def test_a_contact_sees_nothing_of_the_senders_former_customer(office, monkeypatch, queries_max, first_page):
    async def send(body):
        await office.send(DispensationFileSubmitted(body=body), sender="switch")

    monkeypatch.setattr("handlers.lists.reading._QUERIES_PER_PAGE_MAX", queries_max)
    await send(b"unreadable")
    both = [(PHARMACY, [dispensing("1", **NO_SUPPLY)]), (BENS, [dispensing("2", **NO_SUPPLY)])]
    await send(write_transaction("4.2B", "BOTH", CREATED, both))
    await send(
        file("ANN", dispensing("3", **NO_SUPPLY), PHA01="", PHA02="", PHA03="FE1234563")
    )  # Nobody has this number.
    await send(file("CUT", dispensing("4"), **BENS)[:-30])
    await send(file("BEN", dispensing("5", **NO_SUPPLY), **BENS))
    await office.send(DispenserSenderDecided(dispenser="AS1234563", sender="switch", is_allowed=False))
    for number in range(2):
        await send(file(f"LATE{number}", dispensing("6"), **BENS))

    page = await read(office, "submissions", address=ANN, limit=3)
    assert [submission.transaction for submission in page.items] == first_page
    assert bool(page.next) == (not first_page)
    if page.next:
        page = await read(office, "submissions", address=ANN, after=page.next)
    errors = await listed(office, "open_errors", ANN)
    assert {error.prescription_number for error in errors} - {""} == {"1", "3"}
    assert (len(page.items), "AS1234563" in f"{page.items}{errors}") == (3, False)


async def test_an_error_in_the_pharmacys_own_numbers_is_listed_and_explained(office):
    await office.send(DispensationFileSubmitted(body=file("T1", dispensing("7"), PHA01="12")), sender="switch")
    (error,) = await listed(office, "open_errors", ANN)
    assert (error.prescription_number, [fault["field"] for fault in error.faults]) == ("7", ["PHA01"])


@pytest.mark.parametrize("status", ["00", "01", "02"], ids=["new", "revision", "void"])
async def test_an_upload_changes_no_other_pharmacy(office, status):
    """Not even where the site accepts records from any sender, or if the file also has the contact's own number."""
    policy = office.programme.policy.model_copy(update={"unregistered_submitter": "accept"})
    office.programme = replace(office.programme, policy=policy)
    await upload(office, BEN, file("T1", dispensing("7"), **BENS))
    before, record = await stored(office), dispensing("7", status, DSP10="3")
    for blocks in (
        [(BENS, [record])],
        [(PHARMACY, [dispensing("9")]), (BENS, [record])],
        [(PHARMACY | {"PHA03": "AS1234563"}, [record])],
    ):
        refusal = await upload(office, ANN, write_transaction("4.2B", "T2", LATER, blocks))
        assert (refusal.code, refusal.field) == ("not_your_pharmacy", "content")
    zero = write_zero_report("4.2B", "T3", LATER, BENS, begins_on=CREATED.date(), ends_on=CREATED.date())
    assert (await upload(office, ANN, zero)).code == "not_your_pharmacy"
    assert (await upload(office, "nobody@example.org", b"no file")).field == "contact"
    assert await stored(office) == before != []
    assert len(await listed(office, "submissions", BEN)) == 1


async def test_each_contact_has_her_own_transaction_numbers(office):
    """So a void of a whole transaction withdraws her own, also if it comes first."""
    assert (await upload(office, ANN, write_void("4.2B", "1", LATER))).result["voided"] == 0
    for contact, pharmacy in ((BEN, BENS), (ANN, PHARMACY)):
        assert (await upload(office, contact, file("1", dispensing("7"), **pharmacy))).status == "accepted"
    assert [row[:2] for row in await stored(office)] == [("AB1234563", "voided"), ("AS1234563", "active")]
    assert (await upload(office, BEN, write_void("4.2B", "1", LATER))).result["voided"] == 1


async def test_the_rows_follow_the_pharmacy_to_its_new_contact(office):
    await upload(office, ANN, file("1", dispensing("7"), dispensing("8", **NO_QUANTITY)))
    await office.send(registered("AB1234563", BEN))
    await office.send(registered("BX1234563", ANN))
    assert await listed(office, "submissions", ANN) == await listed(office, "open_errors", ANN) == ()
    assert [one.prescription_number for one in await listed(office, "open_errors", BEN)] == ["8"]
    assert (await upload(office, ANN, write_void("4.2B", "1", LATER))).code == "not_your_pharmacy"


async def test_only_its_uploader_sees_a_file_that_failed(office):
    """Even if the portal reports for one other pharmacy only, whose contact gets the reports on the sender's own files."""
    await office.send(registered("AB1234563", ANN, submitters=("switch",)))
    assert (await upload(office, ANN, b"no file")).code == "file_failed"
    assert [one.report["verdict"] for one in await listed(office, "submissions", ANN)] == ["failed"]
    assert await listed(office, "submissions", BEN) == ()
    assert await rows(office.store, "SELECT contact FROM submissions") == [("ann@example.org",)]
    assert [one.allows_sender for one in await listed(office, "pharmacies", ANN)] == [False]


async def test_missing_days_are_found_by_any_number_of_the_pharmacy(office):
    entry = registered("AB1234563", ANN).model_dump(include={"name", "dispenser_kind", "contact_email"}) | {
        "dea": "BT1234563"
    }
    assert isinstance(await office.send(DispenserChanged(dispenser="AB1234563", **entry)), Done)
    office.now += timedelta(days=7)
    for only, expected in (("BT1234563", ["BT1234563"]), ("AB1234563", ["BT1234563"]), ("AS1234563", [])):
        own = await read(office, "missing_days", address=ANN, only=only)
        assert [one.dispenser for one in own.items] == expected
    senders = await office.send(DispensationListRequested(list="missing_days", only="BT1234563"), sender="switch")
    assert [one["dispenser"] for one in senders.result["items"]] == ["BT1234563"]


async def test_a_zero_report_covers_its_days_once(office):
    first = office.now.date()
    office.now += timedelta(days=7)
    zero = DispensationZeroReported(dispenser="1234567893", from_on=first, to_on=office.now.date(), contact=ANN)
    assert len(await listed(office, "missing_days", ANN)) == 1
    for change, code in (
        ({"contact": BEN}, "not_your_pharmacy"),
        ({"to_on": zero.to_on + timedelta(days=1)}, "in_the_future"),
    ):
        assert (await office.send(zero.model_copy(update=change))).code == code
    assert (
        await office.send(zero.model_copy(update={"contact": None}), sender="stranger")
    ).code == "zero_report_refused"
    assert await rows(office.store, "SELECT dispenser FROM zero_reports") == []
    for _ in range(2):
        outcome = await office.send(zero)
        assert (isinstance(outcome, Done), outcome.result["verdict"]) == (True, "zero_report")
    assert await rows(office.store, "SELECT dispenser, period_from FROM zero_reports") == [("AB1234563", str(first))]
    assert await listed(office, "missing_days", ANN) == ()
    assert len(await listed(office, "missing_days", BEN)) == 1


@pytest.mark.parametrize("to_on", [date(2024, 12, 31), date(2026, 1, 2)])
def test_a_zero_report_has_one_to_366_days(to_on):
    with pytest.raises(ValidationError, match="to_on"):
        DispensationZeroReported(dispenser="AB1234563", from_on=date(2025, 1, 1), to_on=to_on)


async def test_an_open_error_names_the_stored_fills_that_it_fits(office):
    await upload(office, ANN, file("T1", dispensing("7"), dispensing("8", DSP06="1", DSP04="1")))
    await upload(office, ANN, file("T2", dispensing("7", "01", **NO_QUANTITY), dispensing("8", **NO_QUANTITY)))
    for prescription_number, fill_count in (("7", 1), ("8", 0)):
        (error,) = (await read(office, "open_errors", address=ANN, only=prescription_number)).items
        assert len(error.stored_fills) == fill_count
    assert [submission.entered_by for submission in await listed(office, "submissions", ANN)] == [ANN.lower()] * 2
