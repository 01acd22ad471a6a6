"""Match an event's name against a subscriber's pattern, as RabbitMQ's topic exchange does."""


def matches_event(pattern: str, kind: str) -> bool:
    """Return whether the pattern selects this event. ``*`` stands for one word, and ``#`` for any number of words."""
    words = kind.split(".")
    matched_counts = {0}  # How many words the pattern so far can stand for.
    for part in pattern.split("."):
        if part == "#" and matched_counts:
            matched_counts = set(range(min(matched_counts), len(words) + 1))
        else:
            matched_counts = {n + 1 for n, word in enumerate(words) if n in matched_counts and part in ("*", word)}
    return len(words) in matched_counts
