"""What a release offered is still there, and nothing that it offered demands more now."""

import re

import pytest

from tests.releases.frozen import lines
from tests.releases.intended_breaks import without_intended
from tests.releases.printed import printed
from tests.releases.surface import export_headers, public_surface
from tests.unit.frontends.cli.conftest import pmp, site

__all__ = ["pmp", "printed", "site"]  # fixtures

ADVICE = "Somebody relies on this. Keep it, or list it in intended_breaks.py and in the changelog."


def without_variable_names(line):
    """Reduce an outbox key to its shape, because no database stores the names of its variables. Keep any other line."""
    if not line.startswith("outbox key "):
        return line
    email, _, key = line.partition(":")
    is_one_expression = key and "{" not in key
    return f"{email}:" + ("{}" if is_one_expression else re.sub(r"\{.*?\}", "{}", key))


def breaks(released, today):
    """Return the offers that are gone, and the new demands of released things."""
    released, today = set(map(without_variable_names, released)), set(map(without_variable_names, today))
    gone = {line for line in released - today if " needs " not in line}
    demanded = {line for line in today - released if " needs " in line and line.partition(" needs ")[0] in released}
    return sorted(gone | demanded)


def test_the_public_surface_has_only_intended_breaks():
    assert without_intended(breaks(lines("names.txt"), public_surface())) == [], ADVICE


@pytest.mark.parametrize(
    ("today", "found"),
    [
        ({"pmp pause", "pmp pause --why", "pmp pause --until", "pmp rate", "pmp rate needs --stars"}, []),
        ({"pmp pause", "pmp pause --reason"}, ["pmp pause --why"]),
        ({"pmp pause", "pmp pause --why", "pmp pause needs --until"}, ["pmp pause needs --until"]),
    ],
)
def test_a_lost_name_and_a_new_demand_are_noticed(today, found):
    assert breaks({"pmp pause", "pmp pause --why", "pmp pause needs --why"}, today) == found


@pytest.mark.parametrize(
    ("released", "today", "is_break"),
    [
        ("{number}:{occasion}", "{ticket_number}:{dedup_key}", False),
        ("number", "name_ticket(message)", False),
        ("number", "{ticket_number}", False),
        ("number", "", True),
        ("{number}:{period}", "{number}", True),
        ("{number}:{period}", "{number}-{period}", True),
        ("{number}:taken back", "{number}:withdrawn", True),
    ],
)
def test_only_the_shape_of_an_outbox_key_counts(released, today, is_break):
    assert bool(breaks({f"outbox key ticket.opened:{released}"}, {f"outbox key ticket.opened:{today}"})) == is_break


def test_an_intended_break_covers_whole_words_and_no_stored_name():
    found = ["pmp pause", "pmp pause --why", "pmp pause-all", "pmp paused", "write tickets.open"]
    assert without_intended(found, ["pmp pause", "write tickets.open"]) == found[2:]


def test_commands_print_the_released_json_keys(printed):
    assert without_intended(lines("json_keys.txt") - printed) == [], ADVICE


@pytest.mark.parametrize("released", sorted(lines("exports.txt")), ids=lambda line: line.split()[0])
def test_an_export_gains_columns_only_at_the_end(released):
    assert any(f"{header},".startswith(f"{released},") for header in export_headers()), ADVICE
