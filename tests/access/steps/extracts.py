"""The previous system's extract is imported, and later repeated or replaced by a final one (rule 130)."""

from messages.import_ import ImportAccounts, ImportDelegates, ImportDispensers
from tests.access.cast import Account
from tests.access.steps.pharmacies import choose_contact, find_pharmacy, works_at_pharmacy, write_entry
from tests.access.steps.step import step
from tests.access.story import Story
from tests.access.values import FromExtract
from tests.correction.site import PORTAL
from tests.simulation.story.script import on


@step(ImportAccounts, when=lambda story, account: account in story.cast.imported)
async def import_account(story: Story, account: Account) -> None:
    """Whatever a later extract says, it changes no existing account."""
    state = story.choose("active", "suspended", "revoked")
    row = account.write_form(account.role.value) | {
        "account_id": account.account_id, "email": account.addresses[0], "role": account.role.value, "state": state,
        "approved_on": on(-400), "trained_on": on(-400) if account.work == "officer" else None,
    }  # fmt: skip
    decisions = {} if account.exists else {account.stage: "approved", account.is_trained: True}
    message = story.site.write(ImportAccounts, rows=(row,))
    await story.send(f"An extract has {account} as {state}.", message, decisions)


@step(ImportDelegates, when=lambda story, account: account is story.cast.dana)
async def import_link(story: Story, account: Account) -> None:
    """An extract restores no link that was ended here."""
    supervisor = story.cast.ada
    link = account.links[supervisor]
    row = {"delegate_id": account.account_id, "supervisor_id": supervisor.account_id, "linked_on": on(-30)}
    message = story.site.write(ImportDelegates, rows=(row,))
    decisions = {} if link.no else {link: "approved"}
    await story.send(f"An extract links {account} to {supervisor}.", message, decisions)


@step(ImportDispensers, when=works_at_pharmacy, weight=2)
async def import_pharmacy(story: Story, account: Account) -> None:
    """An extract adds submitters and replaces the contact, unless they were changed here. An empty cell changes nothing."""
    pharmacy, contact = find_pharmacy(story, account), story.maybe(choose_contact(story, account))
    submitters = story.choose(*((submitter,) for submitter in pharmacy.submitters), ())
    decisions = {pharmacy.submitters[submitter]: FromExtract(True) for submitter in submitters}
    decisions[pharmacy.extract_row] = None
    if contact:
        decisions[pharmacy.contact] = FromExtract(contact)
    message = story.site.write(
        ImportDispensers, rows=(write_entry(pharmacy, contact) | {"submitters": (PORTAL, *submitters)},)
    )
    text = f"An extract has {pharmacy} with {contact or 'no contact'} and the submitters {list(submitters)}."
    await story.send(text, message, decisions)
