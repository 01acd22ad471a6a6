"""Read a row of the administrators' digest that is only a sentence, as releases up to 0.4.0 and their sections wrote it."""

from __future__ import annotations

import re

_BEGINS_WITH_ID = re.compile(r"(\S+)([,:]) (.+)|(\S+)")
_BY_USER = re.compile(r"\bby ([^\s,]+)")


def fields_of_row(sentence: str) -> dict[str, str]:
    """Return the fields of ``handlers.digest.Entry`` that give this sentence."""
    fields = {"text": sentence, "reference": "", "by": ""}
    if parts := _BEGINS_WITH_ID.fullmatch(sentence):
        fields |= {"reference": parts[1] or parts[4], "separator": parts[2] or "", "text": parts[3] or ""}
    if user := _BY_USER.search(fields["text"]):
        fields |= {"by": user[1], "text": _BY_USER.sub("by {by}", fields["text"], count=1)}
    return fields
