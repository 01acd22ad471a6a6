"""State why the emails to the program's staff are sent without a check."""

from handlers.reminders import exempt_from_check

exempt_from_check(
    "administrators.digest", because="It is the dated record of one morning, and no later email repeats its news."
)
exempt_from_check(
    "administrators.need", because="It is withheld by `store/messaging/alert_order.py` once its alert has ended."
)
