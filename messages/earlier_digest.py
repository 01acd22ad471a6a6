"""Parse a row of the administrators' digest email that is a plain sentence, as releases up to 0.4.0 wrote it."""

import re

_BEGINS_WITH_ID = re.compile(r"(\S+)([,:]) (.+)|(\S+)")
_BY_USER = re.compile(r"\bby ([^\s,]+)")


def parse_digest_row(sentence: str) -> dict[str, str]:
    """Return the fields of ``handlers.digest.DigestEntry`` that give this sentence.

    For example, "r-17, submitted by u-4 today" has the ``reference`` "r-17", the ``separator`` ",", the user ID "u-4" in
    ``by``, and the ``text`` "submitted by {by} today". A sentence of one word is only a reference.
    """
    fields = {"text": sentence, "reference": "", "by": ""}
    if match := _BEGINS_WITH_ID.fullmatch(sentence):
        fields |= {"reference": match[1] or match[4], "separator": match[2] or "", "text": match[3] or ""}
    if user := _BY_USER.search(fields["text"]):
        fields |= {"by": user[1], "text": _BY_USER.sub("by {by}", fields["text"], count=1)}
    return fields
