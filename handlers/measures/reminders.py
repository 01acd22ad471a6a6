"""State why the quarterly statistics are sent without a check."""

from handlers.reminders import exempt_from_check

exempt_from_check("review.quarter_figures", because="It describes a quarter that has ended, and asks for nothing.")
