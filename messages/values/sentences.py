"""Format values for use in sentences, consistently across error messages, reports, pages and emails."""

from collections.abc import Sequence


def join_with_and(names: Sequence[str]) -> str:
    """Return names as a part of a sentence: "A, B and C"."""
    return " and ".join(filter(None, (", ".join(names[:-1]), *names[-1:])))


def format_full_name(first_name: str, last_name: str) -> str:
    """Return a person's name. Somebody with one name has FNU ("first name unknown") as the first, as on US documents."""
    return last_name if first_name.upper() == "FNU" else f"{first_name} {last_name}"
