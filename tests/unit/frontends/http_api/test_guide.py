"""Developers of clients find every kind, its fields and every code on a page."""

import json
from typing import ClassVar

import pytest
from pydantic import BaseModel, Field
from starlette.applications import Starlette

from frontends.http_api import specifications
from frontends.http_api.app import parse_file_name
from frontends.http_api.guide.descriptions import describe_result, load_descriptions
from frontends.http_api.guide.fields import describe_fields
from frontends.http_api.guide.pages import guide_routes
from messages.envelope import JSON
from messages.message import kinds
from messages.problems import list_refusal_codes, problems
from tests.helpers.web import Browser


@pytest.fixture
def browser() -> Browser:
    return Browser(Starlette(routes=list(guide_routes())))


@pytest.mark.long
async def test_each_kind_has_a_page_with_its_required_fields(browser: Browser) -> None:
    first = (await browser.get("/")).text
    for kind, model in kinds().items():
        page = await browser.get(f"/kinds/{kind}")
        assert (page.status, f'href="/kinds/{kind}"' in first) == (200, True)
        if model.content_type == JSON:
            needed = {name for name, field in model.model_fields.items() if field.is_required()}
            assert needed <= {field.path for field in describe_fields(model) if field.is_required}
            assert all(f"<code>{name}</code>" in page.text for name in needed)


async def test_each_code_has_a_page(browser: Browser) -> None:
    page = await browser.get("/problems/ticket_exists")
    assert (page.status, problems()["ticket_exists"].remedy in page.text) == (200, True)
    assert 'href="/kinds/ticket.opened"' in page.text
    assert (await browser.get("/problems")).text.count('href="/problems/') >= len(problems())


@pytest.mark.parametrize("code", ["already_verified", "not_pending", "nothing_wanted", "token_not_readable", "R04"])
async def test_the_page_of_a_code_names_a_kind_that_has_it(browser, code):
    page = await browser.get(f"/problems/{code}")
    assert (page.status, 'href="/kinds/' in page.text) == (200, True)


@pytest.mark.parametrize(("code", "kinds"), [("R14", ["file", "records"]), ("F11", ["file"]), ("ticket_exists", [])])
async def test_the_page_of_a_check_names_the_submissions_that_report_it(browser, code, kinds):
    page = (await browser.get(f"/problems/{code}")).text
    assert [kind for kind in ("file", "records") if f"/kinds/dispensation.{kind}_submitted" in page] == kinds


@pytest.mark.long
async def test_programs_can_read_the_descriptions(browser: Browser) -> None:
    assert "/messages/ticket.opened" in json.loads((await browser.get("/openapi.json")).text)["paths"]
    assert "ticket.opened" in json.loads((await browser.get("/asyncapi.json")).text)["channels"]


def test_each_field_and_result_is_described() -> None:
    models = [model for model in kinds().values() if model.content_type == JSON]
    rows = [
        (model.kind, field) for model in models for field in describe_fields(model) if not field.path.endswith("[]")
    ]
    assert [(kind, field.path) for kind, field in rows if not field.description.partition(" Defaults to `")[0]] == []
    assert [model.kind for model in models if model.returns and not describe_result(model)] == []


def test_specific_advice_is_only_for_codes_that_its_message_types_return() -> None:
    for scope, advice in load_descriptions()["errors"].items():
        in_scope = [kind for kind, model in kinds().items() if scope in (kind, model.family)]
        assert advice.keys() <= {problem.code for kind in in_scope for problem in list_refusal_codes(kind)}, scope


def test_the_content_of_a_field_is_in_words() -> None:
    found = {field.path: field.content for field in describe_fields(kinds()["registration.submitted"])}
    assert found["supervisors"] == "array, up to 20 items"
    assert found["supervisors[]"] == "string, 3 to 254 characters"
    assert found["applicant.date_of_birth"] == "date, such as 1980-01-31"
    assert found["password"] == "string (secret; see Secret fields below)"


@pytest.mark.parametrize(
    ("path", "expected"),
    [
        ("/kinds/ticket.assigned", "queued until the ticket is opened"),
        ("/kinds/account.reinstated", "pending registration with this ID, the message is rejected"),
        ("/kinds/account.factor_added", "<h2>Secret fields</h2>"),
        ("/kinds/account.factor_added", "generates the <code>seed</code>"),
        ("/kinds/history.requested", "<h2>Encrypted response</h2>"),
        ("/kinds/import.licenses", "exactly 10 characters"),
        ("/kinds/dispensation.record_submitted", "(ASAP DSP16). <code>01</code> private pay"),
        ("/kinds/dispensation.records_submitted", "(ASAP CDI03)"),
        ("/kinds/patient.merge_undone", "No merge was found with this ID."),
        ("/kinds/review.requested", "<code>patient.facts</code></td><td>Conditional</td>"),
        ("/problems/R04", "<td>The zero report includes future dates.</td>"),
    ],
)
async def test_a_page_explains_its_own_terms(browser: Browser, path: str, expected: str) -> None:
    assert expected in (await browser.get(path)).text


async def test_a_description_is_made_once(browser: Browser, monkeypatch: pytest.MonkeyPatch) -> None:
    """It takes 0.1 s, and nobody needs a login for it. Many requests would stop the entrance."""
    first = await browser.get("/openapi.json")
    monkeypatch.delattr(specifications, "openapi")
    assert (await browser.get("/openapi.json")).text == first.text


def test_a_file_name_is_read_from_the_beginning_of_its_header() -> None:
    """Python needs seconds for a long header. Nobody needs a login to send one."""
    assert parse_file_name('attachment; filename="june 1.dat"') == "june 1.dat"
    assert parse_file_name("attachment; filename*=UTF-8''j%C3%BCn.dat") == "jün.dat"
    for encoding in ("utf-8", "latin-1"):
        assert parse_file_name('attachment; filename="cañon.dat"'.encode(encoding).decode("latin-1")) == "cañon.dat"
    assert not parse_file_name(f'a;"{";" * 2000}"; filename="june 1.dat"')


@pytest.mark.long
@pytest.mark.parametrize("build", [specifications.openapi, specifications.asyncapi])
def test_the_specifications_describe_every_field_as_the_guide_does(build):
    schemas = build()["components"]["schemas"]
    for model in kinds().values():
        for row in describe_fields(model) if model.content_type == JSON else ():
            if row.path.endswith("[]"):
                continue
            field = {"$ref": model.__name__}
            for name in row.path.replace("[]", "").split("."):
                value = field.get("anyOf", [field])[0]
                field = schemas[value.get("items", value)["$ref"].rpartition("/")[2]]["properties"][name]
            assert row.description and row.description in field["description"], (model.kind, row.path)


def test_every_code_of_a_record_is_explained():
    rows = [row for row in describe_fields(kinds()["dispensation.record_submitted"]) if "one of: " in row.content]
    assert len(rows) > 25
    for row in rows:
        codes = row.content.removeprefix("one of: ").split(", ")
        assert all(f"`{code}`" in row.description for code in codes), row.path


def test_a_description_on_the_model_wins_and_a_nested_docstring_is_none():
    class Part(BaseModel):
        """This describes the class, and not the field."""

    class Rating(BaseModel):
        kind: ClassVar = "ticket.rated"
        family: ClassVar = "ticket"
        stars: int | None = Field(None, description="The rating.")
        email: str = Field(description="Where we send our thanks.")
        part: Part

    assert [row.description for row in describe_fields(Rating)] == ["The rating.", "Where we send our thanks.", ""]
