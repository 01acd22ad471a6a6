"""Programs that were written for an earlier release still work."""

import copy
import json
from collections import Counter
from typing import Any

import pytest
from openapi_spec_validator import validate

from frontends.http_api.specifications import asyncapi, openapi
from messages.message import kinds
from tests.helpers.schema_changes import breaking_changes
from tests.releases import frozen
from tests.releases.intended_breaks import without_intended


def models(schemas: Any) -> list[str]:
    """Return the names of all JSON messages that have one of these schemas."""
    return [model.__name__ for model in kinds().values() if model.__name__ in schemas]


@pytest.mark.long
def test_openapi_is_valid_and_describes_every_kind() -> None:
    """A program can generate a client from it."""
    document = openapi()
    validate(document)
    assert {f"/messages/{kind}" for kind in kinds()} == document["paths"].keys() - {
        "/answers/{key}",
        "/messages/{kind}",
    }


@pytest.mark.long
def test_every_reference_in_asyncapi_leads_somewhere() -> None:
    """Channels, operations, messages and schemas belong together."""
    document = asyncapi()
    references = [part.split('"')[0] for part in json.dumps(document).split('"$ref": "#/')[1:]]
    for reference in set(references):
        position: Any = document
        for step in reference.split("/"):
            position = position[step]
    assert document["channels"].keys() - {"answers", "events"} == kinds().keys()


@pytest.mark.long
@pytest.mark.parametrize("release", frozen.RELEASES, ids=lambda release: release.name)
def test_no_message_of_a_release_is_refused_now(release: Any) -> None:
    """If a change must break senders, give the kind a new version: see docs/adding-a-message.md."""
    released = frozen.document(release, "schemas.json")
    assert "TicketOpened" in models(released)
    assert without_intended(breaking_changes(released, openapi()["components"]["schemas"], models(released))) == []


@pytest.mark.long
@pytest.mark.parametrize(
    ("change", "found"),
    [
        (lambda ticket: ticket["required"].append("requester_phone"), "TicketOpened.requester_phone is required now"),
        (lambda ticket: ticket["properties"].pop("subject"), "TicketOpened.subject is gone"),
        (
            lambda ticket: ticket["properties"]["subject"].update(maxLength=20),
            "TicketOpened.subject has a narrower maxLength",
        ),
        (
            lambda ticket: ticket["properties"]["category"]["enum"].remove("low"),
            "TicketOpened.category no longer allows ['low']",
        ),
        (
            lambda ticket: ticket["properties"]["requester_phone"]["anyOf"].pop(),
            "TicketOpened.requester_phone has another type",
        ),
    ],
)
def test_a_breaking_change_is_named(change: Any, found: str) -> None:
    """The test above can fail: it names kind and field."""
    before = openapi()["components"]["schemas"]
    now = copy.deepcopy(before)
    change(now["TicketOpened"])
    assert breaking_changes(before, now, ["TicketOpened"]) == [found]


@pytest.mark.long
@pytest.mark.parametrize("document", [openapi, asyncapi])
def test_no_two_schemas_have_one_title(document):
    """Generators name their classes after the titles, and drop a second class of the same name."""
    titles = Counter(schema.get("title", key) for key, schema in document()["components"]["schemas"].items())
    assert [title for title, number in titles.items() if number > 1] == []


@pytest.mark.long
def test_both_documents_lead_from_a_kind_to_its_result():
    def result_in(document, reference):
        schemas = document["components"]["schemas"]
        result = schemas[reference["$ref"].rpartition("/")[2]]["properties"]["result"]
        return schemas[result.get("anyOf", [result])[0]["$ref"].rpartition("/")[2]]["properties"]

    http, amqp = openapi(), asyncapi()
    login = http["paths"]["/messages/account.login_attempted"]["post"]["responses"]
    assert "terms_to_accept" in result_in(http, login["200"]["content"]["application/json"]["schema"])
    assert "locked_until" in result_in(http, login["422"]["content"]["application/problem+json"]["schema"])
    assert "faults" in result_in(amqp, amqp["operations"]["dispensation.file_submitted"]["reply"]["messages"][0])
    history = amqp["operations"]["history.requested"]
    assert "sealed" in result_in(amqp, history["reply"]["messages"][0])
    assert history["x-sealed-content"] == {"$ref": "#/components/schemas/HistoryAnswer"}
