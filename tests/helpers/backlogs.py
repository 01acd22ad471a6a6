"""Build a backlog: records that await projection, and files that await processing."""

import json
from datetime import date, timedelta

from messages.dispensation import DispensationFileSubmitted, DispensationRecordsSubmitted
from messages.envelope import Envelope
from store.messaging import backlog
from tests.helpers import asap_files
from tests.helpers.asap_writer import write_transaction
from tests.helpers.databases import change
from tests.helpers.records import NOW, bring, record
from tests.helpers.seeds import SerialNumbers

NUMBERS = SerialNumbers()
RECEIVED_AT = NOW - timedelta(minutes=31)


def fill_of(last_name, first_name, born_on, zip_code):
    number = next(NUMBERS)
    patient = {"last_name": last_name, "first_name": first_name, "date_of_birth": born_on, "zip": zip_code}
    patient["address"] = f"{number} EXAMPLE ST"
    return record(f"RX{number}", filled_on=date(2026, 6, 1) - timedelta(days=number % 90), patient=patient)


def as_file(records):
    def fields(one):
        patient, day = one["patient"], one["filled_on"].replace("-", "")
        return asap_files.record({
            "PAT02": "", "PAT03": "", "PAT07": patient["last_name"], "PAT08": patient["first_name"], "PAT12": patient["address"],
            "PAT16": patient["zip"], "PAT17": patient.get("phone", ""), "PAT18": patient["date_of_birth"].replace("-", ""),
            "DSP02": one["prescription_number"], "DSP03": day, "DSP05": day, "DSP17": day,
        })  # fmt: skip

    return write_transaction(
        "4.2", f"T{next(NUMBERS)}", NOW - timedelta(days=1), [(asap_files.PHARMACY, map(fields, records))]
    )


async def send_file(office, records):
    await office.send(DispensationFileSubmitted(body=as_file(records)))


async def send_list(office, records):
    await office.send(
        DispensationRecordsSubmitted.model_validate_json(
            json.dumps({"transaction": f"T{next(NUMBERS)}", "records": records})
        )
    )


async def send_singly(office, records):
    await bring(office.store, *records)


async def send_late(office, records):
    """The projection has passed the message while it waited."""
    await send_file(office, records)
    await change(office.store, "INSERT INTO projection_late (seq) SELECT max(seq) FROM inbox")
    await change(
        office.store, "UPDATE projections SET passed_seq = (SELECT max(seq) FROM inbox) WHERE name = 'treatments'"
    )


async def let_a_file_wait(store, received_at=RECEIVED_AT):
    waiting = backlog.Arrival(Envelope("f-1", "dispensation.file_submitted", "chain", b"TH*"), received_at)
    await store.write(lambda tx: backlog.put_all(tx, "pmp.files", [waiting]))
