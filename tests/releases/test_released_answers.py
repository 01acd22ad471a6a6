"""A released client can read today's answers and events. It checks types and enumerations, and ignores most new fields."""

from __future__ import annotations

import copy
import json
import re
from typing import get_args

import pytest
from jsonschema import Draft202012Validator

from messages.asap.report import Verdict
from messages.asap.severities import Severity
from tests.helpers.databases import sqlite_store
from tests.helpers.schema_changes import breaking_changes
from tests.releases.answers import busy_office, history_answers, keys_of, list_pages, login_result, plain_answers
from tests.releases.frozen import RELEASES, document, lines
from tests.unit.handlers.bench import Bench, example_programme
from tests.unit.workers.processing import bench, threads
from workers.specifications import asyncapi, openapi

__all__ = ["bench", "threads"]

each_release = pytest.mark.parametrize("release", RELEASES, ids=lambda release: release.name)


def faults(schemas, name, instance):
    """Return where a document does not fit a schema."""
    schema = {"$ref": f"#/components/schemas/{name}", "components": {"schemas": schemas}}
    validator = Draft202012Validator(schema, format_checker=Draft202012Validator.FORMAT_CHECKER)
    return [f"{name} {error.json_path}: {error.validator}" for error in validator.iter_errors(instance)]


def parts_of_answers(schemas):
    """Return the names of all schemas that answers are made of."""
    found = ["Answer", "HistoryAnswer", "ListPage"]
    for name in found:
        found += set(re.findall(r"schemas/(\w+)", json.dumps(schemas[name]))) - set(found)
    return found


def unreadable(released, today):
    """Return what today's answers may contain and released schemas refuse. Here we are the sender, so the sides are swapped."""
    names = [name for name in parts_of_answers(released) if name in today]
    return sorted(set(breaking_changes(today, released, names)))


@pytest.fixture
async def answered(bench, tmp_path):
    """Return real answers and events, each with the name of its schema and its own."""
    answers, events = await plain_answers(bench)
    async with sqlite_store(tmp_path / "office.db") as store:
        office = await busy_office(store)
        histories, pages = await history_answers(office), await list_pages(office)
    async with sqlite_store(tmp_path / "login.db") as store:
        login = await login_result(Bench(store, example_programme()))
    return [
        *(("Answer", *one) for one in answers),
        ("result", "account.login_attempted", login),
        *(("HistoryAnswer", *one) for one in histories),
        *(("ListPage", *one) for one in pages),
        *((name, "event", event) for name, event in events),
    ]


def answer_keys(answered):
    """Return a line for each key. Schemas say nothing about the inside of ``result``, such as the report on a file."""
    keys = {f"{schema} {name} {key}" for schema, name, answer in answered for key in keys_of(answer)}
    return {line for line in keys if not line.startswith("Answer") or " .result." in line}


def test_real_answers_fit_the_released_schemas_and_keep_their_keys(answered):
    for release in RELEASES:
        schemas = document(release, "schemas.json") | document(release, "events.json")
        found = [fault for name, _, answer in answered if name in schemas for fault in faults(schemas, name, answer)]
        assert found == []
    assert sorted(lines("answer_keys.txt") - answer_keys(answered)) == []


@each_release
def test_answers_have_no_new_value_or_type(release):
    advice = "The released client refuses this. Say what is new in a new optional field."
    assert unreadable(document(release, "schemas.json"), openapi()["components"]["schemas"]) == [], advice


@each_release
def test_events_have_no_new_value_or_type(release):
    released = document(release, "events.json")
    today = {name: message["payload"] for name, message in asyncapi()["components"]["messages"].items()}
    assert breaking_changes(today, released, list(released)) == []


def test_reports_on_files_have_no_new_verdict_or_severity():
    """No schema has these enumerations of release 0.1.0."""
    assert set(get_args(Verdict)) == {"accepted", "partly_accepted", "refused", "failed", "zero_report", "test", "void"}
    assert set(get_args(Severity)) == {"file", "error", "warning"}


@pytest.mark.parametrize(
    ("name", "change", "is_readable"),
    [
        ("Summary", lambda fields: fields.update(unknown_fills={"type": "integer"}), True),
        ("Criteria", lambda fields: fields.update(street={"type": "string"}), False),
        ("HistoryAnswer", lambda fields: fields["outcome"]["enum"].append("partial"), False),
        ("Answer", lambda fields: fields["status"].pop("enum"), False),
        ("Answer", lambda fields: fields.update(kind={"anyOf": [{"type": "string"}, {"type": "null"}]}), False),
    ],
)
def test_an_unreadable_answer_is_noticed(name, change, is_readable):
    released = document(RELEASES[0], "schemas.json")
    today = copy.deepcopy(released)
    change(today[name]["properties"])
    assert (unreadable(released, today) == []) is is_readable
