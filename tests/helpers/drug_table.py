"""Fill the drug table directly, and read the drugs of a file."""

from dataclasses import replace

from handlers.drugs.table import DrugFiles
from messages.values.identifiers import NDC_DIGITS
from store.contract import format_db_timestamp
from store.dispensing.drugs import PACKAGE_DIGITS, DrugEntry, encode_entry
from store.dispensing.program_numbers import request_check_of_programs
from store.reviews.treatments import request_recount


async def put_drugs(tx, drugs, *, now):
    """Store drugs as an operator's entries, and have all patients counted again."""
    loaded_at = format_db_timestamp(now)
    await tx.insert_all("drugs.put", [encode_entry(DrugEntry(drug, "operator", loaded_at)) for drug in drugs])
    await request_recount(tx)
    await request_check_of_programs(tx)


def read_drugs(lines, known=None, *, ndc_digits=NDC_DIGITS):
    """Yield the monitored drugs of a file. A package counts only if its product is in ``known``."""
    files, known = DrugFiles(ndc_digits), known or {}
    files.read(lines)
    yield from files.products.values()
    yield from files.bulk.products.values() if files.bulk else ()
    yield from files.corrections.values()
    for ndc in sorted(files.packages):
        if product := known.get(ndc[:-PACKAGE_DIGITS]):
            yield replace(product, ndc=ndc)
