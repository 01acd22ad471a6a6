"""`pmp messages` has the console's filters, and `pmp trace` its attempts."""

import json
import re


def test_messages_are_found_page_by_page(store, pmp):
    first = json.loads(pmp("messages", "--sender", "portal", "--most", "3", "--json")[1])
    second = json.loads(pmp("messages", "--sender", "portal", "--before", str(first["next_before"]), "--json")[1])
    found = [one["message_id"] for one in first["messages"] + second["messages"]]
    assert (found, second["next_before"]) == (["dropped", "broken", "later", "no", "good"], None)
    code, out, _ = pmp("messages", "--state", "failed")
    assert (code, "broken" in out, "good" in out, " UTC" in out) == (0, True, False, False)


def test_a_printed_time_selects_the_same_moment(store, pmp):
    (printed,) = re.findall(r"\w+ \d+, \d+, [\d:]+ [AP]M E[SD]T", pmp("messages", "--state", "failed")[1])
    assert "broken" in pmp("messages", "--since", printed)[1]
    assert "broken" not in pmp("messages", "--until", printed)[1]


def test_a_trace_has_utc_only_in_json(store, pmp):
    assert re.search(r"Next attempt: [^.]* E[SD]T", pmp("trace", "later")[1])
    assert re.search(r"Next attempt: [^.]* UTC", pmp("trace", "later", "--json")[1])


def test_a_wrong_filter_is_wrong_use(store, pmp):
    code, _, error = pmp("messages", "--since", "yesterday")
    assert (code, "--since" in error) == (2, True)


def test_trace_shows_the_attempts(store, pmp):
    assert "T  1. Rejected: The address is taken." in pmp("trace", "no")[1]
