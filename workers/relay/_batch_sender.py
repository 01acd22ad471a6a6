"""Send one batch of leased emails over several connections, until it is done, its time is up or an urgent email is due.

An email is *handed over* just before the final SMTP step, so that after a crash we know which emails may have been sent. However
the batch ends, each notice is either *settled*, which stores its result, or *released*, which makes it due again.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass
from datetime import timedelta
from functools import partial

from messages.errors import MailerMisconfigured, Transient
from notifier.transport import Transport
from store.messaging.mail_order import build_waiting_outcome
from workers.relay._mail_content import MailContent
from workers.relay._mail_results import ResultRecorder
from workers.relay._retries import RetryRules
from workers.relay.address_lines import Email
from workers.relay.handover_log import HandoverLog, LeaseLost
from workers.relay.mail_batch import Batch
from workers.relay.reminders import is_reminder
from workers.relay.throttling import Throttle

_URGENT_POLL_SECONDS = 0.05
"""How often a relay that is sending polls for urgent emails."""
_LAST_CHANCE = timedelta(hours=1)
"""This close to its deadline, an email stops waiting for an earlier one. Arriving out of order is better than not at all."""


@dataclass(frozen=True, slots=True)
class BatchSender:
    """Sends one batch."""

    batch: Batch
    content: MailContent
    transport: Transport
    throttle: Throttle
    handovers: HandoverLog
    results: ResultRecorder
    retries: RetryRules
    is_urgent_due: Callable[[], Awaitable[bool]]
    """Asks the outbox whether an urgent email waits outside this batch."""

    async def run(self) -> None:
        """Send the batch, and wait until all results are committed. A failure is raised only after the other sends have ended.

        Raises:
            StoreAway: the leases end by themselves.
            MailerMisconfigured: the login, TLS or the sender address is wrong.
        """
        renewing = asyncio.create_task(self.handovers.keep_renewing_leases())
        try:
            failures = await asyncio.gather(self._run_senders(), self._yield_to_urgent(), return_exceptions=True)
            await self.results.judge_addresses(self.batch)
        except asyncio.CancelledError, Exception:
            with suppress(Transient):
                await self._close(renewing)
            raise
        await self._close(renewing)
        _raise_first(failures)
        if self.batch.is_misconfigured:
            raise MailerMisconfigured(
                "The mail server rejected the credentials, the TLS connection or the sender address. "
                "Run `pmp outbox list` for details. If the password has changed, restart this process with the new one."
            )

    async def _close(self, renewing: asyncio.Task[None]) -> None:
        renewing.cancel()
        self.handovers.release(notice.no for email in self.batch.list_unsettled() for notice in email)
        await self.handovers.written()

    async def _yield_to_urgent(self) -> None:
        """Stop the batch when an urgent email is due. The next batch begins with it."""
        batch = self.batch
        while batch.has_remaining():
            with suppress(TimeoutError):
                async with asyncio.timeout(_URGENT_POLL_SECONDS):
                    await batch.nothing_to_start.wait()
                    return
            is_urgent_next = batch.can_start_now() and batch.lines.is_urgent(batch.waiting[0])
            if batch.has_remaining() and not is_urgent_next:
                with suppress(Transient):  # The next handover mark will notice the outage, too.
                    if await self.is_urgent_due():
                        batch.stop()

    async def _run_senders(self) -> None:
        sender_count = min(self.throttle.most, len(self.batch.waiting))
        failures = await asyncio.gather(*(self._run_sender() for _ in range(sender_count)), return_exceptions=True)
        self.batch.nothing_to_start.set()
        _raise_first(failures)

    async def _run_sender(self) -> None:
        """Send emails from the batch, one after another. Several of these tasks run concurrently."""
        batch = self.batch
        while batch.can_start_now():
            if self.throttle.is_full:
                await batch.until_send_finishes()
                continue
            email = batch.waiting.popleft()
            try:
                if current_email := await self._update_reminders(email):
                    await self._send(current_email)
                batch.finish(email, postponed=self._postpone_later_emails(email))
            except Transient:
                batch.stop()  # The store is unavailable.
                raise
            finally:
                batch.send_finished.set()

    async def _update_reminders(self, email: Email) -> Email:
        """Return the parts of an email that are true now, with current facts. Settle the other parts."""
        if not any(is_reminder(notice) for notice in email):
            return email
        with self.throttle.preparing():
            try:
                checked = await self.content.update_reminders(email)
            except Transient:
                self.handovers.release(notice.no for notice in email)
                raise
        for outcome in checked.withheld:
            self.handovers.settle(outcome)
        return checked.to_send

    async def _send(self, email: Email) -> None:
        """Render and send one email. If a combined email cannot be rendered, send its notices separately."""
        try:
            mail = self.content.render(email)
        except Exception as error:  # noqa: BLE001 - one template or row must not stop the other emails
            if len(email) > 1:
                for notice in email:
                    await self._send([notice])
            else:
                self.results.record_render_failure(email[0], error)
            return
        try:
            with self.throttle.sending():
                sent = await self.transport.send(mail, partial(self._mark_handed_over, email))
        except (LeaseLost, Transient) as error:
            self.handovers.release([notice.no for notice in email])
            if isinstance(error, Transient):
                raise
        except Exception as error:  # noqa: BLE001 - a bug: try once more at most, then hold it
            for notice in email:
                self.results.record_sending_error(notice, error)
        else:
            # No ``await`` in between: the result must be stored with the connection's next mark, or before it.
            self.results.record(email, sent, self.batch)

    async def _mark_handed_over(self, email: Email) -> None:
        marks = [self.handovers.mark(notice.no) for notice in email]
        await (marks[0] if len(marks) == 1 else asyncio.gather(*marks))  # A single mark needs no extra task.

    def _postpone_later_emails(self, email: Email) -> list[Email]:
        """If an email will be tried again, make the later ones to its address due at the same time. Return those."""
        retry_at = self.handovers.find_retry_time(notice.no for notice in email)
        if retry_at is None:
            return []
        postponed = []
        for later_email in self.batch.lines.list_behind(email):
            if retry_at + _LAST_CHANCE <= min(map(self.retries.compute_deadline, later_email)):
                postponed.append(later_email)
                for notice in later_email:
                    self.handovers.settle(build_waiting_outcome(notice, retry_at))
        return postponed


def _raise_first(results: Iterable[BaseException | None]) -> None:
    for result in results:
        if result is not None:
            raise result
