"""Changes of a pharmacy's contact (rule 61)."""

from messages.dispenser import DispenserChanged
from tests.simulation.model.reporting import Reporting
from tests.simulation.sent import SentMessage


def change_contact(reporting: Reporting, sent: SentMessage, message: DispenserChanged) -> str:
    """Welcome the new contact, and tell the previous one."""
    dispenser = reporting.dispensers.get(message.dispenser)
    if dispenser is None:
        return "waiting"
    if message.contact_email != dispenser.contact:
        reporting.book.expect(sent.at, "submission.contacts_changed", dispenser.contact)
        reporting.book.expect(sent.at, "submission.new_contact", message.contact_email)
        dispenser.contact = message.contact_email
    return "done"
