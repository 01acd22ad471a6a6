"""The rows of the administrators' lists of possible patient matches and of marijuana cards. They identify no patient."""

from typing import Literal

from messages.history_report import Shown
from messages.message import Timestamp


class ListedProposal(Shown):
    """A possible patient match or mix-up, without the people's data (rule 117).

    To get that data, send ``patient.proposals_listed`` with this ``no`` as ``only``.
    """

    no: int
    kind: Literal["merge", "tell_apart"]
    state: str
    found_at: Timestamp
    evidence: tuple[str, ...]
    decided_at: Timestamp | None = None
    decided_by: str | None = None


class ListedCards(Shown):
    """The newest list of medical marijuana cards (rule 101). ``cards`` is how many of its ``total`` have arrived.

    ``unlisted`` counts the cards that are valid today but appear only on earlier lists. A list that was sent as
    ``card.roster_received`` has no ``total``, ``administrator`` or ``source``.
    """

    as_of: Timestamp
    loaded_at: Timestamp
    cards: int
    unlisted: int
    total: int | None = None
    administrator: str | None = None
    source: str | None = None
