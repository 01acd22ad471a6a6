"""A dispenser has several contacts, and administrators change and list the register (rules 42, 47, 61)."""

from dataclasses import replace
from datetime import date, timedelta

import pytest

from handlers.lists.reading import REGISTERED_LISTS
from handlers.outcomes import DONE
from handlers.program.publishers import Publishers
from messages.dispensation import DispensationFileSubmitted, DispensationFileUploaded
from messages.dispenser import (
    DispenserChanged,
    DispenserClosed,
    DispenserErrorsClosed,
    DispenserExemptionDeclared,
    DispenserSenderContactSet,
    ErrorsOfFile,
)
from store.dispensing import dispensers
from tests.helpers.histories import SearchOffice
from tests.helpers.lists import read
from tests.helpers.pharmacy_files import dispensing, file, hand_in, register
from tests.unit.handlers.bench import HandlerBench, example_programme

DEA, OTHER = "AB1234563", {"dea": "AS1234563", "npi": None, "ncpdp": None}
FIRST, SECOND, ADMIN = "pharmacy@example.org", "Second@example.org", "a@example.org"
FAULTY = file("T1", dispensing("1", DSP09="none"))


@pytest.fixture
def bench(store):
    return HandlerBench(store, example_programme())


def changed(**fields):
    given = {"dispenser": DEA, "dea": DEA, "name": "EXAMPLE", "dispenser_kind": "pharmacy", "contact_email": FIRST}
    return DispenserChanged(**given | fields, administrator=ADMIN)


def told(bench, notice):
    return sorted((address for name, address in bench.sent if name == f"submission.{notice}"), key=str.lower)


async def test_each_contact_gets_every_e_mail_once(bench):
    await register(bench, submitters=("new",))
    assert bench.sent == []
    await bench.send(changed(further_contacts=(SECOND, SECOND.lower(), FIRST.upper())))
    assert bench.sent == [("submission.new_contact", SECOND), ("submission.contacts_changed", FIRST)]
    await register(bench, submitters=("new",))  # as a released sender does
    await hand_in(bench, b"no such file", sender="new")
    assert told(bench, "failed") == [FIRST, SECOND]
    await hand_in(bench, FAULTY, sender="new")
    assert told(bench, "status_report") == [FIRST, SECOND]
    await bench.send(DispensationFileUploaded(contact=SECOND, content=FAULTY), sender="new")
    assert told(bench, "status_report") == [FIRST, SECOND.lower()]
    await bench.sweep(bench.today + timedelta(days=1), "error_reminders")
    assert told(bench, "error_reminder") == [FIRST, SECOND]
    await bench.sweep(date(2026, 6, 18), "overdue_dispensers")
    assert told(bench, "overdue") == [FIRST, SECOND]
    await bench.send(
        DispenserExemptionDeclared(dispenser=DEA, exemption="sample", from_on=bench.today, administrator=ADMIN)
    )
    assert await bench.sweep(date(2026, 6, 23), "overdue_dispensers") == []

    await bench.send(changed(further_contacts=()))
    assert (
        await bench.send(DispensationFileUploaded(contact=SECOND, content=FAULTY), sender="new")
    ).code == "not_your_pharmacy"


async def test_a_contact_of_one_pharmacy_gets_nothing_of_the_senders_others(bench):
    await register(bench, submitters=("new",), further_contacts=(SECOND,))
    await register(bench, **OTHER, submitters=("new",), contact_email="other@example.org", further_contacts=(FIRST,))
    await hand_in(bench, b"no such file", sender="new")
    assert told(bench, "failed") == [FIRST]
    for address, senders in ((FIRST, ["new"]), (SECOND, [])):
        assert (
            await bench.store.read(lambda tx, address=address: dispensers.load_contact_submitters(tx, address))
            == senders
        )


