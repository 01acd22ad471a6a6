"""Decide what becomes of a submission whose transaction number its sender has used before (rule 48, check F11).

A sender gives each submission a *transaction number*, which is used up once any part of the submission has taken effect. For
example, a chain sends file 1001 for pharmacies A and B. A's records are stored, but B is not registered yet.

* The chain sends the same file again as 1001. A is *settled*, because its records were processed, so only B's records remain.
* The chain sends the next day's records as 1001 too. That file fails as a whole. Its pharmacies and records are *salvaged*: none
  of them is stored as a fill, but they show what the chain still has to send under a new number.

Had nothing of the first file taken effect, 1001 would still be free, and either file would be processed as a first attempt.
"""

import json
from dataclasses import replace

from handlers.context import AnyContext
from handlers.dispensing.checks.differing import outline_fill
from handlers.dispensing.checks.parsing import ParsedSubmission
from handlers.dispensing.checks.salvage import SalvagedFile, SalvagedPharmacy
from handlers.dispensing.intake._resent_files import ResentFile
from messages.asap.report import FileReport
from messages.asap.validation_errors import ErrorCollector, Finding
from store.dispensing.failed_files import AwaitedRecord
from store.dispensing.submissions import EarlierSubmission


async def compare_with_earlier(
    context: AnyContext, submission: ParsedSubmission, earlier: EarlierSubmission | None, body_bytes: int
) -> tuple[ParsedSubmission, ResentFile]:
    """Return what remains to be processed, and what the earlier submission has settled."""
    # A void repeats the number of the submission that it cancels, and a test file or a failed one stores nothing.
    needs_own_number = submission.report.form in ("records", "zero_report")
    if earlier is None or not earlier.is_used or not needs_own_number:
        return submission, ResentFile()
    if not any(earlier.is_same(digest, submission.created_at, body_bytes) for digest in submission.digests):
        return _fail_for_used_number(submission), ResentFile()
    resent = await ResentFile.compare(context, submission, earlier.seq, json.loads(earlier.report))
    return resent.settled.drop_settled(submission), resent


def _fail_for_used_number(submission: ParsedSubmission) -> ParsedSubmission:
    """Return the submission as failed, because another one has its number (check F11)."""
    errors = ErrorCollector(submission.rules)
    errors.note(Finding("F11", "TH02"), line=1)  # TH02 is the transaction number's field, in the first line of a file.
    report = FileReport(
        version=submission.report.version,
        transaction=submission.report.transaction,
        form="failed",
        pharmacies=(),
        faults=tuple(errors.faults),
        faults_total=errors.total,
    )
    return replace(
        submission,
        report=report,
        pharmacies=(),
        zero_reports=(),
        runs=(),
        errors=(),
        patients=(),
        salvaged=_salvage(submission),
    )


def _salvage(submission: ParsedSubmission) -> SalvagedFile:
    """Return the pharmacies and records of a readable submission that fails for its transaction number."""
    pharmacies = [SalvagedPharmacy((pharmacy.dea, pharmacy.npi, pharmacy.ncpdp)) for pharmacy in submission.pharmacies]
    for run in submission.runs:
        for content in run.contents:
            record = AwaitedRecord(content.prescription_number, content.filled_on, run.status, content.quantity)
            pharmacies[run.pharmacy].add(record, outline_fill(content))
            if run.status == "revise":
                pharmacies[run.pharmacy].revision_texts[record] = content.original
    # The runs have only the valid records, so the list is incomplete if any record was invalid.
    return SalvagedFile(pharmacies=pharmacies, is_complete=not submission.errors)
