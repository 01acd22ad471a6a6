"""Decide who gets the status report of a submission by email, and which pharmacies each of them may see (rule 47).

An uploader, or the address configured for the sender, sees all pharmacies. A pharmacy's contacts see their own. The parts with
no recipient go to the sender's contact. If nobody gets a report, the administrators' digest lists the sender.

The report on an unreadable file has no parts, and only the errors of the whole file. It goes to the contacts of the pharmacies
that can be recognized in it.
"""

from collections.abc import Mapping, Sequence
from typing import Any, Final

from handlers.context import Context, HandlerContext
from handlers.dispensing.checks.parsing import ParsedSubmission
from handlers.dispensing.checks.register_checks import PharmacyRegistration
from handlers.dispensing.feedback._missing_data import find_named_dispensers
from messages.message import normalize_address
from store.dispensing import dispensers, publishers

_ANY_SENDER: Final = "*"


async def find_report_recipients(
    context: HandlerContext[Any, Any],
    submission: ParsedSubmission,
    registrations: Sequence[PharmacyRegistration],
    *,
    uploader: str,
) -> Mapping[str, Sequence[int]]:
    """Return each address that gets the report, with the indexes of the pharmacies that it may see."""
    sender = context.envelope.sender
    all_indexes = range(len(registrations))
    contacts = [_list_contacts(submission, registration) for registration in registrations]
    if not uploader and (address := context.programme.submitters.get(sender)):
        return {address: all_indexes}
    if not registrations:
        return dict.fromkeys(await _find_unread_file_recipients(context, submission, uploader), all_indexes)
    if uploader:
        return {**_group_by_contact(contacts, exclude=uploader), uploader: all_indexes}

    recipients = _group_by_contact(contacts)
    without_recipient = [
        index for index in all_indexes if not recipients or _lacks_contact(registrations[index], contacts[index])
    ]
    if without_recipient and (sender_contact := await find_sender_contact(context, sender)):
        spellings = {normalize_address(address): address for address in recipients}
        address = spellings.get(normalize_address(sender_contact), sender_contact)
        recipients[address] = sorted([*recipients.get(address, ()), *without_recipient])
    return recipients


async def _find_unread_file_recipients(
    context: HandlerContext[Any, Any], submission: ParsedSubmission, uploader: str
) -> Sequence[str]:
    """Return the contacts of the pharmacies that a file names, and someone who can speak for any others that it may have."""
    named = await find_named_dispensers(context, submission, uploader)
    addresses = [address for dispenser in named if dispenser for address in dispenser.contacts]
    sender = context.envelope.sender
    if uploader:
        addresses.insert(0, uploader)
    elif not (named and all(named)):
        addresses += await find_failure_recipients(context, sender)
    else:
        is_complete = submission.salvaged is not None and submission.salvaged.is_complete
        covers_all = is_complete or await dispensers.load_submitter_contacts(context.tx, sender, today=context.today)
        all_have_contacts = all(dispenser and dispenser.contacts for dispenser in named)
        if not (covers_all and all_have_contacts) and (address := await find_sender_contact(context, sender)):
            addresses.append(address)
    return dispensers.deduplicate_addresses(addresses)


async def find_sender_contact(context: Context, sender: str) -> str | None:
    """Return who gets those parts of a sender's reports that reach no pharmacy's contact."""
    return await publishers.load_contact(context.tx, sender) or context.programme.submitters.get(_ANY_SENDER)


async def find_failure_recipients(context: Context, sender: str) -> Sequence[str]:
    """Return who hears of a file whose pharmacies are unknown, if its sender has no address in the settings."""
    if shared_contacts := await dispensers.load_submitter_contacts(context.tx, sender, today=context.today):
        return shared_contacts
    address = await find_sender_contact(context, sender)
    return [address] if address else []


def _list_contacts(submission: ParsedSubmission, registration: PharmacyRegistration) -> Sequence[str]:
    """Return a pharmacy's contacts. They are not told of the records of a sender that is refused for it (rule 61)."""
    is_sender_refused = registration.is_foreign and submission.rules.severity("R21.submitter") == "error"
    return registration.known.contacts if registration.known and not is_sender_refused else ()


def _lacks_contact(registration: PharmacyRegistration, contacts: Sequence[str]) -> bool:
    """Return whether a pharmacy's part reaches nobody. A settled pharmacy has a blank entry, and needs no email."""
    return registration.is_unknown or (registration.known is not None and not contacts)


def _group_by_contact(addresses_by_index: Sequence[Sequence[str]], exclude: str = "") -> dict[str, list[int]]:
    """Return the indexes of each contact's pharmacies. Of several spellings of an address, the first one is used."""
    contacts: dict[str, tuple[str, list[int]]] = {}
    for index, addresses in enumerate(addresses_by_index):
        for address in addresses:
            _, indexes = contacts.setdefault(normalize_address(address), (address, []))
            indexes.append(index)
    contacts.pop(exclude, None)
    return dict(contacts.values())
