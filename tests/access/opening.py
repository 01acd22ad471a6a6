"""The beginning that all stories share."""

from datetime import timedelta

from messages.account import AccountTermsPublished
from tests.access.cast import PATIENT
from tests.access.steps import extracts, licensing, officers, registrations, sign_in
from tests.access.story import Story
from tests.correction.story import OXYCODONE, import_fills
from tests.simulation.story.script import CHIEF, moment, on

OPENING = """\
Ada (physician), Ben (dentist), Dana (Ada's delegate), Fay and Gus (the contacts of Elm and Oak Pharmacy), Ivan (officer) and
Jo (medical examiner) are imported. Cleo (physician), Eli (Ada's delegate) and Hana (officer) have applied. Ivan and Jo have a
case. By the license list, Ben's csp expires on October 31. Ben and Jo have not set a password."""


async def open_story(story: Story) -> None:
    site, cast = story.site, story.cast
    site.clock.now = moment(0, "09:00")
    cast.update(site.today)
    await site.send(
        AccountTermsPublished(version=registrations.TERMS_VERSION, effective_on=on(-9), administrator=CHIEF)
    )
    await import_fills([_write_fill(story)])(site)
    for account in cast.imported:
        await extracts.import_account.play(story, account)
        if account in story.leads and account not in (cast.ben, cast.jo):
            await sign_in.change_password.play(story, account)
    await extracts.import_link.play(story, cast.dana)
    for account in (cast.fay, cast.gus):
        await extracts.import_pharmacy.play(story, account)
    for account in (cast.ivan, cast.jo):
        await officers.open_case.play(story, account)
    for account, days in ((cast.ada, 400), (cast.ben, 3), (cast.cleo, 400)):
        await licensing.load_license_list(story, account, "active", site.today + timedelta(days=days), text="")
    for account in (cast.cleo, cast.eli, cast.hana):
        await registrations.apply(story, account)
    await story.settle()
    story.lines.clear()
    story.touched.clear()


def _write_fill(story: Story) -> dict[str, str]:
    return {f"patient.{name}": str(value) for name, value in PATIENT.items()} | {
        "dispenser.dea": story.cast.pharmacies["Fay"].dea, "prescription_number": "RX1", "written_on": str(on(-20)),
        "filled_on": str(on(-20)), "fill_number": "0", "product_id": OXYCODONE, "quantity": "20", "days_supply": "5",
        "prescriber.dea": story.cast.ada.credentials["dea"].value.number,
    }  # fmt: skip
