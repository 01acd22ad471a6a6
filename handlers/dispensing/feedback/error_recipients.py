"""Decide who is reminded of which open errors: whoever got that part of the file status report (rule 47)."""

from collections.abc import AsyncIterator, Container, Mapping, Sequence
from datetime import timedelta

from handlers.context import Context, ProgramSettings
from handlers.dispensing.checks.parsing import build_check_rules
from handlers.dispensing.feedback.report_recipients import find_failure_recipients, find_sender_contact
from handlers.dispensing.feedback.reports import get_pharmacy_number
from messages.message import normalize_address
from store.dispensing import dispensers, publishers, submissions
from store.dispensing.dispensers import Dispenser
from store.dispensing.submissions import UncorrectedSubmission


async def group_errors_by_recipient(context: Context) -> Mapping[str, Sequence[UncorrectedSubmission]]:
    """Return the errors that get a reminder today, by address. Each entry is about one pharmacy in one file."""
    errors_by_address: dict[str, list[UncorrectedSubmission]] = {}
    spellings: dict[str, str] = {}  # The first spelling of each normalized address, so that a person gets one email.
    async for page in load_due_errors(context):
        register = await dispensers.load_by_number(context.tx, {error.dispenser for error in page}) or {}
        for error in await _select_from_active_senders(context, page):
            dispenser = register.get(error.dispenser) or await _identify_pharmacy(context, error)
            for address in dispensers.deduplicate_addresses(await _find_recipients(context, error, dispenser)):
                spelling = spellings.setdefault(normalize_address(address), address)
                errors_by_address.setdefault(spelling, []).append(error)
    return errors_by_address


async def _select_from_active_senders(
    context: Context, errors: Sequence[UncorrectedSubmission]
) -> list[UncorrectedSubmission]:
    """Return the errors whose sender can still send a correction."""
    # A sender is either in the settings, or was added with ``pmp publishers add`` and is stored in the database.
    possibly_added = context.programme.publishers.may_be_added(error.sender for error in errors)
    added_senders = await publishers.select_active(context.tx, possibly_added)
    return [error for error in errors if error.sender in added_senders or _may_send(context.programme, error.sender)]


async def load_due_errors(
    context: Context, only: Container[int] | None = None
) -> AsyncIterator[Sequence[UncorrectedSubmission]]:
    """Yield the open errors that get a reminder today, page by page. ``only`` skips the rejected records of other files."""
    first_day = context.today - timedelta(days=context.policy.error_reminder_days)
    yesterday = context.today - timedelta(days=1)
    async for files in submissions.page_uncorrected(context.tx, reported_from=first_day, reported_to=yesterday):
        selected = [file for file in files if only is None or file.seq in only]
        yield [error for file in selected for error in await submissions.split_by_pharmacy(context.tx, file)]
    # The pages above have the rejected records. These are the failed files.
    if unreported := await submissions.load_unreported(context.tx, reported_from=first_day, reported_to=yesterday):
        yield unreported


async def _identify_pharmacy(context: Context, error: UncorrectedSubmission) -> Dispenser | None:
    """Return the pharmacy of records whose number is invalid or not registered, if the file's other numbers show it."""
    if error.problem != "records":
        return None
    if only_pharmacy := await submissions.find_only_pharmacy(context.tx, error.seq):
        number, _name = only_pharmacy
        return await dispensers.get(context.tx, number)
    if not error.dispenser:
        return None
    (report,) = (await submissions.load_reports(context.tx, [error.seq])).values()
    blocks = [block for block in report["pharmacies"] if get_pharmacy_number(block) == error.dispenser]
    numbers = [block[field] for block in blocks for field in ("npi", "ncpdp") if block[field]]
    register = await dispensers.load_by_number(context.tx, numbers) or {}
    dispenser = next((register[number] for number in numbers if number in register), None)
    return dispenser if dispenser and error.sender in dispenser.submitters else None


async def _find_recipients(
    context: Context, error: UncorrectedSubmission, dispenser: Dispenser | None
) -> Sequence[str]:
    """Return who is reminded of an open error.

    The sender of an upload is only a portal, so its errors go to the pharmacy. Otherwise, an address that the settings give
    the sender takes precedence over all contacts in the registry.
    """
    if error.problem == "records" and not _may_correct(context, error.sender, dispenser):
        return []
    contacts = dispenser.contacts if dispenser else ()
    if uploader := error.contact:
        return await _find_upload_recipients(context, uploader, contacts)
    if configured_address := context.programme.submitters.get(error.sender):
        return [configured_address]
    if error.problem == "failed_file":
        return [*contacts, *await _find_other_failure_recipients(context, error.sender, dispenser)]
    return await _find_registered_recipients(context, error.sender, dispenser)


async def _find_upload_recipients(context: Context, uploader: str, contacts: Sequence[str]) -> Sequence[str]:
    """Return the pharmacy's contacts, or else the uploader, as long as that person is still any pharmacy's contact."""
    if contacts:
        return contacts
    return [uploader] if await dispensers.load_by_contact(context.tx, uploader) else []


async def _find_registered_recipients(context: Context, sender: str, dispenser: Dispenser | None) -> Sequence[str]:
    """Prefer the pharmacy's contacts if the sender may report for it, and otherwise the sender's own contact."""
    contacts = dispenser.contacts if dispenser else ()
    if dispenser and contacts and sender in dispenser.submitters:
        return contacts
    sender_contact = await find_sender_contact(context, sender)
    return [sender_contact] if sender_contact else contacts


async def _find_other_failure_recipients(context: Context, sender: str, dispenser: Dispenser | None) -> Sequence[str]:
    """Return who is reminded of a failed file besides its pharmacy's contacts.

    The contacts of the sender's open pharmacies are not, because the file may be the last one of a pharmacy that has closed.
    """
    if dispenser is None or sender not in dispenser.submitters:
        return await find_failure_recipients(context, sender)
    if dispenser.contacts and await dispensers.load_submitter_contacts(context.tx, sender, today=context.today):
        return []
    sender_contact = await find_sender_contact(context, sender)
    return [sender_contact] if sender_contact else []


def _may_correct(context: Context, sender: str, dispenser: Dispenser | None) -> bool:
    """Return False if the sender's corrections would be rejected, because it may no longer report for the pharmacy."""
    if dispenser is None or sender in dispenser.submitters:
        return True
    return build_check_rules(context.policy, context.today).severity("R21.submitter") != "error"


def _may_send(programme: ProgramSettings, sender: str) -> bool:
    """Return whether the sender may send records at all (rule 61). A process without a list of publishers does not know."""
    table = programme.publishers
    if not table:
        return True
    return sender in set(table) and any(kind.startswith("dispensation.") for kind in table.kinds_of(sender))
