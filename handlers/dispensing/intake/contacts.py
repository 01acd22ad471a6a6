"""Accept files from a pharmacy's contact, but only for that person's pharmacies (rules 47, 61)."""

import json
from collections.abc import Collection, Mapping

from handlers.context import AnyContext, HandlerContext, PrepareContext
from handlers.dispensing.checks.parsing import ParsedSubmission, read_file
from handlers.dispensing.feedback.reports import get_pharmacy_number
from handlers.dispensing.intake.form_corrections import complete_correction, confirm_awaited_patient
from handlers.dispensing.intake.form_files import refuse_unless_all_apply
from handlers.dispensing.intake.submissions import store_submission
from handlers.outcomes import Done, Refuse
from handlers.registry import handles
from messages.asap.validation_errors import show_number_or_describe
from messages.dispensation import DispensationFileUploaded
from messages.message import normalize_address
from store.dispensing import dispensers, pharmacy_numbers, submissions
from store.dispensing.dispensers import Dispenser

_NUMBER_FIELDS = ("PHA01", "PHA02", "PHA03")  # The ASAP fields of the NPI, NCPDP and DEA numbers.


def prepare_file_uploaded(message: DispensationFileUploaded, context: PrepareContext) -> ParsedSubmission:
    """Read and check the file before any lock is taken."""
    policy = context.programme.policy
    # The portal generates a file from its web form. Such a file counts as created on receipt, whatever time its header states.
    return read_file(message.content, context.received_at, policy, is_made_now=bool(message.is_from_form))


@handles(DispensationFileUploaded, prepare=prepare_file_uploaded)
async def file_uploaded(context: HandlerContext[DispensationFileUploaded, ParsedSubmission]) -> Done:
    """Store a file like any other, unless it would touch a pharmacy that is not the contact's.

    No setting softens this check, and a file that fails it leaves no trace in another pharmacy's lists.
    """
    message = context.message
    submission = context.prepared
    contact = normalize_address(message.contact)
    own_pharmacies = await load_own_pharmacies(context, contact)
    for pharmacy in submission.pharmacies:
        for fault in pharmacy.faults:
            if fault.severity == "error" and fault.field in _NUMBER_FIELDS:
                raise Refuse(
                    "not_your_pharmacy", f"{fault.message} No records in this file were accepted.", field="content"
                )
    numbers = {pharmacy.dispenser for pharmacy in submission.pharmacies}
    numbers |= await find_voided_pharmacies(context, submission, contact)
    if other_numbers := numbers.difference(own_pharmacies):
        numbers -= await _select_unregistered(context, submission, other_numbers, own_pharmacies)
    refuse_other_pharmacies(numbers, own_pharmacies, "content")
    if message.is_correction and submission.report.form != "failed":
        submission = await complete_correction(context, contact)
    if message.is_from_form:
        # The portal generated this file from a web form, so it must take effect completely or not at all.
        await refuse_unless_all_apply(context, submission, contact)
        if not message.is_correction:
            await confirm_awaited_patient(context, contact)
    return await store_submission(
        context, submission, file_name=message.file_name or "", body_bytes=len(message.content), contact=contact
    )


async def _select_unregistered(
    context: AnyContext, submission: ParsedSubmission, numbers: Collection[str], own: Mapping[str, Dispenser]
) -> set[str]:
    """Return the numbers under which the contact's pharmacies have reported before, although the registry lacks them."""
    entries = await pharmacy_numbers.load_entries(context.tx, numbers)
    selected = {number for number, entry in entries.items() if entry.numbers[0] in own}
    for pharmacy in submission.pharmacies:
        # The next number then decides for whom the records are stored, so it must name the same pharmacy.
        if (
            pharmacy.dispenser in selected
            and (pharmacy.npi or pharmacy.ncpdp) not in entries[pharmacy.dispenser].numbers
        ):
            selected.remove(pharmacy.dispenser)
    return selected


async def load_own_pharmacies(context: AnyContext, contact: str) -> Mapping[str, Dispenser]:
    """Return the contact's pharmacies by each of their numbers."""
    pharmacies = await dispensers.load_by_contact(context.tx, contact)
    if not pharmacies:
        raise Refuse(
            "not_your_pharmacy",
            "This email address is not listed as the contact for any registered pharmacy.",
            field="contact",
        )
    return {number: pharmacy for pharmacy in pharmacies for number in pharmacy.numbers}


def refuse_other_pharmacies(numbers: Collection[str], own: Mapping[str, Dispenser], field: str) -> None:
    """Refuse other numbers. The text is the same whether or not another pharmacy has the number."""
    if others := sorted(number for number in numbers if number not in own):
        text = (
            f"You are not listed as a contact for the pharmacy with the number {show_number_or_describe(others[0])}. "
            "No records were accepted."
        )
        raise Refuse("not_your_pharmacy", text, field=field)


async def find_voided_pharmacies(context: AnyContext, submission: ParsedSubmission, contact: str) -> set[str]:
    """Return the pharmacies of the transaction that a file withdraws as a whole. Their contact may have changed since."""
    if submission.report.form != "void":
        return set()
    earlier = await submissions.find_processed(context.tx, context.envelope.sender, submission.control_number, contact)
    if earlier is None:
        return set()
    return {get_pharmacy_number(pharmacy) for pharmacy in json.loads(earlier.report)["pharmacies"]}
