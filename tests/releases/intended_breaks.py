"""List what a release documented and today's code no longer offers, or now requires.

Each entry needs an upgrade step in the changelog. It is the beginning of a line that a test reports, up to the end of a word,
so ``command pmp pause`` covers the command with all its flags. Names that databases store cannot be listed.
"""

import re

INTENDED_BREAKS = (
    "setting PMP_LEGACY_PUBLISHERS",
    "python workers.client.SealingKey.seal needs",
    "python handlers.secrets.SealingKey",
    "python handlers.history.sealing",
    "python workers.history_client.A",
    "command pmp patients told-apart",
    "section new-tickets",
    "section overdue-tickets",
    "section unanswered-critical-and-high-tickets",
)

_STORED = ("write ", "sweep ", "outbox key ")


def without_intended(breaks, intended=INTENDED_BREAKS):
    """Return the breaks that no entry covers, in order."""
    patterns = [re.compile(rf"{re.escape(entry)}(?![\w-])") for entry in intended]
    return sorted(line for line in breaks if line.startswith(_STORED) or not any(one.match(line) for one in patterns))
