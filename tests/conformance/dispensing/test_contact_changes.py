"""Every change of a dispenser's contacts is recorded and announced, and nothing else is (rule 61)."""

import pytest

from handlers.outcomes import Done
from messages.dispenser import DispenserChanged, DispenserErrorDismissed, DispenserSenderContactSet
from messages.import_ import ImportDispensers, ImportedDispenser
from store.dispensing import contact_changes, dispensers
from tests.helpers.databases import rows
from tests.helpers.pharmacy_files import dispensing, file, hand_in, register
from tests.unit.handlers.bench import HandlerBench, example_programme

DEA = "AB1234563"
OTHER_DEA = "AS1234563"
FIRST = "pharmacy@example.org"
SECOND = "second@example.org"
NEW = "new@example.org"
ADMIN = "a@example.org"


@pytest.fixture
async def bench(store):
    bench = HandlerBench(store, example_programme())
    await register(bench, further_contacts=(SECOND,))
    return bench


async def edit(bench, **fields):
    defaults = {"dispenser": DEA, "dea": DEA, "name": "EXAMPLE", "dispenser_kind": "pharmacy", "contact_email": FIRST}
    return await bench.send(DispenserChanged(**{"administrator": ADMIN} | defaults | fields))


async def import_contacts(bench, *contacts):
    imported = [
        ImportedDispenser(dea=dea, name="EXAMPLE", dispenser_kind="pharmacy", contact_email=address)
        for dea, address in contacts
    ]
    sample = ImportDispensers.model_validate_json(ImportDispensers.sample)
    return await bench.send(sample.model_copy(update={"rows": tuple(imported)}))


def notified(bench):
    return [(mail.destination, mail.facts["status"]) for mail in bench.mails if "contacts_changed" in mail.name]


async def load_history(bench):
    changes = await bench.store.read(lambda tx: contact_changes.load_changes(tx, DEA, limit=10))
    return [(entry.added, entry.removed, entry.changed_by) for entry in changes]


@pytest.mark.parametrize(
    ("replace_first_contact", "changed_by"),
    [
        (lambda bench: edit(bench, contact_email=NEW), ADMIN),
        (lambda bench: edit(bench, contact_email=NEW, reopens=True), ADMIN),
        (lambda bench: register(bench, contact_email=NEW), "portal"),
        (lambda bench: import_contacts(bench, (DEA, NEW)), "portal"),
    ],
    ids=["changed", "reopened", "registered", "imported"],
)
async def test_each_path_notifies_the_previous_contacts_once(bench, replace_first_contact, changed_by):
    await replace_first_contact(bench)
    assert notified(bench) == [(FIRST, "removed"), (SECOND, "kept")]
    await replace_first_contact(bench)
    assert bench.sent == []
    assert await load_history(bench) == [((NEW,), (FIRST,), changed_by)]


async def test_the_same_contacts_in_another_form_notify_nobody(bench):
    for repeat_contacts in (
        lambda: register(bench),
        lambda: import_contacts(bench, (DEA, None)),
        lambda: import_contacts(bench, (DEA, NEW), (DEA, FIRST)),
        lambda: edit(bench, name="RENAMED", contact_phone="860-555-0199"),
        lambda: edit(bench, contact_email=SECOND.upper(), further_contacts=(FIRST,)),
    ):
        assert isinstance(await repeat_contacts(), Done)
        assert bench.sent == []
    assert await load_history(bench) == []


async def test_a_registration_under_a_former_number_does_not_undo_a_sale(bench):
    await edit(bench, dea=OTHER_DEA)
    assert (await register(bench, contact_email=NEW)).code == "number_taken"
    assert notified(bench) == []


async def test_an_import_notifies_a_shared_contact_about_each_pharmacy(bench):
    await register(bench, dea=OTHER_DEA, npi=None, ncpdp=None)
    await import_contacts(bench, (DEA, NEW), (OTHER_DEA, NEW))
    assert len({mail.key for mail in bench.mails if mail.destination == FIRST}) == 2


@pytest.mark.parametrize("address", [ADMIN, ADMIN.upper(), "a+pharmacy@example.org"])
async def test_an_administrator_cannot_add_their_own_address(bench, address):
    new_pharmacy = {"dea": OTHER_DEA, "npi": None, "ncpdp": None, "administrator": ADMIN}
    sender_contact = DispenserSenderContactSet(sender="gateway", contact_email=address, administrator=ADMIN)
    for refusal, field in (
        (await edit(bench, contact_email=address), "contact_email"),
        (await edit(bench, further_contacts=(SECOND, address)), "further_contacts"),
        (await register(bench, **new_pharmacy, contact_email=address), "contact_email"),
        (await bench.send(sender_contact), "contact_email"),
    ):
        assert (refusal.code, refusal.field) == ("own_contact", field)
    assert await bench.store.read(lambda tx: dispensers.load_by_contact(tx, address)) == []


async def test_an_administrator_whom_a_colleague_added_can_still_edit_the_pharmacy(bench):
    assert isinstance(await edit(bench, further_contacts=(ADMIN,), administrator="b@example.org"), Done)
    assert isinstance(await edit(bench, further_contacts=(ADMIN,), name="RENAMED"), Done)


async def test_the_previous_contact_of_a_sender_is_notified_only_of_a_change(bench):
    for address, recipients in ((FIRST, []), (FIRST.upper(), []), (NEW, [FIRST]), (None, [NEW])):
        await bench.send(DispenserSenderContactSet(sender="vendor", contact_email=address))
        assert [mail.destination.lower() for mail in bench.mails] == recipients


async def test_only_a_contact_of_the_pharmacy_can_close_its_error(bench):
    await register(bench, dea=OTHER_DEA, npi=None, ncpdp=None, contact_email=NEW)
    await hand_in(bench, file("T1", dispensing("1", DSP09="none"), dispensing("2", DSP09="none")))
    ((error_id,),) = await rows(bench.store, "SELECT no FROM open_errors WHERE prescription_number = '1'")
    dismissal = DispenserErrorDismissed(contact=SECOND, error_id=error_id)
    assert (await bench.send(dismissal.model_copy(update={"contact": NEW}))).code == "no_open_errors"
    assert (await bench.send(dismissal, sender="stranger")).code == "no_open_errors"
    assert isinstance(await bench.send(dismissal), Done)
    assert await rows(bench.store, "SELECT prescription_number FROM open_errors WHERE corrected_at IS NULL") == [("2",)]
    assert await rows(bench.store, "SELECT errors, administrator FROM error_closings") == [(1, SECOND)]
    assert (await bench.send(dismissal)).code == "no_open_errors"
