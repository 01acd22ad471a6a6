"""Operators sign in at the console through an identity provider. Their groups decide what they may do."""

import asyncio
import re
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager
from pathlib import Path

import httpx2
import pytest
from structlog.testing import capture_logs

from frontends.console.app import console_app
from frontends.server_common.serve import open_listener, serve
from tests.helpers.console import site_of
from tests.helpers.databases import sqlite_store
from tests.helpers.identity_provider import CLIENT, SECRET, Provider
from workers.settings import load_settings

pytestmark = pytest.mark.long

ANA: Mapping[str, object] = {"sub": "4711", "preferred_username": "ana", "groups": ["ops", "everybody"]}


@asynccontextmanager
async def served(folder: Path, provider: Provider) -> AsyncIterator[httpx2.AsyncClient]:
    """Yield a browser at a console that trusts this provider."""
    sockets = [open_listener("127.0.0.1:0", "test") for _ in range(2)]
    ours, theirs = (f"http://127.0.0.1:{one.getsockname()[1]}" for one in sockets if one is not None)
    provider.url = theirs
    settings = load_settings(
        store=str(folder / "pmp.db"), console_url=ours, console_rights={"ops": ("look",), "privacy": ("reveal",)},
        oidc_issuer=theirs, oidc_client_id=CLIENT, oidc_client_secret=SECRET,
    )  # fmt: skip
    stopping = asyncio.Event()
    async with sqlite_store(folder / "pmp.db") as store, httpx2.AsyncClient(base_url=ours) as browser:
        apps = (console_app(site_of(store, settings)), provider.app())
        serving = [
            asyncio.create_task(serve(app, one, stopping)) for app, one in zip(apps, sockets, strict=True) if one
        ]
        try:
            yield browser
        finally:
            stopping.set()
            await asyncio.gather(*serving)


async def test_the_groups_of_the_provider_decide(tmp_path: Path) -> None:
    """This group may look, but not act."""
    async with served(tmp_path, Provider("", ANA)) as browser:
        assert 'href="/sign-in"' in (await browser.get("/")).text
        page = await browser.get("/sign-in", follow_redirects=True)
        assert (page.url.path, page.status_code) == ("/", 200)
        assert "Signed in as ana (4711)" in page.text, "users can change the name, but not the number"
        form = {"part": "mail", "do": "pause", "why": "By hand."}
        answer = await browser.post("/pause", data=form, headers={"sec-fetch-site": "same-origin"})
        assert answer.status_code == 403


@pytest.mark.parametrize("groups", [None, [], ["everybody"], "everybody"])
async def test_nobody_enters_without_a_group(tmp_path: Path, groups: list[str] | str | None) -> None:
    """The provider knows everybody in the organisation."""
    async with served(tmp_path, Provider("", {**ANA, "groups": groups})) as browser:
        page = await browser.get("/sign-in", follow_redirects=True)
        assert (page.status_code, "could not be given access" in page.text) == (403, True)
        assert (await browser.get("/")).status_code == 401


async def test_the_answer_of_the_provider_works_only_in_the_browser_that_asked(tmp_path: Path) -> None:
    """Otherwise somebody could sign a victim in under another name. An answer works only once."""
    async with served(tmp_path, Provider("", ANA)) as browser, httpx2.AsyncClient() as other:
        leaving = await browser.get("/sign-in")
        answer = (await other.get(leaving.headers["location"])).headers["location"]
        assert (await other.get(answer)).status_code == 502
        assert (await browser.get(answer)).status_code == 303
        assert (await browser.get(answer)).status_code == 502


@pytest.mark.parametrize(
    ("provider", "cause"),
    [
        (Provider("", ANA, secret="a newer one"), "invalid_client (AADSTS7000222)"),
        (Provider("", {**ANA, "exp": 1}), "ID token is not valid"),
        (Provider("", {**ANA, "iss": "https://other.example.org"}), "(invalid_claim, iss)"),
        (Provider("", {"sub": "4711"}), "no groups in the claim groups"),
        (Provider("", {"sub": "4711", "_claim_names": {"groups": "src1"}}), "too many groups"),
        (Provider("", {**ANA, "groups": ["/ops", "/ana"]}), "differs from ops"),
        (Provider("", {**ANA, "groups": ["0f8fad5b-d9cb-469f-a165-70867728950e"]}), "1 group by ID"),
        (Provider("", {**ANA, "groups": ["ana", "everybody"]}), "2 groups, but"),
    ],
)
async def test_page_and_log_name_the_cause_but_not_the_person(tmp_path: Path, provider: Provider, cause: str) -> None:
    async with served(tmp_path, provider) as browser:
        with capture_logs() as lines:
            page = await browser.get("/sign-in", follow_redirects=True)
    (reason,) = [line["reason"] for line in lines if line["event"] == "sign_in_failed"]
    for text in (page.text, reason):
        assert cause in text
        assert not re.search(r"\b(ana|4711|0f8fad5b)\b", text)
