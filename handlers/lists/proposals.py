"""Define the administrators' lists of proposals to merge or separate patients. They contain no names (rule 117)."""

import json
from collections.abc import Sequence

from handlers.context import AnyContext
from handlers.lists import owners
from handlers.lists.reading import newest_first, row_to_model
from messages.lists.patients import ListedProposal
from store.contract import Row


@newest_first(owners.administrator, page=25, query="lists_patients.open", values=lambda _: {"is_mix": 1})
async def mixed_patients(_: AnyContext, rows: Sequence[Row]) -> Sequence[ListedProposal]:
    """Possible patient mix-ups that are pending review."""
    return [_describe_proposal(row) for row in rows]


@newest_first(owners.administrator, page=25, query="proposals.current_first", values=lambda _: {"has_mix_ups": 0})
async def duplicate_patients(_: AnyContext, rows: Sequence[Row]) -> Sequence[ListedProposal]:
    """Possible patient matches that are pending review: those with a current prescription first, and then the most likely."""
    return [_describe_proposal(row) for row in rows]


@newest_first(owners.administrator, page=25, query="lists_patients.decided")
async def decided_proposals(_: AnyContext, rows: Sequence[Row]) -> Sequence[ListedProposal]:
    """Decisions to merge or separate patient records, newest first."""
    return [_describe_proposal(row) for row in rows]


def _describe_proposal(row: Row) -> ListedProposal:
    """Return a proposal without the details of its evidence, such as a prescription number. The details follow a colon."""
    evidence_types = [item.partition(":")[0] for item in json.loads(row["evidence"])]
    evidence = tuple(dict.fromkeys(evidence_types))
    blanked_fields = {"decided_at": None, "decided_by": None} if row["state"] == "open" else {}
    return row_to_model(
        ListedProposal, row, kind="merge" if row["other_id"] else "tell_apart", evidence=evidence, **blanked_fields
    )
