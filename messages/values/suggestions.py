"""Find the names that somebody may have meant by an unknown one."""

import re
from collections.abc import Collection
from difflib import SequenceMatcher, get_close_matches

_SUGGESTIONS_MAX = 12
"""A longer list helps no more than the list of all names."""
_GUESS_CHARS_MAX = 100
_GUESS_WORDS_MAX = 5
"""Each word is compared with those of all names, and anyone can send a guess to the HTTP API."""
_TYPO_SIMILARITY = 0.9
_WORD_SIMILARITY = 0.85
_STEM_CHARS = 5
_OUR_WORDS = {"search": "history requested", "prescription": "dispensation record", "pharmacy": "dispenser"}
"""The words that our names have for common ones."""


def suggest_names(guess: str, names: Collection[str]) -> list[str]:
    """Return the name that the guess misspells, or else the names that share the most words with it."""
    guess = guess[:_GUESS_CHARS_MAX].lower()
    if misspelled := get_close_matches(guess, names, n=1, cutoff=_TYPO_SIMILARITY):
        return misspelled
    translated = " ".join(_OUR_WORDS.get(word, word) for word in _split_words(guess))
    shared_counts = {name: _count_shared_words(translated, name) for name in names}
    highest_count = max(shared_counts.values(), default=0)
    if not highest_count:
        return get_close_matches(guess, names, cutoff=0.7)
    best = [name for name, count in shared_counts.items() if count == highest_count]
    if len(best) > _SUGGESTIONS_MAX:
        best = [name for name in best if name.partition(".")[0] == guess.partition(".")[0]] or best
    return best if len(best) <= _SUGGESTIONS_MAX else get_close_matches(guess, best, cutoff=0)


def advise_on_name(guess: str, names: Collection[str], *, listed_by: str) -> str:
    """Return the sentences that lead from an unknown name to the right one. ``listed_by`` is the command that lists all."""
    return f"{ask_if_meant(suggest_names(guess, names))} Run `{listed_by}` to see all names.".lstrip()


def ask_if_meant(names: Collection[str]) -> str:
    """Return the question that offers these names, or an empty text if there are none."""
    if not names:
        return ""
    *others, last = names
    return f"Did you mean {', '.join(others)} or {last}?" if others else f"Did you mean {last}?"


def _count_shared_words(guess: str, name: str) -> int:
    words = _split_words(name)
    guessed_words = _split_words(guess)[:_GUESS_WORDS_MAX]
    return sum(any(_is_same_word(guessed, word) for word in words) for guessed in guessed_words)


def _split_words(name: str) -> list[str]:
    return re.findall(r"[a-z0-9]+", name)


def _is_same_word(first: str, second: str) -> bool:
    """Return whether two words differ only in their ending or by a typo, as "expiry" and "expiring" do."""
    return first[:_STEM_CHARS] == second[:_STEM_CHARS] or SequenceMatcher(a=first, b=second).ratio() >= _WORD_SIMILARITY
