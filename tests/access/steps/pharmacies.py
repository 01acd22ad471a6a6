"""Administrators and other systems change who may submit for a pharmacy (rule 61), and a pharmacy submits fills."""

from typing import Any

from messages.dispensation import DispensationRecordSubmitted
from messages.dispenser import DispenserChanged, DispenserRegistered, DispenserSenderDecided
from tests.access.cast import Account, Pharmacy
from tests.access.steps.step import step
from tests.access.story import Story
from tests.correction.site import PORTAL
from tests.correction.story import OXYCODONE
from tests.helpers.pharmacy_files import json_record
from tests.simulation.story.script import CHIEF


def works_at_pharmacy(story: Story, account: Account) -> bool:
    return account.name in story.cast.pharmacies and account.stage.value != "unknown"


def find_pharmacy(story: Story, account: Account) -> Pharmacy:
    pharmacy = story.cast.pharmacies[account.name]
    story.subjects = {pharmacy}
    return pharmacy


def choose_contact(story: Story, account: Account) -> str:
    return story.choose(account.addresses[0], account.address.value, f"office.{account.name.lower()}@example.org")


def write_entry(pharmacy: Pharmacy, contact: str | None) -> dict[str, Any]:
    return {"dea": pharmacy.dea, "name": pharmacy.name, "dispenser_kind": "pharmacy", "contact_email": contact}


@step(DispenserChanged, when=works_at_pharmacy, weight=2)
async def change_contact(story: Story, account: Account) -> None:
    pharmacy, contact = find_pharmacy(story, account), choose_contact(story, account)
    fields = {"dispenser": pharmacy.dea, "administrator": story.maybe(CHIEF)}
    message = story.site.write(DispenserChanged, **write_entry(pharmacy, contact), **fields)
    await story.send(f"{pharmacy}'s contact is set to {contact}.", message, {pharmacy.contact: contact})


@step(DispenserSenderDecided, when=works_at_pharmacy, weight=2)
async def decide_submitter(story: Story, account: Account) -> None:
    pharmacy = find_pharmacy(story, account)
    submitter = story.choose(*pharmacy.submitters)
    is_allowed = not pharmacy.submitters[submitter].value
    await story.send(
        f"The {submitter} {'may' if is_allowed else 'may no longer'} submit for {pharmacy}.",
        story.site.write(DispenserSenderDecided, dispenser=pharmacy.dea, sender=submitter, is_allowed=is_allowed),
        {pharmacy.submitters[submitter]: is_allowed},
    )


@step(DispenserRegistered, when=works_at_pharmacy)
async def replace_entry(story: Story, account: Account) -> None:
    pharmacy, contact = find_pharmacy(story, account), choose_contact(story, account)
    submitters = tuple(submitter for submitter in pharmacy.submitters if story.choose(True, False))
    decisions = {is_allowed: submitter in submitters for submitter, is_allowed in pharmacy.submitters.items()}
    await story.send(
        f"{pharmacy} is registered again, with {contact} and the submitters {list(submitters)}.",
        story.site.write(DispenserRegistered, **write_entry(pharmacy, contact), submitters=(PORTAL, *submitters)),
        decisions | {pharmacy.contact: contact},
    )


@step(DispensationRecordSubmitted, when=lambda _, account: account.exists and account.npi and not account.has_patient)
async def fill_prescription(story: Story, account: Account) -> None:
    """A high dose for a long time causes a clinical alert and review reminders."""
    site, today = story.site, story.site.today
    record = json_record(f"RX{story.new_number()}", product_id=OXYCODONE, quantity="1500", days_supply=90)
    record |= {"dispenser": {"dea": story.cast.pharmacies["Gus"].dea}, "written_on": today, "filled_on": today}
    record["prescriber"]["dea"] = account.credentials["dea"].value.number
    await story.send(
        f"A pharmacy fills {account}'s prescription.", site.write(DispensationRecordSubmitted, **record), is_prompt=True
    )
    await site.project()
    account.has_patient = True
