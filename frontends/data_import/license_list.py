"""Finish the import of a license list: have the workers judge it as a whole, and tell the operator the result (rule 21)."""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import batched

from frontends.command_support.terminal import print_stderr
from frontends.data_import.batches import ReadBatch
from frontends.data_import.sending import BatchSender, send_import_message
from handlers.program.dates import format_count
from handlers.program.expiration_limits import HELD_ACCOUNTS_MIN
from messages.credential import shorten_status
from messages.import_ import ROWS_MAX, FinishedLicenses, ImportLicensesFinished, RejectedLicense
from messages.sheets.cells import parse_identifier


@dataclass
class LicenseListRun:
    """What one run found out about its list."""

    confirmed: int | None = None
    """How many held suspensions the operator confirms."""
    older: int = 0
    """The rows that were ignored, because a more recent status is on file."""
    suspended: int = 0
    """The accounts that were suspended after the last row."""
    held: int = 0
    """The accounts whose suspension or reinstatement is on hold."""

    def __post_init__(self) -> None:
        # This is not a field, because ``--json`` prints the fields.
        self._rejected: list[RejectedLicense] = []

    @property
    def needs_operator(self) -> bool:
        """Return whether many suspensions are on hold, or the operator's confirmation did not match."""
        return self.held >= HELD_ACCOUNTS_MIN or (self.held > 0 and self.confirmed is not None)

    def note_rejections(self, batch: ReadBatch) -> None:
        """Keep the rows of a batch that were rejected for their status, which may be a sanction."""
        for origin, fault in batch.faults:
            if fault.field == "status":
                status = shorten_status(batch.cell_of(origin, "status"))
                with suppress(ValueError):  # Without a valid number, the row is about no account.
                    number = parse_identifier(batch.cell_of(origin, "csp_number"))
                    self._rejected.append(RejectedLicense(csp_number=number, status=status or None))

    async def settle(self, sender: BatchSender) -> None:
        """Report the rejected rows, and let the waiting ones take effect in steps, unless the list is implausible."""
        for batch in batched(self._rejected, ROWS_MAX):
            await self._take_step(sender, ImportLicensesFinished(rejected=batch))
        remaining_to_confirm = self.confirmed
        while True:
            step = await self._take_step(sender, ImportLicensesFinished(confirmed=remaining_to_confirm))
            if not step.has_more:
                break
            if step.is_confirmed:  # The next step must confirm the number that is still on hold after this one.
                remaining_to_confirm = step.held
        for notice in self._list_notices():
            print_stderr(notice)

    async def _take_step(self, sender: BatchSender, message: ImportLicensesFinished) -> FinishedLicenses:
        answer = await send_import_message(sender.publisher, message, sender.timeout_seconds)
        step = FinishedLicenses.model_validate(answer.result)
        self.suspended += step.suspended
        self.held = step.held
        return step

    def _list_notices(self) -> Iterator[str]:
        if self.older:
            yield (
                f"warning: Rows that were ignored because they are undated or older than the status on file: {self.older:,}. "
                "If an earlier list was loaded with a wrong date, repeat this command with an --as-of that is later than "
                "the wrong date."
            )
        if self.suspended:
            yield f"Accounts that were suspended after the whole list was checked: {self.suspended:,}."
        if not self.needs_operator:
            return
        if self.confirmed is not None:
            yield f"--confirm-suspensions is {self.confirmed}, which is not the number of accounts on hold."
        yield (
            f"Changes are on hold for {format_count(self.held, 'account')}, because a license list shows too many "
            "registrations as expired, or ends too many sanctions. If that list is old or wrong, load the current one. "
            "If it is right, run "
            f"`pmp import licenses --confirm-suspensions {self.held} --why TEXT`."
        )


def mark_continued(batches: Iterable[ReadBatch], *, is_last_file: bool) -> Iterator[ReadBatch]:
    """Yield the batches of a file, and tell the workers in each one whether more of the list follows."""
    previous = None
    for batch in batches:
        if previous is not None:
            yield _with_has_more(previous)
        previous = batch
    if previous is not None:
        yield previous if is_last_file else _with_has_more(previous)


def _with_has_more(batch: ReadBatch) -> ReadBatch:
    return replace(batch, message=batch.message and batch.message.model_copy(update={"has_more": True}))
