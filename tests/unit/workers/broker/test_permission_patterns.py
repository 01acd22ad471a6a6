"""Every permission fits RabbitMQ's limit on the length of a pattern, and any that is not exact comes with a warning."""

import random
import re

import pytest

from handlers.program.publishers import added_kinds
from messages.message import kinds
from workers.broker import permission_patterns
from workers.broker.definitions import build_permissions, list_permission_warnings

LIMIT = 1024
KINDS = sorted(kinds())


def build(user, allowed, others=()):
    """Return a user's patterns by name and its warnings, after checking the length of every user's patterns."""
    publishers = {user: allowed} | dict.fromkeys(others, ())
    written = build_permissions(publishers, vhost="pmp")
    for entry in written["permissions"] + written["topic_permissions"]:
        assert all(len(entry.get(right, "").encode()) <= LIMIT for right in ("configure", "write", "read"))
    patterns = written["permissions"][0] | {"topic": written["topic_permissions"][0]["write"]}
    return patterns, list_permission_warnings(user, allowed, publishers)


def select(pattern, names):
    return [name for name in names if re.search(pattern, name)]


def check_kinds(allowed, known):
    """Check the pattern for a list of types, and return the forbidden types that it allows."""
    patterns, warnings = build("portal", allowed)
    accepted = set(select(patterns["topic"], known))
    assert accepted >= set(allowed)
    assert {kind.partition(".")[0] for kind in accepted} == {kind.partition(".")[0] for kind in allowed}
    extra = accepted - set(allowed)
    assert set(re.findall(r"\w+\.\w+", " ".join(warnings))) == extra
    assert bool(warnings) == bool(extra)
    return extra


@pytest.mark.long
def test_any_list_of_types_fits():
    chance = random.Random(1)
    for size in range(len(KINDS) + 1):
        check_kinds(chance.sample(KINDS, size), KINDS)


def test_a_release_with_more_types_widens_families_and_names_what_that_allows(monkeypatch):
    known = [f"{kind}{suffix}" for kind in KINDS for suffix in ("", "_again")]
    monkeypatch.setattr(permission_patterns, "all_kinds", lambda: known)
    chance = random.Random(2)
    extras = [check_kinds(chance.sample(known, size), known) for size in range(0, len(known), 10)]
    assert any(extras)
    assert not all(extras)


@pytest.mark.parametrize("forbidden", ["nothing", "import.", "account.login_succeeded"])
def test_a_list_of_nearly_all_types_still_stops_the_others(forbidden):
    assert check_kinds([kind for kind in KINDS if not kind.startswith(forbidden)], KINDS) == set()


def test_a_pharmacy_may_send_only_the_listed_types_and_use_only_its_queues():
    patterns, warnings = build("elm-street", added_kinds())
    candidates = [*KINDS, "dispensation.future_type", "dispensation.file_submitted.more"]
    assert select(patterns["topic"], candidates) == sorted(added_kinds())
    names = ["elm-street.replies", "elm-streets", "pmp.events", "pmp.inbound", "pmp.files"]
    assert select(patterns["read"], names) == select(patterns["configure"], names) == ["elm-street.replies"]
    assert select(patterns["write"], names) == ["elm-street.replies", "pmp.inbound"]
    assert warnings == []


@pytest.mark.parametrize("user", ["portal", "-" * 240, "é" * 120], ids=["short", "escaped", "two bytes each"])
@pytest.mark.parametrize(("count", "is_exact"), [(3, True), (150, False)])
def test_no_number_of_longer_names_opens_their_queues(user, count, is_exact):
    others = [f"{user}.site-{number}" for number in range(count)]
    patterns, warnings = build(user, KINDS[:1], others)
    own = [user, f"{user}.replies"]
    foreign = [*others, *(f"{other}.a" for other in others), f"{user}s"]
    for right in ("configure", "write", "read"):
        assert select(patterns[right], own + foreign) == own
    assert len(warnings) == (0 if is_exact else 1)


@pytest.mark.long
def test_any_user_names_fit():
    chance = random.Random(3)
    for _ in range(40):
        user = "".join(chance.choices("a-é ", k=chance.randint(1, 255)))
        suffixes = ["".join(chance.choices("ab-.é", k=chance.randint(0, 60))) for _ in range(chance.randint(0, 30))]
        others = [f"{user}.{suffix}" for suffix in suffixes]
        patterns, _ = build(user, KINDS[:1], others)
        assert select(patterns["read"], others) == []


@pytest.mark.parametrize(("length", "has_queue"), [(255, True), (256, False), (2000, False)])
def test_a_name_that_no_queue_can_have_gets_a_warning(length, has_queue):
    user = "-" * length
    patterns, warnings = build(user, KINDS[:1])
    assert bool(select(patterns["configure"], [user])) == has_queue
    assert bool(warnings) != has_queue
