"""Every call that fits a released function, method or constructor still fits it."""

from pkgutil import resolve_name

import pytest

from tests.releases.frozen import lines
from tests.releases.signatures import describe, find_break


def test_released_signatures_accept_the_same_calls():
    released = [line.split(" ", 1) for line in lines("signatures.txt")]
    assert ["store.contract:is_postgres", "(where)"] in released
    breaks = {}
    for path, signature in released:
        value = resolve_name(path)
        reason = find_break(signature, describe(value))
        if reason and find_break(signature, describe(value, with_old_keywords=True)):
            breaks[path] = reason
    assert breaks == {}, "Make new parameters optional, and list renamed ones in messages/_moved.py."


@pytest.mark.parametrize(
    ("released", "current", "reason"),
    [
        ("(tx, limit)", "(tx, limit=..., offset=..., *, now=...)", None),
        ("(tx, /)", "(transaction, /)", None),
        ("(*, limit)", "(limit)", None),
        ("(tx, _cache=...)", "(tx)", None),
        ("(tx, _context)", "(tx)", "_context cannot be passed by position"),
        ("(_cache=..., limit=...)", "(limit=...)", "limit cannot be passed by position"),
        ("(tx, most)", "(tx, limit)", "most cannot be passed by keyword"),
        ("(kind, row, **more)", "(kind, row, /, **more)", "kind cannot be passed by keyword"),
        ("(tx, limit)", "(tx, *, limit)", "limit cannot be passed by position"),
        ("(tx, limit=...)", "(tx, offset=..., limit=...)", "limit has another position"),
        ("(tx, limit=...)", "(tx, limit)", "limit is now required"),
        ("(tx)", "(tx, *, now)", "now is now required"),
        ("(tx, **values)", "(tx)", "**values is gone"),
        ("(tx)", "async (tx)", "only one of the two is async"),
        ("(tx)", None, "it is not callable"),
    ],
)
def test_each_kind_of_break_is_found(released, current, reason):
    assert find_break(released, current) == reason
