"""A released client can read today's answers and events. It checks types and enumerations, and ignores most new fields."""

import copy
import json
import re
from typing import get_args

import pytest
from jsonschema import Draft202012Validator

from frontends.http_api.specifications import asyncapi, openapi
from messages.asap.report import Verdict
from messages.asap.severities import Severity
from tests.helpers.schema_changes import breaking_changes
from tests.releases.answers import answer_keys, answered
from tests.releases.frozen import RELEASES, document, lines
from tests.releases.intended_breaks import without_intended
from tests.unit.workers.processing import bench, threads

pytestmark = pytest.mark.long

__all__ = ["answered", "bench", "threads"]  # fixtures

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


def list_names(schemas, model):
    return schemas[model]["properties"]["list"]["enum"]


def without_new_lists(released, today):
    """Return today's schemas without the lists that a released client cannot ask for, and without their rows.

    A page names the list that was asked for. That a released list keeps its sort of row is checked on real pages.
    """
    new = set(list_names(today, "ListRequested")) - set(list_names(released, "ListRequested"))
    if not new:
        return today
    page = copy.deepcopy(today["ListPage"])
    names, rows = page["properties"]["list"], page["properties"]["items"]["items"]
    names["enum"] = [name for name in names["enum"] if name not in new]
    rows["anyOf"] = [
        row for row in rows["anyOf"] if row in released["ListPage"]["properties"]["items"]["items"]["anyOf"]
    ]
    return today | {"ListPage": page}


def changes_in_what_we_send(released, today, names):
    """Return what we may send today and released schemas refuse. We are the sender, so the sides and the words are swapped."""
    opposites = {
        "no longer allows": "now also allows",
        "is required now": "is no longer required",
        "is gone": "is new",
        "a narrower": "a wider",
    }
    changes = breaking_changes(today, released, names)
    return sorted({re.sub("|".join(opposites), lambda words: opposites[words[0]], change) for change in changes})


def unreadable(released, today):
    names = [name for name in parts_of_answers(released) if name in today]
    return changes_in_what_we_send(released, without_new_lists(released, today), names)


def test_real_answers_fit_the_released_schemas_and_keep_their_keys(answered):
    for release in RELEASES:
        schemas = document(release, "schemas.json") | document(release, "events.json")
        lists = list_names(schemas, "ListRequested")
        known = [
            (name, answer) for name, of, answer in answered if name in schemas and (name != "ListPage" or of in lists)
        ]
        found = [fault for name, answer in known for fault in faults(schemas, name, answer)]
        assert without_intended(found) == []
    assert without_intended(lines("answer_keys.txt") - answer_keys(answered)) == []


@each_release
def test_answers_have_no_new_value_or_type(release):
    advice = "The released client refuses this. Say what is new in a new optional field."
    found = unreadable(document(release, "schemas.json"), openapi()["components"]["schemas"])
    assert without_intended(found) == [], advice


@each_release
def test_events_have_no_new_value_or_type(release):
    released = document(release, "events.json")
    today = {name: message["payload"] for name, message in asyncapi()["components"]["messages"].items()}
    assert without_intended(changes_in_what_we_send(released, today, list(released))) == []


def test_an_added_value_is_described_as_added():
    released, today = {"category": {"enum": ["low"]}}, {"category": {"enum": ["low", "question"]}}
    assert changes_in_what_we_send(released, today, ["category"]) == ["category now also allows ['question']"]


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


@pytest.mark.parametrize(
    ("named_in", "has_new_row", "has_changed_row", "is_readable"),
    [
        (("ListRequested", "ListPage"), True, False, True),
        (("ListRequested", "ListPage"), True, True, False),
        (("ListPage",), False, False, False),
        ((), True, False, False),
    ],
)
def test_only_a_list_that_must_be_asked_for_may_be_new(named_in, has_new_row, has_changed_row, is_readable):
    released = document(RELEASES[0], "schemas.json")
    today = copy.deepcopy(released)
    for model in named_in:
        list_names(today, model).append("ratings")
    if has_new_row:
        today["Rating"] = {"type": "object", "properties": {"stars": {"type": "integer"}}, "required": ["stars"]}
        today["ListPage"]["properties"]["items"]["items"]["anyOf"].append({"$ref": "#/components/schemas/Rating"})
    if has_changed_row:
        today["ListedTicket"]["properties"]["number"] = {"type": "integer"}
    assert (unreadable(released, today) == []) is is_readable
