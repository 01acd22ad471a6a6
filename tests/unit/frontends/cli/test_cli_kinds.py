"""What a portal in any language must know of a kind: its properties, the schema of its body, a sample."""

import json

import pytest

from frontends.cli.senders.kinds import find_model
from messages.codec import Limits, decode
from messages.envelope import JSON, Envelope
from messages.message import kinds
from tests.unit.frontends.cli.filled_store import Pmp


def test_every_kind_is_listed(pmp: Pmp) -> None:
    """With what it says, in words; needs no store, no broker and no settings."""
    listed = json.loads(pmp("kinds", "list", "--json")[1])
    assert [one["kind"] for one in listed] == list(kinds())
    assert all(one["says"] and not one["says"].startswith("A value that a sender says") for one in listed)
    assert "ticket.opened" in pmp("kinds", "list")[1]


@pytest.mark.parametrize("kind", kinds())
def test_a_message_made_of_what_is_shown_is_taken(pmp: Pmp, kind: str) -> None:
    """The sample fits the properties, and the schema names each of its fields."""
    code, out, _ = pmp("kinds", "show", kind, "--json")
    shown = json.loads(out)
    properties = {one["name"]: one["value"] for one in shown["properties"] if one["required"]}
    body = shown["sample"].encode() if isinstance(shown["sample"], str) else json.dumps(shown["sample"]).encode()
    envelope = Envelope(
        message_id="m1", kind=properties["type"], sender="portal", body=body, content_type=properties["content_type"]
    )
    assert (code, type(decode(envelope, Limits()))) == (0, find_model(kind))
    assert (shown["schema"] is None) == (properties["content_type"] != JSON)
    if shown["schema"]:
        assert (
            set(shown["schema"].get("required", ())) <= shown["sample"].keys() <= shown["schema"]["properties"].keys()
        )


def test_a_record_is_explained_in_a_few_screens(pmp: Pmp) -> None:
    code, out, err = pmp("kinds", "show", "dispensation.record_submitted")
    assert (code, err, out[0]) == (0, "", "{")
    assert len(out.splitlines()) <= 400
    (payment_line,) = [line for line in out.splitlines() if line.startswith("  payment_type ")]
    assert "`01` private pay (cash)" in payment_line
    assert "user_id" in out


def test_timestamp_is_among_the_properties(pmp: Pmp) -> None:
    """The workers accept a message without it, but senders should always set it."""
    properties = {
        one["name"]: one for one in json.loads(pmp("kinds", "show", "ticket.opened", "--json")[1])["properties"]
    }
    assert (properties["timestamp"]["required"], "Always set it" in properties["timestamp"]["value"]) == (False, True)
    assert "\ntimestamp " in pmp("kinds", "show", "ticket.opened")[1]


def test_a_kind_that_is_none_is_2(pmp: Pmp) -> None:
    """With those like it."""
    code, _, err = pmp("kinds", "show", "ticket.open")
    assert (code, "Did you mean ticket.opened" in err) == (2, True)


@pytest.mark.parametrize(
    ("command", "exit_code", "advice"),
    [
        ("queues", 2, "Did you mean status? Run `pmp --help`"),
        ("send", 2, "Did you mean publish or submit?"),
        ("messages list", 2, '`pmp messages` does not take "list". Leave that out'),
        ("users list", 2, "Did you mean lists accounts?"),
        ("statsu", 2, "Did you mean status?"),
        ("xyzzy", 2, '"xyzzy". Run `pmp --help`'),
        ("kinds show ticket.created", 2, "ticket.opened"),
        ("kinds show dispensation.created", 2, "dispensation.record_submitted"),
        ("kinds show patient.search", 2, "history.requested"),
        ("check ticket.json --type ticket.opened", 2, "?check"),
        ("kinds show xyzzy", 2, '"xyzzy". Run `pmp kinds list`'),
        ("mail preview password_expiry", 1, "account.password_expiring? Run `pmp mail templates`"),
        ("sweep password-expiry", 2, "Did you mean password_expiry?"),
        ("sweep review_due --date 2026-01-31", 2, "has no option --date. It takes: NAME, --on"),
        ("history --last Juniper --first Casey --dob 1975-04-28", 2, "needs a value for --born. The patient's date"),
        ("lists reviews_due --as kim@example.org", 2, "Give the account's ID"),
        ("history --last Juniper --first Casey --born 1975-04-28 --as kim@example.org", 2, "Give the account's ID"),
        ("sweep xyzzy", 2, "review_due"),
    ],
)
def test_a_wrong_guess_leads_to_the_right_name(site, pmp, command, exit_code, advice):
    code, _, err = pmp(*command.split())
    assert code == exit_code
    assert advice in " ".join(err.split())