async def test_the_contact_of_a_sender_gets_only_what_reaches_nobody(bench):
    await bench.send(DispenserSenderContactSet(sender="new", contact_email=SECOND, administrator=ADMIN))
    await hand_in(bench, FAULTY, sender="new")
    assert told(bench, "status_report") == [SECOND]
    await bench.sweep(bench.today + timedelta(days=1), "error_reminders")
    assert told(bench, "error_reminder") == [SECOND]
    await register(bench, submitters=("new",))
    await hand_in(bench, file("T2", dispensing("2")), sender="new")
    assert told(bench, "status_report") == [FIRST]


async def test_no_change_takes_the_place_of_another_dispenser(bench):
    await register(bench)
    await register(bench, **OTHER)
    assert (await bench.send(changed(dea=OTHER["dea"]))).code == "number_taken"
    assert (await register(bench, is_new=True)).code == "number_taken"
    await bench.send(changed(dea=None, npi="1234567893"))
    assert (await register(bench, npi=None, ncpdp=None, is_new=True)).code == "number_taken"
    assert (await bench.store.read(lambda tx: dispensers.get(tx, "1234567893"))).submitters == ("gateway", "portal")


async def test_reminders_stop_only_after_a_closing_and_only_open_errors_are_closed(bench):
    await register(bench)
    closing = {"dispenser": DEA, "stops_reminders": True, "administrator": ADMIN}
    assert (
        await bench.send(DispenserClosed(closed_on=bench.today + timedelta(days=1), **closing))
    ).code == "in_the_future"
    assert await bench.send(DispenserClosed(closed_on=bench.today, **closing)) == DONE
    errors = DispenserErrorsClosed(administrator=ADMIN, errors=(ErrorsOfFile(file=1, number=DEA),), reason="Called.")
    assert (await bench.send(errors)).code == "no_open_errors"


async def test_the_lists_page_by_name_and_count_errors_in_a_pharmacys_own_numbers(store, monkeypatch):
    monkeypatch.setitem(REGISTERED_LISTS, "dispensers", replace(REGISTERED_LISTS["dispensers"], page=1))
    office = SearchOffice(store)
    await register(office, name="Zoë's Drugs")
    await register(office, **OTHER, name="ash Animal Clinic", dispenser_kind="veterinarian")
    for number, wrong in (("1", {"PHA03": "12"}), ("2", {})):
        await office.send(
            DispensationFileSubmitted(body=file(number, dispensing(number, DSP09="x"), **wrong)), sender="gateway"
        )

    async def listed(name="dispensers", **filters):
        page = await read(office, name, administrator=ADMIN, **filters)
        return [*page.items, *(await listed(name, **filters | {"after": page.next}) if page.next else ())]

    assert [(one.number, one.open_errors) for one in await listed()] == [(OTHER["dea"], 0), (DEA, 2)]
    office.now += timedelta(days=7)
    for filters in ({"state": "errors"}, {"state": "late"}, {"search": "zoe"}, {"search": "0700004"}, {"only": DEA}):
        assert [one.number for one in await listed(**filters)] == [DEA]
    files = await listed("uncorrected_files", search="1234567893")
    assert [(one.number, one.dispenser) for one in files] == [(DEA, DEA), ("", DEA)]
    assert await listed("uncorrected_files") == files
    errors = tuple(ErrorsOfFile(file=one.file, number=one.number) for one in files)
    await office.send(DispenserErrorsClosed(administrator=ADMIN, errors=errors, reason="Called."))
    (after,) = await listed(only=DEA)
    assert (after.open_errors, len(after.closings)) == (0, 2)
    assert await listed("uncorrected_files", only=str(files[0].file)) == []


@pytest.mark.parametrize("speaks_for", [None, {"register": ()}])
def test_a_sender_that_names_no_administrator_needs_no_group(speaks_for):
    released = {"dispenser.closed", "dispenser.exemption_declared", "dispenser.exemption_ended", "dispenser.registered"}
    table = Publishers({"register": ("dispenser.*",)}, speaks_for)
    assert released <= set(table.kinds_of("register"))
    table.check_person("register", DispenserClosed(dispenser=DEA, closed_on=date(2026, 6, 1)))
