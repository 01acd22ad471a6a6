"""The doctor warns of a login that may sign in as anyone, and of a person on call who cannot answer tickets."""

import pytest

from tests.helpers.databases import sqlite_store
from tests.helpers.site import SEALING_KEY
from tests.unit.handlers.bench import HandlerBench, example_programme
from workers.operator_tools.site_checks import examine_configuration
from workers.settings import load_settings

GROUPS = ["applicants", "account_holders"]


async def find_problems(tmp_path, **values):
    settings = load_settings(
        store=str(tmp_path / "pmp.db"),
        amqp_url="amqp://pmp:made-up@localhost/pmp",
        sealing_keys={"k1": SEALING_KEY},
        **values,
    )
    return [finding.id for finding in await examine_configuration(settings)]


@pytest.mark.parametrize(
    ("user", "patterns", "groups", "expected"),
    [
        ("portal", ["*"], GROUPS, ["settings.wildcard"]),
        ("portal", ["ticket.*"], GROUPS, []),
        ("gateway", ["*"], [], []),
        ("pmp", ["*"], GROUPS, []),
    ],
)
async def test_only_the_workers_login_needs_every_message_type(tmp_path, user, patterns, groups, expected):
    assert await find_problems(tmp_path, publishers={user: patterns}, speaks_for={user: groups}) == expected


@pytest.mark.parametrize(
    ("values", "expected"),
    [
        ({}, ["settings.on_call"]),
        ({"support_staff": ["Kim@example.org"]}, []),
        ({"administrators": ["kim@example.org"]}, []),
    ],
)
async def test_a_person_on_call_must_be_staff(tmp_path, values, expected):
    assert await find_problems(tmp_path, on_call=["kim@example.org"], **values) == expected


async def test_an_admin_account_is_enough(tmp_path):
    async with sqlite_store(tmp_path / "pmp.db") as store:
        await HandlerBench(store, example_programme()).open_account("REG-1", email="kim@example.org", role="Admin")
    assert await find_problems(tmp_path, on_call=["kim@example.org", "lee@example.org"]) == ["settings.on_call"]
