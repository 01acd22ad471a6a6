"""Explain every error code that a sender can receive, for the API guide.

The codes come from three sources: ``problems.toml``, the ``refusals`` that message models declare, and the validation
checks for pharmacies' files (such as R17).
"""

import re
import tomllib
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from importlib import resources
from itertools import groupby
from types import MappingProxyType

from messages.asap.severities import CHECKS
from messages.errors import Misconfigured
from messages.message import collect_declared, kinds

_OPTIONAL_DETAIL = re.compile(r" \(\{\w+\}\)|: \{found\}")
"""A placeholder in parentheses or after a colon. The sentence is complete without it."""
_PLACEHOLDER_WITH_PREVIOUS_WORD = re.compile(r"(\w+ )?\{\w+\}")
# All checks use the same names, ``found`` and ``expected``, so only the word before a placeholder shows its meaning.
_PLACEHOLDER_BY_PREVIOUS_WORD = {
    "ASAP ": "[version]",
    "by ": "[due date]",
    "call ": "the program office",
    "counted ": "[number]",
    "have ": "[number]",
    "quantity ": "[number]",
    "states ": "[number]",
}


@dataclass(frozen=True, slots=True)
class Problem:
    """One code: why the sender gets it, and what to do."""

    code: str
    topic: str
    cause: str
    remedy: str
    variants: tuple[tuple[str, str], ...] = ()
    """For a check, each cause with its own remedy. ``cause`` and ``remedy`` join them."""


@cache
def problems() -> Mapping[str, Problem]:
    """Return every code with its explanation. Those of one topic are together.

    Raises:
        Misconfigured: a code has two explanations.
    """
    codes_by_topic: dict[str, list[str]] = {}
    by_code: dict[str, Problem] = {}
    for problem in (*_load_catalog_problems(), *_collect_model_problems(), *_collect_check_problems()):
        if by_code.setdefault(problem.code, problem) != problem:
            raise Misconfigured(f"The code {problem.code} is explained twice. Keep the one in messages/problems.toml.")
        codes_by_topic.setdefault(problem.topic, []).append(problem.code)
    return MappingProxyType({code: by_code[code] for codes in codes_by_topic.values() for code in codes})


def list_refusal_codes(kind: str) -> Sequence[Problem]:
    """Return the codes with which the handler of a message type can reply, in alphabetical order."""
    return [problems()[code] for code in sorted(collect_declared(kinds()[kind], "refusals"))]


def _load_catalog_problems() -> Iterator[Problem]:
    topics = tomllib.loads(resources.files(__package__).joinpath("problems.toml").read_text("utf-8"))
    return (Problem(code, topic, *texts) for topic, codes in topics.items() for code, texts in codes.items())


def _collect_model_problems() -> Iterator[Problem]:
    for model in kinds().values():
        for code, texts in collect_declared(model, "refusals").items():
            if texts:  # Without a cause and a remedy, the model only refers to a code that is explained elsewhere.
                yield Problem(code, model.family, *texts)


def _collect_check_problems() -> Iterator[Problem]:
    """Explain each check by joining the texts of its variants, such as ``R17`` and ``R17.prescriber``."""
    for code, variant_ids in groupby(sorted(CHECKS), lambda check: check.partition(".")[0]):
        variants = [
            (_generalize(CHECKS[check].problem), _generalize(CHECKS[check].what_to_do)) for check in variant_ids
        ]
        yield Problem(
            code,
            topic="check",
            cause=_join_alternatives(cause for cause, _ in variants),
            remedy=_join_alternatives(remedy for _, remedy in variants),
            variants=tuple(dict.fromkeys(variants)),
        )


def _join_alternatives(texts: Iterable[str]) -> str:
    return " Or: ".join(dict.fromkeys(texts))


def _generalize(template: str) -> str:
    """Rewrite a message template for no case in particular: "we counted {expected}" becomes "we counted [number]"."""
    text = _OPTIONAL_DETAIL.sub("", template).replace("{field_name}", "the field")
    text = _PLACEHOLDER_WITH_PREVIOUS_WORD.sub(_describe_placeholder, text)
    return text[0].upper() + text[1:]


def _describe_placeholder(match: re.Match[str]) -> str:
    """Say what a reply puts in a placeholder, judging by the word before it."""
    previous_word = match[1] or ""
    return previous_word + _PLACEHOLDER_BY_PREVIOUS_WORD.get(previous_word, "[value]")
