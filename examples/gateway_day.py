"""Send a day's fills, correct and void some, and reconcile them with the PMP's records. See docs/publishing/python.md."""

import os
import time
from collections.abc import Iterator, Mapping
from datetime import UTC, datetime

from pmp_client import Answer, BrokerAway, SyncPublisher, new_message_id
from pmp_client.messages.list import ListedFault, ListedRecord, ListPage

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


def ask(message_type: str, fields: Mapping[str, object]) -> Answer:
    """Resend a message until it is answered. It takes effect only once."""
    message_id = None
    while True:
        try:
            return pmp.ask(message_type, fields, message_id=message_id, is_final=True)
        except BrokerAway as error:
            print(error)  # Its text tells an outage from a wrong password.
            message_id = error.message_id
            time.sleep(5)


def submit(*records: Mapping[str, object]) -> Answer:
    """Send records as one submission."""
    return ask("dispensation.records_submitted", {"transaction": new_message_id(), "records": records})


def read_list[Row](row_type: type[Row], name: str, **filters: object) -> Iterator[Row]:
    """Yield the rows of all pages."""
    after = None
    while True:
        reply = ask("dispensation.list_requested", {"list": name, "after": after, **filters})
        if reply.status != "accepted":
            raise SystemExit(reply.text)
        page = ListPage.model_validate(reply.result)
        yield from (row for row in page.items if isinstance(row, row_type))
        if (after := page.next) is None:
            return


# Send the day's fills. One has a mistyped days' supply.
fills = {number: FILL | {"prescription_number": number} for number in ("910001", "910002", "910003")}
reply = submit(fills["910001"], fills["910002"] | {"days_supply": 1000}, fills["910003"])
print(reply.status)
for fault in read_list(ListedFault, "faults", only=reply.message_id):
    print(f"{fault.severity} in {fault.prescription}: {fault.message}")

# Correct that record, and void a fill that was canceled.
print(submit(fills["910002"], fills.pop("910003") | {"status": "void"}).status)

# Compare the PMP's active records with ours.
records = read_list(ListedRecord, "records", only=PHARMACY, from_on=TODAY, to_on=TODAY)
held = {record.prescription_number for record in records if record.state == "active"}
print("Missing at the PMP:", sorted(fills.keys() - held))
print("Only at the PMP:", sorted(held - fills.keys()))
