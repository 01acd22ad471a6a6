"""Errands about documents: the terms of use, and an applicant's file."""

from datetime import timedelta
from hashlib import sha256

from messages.account import AccountTermsCanceled, AccountTermsPublished
from messages.registration import RegistrationFileUploaded
from tests.simulation.errands import errand
from tests.simulation.office import ErrandOffice
from tests.simulation.story.script import CHIEF


@errand
async def cancel_scheduled_terms(office: ErrandOffice) -> None:
    terms = {"version": "next-year", "administrator": CHIEF}
    await office.send(AccountTermsPublished(**terms, effective_on=office.now.date() + timedelta(days=365)))
    await office.send(AccountTermsCanceled(**terms))


@errand
async def upload_a_file(office: ErrandOffice) -> None:
    content = b"%PDF-1.4\n%%EOF\n"
    await office.send(
        RegistrationFileUploaded(sha256=sha256(content).hexdigest(), part=0, content=content, is_last=True)
    )
