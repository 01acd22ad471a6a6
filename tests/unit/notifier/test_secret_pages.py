"""A site can move the pages whose links carry a secret, and the samples are as long as real links."""

from dataclasses import replace

import pytest

from handlers.secrets.links import decrypt_links, new_link
from messages.errors import Misconfigured
from notifier.catalog import load_catalog
from notifier.pages import PAGES, SECRET_PAGES
from notifier.render import Renderer, build_preview
from tests.unit.handlers.bench import example_programme


@pytest.mark.parametrize(
    ("page", "notice", "address", "expected"),
    [
        ("reset", "account.password_reset", "/login/new/{id}", "https://portal.example.org/login/new/A.1#s-3"),
        ("verify", "registration.received", "/v?who={id}", "https://portal.example.org/v?who=A.1#s-3"),
        (
            "confirm_address",
            "account.email_change_confirm",
            "https://id.example.org/{id}",
            "https://id.example.org/A.1#s-3",
        ),
    ],
)
def test_a_secret_link_leads_to_the_sites_own_page(sender, renderer, page, notice, address, expected):
    link = PAGES[page].format(id="A.1") + "#s-3"
    facts = {**renderer.template(notice).sample, "link": link}
    moved = build_preview(Renderer(replace(sender, portal_pages={page: address})).preview(notice, facts))
    assert expected in moved.text.split()
    assert f'href="{expected}"' in moved.html
    assert link not in moved.text + moved.html
    assert sender.portal_url + link in build_preview(renderer.preview(notice, facts)).text


@pytest.mark.parametrize("address", ["/reset", "/#/reset/{id}"])
def test_an_address_that_would_lose_the_id_or_the_secret_is_refused(sender, address):
    with pytest.raises(Misconfigured, match="reset must contain"):
        replace(sender, portal_pages={"reset": address})


def test_a_sample_link_is_as_long_as_a_real_one():
    vault = example_programme().vault
    samples = [str(one.sample.get("link")) for one in load_catalog()]
    for folder in (PAGES[name].removesuffix("/{id}") for name in SECRET_PAGES):
        real = decrypt_links({"link": new_link(vault, folder).fact}, vault)["link"]
        assert {len(link) for link in samples if link.startswith(f"{folder}/")} <= {len(real)}
