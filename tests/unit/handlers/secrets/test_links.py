"""Links that prove who owns a mailbox. Only the email contains the secret (rules 36, 38)."""

import json

import pytest

from handlers.secrets import Vault, new_private_key
from handlers.secrets.links import decrypt_links, hash_link_secret, matches_secret_hash, new_link
from messages.errors import Invalid


def test_rule_38_only_the_written_email_shows_the_secret() -> None:
    vault = Vault({"k1": new_private_key()})
    link = new_link(vault, "/verify", "R1")
    opened = decrypt_links({"name": "Robin", "link": link.fact}, vault)
    path, _, secret = str(opened["link"]).partition("#")
    assert (opened["name"], path) == ("Robin", "/verify/R1")
    assert len(secret) == 43
    assert matches_secret_hash(secret, link.secret_hash)
    assert secret not in json.dumps(link.fact)
    assert secret not in link.secret_hash
    assert secret not in repr(link)


def test_each_link_has_its_own_secret() -> None:
    vault = Vault({"k1": new_private_key()})
    assert new_link(vault, "/verify").secret_hash != new_link(vault, "/verify").secret_hash
    assert not matches_secret_hash("another", hash_link_secret("one"))


def test_an_email_cannot_be_written_without_the_key() -> None:
    link = new_link(Vault({"k1": new_private_key()}), "/verify")
    with pytest.raises(Invalid, match="link") as caught:
        decrypt_links({"link": link.fact}, Vault({"k2": new_private_key()}))
    assert caught.value.field == "facts.link"
