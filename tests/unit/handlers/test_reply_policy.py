"""A handler has one reply policy, and the released flags and attributes describe the same thing."""

from dataclasses import replace

import pytest

from handlers import registry
from handlers.outcomes import DONE
from handlers.registry import ReplyPolicy
from messages.errors import Misconfigured
from messages.ticket import TicketClosed


async def handle(context):
    return DONE


async def build(context):
    return {}


def is_slow(message):
    return True


@pytest.fixture
def register(monkeypatch):
    def register(**options):
        monkeypatch.setattr(registry, "registered", {})
        registry.handles(TicketClosed, **options)(handle)
        return registry.registered[TicketClosed.kind]

    return register


@pytest.mark.parametrize(
    ("flags", "policy"),
    [
        ({}, ReplyPolicy.stored()),
        ({"private_answer": build}, ReplyPolicy.private(build)),
        ({"private_answer": build, "reads_long": is_slow}, ReplyPolicy.private(build, is_slow=is_slow)),
        ({"only_reads": True}, ReplyPolicy.read_only()),
        (
            {"only_reads": True, "private_answer": build, "reads_long": is_slow},
            ReplyPolicy.read_only(build, is_slow=is_slow),
        ),
        ({"only_reads": True, "is_recorded": False}, ReplyPolicy.unrecorded()),
        ({"is_recorded": False}, ReplyPolicy(is_recorded=False)),
    ],
)
def test_the_released_flags_and_attributes_match_the_policy(register, flags, policy):
    assert register(**flags).reply == policy
    assert replace(register(), **flags).reply == policy
    handler = register(reply=policy)
    assert handler.reply == policy
    assert {name: getattr(handler, name) for name in flags} == flags


def test_a_policy_cannot_be_combined_with_a_flag(register):
    with pytest.raises(Misconfigured, match="both a reply policy"):
        register(reply=ReplyPolicy.private(build), only_reads=True)
