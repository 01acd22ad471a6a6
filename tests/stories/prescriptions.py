"""A surgeon's prescriptions, and the pharmacy that reports them."""

from datetime import date, timedelta

from messages.dispensation import DispensationFileSubmitted
from tests.helpers.asap_writer import Dispensing, write_transaction
from tests.stories.people import Person
from tests.stories.system import RunningSystem

SAM = Person("Sam", "Surgeon", "Physician (MD/DO)", dea="AS1234563")
PHARMACY = {"PHA01": "1234567893", "PHA02": "0700004", "PHA03": "AB1234563", "PHA04": "EXAMPLE PHARMACY"}
ROBIN, JULES = "ROBIN", "JULES"
BEGAN_ON = date(2026, 3, 2)
FILL_DAYS = (0, 28, 56, 91)
"""The third supply ends before the review is due, and the fourth begins on the day after the due date."""


def fill(patient: str, number: int, *, status: str = "00") -> Dispensing:
    """Return a fill for 28 days, with its own prescription."""
    on = f"{BEGAN_ON + timedelta(days=FILL_DAYS[number]):%Y%m%d}"
    return Dispensing({
        "PAT07": "QUILLFEATHER", "PAT08": patient, "PAT12": "17 SAMPLEWOOD ST", "PAT14": "HARTFORD", "PAT15": "CT",
        "PAT16": "06103", "PAT18": "19800101", "PAT19": "F", "PAT20": "01", "DSP01": status,
        "DSP02": f"{patient}{number}", "DSP03": on, "DSP04": "0", "DSP05": on, "DSP06": "0", "DSP07": "01",
        "DSP08": "00406051201", "DSP09": "56", "DSP10": "28", "DSP11": "01", "DSP12": "05", "DSP13": "00", "DSP16": "04",
        "PRE01": SAM.npi, "PRE02": SAM.dea, "PRE05": "SURGEON", "PRE06": "SAM",
    })  # fmt: skip


async def reports(system: RunningSystem, transaction: str, *fills: Dispensing) -> None:
    """Send a file as the pharmacy, and compute the treatments."""
    written_at = system.clock().astimezone(system.programme.policy.zone)
    body = write_transaction("4.2B", transaction, written_at, [(PHARMACY, fills)])
    report = await system.portal.does(DispensationFileSubmitted, body=body, file_name=f"{transaction}.dat")
    assert report["faults"] == []
    await system.counts_treatments()
