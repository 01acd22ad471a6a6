"""A file that failed completely is followed up like a record with an error (rule 47)."""

import gzip

import pytest

from handlers.outcomes import Done
from messages.dispensation import DispensationFileSubmitted, DispensationFileUploaded
from messages.dispenser import DispenserErrorDismissed, DispenserErrorsClosed, DispenserSenderContactSet, ErrorsOfFile
from tests.helpers.asap_writer import write_transaction, write_zero_report
from tests.helpers.databases import change, repeat_data_migration, rows
from tests.helpers.pharmacy_files import NERVE, PHARMACY, as_test, file, hand_in, register
from tests.helpers.reporting_month import ADMINISTRATOR, CONTACT, DEA, ReportingMonth, fill, june

FIRST = fill(2, number="7004")
SECOND = fill(2, number="7005")
NO_TERMINATOR = file("C1", FIRST).replace(b"~~", b"", 1)
OTHER_DEA = "AS1234563"
OTHER_PHARMACY = {"PHA01": "", "PHA02": "", "PHA03": OTHER_DEA}


@pytest.fixture
async def month(store):
    month = await ReportingMonth.begin(store, submitters=("gateway", "vendor", "portal"))
    month.go_to(2)
    return month


def cut_off(body: bytes) -> bytes:
    """Return a file that ends inside its last DSP segment."""
    return body[: body.rindex(b"PRE") - 3]


def with_old_version(body: bytes) -> bytes:
    """Return a file that fails for its version, but of which every record can be read."""
    return body.replace(b"TH*4.2B", b"TH*3.0")


async def fail_with(month, day, *records, damage=with_old_version):
    month.go_to(day)
    assert (await hand_in(month, damage(file(f"F{day}", *records, created_at=month.now))))["verdict"] == "failed"


async def awaited(month):
    """Return the prescriptions that the contact's errors await, and "file" for unreadable records."""
    errors = [
        error for error in await month.read_list("open_errors", address=CONTACT) if error.problem == "failed_file"
    ]
    numbers = [record.prescription_number for error in errors for record in error.missing_records]
    return sorted(numbers) + ["file" for error in errors if error.awaits_file]


async def dismiss(month, contact=CONTACT, **fields):
    (error,) = await month.read_list("open_errors", address=CONTACT)
    return await month.send(
        DispenserErrorDismissed(contact=contact, error_id=error.error_id, **fields), sender="portal"
    )


async def register_other(month, **fields):
    await register(month, dea=OTHER_DEA, npi=None, ncpdp=None, contact_email="b@example.org", **fields)


async def fail(month, transaction="C1", sender="vendor"):
    body = cut_off(file(transaction, FIRST, SECOND, created_at=month.now))
    assert (await hand_in(month, body, sender=sender))["verdict"] == "failed"


@pytest.mark.parametrize("damage", [cut_off, with_old_version])
@pytest.mark.parametrize(("pharmacies", "told"), [([PHARMACY], []), ([PHARMACY, OTHER_PHARMACY], ["b@example.org"])])
async def test_each_pharmacy_in_a_failed_file_is_told_without_any_prescription(month, damage, pharmacies, told):
    await register_other(month, submitters=("vendor",))
    body = write_transaction("4.2B", "C1", month.now, [(pharmacy, [FIRST, SECOND]) for pharmacy in pharmacies])
    await hand_in(month, damage(body), sender="vendor")
    assert month.sent == [("submission.failed", address) for address in [CONTACT, *told]]
    emails = await rows(month.store, "SELECT facts FROM outbox WHERE name = 'submission.failed'")
    assert emails
    assert not [facts for (facts,) in emails if "7004" in facts or DEA in facts]


async def test_the_senders_contact_is_told_too_if_a_failed_file_may_have_other_pharmacies(month):
    await register_other(month, submitters=("vendor",))
    support = "support@example.org"
    await month.send(DispenserSenderContactSet(administrator=ADMINISTRATOR, sender="vendor", contact_email=support))
    await hand_in(month, file("C1", FIRST), sender="vendor")
    await hand_in(month, file("C1", SECOND), sender="vendor")
    assert month.sent == [("submission.failed", CONTACT)]
    await fail(month, "C2", sender="vendor")
    assert month.sent == [("submission.failed", CONTACT), ("submission.failed", support)]


