"""Suggest the right name for a misspelled one in the settings or the roles file."""

from collections.abc import Iterable
from difflib import get_close_matches


def suggest_name(name: str, right_names: Iterable[str], *, similarity_min: float = 0.6) -> str:
    """Return a question to append to a sentence, such as `` Did you mean smtp_port?``, or nothing if no name is near."""
    by_lowercase = {right_name.lower(): right_name for right_name in right_names}
    nearest = get_close_matches(name.lower(), by_lowercase, n=1, cutoff=similarity_min)
    return f" Did you mean {by_lowercase[nearest[0]]}?" if nearest else ""
