"""A new private site makes its own keys. Every other site keeps the keys that it had."""

import os
import stat
from pathlib import Path

import pytest

from frontends.local.lost_keys import refuse_lost_key_files
from frontends.local.sample_account import add_test_account
from frontends.local.site_file import with_running_site_settings
from frontends.local.up import prepare_store_keys
from handlers.secrets import Vault
from messages.errors import Misconfigured
from store.operations import audit
from tests.helpers.keys import add_factor
from tests.helpers.site import SEALING_KEY
from workers import factory
from workers.settings import load_settings
from workers.settings.warnings import list_warnings


@pytest.fixture(autouse=True)
def _empty_folder(monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    for name in [name for name in os.environ if name.startswith("PMP_")]:
        monkeypatch.delenv(name)


def keys_of(settings):
    return dict(settings.keys_of_audit().by_id), settings.keys_of_reports()


@pytest.mark.parametrize("store", [".local/pmp.db", "elsewhere.db"])
async def test_a_new_site_has_keys_that_commands_and_the_next_run_find(store):
    settings = load_settings(store=store)
    site = await prepare_store_keys(settings)
    assert list_warnings(site) == []
    assert list(site.keys_of_reports()) == ["local"]
    assert keys_of(site) == keys_of(with_running_site_settings(settings)) == keys_of(await prepare_store_keys(settings))
    files = list(Path(".local").glob("*-key"))
    assert len({file.read_text() for file in files}) == 2
    assert {stat.S_IMODE(file.stat().st_mode) for file in files} == {0o600}


async def test_a_site_with_an_audit_trail_gets_no_new_key():
    settings = load_settings()
    async with factory.open_store(settings) as store:
        await store.migrate()
        entries = [audit.AuditEntry("operator:ana", "pause", "done")]
        await store.write(lambda tx: audit.append(tx, entries, now=factory.now(), keys=settings.keys_of_audit()))
    assert keys_of(await prepare_store_keys(settings)) == keys_of(settings)


async def test_a_site_with_its_own_broker_gets_no_key():
    settings = load_settings(amqp_url="amqp://127.0.0.1/")
    assert keys_of(await prepare_store_keys(settings)) == keys_of(settings)


async def test_another_site_does_not_take_the_keys_of_the_folder():
    await prepare_store_keys(load_settings())
    other = load_settings(store="other.db", sealing_keys={"k1": SEALING_KEY})
    assert keys_of(with_running_site_settings(other)) == keys_of(other)


async def test_a_key_that_is_set_later_is_used_and_the_old_one_still_reads():
    await prepare_store_keys(load_settings())
    site = with_running_site_settings(load_settings(audit_keys={"k2": SEALING_KEY}, report_keys={"k2": SEALING_KEY}))
    assert list(site.audit_keys) == list(site.report_keys) == ["k2", "local"]


async def test_a_damaged_key_is_not_replaced():
    await prepare_store_keys(load_settings())
    Path(".local/report-key").write_bytes(b"\xff")
    with pytest.raises(Misconfigured, match="report-key"):
        await prepare_store_keys(load_settings())


async def test_a_damaged_sealing_key_is_to_be_restored():
    await prepare_store_keys(load_settings())
    Path(".local/sealing-key").write_text("cut")
    with pytest.raises(Misconfigured, match=r"sealing-key does not contain a valid key\. Restore it"):
        with_running_site_settings(load_settings())


async def test_a_sealing_key_is_made_anew_only_if_nothing_stored_needs_it_and_never_silently():
    site, said = await prepare_store_keys(load_settings()), []
    async with factory.open_store(site) as store:
        await refuse_lost_key_files(store, site, Path(".local"), said.append)
        assert said == []
        await add_test_account(store, factory.now())
        await refuse_lost_key_files(store, site, Path(".local"), said.append)
        assert "a new key will be created" in said[0]
        await add_factor(store, "ADA", Vault({"local": b"1" * 32}))
        with pytest.raises(Misconfigured, match=r"sealing-key is missing\. It is needed by MFA secrets: 1"):
            await refuse_lost_key_files(store, site, Path(".local"), said.append)


async def test_a_lost_audit_key_is_named_by_its_file():
    keys = (await prepare_store_keys(load_settings())).keys_of_audit()
    async with factory.open_store(load_settings()) as store:
        await store.write(lambda tx: audit.begin_key(tx, now=factory.now(), keys=keys))
        await store.write(
            lambda tx: audit.append(tx, [audit.AuditEntry("pmp", "a", "done")], now=factory.now(), keys=keys)
        )
        Path(".local/audit-key").unlink()
        with pytest.raises(Misconfigured, match="audit-key is missing"):
            await refuse_lost_key_files(store, await prepare_store_keys(load_settings()), Path(".local"), print)


@pytest.mark.parametrize(
    ("url", "is_this_site"), [("amqp://own:pw@127.0.0.1:1/", True), ("amqp://other@127.0.0.1:2/", False)]
)
def test_a_shell_with_the_sites_url_gets_its_permissions(tmp_path, url, is_this_site):
    (tmp_path / "env").write_text("PMP_AMQP_URL=amqp://own:pw@127.0.0.1:1/\nRABBITMQ_USER=own\n")
    settings = with_running_site_settings(load_settings(amqp_url=url), tmp_path)
    assert ("own" in settings.publishers) == is_this_site


def test_a_command_ignores_the_closed_local_folder_of_another_user(monkeypatch):
    """`sudo pmp status` runs as the user pmp, often in a home folder, where other programs have made a private .local."""

    def is_file(path):  # Root may open every folder.
        raise PermissionError(13, "Permission denied", str(path))

    settings = load_settings(amqp_url="amqp://127.0.0.1/")
    with monkeypatch.context() as patch:
        patch.setattr(Path, "is_file", is_file)
        assert with_running_site_settings(settings) == settings