async def test_a_pharmacy_is_not_told_of_the_failed_file_of_a_sender_that_may_not_report_for_it(month):
    await register_other(month, submitters=("other",))
    body = write_transaction("4.2B", "C1", month.now, [(OTHER_PHARMACY, [FIRST]), (PHARMACY, [FIRST, SECOND])])
    await hand_in(month, cut_off(body), sender="vendor")
    assert month.sent == [("submission.failed", CONTACT)]


@pytest.mark.long
async def test_a_failed_file_gets_seven_reminders_and_then_reaches_administrators(month):
    await fail(month)
    reminded_on = []
    for day in range(3, 12):
        await month.send_file(day, fill(day), sender="vendor")
        if await month.remind(day):
            reminded_on.append(day)
            assert month.sent == [("submission.error_reminder", CONTACT)]
    assert reminded_on == [3, 4, 5, 6, 7, 8, 9]
    assert await month.listed_errors(9) == []
    expected = (
        f"EXAMPLE PHARMACY ({DEA}), submitted by vendor: file C1 failed on June 2, 2026 and has not been resubmitted"
    )
    assert await month.listed_errors(10) == [expected]
    assert await month.listed_errors(100) == [expected]
    (own_error,) = await month.read_list("open_errors", address=CONTACT)
    assert (own_error.problem, own_error.checks, len(own_error.faults)) == ("failed_file", ("F05",), 1)


@pytest.mark.parametrize("transaction", ["C1", "C2"])
async def test_sending_the_file_again_closes_its_error(month, transaction):
    await fail(month)
    await hand_in(month, file(transaction, FIRST, SECOND, created_at=month.now), sender="vendor")
    assert await month.open_errors() == []
    assert await month.remind(3) == []


async def test_the_error_stays_until_every_readable_record_has_arrived(month):
    await fail(month)
    await month.send_file(3, FIRST, PHA03="")
    assert len(await month.open_errors()) == 1
    await month.send_record(3, filled_on=2, number="7005")
    assert await month.open_errors() == []


@pytest.mark.parametrize(("status", "dea"), [("2", DEA), ("1", DEA), ("02", "AB-1234563")])
async def test_a_failed_file_may_spell_its_values_like_an_accepted_one(month, status, dea):
    await month.send_file(2, FIRST)
    correction = fill(2, number="7004", status=status, DSP10="3")
    pharmacy = {"PHA01": "", "PHA02": "", "PHA03": dea}
    month.go_to(3)
    await hand_in(month, with_old_version(file("F3", correction, created_at=month.now, **pharmacy)))
    assert await awaited(month) == ["7004"]
    await month.send_file(4, correction, **pharmacy)
    assert await awaited(month) == []


async def test_a_test_file_neither_opens_nor_closes_an_error(month):
    body = as_test(file("C1", FIRST, SECOND, created_at=month.now))
    await hand_in(month, cut_off(body), sender="vendor")
    assert await month.open_errors() == []
    await fail(month)
    await hand_in(month, body, sender="vendor")
    assert len(await month.open_errors()) == 1


@pytest.mark.parametrize("transaction", ["C1", "C2"])
async def test_a_file_that_fails_again_counts_once_and_keeps_its_first_day(month, transaction):
    await fail(month)
    month.go_to(5)
    await fail(month, transaction)
    assert [error.reported_on for error in await month.open_errors()] == [june(2)]
    assert len(await month.listed_errors(10)) == 1


async def test_a_matching_file_name_neither_closes_nor_replaces_an_error(month):
    bodies = [
        cut_off(file("C1", FIRST, created_at=month.now)),
        gzip.compress(cut_off(file("C2", SECOND, created_at=month.now))),
        file("C3", fill(2), created_at=month.now),
    ]
    for body in bodies:
        await month.send(DispensationFileSubmitted(body=body), sender="vendor", file_name="daily.dat")
    assert [error.number for error in await month.open_errors()] == [DEA, DEA]


async def test_the_sender_is_reminded_if_no_pharmacy_can_be_read(month):
    await month.send(DispenserSenderContactSet(sender="other", contact_email="vendor@example.org"))
    for sender in ("gateway", "other", "other", "vendor"):
        await hand_in(month, NO_TERMINATOR, sender=sender)
    await month.remind(3)
    assert sorted(address for _, address in month.sent) == ["files@example.org", CONTACT, "vendor@example.org"]
    assert len(await month.listed_errors(10)) == 3


