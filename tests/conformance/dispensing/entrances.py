"""Send the same records in a file, in a JSON list or one by one, and read the replies and lists as a gateway does."""

from datetime import date, timedelta
from random import Random

from messages.codec import Limits, decode
from messages.dispensation import DispensationFileSubmitted, DispensationListRequested
from messages.encoding import build_message, encode
from messages.envelope import Envelope
from messages.record_layout import JSON_NAMES
from tests.helpers.pharmacy_files import PHARMACY, file
from tests.helpers.reporting_month import ReportingMonth

ENTRANCES = ("file", "list", "single")
_STATUSES = {"00": "new", "01": "revise", "02": "void"}
_COUNTS, _DATES = ("DSP04", "DSP06", "DSP10", "DSP13"), ("PAT18", "DSP03", "DSP05", "DSP17")


def invent_patient(number):
    """Return a patient who resembles no other number's."""
    born_on = date(1977, 1, 1) + timedelta(days=11 * number)
    last_name = "".join(Random(number).sample("BDFGJLNPRSTV", 8))
    return {"PAT07": last_name, "PAT12": f"{number + 1} {last_name} ST", "PAT18": f"{born_on:%Y%m%d}"}


def as_json(record, pharmacy):
    """Return a file's record as a gateway would convert it, with all of its mistakes."""
    body = {}
    for field, text in (PHARMACY | pharmacy | dict(record.values)).items():
        *parents, name = JSON_NAMES[field].split(".")
        part = body.setdefault(parents[0], {}) if parents else body
        if field in _COUNTS and text.isdigit():
            part[name] = int(text)
        elif field in _DATES and text.isdigit():
            part[name] = f"{text[:4]}-{text[4:6]}-{text[6:]}"
        elif text:
            part[name] = _STATUSES.get(text, text) if field == "DSP01" else text
    return body


def through_client(kind, fields):
    """Return the message that the workers get if the Python client is given these fields."""
    body, _ = encode(build_message(kind, fields))
    return decode(Envelope("id", kind, "gateway", body), Limits())


class Gateway(ReportingMonth):
    """A bench whose pharmacy reports through the sender "gateway"."""

    async def submit(self, entrance, *records, damage=bytes, **pharmacy):
        """Send some records a minute later. Return the replies."""
        self.now += timedelta(minutes=1)
        transaction, bodies = f"G{self.seq}", [as_json(record, pharmacy) for record in records]
        if entrance == "file":
            made_at = self.now.astimezone(self.programme.policy.zone)
            messages = [
                DispensationFileSubmitted(
                    body=damage(file(transaction, *records, created_at=made_at, version="5.0", **pharmacy))
                )
            ]
        elif entrance == "list":
            messages = [
                through_client("dispensation.records_submitted", {"transaction": transaction, "records": bodies})
            ]
        else:
            messages = [through_client("dispensation.record_submitted", body) for body in bodies]
        return [await self.send(message, sender="gateway") for message in messages]

    async def read(self, name, **fields):
        """Return all items of one of the sender's lists, as JSON."""
        items, after = [], None
        while True:
            page = (
                await self.send(DispensationListRequested(list=name, after=after, **fields), sender="gateway")
            ).result
            items += page["items"]
            if not (after := page.get("next")):
                return items
