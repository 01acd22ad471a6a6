"""Work out which email a bounce is about, and since when its address has been failing. The bounce says neither.

For example, we email an address on Monday and on Wednesday, and a bounce arrives on Thursday. We assume that it is about
Wednesday's email (``attempted_at``), and that Monday's was delivered. So the address had worked until then: this failure is an
*onset*, and the address is ``failing_since`` Wednesday. If Friday's email bounces too, it is still failing since Wednesday.

Every list of failures or times in this module begins with the newest.
"""

from collections.abc import Sequence
from datetime import datetime, timedelta
from typing import Final

from handlers.operations.bounce_waves import BOUNCE_DELAY_MAX, WAVE_MEMORY
from messages.message import normalize_address
from store.contract import Transaction
from store.messaging import mail_failures
from store.messaging.bounces import Bounce, SuppressedAddress
from store.messaging.mail_failures import Failure, Onset

HISTORY_MAX: Final = 200
"""Few addresses get this many emails in the two days for which they must keep failing."""
CLOCK_TOLERANCE: Final = timedelta(minutes=1)
"""A bounce has another machine's time, in whole seconds, so it can seem older than its email."""
DORMANT_AFTER: Final = timedelta(days=120)
"""An address that is in use gets at least the quarterly password reminders."""


async def build_failure(
    tx: Transaction,
    bounce: Bounce,
    earlier: Sequence[Failure],
    suppression: SuppressedAddress | None,
    *,
    is_amid_deliveries: bool,
) -> Failure:
    """Return the failure to store for a bounce or rejection, given the ``earlier`` failures of its address."""
    address_key = normalize_address(bounce.address)
    is_rejection = bounce.seq == 0  # A bounce arrives as a message, but the relay reports a rejection itself.
    sent_times = await mail_failures.list_sent_times(tx, address_key, bounce.at + CLOCK_TOLERANCE, limit=HISTORY_MAX)
    bounced_times = {other.attempted_at for other in earlier if other.attempted_at and not other.is_rejection}
    unbounced_times = [sent_at for sent_at in sent_times if sent_at not in bounced_times]
    attempted_at = bounce.at if is_rejection else _find_bounced_email(bounce.at, unbounced_times, bounced_times)
    tried_at = attempted_at or bounce.at  # A bounce may match none of our emails.
    delivered_at = next((sent_at for sent_at in unbounced_times if sent_at < tried_at), None)
    failing_since = _find_failing_since(bounce, earlier, suppression, delivered_at)
    return Failure(
        address_key,
        bounce.status or "",
        is_rejection=is_rejection,
        is_amid_deliveries=is_amid_deliveries,
        failed_at=bounce.at,
        attempted_at=attempted_at,
        failing_since=failing_since or tried_at,
        onset=None if failing_since else _classify_onset(delivered_at, tried_at),
    )


def _find_failing_since(
    bounce: Bounce, earlier: Sequence[Failure], suppression: SuppressedAddress | None, delivered_at: datetime | None
) -> datetime | None:
    """Return since when the address has been failing, or None if it had worked until this bounce."""
    if earlier and (suppression or _is_still_failing(earlier[0], delivered_at, bounce.at)):
        return earlier[0].failing_since
    if suppression:  # Releases before 0.8.0 stored no failures.
        return suppression.bounced_at
    return None


def _find_bounced_email(
    bounced_at: datetime, unbounced_times: Sequence[datetime], bounced_times: set[datetime]
) -> datetime | None:
    """Return when the email that a bounce is about was sent. The message does not say, so we assume that it is the newest."""
    newest_at = max([*unbounced_times, *bounced_times], default=None)
    if newest_at is None or newest_at <= bounced_at - BOUNCE_DELAY_MAX:
        return None
    # Each of several emails that were sent together gets its own bounce. An older email was probably delivered.
    if unbounced_times and unbounced_times[0] >= newest_at - CLOCK_TOLERANCE:
        return unbounced_times[0]
    return newest_at


def _is_still_failing(previous: Failure, delivered_at: datetime | None, failed_at: datetime) -> bool:
    """Return whether a failure continues the previous one, because nothing shows that the address worked in between."""
    has_recovered = previous.cause == "recovered"
    was_in_old_wave = previous.cause is not None and previous.failed_at < failed_at - WAVE_MEMORY
    previous_tried_at = previous.attempted_at or previous.failed_at
    has_received_since = delivered_at is not None and delivered_at > previous_tried_at
    return not (has_recovered or was_in_old_wave or has_received_since)


def _classify_onset(delivered_at: datetime | None, tried_at: datetime) -> Onset:
    if delivered_at is None:
        return "untried"
    return "dormant" if delivered_at < tried_at - DORMANT_AFTER else "working"