async def test_a_pharmacy_is_not_blamed_for_the_file_of_a_sender_that_may_not_report_for_it(month):
    await fail(month, sender="stranger")
    assert [(error.sender, error.name) for error in await month.open_errors()] == [("stranger", None)]
    assert await month.remind(3) == []


async def test_each_pharmacy_of_a_failed_file_is_reminded_and_the_file_is_listed_once(month):
    await register(month, dea="AS1234563", npi=None, ncpdp=None, contact_email="b@example.org", submitters=("vendor",))
    blocks = [(PHARMACY, [FIRST]), ({"PHA03": "AS1234563", "PHA04": "OTHER"}, [SECOND])]
    await hand_in(month, cut_off(write_transaction("4.2B", "C1", month.now, blocks)), sender="vendor")
    assert len(await month.remind(3)) == 2
    assert len(await month.listed_errors(10)) == 1
    await month.send_file(3, FIRST, SECOND)
    assert [error.number for error in await month.open_errors()] == ["AS1234563"]


async def test_a_file_under_a_used_number_is_followed_up_until_its_records_arrive(month):
    await hand_in(month, file("C1", FIRST, created_at=month.now))
    assert (await hand_in(month, file("C1", SECOND, created_at=month.now)))["verdict"] == "failed"
    await hand_in(month, file("C1", FIRST, created_at=month.now))
    assert [error.checks for error in await month.open_errors()] == [("F11",)]
    await month.send_file(3, SECOND)
    assert await month.open_errors() == []


async def test_a_failed_zero_report_is_closed_by_a_zero_report_for_its_days(month):
    body = write_zero_report("4.2B", "Z1", month.now, PHARMACY, begins_on=june(2), ends_on=june(2))
    await hand_in(month, cut_off(body))
    await month.send_zero_report(3, 3, 3)
    assert len(await month.open_errors()) == 1
    await month.send_zero_report(3, 2, 2)
    assert await month.open_errors() == []


async def test_a_failed_upload_is_followed_up_and_an_administrator_can_close_it(month):
    await month.send(DispensationFileUploaded(contact=CONTACT, content=cut_off(file("C1", FIRST))))
    assert len(await month.remind(3)) == 1
    assert len(await month.read_list("submissions", address=CONTACT)) == 1
    (error,) = await month.open_errors()
    errors = (ErrorsOfFile(file=error.file, number=error.number),)
    await month.send(DispenserErrorsClosed(administrator=ADMINISTRATOR, errors=errors, reason="Called."))
    assert await month.remind(4) == []


async def test_a_damaged_copy_of_an_accepted_file_opens_no_error(month):
    await hand_in(month, file("C1", FIRST, SECOND, created_at=month.now), sender="vendor")
    await fail(month)
    assert await month.open_errors() == []


async def test_a_truncated_export_of_stored_records_awaits_only_its_unreadable_ones(month):
    await month.send_file(2, FIRST, SECOND)
    await fail_with(month, 3, FIRST, SECOND, damage=cut_off)
    assert await awaited(month) == ["file"]
    await month.send_file(4, fill(3))
    assert await awaited(month) == ["file"]
    await month.send_file(4, FIRST, SECOND)
    assert await month.open_errors() == []


async def test_a_failed_file_that_arrives_after_its_replacement_opens_no_error(month):
    body = cut_off(file("C1", FIRST, SECOND, created_at=month.now))
    await month.send_file(3, FIRST, SECOND)
    await hand_in(month, body)
    assert await month.open_errors() == []


@pytest.mark.parametrize("mistake", [{"DSP09": "none"}, {"DSP05": "20261399"}])
@pytest.mark.parametrize("status", ["00", "02"])
async def test_a_bad_record_that_arrives_after_its_correction_opens_no_error(month, mistake, status):
    await month.send_file(3, fill(2, number="7004", status=status))
    await month.send_file(3, fill(2, number="7004", **mistake), made_on=2)
    assert await month.open_errors() == []


async def test_a_bad_revision_of_an_older_record_still_opens_an_error(month):
    await month.send_file(2, FIRST)
    await month.send_file(3, fill(2, number="7004", status="01", DSP09="none"))
    assert [error.problem for error in await month.open_errors()] == ["records"]


@pytest.mark.parametrize("body", [b" ", b"%PDF-1.7\n%%EOF\n", b"0cc175b9c0f1b6a8  daily.dat\n", b"PK\x03\x04broken"])
async def test_a_file_that_is_not_asap_gets_its_report_but_opens_no_error(month, body):
    await hand_in(month, body)
    assert [template for template, _ in month.sent] == ["submission.failed"]
    assert await month.open_errors() == []


