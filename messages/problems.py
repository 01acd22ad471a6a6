"""Explain every code that a sender can get: those of ``problems.toml``, of the models, and of the checks of ASAP."""

from __future__ import annotations

import re
import tomllib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from importlib import resources
from itertools import groupby
from types import MappingProxyType

from messages.asap.severities import CHECKS
from messages.errors import Misconfigured
from messages.message import declared, kinds

OF_ANY_KIND = frozenset({"request", "message", "field", "processing"})
"""The topics of the codes that come from the entrance or the worker, not from a handler. No model names them."""


@dataclass(frozen=True, slots=True)
class Problem:
    """One code: why the sender gets it, and what to do."""

    code: str
    topic: str
    cause: str
    remedy: str


@cache
def problems() -> Mapping[str, Problem]:
    """Return every code with its explanation. Those of one topic are together.

    Raises:
        Misconfigured: a code has two explanations.
    """
    topics: dict[str, list[str]] = {}
    found: dict[str, Problem] = {}
    for one in (*_of_catalog(), *_of_models(), *_of_checks()):
        if found.setdefault(one.code, one) != one:
            raise Misconfigured(f"The code {one.code} is explained twice. Keep the one in messages/problems.toml.")
        topics.setdefault(one.topic, []).append(one.code)
    return MappingProxyType({code: found[code] for codes in topics.values() for code in codes})


def refusals_of(kind: str) -> Sequence[Problem]:
    """Return the codes that the handler of a kind can answer with, in alphabetical order."""
    return [problems()[code] for code in sorted(declared(kinds()[kind], "refusals"))]


def _of_catalog() -> Iterator[Problem]:
    topics = tomllib.loads(resources.files(__package__).joinpath("problems.toml").read_text("utf-8"))
    return (Problem(code, topic, *texts) for topic, codes in topics.items() for code, texts in codes.items())


def _of_models() -> Iterator[Problem]:
    for model in kinds().values():
        yield from (Problem(code, model.family, *texts) for code, texts in declared(model, "refusals").items() if texts)


def _of_checks() -> Iterator[Problem]:
    """Explain each check with the texts of all its cases."""
    for code, ids in groupby(sorted(CHECKS), lambda check: check.partition(".")[0]):
        cases = [CHECKS[check] for check in ids]
        causes, remedies = [one.problem for one in cases], [one.what_to_do for one in cases]
        yield Problem(code, "check", _in_general(causes), _in_general(remedies))


def _in_general(texts: Sequence[str]) -> str:
    """Join the texts of the cases of a check, without the values that a real answer puts into them."""
    general = (re.sub(r" \(\{\w+\}\)|: \{found\}", "", text).replace("{field_name}", "the field") for text in texts)
    whole = (re.sub(r"\{\w+\}", "[see the answer]", text) for text in general)
    return " Or: ".join(dict.fromkeys(text[0].upper() + text[1:] for text in whole))
