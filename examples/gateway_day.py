"""Send a day's fills, correct and void some, and reconcile them with the PMP's records. See docs/publishing/python.md."""

import os
import time
from collections.abc import Mapping
from datetime import UTC, datetime

from pmp_client import BrokerAway, Rejected, SyncPublisher, new_message_id
from pmp_client.messages.dispensation import DispensationRecordsSubmitted
from pmp_client.messages.list import ListedFault, ListedRecord
from pmp_client.messages.results import RecordKey

PHARMACY = "BE7654329"
TODAY = datetime.now(UTC).astimezone().date()
FILL = {
    "status": "new",
    "dispenser": {"dea": PHARMACY, "name": "BIRCH ROAD PHARMACY"},
    "patient": {
        "last_name": "LARCH",
        "first_name": "DANA",
        "date_of_birth": "1971-05-17",
        "gender": "F",
        "address": "9 EXAMPLE ST",
        "city": "HARTFORD",
        "state": "CT",
        "zip": "06103",
    },
    "prescriber": {"dea": "AB1234563", "last_name": "PRESCRIBER", "first_name": "SAM"},
    "written_on": TODAY,
    "filled_on": TODAY,
    "refills_authorized": 0,
    "fill_number": 0,
    "product_id": "00093005801",
    "quantity": 30,
    "days_supply": 10,
    "payment_type": "04",
}

pmp = SyncPublisher(os.environ["PMP_AMQP_URL"], app_id="gateway")


def submit(*records: Mapping[str, object]) -> str:
    """Send records as one submission, and return its ID. A resent message takes effect only once."""
    message_id = new_message_id()
    fields = {"transaction": message_id, "records": records}
    while True:
        try:
            print(pmp.call(DispensationRecordsSubmitted, fields, message_id=message_id).status)
        except Rejected as error:  # Nothing was stored, and the list of faults says why.
            print(error)
        except BrokerAway as error:
            print(error)  # Its text tells an outage from a wrong password.
            time.sleep(5)
            continue
        return message_id


# Send the day's fills. One has a mistyped days' supply.
fills = {number: FILL | {"prescription_number": number} for number in ("910001", "910002", "910003")}
submission_id = submit(fills["910001"], fills["910002"] | {"days_supply": 1000}, fills["910003"])
for fault in pmp.rows(ListedFault, "faults", only=submission_id):
    state = "closed" if fault.is_closed else fault.severity
    print(f"{fault.check_id} in {fault.prescription} ({state}): {fault.message}")

# Correct that record, and void a fill that was canceled.
submit(fills["910002"], fills.pop("910003") | {"status": "void"})

# Compare the PMP's active records with ours.
records = pmp.rows(ListedRecord, "records", only=PHARMACY, from_on=TODAY, to_on=TODAY)
held = {record.key for record in records if record.state == "active"}
ours = {
    RecordKey(dispenser=PHARMACY, prescription_number=rx, filled_on=TODAY, fill_number=0, quantity="30", partial_fill=0)
    for rx in fills
}
print("Missing at the PMP:", list(ours - held))
print("Only at the PMP:", list(held - ours))