async def test_a_file_without_a_readable_record_awaits_any_file_of_its_sender(month):
    await hand_in(month, NO_TERMINATOR)
    await month.send_file(3, fill(3), sender="vendor")
    await month.send_record(3, filled_on=2)
    assert len(await month.open_errors()) == 1
    await month.send_file(4, fill(4))
    assert await month.open_errors() == []


async def test_an_unreadable_upload_belongs_to_the_only_pharmacy_of_its_uploader(month):
    await month.send(DispensationFileUploaded(contact=CONTACT, content=NO_TERMINATOR))
    assert await awaited(month) == ["file"]
    await month.send_file(3, fill(3), sender="vendor")
    assert await month.open_errors() == []


async def test_an_error_without_a_pharmacy_is_closed_only_by_the_same_uploader(month):
    await register(month, dea=OTHER_DEA, npi=None, ncpdp=None, further_contacts=("b@example.org",))
    await month.send(DispensationFileUploaded(contact=CONTACT, content=NO_TERMINATOR))
    for contact, open_count in (("b@example.org", 1), (CONTACT, 0)):
        content = file("U1", fill(2), created_at=month.now, **OTHER_PHARMACY)
        await month.send(DispensationFileUploaded(contact=contact, content=content))
        assert len(await month.open_errors()) == open_count


async def test_the_reminder_names_a_reversed_fill_and_the_contact_dismisses_it(month):
    await fail_with(month, 2, FIRST, SECOND, damage=cut_off)
    (row,) = (await month.remind(3))[0]["files"]
    assert (row["missing_prescriptions"], row["awaits_file"]) == ("7004, 7005", 1)
    await month.send_file(3, SECOND, fill(2, number="7006"))
    (row,) = (await month.remind(4))[0]["files"]
    assert (row["missing_prescriptions"], row["awaits_file"]) == ("7004", 0)

    assert (await dismiss(month, prescription_number="7005")).code == "no_open_errors"
    assert (await dismiss(month, "b@example.org", prescription_number="7004")).code == "no_open_errors"
    assert isinstance(await dismiss(month, prescription_number="7004"), Done)
    assert await month.open_errors() == []


async def test_dismissing_and_confirming_each_end_only_their_own_part(month):
    await fail(month)
    await dismiss(month, prescription_number="7004")
    assert await awaited(month) == ["7005", "file"]
    await dismiss(month, is_sent_again=True)
    assert await awaited(month) == ["7005"]
    await dismiss(month)
    assert await month.open_errors() == []


async def test_a_dismissal_that_describes_one_record_leaves_the_others_of_its_prescription(month):
    others = [fill(1, number="7004"), fill(2, number="7004", DSP09="7")]
    await fail_with(month, 2, FIRST, *others)
    selected = {"prescription_number": "7004", "filled_on": june(2), "quantity": "30.0"}
    assert (await dismiss(month, **selected, status="void")).code == "no_open_errors"
    await dismiss(month, **selected, status="new")
    (error,) = await month.read_list("open_errors", address=CONTACT)
    assert [(record.filled_on, record.quantity) for record in error.missing_records] == [
        (june(1), "30"),
        (june(2), "7"),
    ]
    await dismiss(month, prescription_number="7004")
    assert await month.open_errors() == []


async def test_every_record_of_a_large_file_is_awaited_and_the_first_are_named(month):
    records = [fill(2, number=f"8{number:03}") for number in range(450)]
    await fail_with(month, 2, *records)
    (row,) = (await month.remind(3))[0]["files"]
    assert row["missing_prescriptions"].count(",") + 1 + row["missing_unnamed"] == 450
    await month.send_file(3, records[0], *records[2:])
    assert await awaited(month) == ["8001"]


@pytest.mark.parametrize(
    ("damage", "expected"),
    [
        (with_old_version, ["7004", "7005"]),
        (cut_off, ["7004", "7005", "file"]),
        (lambda body: with_old_version(body).replace(b"DSP*", b"DSQ*", 1), ["7005", "file"]),
        (lambda body: body[: body.index(b"PAT*")] + body[body.rindex(b"PAT*") :], ["7005", "file"]),
        (lambda body: body[: body.index(b"PAT*")], ["file"]),
    ],
)
async def test_a_file_is_awaited_only_if_records_may_be_unreadable(month, damage, expected):
    await fail_with(month, 2, FIRST, SECOND, damage=damage)
    assert await awaited(month) == expected


