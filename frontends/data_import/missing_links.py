"""Finish the import of delegates: tell the operator which links of earlier imports the files lack (rule 130)."""

from dataclasses import dataclass
from pathlib import Path

from frontends.command_support.terminal import print_stderr
from frontends.data_import.refused import MissingRows
from frontends.data_import.sending import BatchSender, send_import_message
from messages.import_ import ROWS_MAX, ImportDelegates, ImportedRows


@dataclass(frozen=True, slots=True)
class MissingLinks:
    """How many links the files lack, and the file that lists them."""

    count: int = 0
    file: Path | None = None


async def report_missing_links(sender: BatchSender, output: MissingRows, *, has_rejected_rows: bool) -> MissingLinks:
    """List the imported links that are still in effect, but were not in the batches of this run."""
    question = ImportDelegates(rows=(), missing_since_seq=sender.started_seq)
    answer = await send_import_message(sender.publisher, question, sender.timeout_seconds)
    links = ImportedRows.model_validate(answer.result).missing_links
    if not links:
        return MissingLinks()
    file = output.write(("delegate_id", "supervisor_id"), [(link.delegate_id, link.supervisor_id) for link in links])
    print_stderr(
        "warning: Delegate relationships from earlier imports that are missing from these files: "
        f"{'at least ' if len(links) == ROWS_MAX else ''}{len(links):,}. They still grant access. If the files are a complete "
        f"extract, have these relationships removed in the portal. They are listed in {file}."
        f"{' Some may be among the rejected rows, so correct those first.' if has_rejected_rows else ''}"
    )
    return MissingLinks(len(links), file)
