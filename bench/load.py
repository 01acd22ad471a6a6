"""Make up records and files, and put them into the queue before a measurement starts.

They were dispensed yesterday, so nearly all are in time (rule 40). Late records cause warnings and take longer.
"""

import asyncio
import time
from collections.abc import Iterable
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from typing import Final
from urllib.parse import unquote, urlsplit

import aio_pika

from handlers.program.policy import Policy
from messages.codec import encode
from messages.dispensation import DispensationRecordSubmitted, Dispenser, Patient, Prescriber
from messages.envelope import ASAP, JSON
from tests.helpers.asap_writer import Dispensing, write_transaction
from workers.broker.topology import INBOUND

RECORD_KIND, FILE_KIND = "dispensation.record_submitted", "dispensation.file_submitted"
RECORD_QUEUE, FILE_QUEUE = "pmp.dispensation", "pmp.files"
FIRST_NDC: Final = "11111000001"
"""The first product in the benchmarks' drug table. An unlisted product would cause a warning for each record."""
_IN_FLIGHT = 500
_SENDERS = 100
"""The number of pharmacies that send single records. The first record of each takes longer."""
_ZONE: Final = Policy().zone


def dea_number(no: int) -> str:
    """Return the DEA number of a pharmacy, with a valid check digit."""
    digits = f"{no % 1_000_000:06d}"
    odd, even = sum(map(int, digits[0::2])), sum(map(int, digits[1::2]))
    return f"BX{digits}{(odd + 2 * even) % 10}"


def made_at(now: datetime) -> datetime:
    """Return TH05 and TH06 of a file that was made a minute ago."""
    return now.astimezone(_ZONE) - timedelta(minutes=1)


def _last_name(no: int) -> str:
    """Return a unique name. Every tenth has an accent, as in a real state."""
    return f"Alder{no}" if no % 10 else f"Peña{no}"


def record_body(no: int, today: date) -> bytes:
    """Return a unique JSON record of about 1 KB."""
    record = DispensationRecordSubmitted(
        dispenser=Dispenser(dea=dea_number(no % _SENDERS), npi="1234567893", name="EXAMPLE PHARMACY OF THE OLD TOWN"),
        patient=Patient(
            last_name=_last_name(no), first_name="Robin", middle_name="Quinn", address=f"{no} Example Street",
            address_2="Building B, third floor, second door", city="Hartford", state="CT", zip="06103",
            phone="8605550100", date_of_birth=date(1980, 2, 14), gender="F", species="01", id_qualifier="06",
            id=f"{no:09d}", country="US",
        ),
        prescriber=Prescriber(
            npi="1234567893", dea="AS1234563", license_number="CT-0012345", last_name="Birch", first_name="Kim",
            phone="8605550101",
        ),
        prescription_number=f"RX{no:08d}", written_on=today - timedelta(days=4), refills_authorized=2,
        filled_on=today - timedelta(days=1), fill_number=0, product_id=FIRST_NDC, quantity=Decimal(30),
        days_supply=15, dosage_units="01", origin="05", payment_type="04", sold_on=today - timedelta(days=1),
    )  # fmt: skip
    return encode(record)[0]


def file_body(no: int, records: int, now: datetime) -> bytes:
    """Return an ASAP 4.2B file of one pharmacy with unique records."""
    made = made_at(now)
    written, filled, sold = (f"{made - timedelta(days=days):%Y%m%d}" for days in (4, 1, 1))
    fixed = {
        "PAT02": "06", "PAT08": "Robin", "PAT14": "Hartford", "PAT15": "CT", "PAT16": "06103", "PAT18": "19800214",
        "PAT19": "F", "PAT20": "01", "DSP01": "00", "DSP03": written, "DSP04": "2", "DSP05": filled, "DSP06": "00",
        "DSP07": "01", "DSP08": FIRST_NDC, "DSP09": "30", "DSP10": "15", "DSP11": "01", "DSP12": "05",
        "DSP13": "00", "DSP16": "04", "DSP17": sold, "PRE01": "1234567893", "PRE02": "AS1234563", "PRE05": "Birch",
        "PRE06": "Kim", "AIR04": "06", "AIR05": "987654321", "AIR06": "01",
    }  # fmt: skip
    pharmacy = {"PHA01": "1234567893", "PHA03": dea_number(no), "PHA04": "EXAMPLE PHARMACY"}

    def dispensings() -> Iterable[Dispensing]:
        for place in range(records):
            yield Dispensing(
                fixed
                | {
                    "PAT03": f"{place:09d}",
                    "PAT07": _last_name(place),
                    "PAT12": f"{place} Example Street",
                    "DSP02": f"RX{no}-{place}",
                }
            )

    return write_transaction("4.2B", f"BENCH-{no}", made, [(pharmacy, dispensings())])


def record_bodies(number: int) -> list[bytes]:
    """Return so many records."""
    today = datetime.now(_ZONE).date()
    return [record_body(no, today) for no in range(number)]


def file_bodies(number: int, records_each: int) -> list[bytes]:
    """Return so many files."""
    now = datetime.now(UTC)
    return [file_body(no, records_each, now) for no in range(number)]


async def fill(
    amqp_url: str,
    kind: str,
    bodies: Iterable[bytes],
    *,
    asks: bool = False,
    in_flight: int = _IN_FLIGHT,
    pause_seconds: float = 0,
) -> None:
    """Publish the bodies with confirms. With ``asks``, each message asks for a reply."""
    sender, reply_to = user(amqp_url), reply_queue(amqp_url) if asks else None
    messages = (_message(kind, no, body, sender, reply_to) for no, body in enumerate(bodies))
    await publish_all(amqp_url, INBOUND, kind, messages, in_flight=in_flight, pause_seconds=pause_seconds)


async def publish_all(
    amqp_url: str,
    exchange_name: str,
    routing_key: str,
    messages: Iterable[aio_pika.Message],
    *,
    in_flight: int = _IN_FLIGHT,
    pause_seconds: float = 0,
) -> None:
    """Publish the messages, and wait until RabbitMQ has confirmed them all."""
    connection = await aio_pika.connect(amqp_url)
    async with connection:
        channel = await connection.channel()
        exchange = await channel.get_exchange(exchange_name, ensure=False)
        pending: set[asyncio.Task[object]] = set()
        for message in messages:
            pending.add(asyncio.create_task(exchange.publish(message, routing_key)))
            await asyncio.sleep(pause_seconds)
            if len(pending) >= in_flight:
                _, pending = await asyncio.wait(pending, return_when=asyncio.FIRST_COMPLETED)
        await asyncio.gather(*pending)


def user(amqp_url: str) -> str:
    """Return the broker user of an address. The publishers must contain it (rule 61)."""
    return unquote(urlsplit(amqp_url).username or "guest")


def reply_queue(amqp_url: str) -> str:
    """Return the name of the queue for replies. The relay refuses one that does not begin with the sender's name."""
    return f"{user(amqp_url)}.bench"


def _message(kind: str, no: int, body: bytes, sender: str, reply_to: str | None) -> aio_pika.Message:
    return aio_pika.Message(
        body, message_id=f"bench-{time.time_ns()}-{no}", type=kind, content_type=ASAP if kind == FILE_KIND else JSON,
        timestamp=datetime.now(UTC), app_id="bench", user_id=sender,
        reply_to=reply_to, delivery_mode=aio_pika.DeliveryMode.PERSISTENT,
    )  # fmt: skip