async def test_unreadable_records_are_replaced_only_by_a_file_of_the_same_day(month):
    await fail_with(month, 3, FIRST, SECOND, damage=cut_off)
    await month.send_file(4, fill(3))
    await month.send_record(4, filled_on=2, number="7004")
    await month.send(
        DispensationFileUploaded(contact=CONTACT, content=file("W1", SECOND, created_at=month.now), is_from_form=True)
    )
    assert await awaited(month) == ["file"]
    await month.send_file(4, FIRST, SECOND, fill(2, number="7006"))
    assert await month.open_errors() == []


@pytest.mark.long
@pytest.mark.parametrize("damage", [with_old_version, cut_off, lambda body: body[: body.rindex(b"PAT*")]])
async def test_the_next_export_of_a_rolling_window_replaces_a_failed_one(month, damage):
    await month.send_file(3, fill(1), fill(2))
    await fail_with(month, 4, fill(2), fill(3), damage=damage)
    assert len(await month.open_errors()) == 1
    await month.send_file(5, fill(3), fill(4))
    assert await month.open_errors() == []


@pytest.mark.parametrize("change_of_first", [{"status": "02"}, {"status": "01", "DSP10": "7"}])
async def test_a_void_or_revision_is_awaited_until_it_has_taken_effect(month, change_of_first):
    correction = fill(2, number="7004", **change_of_first)
    await month.send_file(2, FIRST)
    await fail_with(month, 3, correction)
    await month.send_file(4, FIRST)
    assert await awaited(month) == ["7004"]
    await month.send_file(5, correction)
    assert await month.open_errors() == []
    await fail_with(month, 6, correction)
    assert await month.open_errors() == []


async def test_a_record_that_was_changed_after_the_failed_file_was_created_is_not_awaited(month):
    body = with_old_version(file("C1", fill(2, number="7004", status="01", DSP10="7"), created_at=month.now))
    await month.send_file(3, fill(2, number="7004", status="02"))
    await hand_in(month, body)
    assert await month.open_errors() == []


async def test_the_void_of_a_corrected_quantity_does_not_replace_the_new_record(month):
    void, new = fill(2, number="7004", status="02"), fill(2, number="7004", DSP09="7")
    await month.send_file(2, FIRST)
    await fail_with(month, 3, void, new)
    assert await awaited(month) == ["7004", "7004"]
    await month.send_file(4, void)
    assert await awaited(month) == ["7004"]
    await month.send_file(4, new)
    assert await month.open_errors() == []


VOID = fill(2, number="7004", status="02")
FOR_OTHER_PATIENT = fill(2, number="7004", PAT08="ALEX")


@pytest.mark.parametrize("failed", [(VOID, FOR_OTHER_PATIENT), (FOR_OTHER_PATIENT, VOID)])
async def test_the_replacement_of_a_wrong_patient_is_awaited_until_it_follows_its_void(month, failed):
    await month.send_file(2, FIRST)
    await fail_with(month, 3, *failed)
    await month.send_file(4, FIRST)
    assert await awaited(month) == ["7004", "7004"]
    for records in ([VOID], [VOID], [FIRST, VOID]):
        await month.send_file(4, *records)
        assert await awaited(month) == ["7004"]
    await month.send_file(5, FOR_OTHER_PATIENT)
    assert await month.open_errors() == []


@pytest.mark.parametrize("correction", [{"DSP08": NERVE}, {"DSP10": "3"}])
async def test_a_corrected_drug_or_supply_is_awaited_although_it_stands_before_its_void(month, correction):
    replacement = fill(2, number="7004", **correction)
    await month.send_file(2, FIRST)
    await fail_with(month, 3, replacement, VOID)
    await month.send_file(4, VOID)
    assert await awaited(month) == ["7004"]
    await month.send_file(5, replacement, VOID)
    assert await month.open_errors() == []


@pytest.mark.parametrize("before", [(), (VOID,)])
async def test_a_new_record_does_not_replace_its_revision_in_the_same_failed_file(month, before):
    revision = fill(2, number="7004", status="01", DSP10="3")
    await fail_with(month, 3, *before, FIRST, revision)
    await month.send_file(4, *before, FIRST)
    assert await awaited(month) == ["7004"]
    await month.send_file(5, revision)
    assert await month.open_errors() == []


