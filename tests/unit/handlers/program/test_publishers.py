"""Which broker user may send which messages, and for whom (rule 61)."""

import json
from pathlib import Path

import pytest

from handlers.program.publishers import Publishers
from messages.codec import Limits, decode
from messages.envelope import UNKNOWN_SENDER, Envelope
from messages.errors import Misconfigured, NotAuthorised
from messages.message import GROUPS, Group, Message, kinds

PUBLISHERS = Publishers(
    {"portal": ("registration.*", "ticket.opened"), "operator": ("*",)}, {"portal": ("applicants",), "operator": GROUPS}
)
SAMPLES = Path(__file__).parents[4] / "messages" / "samples"


@pytest.mark.parametrize(
    ("user", "kind", "may"),
    [
        ("portal", "registration.submitted", True),
        ("portal", "ticket.opened", True),
        ("portal", "dispensation.file_submitted", False),
        ("portal", "registration", False),
        ("Portal", "ticket.opened", False),
        ("gateway", "ticket.opened", False),
        ("operator", "billing.unknown", True),
    ],
)
def test_rule_61_a_sender_may_send_only_the_kinds_in_the_table(user: str, kind: str, may: bool) -> None:
    envelope = Envelope("m1", kind, user, b"{}")
    if may:
        PUBLISHERS.check(envelope)
    else:
        with pytest.raises(NotAuthorised) as caught:
            PUBLISHERS.check(envelope)
        assert caught.value.field == "type"


def test_the_kinds_of_a_user_are_listed() -> None:
    """The broker's permissions are made from this list."""
    assert "registration.submitted" in PUBLISHERS.kinds_of("portal")
    assert "account.password_set" not in PUBLISHERS.kinds_of("portal")
    assert PUBLISHERS.kinds_of("operator") == tuple(kind for kind in kinds() if not kind.startswith("import."))
    assert PUBLISHERS.kinds_of("nobody") == ()


@pytest.mark.parametrize("table", [{"portal": ("registratoin.*",)}, {UNKNOWN_SENDER: ("ticket.opened",)}])
def test_a_wrong_table_stops_the_start(table: dict[str, tuple[str, ...]]) -> None:
    with pytest.raises(Misconfigured, match="PMP_PUBLISHERS"):
        Publishers(table)


def _sample(kind: str, **changes: object) -> Message:
    body = json.loads((SAMPLES / f"{kind}.json").read_text()) | changes
    return decode(Envelope("m1", kind, "portal", json.dumps(body).encode()), Limits())


@pytest.mark.parametrize(
    ("message", "group", "field"),
    [
        (_sample("account.login_attempted"), "account_holders", "address"),
        (_sample("account.suspended"), "administrators", "administrator"),
        (_sample("approval.administrator_decided"), "administrators", "administrator"),
        (_sample("approval.admin_authorised"), "administrators", "programme_manager"),
        (_sample("approval.supervisor_decided"), "supervisors", "supervisor"),
        (_sample("delegate.linked", by="delegate"), "account_holders", "delegate"),
        (_sample("delegate.linked", by="supervisor"), "supervisors", "supervisor"),
        (_sample("delegate.unlinked", by="supervisor"), "supervisors", "supervisor"),
        (_sample("patient.alert_withdrawn", author="A-1", administrator=None), "account_holders", "author"),
        (
            _sample("patient.alert_withdrawn", author=None, administrator="a@example.org"),
            "administrators",
            "administrator",
        ),
        (_sample("registration.withdrawn"), "applicants", "registration_id"),
    ],
)
def test_rule_61_a_sender_speaks_only_for_its_groups(message: Message, group: Group, field: str) -> None:
    """The refusal names the field with the person."""
    others = [one for one in GROUPS if one != group]
    publishers = Publishers({"right": ("*",), "wrong": ("*",)}, {"right": (group,), "wrong": others})
    publishers.check_person("right", message)
    with pytest.raises(NotAuthorised) as caught:
        publishers.check_person("wrong", message)
    assert caught.value.field == field


def test_rule_61_kinds_of_other_groups_are_not_listed() -> None:
    portal = Publishers({"portal": ("account.*", "approval.*")}, {"portal": ("account_holders",)})
    allowed = portal.kinds_of("portal")
    assert {"account.login_attempted", "account.password_set"} <= set(allowed)
    assert not any(
        kind.startswith("approval.") or "administrators" in kinds()[kind].acted_by.values() for kind in allowed
    )


def test_rule_61_the_process_does_not_start_without_the_groups_of_a_portal() -> None:
    """Senders that speak for nobody need no entry."""
    Publishers({"gateway": ("dispensation.*",), "visitors": ("ticket.opened",)})
    with pytest.raises(Misconfigured, match=r"PMP_SPEAKS_FOR .*: portal\."):
        Publishers({"gateway": ("dispensation.*",), "portal": ("registration.*",)})


def test_rule_61_a_message_without_user_id_is_refused() -> None:
    with pytest.raises(NotAuthorised, match="user_id"):
        PUBLISHERS.check(Envelope("m1", "ticket.opened", UNKNOWN_SENDER, b"{}"))


def test_an_added_login_cannot_raise_the_needs_of_an_sftp_server() -> None:
    publishers = Publishers({})
    publishers.learn({"chain"}, {"chain"})
    publishers.check(Envelope("m1", "dispensation.file_submitted", "chain", b""))
    with pytest.raises(NotAuthorised):
        publishers.check(Envelope("m2", "dispensation.uploads_delayed", "chain", b"{}"))
