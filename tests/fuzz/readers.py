"""What must hold for any bytes that the readers of tables, workbooks and returned emails get."""

import io
import tempfile
import zipfile
from contextlib import redirect_stderr, suppress
from pathlib import Path

from frontends.data_import.fills import FillReader
from handlers.program.policy import Policy
from messages.errors import Invalid, Permanent
from messages.files.archives import ArchiveLimits
from messages.files.table_files import open_table
from messages.files.tables import Layout
from messages.sheets.column_map import ColumnMap
from notifier.delivery_reports import Failure, parse_delivery_report
from notifier.mailboxes import Mailbox

_TESTS = Path(__file__).parents[1]
_LAYOUTS = (
    Layout("people", ("name", "zip_code"), ("born", "amount")),
    Layout("products", ("ndc", "name"), ("form",), is_row_a_line=True),
)
_PEOPLE = 'Title\nname,zip_code,born\n"Roe, Jr.",="06103",3/4/1970\n"two\nlines",06901,\nPeña,06103,1970-01-31\n'
_FILLS = (
    "dispenser.dea,prescription_number,written_on,filled_on,fill_number,quantity,days_supply,product_id,patient.last_name,"
    "patient.first_name,patient.date_of_birth,patient.gender,patient.zip,patient.species,patient.animal_name,prescriber.dea,"
    "status,partial_fill,as_is,extracted_at,exemption,ingredients\n"
    "BX1234563,RX1,5/1/2020,5/2/2020,0,30,15,00093005801,Alder,Robin,2/14/1980,F,06103,01,,AS1234563,new,00,,,,\n"
    "BX1234563,RX2,2020-05-01,2020-05-02,1,7.5,5,99999999999,Alder,Robin,1980-02-14,U,6103,02,Rex,AS1234563,revise,01,true,"
    '2020-06-01T10:00,,"[{""product_id"": ""00093005801"", ""quantity"": 2}]"\n'
)
_REPORT = (_TESTS / "unit" / "notifier" / "reports" / "postfix_unknown_user.eml").read_bytes()
with zipfile.ZipFile(_TESTS / "samples" / "tables" / "saved-by-libreoffice.xlsx") as _book:
    _PARTS = {name: _book.read(name) for name in _book.namelist() if "docProps" not in name and "theme" not in name}

TABLES = (_PEOPLE.encode(), _PEOPLE.replace(",", "\t").encode("utf-16"), b'sep=|\nndc|name|form\n1|5" pad|PAD\r\n')
FILLS = (_FILLS.encode(),)
WORKBOOKS = (b"\0".join(_PARTS.values()),)
MAILS = (_REPORT, (b"From MAILER-DAEMON Fri Dec 25 20:50:10 2026\n" + _REPORT + b"\n") * 2)


def read_table(body):
    """The file is refused, or its rows come in order and have a cell for each column."""
    with suppress(Permanent), open_table(io.BytesIO(body), _LAYOUTS, ArchiveLimits(10_000_000)) as found:
        last = found.table.header_line
        for row in found.table:
            assert row.line > last
            assert len(row.cells) == len(found.table.layout.columns)
            last = row.line


def read_workbook(body):
    """The same for a workbook's parts, which zero bytes separate. In a packed one, damage would only fail the checksum."""
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w") as archive:
        for name, part in zip(_PARTS, body.split(b"\0"), strict=False):
            archive.writestr(name, part)
    read_table(packed.getvalue())


def read_fills(body):
    """A dry run refuses the file, or gives batches that can be sent."""
    reader = FillReader(ColumnMap(), Policy(), checks_rows=True)
    with tempfile.NamedTemporaryFile() as file, suppress(Permanent), redirect_stderr(io.StringIO()):
        file.write(body)
        file.flush()
        reader.survey(Path(file.name))
        for batch in reader.batches(Path(file.name)):
            assert all(reason for _, reason in batch.refused)
            if batch.message is not None:
                type(batch.message).model_validate_json(batch.message.model_dump_json())


def read_mails(body):
    """The emails cover the file without a gap, so deleting one touches no other, and each gets a verdict."""
    end = 0
    for mail in Mailbox(io.BytesIO(body)).mails():
        assert mail.span.start == end < mail.span.stop
        end = mail.span.stop
        for found in parse_delivery_report(mail.beginning) or ():
            assert isinstance(found, Failure | Invalid)
            if isinstance(found, Failure):
                assert found.bounced.model_validate_json(found.bounced.model_dump_json()) == found.bounced
    assert end == len(body) or not body.removeprefix(b"\xef\xbb\xbf").strip(b" \t\r\n\v\f\xef\xbb\xbf")