@pytest.mark.parametrize("stored", [(FIRST,), (FIRST, VOID)])
async def test_a_record_that_is_only_repeated_before_its_void_is_not_awaited(month, stored):
    await month.send_file(2, *stored)
    await fail_with(month, 3, FIRST, VOID)
    assert await awaited(month) == ([] if VOID in stored else ["7004"])
    await month.send_file(4, VOID)
    assert await month.open_errors() == []


@pytest.mark.parametrize("repeated", [FIRST, fill(2, number="7004", PAT18="none")])
@pytest.mark.parametrize("change_of_first", [{"DSP09": "60"}, {"status": "01", "DSP10": "3"}])
async def test_repeating_the_stored_record_replaces_no_other_one(month, repeated, change_of_first):
    await month.send_file(2, FIRST)
    await fail_with(month, 3, fill(2, number="7004", **change_of_first))
    await month.send_file(4, repeated)
    assert await awaited(month) == ["7004"]


@pytest.mark.parametrize(
    ("failed", "later"),
    [
        (FIRST, fill(2, number="7004", status="02")),
        (FIRST, fill(2, number="7004", DSP09="7")),
        (FIRST, fill(2, number="7004", DSP09="none")),
        (fill(2, number="7004", status="01"), FIRST),
    ],
)
async def test_an_unstored_record_is_replaced_by_any_later_version(month, failed, later):
    await fail_with(month, 2, failed)
    await month.send_file(3, later)
    assert await awaited(month) == []


async def test_a_reused_transaction_number_closes_nothing(month):
    await fail(month)
    month.go_to(3)
    await hand_in(month, file("C1", fill(3), created_at=month.now), sender="vendor")
    assert await awaited(month) == ["7004", "7005", "file"]


async def test_the_same_prescription_of_another_pharmacy_closes_nothing(month):
    await register_other(month)
    await fail_with(month, 2, FIRST)
    await month.send_file(3, FIRST, **OTHER_PHARMACY)
    blocks = [(PHARMACY, [fill(3)]), (OTHER_PHARMACY | {"PHA04": "OTHER"}, [FIRST])]
    await hand_in(month, write_transaction("4.2B", "BOTH", month.now, blocks))
    assert await awaited(month) == ["7004"]
    await month.send_file(3, FIRST)
    assert await month.open_errors() == []


@pytest.mark.parametrize(("contact", "number"), [(CONTACT, DEA), ("b@example.org", "")])
async def test_only_its_own_contact_can_open_an_error_for_a_pharmacy(month, contact, number):
    await register_other(month)
    await month.send(DispensationFileUploaded(contact=contact, content=cut_off(file("C1", FIRST))))
    assert [error.number for error in await month.open_errors()] == [number]


async def test_an_unauthorized_sender_does_not_learn_which_records_are_stored(month):
    await month.send_file(2, FIRST)
    await hand_in(month, with_old_version(file("C1", FIRST)), sender="stranger")
    assert [error.sender for error in await month.open_errors()] == ["stranger"]


async def test_a_pharmacy_is_reminded_only_of_its_own_prescriptions(month):
    await register(month, dea=OTHER_DEA, npi=None, ncpdp=None, contact_email="b@example.org", submitters=("vendor",))
    blocks = [(PHARMACY, [FIRST]), (OTHER_PHARMACY, [SECOND])]
    await hand_in(month, cut_off(write_transaction("4.2B", "C1", month.now, blocks)), sender="vendor")
    named = [reminder["files"][0]["missing_prescriptions"] for reminder in await month.remind(3)]
    assert sorted(named) == ["7004", "7005"]


@pytest.mark.parametrize(
    ("stored_by_0_6_0", "expected"),
    [('[["7004", "2026-06-02"]]', ["7004"]), ('[["", "2026-06-02"]]', ["file"]), ("[]", ["file"])],
)
async def test_an_error_of_release_0_6_0_stays_open_until_its_data_arrives(month, stored_by_0_6_0, expected):
    await fail(month)
    await change(month.store, f"UPDATE open_errors SET awaited_records = '{stored_by_0_6_0}'")
    await change(month.store, "DELETE FROM error_subjects")
    await repeat_data_migration(month.store, "1200_awaited_values")
    await month.send_record(3, filled_on=3)
    assert await awaited(month) == expected
    assert len(await month.remind(4)) == 1
    await month.send_file(4, FIRST)
    assert await month.open_errors() == []
