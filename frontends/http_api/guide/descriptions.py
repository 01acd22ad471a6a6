"""Look up the guide's descriptions of fields, results and errors in ``descriptions.toml``."""

import tomllib
from collections.abc import Iterable, Sequence
from dataclasses import replace
from functools import cache
from importlib import resources
from typing import Any

from frontends.http_api.result_types import sealed_content
from messages.message import Message
from messages.problems import Problem, list_refusal_codes


@cache
def load_descriptions() -> dict[str, Any]:
    """Return the tables ``fields``, ``results`` and ``errors``."""
    return tomllib.loads(resources.files(__package__).joinpath("descriptions.toml").read_text("utf-8"))


def describe_codes(asap_field: str, codes: Iterable[str]) -> str:
    """Return a sentence with the meaning of each code of an ASAP field. Empty if ``codes.toml`` does not have the field."""
    meanings = _load_code_meanings().get(asap_field)
    return ", ".join(f"`{code}` {meanings[code]}" for code in sorted(codes)) + "." if meanings else ""


@cache
def _load_code_meanings() -> dict[str, dict[str, str]]:
    tables = tomllib.loads(resources.files(__package__).joinpath("codes.toml").read_text("utf-8"))
    return {field: meanings for fields, meanings in tables.items() for field in fields.split()}


def find_field_description(scopes: Iterable[str], path: str) -> str:
    """Return a field's description from the first scope that has one, preferring the longest match. Empty if there is none."""
    names = path.replace("[]", "").split(".")
    keys = [".".join(names[start:]) for start in range(len(names))]
    tables = (load_descriptions()["fields"].get(scope, {}) for scope in scopes)
    return next((table[key] for table in tables for key in keys if key in table), "")


def describe_result(model: type[Message]) -> str:
    """Return what a successful response contains. Empty if it has no result, or if the result has no description."""
    result = sealed_content(model) or model.returns
    return str(load_descriptions()["results"].get(result.__name__, "")) if result else ""


def describe_errors(model: type[Message]) -> Sequence[Problem]:
    """Return the error codes of a message type, each with the most specific cause and remedy."""
    errors = load_descriptions()["errors"]
    specific = errors.get(model.family, {}) | errors.get(model.kind, {})
    return [
        replace(problem, cause=texts[0], remedy=texts[1]) if (texts := specific.get(problem.code)) else problem
        for problem in list_refusal_codes(model.kind)
    ]
