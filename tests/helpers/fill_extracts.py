"""Pass a vendor's extract of fills through the reader and the handler, without the command."""

from datetime import UTC, datetime

from frontends.data_import._asap_fills import open_asap_files
from frontends.data_import.fills import FillReader
from frontends.data_import.refused import RefusedRows
from handlers.program.policy import Policy
from messages.dispensation import DispensationFileSubmitted
from messages.import_ import ImportedRows
from messages.sheets.column_map import ColumnMap
from tests.helpers import asap_files
from tests.helpers.asap_writer import write_transaction
from tests.helpers.databases import rows
from tests.helpers.histories import OFFICE, SearchOffice

MADE = datetime(2026, 6, 10, 12, tzinfo=UTC)
HEADER = (
    "dispenser.dea,prescription_number,written_on,filled_on,fill_number,quantity,days_supply,product_id,"
    "patient.last_name,patient.first_name,patient.date_of_birth,patient.gender,patient.zip,prescriber.dea,payment_type"
)
ROW = "BX1234563,RX1,5/1/2026,5/2/2026,0,30,15,00093005801,Alder,Robin,2/14/1980,F,06103,AS1234563,4"


def fill(number="RX1", ingredients=(), **changes):
    days = {"DSP03": "20260501", "DSP05": "20260502", "DSP17": "20260503"}
    return asap_files.record(days | {"DSP02": number} | changes, ingredients)


def asap(*fills, made=MADE, number="OLD", version="4.2", pharmacy=asap_files.PHARMACY, **more):
    return write_transaction(version, number, made.astimezone(Policy().zone), [(pharmacy, fills)], **more)


class Switch:
    """Reads files as the command does, and hands their batches to the handler."""

    def __init__(self, store, folder, programme=OFFICE):
        self.store, self.folder, self.office = store, folder, SearchOffice(store, programme)
        self.refused = RefusedRows(folder, "fills")

    async def imports(self, content, column_map=None, **options):
        """Return how many rows were stored and repeated, and the line and column of each refusal."""
        file = self.folder / "extract"
        file.write_bytes(content.encode() if isinstance(content, str) else content)
        with file.open("rb") as stream, open_asap_files(stream) as members:
            if not members:  # A table has no time of its own.
                options.setdefault("extracted_at", datetime(2026, 6, 1, tzinfo=UTC))
        reader = FillReader(column_map or ColumnMap(), Policy(), **options)
        reader.survey(file)
        stored, repeated, refused = 0, 0, []
        for batch in reader.batches(file):
            wrong = list(batch.refused)
            if batch.message:
                result = ImportedRows.model_validate((await self.office.send(batch.message)).result)
                stored, repeated = stored + result.stored, repeated + result.repeated
                wrong += [(batch.origins[one.row], batch.reason(one.field, one.text)) for one in result.refused]
            self.refused.add(batch, wrong)
            refused += [(origin.line, reason.partition(":")[0]) for origin, reason in wrong]
        return stored, repeated, sorted(refused)

    async def sends(self, body):
        return await self.office.send(DispensationFileSubmitted(body=body))

    async def fills(self, columns):
        return await rows(self.store, f"SELECT {columns} FROM dispensations ORDER BY prescription_number")
