"""What a pharmacy's contact does in the portal, and changes of its data submitters (rules 42, 47 and 61)."""

from messages import dispenser as d
from messages.dispensation import DispensationFileUploaded, DispensationZeroReported
from tests.helpers.asap_writer import Dispensing, write_transaction
from tests.helpers.databases import rows
from tests.simulation.errands import errand
from tests.simulation.office import ErrandOffice
from tests.simulation.place import user_of
from tests.simulation.sent import Line, Submission
from tests.simulation.story.cast import PHYSICIAN, Dispenser, with_check
from tests.simulation.story.filing import BAD_NDC, NDCS, asap_values
from tests.simulation.story.script import CHIEF, ZONE, on


async def register_pharmacy(office: ErrandOffice, *submitters: str) -> Dispenser:
    number = next(office.cast.numbers)
    pharmacy = Dispenser(
        with_check("BN", number), f"NEW PHARMACY {number}", "pharmacy", f"new{number}@dispensers.example.org"
    )
    message = d.DispenserRegistered(
        dea=pharmacy.dea, name=pharmacy.name, dispenser_kind="pharmacy", contact_email=pharmacy.contact,
        submitters=submitters,
    )  # fmt: skip
    await office.send(message)
    return pharmacy


@errand
async def report_through_the_portal(office: ErrandOffice) -> None:
    """A contact uploads a file with two errors. The contact dismisses one, and an administrator the other."""
    pharmacy, doctor = await register_pharmacy(office), await office.join(PHYSICIAN)
    allowed = d.DispenserSenderDecided(
        administrator=CHIEF, dispenser=pharmacy.dea, sender=user_of("portal"), is_allowed=True
    )
    await office.send(allowed)
    today, yesterday, patient = on(office.day), on(office.day - 1), office.cast.patients[0]
    await office.send(
        DispensationZeroReported(dispenser=pharmacy.dea, from_on=yesterday, to_on=yesterday, contact=pharmacy.contact)
    )
    lines = tuple(
        Line(pharmacy.dea, f"RXQ800000{number}", patient.last_name, doctor.dea, today, today, 3, ndc, is_good=ndc != BAD_NDC)
        for number, ndc in enumerate((NDCS[0], BAD_NDC, BAD_NDC))
    )  # fmt: skip
    records = [Dispensing(asap_values(line, patient)) for line in lines]
    content = write_transaction("4.2B", "UPLOAD-1", office.now.astimezone(ZONE), [({"PHA03": pharmacy.dea}, records)])
    upload = DispensationFileUploaded(contact=pharmacy.contact, file_name="today.dat", content=content)
    await office.send(upload, handed=Submission("UPLOAD-1", pharmacy.dea, office.now, lines))
    query = f"SELECT no, seq FROM open_errors WHERE dispenser = '{pharmacy.dea}' AND problem = 'records'"
    (error_id, file), _ = await rows(office.stage.store, query)
    await office.send(d.DispenserErrorDismissed(contact=pharmacy.contact, error_id=error_id))
    errors = (d.ErrorsOfFile(file=file, number=pharmacy.dea),)
    await office.send(
        d.DispenserErrorsClosed(
            administrator=CHIEF, errors=errors, reason="It was a test record.", nothing_missing=True
        )
    )


@errand
async def add_a_contact(office: ErrandOffice) -> None:
    pharmacy = await register_pharmacy(office, "gateway")
    change = d.DispenserChanged(
        administrator=CHIEF, dispenser=pharmacy.dea, dea=pharmacy.dea, name=pharmacy.name, dispenser_kind="pharmacy",
        contact_email=pharmacy.contact, further_contacts=(f"second.{pharmacy.contact}",),
    )  # fmt: skip
    await office.send(change)


@errand
async def reopen_a_pharmacy_early(office: ErrandOffice) -> None:
    pharmacy = await register_pharmacy(office, "gateway")
    closing = {"exemption": "temporarily_closed", "from_on": on(office.day), "to_on": on(office.day + 30)}
    await office.send(d.DispenserExemptionDeclared(dispenser=pharmacy.dea, **closing))
    await office.send(d.DispenserExemptionEnded(dispenser=pharmacy.dea, ended_on=on(office.day + 5)))


@errand
async def change_the_contact_of_a_submitter(office: ErrandOffice) -> None:
    for address in ("files@portal.example.org", "support@portal.example.org"):
        await office.send(
            d.DispenserSenderContactSet(administrator=CHIEF, sender=user_of("portal"), contact_email=address)
        )
